/* fence: waits for one round trip to all other nodes.
 *
 *                     this node                each other node
 *     fence_wait()    interest, PING  ------>
 *     done()                          <------  its earlier messages, PONG
 *
 * The waiters of all shards share a fence. Those that begin to wait while it runs share the next one. shard/fences.h
 * has the waiter, and the scopes that say what is true afterwards. The PING may overtake this node's own messages, if
 * they wait for a slow route or take a lane.
 *
 * A server that has not answered within FENCE_TIMEOUT_NS is *late*. Fences skip it until it has answered, and promise
 * nothing about it. Unlike cluster_flush(), a fence closes no route. Leaf nodes and lookup daemons are never asked.
 *
 * FENCE_NODES prevents duplicates, so it has no timeout. It waits until each route has answered or closed.
 *
 * For example, session/delayed_pongs.h waits with FENCE_INTEREST, after which all nodes know a new subscription.
 * That scope asks only the nodes that have been sent interest since their last PING.
 *
 * The fences of a scope are numbered. A waiter notes the number of the next fence, and its shard sets a bit in
 * <asking_shards>. The home shard increments <begun>, and sends the PINGs. After the last PONG it sets <ended>, and
 * wakes those shards, which call done() for each waiter up to that number.
 *
 * Ownership  The caller owns its waiter, and cancels it before freeing it.
 * Threads    A waiter belongs to one shard, which may be any. The home shard runs the fences.
 * Memory     Allocates nothing but the PINGs, so waiting cannot fail. */
#ifndef NATTER_NODE_BROKER_CLUSTER_FENCE_H
#define NATTER_NODE_BROKER_CLUSTER_FENCE_H

#include "lib/base/clock.h"
#include "node/broker/shard/fences.h"

#define FENCE_TIMEOUT_NS CLOCK_NS_PER_SEC

/* Calls waiter->done() once: after a fence that begins later than this call, or after FENCE_TIMEOUT_NS. A waiter that
 * waits already gets the later fence, but keeps its timeout. */
void fence_wait(struct shard *shard, struct fence_waiter *waiter);

/* Whether the waiter's fence has begun, so that fence_wait() would now choose a later one. */
bool fence_has_begun(const struct shard *shard, const struct fence_waiter *waiter);

static inline bool fence_is_waiting(const struct fence_waiter *waiter)
{
    return waiter->number != 0;
}

/* These do nothing unless the waiter waits. Move it only while both shards are stopped. A move can double its
 * timeout. */
void fence_cancel(struct shard *shard, struct fence_waiter *waiter);
void fence_move(struct shard *from, struct shard *to, struct fence_waiter *waiter);

/* Call it at the end of each turn of each shard. A turn must end at fence_next_due(); UINT64_MAX: nothing is due. */
void fence_turn_end(struct shard *shard);
uint64_t fence_next_due(const struct shard *shard);

#endif
