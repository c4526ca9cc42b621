/* login_rate_limit: applies the rate limits of a user and an account to a client, a leaf node or a hub.
 *
 * Many connections share a rate limit (node/config/rate_limit.h), which either delays or drops the messages above it.
 * While a peer is delayed, the node does not read from it, so TCP slows it down. Peers wait in the order of their
 * requests, so a busy one does not starve others. Waits shorter than LOGIN_RATE_LIMIT_WAIT_MIN_NS are not worth a
 * timer: the next message makes up for them.
 *
 *     peer.has_delaying_limit     publish --> login_rate_limit_allows() --yes--> continue
 *                                                    +-- no --> wait --> the same publish again, already counted
 *     login.has_dropping_limit    publish --> login_rate_limit_spend() --no--> dropped
 *
 * Ownership  Owns login.paid.
 * Threads    The peer's shard. Any thread may use the rate limits.
 * Memory     Allocates when a peer has to wait for the first time. */
#ifndef NATTER_NODE_BROKER_LOGIN_LOGIN_RATE_LIMIT_H
#define NATTER_NODE_BROKER_LOGIN_LOGIN_RATE_LIMIT_H

#include "lib/base/clock.h"

#include <stdbool.h>
#include <stddef.h>

struct peer;

#define LOGIN_RATE_LIMIT_WAIT_MIN_NS (10 * CLOCK_NS_PER_MS)

/* Updates has_delaying_limit and has_dropping_limit. Call it when the peer's user or account has changed. Call it after
 * each reload, also for a closing peer: a waiting message refers to the limits of the old configuration. */
void login_rate_limit_reset(struct peer *p);

/* Ends the wait of a message, and returns its tokens. login_rate_limit_reset() does that, too. */
void login_rate_limit_end(struct peer *p);

/* Whether a message of <bytes> may be published now, by the limits that delay. If not, the peer is waiting or
 * closing, and the caller presents the message again later. */
bool login_rate_limit_allows(struct peer *p, size_t bytes);

/* Call it if the message that was just allowed publishes nothing. Only its bytes then count. */
void login_rate_limit_refund(struct peer *p);

/* Whether the message may be published, by the limits that drop. If not, the caller counts the loss. */
bool login_rate_limit_spend(struct peer *p, size_t bytes);

#endif
