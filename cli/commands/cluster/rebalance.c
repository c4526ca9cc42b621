/* natter rebalance: shows how many clients each node should give up, lets the nodes move them, and follows that. */
#include "cli/base/interrupt.h"
#include "cli/base/report.h"
#include "cli/print/output.h"
#include "cli/print/table.h"
#include "cli/query/daemon.h"
#include "lib/base/text.h"
#include "lib/json/read.h"

#include <poll.h>

static constexpr int POLL_MS = 1000;

struct rebalance_options {
    struct daemon_options daemon;
    const char *cluster;
    bool is_dry_run;
};

static const struct table plan_columns = {{
    {"NODE", "name", TABLE_ID, 0},
    {"CLUSTER", "cluster", TABLE_TEXT, 1},
    {"CLIENTS", "clients", TABLE_NUMBER, 0},
    {"MEAN", "mean", TABLE_NUMBER, 0},
    {"TO MOVE", "excess", TABLE_NUMBER, 0},
}};

static const struct table result_columns = {{
    {"NODE", "name", TABLE_ID, 0},
    {"CLUSTER", "cluster", TABLE_TEXT, 1},
    {"CLIENTS", "clients", TABLE_NUMBER, 0},
    {"MEAN", "mean", TABLE_NUMBER, 0},
    {"MOVED", "moved", TABLE_NUMBER, 0},
}};

/* Replaces *document with the daemon's answer. <action> is "start", "stop", or nullptr to change nothing. */
static enum command_status fetch(const struct rebalance_options *o, const char *action,
                                 json_t **document)
{
    const struct daemon_request request = {
        .path = "/rebalance", .action = action, .cluster = o->cluster, .query = "&"};

    json_decrefp(document);
    return daemon_fetch(o->daemon.opened, &request, document);
}

static unsigned long long sum_of(const json_t *document, const char *field)
{
    const json_t *nodes = json_object_get(document, "nodes");
    unsigned long long sum = 0;

    for (size_t i = 0; i < json_array_size(nodes); i++)
        sum += json_read_number(json_array_get(nodes, i), field);
    return sum;
}

/* Returns the first node in this state, or nullptr. */
static const json_t *find_state(const json_t *document, const char *state)
{
    const json_t *nodes = json_object_get(document, "nodes");

    for (size_t i = 0; i < json_array_size(nodes); i++) {
        if (text_equal(json_read_text(json_array_get(nodes, i), "state"), state))
            return json_array_get(nodes, i);
    }
    return nullptr;
}

/* Prints the nodes, and fails if some are missing. */
static enum command_status print_nodes(const json_t *document, const struct table *columns)
{
    const char *missing =
        json_string_value(json_array_get(json_object_get(document, "missing_nodes"), 0));

    if (!output_if_json(document))
        table_print(columns, json_object_get(document, "nodes"));
    if (!output_flush())
        return COMMAND_FAILED;
    if (missing != nullptr) {
        return report_failure(COMMAND_FAILED, "%.100s did not answer; it may be overloaded",
                              missing);
    }
    if (json_array_size(json_object_get(document, "nodes")) == 0)
        return report_failure(COMMAND_NOT_FOUND, "no natter node is up; see 'natter nodes'");
    return COMMAND_DONE;
}

static enum command_status report_result(const json_t *document)
{
    const json_t *stuck = find_state(document, "clients_return");
    enum command_status status = print_nodes(document, &result_columns);

    if (stuck != nullptr)
        return report_failure(COMMAND_FAILED, "the rebalance has failed at %.100s: %s",
                              json_read_text(stuck, "name"), json_read_text(stuck, "reason"));
    if (find_state(document, "cancelled") != nullptr)
        return report_failure(interrupt_received() ? interrupt_status() : COMMAND_FAILED,
                              "the rebalance was cancelled; the remaining clients stay");
    return status;
}

/* Reports the progress until no node is running. Ctrl-C stops the nodes. */
static enum command_status follow_run(const struct rebalance_options *o, json_t **document)
{
    enum command_status status = COMMAND_DONE;
    unsigned long long reported = 0;

    while (status == COMMAND_DONE && find_state(*document, "running") != nullptr) {
        if (sum_of(*document, "moved") != reported) {
            reported = sum_of(*document, "moved");
            report_notice("moved %llu of %llu clients", reported, sum_of(*document, "planned"));
        }
        poll(nullptr, 0, POLL_MS);
        status = fetch(o, interrupt_received() ? "stop" : nullptr, document);
    }
    return status;
}

/* Adds the moves of the last run to <totals>, which maps node ids to numbers, and puts the sums into <document>. */
static void add_moves(json_t *totals, const json_t *document)
{
    const json_t *nodes = json_object_get(document, "nodes");

    for (size_t i = 0; i < json_array_size(nodes); i++) {
        json_t *node = json_array_get(nodes, i);
        const char *id = json_read_text(node, "id");
        uint64_t moved = json_read_number(totals, id) + json_read_number(node, "moved");
        json_auto_t *sum = json_integer((json_int_t)moved);

        json_object_set(totals, id, sum);
        json_object_set(node, "moved", sum);
    }
}

/* Behind a load balancer that chooses at random, some clients come back, and the nodes give up before they have reached
 * the mean. So another run follows as long as the last one has lowered the excess. */
static enum command_status repeat_runs(const struct rebalance_options *o, json_t **document)
{
    json_auto_t *totals = json_object();

    for (;;) {
        unsigned long long excess_before = sum_of(*document, "excess");
        enum command_status status = fetch(o, "start", document);
        unsigned long long excess = 0;

        if (status == COMMAND_DONE)
            status = follow_run(o, document);
        if (status != COMMAND_DONE)
            return status;
        add_moves(totals, *document);
        excess = sum_of(*document, "excess");
        if (find_state(*document, "clients_return") == nullptr ||
            find_state(*document, "cancelled") != nullptr || interrupt_received() ||
            excess >= excess_before)
            return COMMAND_DONE;
        report_notice("some clients have come back; going on with the remaining %llu", excess);
    }
}

static enum command_status run_rebalance(const void *options)
{
    const struct rebalance_options *o = options;
    json_auto_t *document = nullptr;
    enum command_status status = fetch(o, nullptr, &document);

    if (status == COMMAND_DONE)
        status = print_nodes(document, &plan_columns);
    if (status != COMMAND_DONE || o->is_dry_run)
        return status;
    interrupt_catch();
    if (find_state(document, "running") != nullptr) {
        report_notice("following the rebalance that is already running");
        status = follow_run(o, &document);
    } else if (sum_of(document, "excess") > 0) {
        status = repeat_runs(o, &document);
    } else {
        report_notice("no node has more clients than the mean");
        return COMMAND_DONE;
    }
    return status == COMMAND_DONE ? report_result(document) : status;
}

static const struct args_option option_rows[] = {
    {0, "cluster", "NAME", ARGS_TEXT, 0, offsetof(struct rebalance_options, cluster),
     "only the nodes of this cluster"},
    {0, "dry-run", nullptr, ARGS_FLAG, 0, offsetof(struct rebalance_options, is_dry_run),
     "show the plan, and move no client"},
};

static const struct args_group option_group = ARGS_GROUP("Options", option_rows);

const struct command command_rebalance = {
    .name = "rebalance",
    .peer = COMMAND_OF_LOOKUPD,
    .summary = "spread the clients evenly, after nodes were added",
    .details = "Prints the plan, and then each node disconnects the clients that it has above\n"
               "the mean of its cluster, up to 5% per second. Browsers that resume go first.\n"
               "Prints the result at the end. Ctrl-C stops the nodes.\n"
               "\n"
               "Clients should reconnect through nodes.natter, or through a load balancer that\n"
               "chooses the node with the fewest connections. Otherwise some come back, as\n"
               "behind a Kubernetes Service. A node then stops, at the latest after it has\n"
               "disconnected 1.5 times its excess. The command starts another run as long as the\n"
               "last one has lowered the excess, so a client can move more than once.\n",
    .examples = "  natter rebalance --dry-run\n"
                "  natter rebalance --cluster shop\n",
    .groups = {&option_group, &daemon_group},
    .defaults = &(const struct rebalance_options){.daemon = DAEMON_OPTIONS_DEFAULT},
    .options_bytes = sizeof(struct rebalance_options),
    .run = run_rebalance,
};
