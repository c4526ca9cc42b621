/* Counts and frees the memory of plans: see plan.h. */
#include "node/broker/delivery/plan.h"
#include "node/broker/delivery/queue_key.h"

#include <stdlib.h>

void plan_free(struct plan *p)
{
    free(p->subject);
    free(p->groups);
    free(p->queues);
    free(p->queue_members);
    free(p->remotes);
    free(p->links);
    free(p->members);
    free(p->candidates);
    free(p->text);
    *p = (struct plan){0};
}

size_t plan_bytes(const struct plan *p)
{
    return p->subject_cap + p->text_cap + p->group_cap * sizeof *p->groups +
           p->queue_cap * sizeof *p->queues + p->queue_member_cap * sizeof *p->queue_members +
           p->remote_cap * sizeof *p->remotes + p->link_cap * sizeof *p->links +
           p->member_cap * sizeof(struct subscription *) + p->candidate_cap * sizeof *p->candidates;
}

/* Skips slots that were never used: writing zeros to them would make the kernel allocate their pages. The same test
 * covers a cache whose <plans> are still NULL. <for_links> is in no slot, and stays. */
void plan_free_all_except(struct plan_cache *cache, const struct plan *kept)
{
    for (size_t i = 0; i < PLAN_CACHE_SLOTS; i++) {
        if (cache->last_used[i / PLAN_CACHE_WAYS] != 0 && &cache->plans[i] != kept)
            plan_free(&cache->plans[i]);
    }
    cache->bytes = kept == NULL ? 0 : plan_bytes(kept);
}

void plan_cache_clear(struct plan_cache *cache)
{
    plan_free_all_except(cache, NULL);
}

void plan_cache_fini(struct plan_cache *cache)
{
    plan_cache_clear(cache);
    plan_free(&cache->for_links);
    free(cache->plans);
    free(cache->matches);
}
