/* The cache of plans: see plan.h. It finds the plan for a subject, decides whether that plan is still valid, and limits
 * the memory of all plans. plan.c builds a plan that is missing or out of date. */
#include "lib/base/array.h"
#include "lib/base/minmax.h"
#include "lib/nats/subject.h"
#include "node/broker/account/account.h"
#include "node/broker/account/subscription.h"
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

/* After so many plans in a row that are not reusable, new subjects look for no donor until one is. */
constexpr uint8_t UNREUSABLE_MAX = 8;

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
    p->tenant = nullptr;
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

/* Whether <subject>, which matches the patterns of a reusable plan, is treated like the plan's own. The account must be
 * locked. */
__attribute__((always_inline)) static inline bool has_no_rule_of_its_own(const struct plan *p,
                                                                         const struct shard *shard,
                                                                         struct account *account,
                                                                         struct bytes subject)
{
    if (subject_has_gateway(subject) ||
        (atomic_load(&account->imports) != NULL && service_import_matches(account, subject)))
        return false;
    /* JetStream's subjects do not cross leaf connections, and the node answers others itself. */
    if (subject.data[0] == '$' &&
        ((p->link_places & (TO_LEAF_NODES | TO_HUBS)) != 0 ||
         system_service_find(shard->broker, account, subject) != SYSTEM_SERVICE_NONE))
        return false;
    return (!p->has_key_rules || queue_key_rules_fit(p, subject)) &&
           (account->node_subscriptions == NULL ||
            account_find_node_subscription(account, subject) == NULL);
}

bool plan_fits(const struct plan *p, struct shard *shard, struct account *account,
               struct bytes subject)
{
    struct plan_cache *cache = &shard->delivery->plans;
    struct interest_patterns patterns;
    uint32_t visited = FIT_VISITS_MAX;
    bool fits;

    if (!p->is_general || shard->delivery->batch.count >= p->mixed_max)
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
           has_no_rule_of_its_own(p, shard, account, subject);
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

/* Shards that have never had a connection need no share: a container may get only one of a machine's many CPUs. */
static size_t cache_bytes_max(const struct shard *shard)
{
    uint64_t shards = broker_used_shard_count(shard->broker);

    if (shard->memory.limit_bytes == 0)
        return PLAN_CACHE_BYTES_MAX;
    return min_of(shard->memory.limit_bytes / PLAN_CACHE_MEMORY_PART / shards,
                  PLAN_CACHE_BYTES_MAX);
}

/* Whether the filters of all members accept <subject>. */
static bool filters_accept(const struct plan *p, struct shard *shard, struct bytes subject)
{
    uint32_t count = p->member_count + p->queue_member_count;
    uint64_t steps = 0;
    uint32_t i = 0;

    for (; i < count; i++) {
        const struct subscription *sub =
            i < p->member_count ? p->members[i] : p->queue_members[i - p->member_count].sub;
        const struct message_format *format = sub->peer->kind->format;

        if (format != nullptr && format->filter != nullptr &&
            format->filter(shard->options, sub, subject, &steps) != FILTER_ACCEPTS)
            break;
    }
    shard->delivery->plans.visits += i + steps / FILTER_STEPS_PER_VISIT;
    return i == count;
}

/* Finds the patterns that match <subject>, and returns the place for their donor. NULL if that takes too long, or if a
 * subscription has this very subject, so that no other has the same receivers. */
static struct plan_donor *find_donor(struct plan_cache *cache, const struct account *account,
                                     struct bytes subject)
{
    uint32_t visited = FIT_VISITS_MAX;
    uint32_t hash = account->index * ACCOUNT_HASH_FACTOR;

    cache->has_patterns =
        interest_find_patterns(&account->interest, subject, &cache->patterns, &visited);
    for (uint32_t i = 0; cache->has_patterns && i < cache->patterns.count; i++) {
        struct bytes pattern = subscription_pattern(
            subscription_of((struct interest_entry *)cache->patterns.entries[i]));

        if (bytes_equal(pattern, subject))
            return nullptr;
        hash += bytes_hash(pattern);
    }
    cache->visits += visited;
    return cache->has_patterns ? &cache->donors[hash % PLAN_CACHE_DONORS] : nullptr;
}

/* Returns the donor's plan if it is right for <subject>, whose patterns are in the cache; otherwise NULL. */
static struct plan *check_donor(struct shard *shard, struct plan_donor *donor,
                                struct account *account, struct bytes subject)
{
    struct plan_cache *cache = &shard->delivery->plans;
    struct plan *p = donor->plan;

    if (p == nullptr || p->donor != donor || p->account != account)
        return nullptr;
    if (p->is_patched || !plan_is_current(p)) {
        size_t bytes_before = plan_bytes(p);
        uint32_t visited = FIT_VISITS_MAX;
        bool is_patched = plan_patch(p, cache);

        /* The member that stood for a pattern may have left. */
        cache->bytes += plan_bytes(p) - bytes_before;
        if (!is_patched || !interest_find_patterns(&account->interest, plan_subject(p),
                                                   &donor->patterns, &visited))
            return nullptr;
    }
    return same_patterns(&donor->patterns, &cache->patterns) &&
                   has_no_rule_of_its_own(p, shard, account, subject) &&
                   (!p->has_filters || filters_accept(p, shard, subject))
               ? p
               : nullptr;
}

/* Gives a reusable plan another subject. It stays in its slot, where only its donor finds it. False when out of
 * memory. */
static bool rename_plan(struct plan *p, const struct source *from, struct bytes subject,
                        uint32_t hash)
{
    if (!plan_set_subject(p, from->account, subject, from->left_accounts, hash))
        return false;
    p->stamp_at = interest_stamp_at(&from->account->interest, subject, hash);
    p->stamp = interest_stamp(p->stamp_at);
    if (!from->account->has_cluster)
        return true;
    p->text_len = p->route_prefix_at;
    return plan_append_route_prefix(p);
}

/* Notes that the pair of slots <at> has lacked a subject. Returns true if that has not happened just before. */
static bool is_first_miss(struct plan_cache *cache, uint32_t at, uint32_t hash)
{
    uint16_t *missed = cache->missed[at];
    uint16_t mark = (uint16_t)(hash >> 16);

    if (missed[0] == mark || missed[1] == mark)
        return false;
    missed[1] = missed[0];
    missed[0] = mark;
    return true;
}

/* The rest of plan_find(), if the pair of slots <at> has no plan that can be used as it is. <p> is the subject's
 * earlier plan, or NULL. */
__attribute__((noinline)) static struct plan *update_plan(struct shard *shard, struct plan *p,
                                                          uint32_t at, const struct source *from,
                                                          struct bytes subject, uint32_t hash)
{
    struct plan_cache *cache = &shard->delivery->plans;
    struct account *account = from->account;
    struct plan_donor *donor = nullptr;
    struct plan *reused = nullptr;
    bool is_found = p != nullptr;
    size_t bytes_before;
    bool is_ready;

    account_make_local(account);
    account_read(account);
    cache->visits = 1;
    /* Subjects with an id in them often occur only once. So a subject first reuses the plan of a similar one, and gets
     * its own when it comes again. The node's own subjects, and marked messages, have too many rules for that. */
    if (!is_found && subject.len > 0 && subject.data[0] != '$' &&
        (from->flags & MESSAGE_MARKS) == 0 && cache->unreusable < UNREUSABLE_MAX &&
        is_first_miss(cache, at, hash) && (donor = find_donor(cache, account, subject)) != nullptr)
        p = reused = check_donor(shard, donor, account, subject);
    if (p == nullptr) { /* replace the plan of the pair that was used less recently */
        cache->last_used[at] = (uint8_t)(2 - (cache->last_used[at] >> 1));
        p = &cache->plans[at * PLAN_CACHE_WAYS + (cache->last_used[at] >> 1)];
    }
    bytes_before = plan_bytes(p);
    if (reused != nullptr) {
        is_ready = rename_plan(p, from, subject, hash);
    } else if (is_found && plan_patch(p, cache)) {
        is_ready = true;
    } else {
        p->marks = from->flags & MESSAGE_MARKS;
        is_ready = ((is_found && bytes_equal(plan_left_accounts(p), from->left_accounts)) ||
                    plan_set_subject(p, account, subject, from->left_accounts, hash)) &&
                   plan_build(p, shard, account);
        if (is_ready && donor != nullptr && p->is_reusable) {
            *donor = (struct plan_donor){.plan = p, .patterns = cache->patterns};
            p->donor = donor;
        }
    }
    account_read_end(account);
    cache->unreusable = p->is_reusable ? 0 : (uint8_t)min_of(cache->unreusable + 1, UNREUSABLE_MAX);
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
    uint32_t at =
        (hash ^ from->account->index * ACCOUNT_HASH_FACTOR) % (PLAN_CACHE_SLOTS / PLAN_CACHE_WAYS);
    unsigned last = cache->last_used[at] >> 1;
    struct plan *p;

    if (cache->plans == NULL) {
        cache->plans = calloc(PLAN_CACHE_SLOTS, sizeof *cache->plans);
        if (cache->plans == NULL)
            return NULL;
    }
    cache->has_patterns = false;
    /* Each subject has a pair of slots. */
    p = &cache->plans[at * PLAN_CACHE_WAYS + last];
    if (!plan_is_for(p, from, subject, hash)) {
        p = &cache->plans[at * PLAN_CACHE_WAYS + 1 - last];
        if (!plan_is_for(p, from, subject, hash))
            return update_plan(shard, nullptr, at, from, subject, hash);
        cache->last_used[at] = (uint8_t)(2 - last);
    }
    return plan_is_current(p) && !p->is_patched ? p
                                                : update_plan(shard, p, at, from, subject, hash);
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
