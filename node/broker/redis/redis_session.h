/* redis_session: reads the commands of a Redis client, checks them, and runs them.
 *
 * docs/reference/redis.md lists the commands and the texts of errors.
 *
 * Threads    The client's shard. */
#ifndef NATTER_NODE_BROKER_REDIS_REDIS_SESSION_H
#define NATTER_NODE_BROKER_REDIS_REDIS_SESSION_H

#include "node/broker/shard/peer.h"

/* Like client_session_begin(), for a client of the Redis port. Ignores setup->kind. */
struct client *redis_session_begin(const struct peer_setup *setup);

#endif
