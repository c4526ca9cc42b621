/* nodes: a cluster of three nodes and a leaf node in the test's process, with eight shards each.
 *
 * They reach each other only through the proxy. nodes.c has their accounts, users and rules.
 *
 * Threads   Call the functions from the test's thread. They return when the node has acted. */
#ifndef NATTER_TESTS_INTEGRATION_THREADS_NODES_H
#define NATTER_TESTS_INTEGRATION_THREADS_NODES_H

#include "lib/base/random.h"
#include "lib/nats/loss.h"

#define HUB_NODES 3
#define LEAF HUB_NODES /* the index of the leaf node */
#define NODES (HUB_NODES + 1)

struct move_counts {
    unsigned clients;
    unsigned lanes;
};

struct lost_counts {
    uint64_t by_reason[LOSS_COUNT];
    uint64_t total; /* with those that are perhaps lost */
};

/* Call proxy_start() first. */
void nodes_start(void);
void nodes_stop(void);

uint16_t nodes_client_port(unsigned index);

/* Moves about a third of a node's connections to random shards, adds them to <counts>, and checks all shards. */
void nodes_move_connections(unsigned index, struct random *random, struct move_counts *counts);

/* Reloads a node of the cluster with this value of cluster.lanes, unless it has that value. Keeps the pointer. */
void nodes_set_lanes(unsigned index, const char *lanes);

/* Returns 0 if a route or the leaf connection is missing. Otherwise returns a number that changes whenever one of them
 * is replaced. */
uint64_t nodes_identify_links(void);

/* Returns how often the nodes have paused a publisher. */
uint64_t nodes_count_pauses(void);

/* Adds up the losses of all nodes. */
struct lost_counts nodes_count_lost(void);

#endif
