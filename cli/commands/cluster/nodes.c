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

static const struct table tombstone_columns = {{
    {"FORMER NODE", "name", TABLE_ID, 0},
    {"CLUSTER", "cluster", TABLE_TEXT, 1},
    {"REASON", "reason", TABLE_TEXT, 0},
    {"LEFT AGO", "since", TABLE_AGE, 0},
    {"LISTED FOR", "until", TABLE_LEFT, 0},
    {"ID", "id", TABLE_ID, 0},
}};

static void print_tombstones(const json_t *document)
{
    const json_t *tombstones = json_object_get(document, "tombstones");

    if (json_array_size(tombstones) > 0)
        putchar('\n');
    table_print(&tombstone_columns, tombstones);
}

static const struct rows_key keys[] = {
    {"clients", "load.connections"},
    {"cpu", "load.cpu"},
    {"memory", "load.mem"},
    {"name", "name"},
    {NULL, NULL},
};

static enum command_status run_nodes(const void *options)
{
    const struct nodes_options *o = options;
    const struct rows_key *key = o->sort != NULL ? rows_find_key(keys, o->sort) : NULL;
    struct listing listing = {
        .request = {"/nodes", .filters = {{"zone", o->zone}}},
        .list = "nodes",
        .none = "no nodes are registered",
        .table = &node_view_columns,
        .list_order = key != NULL ? key->path : NULL,
        .table_order = key == NULL ? "name" : NULL,
        .print_more = print_tombstones,
    };

    if (o->sort != NULL && key == NULL)
        return COMMAND_USAGE;
    if (o->node != NULL)
        return node_view_run(&o->list.daemon, o->node, NULL);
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
    .groups = {&own_group, &daemon_list_group, &daemon_group},
    .operands = {{"NODE", false, FIELD(node), "a name, an id, or an id prefix"}},
    .defaults = &(const struct nodes_options){.list = DAEMON_LIST_OPTIONS_DEFAULT},
    .options_bytes = sizeof(struct nodes_options),
    .run = run_nodes,
};
