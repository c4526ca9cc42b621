#include "cli/commands/cluster/node_view.h"

#include "cli/base/report.h"
#include "cli/print/output.h"
#include "cli/query/listing.h"
#include "lib/base/clock.h"
#include "lib/json/read.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>

#define JUST_LEFT "the node has just left"
#define UNDRAIN_WAIT_MS 2000
#define UNDRAIN_POLL_MS 20

const struct table node_view_columns = {{
    {"NAME", "name", TABLE_ID, 0},
    {"CLUSTER", "cluster", TABLE_TEXT, 1},
    {"ZONE", "zone", TABLE_TEXT, 3},
    {"STATE", "state", TABLE_STATE, 0},
    {"UP", "load.started", TABLE_AGE, 0},
    {"CLIENTS", "load.connections", TABLE_NUMBER, 0},
    {"SUBJECTS", "subjects", TABLE_NUMBER, 5},
    {"CPU", "load.cpu", TABLE_PERCENT, 2},
    {"MEMORY", "load.mem", TABLE_BYTES, 4},
    {"VERSION", "version", TABLE_TEXT, 6},
    {"ADDRESS", "client_urls", TABLE_FIRST, 0},
    {"ID", "id", TABLE_ID, 0},
}};

/* All details of one node. */
static const struct table details = {{
    {"name", "name", TABLE_TEXT, 0},
    {"id", "id", TABLE_TEXT, 0},
    {"cluster", "cluster", TABLE_TEXT, 0},
    {"zone", "zone", TABLE_TEXT, 0},
    {"state", "state", TABLE_TEXT, 0},
    {"kind", "kind", TABLE_TEXT, 0},
    {"version", "version", TABLE_TEXT, 0},
    {"up", "load.started", TABLE_AGE, 0},
    {"registered for", "since", TABLE_AGE, 0},
    {"connected from", "remote_address", TABLE_TEXT, 0},
    {"route url", "route_url", TABLE_TEXT, 0},
    {"client urls", "client_urls", TABLE_LIST, 0},
    {"websocket urls", "ws_urls", TABLE_LIST, 0},
    {"redis urls", "redis_urls", TABLE_LIST, 0},
    {"subjects", "subjects", TABLE_NUMBER, 0},
    {"connections", "load.connections", TABLE_NUMBER, 0},
    {"subscriptions", "load.subscriptions", TABLE_NUMBER, 0},
    {"cpu", "load.cpu", TABLE_PERCENT, 0},
    {"memory", "load.mem", TABLE_BYTES, 0},
    {"slow consumers", "load.slow_consumers", TABLE_NUMBER, 0},
    {"messages in", "load.in_msgs", TABLE_NUMBER, 0},
    {"messages out", "load.out_msgs", TABLE_NUMBER, 0},
    {"from clients", "load.in_client_msgs", TABLE_NUMBER, 0},
    {"to clients", "load.out_client_msgs", TABLE_NUMBER, 0},
    {"from other nodes", "load.in_route_msgs", TABLE_NUMBER, 0},
    {"to other nodes", "load.out_route_msgs", TABLE_NUMBER, 0},
    {"bytes in", "load.in_bytes", TABLE_BYTES, 0},
    {"bytes out", "load.out_bytes", TABLE_BYTES, 0},
    {"age of these figures", "load.at", TABLE_AGE, 0},
}};

/* Repeats the request for the only node whose name is q.item, or whose ID begins with it. */
static enum command_status search_node(const struct daemon_options *options,
                                       struct daemon_request q, json_t **out)
{
    const char *text = q.item;
    char room[REPORT_LINE_MAX];
    char unknown[256];
    const struct listing all = {.request = {"/nodes", .unknown = unknown}, .list = "nodes"};
    struct buffer ids = buffer_over(room, sizeof room);
    json_auto_t *document = NULL;
    enum command_status status;
    size_t count = 0;
    const json_t *nodes;

    snprintf(unknown, sizeof unknown, "no node has the name or id '%.100s'", text);
    status = listing_fetch(&all, &(struct daemon_list_options){.daemon = *options}, &document);
    if (status != COMMAND_DONE)
        return status;
    nodes = json_object_get(document, "nodes");
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const char *id = json_read_text(json_array_get(nodes, i), "id");
        const char *name = json_read_text(json_array_get(nodes, i), "name");

        if (*id != '\0' && (strncmp(id, text, strlen(text)) == 0 || strcmp(name, text) == 0)) {
            buffer_printf(&ids, " %.*s", (int)strlen(text) + TABLE_ID_SHOWN, id);
            q.item = id;
            count++;
        }
    }
    q.ignores_404 = false;
    if (count == 1)
        return daemon_fetch(options->opened, &q, out);
    if (count == 0)
        return report_failure(COMMAND_NOT_FOUND, "%s", unknown);
    report_error("'%.100s' matches %zu nodes; use a longer id prefix:%.*s", text, count,
                 BYTES_ARG(buffer_bytes(&ids)));
    return COMMAND_NOT_FOUND;
}

/* After an undrain request, the node reports itself when it is up again. Waits for that and
 * replaces *node. */
static enum command_status wait_for_undrain(struct daemon *d, json_t **node)
{
    uint64_t deadline_ns = clock_now_ns() + UNDRAIN_WAIT_MS * CLOCK_NS_PER_MS;
    enum command_status status = COMMAND_DONE;

    while (text_equal(json_read_text(*node, "state"), "draining") && clock_now_ns() < deadline_ns) {
        json_auto_t *before = *node;
        struct daemon_request q = {"/nodes", json_read_text(before, "id"), .unknown = JUST_LEFT};

        *node = NULL;
        poll(NULL, 0, UNDRAIN_POLL_MS);
        status = daemon_fetch(d, &q, node);
    }
    return status;
}

/* Asks a drained node what it would lose by stopping. The drain has succeeded, even if the node does not answer. */
static void warn_of_loss(struct daemon *d, const json_t *node)
{
    static const char *const nouns[][2] = {{"work_queues", "job"}, {"values", "stored message"}};
    struct daemon_request q = {"/nodes", json_read_text(node, "id"), .part = "config",
                               .unknown = JUST_LEFT};
    json_auto_t *varz = nullptr;
    const json_t *counts;

    if (!json_is_object(json_object_get(node, "load")) ||
        daemon_fetch(d, &q, &varz) != COMMAND_DONE)
        return;
    counts = json_object_get(json_object_get(varz, "natter"), "lost_on_stop");
    for (size_t i = 0; i < sizeof nouns / sizeof nouns[0]; i++) {
        unsigned long long count = json_read_number(counts, nouns[i][0]);

        if (count > 0) {
            report_notice("stopping this node would lose %llu %s%s that no node in service has; "
                          "first undrain or start another node with the same rules",
                          count, nouns[i][1], REPORT_PLURAL(count));
        }
    }
}

enum command_status node_view_run(const struct daemon_options *options, const char *node,
                                  const char *action)
{
    struct daemon_request q = {"/nodes", node, action, .unknown = JUST_LEFT, .ignores_404 = true};
    json_auto_t *document = NULL;
    enum command_status status;

    if (*node == '\0')
        return report_failure(COMMAND_USAGE, "NODE is empty; 'natter nodes' shows names and ids");
    status = daemon_fetch(options->opened, &q, &document);
    if (status == COMMAND_NOT_FOUND)
        status = search_node(options, q, &document);
    if (status == COMMAND_DONE && text_equal(action, "undrain"))
        status = wait_for_undrain(options->opened, &document);
    if (status == COMMAND_DONE && action == NULL) {
        table_print_one(&details, document);
    } else if (status == COMMAND_DONE && !output_if_json(document)) {
        json_auto_t *rows = json_pack("[O]", document);

        table_print(&node_view_columns, rows);
    }
    if (status == COMMAND_DONE && text_equal(action, "drain"))
        warn_of_loss(options->opened, document);
    return status;
}
