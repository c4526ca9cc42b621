/* permission_cache: whether one client may publish to a subject, by its permissions or as a response.
 *
 * It keeps the results for the last subject and the last inbox prefix, and the reply subjects to which allow_responses
 * lets the client publish.
 *
 * Ownership  Owns the results and reply subjects. The permissions belong to the auth configuration.
 * Threads    The client's shard.
 * Limits     See the constants. Answered reply subjects are evicted first, beginning with the least recently used one,
 *            and then the oldest unanswered ones.
 * Memory     Allocates for the first result, and for each allowed reply. If memory runs out, the result is not kept,
 *            or the reply is not allowed. */
#ifndef NATTER_NODE_BROKER_CLIENT_PERMISSION_CACHE_H
#define NATTER_NODE_BROKER_CLIENT_PERMISSION_CACHE_H

#include "lib/base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

struct permissions;
struct permission_cache;

/* Only results for shorter subjects are kept. */
#define PERMISSION_CACHE_SUBJECT_MAX 64

/* Reply subjects that one client may use at the same time, normally and under memory pressure. Fewer fit if their
 * average length exceeds PERMISSION_CACHE_BYTES_PER_REPLY. */
#define PERMISSION_CACHE_REPLIES_MAX 65536
#define PERMISSION_CACHE_REPLIES_TRIMMED 4096
#define PERMISSION_CACHE_BYTES_PER_REPLY 64

/* Answered reply subjects that are kept, because nothing marks the last part of a response. The higher limit applies
 * once the client has sent a response in several parts. */
#define PERMISSION_CACHE_ANSWERED_MAX 1024
#define PERMISSION_CACHE_MULTIPART_MAX 16384

struct permission_cache *permission_cache_new(const struct permissions *permissions);
void permission_cache_free(struct permission_cache *cache);

/* Estimated memory for it. */
size_t permission_cache_bytes(const struct permission_cache *cache);

/* Whether the client may publish to <subject>. A response counts towards its limit. */
bool permission_cache_may_publish(struct permission_cache *cache, struct bytes subject,
                                  uint64_t now_ns);

/* The same, but a response does not count. */
bool permission_cache_would_allow(struct permission_cache *cache, struct bytes subject,
                                  uint64_t now_ns);

/* Whether the client may subscribe to <inbox>, without a queue group. */
bool permission_cache_may_read_inbox(struct permission_cache *cache, struct bytes inbox);

/* Whether the result for a subject never changes. False with allow_responses. */
bool permission_cache_is_steady(const struct permission_cache *cache);

/* Call this after delivering a message with a reply subject to the client. It may then respond, if
 * it has allow_responses. For a user with a token, a reply that its lists allow takes no room. */
void permission_cache_allow_response(struct permission_cache *cache, struct bytes reply,
                                     uint64_t now_ns);

/* Whether the client may currently respond to <reply>, and may therefore pass the request on. The request then counts
 * as answered for eviction, but no response is used up. */
bool permission_cache_pass_on(struct permission_cache *cache, struct bytes reply, uint64_t now_ns);

/* Evicts reply subjects down to PERMISSION_CACHE_REPLIES_TRIMMED. */
void permission_cache_trim_replies(struct permission_cache *cache);

/* After a reload: moves the allowed replies from <before>, and applies the new limits to them.
 * <cache> must be unused. */
void permission_cache_take_replies(struct permission_cache *cache, struct permission_cache *before,
                                   uint64_t now_ns);

void permission_cache_check(const struct permission_cache *cache);

#endif
