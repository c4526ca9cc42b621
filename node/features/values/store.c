/* Decides which messages a store accepts, and which ones it removes. store.h declares the functions.
 *
 * Four limits apply, from the narrowest to the widest: an end user's share of a rule, the rule, the account, and the
 * node's memory. store_add() normally adds the message, and then evicts old entries until the limits hold again. It
 * refuses a message only if eviction cannot help: see find_refusal(). Maintenance calls store_clean() for expiry,
 * and for evictions that are left over.
 *
 * A constant whose name ends in _PART is a divisor: 8 means an eighth. */
#include "node/features/values/store.h"

#include "node/features/values/dispatch.h"

#include <stdlib.h>

#define TOMBSTONE_BYTES_MAX (UINT64_C(16) << 20) /* about 80,000 tombstones */
#define TOMBSTONE_NS (CLOCK_NS_PER_SEC * 24 * 3600)
/* Deletions may take this part of a full rule or store. Without it, deleted values would return after a partition. With
 * more, anybody could evict all values by deleting subjects that have never had one. */
#define DELETIONS_PART 8
#define TOMBSTONES_PART 16 /* of a full store that its tombstones may take */
#define SLACK_PART 32      /* of the node's memory: see must_evict_now() */
/* New values of known subjects may exceed max_retained_bytes by this part. So may fetched ones, or a new node
 * could not take all that the others have. */
#define REPLACING_PART 8
/* Of the memory for all stores: what an account's new retained topics must leave free, and what ordinary messages can
 * always use. The difference is room for presence, and for known topics to grow. */
#define UNRETAINED_PART 4
#define ORDINARY_PART 8
#define EVICTIONS_MIN 64 /* that one message may cause; large ones may cause more */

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
    store->wall_ns = view.wall_ns;
    store->writer = view.index;
    sequences_follow_clock(store, view.server_id, elapsed_ns);
}

static void count_protected_bytes(struct store *store)
{
    uint64_t bytes = 0;

    for (const struct rule *rule = store->rules; rule != NULL; rule = rule->next)
        bytes += rule->is_retained || rule->is_revocation || rule_has_presence(rule)
                     ? rule->sets[MESSAGES].used.bytes
                     : 0;
    if (bytes != store->protected_bytes)
        store->node->protected_bytes += bytes - atomic_exchange(&store->protected_bytes, bytes);
}

void store_write_end(struct store *store, struct shard *shard)
{
    /* If the store has shrunk, the difference wraps around, and the sums below still come out right. */
    uint64_t growth = store->figures.bytes + store->tombstone_bytes - store->charged_bytes;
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

uint64_t values_excess_bytes(const struct values *node)
{
    uint64_t bytes = node->settings->stored_bytes;

    return bytes - min_of(bytes, values_memory(node, STORE_MEMORY_PART));
}

uint64_t store_exempt_bytes(const struct store *store)
{
    uint64_t max = values_memory(store->node, STORE_MEMORY_PART);

    return store->node->protected_bytes <= max - max / ORDINARY_PART ? store->protected_bytes : 0;
}

/* --- removals --------------------------------------------------------------------------------- */

static struct entry *oldest_of(const struct entry_set *set, enum order order)
{
    return entry_after(set->entries, order, entry_key_behind(0));
}

void store_end(struct store *store, struct entry *e, enum value_end why)
{
    struct subject *s = e->subject;

    if (s->value == e && subject_has_value(s) && !s->rule->is_retained && !s->rule->is_revocation &&
        !s->rule->is_retired)
        dispatch_queue_notice(store, subject_name(s), why,
                              (struct share *)share_find(&s->rule->shares, e->end_user));
    entry_remove(store, e);
}

/* Returns the oldest history message that is not the value, or NULL. */
static struct entry *oldest_in_history(const struct subject *s)
{
    struct entry *e = entry_after(s->history, IN_HISTORY, entry_key_behind(0));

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
static void roll_up(struct store *store, const struct entry *added)
{
    struct subject *s = added->subject;
    const struct entry *next = entry_after(s->history, IN_HISTORY, entry_key_of(added));
    const struct entry *rollup = next != NULL && next->is_rollup ? next : added;
    struct entry_key end = entry_key_of(rollup);
    struct entry *e;

    if (!rollup->is_rollup)
        return;
    while ((e = oldest_in_history(s)) != NULL && entry_key_compare(entry_key_of(e), end) < 0)
        entry_remove(store, e);
}

/* --- limits ----------------------------------------------------------------------------------- */

static struct amount sum_of(struct amount a, struct amount b)
{
    return (struct amount){a.count + b.count, a.bytes + b.bytes};
}

/* Each returns the option that <used> exceeds, or NULL. */
static const char *exceeded_in_account(const struct store *store, struct amount used)
{
    if (used.count > store->max.count)
        return "max_last_values";
    return used.bytes > store->max.bytes ? "max_last_value_bytes" : NULL;
}

static const char *exceeded_in_rule(const struct rule *rule, struct amount used)
{
    if (used.count > rule->max.count)
        return "max_messages";
    if (used.bytes > rule->max.bytes)
        return rule->is_retained ? "max_retained_bytes" : "max_bytes";
    return NULL;
}

static const char share_limit[] = "max_bytes_per_end_user";

static const char *exceeded_in_share(const struct rule *rule, struct amount used)
{
    return used.count > rule->share_max.count || used.bytes > rule->share_max.bytes ? share_limit
                                                                                    : NULL;
}

/* Evicts <e> because of the option <limit>. False if <e> is NULL. The rule remembers the version, so that the node
 * does not fetch the evicted message from other nodes again. */
static bool evict(struct store *store, struct entry *e, const char *limit)
{
    if (e == NULL)
        return false;
    log_ratelimited(LOG_WARN, "last_value.evicted", "account=\"%s\" subject=\"%.*s\" limit=%s",
                    store->name, BYTES_ARG(subject_name(e->subject)), limit);
    if (limit != share_limit && entry_body(e).len > 0)
        e->subject->rule->evicted_ns = max_of(e->subject->rule->evicted_ns, e->version_ns);
    store->figures.evicted++;
    store_end(store, e, VALUE_EVICTED);
    return true;
}

/* Sums up the rules that share an exceeded limit, to choose the entry that is evicted. */
struct candidates {
    bool is_count; /* the limit is a number of messages, to which deletions do not count */
    bool spares_retained;
    uint64_t bytes[ENTRY_SETS];
    struct entry_set largest[ENTRY_SETS]; /* of the sets from which an entry may be evicted */
};

/* Revocations, and values that end with their clients, are never evicted. */
static void add_candidate(struct candidates *c, const struct rule *rule)
{
    bool is_spared =
        rule_has_presence(rule) || rule->is_revocation || (rule->is_retained && c->spares_retained);

    for (int i = 0; i < ENTRY_SETS; i++) {
        struct amount used = rule->sets[i].used;
        struct amount most = c->largest[i].used;
        bool may_go = i == MESSAGES ? !is_spared : !c->is_count;

        c->bytes[i] += used.bytes;
        if (may_go && (c->is_count ? used.count > most.count : used.bytes > most.bytes))
            c->largest[i] = rule->sets[i];
    }
}

/* Returns the oldest entry of the rule that uses most, or NULL. That is a deletion if these exceed their part, or if
 * the rule would otherwise lose its only message. */
static struct entry *choose_victim(const struct candidates *c)
{
    bool has_many =
        c->bytes[DELETIONS] > (c->bytes[MESSAGES] + c->bytes[DELETIONS]) / DELETIONS_PART;

    if (c->largest[DELETIONS].entries != NULL && (has_many || c->largest[MESSAGES].used.count <= 1))
        return oldest_of(&c->largest[DELETIONS], IN_RULE);
    return oldest_of(&c->largest[MESSAGES], IN_RULE);
}

static struct entry *victim_in_store(const struct store *store)
{
    struct candidates all = {.spares_retained = store_exempt_bytes(store) > 0};

    for (const struct rule *rule = store->rules; rule != NULL; rule = rule->next)
        add_candidate(&all, rule);
    return choose_victim(&all);
}

/* These two evict one entry if a limit is exceeded. A full rule for retained messages refuses new ones instead, so it
 * evicts only deletions. */
static bool make_room_in_rule(struct store *store, const struct rule *rule)
{
    struct amount used = rule->sets[MESSAGES].used;
    struct candidates own = {.is_count = used.count > rule->max.count};
    const char *limit;
    struct entry *e;

    used.bytes += rule->sets[DELETIONS].used.bytes;
    limit = exceeded_in_rule(rule, used);
    if (limit == NULL)
        return false;
    add_candidate(&own, rule);
    e = choose_victim(&own);
    return e != NULL && (!rule->is_retained || e->size == 0) && evict(store, e, limit);
}

static bool make_room_in_account(struct store *store)
{
    struct candidates all = {.is_count = store->used.count > store->max.count};
    const char *limit = exceeded_in_account(store, store->used);

    if (limit == NULL)
        return false;
    for (const struct rule *rule = store->rules; rule != NULL; rule = rule->next) {
        if (!rule->is_retained)
            add_candidate(&all, rule);
    }
    return evict(store, choose_victim(&all), limit);
}

bool store_evict_for_memory(struct store *store)
{
    struct entry *e = victim_in_store(store);

    if (store->tombstones == NULL ||
        (e != NULL && store->tombstone_bytes < store->figures.bytes / TOMBSTONES_PART))
        return evict(store, e, "max_memory");
    tombstone_forget(store, tombstone_choose_victim(store));
    return true;
}

/* The home shard evicts from the largest store, for the sake of the node's memory. If publishers outrun it, each store
 * that grows has to evict its own messages. Small stores are spared. */
static bool must_evict_now(const struct store *store)
{
    uint64_t slack = values_memory(store->node, SLACK_PART);
    uint64_t bytes = store->figures.bytes + store->tombstone_bytes;

    return bytes > slack + store_exempt_bytes(store) && bytes >= store->charged_bytes &&
           values_excess_bytes(store->node) > slack;
}

/* Removes one thing for the narrowest limit that is exceeded. False if there is no need, or nothing that may go. */
static bool make_room(struct store *store, const struct rule *rule, uint64_t end_user)
{
    const struct entry_set *share =
        rule_has_presence(rule) ? NULL : share_find(&rule->shares, end_user);

    if (share != NULL && exceeded_in_share(rule, share->used) != NULL)
        return evict(store, oldest_of(share, IN_SHARE), share_limit);
    if (store->tombstone_bytes > TOMBSTONE_BYTES_MAX) {
        tombstone_forget(store, tombstone_choose_victim(store));
        return true;
    }
    return make_room_in_rule(store, rule) || make_room_in_account(store);
}

/* Returns the name of a limit that <e> would exceed even after all possible evictions, or NULL if it may be added.
 *
 * An ordinary message can evict the others, so only its own size counts. Presence values and retained messages are
 * not evicted at these limits, so those that are stored count, too. For example, a full rule with presence
 * refuses a new user, instead of showing another one as offline. */
static const char *find_refusal(const struct store *store, const struct entry *e, bool is_fetched)
{
    const struct rule *rule = e->subject->rule;
    const struct entry *old = e->is_history ? NULL : e->subject->value;
    const struct entry_set *share = share_find(&rule->shares, e->end_user);
    struct amount size = {1, entry_bytes(e) + SUBJECT_BYTES + e->subject->len};
    bool replaces = old != NULL && entry_set_of(old) == entry_set_of(e);
    struct amount growth = replaces ? (struct amount){0, size.bytes - entry_bytes(old)} : size;
    struct amount in_rule = sum_of(entry_set_of(e)->used, growth);
    struct amount in_account = size;
    struct amount in_share = size;
    uint64_t memory = values_memory(store->node, STORE_MEMORY_PART);
    const char *limit;

    /* A value that does not grow always fits, and a retained message can always be deleted. revocations_admit() has
     * decided about a revocation. */
    if (rule->is_revocation || (old != NULL && e->size <= old->size) ||
        (rule->is_retained && e->size == 0))
        return NULL;
    if (size.bytes > memory ||
        (rule_has_presence(rule) && must_evict_now(store) && victim_in_store(store) == NULL))
        return "max_memory";
    if (rule->is_retained) {
        if (replaces || is_fetched)
            in_rule.bytes -= in_rule.bytes / REPLACING_PART;
        else if (in_rule.bytes > memory - memory / UNRETAINED_PART)
            return "max_memory";
        return exceeded_in_rule(rule, in_rule);
    }
    if (!rule_has_presence(rule) || entry_body(e).len == 0) {
        in_rule = size;
    } else {
        in_account = growth;
        if (share != NULL)
            in_share =
                sum_of(share->used, replaces && old->end_user == e->end_user ? growth : size);
    }
    /* In a full account, the message must fit beside the presence values of all rules. */
    if (entry_body(e).len > 0 && exceeded_in_account(store, sum_of(store->used, size)) != NULL) {
        for (const struct rule *r = store->rules; r != NULL; r = r->next)
            in_account =
                !rule_has_presence(r) ? in_account : sum_of(in_account, r->sets[MESSAGES].used);
    }
    limit = e->end_user == 0 ? NULL : exceeded_in_share(rule, in_share);
    limit = limit != NULL ? limit : exceeded_in_rule(rule, in_rule);
    return limit != NULL ? limit : exceeded_in_account(store, in_account);
}

/* Whether something of this age has expired. If not, schedules maintenance for the time when it does. */
static bool has_expired(struct store *store, uint64_t age_ns, uint64_t max_ns)
{
    if (age_ns < max_ns && max_ns != NEVER)
        store_maintain_in(store, max_of(max_ns - age_ns, TICK_NS));
    return age_ns >= max_ns;
}

/* Ends a value at its own expiry. Another node may have missed it, and still have the value before it, which may not
 * expire at all. So a deletion with the same stamp takes its place, if memory allows. */
static void expire_early(struct store *store, struct entry *e)
{
    struct entry *deletion = e->may_have_replaced ? malloc(sizeof *deletion) : NULL;

    if (deletion != NULL) {
        *deletion = (struct entry){.subject = e->subject,
                                   .time_ns = e->time_ns,
                                   .version_ns = e->version_ns,
                                   .created_ns = e->created_ns,
                                   .sequence_id = e->sequence_id};
        store->pinned = e->subject;
    }
    store_end(store, e, VALUE_EXPIRED);
    if (deletion != NULL)
        entry_add(store, deletion, true);
    store->pinned = NULL;
}

bool store_clean(struct store *store)
{
    struct tombstone *tombstone = tombstone_after(store, 0);
    struct entry *next = entry_next_to_expire(store);

    if (next != NULL &&
        has_expired(store, entry_age_ns(next, store->now_ns), entry_expiry_ns(next))) {
        expire_early(store, next);
        return true;
    }
    for (const struct rule *rule = store->rules; rule != NULL; rule = rule->next) {
        for (int i = 0; i < ENTRY_SETS; i++) {
            struct entry *e = oldest_of(&rule->sets[i], IN_RULE);

            if (e != NULL && has_expired(store, entry_age_ns(e, store->now_ns),
                                         i == MESSAGES ? rule->max_age_ns : DELETION_NS)) {
                store_end(store, e, VALUE_EXPIRED);
                return true;
            }
        }
        if (make_room(store, rule, 0))
            return true;
    }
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

    if (s != NULL && store->reviewed != NULL)
        rules_review(store, s);
    rule = s != NULL ? s->rule : rules_find(store, name);
    if (rule == NULL || (rule->is_retained && !is_retained))
        return NULL;
    if (s == NULL)
        store->pinned = subject_add(store, name, rule);
    return rule;
}

/* Compares a version and a body with the value of <s>, which may be NULL. Positive if these win. Bodies break a tie, so
 * that all nodes choose the same value. */
static int compare_with_value(const struct subject *s, uint64_t version_ns, struct bytes body)
{
    const struct entry *value = s == NULL ? NULL : s->value;

    if (value == NULL)
        return 1;
    if (version_ns != value->version_ns)
        return version_ns < value->version_ns ? -1 : 1;
    if (body.len != entry_body(value).len)
        return body.len < entry_body(value).len ? -1 : 1;
    return memcmp(body.data, entry_body(value).data, body.len);
}

static bool asks_for_rollup(struct bytes headers)
{
    struct bytes line;
    struct bytes name;
    struct bytes value;

    if (headers.len == 0 || !headers_mention(headers, ROLLUP_HEADER))
        return false;
    while (headers_take_line(&headers, &line)) {
        if (headers_split(line, &name, &value) && bytes_equal_nocase(name, ROLLUP_HEADER))
            return bytes_equal_str(value, "sub");
    }
    return false;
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
    bool is_bare = body.len == 0 && !is_history;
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
                            .size = (uint32_t)(headers.len + body.len),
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

static const char out_of_memory[] = "out_of_memory";

/* Counts and reports a refused message. If the message would have become the value, the old value is dropped: a new
 * subscriber should get no price rather than an outdated one. The old value stays if it is a presence value, or if
 * only the publisher's own share is full. */
static void refuse_addition(struct store *store, const struct rule *rule, struct addition *a)
{
    struct subject *s = store->pinned;
    struct bytes name = a->message.subject;
    bool ends_value =
        !rule_has_presence(rule) && !rule->is_revocation && a->has_won && a->refusal != share_limit;

    a->is_missing = a->refusal == out_of_memory &&
                    (a->stamp.sequence_id & SEQUENCE_NODE_MASK) != store->sequences.node_id;
    store->figures.refused++;
    log_ratelimited(LOG_WARN, "last_value.refused",
                    "account=\"%s\" subject=\"%.*s\" bytes=%zu reason=%s", store->name,
                    (int)min_of(name.len, 200), name.data, a->message.payload.len, a->refusal);
    if (a->refusal != share_limit && (s != NULL || a->stamp.end_user == 0))
        store_report(store, "Messages were delivered, but not stored. Raise the limit that "
                            "last_value.refused in the log names.");
    if (sequence_is_history(a->stamp.sequence_id) && name.len <= LAST_VALUE_SUBJECT_MAX &&
        !a->is_missing)
        tombstone_add(store, s, a->stamp.sequence_id, a->stamp.time_ns);
    /* Otherwise subscribers would show a value that the store does not have. */
    if (subject_has_value(s) ? ends_value && !rule->is_retained : rule_has_presence(rule))
        dispatch_queue_notice(store, name, VALUE_EVICTED, NULL);
    if (ends_value && s != NULL)
        subject_drop_value(store, s);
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

void store_add(struct store *store, const struct rule *rule, struct addition *a)
{
    struct subject *s = store->pinned;
    struct entry_key key = {a->stamp.time_ns, a->stamp.sequence_id, (uintptr_t)s};
    bool is_history = rule->history_max > 0 && sequence_is_history(key.sequence_id);
    uint64_t evictions = EVICTIONS_MIN + a->message.payload.len / ENTRY_BYTES;
    struct entry *e;
    int order;

    if (rule->is_revocation) {
        a->message.payload = bytes_of_str("revoked");
        a->message.header_len = 0;
    }
    order = compare_with_value(s, a->stamp.version_ns,
                               bytes_after(a->message.payload, a->message.header_len));
    if (s == NULL) {
        a->refusal =
            a->message.subject.len > LAST_VALUE_SUBJECT_MAX ? "subject_too_long" : out_of_memory;
        refuse_addition(store, rule, a);
        return;
    }
    if (sequence_is_history(key.sequence_id) &&
        !is_history) /* a reader may come from a node with other rules */
        tombstone_add(store, s, key.sequence_id, key.time_ns);
    /* The message may be here already. Otherwise the version decides whether it wins, then the body, then the key. */
    e = find_same(s, key);
    a->has_won = e != NULL ? e == s->value
                           : order > 0 || (order == 0 && s->value != NULL &&
                                           entry_key_compare(key, entry_key_of(s->value)) > 0);
    if (e != NULL || (!a->has_won && !is_history))
        return;
    e = sequences_reserve(store, key.sequence_id, key.time_ns) ? new_entry(store, a, is_history)
                                                               : NULL;
    a->refusal = e == NULL ? out_of_memory : find_refusal(store, e, a->is_fetched);
    if (a->refusal != NULL) {
        free(e);
        refuse_addition(store, rule, a);
        return;
    }
    a->is_new = true;
    if (a->has_won)
        s->publisher_cid = a->publisher_cid;
    entry_add(store, e, a->has_won);
    if (is_history)
        roll_up(store, e);
    store_trim(store, s);
    while (evictions-- > 0 && (make_room(store, rule, a->stamp.end_user) ||
                               (must_evict_now(store) && store_evict_for_memory(store))))
        continue;
    store_maintain_in(store, TICK_NS);
}
