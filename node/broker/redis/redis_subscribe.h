/* redis_subscribe: the six commands that subscribe and unsubscribe, and the format of messages.
 *
 * Each channel, shard channel and pattern is an ordinary subscription. Its sid is one byte for the kind, and the name
 * as the client has sent it. So all subscribers of a name share the rendered messages. A pattern subscribes to a
 * subject with a wildcard, and has a filter.
 *
 * A command first checks all its names, and then handles them one by one. If that takes several steps (step.h), the
 * client is suspended meanwhile, and redis_subscribe_resume() continues.
 *
 * Ownership  The client owns a copy of the names of its unfinished command.
 * Threads    The client's shard. No batch may be pending. */
#ifndef NATTER_NODE_BROKER_REDIS_REDIS_SUBSCRIBE_H
#define NATTER_NODE_BROKER_REDIS_REDIS_SUBSCRIBE_H

#include "node/broker/redis/redis_client.h"

/* The first byte of a sid. */
enum { REDIS_SID_CHANNEL = 'c', REDIS_SID_SHARD_CHANNEL = 's', REDIS_SID_PATTERN = 'p' };

extern const struct message_format redis_message_format;

/* Handles any of the six commands, and returns true. May suspend or close the client. */
redis_handler redis_subscribe;

/* The last part of RESET: ends all subscriptions without confirmations, then switches to RESP2 and answers. */
void redis_subscribe_reset(struct redis_client *r);

/* Continues the unfinished command, if there is one. Call it when the client is resumed, before its next command. */
void redis_subscribe_resume(struct redis_client *r);

/* Frees the unfinished command, if there is one. */
void redis_subscribe_end(struct redis_client *r);

#endif
