/* plan_overlaps: handles clients with several subscriptions that match one subject, while plan.c builds a plan. plan.h
 * declares the functions.
 *
 * Some clients take only one copy of a message. For example, an MQTT client with the filters "a/#" and "a/b" gets "a/b"
 * once. The client's format gives each such subscription a rank (api/format.h), and only the match with the lowest rank
 * stays. Other clients get all copies of a message before the next message, so they cannot take batches.
 *
 * For example, a NATS client with "a.*" (sid 1) and "a.b" (sid 2) must get message 1 for both sids before message 2. A
 * batch would give it both messages for sid 1 first. plan_note_client() returns true when it finds such a client, and
 * plan_split_groups() then separates its subscriptions from those that still take batches.
 *
 * A match's <name> is the subject as the subscriber sees it, which a stream import can change. <name.end> is the offset
 * at which that name ends in the plan's text, or 0 if the subject is not imported. It serves as the name's id here. A
 * client that imports the subject under two names gets a copy for each. */
#include "node/broker/delivery/plan.h"

#include "lib/base/array.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"

#include <stdlib.h>

uint32_t plan_rank(const struct plan_match *match)
{
    const struct message_format *format =
        match->protocol == 0 ? NULL : match->sub->peer->kind->format;

    return format != NULL && format->rank != NULL && subscription_is_plain(match->sub)
               ? format->rank(match->sub)
               : 0;
}

/* Brings the copies of a message for one client together. Matches without a rank come last. */
static int compare_copies(const void *left, const void *right)
{
    const struct plan_match *a = left;
    const struct plan_match *b = right;
    uint32_t rank_a = plan_rank(a);
    uint32_t rank_b = plan_rank(b);

    if (rank_a == 0 || rank_b == 0)
        return (rank_a == 0) - (rank_b == 0);
    if (a->sub->peer != b->sub->peer)
        return a->sub->peer->cid < b->sub->peer->cid ? -1 : 1;
    if (a->name.end != b->name.end)
        return a->name.end < b->name.end ? -1 : 1;
    return rank_a < rank_b ? -1 : rank_a > rank_b;
}

void plan_leave_out_overlaps(struct plan_cache *cache)
{
    uint32_t kept = 1;

    /* After sorting, the ranked matches of one client and name are adjacent, with the lowest rank first. The loop keeps
     * the first of each run, and all matches without a rank. */
    qsort(cache->matches, cache->match_count, sizeof *cache->matches, compare_copies);
    for (uint32_t i = 1; i < cache->match_count; i++) {
        const struct plan_match *last = &cache->matches[kept - 1];
        const struct plan_match *match = &cache->matches[i];

        if (plan_rank(match) == 0 || match->sub->peer != last->sub->peer ||
            match->name.end != last->name.end)
            cache->matches[kept++] = *match;
    }
    cache->match_count = kept;
}

bool plan_note_client(struct plan *p, const struct plan_cache *cache,
                      const struct subscription *sub)
{
    /* Each build has a new serial. A client that already has it has an earlier subscription in this plan. */
    bool is_repeated = sub->peer->last_plan_serial == cache->serial;

    sub->peer->last_plan_serial = cache->serial;
    if (!subscription_ends_soon(sub))
        return is_repeated;
    /* The subscription could reach its maximum number of messages in the middle of a batch. */
    p->has_ending = true;
    return true;
}

/* During plan_split_groups(), a client's <last_plan_serial> is raised by the number of its subscriptions in the
 * plan. */
static bool takes_batches(const struct subscription *sub, const struct plan_cache *cache)
{
    return sub->peer->last_plan_serial - cache->serial == 1 && !subscription_ends_soon(sub);
}

/* Moves the members that cannot take batches to the end of <g>, and makes them an unbatched group. <g> may be empty
 * afterwards. */
static void split_group(struct plan *p, struct plan_group *g, const struct plan_cache *cache)
{
    struct subscription **members = p->members + g->member_at;
    struct plan_group unbatched = *g;
    uint32_t kept = 0;

    for (uint32_t i = 0; i < g->member_count; i++) {
        struct subscription *sub = members[i];

        if (takes_batches(sub, cache)) {
            members[i] = members[kept];
            members[kept++] = sub;
        }
    }
    g->member_count = kept;
    unbatched.member_at += kept;
    unbatched.member_count -= kept;
    if (unbatched.member_count > 0)
        p->groups[p->group_count + p->unbatched_count++] = unbatched;
}

bool plan_split_groups(struct plan *p, const struct plan_cache *cache)
{
    uint32_t batched = 0;

    /* Count each client's subscriptions for takes_batches(). The last loop restores the serials. */
    for (uint32_t i = 0; i < p->member_count; i++)
        p->members[i]->peer->last_plan_serial++;
    for (uint32_t i = 0; i < p->member_count; i++)
        batched += takes_batches(p->members[i], cache);
    if (batched >= PLAN_BATCHED_MEMBERS_MIN &&
        array_grow(&p->groups, &p->group_cap, 2 * p->group_count, sizeof *p->groups)) {
        for (uint32_t i = 0; i < p->group_count; i++)
            split_group(p, &p->groups[i], cache);
    }
    for (uint32_t i = 0; i < p->member_count; i++)
        p->members[i]->peer->last_plan_serial = cache->serial;
    return p->unbatched_count > 0;
}
