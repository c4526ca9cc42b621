#include "node/broker/delivery/queue_member.h"

#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/plan.h"
#include "node/broker/delivery/queue_key.h"
#include "node/broker/delivery/queue_reroute.h"

/* Numbers all members on other shards and servers from 0, and returns the remote that has member <number>. */
static uint32_t find_remote(const struct plan *p, const struct plan_queue *q, uint32_t number)
{
    uint32_t at = 0;

    while (number >= p->remotes[q->remote_at + at].weight)
        number -= p->remotes[q->remote_at + at++].weight;
    return q->local_count + at;
}

/* Whether all members at this distance may receive the batch, so that their sum in the plan can be used. That is not
 * so for far members if the message has an origin: some of them may be in the cluster that it comes from. */
static bool allows_tier(const struct delivery *d, unsigned tier)
{
    return (d->current.rule.members & TO_NODES) != 0 &&
           (tier != PLAN_LEAF_TIER || d->current.origin_id == 0);
}

/* Counts the members elsewhere that are as likely to be chosen as those on this shard. */
static uint32_t count_equal_remotes(const struct delivery *d, const struct plan_queue *q)
{
    if (allows_tier(d, q->tier))
        return q->shard_weight + q->link_weight;
    return (d->current.rule.members & TO_SHARDS) != 0 ? q->shard_weight : 0;
}

/* Chooses among the members behind leaf nodes and hubs, of this node or of others. Some are ruled out for this
 * message, so the sum of the weights is not known in advance, and the loop uses reservoir sampling. */
static uint32_t choose_far_member(struct shard *shard, const struct plan_queue *q)
{
    const struct delivery *d = shard->delivery;
    const struct plan *p = d->current.plan;
    unsigned places = d->current.rule.members & (queue_reroute_may_cross(d) ? ~0u : TO_NODES);
    uint32_t chosen = QUEUE_MEMBER_NONE;
    uint32_t weight = 0;

    for (uint32_t i = 0; i < q->remote_count; i++) {
        const struct plan_remote *remote = &p->remotes[q->remote_at + i];
        const struct plan_link *link = remote->is_far ? &p->links[remote->at] : NULL;

        if (link == NULL || (link->place & places) == 0 ||
            delivery_would_return(d, link->place, link->cid, remote->origin, link->name.len > 0))
            continue;
        weight += remote->weight;
        if (random_below(&shard->random, weight) < remote->weight)
            chosen = q->local_count + i;
    }
    return chosen;
}

static uint32_t choose_next_shard(const struct shard *shard, const struct plan_queue *q,
                                  unsigned least_index)
{
    const struct plan_remote *remotes = shard->delivery->current.plan->remotes;

    for (uint32_t i = 0; i < q->remote_count; i++) {
        if (!remotes[q->remote_at + i].is_link && remotes[q->remote_at + i].at >= least_index)
            return q->local_count + i;
    }
    return QUEUE_MEMBER_NONE;
}

/* No member on this shard can receive the message. */
static uint32_t choose_elsewhere(struct shard *shard, const struct plan_queue *q, uint32_t equal)
{
    const struct delivery *d = shard->delivery;
    const struct plan *p = d->current.plan;
    unsigned places = d->current.rule.members;

    if ((places & (TO_NEXT_SHARD | TO_LATER_SHARD)) != 0)
        return choose_next_shard(shard, q, (places & TO_LATER_SHARD) != 0 ? shard->index + 1 : 0);
    if (equal > 0)
        return find_remote(p, q, random_below(&shard->random, equal));
    if (q->fallback_weight > 0 && allows_tier(d, q->fallback_tier))
        return find_remote(p, q, random_below(&shard->random, q->fallback_weight));
    return choose_far_member(shard, q);
}

/* Returns a member among the first <count> on this shard that can receive the message: <pick>, or the next one. */
static inline uint32_t find_local(const struct delivery *d, const struct plan_queue *q,
                                  uint32_t count, uint32_t pick)
{
    for (uint32_t i = 0; i < count; i++) {
        uint32_t at = pick + i < count ? pick + i : pick + i - count;

        if (delivery_may_reach(d, d->current.plan->queue_members[q->local_at + at].sub))
            return at;
    }
    return QUEUE_MEMBER_NONE;
}

static inline __attribute__((always_inline)) uint32_t choose_member(struct shard *shard,
                                                                    const struct plan_queue *q,
                                                                    uint32_t equal)
{
    const struct delivery *d = shard->delivery;
    const struct plan *p = d->current.plan;
    uint32_t pick;

    if (q->local_count + equal == 0)
        return choose_elsewhere(shard, q, equal);
    pick = random_below(&shard->random, q->local_count + equal);
    if (pick >= q->local_count)
        return find_remote(p, q, pick - q->local_count);
    pick = find_local(d, q, q->local_count, pick);
    return pick != QUEUE_MEMBER_NONE ? pick : choose_elsewhere(shard, q, equal);
}

/* Chooses a remote by its answering members, among the first remotes that together have <members>. <others> local
 * members take part in the draw. Returns QUEUE_MEMBER_NONE if one of these wins, or if nobody answers. */
static uint32_t choose_answering_remote(struct shard *shard, const struct plan_queue *q,
                                        uint32_t members, uint32_t others)
{
    const struct plan *p = shard->delivery->current.plan;
    uint32_t chosen = QUEUE_MEMBER_NONE;

    for (uint32_t i = 0; members > 0; i++) {
        const struct plan_remote *remote = &p->remotes[q->remote_at + i];
        uint32_t weight = remote->weight - remote->silent;

        members -= remote->weight;
        others += weight;
        if (weight > 0 && random_below(&shard->random, others) < weight)
            chosen = q->local_count + i;
    }
    return chosen;
}

/* The same as choose_member() for a group with silent members. These come last, even after more distant ones. */
__attribute__((noinline)) static uint32_t
choose_answering(struct shard *shard, const struct plan_queue *q, uint32_t equal)
{
    const struct delivery *d = shard->delivery;
    uint32_t here = q->local_count - q->silent_count;
    uint32_t further = allows_tier(d, q->fallback_tier) ? q->fallback_weight : 0;
    uint32_t chosen = choose_answering_remote(shard, q, equal, here);

    if (chosen == QUEUE_MEMBER_NONE && here > 0)
        chosen = find_local(d, q, here, random_below(&shard->random, here));
    if (chosen == QUEUE_MEMBER_NONE)
        chosen = choose_answering_remote(shard, q, equal + further, 0);
    if (chosen == QUEUE_MEMBER_NONE)
        chosen = choose_far_member(shard, q);
    return chosen != QUEUE_MEMBER_NONE ? chosen : choose_member(shard, q, equal);
}

/* Whether to skip silent members: only if they are at most half of the group, and of this node's members. Other
 * nodes go on sending this node the share of all its members, unless all are silent. So if 9 of 10 here were
 * skipped, the last one would get ten times its load. */
static bool avoids_silent(const struct plan_queue *q)
{
    return q->all.silent > 0 && q->all.silent <= q->all.answering &&
           (q->at_node.silent <= q->at_node.answering || q->at_node.answering == 0);
}

void queue_member_choose(struct shard *shard, const struct plan_queue *q, const struct batch *batch,
                         uint32_t *chosen)
{
    uint32_t equal = count_equal_remotes(shard->delivery, q);

    if (avoids_silent(q)) {
        for (uint32_t i = batch->count; i-- > 0;)
            chosen[i] = choose_answering(shard, q, equal);
    } else {
        for (uint32_t i = batch->count; i-- > 0;)
            chosen[i] = choose_member(shard, q, equal);
    }
    if (q->key_rule != NULL)
        queue_key_choose(shard, q, chosen);
}
