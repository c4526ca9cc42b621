/* leaf: connects simulated nodes as leaf nodes and hubs.
 *
 *     sim_leaf_begin(leaf, hub);      before both start; either may be a node of a cluster; again for a second hub
 *
 * The leaf node connects again when it has lost its hub, and as long as the hub is down.
 *
 * Ownership  A node owns its struct sim_leaf.
 * Threads    One. */
#ifndef NATTER_TESTS_SIM_LEAF_H
#define NATTER_TESTS_SIM_LEAF_H

#include "node/broker/api/deadline.h"
#include "node/broker/leafnode/leaf.h"

struct sim_end;
struct sim_node;

#define SIM_HUBS_MAX 2

/* One of a node's remotes. */
struct sim_hub {
    struct deadline dial; /* first */
    struct sim_node *leaf;
    struct sim_node *node;
};

/* What a node needs to have leaf nodes, and to be one. Zeroed: neither. */
struct sim_leaf {
    struct leafnodes leafnodes;
    struct sim_node *node;             /* NULL: it has no leaf connections */
    struct sim_hub hubs[SIM_HUBS_MAX]; /* options.leaf_remote_count of them */
    struct leaf_remote remotes[SIM_HUBS_MAX];
};

void sim_leaf_begin(struct sim_node *leaf, struct sim_node *hub);

/* The node has started; it ends. */
void sim_leaf_start(struct sim_leaf *leaf);
void sim_leaf_end(struct sim_leaf *leaf);

/* Opens the node's side of a connection between a leaf node and its hub. */
struct peer *sim_leaf_open(struct sim_leaf *leaf, struct sim_end *end,
                           const struct peer_setup *setup);

#endif
