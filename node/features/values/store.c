/* Decides which messages a store accepts, and which ones it removes. store.h declares the functions.
 *
 * A store is a cache with four nested limits: an end user's share of a rule, the rule, the account, and the memory
 * budget that all stores of the node have in common. store_add() handles a message in three steps:
 *
 *  1. It compares the message with the subject's value, and ignores duplicates and outdated values.
 *  2. It refuses the message if no eviction could make it fit (find_refusal()). For a publisher that can be told,
 *     store_find_limit() has asked that before the message got its stamp.
 *  3. It adds the message, and then evicts the oldest entries until the limits hold again (make_room()).
 *
 * In an account with tenants, the tenant that uses most within the exceeded limit loses the entry (choose_fairly()).
 *
 * Maintenance calls store_clean() for expiry, and for the evictions that step 3 has left over.
 *
 * Most entries are *ordinary*, and can be evicted at any limit. Three kinds are *protected*: presence values and
 * revocations are never evicted, and retained messages only if protected entries take nearly the whole memory budget.
 * When presence values or retained messages fill a limit, new ones are refused instead.
 *
 * For example, a rule with max_messages 2 has values for price.a and price.b. A message to price.c is added, and evicts
 * the older of the two. If the rule had presence, price.c would be refused, since an eviction would show a connected
 * user as offline. A new value for price.a would fit in both cases, because it replaces the old one. */
#include "node/features/values/store.h"

#include "node/features/values/dispatch.h"

#include <inttypes.h>
#include <stdlib.h>

/* The memory budget. A constant whose name ends in _PART is a divisor: 8 means an eighth.
 *
 * By default, all stores together get a quarter of the node's memory, for example 256 MiB of 1 GiB. Above
 * that, the home shard evicts from the store with the most evictable bytes. With this budget, the thresholds are:
 *
 *     192 MiB  in the retained messages of one account   its clients cannot add retained subjects at this node
 *     224 MiB  in the protected entries of all stores    retained messages lose their protection
 *     256 MiB  in all stores                             the home shard evicts in the background
 *     288 MiB  in all stores                             a publisher's shard evicts, too, before it goes on */

/* The part of the budget that an account's new retained subjects must leave free. It exceeds the next reserve, so that
 * presence values can be added and retained messages can grow before any of these is evicted. */
#define NON_RETAINED_RESERVE_PART 4
/* The part of the budget that retained messages cannot take away from ordinary ones. */
#define ORDINARY_RESERVE_PART 8
/* The part of the node's memory by which the stores may exceed the budget before publishers have to evict. */
#define EVICTION_SLACK_PART 32

/* The next three divide the space within one store or rule. */

/* While deletions and ids take at most this part of a full rule or store, messages are evicted first. Otherwise deleted
 * values would return after a partition. With a larger part, anybody could evict all values by deleting subjects that
 * have never had one. */
#define DELETION_RESERVE_PART 8
/* While a store's tombstones take less than this part of the bytes of its entries, the memory budget evicts entries
 * first. Forgetting a tombstone causes needless gaps. */
#define TOMBSTONE_RESERVE_PART 16
/* The part of the retained bytes that max_retained_bytes ignores for an update or a fetched message. So a device can
 * still update its state in a full store, and a new node can take all that the others have. */
#define RETAINED_UPDATE_HEADROOM_PART 8

#define TOMBSTONE_BYTES_MAX (UINT64_C(16) << 20) /* about 80,000 tombstones */
#define TOMBSTONE_NS (CLOCK_NS_PER_SEC * 24 * 3600)
/* One message may cause this many evictions, and more if it is large. That bounds the time under the lock. */
#define EVICTIONS_MIN 64

/* --- the lock --------------------------------------------------------------------------------- */

void store_wake(struct store *store, struct shard *shard)
{
    struct values *node = store->node;

    if (atomic_exchange(&store->is_woken, true))
        return;
    store->next_woken = node->woken;
    while (!atomic_compare_exchange_weak(&node->woken, &store->next_woken, store))
        continue;
    if (shard != NULL)
        shard_wake_home(shard);
}

void store_maintain_in(struct store *store, uint64_t wait_ns)
{
    if (wait_ns == NEVER || store->now_ns + wait_ns >= store->due_ns)
        return;
    store->due_ns = store->now_ns + wait_ns;
    store->must_wake |= !store->is_in_maintenance;
}

void store_write(struct store *store, struct shard *shard)
{
    struct shard_view view = shard_view(shard);
    uint64_t elapsed_ns;

    account_lock_write(&store->lock);
    elapsed_ns = view.now_ns - min_of(view.now_ns, store->now_ns);
    store->now_ns += elapsed_ns;
    store->wall_ns = shard_wall_ns(shard);
    store->writer = view.index;
    sequences_follow_clock(store, view.server_id, elapsed_ns);
}

/* Updates the bytes of protected entries, in the store and in the total of the node. */
static void count_protected_bytes(struct store *store)
{
    uint64_t bytes = 0;

    for (const struct rule *rule = store->rules; rule != NULL; rule = rule->next)
        bytes += rule_is_protected(rule) ? rule->sets[MESSAGES].used.bytes : 0;
    if (bytes != store->protected_bytes)
        store->node->protected_bytes += bytes - atomic_exchange(&store->protected_bytes, bytes);
}

void store_write_end(struct store *store, struct shard *shard)
{
    /* If the store has shrunk, the difference wraps around, and the sums below still come out right. */
    uint64_t growth = store_bytes(store) - store->charged_bytes;
    struct subject *pinned = store->pinned;
    bool must_wake = store->must_wake;

    store->pinned = NULL;
    store->must_wake = false;
    if (pinned != NULL)
        subject_release(store, pinned);
    if (growth != 0 || store->is_in_maintenance) /* a reload may have changed the rules */
        count_protected_bytes(store);
    if (growth != 0) {
        store->charged_bytes += growth;
        store->node->settings->stored_bytes += growth;
        must_wake |= values_excess_bytes(store->node) > 0;
    }
    account_lock_write_end(&store->lock);
    if (must_wake)
        store_wake(store, shard);
}

void store_send_notes(struct store *store, struct shard *shard, uint64_t shards, struct note note)
{
    note.account = store->account;
    note.slot = values_slot;
    for (; shards != 0; shards &= shards - 1)
        note_send(shard, (unsigned)__builtin_ctzll(shards), &note);
}

void store_report(struct store *store, const char *problem)
{
    store->problem_ns = store->now_ns;
    store->problem = problem;
}

uint64_t values_memory(const struct values *node, uint64_t part)
{
    uint64_t bytes = atomic_load_explicit(&node->settings->memory_bytes, memory_order_relaxed);

    return bytes == 0 ? UINT64_MAX : bytes / part;
}

uint64_t values_budget(const struct values *node)
{
    uint64_t bytes = values_memory(node, 1);
    unsigned percent = store_percent(node->settings);

    return bytes == UINT64_MAX ? bytes : bytes / 100 * percent + bytes % 100 * percent / 100;
}

uint64_t values_excess_bytes(const struct values *node)
{
    uint64_t bytes = node->settings->stored_bytes;

    return bytes - min_of(bytes, values_budget(node));
}

uint64_t store_exempt_bytes(const struct store *store)
{
    uint64_t budget = values_budget(store->node);
    uint64_t protected_max = budget - budget / ORDINARY_RESERVE_PART;

    return store->node->protected_bytes <= protected_max ? store->protected_bytes : 0;
}

/* --- removals --------------------------------------------------------------------------------- */

static struct entry *oldest_of(const struct entry_set *set, enum order order)
{
    return entry_first(set->entries, order);
}

static void queue_notice(struct store *store, const struct entry *e, enum value_end why)
{
    const struct subject *s = e->subject;

    if (s->value == e && subject_has_value(s) && !s->rule->is_retained && !s->rule->is_revocation &&
        !s->rule->is_retired)
        dispatch_queue_notice(store, subject_name(s), why,
                              (struct share *)share_find(&s->rule->shares, e->end_user));
}

void store_end(struct store *store, struct entry *e, enum value_end why)
{
    queue_notice(store, e, why);
    entry_remove(store, e);
}

/* Makes a deletion with this stamp the value of the pinned subject. <version> is as store_read_version() returns it.
 * The deletion takes over the memory of the old value, so this can fail only for a subject without one. */
static void put_deletion(struct store *store, struct stamp stamp, uint64_t version,
                         uint64_t created_ns)
{
    struct subject *s = store->pinned;
    struct entry *old = s->value != nullptr && !s->value->is_history ? s->value : nullptr;
    char text[sizeof HEADERS_VERSION "\r\n" VERSION_HEADER ": \r\n\r\n" + BYTES_U64_MAX];
    struct buffer written = buffer_over(text, sizeof text);
    struct bytes headers;
    struct entry *e;

    if (version > 0 && s->rule->is_versioned) {
        buffer_printf(&written, HEADERS_VERSION "\r\n" VERSION_HEADER ": %" PRIu64 "\r\n\r\n",
                      version - 1);
    }
    headers = bytes_of(text, written.len);
    if (old != nullptr)
        entry_detach(store, old);
    subject_drop_value(store, s);
    e = realloc(old, sizeof *e + headers.len);
    if (e == nullptr) {
        if (old == nullptr)
            return;
        e = old;
        if (e->size < headers.len) /* there is only room for the old version */
            headers = entry_headers(e);
    }
    *e = (struct entry){.subject = s,
                        .time_ns = stamp.time_ns,
                        .version_ns = stamp.version_ns,
                        .created_ns = created_ns,
                        .sequence_id = stamp.sequence_id,
                        .end_user = headers.len > 0 ? stamp.end_user : 0,
                        .size = headers.len & INT32_MAX,
                        .header_len = headers.len & (UINT32_MAX >> 3)};
    memmove(e->payload, headers.data, headers.len);
    entry_add(store, e, true);
}

/* The deletion is a new message of this node, which the others fetch when they notice the hole. Its version only just
 * beats the value. A node that is stopping makes none, because they might notice too late. */
void store_drop_value(struct store *store, struct subject *s)
{
    const struct entry *value = s->value;
    struct stamp stamp;

    if (value == nullptr || (!value->is_history && !subject_has_value(s)))
        return;
    if (value->is_history || store->node->is_stopping) { /* a history keeps the message itself */
        subject_drop_value(store, s);
        return;
    }
    stamp = (struct stamp){.version_ns = value->version_ns + 1, .end_user = value->end_user};
    sequences_stamp(store, s->rule->is_retained ? SEQUENCE_RETAINED : SEQUENCE_VALUES, 1, &stamp);
    sequences_note_messages(store, &stamp, 1);
    put_deletion(store, stamp, store_read_version(entry_headers(value)), store->now_ns);
}

/* Returns the oldest history message that is not the value, or NULL. */
static struct entry *oldest_in_history(const struct subject *s)
{
    struct entry *e = entry_first(s->history, IN_HISTORY);

    return e != NULL && e == s->value ? entry_after(s->history, IN_HISTORY, entry_key_of(e)) : e;
}

void store_trim(struct store *store, struct subject *s)
{
    struct entry *e;

    while (s->history_count > s->rule->history_max && (e = oldest_in_history(s)) != NULL)
        entry_remove(store, e);
}

/* A rollup is a message that replaces the earlier history of its subject. Removes that history if <added> is a
 * rollup. If <added> has arrived late and belongs before a rollup, it is removed itself. */
static void roll_up(struct store *store, const struct entry *added, bool is_latest)
{
    struct subject *s = added->subject;
    const struct entry *next =
        is_latest ? nullptr : entry_after(s->history, IN_HISTORY, entry_key_of(added));
    const struct entry *rollup = next != NULL && next->is_rollup ? next : added;
    struct entry_key end = entry_key_of(rollup);
    struct entry *e;

    if (!rollup->is_rollup)
        return;
    while ((e = oldest_in_history(s)) != NULL && entry_key_compare(entry_key_of(e), end) < 0)
        entry_remove(store, e);
}

/* --- limits ----------------------------------------------------------------------------------- */

/* Each returns the option that <used> exceeds, or LIMIT_NONE. */
static enum limit exceeded_in_account(const struct store *store, struct amount used)
{
    if (used.count > store->max.count)
        return LIMIT_MAX_LAST_VALUES;
    return used.bytes > store->max.bytes ? LIMIT_MAX_LAST_VALUE_BYTES : LIMIT_NONE;
}

static enum limit exceeded_in_rule(const struct rule *rule, struct amount used)
{
    if (used.count > rule->max.count)
        return LIMIT_MAX_MESSAGES;
    if (used.bytes > rule->max.bytes)
        return rule->is_retained ? LIMIT_MAX_RETAINED_BYTES : LIMIT_MAX_BYTES;
    return LIMIT_NONE;
}

static enum limit exceeded_in_share(const struct rule *rule, struct amount used)
{
    return used.count > rule->share_max.count || used.bytes > rule->share_max.bytes
               ? LIMIT_MAX_BYTES_PER_END_USER
               : LIMIT_NONE;
}

/* Evicts <e> because of the option <limit>. False if <e> is NULL. The rule remembers the version, so that the node
 * does not fetch the evicted message from other nodes again. */
static bool evict(struct store *store, struct entry *e, enum limit limit)
{
    struct tenant_share *share;

    if (e == NULL)
        return false;
    if (e->is_id) {
        log_ratelimited(LOG_WARN, "last_value.id_evicted",
                        "account=\"%s\" subject=\"%.*s\" limit=%s", store->name,
                        BYTES_ARG(subject_name(e->subject)), limit_names[limit]);
        message_id_evict(store, e, limit == LIMIT_MAX_BYTES_PER_END_USER);
        return true;
    }
    log_ratelimited(LOG_WARN, "last_value.evicted", "account=\"%s\" subject=\"%.*s\" limit=%s",
                    store->name, BYTES_ARG(subject_name(e->subject)), limit_names[limit]);
    share = e->subject->tenant_share;
    if (limit != LIMIT_MAX_BYTES_PER_END_USER && entry_body(e).len > 0) {
        *(share != nullptr ? &share->evicted_ns : &e->subject->rule->evicted_ns) =
            max_of(subject_evicted_ns(e->subject->rule, e->subject), e->version_ns);
    }
    if (share != nullptr)
        tenant_usage_add(share->tenant->usage, TENANT_EVICTIONS, 1);
    store->figures.evicted++;
    store_end(store, e, VALUE_EVICTED);
    return true;
}

/* The rules that share an exceeded limit. To choose the entry to evict, call add_candidate() for each of them, and then
 * choose_victim(). The largest rule loses its oldest entry, so a busy rule does not push out a small one. */
struct candidates {
    bool is_count_limit; /* the limit is a number of messages, to which deletions do not count */
    bool spares_retained;
    bool is_of_tenant;                    /* the sets are those of its shares */
    uint64_t bytes[ENTRY_SETS];           /* the totals of all these rules */
    struct entry_set largest[ENTRY_SETS]; /* of the sets from which an entry may be evicted */
};

/* Revocations and presence values are never evicted, but the deletions of their rules can be. */
static void add_sets(struct candidates *c, const struct rule *rule,
                     const struct entry_set sets[ENTRY_SETS])
{
    bool is_spared =
        rule_has_presence(rule) || rule->is_revocation || (rule->is_retained && c->spares_retained);

    for (int i = 0; i < ENTRY_SETS; i++) {
        struct amount used = sets[i].used;
        struct amount most = c->largest[i].used;
        bool is_evictable = i == MESSAGES ? !is_spared : !c->is_count_limit;

        c->bytes[i] += used.bytes;
        if (is_evictable && (c->is_count_limit ? used.count > most.count : used.bytes > most.bytes))
            c->largest[i] = sets[i];
    }
}

static void add_candidate(struct candidates *c, const struct rule *rule)
{
    add_sets(c, rule, rule->sets);
}

static struct entry *oldest_candidate(const struct candidates *c, int set)
{
    return c->is_of_tenant ? shares_oldest(&c->largest[set]) : oldest_of(&c->largest[set], IN_RULE);
}

/* Returns the oldest entry of the largest set, or NULL if nothing can be evicted. It takes a deletion if deletions
 * exceed their reserve, or if the largest set of messages has at most one, which may be the message just added. */
static struct entry *choose_victim(const struct candidates *c)
{
    bool exceeds_reserve =
        c->bytes[DELETIONS] > (c->bytes[MESSAGES] + c->bytes[DELETIONS]) / DELETION_RESERVE_PART;

    if (c->largest[DELETIONS].entries != NULL &&
        (exceeds_reserve || c->largest[MESSAGES].used.count <= 1))
        return oldest_candidate(c, DELETIONS);
    return oldest_candidate(c, MESSAGES);
}

static void add_share(struct candidates *c, const struct tenant_share *share)
{
    add_sets(c, share->rule, (struct entry_set[]){share->messages.set, share->deletions});
}

/* Returns the entry to evict for <limit>, in place of <usual>, which may be NULL. The tenant that uses most within the
 * limit loses what a store with only its entries would lose. Entries of protected rules are compared within their rule,
 * because they go only in the cases that have led to <usual>. */
static struct entry *choose_fairly(struct store *store, struct entry *usual, enum limit limit)
{
    struct candidates c;
    enum measure measure;
    struct rule *rule;
    struct entry *e;

    if (usual == nullptr || usual->subject->tenant_share == nullptr)
        return usual;
    rule = usual->subject->rule;
    measure = limit == LIMIT_MAX_MESSAGES || limit == LIMIT_MAX_LAST_VALUES ? BY_COUNT : BY_BYTES;
    c = (struct candidates){.is_count_limit = measure == BY_COUNT, .is_of_tenant = true};
    if (rule_is_protected(rule) || limit == LIMIT_MAX_MESSAGES || limit == LIMIT_MAX_BYTES) {
        c.spares_retained = entry_body(usual).len == 0;
        add_share(&c, shares_find_largest(rule, measure));
    } else {
        for (const struct tenant_share *share = shares_find_largest_tenant(store, measure)->shares;
             share != nullptr; share = share->next) {
            if (!rule_is_protected(share->rule))
                add_share(&c, share);
        }
    }
    e = choose_victim(&c);
    return e != nullptr ? e : usual;
}

/* Returns the entry that this store would evict for the memory budget, or NULL. */
static struct entry *choose_victim_for_memory(const struct store *store)
{
    struct candidates all = {.spares_retained = store_exempt_bytes(store) > 0};

    for (const struct rule *rule = store->rules; rule != NULL; rule = rule->next)
        add_candidate(&all, rule);
    return choose_victim(&all);
}

bool store_evict_for_memory(struct store *store)
{
    struct entry *e = choose_victim_for_memory(store);

    /* Tombstones go only if they have used up their reserve, or if no entry can go. */
    if (store->tombstones == NULL ||
        (e != NULL && store->tombstone_bytes < store->figures.bytes / TOMBSTONE_RESERVE_PART)) {
        if (e != nullptr && entry_body(e).len > 0) {
            store_report(
                store,
                "Stored messages are evicted, because the stores of all accounts have filled "
                "their memory. Raise max_memory or max_store_percent, or lower the limits of the "
                "rules.");
        }
        return evict(store, choose_fairly(store, e, LIMIT_MAX_MEMORY), LIMIT_MAX_MEMORY);
    }
    tombstone_forget(store, tombstone_choose_victim(store));
    return true;
}

/* Whether a publisher has to evict from this store for the memory budget, because the home shard does not keep up. It
 * has to if the store is large, has not shrunk since it was locked, and all stores exceed the budget by the slack. */
static bool must_evict_for_memory(const struct store *store)
{
    uint64_t slack = values_memory(store->node, EVICTION_SLACK_PART);
    uint64_t bytes = store_bytes(store);

    return bytes > slack + store_exempt_bytes(store) && bytes >= store->charged_bytes &&
           values_excess_bytes(store->node) > slack;
}

/* A limit that the operator has chosen is a retention policy. Nobody has planned to reach a default. */
static bool is_default_limit(const struct store *store, enum limit limit)
{
    return limit == LIMIT_MAX_LAST_VALUES ? store->max.count == LAST_VALUE_COUNT_DEFAULT
                                          : store->max.bytes == LAST_VALUE_BYTES_DEFAULT;
}

/* Removes one entry or tombstone for the narrowest limit that is exceeded, apart from the memory budget. <end_user> may
 * be 0. Returns false if no limit is exceeded, or if nothing can be evicted for it. */
static bool make_room(struct store *store, const struct rule *rule, uint64_t end_user)
{
    const struct entry_set *share =
        rule_has_presence(rule) ? NULL : share_find(&rule->shares, end_user);
    struct amount used_by_rule = rule->sets[MESSAGES].used;
    enum limit limit;

    /* An end user who exceeds the share loses only their own messages. */
    if (share != NULL && exceeded_in_share(rule, share->used) != LIMIT_NONE)
        return evict(store, oldest_of(share, IN_SHARE), LIMIT_MAX_BYTES_PER_END_USER);

    /* Each evicted history message can leave a tombstone, so tombstones need a limit of their own. */
    if (store->tombstone_bytes > TOMBSTONE_BYTES_MAX) {
        tombstone_forget(store, tombstone_choose_victim(store));
        return true;
    }

    /* The rule's deletions count towards its bytes, but not towards its number of messages. */
    used_by_rule.bytes += rule->sets[DELETIONS].used.bytes;
    limit = exceeded_in_rule(rule, used_by_rule);
    if (limit != LIMIT_NONE) {
        struct candidates own = {.is_count_limit = used_by_rule.count > rule->max.count};
        struct entry *e;

        add_candidate(&own, rule);
        e = choose_victim(&own);
        /* A full rule for retained messages refuses new ones instead, so it evicts only deletions. */
        if (e != NULL && (!rule->is_retained || e->size == 0))
            return evict(store, choose_fairly(store, e, limit), limit);
    }

    /* For the account's limits, any rule may lose an entry. Retained messages do not count towards these limits. */
    limit = exceeded_in_account(store, store->used);
    if (limit != LIMIT_NONE) {
        struct candidates all = {.is_count_limit = store->used.count > store->max.count};
        struct entry *e;

        for (const struct rule *r = store->rules; r != NULL; r = r->next) {
            if (!r->is_retained)
                add_candidate(&all, r);
        }
        e = choose_victim(&all);
        if (e != nullptr && is_default_limit(store, limit)) {
            store_report(store, "Stored messages are evicted, because the account has reached a "
                                "default limit. Set max_last_values or max_last_value_bytes, or "
                                "limit its rules: see last_value.evicted in the log.");
        }
        return evict(store, choose_fairly(store, e, limit), limit);
    }
    return false;
}

/* Returns a limit that <e> would exceed even after all possible evictions, or LIMIT_NONE if it may be added.
 *
 * For each limit, it works out what would remain after these evictions: <e> itself, and the protected entries that
 * count towards the same limit. */
static enum limit find_refusal(const struct store *store, const struct entry *e, bool is_fetched)
{
    const struct rule *rule = e->subject->rule;
    /* The value that <e> replaces, or NULL. A history message is added beside the earlier ones. */
    const struct entry *old = e->is_history ? NULL : e->subject->value;
    bool is_update = old != NULL && entry_set_of(old) == entry_set_of(e);
    bool has_body = entry_body(e).len > 0;
    /* What <e> and its subject take, and by how much the set of <e> grows when <old> leaves it. */
    struct amount own_size = {1, entry_bytes(e) + SUBJECT_BYTES + e->subject->len};
    struct amount growth =
        is_update ? (struct amount){0, own_size.bytes - entry_bytes(old)} : own_size;
    /* An ordinary message can evict the other ordinary ones, so at first only its own size counts. */
    struct amount unevictable_in_share = own_size;
    struct amount unevictable_in_rule = own_size;
    struct amount unevictable_in_account = own_size;
    uint64_t budget = values_budget(store->node);
    enum limit limit;

    /* A value that does not grow always fits, and a retained message can always be deleted. revocations_admit() has
     * decided about a revocation. */
    if (rule->is_revocation || (old != NULL && e->size <= old->size) ||
        (rule->is_retained && e->size == 0))
        return LIMIT_NONE;

    /* The memory budget refuses a message that exceeds it alone. Presence values would grow without bound, so it also
     * refuses them when the store should evict, but has nothing left that can go. */
    if (own_size.bytes > budget)
        return LIMIT_MAX_MEMORY;
    if (rule_has_presence(rule) && must_evict_for_memory(store) &&
        choose_victim_for_memory(store) == NULL)
        return LIMIT_MAX_MEMORY;

    /* A retained message must fit beside all others of the account. Shares and the account's limits do not apply. */
    if (rule->is_retained) {
        unevictable_in_rule = sum_of(entry_set_of(e)->used, growth);
        if (is_update || is_fetched)
            unevictable_in_rule.bytes -= unevictable_in_rule.bytes / RETAINED_UPDATE_HEADROOM_PART;
        else if (unevictable_in_rule.bytes > budget - budget / NON_RETAINED_RESERVE_PART)
            return LIMIT_MAX_MEMORY;
        return exceeded_in_rule(rule, unevictable_in_rule);
    }

    /* A presence value must fit beside the others of its rule and of its share. The old value makes room in the share
     * only if it belongs to the same end user. */
    if (rule_has_presence(rule) && has_body) {
        const struct entry_set *share = share_find(&rule->shares, e->end_user);

        unevictable_in_rule = sum_of(entry_set_of(e)->used, growth);
        unevictable_in_account = growth; /* the next step adds the stored presence values */
        if (share != NULL)
            unevictable_in_share =
                sum_of(share->used, is_update && old->end_user == e->end_user ? growth : own_size);
    }

    /* In a full account, any message with a body must fit beside the presence values of all rules. */
    if (has_body && exceeded_in_account(store, sum_of(store->used, own_size)) != LIMIT_NONE) {
        for (const struct rule *r = store->rules; r != NULL; r = r->next) {
            if (rule_has_presence(r))
                unevictable_in_account = sum_of(unevictable_in_account, r->sets[MESSAGES].used);
        }
    }

    /* Name the narrowest limit that is exceeded. */
    limit = e->end_user == 0 ? LIMIT_NONE : exceeded_in_share(rule, unevictable_in_share);
    limit = limit != LIMIT_NONE ? limit : exceeded_in_rule(rule, unevictable_in_rule);
    return limit != LIMIT_NONE ? limit : exceeded_in_account(store, unevictable_in_account);
}

/* --- expiry ----------------------------------------------------------------------------------- */

/* Whether something of this age has expired. If not, schedules maintenance for the time when it does. */
static bool has_expired(struct store *store, uint64_t age_ns, uint64_t max_ns)
{
    if (age_ns < max_ns && max_ns != NEVER)
        store_maintain_in(store, max_of(max_ns - age_ns, TICK_NS));
    return age_ns >= max_ns;
}

/* Ends a value at its own expiry. Another node may have missed it, and still have the value before it, which may not
 * expire at all. So a deletion with the same stamp takes its place. */
static void expire_early(struct store *store, struct entry *e)
{
    struct stamp stamp = {.version_ns = e->version_ns,
                          .time_ns = e->time_ns,
                          .sequence_id = e->sequence_id,
                          .end_user = e->end_user};

    if (!e->may_have_replaced && !e->subject->rule->is_versioned) {
        store_end(store, e, VALUE_EXPIRED);
        return;
    }
    queue_notice(store, e, VALUE_EXPIRED);
    store->pinned = e->subject;
    put_deletion(store, stamp, store_read_version(entry_headers(e)), e->created_ns);
    store->pinned = NULL;
}

bool store_clean(struct store *store)
{
    struct tombstone *tombstone = tombstone_after(store, 0);
    struct entry *next = entry_next_to_expire(store);

    /* A message with an expiry header can end before the older ones of its rule. */
    if (next != NULL &&
        has_expired(store, entry_age_ns(next, store->now_ns), entry_expiry_ns(next))) {
        expire_early(store, next);
        return true;
    }

    /* In each set, only the first entry is checked for its age. A rule can also be over a limit, after a reload or
     * because store_add() evicts only so much at once. */
    for (const struct rule *rule = store->rules; rule != NULL; rule = rule->next) {
        for (int i = 0; i < ENTRY_SETS; i++) {
            struct entry *e = oldest_of(&rule->sets[i], IN_RULE);

            if (e != NULL && has_expired(store, entry_age_ns(e, store->now_ns),
                                         i == MESSAGES ? rule->max_age_ns
                                         : e->is_id    ? MESSAGE_ID_NS
                                                       : DELETION_NS)) {
                store_end(store, e, VALUE_EXPIRED);
                return true;
            }
        }
        if (make_room(store, rule, 0))
            return true;
    }

    /* The oldest tombstone ends after TOMBSTONE_NS, or at once if the store has no rules any more. */
    if (tombstone == NULL || !has_expired(store, store->now_ns - tombstone->updated_ns,
                                          store->rules_digest == 0 ? 0 : TOMBSTONE_NS))
        return false;
    tombstone_forget(store, tombstone);
    return true;
}

/* --- additions -------------------------------------------------------------------------------- */

struct rule *store_open_subject(struct store *store, struct bytes name, bool is_retained)
{
    struct subject *s = store->pinned = subject_find(store, name);
    struct rule *rule;

    /* After a reload, the subject may still have its former rule. */
    if (s != NULL && store->reviewed != NULL)
        rules_review(store, s);
    rule = s != NULL ? s->rule : rules_find(store, name);
    if (rule == NULL || (rule->is_retained && !is_retained))
        return NULL;
    if (s == NULL)
        store->pinned = subject_add(store, name, rule);
    return rule;
}

uint64_t store_read_version(struct bytes headers)
{
    uint64_t version;

    return bytes_to_u64(headers_read(headers, VERSION_HEADER), INT64_MAX, &version) ? version + 1
                                                                                    : 0;
}

/* Compares a message with the value of <s>, which may be NULL. Positive if the message wins. Bodies break a tie, so
 * that all nodes choose the same value. */
static int compare_with_value(const struct subject *s, const struct addition *a)
{
    const struct entry *value = subject_entry_to_beat(s);
    struct bytes body = bytes_after(a->message.payload, a->message.header_len);
    uint64_t version_ns = a->stamp.version_ns;

    if (value == NULL)
        return 1;
    if (s->rule->is_versioned) {
        uint64_t version =
            store_read_version(bytes_of(a->message.payload.data, a->message.header_len));
        uint64_t stored = store_read_version(entry_headers(value));

        if (version != stored)
            return version < stored ? -1 : 1;
    }
    if (version_ns != value->version_ns)
        return version_ns < value->version_ns ? -1 : 1;
    if (body.len != entry_body(value).len)
        return body.len < entry_body(value).len ? -1 : 1;
    return memcmp(body.data, entry_body(value).data, body.len);
}

static bool asks_for_rollup(struct bytes headers)
{
    return headers.len > 0 && bytes_equal_str(headers_read(headers, ROLLUP_HEADER), "sub");
}

static uint32_t read_expiry_s(struct bytes headers)
{
    struct bytes text = headers_value(headers, bytes_of_str("\n" MESSAGE_EXPIRY_HEADER ":"));
    uint64_t seconds;

    return bytes_to_u64(text, UINT32_MAX, &seconds) ? (uint32_t)seconds : 0;
}

/* Copies a message into a new entry of the pinned subject. Makes the headers well-formed, and leaves out those that
 * the node adds when it sends the entry. Returns NULL when out of memory. */
static struct entry *new_entry(const struct store *store, const struct addition *a, bool is_history)
{
    static const char *const dropped[] = {LAST_VALUE_AGE_HEADER, LAST_VALUE_SUBJECT_HEADER,
                                          LAST_VALUE_DELETED_HEADER, NULL};
    struct bytes body = bytes_after(a->message.payload, a->message.header_len);
    /* A deletion needs no headers and no share, unless it has to keep its version. */
    bool is_bare = body.len == 0 && !is_history && !store->pinned->rule->is_versioned;
    struct bytes headers = bytes_of(a->message.payload.data, is_bare ? 0 : a->message.header_len);
    char *cleaned = headers.len == 0 ? NULL : malloc(headers_clean_room(headers));
    struct entry *e;

    if (cleaned == NULL && headers.len > 0)
        return NULL;
    if (cleaned != NULL)
        headers = bytes_of(cleaned, headers_clean(headers, dropped, cleaned));
    e = malloc(sizeof *e + headers.len + body.len);
    if (e != NULL) {
        *e = (struct entry){.subject = store->pinned,
                            .time_ns = a->stamp.time_ns,
                            .version_ns = a->stamp.version_ns,
                            .created_ns = store->now_ns - a->age_ns,
                            .sequence_id = a->stamp.sequence_id,
                            .end_user = is_bare ? 0 : a->stamp.end_user,
                            .size = (headers.len + body.len) & INT32_MAX,
                            .header_len = headers.len & (UINT32_MAX >> 3),
                            .may_have_replaced = store->pinned->value != NULL || a->is_fetched,
                            .expiry_s = read_expiry_s(headers),
                            .is_history = is_history,
                            .is_rollup = is_history && asks_for_rollup(headers)};
        memcpy(mempcpy(e->payload, headers.data, headers.len), body.data, body.len);
    }
    free(cleaned);
    return e;
}

/* Drops the value of the pinned subject for a message that has won, but cannot be stored. A deletion with the message's
 * stamp stands in for it, here and in transfers, so that no earlier message becomes the value. Under a versioned rule,
 * the deletion has the version before, since the publisher may send the same version again. */
static void drop_value_for(struct store *store, const struct addition *a)
{
    uint64_t version = store_read_version(bytes_of(a->message.payload.data, a->message.header_len));

    if (sequence_is_history(a->stamp.sequence_id)) /* a deletion would become a history message */
        store_drop_value(store, store->pinned);
    else
        put_deletion(store, a->stamp, version - (version > 0), store->now_ns);
}

/* Whether <e>, which has the stamp of the message, is the deletion that drop_value_for() has left in its place. The
 * deletion of expire_early() has that stamp, too, but is older than the message's expiry. */
static bool stands_in_for(const struct store *store, const struct entry *e,
                          const struct addition *a)
{
    uint64_t expiry_s;

    if (e->is_history || entry_body(e).len > 0 || a->message.payload.len == a->message.header_len)
        return false;
    expiry_s = read_expiry_s(bytes_of(a->message.payload.data, a->message.header_len));
    return expiry_s == 0 || entry_age_ns(e, store->now_ns) < expiry_s * CLOCK_NS_PER_SEC;
}

/* Why store_open_subject() could not add a subject. */
static enum limit limit_without_subject(struct bytes name)
{
    return name.len > LAST_VALUE_SUBJECT_MAX ? LIMIT_SUBJECT_TOO_LONG : LIMIT_OUT_OF_MEMORY;
}

enum limit store_find_limit(const struct store *store, const struct rule *rule,
                            const struct addition *a)
{
    const struct event *m = &a->message;
    bool is_history = rule->history_max > 0;
    bool is_bare = m->payload.len == m->header_len && !is_history && !rule->is_versioned;
    /* new_entry() never makes the headers longer. */
    struct entry e = {.subject = store->pinned,
                      .end_user = is_bare ? 0 : a->stamp.end_user,
                      .size = is_bare ? 0 : m->payload.len & INT32_MAX,
                      .header_len = is_bare ? 0 : m->header_len & (UINT32_MAX >> 3),
                      .is_history = is_history};

    if (store->pinned == nullptr)
        return limit_without_subject(m->subject);
    return find_refusal(store, &e, false);
}

void store_count_refusal(struct store *store, const struct addition *a, enum limit limit)
{
    struct bytes name = a->message.subject;

    store->figures.refused++;
    log_ratelimited(LOG_WARN, "last_value.refused",
                    "account=\"%s\" subject=\"%.*s\" bytes=%zu reason=%s", store->name,
                    (int)min_of(name.len, 200), name.data, a->message.payload.len,
                    limit_names[limit]);
    if (limit != LIMIT_MAX_BYTES_PER_END_USER && (store->pinned != NULL || a->stamp.end_user == 0))
        store_report(store, "Messages were not stored. Raise the limit that last_value.refused in "
                            "the log names.");
}

/* Handles a message that subscribers get although it does not fit. If it would have become the value, the old value is
 * dropped: a new subscriber should get no price rather than an outdated one. The old value stays if it is a presence
 * value or a revocation, or if only the publisher's own share is full. */
static void refuse_addition(struct store *store, const struct rule *rule, struct addition *a,
                            enum limit limit)
{
    struct subject *s = store->pinned;
    struct bytes name = a->message.subject;
    bool ends_value = !rule_has_presence(rule) && !rule->is_revocation && a->has_won &&
                      limit != LIMIT_MAX_BYTES_PER_END_USER;

    a->refusal = limit_names[limit];
    /* A message of another node that only lacks memory here can be fetched again. */
    a->is_missing = limit == LIMIT_OUT_OF_MEMORY &&
                    (a->stamp.sequence_id & SEQUENCE_NODE_MASK) != store->sequences.node_id;
    store_count_refusal(store, a, limit);

    /* Readers will never get this history message, so they need a gap. */
    if (sequence_is_history(a->stamp.sequence_id) && name.len <= LAST_VALUE_SUBJECT_MAX &&
        !a->is_missing)
        tombstone_add(store, s, a->stamp.sequence_id, a->stamp.time_ns);

    /* Tell subscribers if the old value is dropped, or if a new presence value is refused. They would otherwise show
     * a value that the store does not have. */
    if (subject_has_value(s) ? ends_value && !rule->is_retained : rule_has_presence(rule))
        dispatch_queue_notice(store, name, VALUE_EVICTED, NULL);
    if (ends_value && s != NULL && (s->value != nullptr || limit == LIMIT_OUT_OF_MEMORY))
        drop_value_for(store, a);
    a->has_won = false;
}

/* Returns the entry of <s> that has this key, or NULL. */
static struct entry *find_same(const struct subject *s, struct entry_key key)
{
    struct entry *e =
        entry_after(s->history, IN_HISTORY, (struct entry_key){key.time_ns, key.sequence_id, 0});

    if (e != NULL && entry_key_compare(entry_key_of(e), key) == 0)
        return e;
    return s->value != NULL && entry_key_compare(entry_key_of(s->value), key) == 0 ? s->value
                                                                                   : NULL;
}

/* Evicts for the limits that an addition has exceeded. */
static void enforce_limits(struct store *store, const struct rule *rule, const struct addition *a)
{
    uint64_t evictions = EVICTIONS_MIN + a->message.payload.len / ENTRY_BYTES;

    while (evictions-- > 0 && (make_room(store, rule, a->stamp.end_user) ||
                               (must_evict_for_memory(store) && store_evict_for_memory(store))))
        continue;
    store_maintain_in(store, TICK_NS);
}

void store_add_id(struct store *store, const struct rule *rule, const struct addition *a)
{
    /* A transfer begins at the first time of each sequence, and the id may be older than all else that is left. */
    sequences_note_time(store, a->stamp.sequence_id, a->stamp.time_ns);
    message_id_add(store, a);
    enforce_limits(store, rule, a);
}

void store_add(struct store *store, const struct rule *rule, struct addition *a)
{
    struct subject *s = store->pinned;
    struct entry_key key = {a->stamp.time_ns, a->stamp.sequence_id, (uintptr_t)s};
    bool is_history = rule->history_max > 0 && sequence_is_history(key.sequence_id);
    bool is_latest = key.time_ns > store->latest_entry_ns; /* then no search is needed */
    struct entry *e;
    int order;

    /* Only the version of a revocation counts. A fixed body also keeps it from being a deletion. */
    if (rule->is_revocation) {
        a->message.payload = bytes_of_str("revoked");
        a->message.header_len = 0;
    }
    order = compare_with_value(s, a);
    if (s == NULL) {
        refuse_addition(store, rule, a, limit_without_subject(a->message.subject));
        return;
    }

    /* The publishing node has a history for this subject, but the rule here has none. A reader that comes from there
     * would miss the message, so it needs a gap. */
    if (sequence_is_history(key.sequence_id) && !is_history)
        tombstone_add(store, s, key.sequence_id, key.time_ns);

    /* Step 1: does the message become the value? The version decides, then the body, then the key, so all nodes agree.
     * There is nothing to add if it is here already, or if it loses and belongs to no history. */
    e = is_latest ? nullptr : find_same(s, key);
    if (e != nullptr && stands_in_for(store, e, a))
        e = nullptr;
    a->has_won = e != NULL ? e == s->value
                           : order > 0 || (order == 0 && s->value != NULL &&
                                           entry_key_compare(key, entry_key_of(s->value)) > 0);
    if (e != NULL)
        return;
    if (!a->has_won && !is_history) {
        if (a->id_digest != 0)
            store_add_id(store, rule, a);
        return;
    }

    /* Step 2: refuse it if memory runs out, or if it cannot fit. */
    e = sequences_reserve(store, key.sequence_id, key.time_ns) ? new_entry(store, a, is_history)
                                                               : NULL;
    enum limit limit = e == NULL ? LIMIT_OUT_OF_MEMORY : find_refusal(store, e, a->is_fetched);

    if (limit != LIMIT_NONE) {
        free(e);
        refuse_addition(store, rule, a, limit);
        return;
    }

    /* Step 3: add it, shorten the subject's history, and evict for the wider limits. */
    a->is_new = true;
    if (a->has_won)
        s->publisher_cid = a->publisher_cid;
    entry_add(store, e, a->has_won);
    if (is_history)
        roll_up(store, e, is_latest);
    store_trim(store, s);
    if (a->id_digest != 0)
        message_id_add(store, a);
    enforce_limits(store, rule, a);
}
