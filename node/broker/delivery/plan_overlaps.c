/* Some clients take one copy of a message, however many of their subscriptions match. For example, an MQTT client
 * with the filters "a/#" and "a/b" gets "a/b" once. The client's format gives each such subscription a rank
 * (api/format.h). While plan.c builds a plan, this file keeps only the match with the lowest rank. plan.h declares
 * the functions. */
#include "node/broker/delivery/plan.h"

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
