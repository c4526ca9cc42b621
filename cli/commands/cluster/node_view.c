#include "cli/commands/cluster/node_view.h"

#include "cli/base/report.h"
#include "cli/print/output.h"
#include "cli/query/listing.h"
#include "lib/base/clock.h"
#include "lib/json/read.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define UNDRAIN_WAIT_MS 2000
#define UNDRAIN_POLL_MS 20

const struct table_column node_view_columns[NODE_VIEW_COLUMN_COUNT] = {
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
};

const struct node_view_options node_view_defaults = {.daemon = DAEMON_OPTIONS_DEFAULT};

const struct args_operand node_view_operands[] = {
    {"NODE", true, offsetof(struct node_view_options, node),
     "the node's name, its id, or the beginning of its id"},
    {.name = NULL},
};

/* All details of one node. */
static const struct table_column details[] = {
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
};

/* Prints the details of a node. After an action, prints one line, as in a list of nodes. */
static bool print_node(const json_t *node, const char *action, bool is_json)
{
    json_t *row;
    bool is_printed;

    if (is_json)
        return output_document(node);
    if (action == NULL)
        return table_print_one(details, sizeof details / sizeof details[0], node);
    row = json_pack("[O]", node);
    is_printed = table_print(node_view_columns, NODE_VIEW_COLUMN_COUNT, row);
    json_decref(row);
    return is_printed;
}

/* Requests the node with this ID or name. A missing node is reported only if <is_id> is set. */
static enum command_status fetch_by_id(struct daemon *d, const char *node, const char *action,
                                       bool is_id, json_t **document)
{
    struct buffer path = listing_path("/nodes/");
    enum command_status status;

    daemon_url_put_escaped(&path, bytes_of_str(node));
    if (action != NULL)
        buffer_printf(&path, "/%s", action);
    status = daemon_fetch(d,
                          &(struct daemon_request){.path = &path,
                                                   .is_post = action != NULL,
                                                   .unknown = "the node has just left",
                                                   .ignores_404 = !is_id},
                          document);
    buffer_fini(&path);
    return status;
}

static bool matches_node(const json_t *node, const char *text)
{
    const char *id = json_read_text_or_null(node, "id");
    const char *name = json_read_text_or_null(node, "name");

    return id != NULL &&
           (strncmp(id, text, strlen(text)) == 0 || (name != NULL && strcmp(name, text) == 0));
}

/* Reports that <text> matches <count> of the nodes. */
static void report_matches(const json_t *nodes, const char *text, size_t count)
{
    int shown_len = (int)strlen(text) + TABLE_ID_SHOWN; /* enough to distinguish the IDs */
    struct buffer all;

    buffer_init(&all, REPORT_LINE_MAX);
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);

        if (matches_node(node, text))
            buffer_printf(&all, " %.*s", shown_len, json_read_text_or_null(node, "id"));
    }
    report_error("'%.100s' matches %zu nodes; write more of the id:%.*s", text, count,
                 BYTES_ARG(buffer_bytes(&all)));
    buffer_fini(&all);
}

/* Finds the only node that <text> can mean. The caller frees *id. */
static enum command_status find_unique_id(struct daemon *d, const char *text, char **id)
{
    const struct daemon_list_options all = {0};
    char unknown[256];
    json_t *document;
    const json_t *nodes;
    const json_t *found = NULL;
    size_t count = 0;
    enum command_status status;

    snprintf(unknown, sizeof unknown, "no node has the name or id '%.100s'", text);
    status = pages_fetch(
        d, &(struct pages_request){.path = "/nodes?", .list = "nodes", .unknown = unknown}, &all,
        &document);
    if (status != COMMAND_DONE)
        return status;
    nodes = json_object_get(document, "nodes");
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        if (matches_node(json_array_get(nodes, i), text)) {
            found = json_object_get(json_array_get(nodes, i), "id");
            count++;
        }
    }
    *id = count == 1 && json_is_string(found) ? strdup(json_string_value(found)) : NULL;
    if (count == 0)
        report_error("%s", unknown);
    else if (*id == NULL)
        report_matches(nodes, text, count);
    json_decref(document);
    return *id != NULL ? COMMAND_DONE : COMMAND_NOT_FOUND;
}

/* Requests the node that <text> means: an ID, a name, or the beginning of an ID. */
static enum command_status fetch_node(struct daemon *d, const char *text, const char *action,
                                      json_t **document)
{
    enum command_status status = fetch_by_id(d, text, action, false, document);
    char *id = NULL;

    if (status == COMMAND_NOT_FOUND)
        status = find_unique_id(d, text, &id);
    if (id != NULL)
        status = fetch_by_id(d, id, action, true, document);
    free(id);
    return status;
}

static bool is_draining(const json_t *node)
{
    const char *state = json_read_text_or_null(node, "state");

    return state != NULL && strcmp(state, "draining") == 0;
}

/* After an undrain request, the node reports itself when it is up again. Waits for that and
 * replaces *node. A node that is shutting down keeps draining. */
static enum command_status wait_for_undrain(struct daemon *d, json_t **node)
{
    uint64_t deadline_ns = clock_now_ns() + UNDRAIN_WAIT_MS * CLOCK_NS_A_MS;

    const char *id = json_read_text_or_null(*node, "id");

    while (id != NULL && is_draining(*node) && clock_now_ns() < deadline_ns) {
        json_t *before = *node;
        enum command_status status;

        poll(NULL, 0, UNDRAIN_POLL_MS);
        status = fetch_by_id(d, id, NULL, true, node);
        json_decref(before);
        if (status != COMMAND_DONE)
            return status;
        id = json_read_text_or_null(*node, "id");
    }
    return COMMAND_DONE;
}

enum command_status node_view_run(const struct daemon_options *options, const char *node,
                                  const char *action)
{
    struct daemon d;
    enum command_status status;
    json_t *document;

    if (*node == '\0') {
        report_error("NODE is empty; 'natter nodes' shows names and ids");
        return COMMAND_USAGE;
    }
    status = daemon_open(&d, options);
    if (status != COMMAND_DONE)
        return status;
    status = fetch_node(&d, node, action, &document);
    if (status == COMMAND_DONE && action != NULL && strcmp(action, "undrain") == 0)
        status = wait_for_undrain(&d, &document);
    daemon_close(&d);
    if (status != COMMAND_DONE)
        return status;
    if (!print_node(document, action, options->common.is_json))
        status = COMMAND_FAILED;
    json_decref(document);
    return status;
}
