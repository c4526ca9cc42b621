/* natter tombstone: hides a node. */
#include "cli/commands/cluster/node_view.h"

static enum command_status run_tombstone(const void *options)
{
    const struct node_view_options *o = options;

    return node_view_run(&o->daemon, o->node, "tombstone");
}

const struct command command_tombstone = {
    .name = "tombstone",
    .peer = COMMAND_OF_LOOKUPD,
    .summary = "hide a node from clients for a while",
    .details = "The lookup daemon that you ask leaves the node out of its answers for a minute\n"
               "(tombstone_for), or until the node registers again. It does not notify the node,\n"
               "and other daemons still show it. Prints the node's new state.\n",
    .examples = "  natter tombstone n1\n"
                "  natter tombstone n1 --lookupd 10.0.0.2\n",
    .groups = (const struct args_group *const[]){&daemon_group, NULL},
    .operands = node_view_operands,
    .defaults = &node_view_defaults,
    .options_bytes = sizeof(struct node_view_options),
    .run = run_tombstone,
};
