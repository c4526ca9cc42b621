/* leaf_session: what each protocol operation between a leaf node and its hub does.
 *
 * leaf_handshake.h handles INFO and CONNECT, and defines the roles. leafnode/leaf.h explains who learns of what. LMSG
 * continues in delivery/delivery.h.
 *
 * Leaf connections must not form a *ring*, in which messages would circle. To detect one, servers announce interest in
 * unique *loop subjects* ("$LDS.<id>"), and close the connection on which their own subject comes back.
 *
 * Threads   the home shard's. */
#ifndef NATTER_NODE_BROKER_SESSION_LEAF_SESSION_H
#define NATTER_NODE_BROKER_SESSION_LEAF_SESSION_H

#include <stdbool.h>

struct leaf;
struct leaf_remote;
struct leafnodes;
struct peer_setup;
struct seed_url;
struct user_key;

/* A hub that this node has connected to. */
struct leaf_dialled {
    const struct leaf_remote *remote; /* its configuration */
    const struct seed_url *url;
    const struct user_key *key; /* must stay until the connection is closed; may be empty */
    void *dial;                 /* for leaf_callbacks.closed() */
    bool has_used_tls;          /* the hub has required TLS before, so it does so again */
};

/* Creates a leaf with its timers set. <dialled>: the hub that was dialled; NULL for a leaf node that has connected,
 * whose INFO is then in the outbox. NULL when out of memory. */
struct leaf *leaf_session_open(struct leafnodes *leafnodes, const struct peer_setup *setup,
                               const struct leaf_dialled *dialled);

/* Call it when the TLS or WebSocket handshake has failed. */
void leaf_session_handshake_failed(struct leaf *leaf, const char *reason);

/* Call it when routes have changed. Tells the leaf nodes if they can connect to other addresses now. */
void leaf_session_update_urls(struct leafnodes *leafnodes);

#endif
