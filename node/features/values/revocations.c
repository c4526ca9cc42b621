/* revocations: stores the times at which backends have revoked end users. store.h declares the functions, and
 * node/broker/client/revocation.h explains the feature.
 *
 * A revocation is the last value of a subject such as "$SYS.REVOKE.ann", so it is replicated like any other. But
 * nothing may undo it, and so its rule differs from the others:
 *
 * - Each entry has the same body and no headers, so no message deletes it or lets it expire early.
 * - It is never evicted, and does not count towards the limits of the account.
 * - Only the node where a revocation enters can refuse it for lack of room. The others have confirmed it, and so must
 *   store it.
 * - A message without a stamp, as from a nats-server, is ignored instead of dropping the value.
 *
 * A new store cannot know who was revoked before the node started, so it treats that start as a revocation of all
 * users. With the store of another node, it also takes over that node's earlier time. The time therefore only moves
 * if all nodes restart together. */
#include "node/auth/tokens.h"
#include "node/features/values/store.h"

#define REVOCATIONS_BYTES_MAX (UINT64_C(64) << 20) /* of one account: about 280,000 */
#define REVOCATIONS_PART 4                         /* of the memory for all stores */
/* The margin covers clocks that differ between the nodes. */
static constexpr uint64_t RETENTION_NS = (REVOCABLE_LIFETIME_S + 60) * CLOCK_NS_PER_SEC;

void revocations_set_limits(struct rule *rule)
{
    rule->max = rule->share_max = (struct amount){UINT64_MAX, UINT64_MAX};
    rule->max_age_ns = RETENTION_NS;
}

/* Other stored messages do not count, because they are evicted to make room. */
static bool has_room(const struct store *store)
{
    uint64_t memory = values_budget(store->node);

    return store->pinned->rule->sets[MESSAGES].used.bytes <
           min_of(REVOCATIONS_BYTES_MAX, memory / REVOCATIONS_PART);
}

bool revocations_admit(struct store *store, struct shard *shard, struct arrival *arrival)
{
    if (!arrival->enters_cluster)
        return stamp_is_valid(&arrival->stamp);
    /* The broker has checked only clients, and not what the node itself or a leaf connection brings. */
    if (arrival->client == NULL)
        return false;
    if (store->pinned == NULL || (store->pinned->value == NULL && !has_room(store))) {
        for (; arrival->ignored_count < arrival->count; arrival->ignored_count++) {
            delivery_ignore_message(shard, arrival->ignored_count,
                                    verdict_of_limit(LIMIT_TOO_MANY_REVOCATIONS));
        }
        store->figures.refused += arrival->count;
        log_ratelimited(LOG_WARN, "token.not_revoked", "account=\"%s\" subject=\"%.*s\"",
                        store->name, BYTES_ARG(arrival->subject));
        store_report(store, "Tokens were not revoked, because the node has no room for further "
                            "revocations. Raise max_memory, or revoke fewer users per hour.");
        return false;
    }
    log_event(LOG_INFO, "token.revoked", "account=\"%s\" name=\"%.*s\" cid=%llu", store->name,
              BYTES_ARG(bytes_after(arrival->subject, strlen(REVOCATION_PREFIX))),
              (unsigned long long)client_view(arrival->client).cid);
    arrival->dated_ns = 0; /* even a will revokes until now */
    return true;
}

void revocations_announce(struct store *store, struct shard *shard, struct bytes subject)
{
    revocation_mark(shard, subject);
    store_send_notes(store, shard, shard_view(shard).used_shards,
                     (struct note){.kind = NOTE_REVOKED});
}

bool revocations_are_stored(const struct store *store)
{
    return rules_find(store, bytes_of_str(REVOCATION_PREFIX "name")) != nullptr;
}

void revocations_maintain(struct store *store)
{
    /* A clock that was ahead at the start must not lock everybody out once it is corrected. */
    store->all_revoked_ns = min_of(store->all_revoked_ns, store->wall_ns);
    if (store->wall_ns - store->all_revoked_ns < RETENTION_NS && revocations_are_stored(store))
        store_maintain_in(store, CLOCK_NS_PER_SEC);
}

void revocations_adopt_time(struct store *store, struct bytes done)
{
    uint64_t time_ns;

    if (revocations_are_stored(store) &&
        progress_parse_suffix(done, " " REVOCATIONS_WORD "=", NEVER, &time_ns))
        store->all_revoked_ns = min_of(store->all_revoked_ns, time_ns);
}

uint64_t revocations_find_ns(const struct account *account, struct bytes subject)
{
    struct store *store = store_of(account);
    const struct subject *s;
    uint64_t time_ns;

    if (store == NULL)
        return 0;
    account_lock_read(&store->lock);
    s = subject_find(store, subject);
    time_ns =
        max_of(store->all_revoked_ns, s == NULL || s->value == NULL ? 0 : s->value->version_ns);
    account_lock_read_end(&store->lock);
    return time_ns;
}
