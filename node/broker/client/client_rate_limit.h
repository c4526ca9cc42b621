/* client_rate_limit: applies the rate limits of a client's user and account.
 *
 * Many clients share a rate limit (node/auth/rate_limit.h), which either delays or drops the messages above
 * it. While a client is delayed, the node does not read from it, so TCP slows it down. Clients wait in the
 * order of their requests, so a busy client does not starve others. Waits shorter than
 * CLIENT_RATE_LIMIT_WAIT_MIN_NS are not worth a timer: the next message makes up for them.
 *
 *     delaying limits (has_delaying_limit)     publish --> client_rate_limit_allows() --yes--> continue
 *                                                    +-- no --> wait --> the same publish again, already counted
 *     dropping limits (has_dropping_limit)    publish --> client_rate_limit_spend() --no--> dropped
 *
 * Ownership  Owns the state of a waiting client.
 * Threads    The client's shard. Any thread may use the rate limits.
 * Memory     Allocates when a client has to wait for the first time. */
#ifndef NATTER_NODE_BROKER_CLIENT_CLIENT_RATE_LIMIT_H
#define NATTER_NODE_BROKER_CLIENT_CLIENT_RATE_LIMIT_H

#include "lib/base/clock.h"

#include <stdbool.h>
#include <stddef.h>

struct client;

#define CLIENT_RATE_LIMIT_WAIT_MIN_NS (10 * CLOCK_NS_A_MS)

/* Call client_rate_limit_begin() when the client's user, account or their limits have changed. It
 * updates peer.has_delaying_limit and has_dropping_limit. Call client_rate_limit_end() before the client is freed.
 * Both end a wait, and return its tokens. */
void client_rate_limit_begin(struct client *c);
void client_rate_limit_end(struct client *c);

/* Whether a message of <bytes> may be published now, by the limits that delay. If not, the client
 * is suspended or closing, and the caller presents the message again later. */
bool client_rate_limit_allows(struct client *c, size_t bytes);

/* Whether the message may be published, by the limits that drop. If not, it has been counted. */
bool client_rate_limit_spend(struct client *c, size_t bytes);

#endif
