/* redis_pubsub: the command PUBSUB.
 *
 * NUMSUB and SHARDNUMSUB count the whole cluster (session/subscriber_count.h), one channel after the other. CHANNELS,
 * SHARDCHANNELS and NUMPAT search the subscriptions of the account on this node, in steps (step.h). The client is
 * suspended meanwhile, so its answers keep their order. It still receives messages.
 *
 * A client learns nothing about a subject to which it may neither publish nor subscribe.
 *
 * Ownership  The client owns its unfinished command, with a copy of the arguments.
 * Threads    The client's shard. No batch may be pending.
 * Limits     More than REDIS_NUMSUB_CHANNELS_MAX channels are an error. A search ends at REDIS_FOUND_MAX names, or at
 *            REDIS_FOUND_BYTES_MAX. It leaves out a channel that its pattern does not match within FILTER_STEPS_MAX. */
#ifndef NATTER_NODE_BROKER_REDIS_REDIS_PUBSUB_H
#define NATTER_NODE_BROKER_REDIS_REDIS_PUBSUB_H

#include "lib/redis/resp.h"

#define REDIS_NUMSUB_CHANNELS_MAX 1000
#define REDIS_FOUND_MAX 10000
#define REDIS_FOUND_BYTES_MAX ((size_t)1 << 20)

struct redis_client;

/* The redis_handler for the command, which has at least one argument. Only errors go to <out>. */
bool redis_pubsub(struct redis_client *r, struct resp_command *command, struct buffer *out);

/* Continues the unfinished command, if there is one. Call it when the client is resumed, before its next command. */
void redis_pubsub_resume(struct redis_client *r);

/* Frees the unfinished command, if there is one. */
void redis_pubsub_end(struct redis_client *r);

#endif
