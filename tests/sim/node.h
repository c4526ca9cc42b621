/* node: one simulated node: the real broker without the runtime.
 *
 * It works in turns, like the runtime. Bytes, a timer, a name lookup or a record from another shard arrive, and the
 * broker acts. At the end of the turn it announces interest and writes outboxes, and all structures are checked.
 * A node is a host (host.h) and gets a new server id at each start.
 *
 * Ownership  The node owns its broker, shards and cluster.
 * Threads    One. */
#ifndef NATTER_TESTS_SIM_NODE_H
#define NATTER_TESTS_SIM_NODE_H

#include "node/broker/cluster/cluster.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"
#include "node/config/options.h"
#include "node/monitor/system_account/system_account.h"
#include "tests/sim/host.h"
#include "tests/sim/leaf.h"
#include "tests/sim/ways.h"

#include <stdbool.h>
#include <stdint.h>

#define SIM_ROUTE_PORT 6222
#define SIM_CLIENT_PORT 4222
#define SIM_SEEDS_MAX 8

struct sim_socket;

struct sim_node {
    struct sim_host host; /* first */
    char client_advertise[SIM_IP_MAX + 8];
    struct options options;
    struct seed_url seeds[SIM_SEEDS_MAX];
    struct seed_url lookupds[SIM_SEEDS_MAX];

    unsigned shard_count;
    struct broker broker;
    struct cluster cluster;
    struct sim_leaf leaf;
    struct shard shard_memory[WAYS_SHARDS_MAX];
    struct shard *shards[WAYS_SHARDS_MAX]; /* in it */
    struct ways ways;
    struct deadline wake;    /* the next timer of any shard */
    struct deadline deliver; /* delivers the next record between shards */
    uint64_t way_delay_ns;   /* the most that a busy node adds before that */
    bool info_is_due;
    bool is_in_turn;
    struct deadline leave; /* while it stops in order: checks whether all output is written */
    bool is_leaving;
    bool is_flushing;
    bool has_left_cluster;
    uint64_t turns;
};

/* Initializes a node that is down, with default options. They can be changed before it starts. */
void sim_node_init(struct sim_node *node, struct sim *sim, unsigned index);

/* Enters lame duck mode. */
void sim_node_begin_lame_duck(struct sim_node *node);

/* Reloads its configuration with these users and accounts. */
void sim_node_reload(struct sim_node *node, struct auth *auth);

/* Starts an orderly stop: announces it, closes clients, then routes, and stops once all output is written. */
void sim_node_leave(struct sim_node *node);

/* Shortcuts for the node's host. */
static inline void sim_node_start(struct sim_node *node)
{
    sim_host_start(&node->host);
}

static inline void sim_node_stop(struct sim_node *node)
{
    sim_host_stop(&node->host);
}

static inline void sim_node_crash(struct sim_node *node)
{
    sim_host_crash(&node->host);
}

static inline void sim_node_pause(struct sim_node *node)
{
    sim_host_pause(&node->host);
}

static inline void sim_node_resume(struct sim_node *node)
{
    sim_host_resume(&node->host);
}

static inline void sim_node_move(struct sim_node *node)
{
    sim_host_move(&node->host);
}

static inline bool sim_node_runs(const struct sim_node *node)
{
    return sim_host_runs(&node->host);
}

/* Moves a client to another shard, unless records between shards are pending. */
void sim_node_move_client(struct sim_node *node, struct sim_socket *client);

/* Begin and end a turn. Call the broker only in between. */
void sim_node_begin(struct sim_node *node);
void sim_node_end(struct sim_node *node);

/* The host at the other end of the route. */
const struct sim_host *sim_route_host(const struct route *route);

/* The registered route to <other>; NULL: none. */
struct route *sim_node_route(const struct sim_node *node, const struct sim_node *other);

/* Asserts the invariants of all its structures. */
void sim_node_check(struct sim_node *node);

#endif
