/* queue_member: chooses the member of a queue group that receives a message.
 *
 * The choice is random among the members that are nearest (see queue_affinity), on all shards and nodes. Members behind
 * leaf nodes and hubs come last. Only places count that the source of the message allows (source.h). If a member on
 * this shard is chosen but cannot receive the message, the next one here gets it, and after that one elsewhere.
 * A key overrides this choice: see queue_key.h.
 *
 * Silent members (client/silent_member.h) get only the messages that no other member can receive. But if most
 * members are silent, they are probably just busy. None is skipped then, or one worker would get a whole burst.
 *
 * The plan lists the members on this shard one by one. For each other shard or server it has one *remote*, whose
 * *weight* is the number of members there. With 2 members here, 3 on another shard and 4 on another node, a random
 * number below 9 chooses: 0 and 1 are the local members, 2 to 4 the shard, and 5 to 8 the node. That shard or node
 * then chooses among its own members. A *tier* is a distance (plan.h), and *far* members are behind leaf
 * connections.
 *
 * Threads   the shard's. */
#ifndef NATTER_NODE_BROKER_DELIVERY_QUEUE_MEMBER_H
#define NATTER_NODE_BROKER_DELIVERY_QUEUE_MEMBER_H

#include <stdint.h>

#define QUEUE_MEMBER_NONE UINT32_MAX

struct batch;
struct plan_queue;
struct shard;

/* Writes to <chosen> a member of <q> for each message of <batch>, which is the shard's current one. A number below
 * q->local_count is a member on this shard. Higher ones continue through the group's remotes. QUEUE_MEMBER_NONE: no
 * member can receive the message. Changes nothing but the shard's random numbers and its count of work. */
void queue_member_choose(struct shard *shard, const struct plan_queue *q, const struct batch *batch,
                         uint32_t *chosen);

#endif
