/* fake_leaf: leaf nodes and a hub, played by the test.
 *
 *     fixture_open(1);                        or cluster_open(1): fake_route.h
 *     fake_leafs_begin();
 *     struct leaf *leaf = fake_leaf_joins("west");
 *     fake_leaf_say(leaf, "LS+ orders\r\n");
 *     say(join(0), "PUB orders 2\r\nhi\r\n");
 *     fake_leaf_heard(leaf)                   "LMSG orders 2\r\nhi\r\n"
 *
 * Owns      the connections, until fixture_close().
 * Threads   one. */
#ifndef NATTER_TESTS_UNIT_BROKER_FAKE_LEAF_H
#define NATTER_TESTS_UNIT_BROKER_FAKE_LEAF_H

#include "lib/nats/user_key.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/session/leaf_session.h"

/* The log lines of the node about hubs that it has lost. */
struct lost_hubs {
    int count;
    uint64_t pause_ns; /* before it connects to the last one again */
    char reason[200];  /* why the last login failed; empty if it did not */
    bool is_handed_over;
    size_t learned; /* addresses in the last INFO */
};

extern struct lost_hubs lost_hubs;

/* Makes the node a hub and a leaf node. */
void fake_leafs_begin(void);

/* Leaf nodes need no login, even if clients do. Call it after configure(). */
void fake_leafs_need_no_login(void);

/* A leaf node connects. It has not read or sent anything. NULL when out of memory. */
struct leaf *fake_leaf_connects(void);

/* The same, with CONNECT. It belongs to this cluster, and has read everything. */
struct leaf *fake_leaf_joins(const char *cluster);

/* The node has connected to a hub, which has not sent anything yet, or has accepted it with further members in its
 * INFO: ",\"import\":{}". NULL when out of memory. */
struct leaf *fake_hub_is_reached(void);
struct leaf *fake_hub_accepts(const char *permissions);

/* The first line that a hub sends. */
extern const char fake_hub_info[];

/* The configuration of the hub in leafnodes.remotes. */
extern struct leaf_remote fake_hub_remote;

/* The key that the node logs in to the hub with. Empty at first; fake_leafs_begin() frees it. */
extern struct user_key fake_hub_key;

void fake_leaf_say(struct leaf *leaf, const char *text);
const char *fake_leaf_heard(struct leaf *leaf);

#endif
