/* pending_interest: what a slow route has yet to be told about the interest in one account.
 *
 * At first these are lines, whose text all routes share. But a client may subscribe and unsubscribe faster than another
 * node reads, and would fill the route. So if ROUTE_INTEREST_LINES_MAX wait, we note what has changed instead, with the
 * weight that the other node knows:
 *
 *     SUB foo      foo: it knows 0, should know 1
 *     SUB bar      bar: it knows 0, should know 1
 *     UNSUB foo    nothing to say about foo any more
 *
 * The changes become lines when the route can take them. So no more of them wait than the difference between what the
 * other node knows and what is true.
 *
 * route_queue.c has one of these for each account that waits for a route.
 *
 * Owns      the changes, and references to their strings in local_interest.
 * Threads   the home shard's.
 * Memory    about 70 bytes for each change. */
#ifndef NATTER_NODE_BROKER_CLUSTER_PENDING_INTEREST_H
#define NATTER_NODE_BROKER_CLUSTER_PENDING_INTEREST_H

#include "lib/base/table.h"
#include "node/broker/output/outbox.h"

#include <stdbool.h>
#include <stddef.h>

struct account;
struct buffer;
struct interest_change;
struct pending_change;
struct shard;

/* Zeroed: nothing is pending. */
struct pending_interest {
    struct outbox lines;  /* RS+ and RS-, sent before the changes */
    struct table changes; /* by subject and queue group */
    struct pending_change *oldest;
    struct pending_change *newest;
};

/* Discards everything. */
void pending_interest_clear(struct pending_interest *pending, struct shard *shard);

static inline bool pending_interest_is_empty(const struct pending_interest *pending)
{
    return pending->lines.pending == 0 && pending->oldest == NULL;
}

/* Notes a change that local_interest_take_change() has returned. False when out of memory: the other node then misses a
 * change. */
bool pending_interest_note(struct pending_interest *pending, const struct interest_change *change);

/* Writes the oldest changes as text until <lines> has at least <bytes>, or until none are left. False when out of
 * memory. */
bool pending_interest_write(struct pending_interest *pending, const struct account *account,
                            struct shard *shard, size_t bytes);

/* Appends an RS+ or RS- line, or LS+ or LS- for interest with an origin, unless it is too long for other nodes. */
void interest_line_write(struct buffer *text, const struct account *account,
                         const struct interest_change *change);

void pending_interest_check(const struct pending_interest *pending);

#endif
