/* subscriber_count: counts the subscribers of one subject in the whole cluster, for NUMSUB of Redis clients.
 *
 *     client's shard                home shard                               each node with interest in the subject
 *     counts this node's  --task->  COUNT account id kind subject  ------->  counts its own
 *     done()              <-task--                                 <-------  TALLY id number
 *
 * A subscription counts if a Redis client has made it in this account, to exactly this subject, and if its sid
 * begins with <kind>. So importers in other accounts do not count. Only nodes that have that port are asked, and only
 * if cluster.permissions let the subject pass.
 *
 * A node that does not answer within SUBSCRIBER_COUNT_NS counts as one subscriber, since it has announced interest.
 * Until its answer arrives, later questions count it as 1 without asking. It counts as 0 when its route closes.
 *
 * Ownership  A question belongs to the shard that has it, and is freed after done().
 * Threads    Ask on the client's shard. The other functions are for the home shard.
 * Cost       Each node visits each subscription to the subject. */
#ifndef NATTER_NODE_PROTOCOLS_REDIS_SUBSCRIBER_COUNT_H
#define NATTER_NODE_PROTOCOLS_REDIS_SUBSCRIBER_COUNT_H

#include "lib/base/clock.h"

#include "node/broker/api/feature.h"

#define SUBSCRIBER_COUNT_NS CLOCK_NS_PER_SEC

struct count_question;

/* Receives the <count> of the other nodes, between two turns. It is not called if the client has left its shard. */
typedef void subscriber_count_fn(struct client *c, const struct count_question *question,
                                 uint64_t count);

/* Sets *count to the subscribers of <subject> on this node. Returns NULL if that is the result. Otherwise <done> gets
 * the rest later, and the returned pointer only identifies that call. A client may have one question at a time. If
 * memory runs out, each other node counts as 1. */
const struct count_question *subscriber_count_ask(struct client *c, char kind, struct bytes subject,
                                                  uint64_t *count, subscriber_count_fn *done);

/* Handles COUNT or TALLY. STATUS_BAD_ARGUMENTS if the line is malformed. */
enum status subscriber_count_on_line(struct link *link, struct bytes words);

void subscriber_count_link_closed(struct link *link);

#endif
