/* receivers: sends a batch to the receivers in its plan.
 *
 *     deliver_batch()
 *         plain subscriptions    rendered once for each group with the same bytes, one slice in each outbox
 *         other shards           one record for each (shard_messages.h)
 *         queue groups           one member for each message (queue_member.h)
 *         other servers          forward.h
 *
 * Threads   the shard's. */
#ifndef NATTER_NODE_BROKER_DELIVERY_RECEIVERS_H
#define NATTER_NODE_BROKER_DELIVERY_RECEIVERS_H

#include <stdint.h>

struct plan;
struct shard;

/* Delivers the shard's batch as far as its source allows (source.h). Returns the number of receivers, where another
 * shard or server counts as one. */
uint32_t deliver_batch(struct shard *shard);

/* Removes the subscriptions in <plan> that have received their maximum number of messages (UNSUB sid max). */
void deliver_drop_exhausted(struct plan *plan);

#endif
