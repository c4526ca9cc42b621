/* subject_mapping: applies an account's subject mappings to each message.
 *
 * A published subject is mapped once, before anything else happens to the message (node/config/mappings.h). A
 * busy publisher uses few subjects. So a shard caches the last results, except those of weighted mappings,
 * which differ each time. For a message with an id, that id takes the place of chance, so a retry has the same
 * destination at every node.
 *
 * Owns      the cache, and room for one subject.
 * Threads   one shard's.
 * Memory    about 37 KiB, allocated with the shard's first message that needs mapping.
 * Limits    SUBJECT_MAPPING_CACHED subjects. Subjects longer than SUBJECT_MAPPING_SUBJECT_MAX are not cached. */
#ifndef NATTER_NODE_BROKER_DELIVERY_SUBJECT_MAPPING_H
#define NATTER_NODE_BROKER_DELIVERY_SUBJECT_MAPPING_H

#include "lib/nats/loss.h"
#include "lib/nats/parser.h"
#include "node/config/mappings.h"

#define SUBJECT_MAPPING_CACHED 8
#define SUBJECT_MAPPING_SUBJECT_MAX 256

struct subject_mapping; /* opaque: a shard's */
struct shard;

/* Maps the subject of a message. The result is valid until the next call. NULL when out of memory. */
const struct mapped *subject_mapping_apply(struct shard *shard, const struct mappings *mappings,
                                           const struct event *message);

/* The same for a request to a service, by the exporter's mappings, and for unrouted.h. Writes to <out> and does not
 * cache. */
struct mapped subject_mapping_apply_once(struct shard *shard, const struct mappings *mappings,
                                         const struct event *message,
                                         char out[TRANSFORM_RESULT_MAX]);

/* Returns the name of this node's cluster, or {"", 0}. Valid until the next call of these functions. */
struct bytes subject_mapping_cluster(struct shard *shard);

/* Frees the cache: after a reload, and when the shard ends. */
void subject_mapping_clear(struct shard *shard);

/* Returns why a mapping has dropped a message, or LOSS_NONE. */
static inline enum loss subject_mapping_loss(const struct mapped *mapped)
{
    if (mapped->outcome != MAPPING_DROPPED)
        return LOSS_NONE;
    return mapped->has_failed ? LOSS_MAPPING_FAILED : LOSS_MAPPING;
}

#endif
