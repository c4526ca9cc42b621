/* natter status: the nodes and the problems, on one screen. */
#include "cli/commands/cluster/node_view.h"
#include "cli/print/output.h"
#include "cli/query/listing.h"
#include "lib/json/read.h"
#include "lib/nats/server_info.h"

#include <stdio.h>

#define NODES_MAX 8
#define PROBLEMS_MAX 6
#define INDENT 10

/* Counts the nodes that have a problem with this text before <end>. A node can have it several times. */
static size_t count_alike(const json_t *problems, size_t end, const char *text)
{
    json_t *nodes = json_object();
    size_t count;

    for (size_t i = 0; i < end; i++) {
        const json_t *problem = json_array_get(problems, i);
        char key[2 * SERVER_INFO_NAME_MAX + 2];

        snprintf(key, sizeof key, "%s %s", json_read_text(problem, "cluster"),
                 json_read_text(problem, "node"));
        if (strcmp(json_read_text(problem, "text"), text) == 0)
            json_object_set_new(nodes, key, json_null());
    }
    count = json_object_size(nodes);
    json_decref(nodes);
    return count;
}

/* Nodes with the same problem share a line. */
static void print_problems(const json_t *problems)
{
    size_t lines = 0;

    for (size_t i = 0; i < json_array_size(problems); i++) {
        const json_t *problem = json_array_get(problems, i);
        const char *text = json_read_text(problem, "text");
        const char *node = json_read_text(problem, "node");
        size_t count = count_alike(problems, json_array_size(problems), text);
        char others[40] = ": ";

        if (count_alike(problems, i, text) > 0 || lines++ >= PROBLEMS_MAX)
            continue;
        if (count > 1)
            snprintf(others, sizeof others, " and %zu more: ", count - 1);
        output_line(INDENT, "%-*s%s%s%s", INDENT, json_read_text(problem, "severity"), node,
                    node[0] == '\0' ? "" : others, text);
    }
    if (lines == 0)
        puts("No problems");
    if (lines > PROBLEMS_MAX)
        printf("and %zu more; --json has all\n", lines - PROBLEMS_MAX);
}

static void print_status(const json_t *document)
{
    json_t *nodes = json_object_get(document, "nodes");
    size_t count = json_array_size(nodes);

    rows_sort(nodes, "name", false);
    rows_keep(nodes, 0, NODES_MAX);
    table_print(&node_view_columns, nodes);
    if (count > NODES_MAX)
        printf("and %zu more; `natter nodes` lists all\n", count - NODES_MAX);
    if (count > 0)
        putchar('\n');
    print_problems(json_object_get(document, "problems"));
}

static enum command_status run_status(const void *options)
{
    static const struct listing nodes = {.request.path = "/nodes", .list = "nodes"};
    static const struct daemon_request problems = {.path = "/problems"};
    const struct daemon_list_options *o = options;
    json_auto_t *document = NULL;
    json_auto_t *answer = NULL;
    const json_t *worst;

    if (listing_fetch(&nodes, o, &document) != COMMAND_DONE ||
        daemon_fetch(o->daemon.opened, &problems, &answer) != COMMAND_DONE ||
        json_object_set(document, "problems", json_object_get(answer, "problems")) != 0)
        return COMMAND_CHECK_CRITICAL;
    if (!output_if_json(document))
        print_status(document);
    worst = json_array_get(json_object_get(document, "problems"), 0);
    if (worst == NULL)
        return COMMAND_CHECK_OK;
    return strcmp(json_read_text(worst, "severity"), "warning") == 0 ? COMMAND_CHECK_WARNING
                                                                     : COMMAND_CHECK_CRITICAL;
}

const struct command command_status = {
    .name = "status",
    .peer = COMMAND_OF_LOOKUPD,
    .summary = "show the cluster and its problems",
    .details = "Shows the same problems as the web UI. The worst one sets the exit status.\n",
    .examples = "  natter status\n"
                "  natter status --json | jq -r '.problems[].text'\n",
    .groups = {&daemon_group},
    .defaults = &(const struct daemon_list_options)DAEMON_LIST_OPTIONS_DEFAULT,
    .options_bytes = sizeof(struct daemon_list_options),
    .is_check = true,
    .run = run_status,
};
