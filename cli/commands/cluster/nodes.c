/* natter nodes: lists the nodes, or shows one. */
#include "cli/commands/cluster/node_view.h"
#include "cli/print/rows.h"
#include "cli/query/listing.h"

#include <assert.h>
#include <stdio.h>

struct nodes_options {
    struct daemon_list_options list;
    const char *node;
    const char *zone;
    const char *sort; /* NULL: by name */
};
static_assert(offsetof(struct nodes_options, list.daemon.common) == 0, "common comes first");

static const struct table_column tombstone_columns[] = {
    {"FORMER NODE", "name", TABLE_ID, 0},   {"CLUSTER", "cluster", TABLE_TEXT, 1},
    {"REASON", "reason", TABLE_TEXT, 0},    {"LEFT AGO", "since", TABLE_AGE, 0},
    {"LISTED FOR", "until", TABLE_LEFT, 0}, {"ID", "id", TABLE_ID, 0},
};

static bool print_tombstones(const json_t *document)
{
    const json_t *tombstones = json_object_get(document, "tombstones");

    if (json_array_size(tombstones) == 0)
        return true;
    putchar('\n');
    return table_print(tombstone_columns, sizeof tombstone_columns / sizeof tombstone_columns[0],
                       tombstones);
}

static const struct rows_key keys[] = {
    {"clients", "load.connections"},
    {"cpu", "load.cpu"},
    {"memory", "load.mem"},
    {"name", "name"},
    {NULL, NULL},
};

static json_t *sort_by_name(const json_t *document)
{
    const json_t *nodes = json_object_get(document, "nodes");
    json_t *rows = json_is_array(nodes) ? json_copy((json_t *)nodes) : json_array();

    if (rows != NULL)
        rows_sort(rows, rows_find_key(keys, "name"), false, 0);
    return rows;
}

static enum command_status run_nodes(const void *options)
{
    const struct nodes_options *o = options;
    struct listing listing = {
        .list = "nodes",
        .none = "no nodes are registered",
        .columns = node_view_columns,
        .column_count = NODE_VIEW_COLUMN_COUNT,
        .make_rows = o->sort == NULL ? sort_by_name : NULL,
        .print_more = print_tombstones,
    };

    if (o->node != NULL)
        return node_view_run(&o->list.daemon, o->node, NULL);
    if (o->sort != NULL && (listing.sort_key = rows_find_key(keys, o->sort)) == NULL)
        return COMMAND_USAGE;
    listing.path = listing_path("/nodes?");
    daemon_url_put_argument(&listing.path, "zone", o->zone);
    return listing_run(&listing, &o->list);
}

#define FIELD(name) offsetof(struct nodes_options, name)

static const struct args_option own_options[] = {
    {'z', "zone", "NAME", ARGS_TEXT, 0, FIELD(zone), "only this zone"},
    {0, "sort", "KEY", ARGS_TEXT, 0, FIELD(sort),
     "name (default), or clients, cpu or memory,\nhighest first"},
};

static const struct args_group own_group = ARGS_GROUP("Options", own_options);

const struct command command_nodes = {
    .name = "nodes",
    .peer = COMMAND_OF_LOOKUPD,
    .summary = "list the nodes, or show one",
    .details = "Nodes that left are listed below the others for a while, with the reason: left,\n"
               "closed, silent or tombstoned. Lost ones stay for a day, or until `natter\n"
               "dismiss`. A narrow terminal shows fewer columns.\n"
               "`natter nodes NODE` shows all details of a node.\n",
    .examples = "  natter nodes\n"
                "  natter nodes n1\n"
                "  natter nodes --sort clients --limit 5\n"
                "  natter nodes --zone eu --json | jq -r '.nodes[].client_urls[0]'\n"
                "  natter nodes --lookupd 10.0.0.1,10.0.0.2\n",
    .groups =
        (const struct args_group *const[]){&own_group, &daemon_list_group, &daemon_group, NULL},
    .operands = (const struct args_operand[]){{"NODE", false, FIELD(node),
                                               "a name, an id, or the beginning of an id"},
                                              {.name = NULL}},
    .defaults = &(const struct nodes_options){.list = DAEMON_LIST_OPTIONS_DEFAULT},
    .options_bytes = sizeof(struct nodes_options),
    .run = run_nodes,
};
