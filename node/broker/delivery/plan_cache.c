/* The cache of plans: see plan.h. It finds the plan for a subject, decides whether that plan is still valid, and limits
 * the memory of all plans. plan.c builds a plan that is missing or out of date. */
#include "lib/base/array.h"
#include "lib/base/minmax.h"
#include "lib/nats/subject.h"
#include "node/broker/account/account.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/plan.h"
#include "node/broker/delivery/queue_key.h"
#include "node/broker/delivery/service_import.h"
#include "node/broker/delivery/system_service.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

#include <stdlib.h>

/* Spreads the same subject of different accounts over the cache. */
#define ACCOUNT_HASH_FACTOR UINT32_C(0x9e3779b1)

/* plan_fits() gives up after so many nodes of the wildcard tree. */
#define FIT_VISITS_MAX 40

/* --- finding a plan --------------------------------------------------------------------------- */

static bool plan_set_subject(struct plan *p, struct account *account, struct bytes subject,
                             struct bytes left_accounts, uint32_t hash)
{
    uint32_t len = (uint32_t)(subject.len + left_accounts.len);

    p->account = NULL;
    if (len > PLAN_ITEMS_MAX || !array_grow(&p->subject, &p->subject_cap, len, sizeof *p->subject))
        return false;
    memcpy(p->subject, subject.data, subject.len);
    if (left_accounts.len > 0)
        memcpy(p->subject + subject.len, left_accounts.data, left_accounts.len);
    p->subject_len = (uint32_t)subject.len;
    p->left_accounts_len = (uint32_t)left_accounts.len;
    p->hash = hash;
    p->account = account;
    return true;
}

struct plan *plan_for_links(struct shard *shard, struct account *account, struct bytes subject)
{
    struct plan *p = &shard->delivery->plans.for_links;

    p->text_len = 0;
    p->batch_max = BATCH_MAX;
    return plan_set_subject(p, account, subject, bytes_of("", 0), 0) && plan_append_route_prefix(p)
               ? p
               : NULL;
}

static bool same_patterns(const struct interest_patterns *a, const struct interest_patterns *b)
{
    for (uint32_t i = 0; i < a->count && i < b->count; i++) {
        if (a->entries[i] != b->entries[i])
            return false;
    }
    return a->count == b->count;
}

bool plan_fits(const struct plan *p, struct shard *shard, struct account *account,
               struct bytes subject)
{
    struct plan_cache *cache = &shard->delivery->plans;
    struct interest_patterns patterns;
    uint32_t visited = FIT_VISITS_MAX;
    bool fits;

    if (!p->is_general || shard->delivery->batch.count >= p->mixed_max ||
        subject_has_gateway(subject) ||
        (atomic_load(&account->imports) != NULL && service_import_matches(account, subject)))
        return false;
    /* JetStream's subjects do not cross leaf connections, and the node answers others itself. */
    if (subject.data[0] == '$' &&
        ((p->link_places & (TO_LEAF_NODES | TO_HUBS)) != 0 ||
         system_service_find(shard->broker, account, subject) != SYSTEM_SERVICE_NONE))
        return false;
    account_read(account);
    if (!cache->has_patterns) {
        uint32_t visited_before = FIT_VISITS_MAX;

        cache->has_patterns = interest_find_patterns(&account->interest, plan_subject(p),
                                                     &cache->patterns, &visited_before);
    }
    fits = plan_is_current(p) && cache->has_patterns &&
           interest_find_patterns(&account->interest, subject, &patterns, &visited) &&
           same_patterns(&patterns, &cache->patterns) &&
           (!p->has_key_rules || queue_key_rules_fit(p, subject)) &&
           (account->node_subscriptions == NULL ||
            account_find_node_subscription(account, subject) == NULL);
    account_read_end(account);
    /* The tree nodes of fitting patterns are in the CPU's cache, so they do not count as work. */
    if (!fits || visited > patterns.count)
        step_count(shard, fits ? visited - patterns.count : visited);
    return fits;
}

bool plan_is_current(const struct plan *p)
{
    return interest_stamp(p->stamp_at) == p->stamp;
}

static inline bool plan_is_for(const struct plan *p, const struct source *from,
                               struct bytes subject, uint32_t hash)
{
    return p->hash == hash && p->account == from->account &&
           bytes_equal(plan_subject(p), subject) && p->marks == (from->flags & MESSAGE_MARKS) &&
           (!p->has_stream_imports || bytes_equal(plan_left_accounts(p), from->left_accounts));
}

/* Returns the slot for <subject>. Each subject has a pair of slots. If neither has its plan, the one used less recently
 * is replaced. */
static struct plan *find_slot(struct plan_cache *cache, const struct source *from,
                              struct bytes subject, uint32_t hash, bool *is_found)
{
    uint32_t at =
        (hash ^ from->account->index * ACCOUNT_HASH_FACTOR) % (PLAN_CACHE_SLOTS / PLAN_CACHE_WAYS);
    struct plan *pair = &cache->plans[at * PLAN_CACHE_WAYS];
    unsigned last = cache->last_used[at] >> 1;

    *is_found = true;
    if (plan_is_for(&pair[last], from, subject, hash))
        return &pair[last];
    cache->last_used[at] = (uint8_t)(2 - last);
    *is_found = plan_is_for(&pair[1 - last], from, subject, hash);
    return &pair[1 - last];
}

/* Shards that have never had a connection need no share: a container may get only one of a machine's many CPUs. */
static size_t cache_bytes_max(const struct shard *shard)
{
    uint64_t shards = broker_used_shard_count(shard->broker);

    if (shard->memory.limit_bytes == 0)
        return PLAN_CACHE_BYTES_MAX;
    return min_of(shard->memory.limit_bytes / PLAN_CACHE_MEMORY_PART / shards,
                  PLAN_CACHE_BYTES_MAX);
}

/* The rest of plan_find() if the slot <p> has no plan that can be used as it is. */
__attribute__((noinline)) static struct plan *update_plan(struct shard *shard, struct plan *p,
                                                          bool is_found, const struct source *from,
                                                          struct bytes subject, uint32_t hash)
{
    struct plan_cache *cache = &shard->delivery->plans;
    size_t bytes_before = plan_bytes(p);
    bool is_ready;

    account_make_local(from->account);
    account_read(from->account);
    cache->visits = 1;
    is_ready = is_found && plan_patch(p, cache);
    if (!is_ready) {
        p->marks = from->flags & MESSAGE_MARKS;
        is_ready = ((is_found && bytes_equal(plan_left_accounts(p), from->left_accounts)) ||
                    plan_set_subject(p, from->account, subject, from->left_accounts, hash)) &&
                   plan_build(p, shard, from->account);
    }
    account_read_end(from->account);
    plan_count_build(p, shard);
    cache->bytes += plan_bytes(p) - bytes_before;
    if (cache->bytes > cache_bytes_max(shard))
        plan_free_all_except(cache, p);
    if (!is_ready) {
        cache->bytes -= plan_bytes(p);
        plan_free(p); /* it may be incomplete */
        return NULL;
    }
    return p;
}

struct plan *plan_find(struct shard *shard, const struct source *from, struct bytes subject)
{
    struct plan_cache *cache = &shard->delivery->plans;
    uint32_t hash = bytes_hash(subject);
    struct plan *p;
    bool is_found;

    if (cache->plans == NULL) {
        cache->plans = calloc(PLAN_CACHE_SLOTS, sizeof *cache->plans);
        if (cache->plans == NULL)
            return NULL;
    }
    cache->has_patterns = false;
    p = find_slot(cache, from, subject, hash, &is_found);
    if (is_found && plan_is_current(p) && !p->is_patched)
        return p;
    return update_plan(shard, p, is_found, from, subject, hash);
}

/* --- memory ----------------------------------------------------------------------------------- */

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
