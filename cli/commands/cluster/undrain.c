/* natter undrain: reverses a drain. */
#include "cli/commands/cluster/node_view.h"

static enum command_status run_undrain(const void *options)
{
    const struct node_view_options *o = options;

    return node_view_run(&o->daemon, o->node, "undrain");
}

const struct command command_undrain = {
    .name = "undrain",
    .peer = COMMAND_OF_LOOKUPD,
    .summary = "send clients to a drained node again",
    .details = "Reverses `natter drain`, and prints the node's new state.\n",
    .examples = "  natter undrain n1\n",
    .groups = (const struct args_group *const[]){&daemon_group, NULL},
    .operands = node_view_operands,
    .defaults = &node_view_defaults,
    .options_bytes = sizeof(struct node_view_options),
    .run = run_undrain,
};
