/* Updates a plan when members of its queue groups have joined or left: see plan.h. Without this, each of n members that
 * join between messages would cost a build of n members.
 *
 * Each change of a pattern that matches the subject raises the plan's stamp by one. So if the account's member_log has
 * as many changes of the plan's groups as the stamp has risen, nothing else has happened, and they can be applied.
 *
 * A patch does not find out whether messages may still form batches, so a patched plan delivers them one by one. It is
 * built again once it has served enough messages to pay for that. */
#include "lib/base/array.h"
#include "node/broker/account/account.h"
#include "node/broker/account/member_log.h"
#include "node/broker/account/subscription.h"
#include "node/broker/delivery/plan.h"

/* A message without a batch costs about as much more as building a plan for this many matches. */
constexpr uint32_t MATCHES_PER_PATCH = 8;

/* Comparing or moving this many members counts as one visit (step.h). */
constexpr uint32_t MEMBERS_PER_VISIT = 256;

void plan_allow_patches(struct plan *p, const struct plan_cache *cache)
{
    const struct member_log *log = p->account->member_log;
    uint32_t next = 0;

    p->is_patched = false;
    p->patches_left =
        log == nullptr || p->queue_count == 0 ? 0 : cache->match_count / MATCHES_PER_PATCH;
    if (p->patches_left == 0)
        return;
    p->logged_count = log->count;
    for (uint32_t i = 0; next < p->queue_count; i++) {
        const struct plan_match *match = &cache->matches[i];
        struct plan_queue *q = &p->queues[next];

        if (!bytes_equal(subscription_queue(match->sub), plan_text(p, q->name_at, q->name_len)))
            continue;
        /* The pattern of an importer belongs to another account, so it need not match the subject. */
        if (match->name.len == 0 && q->intake == nullptr)
            q->logged_as = member_log_group(match->sub);
        next++;
    }
}

/* Adds or removes a member on this shard. Silent members stay at the end of their group. */
static bool patch_local(struct plan *p, struct plan_queue *q, const struct member_change *change,
                        struct plan_cache *cache)
{
    uint32_t end = q->local_at + q->local_count - q->silent_count;
    uint32_t at = q->local_at;

    if (q->local_count == 0 || q->local_count + (uint32_t)change->members == 0)
        return false;
    if (change->members > 0) {
        if (!array_grow(&p->queue_members, &p->queue_member_cap, p->queue_member_count + 1,
                        sizeof *p->queue_members))
            return false;
        memmove(p->queue_members + end + 1, p->queue_members + end,
                (p->queue_member_count - end) * sizeof *p->queue_members);
        p->queue_members[end] = (struct plan_queue_member){.sub = change->sub};
    } else {
        while (at < end && p->queue_members[at].sub != change->sub)
            at++;
        if (at == end)
            return false;
        p->queue_members[at] = p->queue_members[end - 1];
        memmove(p->queue_members + end - 1, p->queue_members + end,
                (p->queue_member_count - end) * sizeof *p->queue_members);
    }
    cache->visits += (at - q->local_at + p->queue_member_count - end) / MEMBERS_PER_VISIT;
    p->queue_member_count += (uint32_t)change->members;
    q->local_count += (uint32_t)change->members;
    while (++q < p->queues + p->queue_count)
        q->local_at += (uint32_t)change->members;
    return true;
}

/* Changes the number of members on another shard or node. */
static bool patch_remote(struct plan *p, struct plan_queue *q, const struct member_change *change)
{
    uint32_t before = 0; /* members in the remotes before this one */

    for (uint32_t i = 0; i < q->remote_count; i++) {
        struct plan_remote *remote = &p->remotes[q->remote_at + i];
        uint32_t *sum = !remote->is_link                            ? &q->shard_weight
                        : before < q->shard_weight + q->link_weight ? &q->link_weight
                                                                    : &q->fallback_weight;

        before += remote->weight;
        if (remote->is_link ? remote->is_far || p->links[remote->at].cid != change->route_cid
                            : change->route_cid != 0 || remote->at != change->shard)
            continue;
        if (*sum >= PLAN_WEIGHT_MAX || (int64_t)*sum + change->members >= PLAN_WEIGHT_MAX ||
            (int64_t)remote->weight + change->members <= 0)
            return false;
        remote->weight += (uint32_t)change->members;
        *sum += (uint32_t)change->members;
        return true;
    }
    return false;
}

/* Applies the logged changes of the plan's groups, and adds their number to its stamp. False for a change that needs a
 * build, such as the first or the last member on a shard or node. */
static bool apply_log(struct plan *p, const struct member_log *log, struct plan_cache *cache)
{
    for (; p->logged_count < log->count; p->logged_count++, cache->visits++) {
        const struct member_change *change = &log->changes[p->logged_count % MEMBER_LOG_LENGTH];
        bool is_client = change->route_cid == 0;
        struct plan_queue *q = p->queues;

        while (q < p->queues + p->queue_count && q->logged_as != change->group)
            q++;
        if (q == p->queues + p->queue_count)
            continue;
        if (q->key_rule != nullptr)
            return false; /* a message visits all its members anyway */
        if (is_client && change->shard == cache->own_shard ? !patch_local(p, q, change, cache)
                                                           : !patch_remote(p, q, change))
            return false;
        q->all.answering += (uint64_t)change->members;
        q->at_node.answering += is_client ? (uint64_t)change->members : 0;
        p->stamp++;
    }
    return true;
}

bool plan_patch(struct plan *p, struct plan_cache *cache)
{
    const struct member_log *log = p->account->member_log;

    /* From here on plan_find() does not take the plan as it is, even if the patch stops half way. */
    p->is_patched = true;
    if (p->patches_left == 0 || log->count - p->logged_count > MEMBER_LOG_LENGTH ||
        !apply_log(p, log, cache) || !plan_is_current(p)) {
        p->patches_left = 0;
        return false;
    }
    p->patches_left--;
    p->delivers_singly = true;
    p->is_general = false;
    p->batch_max = 1;
    return true;
}
