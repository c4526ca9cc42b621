/* natter queues: lists the work queues. */
#include "cli/base/report.h"
#include "cli/query/listing.h"

static const struct table columns = {{
    {"SUBJECT", "subject", TABLE_LONG, 0},
    {"GROUP", "group", TABLE_LONG, 0},
    {"CLUSTER", "cluster", TABLE_TEXT, 4},
    {"OWNER", "owner", TABLE_ID, 3},
    {"DEPTH", "depth", TABLE_NUMBER, 0},
    {"OLDEST", "oldest_ms", TABLE_MS, 0},
    {"IN FLIGHT", "in_flight", TABLE_NUMBER, 0},
    {"WORKERS", "workers", TABLE_NUMBER, 0},
    {"FINISHED", "finished", TABLE_COUNT, 2},
    {"TIMED OUT", "timed_out", TABLE_ALARM, 1},
    {"LOST", "lost", TABLE_ALARM, 0},
    {"PERHAPS LOST", "perhaps_lost", TABLE_ALARM, 0},
}};

static void note_missing(const json_t *document)
{
    size_t count = json_array_size(json_object_get(document, "missing_nodes"));

    if (count > 0)
        report_notice("this leaves out %zu node%s that did not answer", count,
                      REPORT_PLURAL(count));
}

static enum command_status run_queues(const void *options)
{
    struct listing listing = {
        .request.path = "/queues",
        .list = "queues",
        .none = "no work queues",
        .is_of_account = true,
        .table = &columns,
        .print_more = note_missing,
    };

    return listing_run(&listing, options);
}

const struct command command_queues = {
    .name = "queues",
    .peer = COMMAND_OF_LOOKUPD,
    .summary = "list the work queues",
    .details = "Shows the number of queued jobs (DEPTH), the age of the oldest, and the number\n"
               "being processed (IN FLIGHT). FINISHED, TIMED OUT and LOST are totals since the\n"
               "nodes started. LOST includes the last known depth of a lost node, and PERHAPS\n"
               "LOST counts the jobs that were in transit to it. --json also shows why jobs were\n"
               "lost.\n",
    .examples = "  natter queues\n"
                "  natter queues --account SHOP --json | jq '.queues[].depth'\n",
    .groups = {&daemon_subjects_group, &daemon_group},
    .defaults = &(const struct daemon_list_options)DAEMON_LIST_OPTIONS_DEFAULT,
    .options_bytes = sizeof(struct daemon_list_options),
    .run = run_queues,
};
