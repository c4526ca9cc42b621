/* forward: sends a batch to other nodes.
 *
 * Each node receives a message at most once, with the names of the queue groups that have a member there to
 * serve:
 *
 *     RMSG account subject [reply] size             for plain subscriptions
 *     RMSG account subject | workers audit size     also for one member of each of these groups
 *
 * Nodes that get the same bytes share one rendering. The shard that owns a link renders for it; other shards send it
 * the messages and the names, unless they have a lane to that node (cluster/lane.h).
 *
 * Threads   the shard's.
 * Limits    Messages that do not fit into a link, or are too large for its other side, are dropped: see link/link.h. */
#ifndef NATTER_NODE_BROKER_DELIVERY_FORWARD_H
#define NATTER_NODE_BROKER_DELIVERY_FORWARD_H

#include "lib/base/bytes.h"

#include <stdint.h>

struct shard;

/* Sends the shard's batch to the nodes in its plan. Returns the number of nodes. */
uint32_t forward_batch(struct shard *shard);

/* Sends a batch from another shard to the links that it names (TO_NAMED_LINKS). Returns their number. */
uint32_t forward_to_named(struct shard *shard);

/* A link, and the subject as it knows it. */
struct forward_target {
    uint64_t cid;
    unsigned shard;
    struct bytes subject;
};

/* Sends message <at> of the batch to one link, only for a queue group: see queue_reroute.h. <name> ends with a blank,
 * and is at the beginning of d->scratch.names. The chain of <at> must end there: d->scratch.next[at] == BATCH_END. */
void forward_rerouted(struct shard *shard, const struct forward_target *to, struct bytes name,
                      uint16_t at);

#endif
