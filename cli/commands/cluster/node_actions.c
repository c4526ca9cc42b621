/* natter drain, undrain, tombstone, dismiss: act on one node. */
#include "cli/base/report.h"
#include "cli/commands/cluster/node_view.h"
#include "cli/print/output.h"

struct action_options {
    struct daemon_options daemon;
    const char *node;
};

#define NODE_HELP "the node's name, id or id prefix"

static const struct action_options defaults = {.daemon = DAEMON_OPTIONS_DEFAULT};

static enum command_status run_drain(const void *options)
{
    const struct action_options *o = options;

    return node_view_run(&o->daemon, o->node, "drain");
}

const struct command command_drain = {
    .name = "drain",
    .peer = COMMAND_OF_LOOKUPD,
    .summary = "move the clients of a node to others",
    .details = "Lookup daemons and other nodes stop sending clients to the node. Its clients\n"
               "move to other nodes, a few per second; 'natter nodes' shows how many are left.\n"
               "The node refuses new clients, even those that cannot reach another node. It\n"
               "keeps its clients only while the other nodes have no room for them. Then stop\n"
               "the node, or return it to service with 'natter undrain'.\n"
               "\n"
               "A nats-server does not support this: only the daemon that you ask stops sending\n"
               "clients to it. Prints the node's new state, and warns if stopping the node would\n"
               "lose jobs or stored messages.\n",
    .examples = "  natter drain n1\n"
                "  natter drain n1 --json | jq -r .state\n",
    .groups = {&daemon_group},
    .operands = {{"NODE", true, offsetof(struct action_options, node), NODE_HELP}},
    .defaults = &defaults,
    .options_bytes = sizeof(struct action_options),
    .run = run_drain,
};

static enum command_status run_undrain(const void *options)
{
    const struct action_options *o = options;

    return node_view_run(&o->daemon, o->node, "undrain");
}

const struct command command_undrain = {
    .name = "undrain",
    .peer = COMMAND_OF_LOOKUPD,
    .summary = "send clients to a drained node again",
    .details = "Reverses `natter drain`, and prints the node's new state. Fails if the node is\n"
               "shutting down.\n",
    .examples = "  natter undrain n1\n",
    .groups = {&daemon_group},
    .operands = {{"NODE", true, offsetof(struct action_options, node), NODE_HELP}},
    .defaults = &defaults,
    .options_bytes = sizeof(struct action_options),
    .run = run_undrain,
};

static enum command_status run_tombstone(const void *options)
{
    const struct action_options *o = options;

    return node_view_run(&o->daemon, o->node, "tombstone");
}

const struct command command_tombstone = {
    .name = "tombstone",
    .peer = COMMAND_OF_LOOKUPD,
    .summary = "temporarily hide a node from clients",
    .details = "The lookup daemon that you ask leaves the node out of its answers for a minute\n"
               "(tombstone_for), or until the node registers again. It does not notify the node,\n"
               "and other daemons still show it. Prints the node's new state.\n",
    .examples = "  natter tombstone n1\n"
                "  natter tombstone n1 --lookupd 10.0.0.2\n",
    .groups = {&daemon_group},
    .operands = {{"NODE", true, offsetof(struct action_options, node), NODE_HELP}},
    .defaults = &defaults,
    .options_bytes = sizeof(struct action_options),
    .run = run_tombstone,
};

static enum command_status run_dismiss(const void *options)
{
    const struct action_options *o = options;
    const struct daemon_request request = {
        .path = "/nodes",
        .item = o->node,
        .action = "dismiss",
        .unknown = "no former node, or more than one, has this name or id; see 'natter nodes'"};
    json_auto_t *document = NULL;
    enum command_status status = daemon_fetch(o->daemon.opened, &request, &document);

    if (status == COMMAND_DONE && !output_if_json(document))
        report_notice("dismissed %.100s", o->node);
    return status;
}

const struct command command_dismiss = {
    .name = "dismiss",
    .peer = COMMAND_OF_LOOKUPD,
    .summary = "forget a lost node that will not come back",
    .details = "Removes the node from one daemon's list. To clear the alert, run it against each\n"
               "daemon. `natter events --since 1h` still shows what happened.\n",
    .examples = "  natter dismiss n1\n",
    .groups = {&daemon_group},
    .operands = {{"NODE", true, offsetof(struct action_options, node), NODE_HELP}},
    .defaults = &defaults,
    .options_bytes = sizeof(struct action_options),
    .run = run_dismiss,
};
