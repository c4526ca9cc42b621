/* natter drain: moves the clients of a node to others. */
#include "cli/commands/cluster/node_view.h"

static enum command_status run_drain(const void *options)
{
    const struct node_view_options *o = options;

    return node_view_run(&o->daemon, o->node, "drain");
}

const struct command command_drain = {
    .name = "drain",
    .peer = COMMAND_OF_LOOKUPD,
    .summary = "move the clients of a node to others",
    .details = "Lookup daemons and other nodes stop sending clients to the node. Its clients\n"
               "move to other nodes, a few each second; 'natter nodes' shows how many are left.\n"
               "Clients that come back for half a minute, because they cannot reach another\n"
               "node, may stay. Then stop the node, or take it back with 'natter undrain'.\n"
               "\n"
               "A nats-server does not support this: only the daemon that you ask stops sending\n"
               "clients to it. Prints the node's new state.\n",
    .examples = "  natter drain n1\n"
                "  natter drain n1 --json | jq -r .state\n",
    .groups = (const struct args_group *const[]){&daemon_group, NULL},
    .operands = node_view_operands,
    .defaults = &node_view_defaults,
    .options_bytes = sizeof(struct node_view_options),
    .run = run_drain,
};
