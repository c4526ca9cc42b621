/* delayed_pongs: answers the PING of a client, and delays what confirms a subscription until it is in force everywhere.
 *
 * Applications call flush() after subscribe(), and then expect to get every message. In a cluster, that is only true
 * once the other nodes know of the subscription. So the PONG waits for a fence (cluster/fence.h):
 *
 *     client            this node              each other node
 *     SUB, PING  --->   RS+, PING  ------->
 *                <---   PONG       <-------    PONG
 *
 * The client is read and gets its messages meanwhile. Its later PONGs wait behind the delayed one. If much interest of
 * an account is still queued for a slow route, only the clients that need this account wait for further fences.
 *
 * Other clients get a confirmation for each subscription: +OK, SUBACK, Redis's reply, or the start of an event stream.
 * Their outbox is written only up to that confirmation until the fence has ended.
 *
 * Nothing waits on a node without routes, or for a user with "confirm_subscriptions: false".
 *
 * Ownership  The client's shard keeps the state in a table, and only while something waits.
 * Threads    The client's shard.
 * Limits     A PONG waits for FENCE_TIMEOUT_NS at most, and not at all if memory runs out.
 *            A client with more than DELAYED_PONGS_MAX is read slowly. */
#ifndef NATTER_NODE_BROKER_SESSION_DELAYED_PONGS_H
#define NATTER_NODE_BROKER_SESSION_DELAYED_PONGS_H

#include "node/broker/client/client.h"

#define DELAYED_PONGS_MAX 4096

/* Call it after a subscription was added, and before its confirmation is sent. */
void delayed_pongs_note_subscription(struct client *c);

/* Sends the PONG for a PING, now or later. A client of another protocol gets none, and only its reader starts. */
void delayed_pongs_answer(struct client *c);

/* peer_kind.writable() for a client with paused output. Notes that <written> bytes have left the outbox, and returns
 * how many bytes still precede the first confirmation that waits. */
size_t delayed_pongs_writable(struct peer *p, size_t written);

/* Call these when a client has moved to another shard, and before it is freed. */
void delayed_pongs_moved(struct peer *p, struct shard *from);
void delayed_pongs_drop(struct client *c);

#endif
