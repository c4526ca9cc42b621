/* natter subjects: lists the subjects with subscribers. */
#include "cli/query/listing.h"
#include "lib/json/read.h"

#include <assert.h>

struct subjects_options {
    struct daemon_list_options list;
    const char *prefix;
};
static_assert(offsetof(struct subjects_options, list.daemon.common) == 0, "common comes first");

static const struct table columns = {{
    {"SUBJECT", "subject", TABLE_TEXT, 0},
    {"CLUSTER", "cluster", TABLE_TEXT, 0},
    {"NODES", "nodes", TABLE_NUMBER, 0},
    {"QUEUES", "queues", TABLE_LIST, 0},
}};

/* Replaces each queue group by a text with its number of members, such as "workers (3)". */
static void add_row(json_t *rows, json_t *subject)
{
    json_t *queues = json_object_get(subject, "queues");

    for (size_t i = 0; i < json_array_size(queues); i++) {
        const json_t *queue = json_array_get(queues, i);
        const json_t *members = json_object_get(queue, "members");

        json_array_set_new(queues, i,
                           json_sprintf(json_is_integer(members) ? "%s (%lld)" : "%s",
                                        json_read_text(queue, "name"),
                                        json_integer_value(members)));
    }
    if (json_is_object(subject))
        json_array_append(rows, subject);
}

static enum command_status run_subjects(const void *options)
{
    const struct subjects_options *o = options;
    struct listing listing = {
        .request = {"/subjects", .filters = {{"prefix", o->prefix}}},
        .list = "subjects",
        .none = o->prefix != NULL ? "no subscribed subjects have this prefix" : "no subscriptions",
        .is_of_account = true,
        .may_be_long = true,
        .table = &columns,
        .add_rows = add_row,
    };

    return listing_run(&listing, &o->list);
}

#define FIELD(name) offsetof(struct subjects_options, name)

const struct command command_subjects = {
    .name = "subjects",
    .peer = COMMAND_OF_LOOKUPD,
    .summary = "list the subscribed subjects",
    .details = "Sorted by name, with the queue groups and their number of members. Subjects that\n"
               "begin with $ or _ are listed only if PREFIX does.\n",
    .examples = "  natter subjects\n"
                "  natter subjects orders. --cluster shop\n"
                "  natter subjects _INBOX. --limit 20\n",
    .groups = {&daemon_subjects_group, &daemon_group},
    .operands = {{"PREFIX", false, FIELD(prefix), "only subjects with this prefix"}},
    .defaults = &(const struct subjects_options){.list = DAEMON_LIST_OPTIONS_DEFAULT},
    .options_bytes = sizeof(struct subjects_options),
    .run = run_subjects,
};
