/* plan_work: estimates how much work the messages of a plan are. plan.c calls it while it builds a plan, and plan.h
 * declares the functions.
 *
 * A shard cannot interrupt the delivery of a batch, and its other connections wait meanwhile. So a plan with many
 * receivers gets shorter batches. The functions here also report work to shard/step.h, in *visits* (units of less
 * than a microsecond), and choose the account that is charged for it. */
#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "node/broker/account/account.h"
#include "node/broker/account/stream_import.h"
#include "node/broker/account/subscription.h"
#include "node/broker/cluster/throttle_sharing.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/plan.h"
#include "node/broker/output/batch.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/peer.h"
#include "node/broker/shard/shard.h"

#define RECEIVERS_COUNTED_MIN 32 /* for fewer, an input is too short to need the clock */
#define COPIES_SEEN_BITS 65536
#define FANOUT_NS_PER_RECEIVER UINT64_C(10)
#define FANOUT_BATCH_MAX 32768 /* deliveries that are paid at once */
#define UNBATCHED_MAX 16384    /* deliveries of one batch to unbatched groups */

/* Detects clients that multiply each message by many matching subscriptions: on average four or more for each
 * client. Such messages are delivered one by one, and each copy counts as work. Clients are counted by setting one
 * bit for the hash of each cid, so their number is an estimate. */
static void note_copies(struct plan *p, const struct plan_cache *cache, uint32_t plain_count)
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

void plan_note_subscribers(struct plan *p, struct shard *shard, uint32_t plain_count)
{
    if (plain_count >= PLAN_COPIES_MIN)
        note_copies(p, &shard->delivery->plans, plain_count);
    /* Matching a subscriber is ordinary work, just like delivering the message to it. An end user pays for it. */
    if (p->copies == 0 && shard->step.end_user == NULL)
        step_excuse_matches(&shard->step, plain_count);
}

static bool has_importer_with_values(const struct plan_cache *cache)
{
    for (uint32_t i = 0; i < cache->match_count; i++) {
        if (cache->matches[i].importer != 0 && cache->matches[i].shard == cache->own_shard)
            return true;
    }
    return false;
}

/* Limits the time that one batch takes, and lets a step end after it. The members of a group share the rendered
 * messages, but a client with allow_responses notes each reply subject. With <checks_replies>, each message may
 * be delivered alone. */
void plan_limit_batches(struct plan *p, const struct plan_cache *cache)
{
    uint32_t one_by_one = p->group_count + p->queue_count + p->link_count;
    uint32_t receivers = p->member_count + p->queue_count + p->link_count + p->copies +
                         (p->has_ending ? p->queue_member_count : 0);
    uint64_t unbatched = 0;

    p->checks_replies = p->depends_on_left_accounts && has_importer_with_values(cache);
    /* A link with only queue groups gets some of the messages, but one LVER line (api/store.h) can only give versions
     * to consecutive messages. */
    p->delivers_singly |= p->is_stored && p->link_count > p->plain_link_count;
    p->batch_max = p->delivers_singly ? 1 : BATCH_MAX;
    p->mixed_max = BATCH_MAX;
    if (cache->match_count > PLAN_MIXED_MATCHES_MAX / BATCH_MAX &&
        (p->plain_shards != 0 || p->remote_count > 0))
        p->mixed_max = (uint16_t)(PLAN_MIXED_MATCHES_MAX / cache->match_count);
    p->batch_visits = 0;
    if (receivers < RECEIVERS_COUNTED_MIN)
        return;
    /* A large fan-out is legitimate. Count only enough visits to make the shard read its clock, and not so many that
     * the work counts as heavy. */
    p->batch_visits =
        (uint16_t)(receivers < STEP_VISITS_PER_CLOCK_CHECK ? receivers
                                                           : STEP_VISITS_PER_CLOCK_CHECK);
    if (p->delivers_singly)
        return;
    for (uint32_t i = 0; i < p->member_count; i++)
        one_by_one += p->checks_replies || p->members[i]->peer->allows_responses;
    if (one_by_one > PLAN_BATCH_WORK_MAX / PLAN_BATCH_MIN)
        p->batch_max = PLAN_BATCH_MIN;
    else if (one_by_one > PLAN_BATCH_WORK_MAX / BATCH_MAX)
        p->batch_max = (uint16_t)(PLAN_BATCH_WORK_MAX / one_by_one);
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
    if (p->is_general && p->subscriber_count >= PLAN_COPIES_MIN && visits <= PLAN_MIXED_MATCHES_MAX)
        step_count_and_renew(shard, visits);
    else
        step_count(shard, visits);
}

void plan_note_fanout(struct plan *p, struct shard *shard, const struct plan_cache *cache)
{
    uint64_t subscribers = 0;
    uint64_t members = 0;

    for (uint32_t i = 0; i < cache->match_count; i++) {
        const struct subscription *sub = cache->matches[i].sub;
        bool is_route = cache->matches[i].place == TO_NODES;

        if (cache->matches[i].place == 0 || subscription_weight(sub) < INTEREST_FANOUT_MIN)
            continue;
        if (subscription_is_plain(sub) && subscription_members(sub) > p->largest_fanout)
            p->largest_fanout = subscription_members(sub);
        /* Subscribers behind the other node's leaf connections do not delay the route. */
        if (is_route && !subscription_is_plain(sub))
            members += subscription_weight(sub);
        else if (is_route && sub->origin == 0)
            subscribers += subscription_weight(sub);
    }
    p->fanout = (uint32_t)(subscribers / p->link_count);
    if ((uint64_t)p->fanout * p->batch_max > FANOUT_BATCH_MAX)
        p->batch_max = (uint16_t)(1 + FANOUT_BATCH_MAX / p->fanout);
    p->is_general &= members == 0;
    plan_charge_fanout(shard, members / p->link_count);
}

void plan_charge_fanout(struct shard *shard, uint64_t receivers)
{
    if (receivers > 0 && (shard->delivery->current.rule.plain & TO_NODES) != 0 &&
        shard->step.payer != NULL && !sharing_was_always_alone(&shard->broker->sharing))
        step_charge(shard, shard->step.payer, receivers * FANOUT_NS_PER_RECEIVER);
}

void plan_note_output(const struct plan *p, struct shard *shard, size_t bytes)
{
    uint64_t receivers = max_of(max_of(p->subscriber_count, p->member_count), p->largest_fanout);
    uint64_t new_writes = receivers - min_of(receivers, shard->step.output.writes);
    uint64_t work_ns =
        new_writes * STEP_NS_PER_WRITE + receivers * bytes * STEP_ORDINARY_NS_PER_BYTE;

    if (receivers < RECEIVERS_COUNTED_MIN)
        return;
    shard->step.output.writes += new_writes;
    shard->step.output.work_ns += work_ns;
    if (p->link_count > 0)
        throttle_sharing_charge(shard->delivery->source.peer, work_ns);
    /* Several messages must fit into the step to share their writes, even if they form no batch. */
    shard->step.added_ns = max_of(shard->step.added_ns, p->member_count * STEP_NS_PER_WRITE / 2);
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

/* One change can invalidate thousands of plans, and the publisher decides when they are built again. So an importer
 * pays only for a while after its change, and only up to a certain pause. Otherwise a publisher could keep an importer
 * throttled, and nothing would slow down the publisher's heavy messages. */
#define IMPORTER_PAYS_NS CLOCK_NS_PER_SEC
#define IMPORTER_PAUSE_MAX_NS (WORK_PAUSE_MAX_MS * CLOCK_NS_PER_MS * 3 / 4)

struct account *plan_payer_of_rebuild(const struct plan *p, const struct shard *shard,
                                      struct account *account)
{
    uint64_t now_ns = step_now_ns(shard);
    struct account *importer =
        stream_import_who_changed(account, p->stamp_at, p->import_change_count,
                                  now_ns > IMPORTER_PAYS_NS ? now_ns - IMPORTER_PAYS_NS : 0);

    return importer != NULL &&
                   work_budget_throttled_ns(&importer->work_budget, now_ns) < IMPORTER_PAUSE_MAX_NS
               ? importer
               : shard->step.payer;
}
