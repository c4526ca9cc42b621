/* client_ids: lets only the newest connection keep a client id, in the whole cluster [MQTT-3.1.4-2].
 *
 *     client's shard                         home shard                      each node with "client_ids" in its INFO
 *     replaces this node's owner   --task->  CLAIM key stamp user  --------> closes its owner if that is older,
 *                                                             <------------- or else answers with the owner's CLAIM
 *
 * The owner of an id is the connection that has claimed it last. mqtt_connect.c claims ids, and mqtt_will.c releases
 * them.
 *
 * The key is a hash of the account and the id. For the user of a token it also covers the end user,
 * so end users cannot end each other's connections. The stamp is the wall clock, but higher than each stamp that the
 * node has seen. So a claim wins against all that its node knows of, whatever the clocks say. Server ids break ties.
 *
 * CONNACK does not wait for other nodes. A new route gets all claims, as far as they fit into half of its output.
 *
 * Ownership  The caller embeds the claim, and releases it before it frees the client.
 * Threads    The client's shard; the home shard for lines. All shards share one table, under its lock.
 * Cost       The claim and a slot of the table. Each claim takes a line of about 80 bytes to each other node. */
#ifndef NATTER_NODE_PROTOCOLS_MQTT_CLIENT_IDS_H
#define NATTER_NODE_PROTOCOLS_MQTT_CLIENT_IDS_H

#include "lib/base/table.h"
#include "node/broker/api/feature.h"

#define CLIENT_ID_KEY_BYTES 16

struct client_id_task;

extern const unsigned mqtt_slot;

/* The client ids of all accounts. The state of the module begins with them. */
struct client_ids {
    struct account_lock lock;
    struct table claims; /* by their keys */
    uint64_t last_stamp; /* the highest that the node has made or seen */
};

/* See struct module. */
void client_ids_fini(void *state);
void client_ids_link_opened(struct link *link);

/* Begins as zeros. Only client_ids.c changes the fields, except that the owner sets <will_timer>, under the lock. */
struct client_id_claim {
    uint8_t key[CLIENT_ID_KEY_BYTES];
    uint64_t stamp;                /* 0: it is not in the table */
    uint64_t user;                 /* a hash of the user's origin and name */
    bool is_replaced;              /* a newer connection of the same user has taken the id */
    struct client *owner;          /* NULL: it was never made, or has been released */
    struct client_id_task *closer; /* the task that is on its way to close the owner, or NULL */
    /* The timer of the will, if the owner has disconnected and its will is delayed. Otherwise NULL. When another
     * connection takes the id, we fire this timer instead of closing the owner. */
    struct timer *will_timer;
};

/* Gives <id>, which may be any bytes, to a client that has just logged in. Call it once, while no batch is pending. The
 * previous owner closes with STATUS_DUPLICATE_CLIENT_ID: at once on this shard, and soon elsewhere. Returns false,
 * without a change, if memory runs out.
 *
 * <age_ns> is how long the CONNECT may have lain unread while the node hung. The claim is backdated by that much. The
 * device may have given up and connected to another node meanwhile, and that connection must win. */
bool client_ids_claim(struct client *c, struct client_id_claim *claim, struct bytes id,
                      uint64_t age_ns);

/* Whether a login as <user> would replace a connection at this node. The client's name is its client id. */
bool client_ids_takes_over(struct client *c, const struct user *user);

/* Whether the client has claimed its id, and no newer connection has taken it. */
bool client_ids_is_newest(struct client *c, const struct client_id_claim *claim);

/* Gives the id up. Returns whether a newer connection of the same user has taken it before, even if the client has
 * closed for another reason. Further calls return the same. It accepts a claim that was never made. */
bool client_ids_release(struct client *c, struct client_id_claim *claim);

/* Handles the <words> of CLAIM. STATUS_BAD_ARGUMENTS if they are malformed. */
enum status client_ids_on_line(struct link *link, struct bytes words);

#endif
