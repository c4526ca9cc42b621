#include "node/broker/account/last_values.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/nats/subject.h"
#include "node/broker/account/last_value_store.h"
#include "node/broker/account/subscription.h"

#include <assert.h>
#include <stdlib.h>

#define RULE_MASK 511U
static_assert(LAST_VALUE_RULES_MAX <= RULE_MASK, "an entry has nine bits for its rule");

#define NO_RULE (-1)

/* Two nodes may both be sure of their values, if a server has dropped a message. Then they stop after this many. */
#define DEFENCES_MAX 4

/* The age of a value omits the time that it, or its message, has spent between nodes. */
#define AGE_ERROR_MAX_NS (INT64_C(10) * 1000 * 1000 * 1000)

/* For each entry: its slot in the table, and what malloc() adds. */
#define OVERHEAD_BYTES 40

#define MEMORY_SHARE 2        /* all stores together may have this part of the node's memory */
#define SMALL_MEMORY_SHARE 16 /* a store with less may grow while memory is short */

/* Other shards may be about to evict. So new values are refused only if the stores exceed their memory by this part. */
#define EXCESS_SHARE 16

/* So that a full store still takes new values of its subjects, these may exceed max_retained_bytes by this part. */
#define REPLACING_SHARE 8

#define TRIM_BYTES_MIN (UINT64_C(8) << 20) /* less is not worth returning to the system */

/* A large value may need more room than this makes. Later changes and last_values_tick() evict the rest. */
#define EVICTIONS_A_CHANGE_MAX 64

void stored_write(struct last_value_store *store, uint64_t now_ns)
{
    account_lock_write(&store->lock);
    if ((int64_t)now_ns > store->now_ns)
        store->now_ns = (int64_t)now_ns;
}

void stored_write_end(struct last_value_store *store)
{
    bool needs_room = store->needs_room;

    store->needs_room = false;
    account_lock_write_end(&store->lock);
    if (needs_room) {
        struct last_value_store *largest = store->all->largest;

        stored_write(largest, 0);
        stored_evict_some(largest);
        account_lock_write_end(&largest->lock);
    }
}

int64_t stored_read(struct last_value_store *store, uint64_t now_ns)
{
    account_lock_read(&store->lock);
    return (int64_t)now_ns > store->now_ns ? (int64_t)now_ns : store->now_ns;
}

void stored_read_end(struct last_value_store *store)
{
    account_lock_read_end(&store->lock);
}

/* --- digests --------------------------------------------------------------------------------- */

uint32_t last_value_bucket(struct value_version version, struct bytes subject)
{
    return (value_version_is_guessed(version) ? bytes_digest(subject, 0) : version.time_ns >> 30) %
           LAST_VALUE_BUCKETS;
}

/* Routes to some servers remove the headers, so only bodies are compared. */
static struct bytes body_of(const struct stored_value *v)
{
    return bytes_of(v->text + v->subject_len + v->header_len, v->payload_len - v->header_len);
}

/* Adds the entry to its digest, or takes it out again. */
static void toggle_digest(uint32_t digests[LAST_VALUE_BUCKETS], const struct stored_value *v)
{
    uint64_t seed = value_version_is_guessed(v->version)
                        ? bytes_digest(body_of(v), 0)
                        : v->version.time_ns ^ (uint32_t)v->version.author;

    digests[last_value_bucket(v->version, stored_subject(v))] ^= (uint32_t)bytes_digest(
        bytes_of((const char *)&seed, sizeof seed), bytes_digest(stored_subject(v), 0));
}

/* --- entries --------------------------------------------------------------------------------- */

int stored_compare_age(const void *key, const struct tree_node *node)
{
    return age_key_compare(key, &((const struct stored_value *)node)->key);
}

int stored_compare_subject(const void *key, const struct tree_node *node)
{
    const struct bytes *subject = key;
    const struct stored_value *v =
        (const void *)((const char *)node - offsetof(struct stored_value, by_subject));
    int order = memcmp(subject->data, v->text,
                       subject->len < v->subject_len ? subject->len : v->subject_len);

    return order != 0 ? order : (int)subject->len - (int)v->subject_len;
}

static bool has_subject(const void *item, const void *key)
{
    return bytes_equal(stored_subject(item), *(const struct bytes *)key);
}

struct stored_value *stored_find(const struct last_value_store *store, struct bytes subject)
{
    return table_find(&store->by_hash, bytes_hash(subject), has_subject, &subject);
}

static int find_rule(const struct last_value_store *store, struct bytes subject)
{
    uint32_t count = atomic_load_explicit(&store->rule_count, memory_order_relaxed);

    for (uint32_t i = 0; i < count; i++) {
        if (store->rules[i].is_for_retained ||
            subject_matches(subscription_pattern(store->rules[i].sub), subject))
            return (int)i;
    }
    return NO_RULE;
}

int64_t stored_grace_ns(const struct last_value_store *store, struct bytes subject)
{
    int rule = find_rule(store, subject);

    return rule == NO_RULE ? 0 : store->rules[rule].grace_ns;
}

static int rule_of(const struct last_value_store *store, const struct stored_value *v)
{
    int rule;

    if (!store->is_reviewed)
        return v->rule;
    rule = find_rule(store, stored_subject(v));
    if (rule != NO_RULE && store->rules[rule].is_for_retained && !v->is_retained)
        return NO_RULE;
    return rule != NO_RULE && v->key.change > store->rules[rule].since ? rule : NO_RULE;
}

static uint64_t max_age_of(const struct last_value_store *store, int rule, bool is_deletion)
{
    return (uint64_t)(is_deletion ? LAST_VALUE_DELETION_NS : store->rules[rule].max_age_ns);
}

static uint64_t age_of(const struct stored_value *v, int64_t now_ns)
{
    return (uint64_t)now_ns - (uint64_t)v->key.time_ns;
}

bool stored_is_valid(const struct last_value_store *store, const struct stored_value *v,
                     int64_t now_ns)
{
    int rule = rule_of(store, v);

    return rule != NO_RULE && age_of(v, now_ns) < max_age_of(store, rule, v->payload_len == 0);
}

struct last_value stored_describe(const struct stored_value *v, int64_t now_ns)
{
    return (struct last_value){.subject = stored_subject(v),
                               .payload = bytes_of(v->text + v->subject_len, v->payload_len),
                               .header_len = v->header_len,
                               .age_ns = age_of(v, now_ns),
                               .version = v->version,
                               .is_retained = v->is_retained,
                               .change = v->key.change,
                               .is_merged = v->is_merged};
}

static uint64_t bytes_for(size_t text_len)
{
    return offsetof(struct stored_value, text) + text_len + OVERHEAD_BYTES;
}

static uint64_t bytes_of_entry(const struct stored_value *v)
{
    return bytes_for((size_t)v->subject_len + v->payload_len + v->spare);
}

/* Needs no lock. */
static uint64_t largest_bytes(const struct last_values *all)
{
    return atomic_load(&all->largest)->account->last_value_bytes;
}

static void count_bytes(struct last_value_store *store, uint64_t added, uint64_t removed)
{
    struct last_values *all = store->all;

    store->stats.bytes = store->stats.bytes + added - removed;
    all->bytes += added - removed;
    atomic_store_explicit(&store->account->last_value_bytes, store->stats.bytes,
                          memory_order_relaxed);
    if (store->stats.bytes > largest_bytes(all))
        all->largest = store;
}

static void add_by_age(struct last_value_store *store, struct stored_value *v)
{
    struct retained_entries *retained = &store->retained[v->payload_len == 0];

    if (v->is_retained) {
        retained->count++;
        retained->bytes += bytes_of_entry(v);
    } else if (age_key_compare(&v->key, &retained->skipped) <= 0) {
        retained->skipped = (struct age_key){v->key.time_ns, v->key.change - 1};
    }
    toggle_digest(store->digests, v);
    tree_add(v->payload_len == 0 ? &store->deletions : &store->values, &v->by_age,
             stored_compare_age, &v->key);
    ++*(v->payload_len == 0 ? &store->stats.deletions : &store->stats.values);
}

static void remove_by_age(struct last_value_store *store, const struct stored_value *v)
{
    if (v->is_retained) {
        store->retained[v->payload_len == 0].count--;
        store->retained[v->payload_len == 0].bytes -= bytes_of_entry(v);
    }
    toggle_digest(store->digests, v);
    tree_remove(v->payload_len == 0 ? &store->deletions : &store->values, stored_compare_age,
                &v->key);
    --*(v->payload_len == 0 ? &store->stats.deletions : &store->stats.values);
}

/* Frees an entry that the table no longer has. */
static void free_entry(struct last_value_store *store, struct stored_value *v)
{
    struct bytes subject = stored_subject(v);

    remove_by_age(store, v);
    tree_remove(&store->by_subject, stored_compare_subject, &subject);
    count_bytes(store, 0, bytes_of_entry(v));
    free(v);
}

static void remove_entry(struct last_value_store *store, struct stored_value *v)
{
    stored_note_gone(store, v);
    table_remove(&store->by_hash, bytes_hash(stored_subject(v)), v);
    free_entry(store, v);
}

void stored_end(struct last_value_store *store, struct stored_value *v, enum value_end why)
{
    if (v->payload_len > 0 && !v->is_retained && rule_of(store, v) != NO_RULE)
        stored_add_notice(store, stored_subject(v), why);
    remove_entry(store, v);
}

/* --- limits ---------------------------------------------------------------------------------- */

static uint64_t memory_share(const struct last_values *all, uint64_t share)
{
    uint64_t bytes = atomic_load_explicit(&all->memory_bytes, memory_order_relaxed);

    return bytes == 0 ? UINT64_MAX : bytes / share;
}

/* Returns the option that limits the store now, or NULL if it is within all limits. */
static const char *exceeded_limit(const struct last_value_store *store)
{
    const struct retained_entries *retained = store->retained;

    if (table_count(&store->by_hash) + store->kept_count - retained[0].count - retained[1].count >
        store->count_max)
        return "max_last_values";
    if (store->stats.bytes - retained[0].bytes - retained[1].bytes > store->bytes_max)
        return "max_last_value_bytes";
    return NULL;
}

static bool exceeds_memory(const struct last_values *all)
{
    return all->bytes > memory_share(all, MEMORY_SHARE);
}

/* Returns the oldest deletion, or else the oldest value, or NULL. */
static struct stored_value *oldest_entry(struct last_value_store *store, bool spares_retained)
{
    struct stored_value *v = NULL;

    for (int are_deletions = 1; are_deletions >= 0 && v == NULL; are_deletions--) {
        struct age_key *skipped = &store->retained[are_deletions].skipped;
        struct tree_walk walk;

        tree_walk_begin(&walk, are_deletions ? store->deletions : store->values, stored_compare_age,
                        spares_retained ? skipped : &AGE_KEY_FIRST);
        while ((v = stored_by_age(tree_walk_next(&walk))) != NULL && spares_retained &&
               v->is_retained)
            *skipped = v->key;
    }
    return v;
}

/* Evicts one entry, if the store or the node has too many. False if there was no need, or if a larger store
 * must give way. */
static bool evict_one(struct last_value_store *store)
{
    const char *limit = exceeded_limit(store);
    bool spares_retained = limit != NULL;
    struct stored_value *v;

    if (limit == NULL) {
        if (!exceeds_memory(store->all))
            return false;
        limit = "max_memory";
        store->needs_room =
            store->deletions == NULL && largest_bytes(store->all) > store->stats.bytes;
        if (store->needs_room)
            return false;
    }
    if (history_evict(store)) {
        log_ratelimited(LOG_WARN, "last_value.history_evicted", "account=\"%s\" limit=%s",
                        store->account->name, limit);
        store->stats.evicted++;
        return true;
    }
    v = oldest_entry(store, spares_retained);
    if (v == NULL)
        return false;
    log_ratelimited(LOG_WARN, "last_value.evicted", "account=\"%s\" subject=\"%.*s\" limit=%s",
                    store->account->name, (int)v->subject_len, v->text, limit);
    store->stats.evicted++;
    stored_end(store, v, VALUE_EVICTED);
    return true;
}

/* False if there was no need. */
static bool evict_some(struct last_value_store *store)
{
    int count = 0;

    while (count < EVICTIONS_A_CHANGE_MAX && evict_one(store))
        count++;
    return count > 0;
}

/* Returns why the store cannot take an entry of <bytes> in place of <old>, which may be NULL. NULL: it can. */
static const char *why_no_room(const struct last_value_store *store, const struct stored_value *old,
                               uint64_t bytes, bool is_retained)
{
    const struct last_values *all = store->all;

    if (old != NULL && bytes <= bytes_of_entry(old))
        return NULL;
    if (bytes > store->bytes_max && !is_retained)
        return "max_last_value_bytes";
    if (bytes > memory_share(all, MEMORY_SHARE) ||
        (atomic_load_explicit(&all->is_memory_short, memory_order_relaxed) &&
         store->stats.bytes + bytes > memory_share(all, SMALL_MEMORY_SHARE)) ||
        (all->bytes / (EXCESS_SHARE + 1) > memory_share(all, MEMORY_SHARE) / EXCESS_SHARE &&
         store->stats.bytes + bytes > largest_bytes(all) / 2))
        return "max_memory";
    /* Eviction may not have caught up with an earlier change. */
    return is_retained ? NULL : exceeded_limit(store);
}

const struct store_rule *stored_rule_for(const struct last_value_store *store, struct bytes subject)
{
    int rule = find_rule(store, subject);

    return rule == NO_RULE ? NULL : &store->rules[rule];
}

bool stored_has_room(const struct last_value_store *store, uint64_t bytes)
{
    return why_no_room(store, NULL, bytes, false) == NULL;
}

void stored_count_bytes(struct last_value_store *store, uint64_t added, uint64_t removed)
{
    count_bytes(store, added, removed);
}

void stored_evict_some(struct last_value_store *store)
{
    evict_some(store);
}

/* --- changes --------------------------------------------------------------------------------- */

/* One call of last_values_put() or last_values_merge(). */
struct change {
    const struct last_value *value;
    struct stored_value *old; /* NULL: the subject has no entry */
    struct age_key key;
    struct value_version version;
    uint64_t put_number;
    bool is_merged;
    bool is_since_reload;
    int rule;
};

static bool fits_into(const struct stored_value *v, size_t payload_len)
{
    size_t room = (size_t)v->payload_len + v->spare;

    return payload_len <= room && room - payload_len <= 32 + room / 4 &&
           room - payload_len <= UINT16_MAX;
}

/* Returns a new entry in place of the old one, with room for the payload. It is not yet in the order of age. Returns
 * NULL and sets *why if there is no room; nothing has changed then. */
static struct stored_value *allocate_entry(struct last_value_store *store, const struct change *c,
                                           size_t payload_len, const char **why)
{
    struct bytes subject = c->value->subject;
    /* A value that has grown will probably grow again. */
    bool has_grown = c->old != NULL && c->old->payload_len > 0 && payload_len > c->old->payload_len;
    size_t spare = !has_grown                         ? 0
                   : payload_len / 8 < UINT16_MAX - 8 ? payload_len / 8 + 8
                                                      : UINT16_MAX;
    size_t text_len = subject.len + payload_len + spare;
    size_t size = offsetof(struct stored_value, text) + text_len;
    struct stored_value *v;

    *why = subject.len > LAST_VALUE_SUBJECT_MAX
               ? "subject_too_long"
               : why_no_room(store, c->old, bytes_for(text_len),
                             store->rules[c->rule].is_for_retained);
    if (*why != NULL)
        return NULL;
    v = malloc(size < sizeof *v ? sizeof *v : size);
    if (v == NULL || (c->old == NULL && !table_add(&store->by_hash, bytes_hash(subject), v))) {
        free(v);
        *why = "out_of_memory";
        return NULL;
    }
    *v = (struct stored_value){.first_change = c->key.change,
                               .payload_len = (uint32_t)payload_len,
                               .subject_len = (uint16_t)subject.len,
                               .spare = (uint16_t)spare};
    memcpy(v->text, subject.data, subject.len);
    if (c->old != NULL) {
        v->first_change = c->old->first_change;
        table_replace(&store->by_hash, bytes_hash(subject), c->old, v);
        free_entry(store, c->old);
    }
    tree_add(&store->by_subject, &v->by_subject, stored_compare_subject, &subject);
    count_bytes(store, bytes_of_entry(v), 0);
    return v;
}

static void refuse_change(struct last_value_store *store, const struct change *c, const char *why)
{
    struct bytes subject = c->value->subject;

    if (c->old != NULL && last_value_is_deletion(c->value))
        remove_entry(store, c->old);
    else if (c->old != NULL)
        stored_end(store, c->old, VALUE_EVICTED);
    store->stats.refused++;
    log_ratelimited(LOG_WARN, "last_value.refused",
                    "account=\"%s\" subject=\"%.*s\" bytes=%zu reason=%s", store->account->name,
                    (int)(subject.len < 200 ? subject.len : 200), subject.data,
                    c->value->payload.len, why);
}

/* Returns the option that keeps a retained value or its deletion out, or NULL. */
static const char *why_not_retained(const struct last_value_store *store, const struct change *c,
                                    size_t payload_len)
{
    const struct retained_entries *retained = &store->retained[payload_len == 0];
    const struct stored_value *old = c->old;
    uint64_t bytes = retained->bytes + bytes_for(c->value->subject.len + payload_len);

    if (old != NULL && old->is_retained && (old->payload_len == 0) == (payload_len == 0)) {
        if (payload_len <= (size_t)old->payload_len + old->spare)
            return NULL;
        bytes -= bytes_of_entry(old);
        bytes -= bytes / REPLACING_SHARE;
    } else if (retained->count >= store->retained_count_max) {
        return "max_retained";
    }
    return bytes > store->retained_bytes_max ? "max_retained_bytes" : NULL;
}

/* False if the subject has no entry afterwards. */
static bool apply_change(struct last_value_store *store, const struct change *c)
{
    size_t payload_len = last_value_is_deletion(c->value) ? 0 : c->value->payload.len;
    struct stored_value *v = c->old;
    bool is_retained = store->rules[c->rule].is_for_retained;
    const char *why = is_retained ? why_not_retained(store, c, payload_len) : NULL;

    if (v != NULL && v->version.author != c->version.author)
        stored_note_gone(store, v);
    if (why == NULL && v != NULL && fits_into(v, payload_len)) {
        remove_by_age(store, v);
        v->spare = (uint16_t)((size_t)v->payload_len + v->spare - payload_len);
        v->payload_len = (uint32_t)payload_len;
    } else if (why != NULL || (v = allocate_entry(store, c, payload_len, &why)) == NULL) {
        refuse_change(store, c, why);
        evict_some(store);
        return false;
    }
    v->key = c->key;
    v->put_number = c->put_number;
    v->version = c->version;
    v->is_merged = false; /* if it is evicted at once, nobody gets it in place of its message */
    v->is_live = !c->is_merged;
    v->defences = 0;
    v->rule = (unsigned)c->rule & RULE_MASK;
    v->is_retained = is_retained;
    v->is_since_reload = c->is_since_reload;
    v->header_len = payload_len == 0 ? 0 : c->value->header_len;
    if (payload_len > 0)
        memcpy(v->text + v->subject_len, c->value->payload.data, payload_len);
    add_by_age(store, v);
    if (evict_some(store) && stored_find(store, c->value->subject) == NULL)
        return false;
    v->is_merged = c->is_merged;
    return true;
}

/* False if the option does not name the subject. */
static bool begin_change(const struct last_value_store *store, struct change *c)
{
    c->old = stored_find(store, c->value->subject);
    c->rule =
        c->old != NULL && !store->is_reviewed ? c->old->rule : find_rule(store, c->value->subject);
    return c->rule != NO_RULE;
}

/* Returns the entry that a new value has to beat, or NULL. */
static struct stored_value *rival_of(const struct last_value_store *store, const struct change *c,
                                     uint64_t wall_ns)
{
    return c->old != NULL && stored_is_valid(store, c->old, store->now_ns) &&
                   c->old->version.time_ns <= wall_ns + VALUE_VERSION_AHEAD_MAX_NS
               ? c->old
               : NULL;
}

/* Whether the subject may have had messages before a reload that the store has forgotten, or has never seen. */
static bool is_since_reload(const struct last_value_store *store, const struct stored_value *rival)
{
    return rival != NULL ? rival->is_since_reload : store->reloaded_number != 0;
}

static bool put(struct last_value_store *store, struct change *c, struct last_value_change *change)
{
    const struct stored_value *rival = rival_of(store, c, change->wall_ns);

    if (rival != NULL && change->raise > 0 &&
        change->version.time_ns < rival->version.time_ns + change->raise)
        change->version.time_ns = rival->version.time_ns + change->raise;
    change->was_overtaken =
        change->may_be_late && stored_has_overtaken(store, c->old, c->value, change->wall_ns);
    if (change->was_overtaken ||
        (rival != NULL && !value_version_is_higher(change->version, rival->version)))
        return true;
    c->version = change->version;
    c->is_since_reload = is_since_reload(store, rival);
    return apply_change(store, c) || last_value_is_deletion(c->value);
}

bool last_values_put(struct account *account, const struct last_value *value,
                     struct last_value_change *change)
{
    struct last_values *all = account->all_last_values;
    struct last_value_store *store = atomic_load(&account->last_values);
    struct change c = {.value = value};
    bool is_stored = false;

    change->version = value->version;
    change->was_overtaken = false;
    change->ends_with_client = false;
    if (store == NULL) {
        change->number = ++all->number;
        return false;
    }
    stored_write(store, change->now_ns);
    change->number = c.put_number = ++all->number;
    c.key = (struct age_key){store->now_ns, change->number};
    if (begin_change(store, &c)) {
        is_stored =
            (value->is_retained || !store->rules[c.rule].is_for_retained) && put(store, &c, change);
        change->ends_with_client = store->rules[c.rule].grace_ns > 0;
    } else if (c.old != NULL) {
        remove_entry(store, c.old);
    }
    if (change->ends_with_client)
        stored_note_publisher(store, value->subject, change->cid);
    stored_write_end(store);
    return is_stored;
}

/* A message that reaches a node late gets a guessed version that is too high. False if <v> is not certain to be the
 * later one. */
static bool defend(struct last_value_store *store, struct stored_value *v,
                   struct value_version offered, uint64_t connected_ns)
{
    if (v->version.author != offered.author || !v->is_live || v->defences == DEFENCES_MAX ||
        (uint64_t)v->key.time_ns < connected_ns)
        return false;
    remove_by_age(store, v);
    v->version.time_ns = offered.time_ns + 1;
    v->key.change = ++store->all->number;
    v->is_merged = true;
    v->defences++;
    add_by_age(store, v);
    return true;
}

/* Two nodes can guess the same version for different messages. They must still agree. */
static bool wins_tie(const struct last_value *value, const struct stored_value *rival)
{
    return value_version_is_guessed(value->version) &&
           !value_version_is_higher(rival->version, value->version) &&
           bytes_digest(bytes_after(value->payload, value->header_len), 0) >
               bytes_digest(body_of(rival), 0);
}

static enum last_value_merge merge(struct last_value_store *store, const struct last_value *value,
                                   struct last_value_change *change)
{
    struct change c = {.value = value, .version = value->version, .is_merged = true};
    bool is_guessed = value_version_is_guessed(value->version);
    struct stored_value *rival;
    bool needs_holder;
    bool is_news;

    if (!begin_change(store, &c) ||
        value->age_ns >= max_age_of(store, c.rule, last_value_is_deletion(value)))
        return LAST_VALUE_IGNORED;
    needs_holder = store->rules[c.rule].grace_ns > 0 && !last_value_is_deletion(value);
    if (needs_holder && !stored_is_held(store, value->subject))
        return LAST_VALUE_IGNORED;
    c.key.time_ns = (int64_t)change->now_ns - (int64_t)value->age_ns;
    rival = rival_of(store, &c, change->wall_ns);
    is_news = rival == NULL
                  ? !last_value_is_deletion(value)
                  : !bytes_equal(body_of(rival), bytes_after(value->payload, value->header_len));
    if (rival != NULL &&
        ((!value_version_is_higher(value->version, rival->version) && !wins_tie(value, rival)) ||
         (is_guessed && !is_news)))
        return LAST_VALUE_KEPT;
    if (rival != NULL && is_guessed && defend(store, rival, value->version, change->connected_ns))
        return LAST_VALUE_DEFENDED;
    is_news = is_news && !is_guessed;
    change->number = c.key.change = ++store->all->number;
    c.put_number = is_news ? c.key.change : c.old == NULL ? 0 : c.old->put_number;
    c.is_since_reload = is_since_reload(store, rival);
    if (c.is_since_reload && !needs_holder &&
        (store->has_new_patterns || c.key.time_ns <= store->reloaded_ns + AGE_ERROR_MAX_NS))
        change->number |= LAST_VALUE_BEFORE_RELOAD;
    if (c.old != NULL && c.key.time_ns < c.old->key.time_ns)
        c.key.time_ns = c.old->key.time_ns;
    if (c.key.time_ns > store->merged_ns)
        store->merged_ns = c.key.time_ns;
    if (!apply_change(store, &c))
        return LAST_VALUE_FAILED;
    return is_news ? LAST_VALUE_NEWS : LAST_VALUE_MERGED;
}

enum last_value_merge last_values_merge(struct account *account, const struct last_value *value,
                                        struct last_value_change *change)
{
    struct last_value_store *store = atomic_load(&account->last_values);
    enum last_value_merge result;

    if (store == NULL)
        return LAST_VALUE_IGNORED;
    stored_write(store, change->now_ns);
    result = merge(store, value, change);
    stored_write_end(store);
    return result;
}

/* --- work without traffic -------------------------------------------------------------------- */

/* One call of last_values_tick(). */
struct tick {
    last_values_is_over_fn *ask;
    void *arg;
    bool is_over;
};

static void count_operation(struct tick *tick)
{
    tick->is_over = tick->ask(tick->arg);
}

static void set_rule(struct last_value_store *store, struct stored_value *v, int rule)
{
    v->rule = (unsigned)rule & RULE_MASK;
    if (v->is_retained && !store->rules[rule].is_for_retained) {
        remove_by_age(store, v);
        v->is_retained = false;
        add_by_age(store, v);
    }
}

/* Gives entries their new rules after a reload, and frees those without one. */
static void review_entries(struct last_value_store *store, struct tick *tick)
{
    while (store->is_reviewed && !tick->is_over) {
        struct bytes after = bytes_of(store->reviewed.text, store->reviewed.len);
        struct stored_value *v =
            stored_by_subject(tree_after(store->by_subject, stored_compare_subject, &after));
        int rule;

        if (v == NULL) {
            store->is_reviewed = false;
            return;
        }
        subject_key_set(&store->reviewed, stored_subject(v));
        rule = rule_of(store, v);
        if (rule == NO_RULE)
            remove_entry(store, v);
        else
            set_rule(store, v, rule);
        if (rule != NO_RULE && store->rules[rule].grace_ns > 0)
            stored_note_publisher(store, bytes_of(store->reviewed.text, store->reviewed.len), 0);
        count_operation(tick);
    }
}

/* Looks once at each entry that has reached <max_age_ns>, and frees it unless it has a longer limit. */
static void expire_entries(struct last_value_store *store, struct tree_node *const *root,
                           struct age_key *swept, int64_t max_age_ns, struct tick *tick)
{
    while (!tick->is_over && !stored_has_many_notices(store)) {
        struct stored_value *v = stored_by_age(tree_after(*root, stored_compare_age, swept));

        if (v == NULL || age_of(v, store->now_ns) < (uint64_t)max_age_ns)
            return;
        *swept = v->key;
        if (!stored_is_valid(store, v, store->now_ns))
            stored_end(store, v, VALUE_EXPIRED);
        count_operation(tick);
    }
}

static void tick_store(struct last_value_store *store, struct tick *tick)
{
    struct age_key first = AGE_KEY_FIRST;

    review_entries(store, tick);
    while (store->history != NULL && history_tick(store) && !tick->is_over)
        count_operation(tick);
    expire_entries(store, &store->deletions, &first, LAST_VALUE_DELETION_NS, tick);
    for (uint32_t i = 0; i < atomic_load(&store->rule_count); i++) {
        struct store_rule *rule = &store->rules[i];

        if (rule->sweeps)
            expire_entries(store, &store->values, &rule->swept, rule->max_age_ns, tick);
    }
    while (!tick->is_over && exceeded_limit(store) != NULL && evict_one(store))
        count_operation(tick);
}

/* Freed entries stay resident, and count as used memory. While that is short, entries that were replaced may be the
 * reason. */
static void ask_for_trim(struct last_values *all)
{
    if (all->bytes > all->peak_bytes)
        all->peak_bytes = all->bytes;
    if (all->peak_bytes < TRIM_BYTES_MIN ||
        (all->bytes > all->peak_bytes / 2 && !atomic_load(&all->is_memory_short)))
        return;
    all->peak_bytes = all->bytes;
    atomic_store(&all->wants_trim, true);
}

void last_values_tick(struct last_values *all, uint64_t now_ns, last_values_is_over_fn *is_over,
                      void *arg)
{
    struct tick tick = {.ask = is_over, .arg = arg};

    ask_for_trim(all);
    for (struct last_value_store *store = all->first; store != NULL; store = store->next) {
        if (store->account->last_value_bytes > largest_bytes(all))
            all->largest = store;
    }
    if (exceeds_memory(all)) {
        struct last_value_store *largest = all->largest;

        stored_write(largest, now_ns);
        while (!tick.is_over && exceeds_memory(all) && evict_one(largest))
            count_operation(&tick);
        stored_write_end(largest);
    }
    if (all->ticked == NULL) {
        all->ticked = all->first;
        all->has_backlog = false;
    }
    /* Each store gets at most one step in a round, so that none has to wait for the backlog of another. */
    while (all->ticked != NULL && !tick.is_over) {
        stored_write(all->ticked, now_ns);
        tick_store(all->ticked, &tick);
        stored_write_end(all->ticked);
        all->has_backlog |= tick.is_over;
        count_operation(&tick);
        all->ticked = all->ticked->next;
    }
    atomic_store(&all->due_ns,
                 now_ns + (all->has_backlog || tick.is_over ? CLOCK_NS_A_MS : CLOCK_NS_A_SECOND));
}

/* --- checks ---------------------------------------------------------------------------------- */

/* Returns the bytes of the entries. */
static uint64_t check_by_age(const struct last_value_store *store, bool are_deletions)
{
    struct age_key before = AGE_KEY_FIRST;
    const struct stored_value *v;
    struct tree_walk walk;
    uint64_t bytes = 0;
    uint64_t count = 0;
    uint64_t retained_bytes = 0;

    tree_walk_begin(&walk, are_deletions ? store->deletions : store->values, stored_compare_age,
                    &before);
    for (; (v = stored_by_age(tree_walk_next(&walk))) != NULL; count++) {
        assert(age_key_compare(&before, &v->key) < 0 && v->key.time_ns <= store->now_ns);
        assert((v->payload_len == 0) == are_deletions);
        assert(stored_find(store, stored_subject(v)) == v);
        assert(store->is_reviewed || v->rule == find_rule(store, stored_subject(v)));
        before = v->key;
        bytes += bytes_of_entry(v);
        retained_bytes += v->is_retained ? bytes_of_entry(v) : 0;
    }
    assert(retained_bytes == store->retained[are_deletions].bytes);
    assert(count == (are_deletions ? store->stats.deletions : store->stats.values));
    return bytes;
}

void last_values_check(const struct account *account)
{
    const struct last_value_store *store = atomic_load(&account->last_values);
    struct bytes before = bytes_of("", 0);
    uint32_t digests[LAST_VALUE_BUCKETS] = {0};
    struct tree_node *node;
    struct tree_walk walk;
    uint64_t count = 0;

    if (store == NULL)
        return;
    assert(check_by_age(store, false) + check_by_age(store, true) + store->kept_bytes ==
           store->stats.bytes);
    tree_walk_begin(&walk, store->by_subject, stored_compare_subject, &before);
    for (; (node = tree_walk_next(&walk)) != NULL; count++) {
        assert(stored_compare_subject(&before, node) < 0);
        before = stored_subject(stored_by_subject(node));
        toggle_digest(digests, stored_by_subject(node));
    }
    assert(count == table_count(&store->by_hash));
    assert(count == store->stats.values + store->stats.deletions);
    assert(memcmp(digests, store->digests, sizeof digests) == 0);
}
