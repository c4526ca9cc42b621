/* reach: how many of a cluster's nodes the daemon hears.
 *
 * The daemon *misses nodes* while a registered node is silent, or a node hears one that the daemon does not. A
 * node that has shut down since that report does not count.
 *
 * It is *in doubt* while it hears at most half of the nodes of a cluster, because it cannot tell dead nodes from being
 * on the minority side of a partition. The other nodes are the silent ones, and those that went missing (lost_nodes.h)
 * within REACH_DOUBT_NS.
 *
 * Threads   The registry's thread. */
#ifndef NATTER_LOOKUPD_DISCOVERY_DIRECTORY_REACH_H
#define NATTER_LOOKUPD_DISCOVERY_DIRECTORY_REACH_H

#include "lib/base/clock.h"
#include "lookupd/registry/members/registry.h"

#define REACH_DOUBT_NS (600 * CLOCK_NS_PER_SEC)
#define REACH_HALF_DOUBT_NS (60 * CLOCK_NS_PER_SEC) /* if exactly half of the nodes remain */

struct reach {
    bool misses_all;
    bool misses_some;
    bool is_in_doubt;
};

/* <cluster> need not have a registered node. Searches the routes of each of its nodes for each tombstone, so call it
 * once per tick, and not for each node that leaves. */
struct reach reach_of_cluster(const struct registry *registry, struct bytes cluster);

/* Combines the clusters of all registered nodes. Without any, the daemon misses all nodes, but is not in doubt. */
struct reach reach_of_all(struct registry *registry);

#endif
