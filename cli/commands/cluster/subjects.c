/* natter subjects: lists the subjects with subscribers. */
#include "cli/query/listing.h"

#include <assert.h>

struct subjects_options {
    struct daemon_list_options list;
    const char *prefix;
};
static_assert(offsetof(struct subjects_options, list.daemon.common) == 0, "common comes first");

static const struct table_column columns[] = {
    {"SUBJECT", "subject", TABLE_TEXT, 0},
    {"CLUSTER", "cluster", TABLE_TEXT, 0},
    {"NODES", "nodes", TABLE_NUMBER, 0},
    {"QUEUES", "queues", TABLE_LIST, 0},
};

/* A queue group and its number of members, as "workers (3)". */
static json_t *describe_queue(const json_t *queue)
{
    json_t *name = json_object_get(queue, "name");
    json_t *members = json_object_get(queue, "members");

    if (!json_is_integer(members))
        return json_incref(name);
    return json_sprintf("%s (%" JSON_INTEGER_FORMAT ")",
                        json_is_string(name) ? json_string_value(name) : "",
                        json_integer_value(members));
}

/* Copies <subject> and replaces its queue groups by texts. */
static json_t *make_row(json_t *subject)
{
    const json_t *queues = json_object_get(subject, "queues");
    json_t *row = json_copy(subject);
    json_t *texts = json_array();

    for (size_t i = 0; i < json_array_size(queues); i++)
        json_array_append_new(texts, describe_queue(json_array_get(queues, i)));
    if (json_object_set_new(row, "queues", texts) == 0)
        return row;
    json_decref(row);
    return NULL;
}

static json_t *make_rows(const json_t *document)
{
    const json_t *subjects = json_object_get(document, "subjects");
    json_t *rows = json_array();

    for (size_t i = 0; i < json_array_size(subjects); i++) {
        json_t *subject = json_array_get(subjects, i);

        if (json_is_object(subject) && json_array_append_new(rows, make_row(subject)) != 0) {
            json_decref(rows);
            return NULL;
        }
    }
    return rows;
}

static enum command_status run_subjects(const void *options)
{
    const struct subjects_options *o = options;
    char none[LISTING_NONE_MAX];
    struct listing listing = {
        .list = "subjects",
        .none = none,
        .is_of_account = true,
        .may_be_long = true,
        .columns = columns,
        .column_count = sizeof columns / sizeof columns[0],
        .make_rows = make_rows,
    };

    listing_write_none(
        none, o->prefix != NULL ? "no subscribed subjects begin with this" : "no subscriptions",
        &o->list);
    listing.path = listing_path("/subjects?");
    daemon_url_put_argument(&listing.path, "prefix", o->prefix);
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
    .groups = (const struct args_group *const[]){&daemon_subjects_group, &daemon_group, NULL},
    .operands =
        (const struct args_operand[]){
            {"PREFIX", false, FIELD(prefix), "the beginning of the subjects"}, {.name = NULL}},
    .defaults = &(const struct subjects_options){.list = DAEMON_LIST_OPTIONS_DEFAULT},
    .options_bytes = sizeof(struct subjects_options),
    .run = run_subjects,
};
