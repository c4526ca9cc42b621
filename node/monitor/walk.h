/* walk: a position among the clients of a shard, or among subscriptions, for documents that are written in steps.
 *
 * Between two steps, clients and subscriptions come and go:
 * - A client that stays connected is found exactly once, unless it moves to another shard: then it can be missing or
 *   found twice.
 * - A subscription that stays is found, unless its client removes others meanwhile: then it can be missing. It can be
 *   found twice if the client changes others. When so many have come or gone that the table changes its size, the walk
 *   begins again.
 * - It does so at most three times for one client, which could change the size again and again. Then it goes on at the
 *   same place, and any subscription of this client can be missing or found twice.
 *
 * Threads   the shard's
 * Costs     A lookup for each client. If the last client has gone between two steps, also a look at those that
 *           connected later. */
#ifndef NATTER_NODE_MONITOR_WALK_H
#define NATTER_NODE_MONITOR_WALK_H

#include "lib/base/table.h"

struct client;
struct shard;

/* The peer that was passed last. Zeros are the beginning. */
struct client_walk {
    uint64_t cid;
    uint64_t number; /* as peer->number */
};

/* Returns the client after it, or NULL at the end. */
const struct client *walk_client(const struct client_walk *walk, const struct shard *shard);

void walk_pass(struct client_walk *walk, const struct client *client);

/* Zeros are the beginning. */
struct subscription_walk {
    uint64_t cid;
    uint32_t slots;
    uint32_t at;       /* for table_next() */
    uint32_t restarts; /* because the table has changed its size */
};

/* Call this at the beginning of each step, with the subscriptions of the peer <cid>. Returns true if the walk
 * continues where it has stopped. Returns false if it starts at the first subscription, because the peer is a new
 * one, or because its table was resized. In the second case the caller must discard what it has found so far. */
bool walk_resume(struct subscription_walk *walk, uint64_t cid, const struct table *subscriptions);

#endif
