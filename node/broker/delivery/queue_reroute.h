/* queue_reroute: sends queue messages that cannot be delivered here to another node.
 *
 * A node chooses queue group members on other nodes by the interest that those have announced. When the
 * message arrives, the member may have unsubscribed, or may not be allowed to receive the subject. The node
 * then sends it on:
 *
 *     A --RMSG $G jobs | w 2-->   B     the last member on B has just unsubscribed
 *     A <--RMSG $G jobs | w w 2-- B     the name is repeated: deliver this message to the queue group only,
 *                                       because A has already seen it
 *
 * A message never returns to the same node. Its payload determines an order of the nodes: it goes to the
 * first one, and from there only to later ones. nats-servers do not know the repeated name and may send the
 * message back, so they get it only from nodes without any matching member.
 *
 * A leaf node or hub of this node that has members is tried before the other nodes. The one that sent the message gets
 * it back only if no other node has members. There is no common order across clusters. So the name is repeated once
 * more for each leaf connection, and the message crosses at most QUEUE_REROUTE_CROSSINGS_MAX.
 *
 * The repeated name is called the *mark* here, and source.reroutes is the number of repetitions. Delivery calls
 * queue_reroute() if the plan has the group but no member can receive the message, and queue_reroute_absent() for
 * groups that are not in the plan.
 *
 * A message with a key takes the nodes in the order for that key (queue_key.h), so it reaches the key's next member.
 * Nodes may disagree on that order. So each such hop also repeats the name once more. When the limit is reached, the
 * order by payload takes over, which always ends.
 *
 * Threads   the shard's. Only the home shard knows the other nodes; other shards hand it the messages.
 * Costs     a search of the account's interest for each message. */
#ifndef NATTER_NODE_BROKER_DELIVERY_QUEUE_REROUTE_H
#define NATTER_NODE_BROKER_DELIVERY_QUEUE_REROUTE_H

#include "lib/base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

#define QUEUE_REROUTE_CROSSINGS_MAX 16

struct delivery;
struct peer;
struct plan;
struct shard;

/* Sends on messages of the shard's batch that were meant for <queue>: the chain that begins with <first> and
 * follows d->scratch.next. Returns how many could be sent. */
uint32_t queue_reroute(struct shard *shard, struct bytes queue, uint16_t first);

/* Returns <reroutes> (source.h) of a message from another server: how often <queues> repeats its first name. */
uint8_t queue_reroute_read_mark(struct bytes queues);

/* Whether the batch may cross another leaf connection. */
bool queue_reroute_may_cross(const struct delivery *d);

/* d->scratch.names begins with a name and a blank, <len> bytes together. Repeats them as <to> needs it, and returns
 * all. Empty: too long. */
struct bytes queue_reroute_write_mark(struct delivery *d, size_t len, struct peer *to);

/* Sends on the whole batch, for the named groups without any member in the plan, or for all if its source allows no
 * members. Gives up after much work. */
uint32_t queue_reroute_absent(struct shard *shard);

/* Whether the plan has no member of one of the groups. */
bool queue_reroute_is_needed(const struct plan *p, struct bytes queues);

#endif
