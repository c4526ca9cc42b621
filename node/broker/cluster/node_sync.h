/* node_sync: finds nodes that only one side of a route knows.
 *
 * A lookup daemon introduces the nodes that are registered with it. It may know only some of them, or stop before it
 * has introduced all. So a while after its routes have changed, each node compares what it knows with the introducer
 * (gossip.h):
 *
 *     node        INFO {"nodes_digest":"5f3a..."}   a hash of all ids --->  introducer
 *                                                   <--- nothing if it knows the same; otherwise INFO {"nodes":"..."}
 *     both        INFO of each node that the other side does not know
 *
 * `nodes` has 8 hexadecimal digits for each node, so the messages of a cluster that starts grow with the square of its
 * nodes. A new node in a cluster that is complete costs each other node one digest. Nodes that this one is about to
 * dial for the first time count as known.
 *
 * Threads   the home shard's.
 * Memory    allocates temporarily; when out of memory, the next comparison repairs it. */
#ifndef NATTER_NODE_BROKER_CLUSTER_NODE_SYNC_H
#define NATTER_NODE_BROKER_CLUSTER_NODE_SYNC_H

#include <stdint.h>

struct cluster;
struct route;
struct server_info;

/* A node compares once its routes have not changed for NODE_SYNC_QUIET_NS, but at the latest NODE_SYNC_LATEST_NS after
 * the first change. */
#define NODE_SYNC_QUIET_NS (UINT64_C(2) * 1000 * 1000 * 1000)
#define NODE_SYNC_LATEST_NS (UINT64_C(10) * 1000 * 1000 * 1000)

struct node_sync {
    uint64_t due_ns;    /* 0: nothing has changed */
    uint64_t latest_ns; /* <due_ns> does not move beyond it */
};

/* A route has been registered or closed. */
void node_sync_changed(struct node_sync *sync, uint64_t now_ns);

/* Compares if it is time to. */
void node_sync_tick(struct cluster *cluster, uint64_t now_ns);

/* Returns when to call node_sync_tick(); UINT64_MAX: not until something changes. */
uint64_t node_sync_due_ns(const struct node_sync *sync);

/* Handles INFO with `nodes_digest` or `nodes`. */
void node_sync_receive(struct cluster *cluster, struct route *route,
                       const struct server_info *info);

#endif
