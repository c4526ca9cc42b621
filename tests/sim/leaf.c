#include "tests/sim/leaf.h"

#include "lib/nats/user_key.h"
#include "node/broker/session/leaf_session.h"
#include "tests/sim/dial.h"
#include "tests/sim/sim.h"

#include <assert.h>

#define DIAL_NS SIM_SECOND_NS
#define LEAF_PORT 7422

static void on_dial(struct deadline *deadline, uint64_t now_ns);

static void prepare(struct sim_node *node)
{
    struct options *options = &node->options;

    node->leaf.node = node;
    options->leafnode_host = options->host;
    options->leafnode_account = (char *)(uintptr_t)"$G";
    options->leaf_remotes = node->leaf.remotes;
    options->leafnode_auth_timeout_ns = 2 * (int64_t)SIM_SECOND_NS;
    options->ping_interval_ns = 3 * (int64_t)SIM_SECOND_NS;
}

void sim_leaf_begin(struct sim_node *leaf, struct sim_node *hub)
{
    size_t at = leaf->options.leaf_remote_count++;

    assert(at < SIM_HUBS_MAX);
    prepare(leaf);
    prepare(hub);
    leaf->leaf.hubs[at] = (struct sim_hub){.dial.act = on_dial, .leaf = leaf, .node = hub};
    leaf->leaf.remotes[at].account = leaf->options.leafnode_account;
    leaf->leaf.remotes[at].first_info_timeout_ns = leaf->options.leafnode_auth_timeout_ns;
    leaf->leaf.remotes[at].login_timeout_ns = leaf->options.leafnode_auth_timeout_ns;
}

static void dial_again(struct sim_hub *hub, uint64_t pause_ns)
{
    struct sim *sim = hub->leaf->host.sim;

    sim_unset(sim, &hub->dial);
    sim_set(sim, &hub->dial, pause_ns + sim_between(sim, 0, DIAL_NS));
}

static void on_closed(void *arg, void *dial, const struct leaf_end *end)
{
    (void)arg;
    dial_again(dial, end->pause_ns);
}

/* The name of the hub stays the same. */
static void ignore_learned(void *arg, void *dial, const struct server_urls *urls)
{
    (void)arg;
    (void)dial;
    (void)urls;
}

static void on_dial(struct deadline *deadline, uint64_t now_ns)
{
    struct sim_hub *dial = (struct sim_hub *)deadline;
    struct sim_host *host = &dial->leaf->host;
    struct sim_host *hub = &dial->node->host;
    const struct sim_network *network = &host->sim->network;

    (void)now_ns;
    if (host->state != HOST_UP || !sim_host_runs(hub) || network->is_cut[host->index][hub->index] ||
        network->is_cut[hub->index][host->index]) {
        dial_again(dial, 0);
        return;
    }
    sim_connect_leaf(host, hub);
}

void sim_leaf_start(struct sim_leaf *leaf)
{
    if (leaf->node == NULL)
        return;
    leaf->leafnodes = (struct leafnodes){
        .home = leaf->node->shards[0],
        .port = LEAF_PORT,
        .callbacks = {.arg = leaf, .closed = on_closed, .learned = ignore_learned}};
    leaf->node->broker.leafnodes = &leaf->leafnodes;
    for (size_t i = 0; i < leaf->node->options.leaf_remote_count; i++)
        dial_again(&leaf->hubs[i], 0);
}

void sim_leaf_end(struct sim_leaf *leaf)
{
    for (size_t i = 0; leaf->node != NULL && i < leaf->node->options.leaf_remote_count; i++)
        sim_unset(leaf->node->host.sim, &leaf->hubs[i].dial);
}

struct peer *sim_leaf_open(struct sim_leaf *leaf, struct sim_end *end,
                           const struct peer_setup *setup)
{
    static const struct seed_url url;
    static const struct user_key key;
    bool is_dialler = end == &end->wire->ends[0];
    size_t at = is_dialler && &leaf->hubs[0].node->host != sim_end_other(end)->host;
    struct leaf_dialled dialled = {
        .remote = &leaf->remotes[at], .url = &url, .key = &key, .dial = &leaf->hubs[at]};
    struct leaf *opened = leaf_session_open(&leaf->leafnodes, setup, is_dialler ? &dialled : NULL);

    assert(opened != NULL);
    return &opened->peer;
}
