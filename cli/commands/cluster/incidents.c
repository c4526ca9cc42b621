/* natter incidents: lists what has happened to nodes and clients. */
#include "cli/print/output.h"
#include "cli/query/listing.h"

#include <assert.h>
#include <stdio.h>

#define USUAL_LIMIT 100

struct incidents_options {
    struct daemon_list_options list;
    int64_t since_ms; /* 0: all */
    const char *kind;
    const char *node;
    const char *search;
};
static_assert(offsetof(struct incidents_options, list.daemon.common) == 0, "common comes first");

static const struct table_column columns[] = {
    {"TIME", "at", TABLE_TEXT, 4},         {"AGO", "at", TABLE_AGE, 0},
    {"CLUSTER", "cluster", TABLE_TEXT, 3}, {"NODE", "node", TABLE_ID, 0},
    {"CLIENT", "client", TABLE_TEXT, 0},   {"CID", "cid", TABLE_NUMBER, 2},
    {"ACCOUNT", "account", TABLE_TEXT, 1}, {"ACCOUNT NAME", "name_tag", TABLE_LONG, TABLE_IF_ANY},
    {"SERVICE", "service", TABLE_TEXT, 0}, {"WHAT", "text", TABLE_TEXT, 0},
};

static enum command_status run_incidents(const void *options)
{
    const struct incidents_options *o = options;
    struct daemon_list_options list = o->list;
    struct listing listing = {
        .list = "incidents",
        .none = "no incidents",
        .columns = columns,
        .column_count = sizeof columns / sizeof columns[0],
    };
    char since[32];

    if (!output_open(&list.daemon.common))
        return COMMAND_USAGE;
    if (list.limit == 0 && o->since_ms == 0)
        list.limit = USUAL_LIMIT;
    snprintf(since, sizeof since, "%lldms", (long long)o->since_ms);
    listing.path = listing_path("/incidents?");
    daemon_url_put_argument(&listing.path, "since", o->since_ms > 0 ? since : NULL);
    daemon_url_put_argument(&listing.path, "kind", o->kind);
    daemon_url_put_argument(&listing.path, "node", o->node);
    daemon_url_put_argument(&listing.path, "search", o->search);
    return listing_run(&listing, &list);
}

#define FIELD(name) offsetof(struct incidents_options, name)

static const struct args_option own_options[] = {
    {0, "since", "DURATION", ARGS_DURATION, 0, FIELD(since_ms),
     "all of this time before now, such as 1h\n(default: the latest 100)"},
    {0, "kind", "KINDS", ARGS_TEXT, 0, FIELD(kind), "only these kinds, separated by commas"},
    {0, "node", "NODE", ARGS_TEXT, 0, FIELD(node), "only the node with this name or id"},
    {'a', "account", "NAME", ARGS_TEXT, 0, FIELD(list.account), "only clients of this account"},
};

static const struct args_group own_group = ARGS_GROUP("Options", own_options);

const struct command command_incidents = {
    .name = "incidents",
    .peer = COMMAND_OF_LOOKUPD,
    .summary = "list lost nodes, drains and cut-off clients",
    .details = "Lookup daemons remember seven days. The latest incident comes first. Kinds:\n"
               "\n"
               "  node     joined, left, lost, returned, replaced, dismissed,\n"
               "           drained, undrained\n"
               "  client   cut_off: a slow consumer, a stale connection, and others\n"
               "  service  down, up; broken, recovered: one instance\n",
    .examples = "  natter incidents --since 1h\n"
                "  natter incidents --kind lost,drained\n"
                "  natter incidents 'slow consumer' --account SHOP\n",
    .groups =
        (const struct args_group *const[]){&own_group, &daemon_list_group, &daemon_group, NULL},
    .operands = (const struct args_operand[]){{"TEXT", false, FIELD(search),
                                               "only incidents that contain this, in any case"},
                                              {.name = NULL}},
    .defaults = &(const struct incidents_options){.list = DAEMON_LIST_OPTIONS_DEFAULT},
    .options_bytes = sizeof(struct incidents_options),
    .run = run_incidents,
};
