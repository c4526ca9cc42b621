/* plan_work: estimates how much work the messages of a plan are. plan.c calls it while it builds a plan, and plan.h
 * declares the functions.
 *
 * A shard cannot interrupt the delivery of a batch, and its other connections wait meanwhile. So a plan with many
 * receivers gets shorter batches. The functions here also report work to shard/step.h, in *visits* (units of less
 * than a microsecond). */
#include "lib/base/minmax.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/waiting.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/plan.h"
#include "node/broker/output/batch.h"
#include "node/broker/shard/peer.h"
#include "node/broker/shard/shard.h"
#include "node/config/slow_rules.h"

#define RECEIVERS_COUNTED_MIN 32 /* for fewer, an input is too short to need the clock */
#define COPIES_SEEN_BITS 65536
#define UNBATCHED_MAX 16384 /* deliveries of one batch to unbatched groups */

/* Detects clients that multiply each message by many matching subscriptions: on average four or more for each
 * client. Such messages are delivered one by one, and each copy counts as work. Clients are counted by setting one
 * bit for the hash of each cid, so their number is an estimate. */
void plan_note_copies(struct plan *p, const struct plan_cache *cache, uint32_t plain_count)
{
    uint64_t seen[COPIES_SEEN_BITS / 64] = {0};
    uint32_t deliveries = 0;
    uint32_t clients = 0;

    for (uint32_t i = 0; i < plain_count; i++) {
        const struct plan_match *match = &cache->matches[i];
        uint32_t bit = peer_cid_hash(match->sub->peer->cid) % COPIES_SEEN_BITS;

        if (match->place != 0)
            continue;
        deliveries++;
        clients += (seen[bit / 64] >> bit % 64 & 1) == 0;
        seen[bit / 64] |= UINT64_C(1) << bit % 64;
    }
    if (deliveries < PLAN_COPIES_MIN || deliveries / 4 < clients)
        return;
    p->copies = deliveries;
    p->delivers_singly = true;
}

bool plan_shares_template(const struct plan *p, const struct subscription *sub, uint32_t members)
{
    uint64_t receivers = (uint64_t)p->member_count + p->queue_count;

    return sub->peer->kind->format == NULL &&
           (members < 4 ? 2 * members <= receivers
                        : (uint64_t)members * BATCH_FEW_TEXTS < receivers);
}

/* Returns the audience that consists of the members. */
static uint64_t hash_members(const struct plan *p, const struct plan_group *g)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < g->member_count; i++)
        sum += block_audience_of((uintptr_t)p->members[g->member_at + i]);
    return sum;
}

/* Sets the audiences of <count> groups. Neighbours with the same subject and form have one template, whose audience
 * consists of all that share it. */
static void set_audiences(struct plan *p, struct plan_group *groups, uint32_t count)
{
    for (struct plan_group *first = groups, *end; first < groups + count; first = end) {
        uint64_t of_template = 0;

        for (end = first;
             end < groups + count && end->name.end == first->name.end &&
             end->headers == first->headers && end->hides_replies == first->hides_replies;
             end++) {
            end->shares_template =
                end->member_count > 0 &&
                plan_shares_template(p, p->members[end->member_at], end->member_count);
            end->audience = hash_members(p, end);
            p->audience += end->audience;
            of_template += end->shares_template ? end->audience : 0;
        }
        for (struct plan_group *g = first; g < end; g++) {
            if (g->shares_template)
                g->audience = of_template;
        }
    }
}

void plan_set_audiences(struct plan *p)
{
    if (p->group_count == 0)
        return;
    p->audience = 0;
    set_audiences(p, p->groups, p->group_count);
    set_audiences(p, p->groups + p->group_count, p->unbatched_count);
}

static bool has_same_form(const struct plan_queue_member *a, const struct plan_queue_member *b)
{
    return a->name.end == b->name.end && a->sub->peer->headers == b->sub->peer->headers &&
           a->sub->peer->hides_replies == b->sub->peer->hides_replies;
}

/* Returns the members of <g> whose messages wait behind stored ones. */
static uint32_t count_paused(const struct plan *p, const struct plan_group *g)
{
    uint32_t count = 0;

    for (uint32_t i = 0; p->may_wait && i < g->member_count; i++) {
        const struct subscription *sub = p->members[g->member_at + i];

        count += waiting_is_paused(client_of(sub->peer), sub);
    }
    return count;
}

/* Returns how many copies of a message the shard may have to make. A message that waits is copied even if its group
 * shares a template. Each member that is paused or has `drop: oldest` may keep a copy of the whole batch. A batch keeps
 * only a few templates, so a queue group may need a new one if its form differs from that of the previous group. */
static uint32_t count_texts(const struct plan *p)
{
    const struct plan_queue_member *previous = NULL;
    uint32_t count = 0;

    for (uint32_t i = 0; i < p->group_count + p->unbatched_count; i++) {
        const struct plan_group *g = &p->groups[i];

        if (g->rule == nullptr)
            count += !g->shares_template + count_paused(p, g);
        else
            count += g->rule->action == SLOW_DROP_OLDEST ? g->member_count : 1;
    }
    for (uint32_t i = 0; i < p->queue_count; i++) {
        const struct plan_queue *q = &p->queues[i];
        const struct plan_queue_member *member;

        if (q->local_count != 1 || q->remote_count > 0) {
            count++;
            continue;
        }
        member = &p->queue_members[q->local_at];
        count += !plan_shares_template(p, member->sub, 1) ||
                 (previous != NULL && !has_same_form(previous, member));
        previous = member;
    }
    return count;
}

/* Returns the number of queue groups that divide a batch between shards. Each sends its own copy there, whatever the
 * size of the messages. Groups that send the whole batch share one. */
static uint32_t count_divided_queues(const struct plan *p)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < p->queue_count; i++) {
        const struct plan_queue *q = &p->queues[i];

        count += q->shard_weight > 0 && q->remote_count + (q->local_count > 0) > 1;
    }
    return count;
}

/* Limits the time and the memory that one batch takes, and lets a step end after it. The members of a group share the
 * rendered messages, but a client with allow_responses notes each reply subject. */
void plan_limit_batches(struct plan *p, const struct plan_cache *cache)
{
    uint32_t texts = count_texts(p);
    uint32_t one_by_one = texts + p->queue_count + p->link_count;
    uint32_t receivers = p->member_count + p->queue_count + p->link_count + p->copies +
                         (p->has_ending ? p->queue_member_count : 0);
    uint64_t unbatched = 0;

    /* A link with only queue groups gets some of the messages, but one LVER line (api/store.h) can only give versions
     * to consecutive messages. */
    p->delivers_singly |= p->is_stored && p->link_count > p->plain_link_count;
    p->has_many_texts = texts > BATCH_FEW_TEXTS;
    p->delivers_singly |= p->has_many_texts && count_divided_queues(p) > BATCH_FEW_TEXTS;
    p->batch_max = p->delivers_singly ? 1 : BATCH_MAX;
    p->mixed_max = BATCH_MAX;
    if (cache->match_count > PLAN_MIXED_MATCHES_MAX / BATCH_MAX &&
        (p->plain_shards != 0 || p->remote_count > 0))
        p->mixed_max = (uint16_t)(PLAN_MIXED_MATCHES_MAX / cache->match_count);
    p->batch_visits = 0;
    if (receivers < RECEIVERS_COUNTED_MIN)
        return;
    /* Count enough visits to make the shard read its clock. */
    p->batch_visits =
        (uint16_t)(receivers < STEP_VISITS_PER_CLOCK_CHECK ? receivers
                                                           : STEP_VISITS_PER_CLOCK_CHECK);
    if (p->delivers_singly)
        return;
    for (uint32_t i = 0; i < p->member_count; i++)
        one_by_one += p->members[i]->peer->allows_responses;
    if (one_by_one > PLAN_BATCH_WORK_MAX / PLAN_BATCH_MIN)
        p->batch_max = PLAN_BATCH_MIN;
    else if (one_by_one > PLAN_BATCH_WORK_MAX / BATCH_MAX)
        p->batch_max = (uint16_t)(PLAN_BATCH_WORK_MAX / one_by_one);
    if (p->has_many_texts && (uint64_t)texts * p->batch_max > PLAN_BATCH_COPIES_MAX)
        p->batch_max = (uint16_t)max_of(PLAN_BATCH_COPIES_MAX / texts, 1);
    for (uint32_t i = 0; i < p->unbatched_count; i++)
        unbatched += p->groups[p->group_count + i].member_count;
    if (unbatched * p->batch_max > UNBATCHED_MAX)
        p->batch_max = (uint16_t)(1 + UNBATCHED_MAX / unbatched);
}

void plan_count_build(const struct plan *p, struct shard *shard)
{
    uint64_t visits = shard->delivery->plans.visits;

    /* If building a high-fan-out plan ended the step, each subject of a burst would need a step and a plan of its
     * own. */
    if (p->is_general && visits >= PLAN_COPIES_MIN && p->subscriber_count >= PLAN_COPIES_MIN &&
        visits <= PLAN_MIXED_MATCHES_MAX)
        step_count_and_renew(shard, visits);
    else
        step_count(shard, visits);
}

bool plan_filter(struct plan *p, const struct shard *shard, const struct subscription *sub,
                 struct bytes subject, uint64_t *steps)
{
    enum filter_result result =
        sub->peer->kind->format->filter(shard->options, sub, subject, steps);

    if (result == FILTER_UNDECIDED)
        p->has_too_many_wildcards = true;
    return result == FILTER_ACCEPTS;
}
