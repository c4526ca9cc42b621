/* natter lookup: finds the subscribers of a subject. */
#include "cli/base/report.h"
#include "cli/client/outgoing.h"
#include "cli/query/listing.h"
#include "lib/json/read.h"
#include "lib/nats/subject.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

struct lookup_options {
    struct daemon_list_options list;
    const char *subject;
};
static_assert(offsetof(struct lookup_options, list.daemon.common) == 0, "common comes first");

static const struct table columns = {{
    {"SUBJECT", "subject", TABLE_TEXT, 0},
    {"QUEUE", "queue.name", TABLE_TEXT, 0},
    {"MEMBERS", "queue.members", TABLE_NUMBER, 0},
    {"NODE", "node.name", TABLE_ID, 0},
    {"CLUSTER", "node.cluster", TABLE_TEXT, 2},
    {"ZONE", "node.zone", TABLE_TEXT, 3},
    {"STATE", "node.state", TABLE_TEXT, 1},
    {"ADDRESS", "node.client_urls", TABLE_FIRST, 0},
}};

/* <queue> is NULL for subscribers without a queue group. */
static void add_row(json_t *rows, json_t *node, json_t *interest, json_t *queue)
{
    json_array_append_new(rows,
                          json_pack("{sO?sO?sO}", "subject", json_object_get(interest, "subject"),
                                    "queue", queue, "node", node));
}

static void add_rows(json_t *rows, json_t *node)
{
    for (size_t i = 0; i < json_array_size(json_object_get(node, "interest")); i++) {
        json_t *interest = json_array_get(json_object_get(node, "interest"), i);
        const json_t *plain = json_object_get(interest, "plain");
        const json_t *queues = json_object_get(interest, "queues");

        if (json_is_true(plain) || json_integer_value(plain) > 0)
            add_row(rows, node, interest, NULL);
        for (size_t k = 0; k < json_array_size(queues); k++)
            add_row(rows, node, interest, json_array_get(queues, k));
    }
}

static bool has_plain_wildcard(const json_t *interests)
{
    for (size_t i = 0; i < json_array_size(interests); i++) {
        const json_t *interest = json_array_get(interests, i);
        const char *subject = json_string_value(json_object_get(interest, "subject"));

        if (json_is_true(json_object_get(interest, "plain")) && subject != NULL &&
            subject_has_wildcard(bytes_of_str(subject)))
            return true;
    }
    return false;
}

/* The daemon returns a limited number of subjects for each node, and their total number. It does not know the subjects
 * that a last_value rule covers, and cannot tell a rule from a client's wildcard. */
static void note_hidden_subjects(const json_t *document)
{
    const json_t *nodes = json_object_get(document, "nodes");
    uint64_t hidden = 0;
    bool may_have_rule = false;

    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);
        json_int_t total = json_read_signed(node, "interest_total");
        size_t shown = json_array_size(json_object_get(node, "interest"));

        if (total > (json_int_t)shown)
            hidden += (uint64_t)total - shown;
        may_have_rule |= has_plain_wildcard(json_object_get(node, "interest"));
    }
    if (may_have_rule) {
        report_notice(
            "a wildcard may be a last_value rule, which hides the subscriptions it covers");
        report_notice("to find clients, use 'natter server report connections --subject SUBJECT'");
    }
    if (hidden > 0) {
        report_notice("%" PRIu64 " more subject%s of these nodes %s not shown; 'natter subjects' "
                      "lists all",
                      hidden, REPORT_PLURAL(hidden), hidden == 1 ? "is" : "are");
    }
}

static enum command_status run_lookup(const void *options)
{
    const struct lookup_options *o = options;
    char none[160];
    struct listing listing = {
        .request = {"/lookup", .filters = {{"subject", o->subject}}, .unknown = none},
        .list = "nodes",
        .none = none,
        .is_of_account = true,
        .table = &columns,
        .add_rows = add_rows,
        .print_more = note_hidden_subjects,
    };

    if (!outgoing_check_subject("subject", o->subject, OUTGOING_TO_SUBSCRIBE))
        return COMMAND_USAGE;
    snprintf(none, sizeof none, "no subscribers for '%.120s'", o->subject);
    return listing_run(&listing, &o->list);
}

#define FIELD(name) offsetof(struct lookup_options, name)

const struct command command_lookup = {
    .name = "lookup",
    .peer = COMMAND_OF_LOOKUPD,
    .summary = "find the subscribers of a subject",
    .details = "Prints one line for each subscribed subject, queue group and node. A SUBJECT\n"
               "with wildcards finds every subscription that overlaps it. Exits with status 6 if\n"
               "there are no subscribers, and with status 1 if the daemon has incomplete data.\n"
               "\n"
               "A node lists a last_value rule, such as user.>, instead of the subscriptions\n"
               "that it covers, such as user.bob.>. To find those clients, use\n"
               "'natter server report connections --subject SUBJECT'.\n"
               "\n"
               "--limit and --offset count nodes. For each node at most 100 subjects are shown.\n",
    .examples = "  natter lookup orders.paid\n"
                "  natter lookup 'orders.>' --account SHOP\n"
                "  natter lookup orders.paid --json | jq -r '.nodes[].name'\n",
    .groups = {&daemon_subjects_group, &daemon_group},
    .operands = {{"SUBJECT", true, FIELD(subject), "for example orders.paid, or 'orders.>'"}},
    .defaults = &(const struct lookup_options){.list = DAEMON_LIST_OPTIONS_DEFAULT},
    .options_bytes = sizeof(struct lookup_options),
    .run = run_lookup,
};
