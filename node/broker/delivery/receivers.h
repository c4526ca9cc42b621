/* receivers: sends a batch to the receivers in its plan.
 *
 *     deliver_batch()
 *         plain subscriptions    rendered once for each group with the same bytes, one slice in each outbox (fan_out.h)
 *         other shards           one record for each (shard_messages.h)
 *         queue groups           one member for each message (receivers_queues.c)
 *         other servers          forward.h
 *
 * delivery.c calls deliver_batch() when a batch ends; start reading there. Plain subscriptions have a fast path,
 * deliver_group(). They take the slower deliver_special() in receivers_special.c if the store or a queue of waiting
 * messages is involved:
 *
 *   - The subject has a last value or history, so the batch is stored first (storable.h).
 *   - Messages may *wait* outside a subscriber's outbox (client/waiting.h). That happens under a rule of the option
 *     slow_subscribers, and while a new subscription still gets its stored values.
 *   - A *reader* is a subscriber that gets history messages with ids, in the store's order. It skips the live batch
 *     (MESSAGE_HISTORY), and gets the messages when the store publishes them again (MESSAGE_FOR_READERS).
 *
 * For a queue group, deliver_queue() splits the batch into one chain for each chosen member. Messages for which no
 * member was found go to the group's intake if it has one, and otherwise to queue_reroute.h.
 *
 * Threads   the shard's. */
#ifndef NATTER_NODE_BROKER_DELIVERY_RECEIVERS_H
#define NATTER_NODE_BROKER_DELIVERY_RECEIVERS_H

#include "node/broker/shard/source.h"

#include <stdbool.h>
#include <stdint.h>

struct block;
struct buffer;
struct delivery;
struct event;
struct plan;
struct plan_group;
struct shard;
struct shard_batch;

/* Delivers the shard's batch as far as its source allows (source.h). Returns the number of receivers, where another
 * shard, another server and the store each count as one. */
uint32_t deliver_batch(struct shard *shard);

/* Offers a client's message that a store has had before to the work queues in the current plan. Only within
 * delivery_publish_singly(). */
void deliver_retry(struct shard *shard, const struct event *message);

/* Whether a message in the batch has an *ordinary* reply subject: one that is neither an inbox nor JetStream's.
 * Accounts that import the batch as a stream then get it without reply subjects, since its senders have no permissions
 * there. */
bool delivery_has_ordinary_reply(const struct delivery *d);

/* Removes the subscriptions in <plan> that have received their maximum number of messages (UNSUB sid max). */
void deliver_drop_exhausted(struct plan *plan);

/* --- the parts of deliver_batch() --- */

/* The receivers of one batch. */
struct tally {
    uint32_t reached;
    uint32_t asked; /* other shards that got it; their subscribers may have left meanwhile */
};

/* Handles a plan with <is_special>: stores the batch, and delivers it to the plain subscriptions if it may have to wait
 * there. Returns the number of receivers, and sets *is_delivered in that case. */
uint32_t deliver_special(struct shard *shard, bool *is_delivered);

/* Delivers to a group on the slow path. <payloads> has a slot for each of the <count> messages, so that all waiting
 * subscribers share one copy of a large payload. */
uint32_t deliver_special_group(struct shard *shard, const struct plan_group *g,
                               struct block **payloads, uint32_t count);

/* Delivers to the queue groups that the source allows, and adds those that have taken a message to <tally>. */
void deliver_queues(struct shard *shard, struct tally *tally);

/* Adds the group of <batch> to <names>, whose groups share one record to another shard. Returns false if it needs its
 * own record, because it gets only some of the messages or memory runs out. The second function sends the rest. */
bool deliver_gather_queue(struct shard *shard, struct buffer *names,
                          const struct shard_batch *batch);
void deliver_to_gathered_queues(struct shard *shard, struct buffer *names, unsigned to,
                                enum source_kind kind);

#endif
