/* forward: sends a batch to other nodes, leaf nodes and hubs.
 *
 * Each node receives a message at most once, with the names of the queue groups that have a member there to
 * serve:
 *
 *     RMSG account subject [reply] size             for plain subscriptions
 *     RMSG account subject | workers audit size     also for one member of each of these groups
 *
 * Nodes that get the same bytes share one rendering. The home shard renders for all links; other shards send it
 * the messages and the names, unless they have a lane to that node (cluster/lane.h).
 *
 * deliver_batch() has already chosen the queue members. It has left an *assignment* (link, group, message) in
 * d->scratch for each message whose member is behind a link. forward.c is best read from the bottom up:
 *
 *     forward_batch()
 *         forward_plain()       links without assignments get the whole batch
 *         forward_assigned()    each other link gets runs of messages that name the same groups
 *     send_to_routes()          both end here; it passes the messages to the home shard if that owns the links
 *     append_to_servers()       goes through the forms: leaf or route, with or without headers, origin and marks
 *     append_rendered()         renders one form, if any of the links needs it
 *     append_to_link()          appends the text to one link's output, or drops it if the link is full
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

/* Home shard: sends message <at> of the batch to one link as <subject>, only for a queue group: see queue_reroute.h.
 * <name> ends with a blank, and is at the beginning of d->scratch.names. d->scratch.next[at] must be BATCH_END. */
void forward_rerouted(struct shard *shard, uint64_t cid, struct bytes subject, struct bytes name,
                      uint16_t at);

#endif
