/* The data structures of a store: keeps subjects, entries and tombstones in their trees, and keeps the sums of their
 * sizes right. store.h declares the functions. store.c decides what is added and removed.
 *
 * An entry is in up to three trees, with one node for each (enum order). The nodes are an array at the start of the
 * entry, so `node - order` is the address of the entry. */
#include "lib/base/text.h"
#include "node/features/values/store.h"

#include <stdlib.h>

#define TOMBSTONE_BYTES (80 + SUBJECT_BYTES)
/* Covers the age of an idle reader's id, and the time that a browser needs to leave a silent node. */
#define RECENT_NS (120 * CLOCK_NS_PER_SEC)

/* --- orders ----------------------------------------------------------------------------------- */

struct tree_key {
    struct entry_key key;
    enum order order;
};

static int compare_entry(const void *key, const struct tree_node *node)
{
    const struct tree_key *k = key;

    return entry_key_compare(k->key, entry_key_of((const struct entry *)(node - k->order)));
}

struct entry *entry_after(struct tree_node *root, enum order order, struct entry_key key)
{
    struct tree_node *node = tree_after(root, compare_entry, &(struct tree_key){key, order});

    return node == NULL ? NULL : (struct entry *)(node - order);
}

struct entry *entry_before(struct tree_node *root, enum order order, struct entry_key key)
{
    struct tree_node *node = tree_before(root, compare_entry, &(struct tree_key){key, order});

    return node == NULL ? NULL : (struct entry *)(node - order);
}

struct entry *entry_first(struct tree_node *root, enum order order)
{
    struct tree_node *node = tree_first(root);

    return node == nullptr ? nullptr : (struct entry *)(node - order);
}

/* Adds <e> to a tree if <sign> is 1, and removes it if that is -1. Most entries come as the newest and go as the
 * oldest, which needs no comparisons. */
static void link_entry(const struct store *store, struct tree_node **root, enum order order,
                       struct entry *e, int sign)
{
    struct tree_key key = {entry_key_of(e), order};

    if (sign > 0 && e->time_ns > store->latest_entry_ns)
        tree_append(root, &e->nodes[order]);
    else if (sign > 0)
        tree_add(root, &e->nodes[order], compare_entry, &key);
    else if (!tree_remove_if_first(root, &e->nodes[order]))
        tree_remove(root, compare_entry, &key);
}

/* Returns when <e> expires, on the monotonic clock. It is signed, because a fetched entry can be older than that
 * clock. */
static int64_t end_of_entry(const struct entry *e)
{
    return (int64_t)(e->created_ns + entry_expiry_ns(e));
}

/* The key is an entry, or NULL for the place before all. */
static int compare_ends(const void *key, const struct tree_node *node)
{
    const struct entry *e = (const struct entry *)(node - IN_HISTORY);

    if (key == NULL || end_of_entry(key) < end_of_entry(e))
        return -1;
    return end_of_entry(key) > end_of_entry(e)
               ? 1
               : entry_key_compare(entry_key_of(key), entry_key_of(e));
}

struct entry *entry_next_to_expire(const struct store *store)
{
    struct tree_node *node = tree_after(store->expiring, compare_ends, NULL);

    return node == NULL ? NULL : (struct entry *)(node - IN_HISTORY);
}

/* The ids of a subject are a doubly linked list. They are in no history, so the list uses that node: <left> is the
 * previous entry, and <right> the next. */
static struct entry *next_id(const struct entry *e)
{
    return (struct entry *)e->nodes[IN_HISTORY].right;
}

static void link_id(struct entry *e)
{
    struct entry *next = e->subject->ids;

    e->nodes[IN_HISTORY] = (struct tree_node){.right = (struct tree_node *)next};
    if (next != nullptr)
        next->nodes[IN_HISTORY].left = e->nodes;
    e->subject->ids = e;
}

static void unlink_id(const struct entry *e)
{
    struct entry *previous = (struct entry *)e->nodes[IN_HISTORY].left;

    if (previous != nullptr)
        previous->nodes[IN_HISTORY].right = e->nodes[IN_HISTORY].right;
    else
        e->subject->ids = next_id(e);
    if (next_id(e) != nullptr)
        next_id(e)->nodes[IN_HISTORY].left = e->nodes[IN_HISTORY].left;
}

const struct entry *subject_entry_to_beat(const struct subject *s)
{
    if (s == nullptr)
        return nullptr;
    return s->value != nullptr ? s->value
                               : entry_before(s->history, IN_HISTORY, entry_key_behind(NEVER));
}

/* --- subjects --------------------------------------------------------------------------------- */

static int subject_compare(const void *name, const struct tree_node *node)
{
    return text_compare(*(const struct bytes *)name, subject_name((const struct subject *)node));
}

static bool has_name(const void *item, const void *name)
{
    return bytes_equal(subject_name(item), *(const struct bytes *)name);
}

struct subject *subject_find(const struct store *store, struct bytes name)
{
    return table_find(&store->by_name, bytes_hash(name), has_name, &name);
}

struct subject *subject_next(const struct store *store, struct subject_key *key)
{
    struct bytes name = bytes_of(key->text, key->len);
    struct subject *s = (struct subject *)tree_after(store->subjects, subject_compare, &name);

    if (s != NULL) {
        key->len = s->len;
        memcpy(key->text, s->name, s->len);
    }
    return s;
}

/* Lets tree_after() find the name itself, too. */
static int compare_from(const void *name, const struct tree_node *node)
{
    return subject_compare(name, node) > 0 ? 1 : -1;
}

/* Keeps <len> bytes of a key, and appends as much of <end> as fits. */
static void set_key_end(struct subject_key *key, size_t len, struct bytes end)
{
    key->len = min_of(len + end.len, sizeof key->text);
    memcpy(key->text + len, end.data, key->len - len);
}

/* For example, with the pattern "room.*.topic":
 *
 *     after "room.7.ann"   the search goes on at "room.7.topic", the only name in this room that can match
 *     after "room.7.zoe"   it goes on at "room.7/", which sorts after all names in this room */
struct subject *subject_seek(const struct store *store, struct bytes pattern,
                             struct subject_key *from)
{
    struct bytes prefix = subject_literal_prefix(pattern);
    struct bytes rest = from->len == 0 ? prefix : bytes_of(from->text, from->len);
    struct subject *s = (struct subject *)tree_after(store->subjects, compare_from, &rest);

    from->len = 0;
    if (s == NULL || !bytes_start_with(subject_name(s), prefix))
        return NULL;
    set_key_end(from, 0, subject_name(s));
    from->text[from->len++] = '\0';
    /* Each round takes the literal part of the pattern, with its last dot, and then a wildcard. */
    for (rest = subject_name(s); rest.len > 0; bytes_take_until(&rest, '.')) {
        struct bytes literal = subject_literal_prefix(pattern);
        int order = memcmp(rest.data, literal.data, min_of(rest.len, literal.len));
        size_t at = s->len - rest.len;

        if (order < 0 || (order == 0 && rest.len < literal.len)) {
            set_key_end(from, at, literal);
            break;
        }
        if (order > 0 || literal.len == pattern.len) {
            set_key_end(from, at - 1, bytes_of_str("/")); /* the byte after '.' */
            break;
        }
        rest = bytes_after(rest, literal.len);
        pattern = bytes_after(pattern, literal.len);
        if (subject_is_tail(bytes_take_until(&pattern, '.')))
            break;
    }
    return s;
}

struct subject *subject_add(struct store *store, struct bytes name, struct rule *rule)
{
    struct subject *s = name.len > LAST_VALUE_SUBJECT_MAX ? NULL : calloc(1, sizeof *s + name.len);

    if (s == NULL || !table_add(&store->by_name, bytes_hash(name), s)) {
        free(s);
        return NULL;
    }
    s->rule = rule;
    s->len = (uint16_t)name.len;
    memcpy(s->name, name.data, name.len);
    tree_add(&store->subjects, &s->node, subject_compare, &name);
    if (store->tenant_rules_digest != 0)
        shares_join_tenant(store, s);
    return s;
}

void subject_release(struct store *store, struct subject *s)
{
    struct bytes name = subject_name(s);

    if (s == store->pinned || s->value != NULL || s->history != NULL || s->tombstones != NULL ||
        s->held != NULL || s->ids != nullptr)
        return;
    table_remove(&store->by_name, bytes_hash(name), s);
    tree_remove(&store->subjects, subject_compare, &name);
    shares_leave_tenant(store, s);
    free(s);
}

/* --- sets ------------------------------------------------------------------------------------- */

static void add_amount(struct amount *sum, uint64_t count, uint64_t bytes)
{
    sum->count += count;
    sum->bytes += bytes;
}

/* Adds <e> to all sums if <sign> is 1, and takes it back if that is -1. */
static void count_entry(struct store *store, const struct entry *e, int sign)
{
    struct rule *rule = e->subject->rule;
    struct entry_set *share = e->end_user == 0 ? nullptr : share_find(&rule->shares, e->end_user);
    uint64_t one = (uint64_t)(int64_t)sign;
    uint64_t bytes = one * entry_bytes(e);

    add_amount(&entry_set_of(e)->used, one, bytes);
    if (share != NULL)
        add_amount(&share->used, e->is_id ? 0 : one, bytes);
    if (e->subject->tenant_share != nullptr)
        shares_count_entry(store, e, sign);
    if (!rule->is_retained && !rule->is_revocation)
        add_amount(&store->used, entry_set_of(e) == &rule->sets[MESSAGES] ? one : 0, bytes);
    store->figures.bytes += bytes;
    rule->history_count += e->is_history ? one : 0;
    store->figures.history += e->is_history ? one : 0;
    if (e->subject->value != e)
        return;
    *(entry_body(e).len > 0 ? &store->figures.values : &store->figures.deletions) += one;
    if (store->counters != nullptr)
        count_note_value(store, e->subject, sign);
}

/* Adds <e> to the sums and trees of its rule and its shares if <sign> is 1, and removes it if that is -1. */
static void index_entry(struct store *store, struct entry *e, int sign)
{
    struct rule *rule = e->subject->rule;
    struct entry_set *share = e->end_user == 0 ? nullptr : share_get(&rule->shares, e->end_user);

    if (share == NULL)
        e->end_user = 0;
    count_entry(store, e, sign);
    link_entry(store, &entry_set_of(e)->entries, IN_RULE, e, sign);
    if (e->subject->tenant_share != nullptr)
        shares_link_entry(store, e, sign);
    if (share == NULL)
        return;
    link_entry(store, &share->entries, IN_SHARE, e, sign);
    share_release(&rule->shares, share);
}

static void index_subject(struct store *store, struct subject *s, int sign)
{
    for (struct entry *e = entry_first(s->history, IN_HISTORY); e != NULL;
         e = entry_after(s->history, IN_HISTORY, entry_key_of(e)))
        index_entry(store, e, sign);
    if (s->value != NULL && !s->value->is_history)
        index_entry(store, s->value, sign);
    for (struct entry *e = s->ids; e != nullptr; e = next_id(e))
        index_entry(store, e, sign);
}

void subject_move(struct store *store, struct subject *s, struct rule *rule)
{
    index_subject(store, s, -1);
    shares_leave_tenant(store, s);
    s->rule = rule;
    shares_join_tenant(store, s);
    index_subject(store, s, 1);
}

/* --- entries ---------------------------------------------------------------------------------- */

void subject_drop_value(struct store *store, struct subject *s)
{
    struct entry *value = s->value;

    if (value != NULL && value->is_history) {
        count_entry(store, value, -1);
        s->value = NULL;
        count_entry(store, value, 1);
    } else if (value != NULL) {
        entry_remove(store, value);
    }
}

void entry_add(struct store *store, struct entry *e, bool is_value)
{
    struct subject *s = e->subject;

    if (is_value) {
        subject_drop_value(store, s);
        s->value = e;
    }
    index_entry(store, e, 1);
    if (e->is_history) {
        link_entry(store, &s->history, IN_HISTORY, e, 1);
        s->history_count++;
    } else if (e->is_id) {
        link_id(e);
    } else if (e->expiry_s > 0) {
        tree_add(&store->expiring, &e->nodes[IN_HISTORY], compare_ends, e);
    }
    store->latest_entry_ns = max_of(store->latest_entry_ns, e->time_ns);
}

void entry_detach(struct store *store, struct entry *e)
{
    struct subject *s = e->subject;

    index_entry(store, e, -1);
    if (s->value == e)
        s->value = NULL;
    if (e->is_history) {
        link_entry(store, &s->history, IN_HISTORY, e, -1);
        s->history_count--;
        tombstone_add(store, s, e->sequence_id, e->time_ns);
    } else if (e->is_id) {
        unlink_id(e);
        message_id_forget(store, e);
    } else if (e->expiry_s > 0) {
        tree_remove(&store->expiring, compare_ends, e);
    }
}

void entry_remove(struct store *store, struct entry *e)
{
    struct subject *s = e->subject;

    entry_detach(store, e);
    free(e);
    subject_release(store, s);
}

void entries_free(struct store *store)
{
    struct subject *s;
    struct entry *e;

    /* The trees of the tenants can only be emptied while all entries exist. */
    for (uint32_t at = 0;
         table_count(&store->tenants) > 0 && (s = table_next(&store->by_name, &at)) != nullptr;) {
        index_subject(store, s, -1);
        shares_leave_tenant(store, s);
    }
    for (uint32_t at = 0; (s = table_next(&store->by_name, &at)) != NULL;) {
        if (s->value != NULL && !s->value->is_history)
            free(s->value);
        while ((e = entry_first(s->history, IN_HISTORY)) != NULL) {
            link_entry(store, &s->history, IN_HISTORY, e, -1);
            free(e);
        }
        while ((e = s->ids) != nullptr) {
            s->ids = next_id(e);
            free(e);
        }
        for (struct tombstone *tombstone = s->tombstones, *next; tombstone != NULL;
             tombstone = next) {
            next = tombstone->next;
            free(tombstone);
        }
        free(s->held);
        free(s);
    }
    table_fini(&store->by_name);
    table_fini(&store->ids);
    free(store->spare_node);
}

/* --- tombstones ------------------------------------------------------------------------------- */

static int compare_tombstone(const void *key, const struct tree_node *node)
{
    uint64_t change = *(const uint64_t *)key;
    const struct tombstone *tombstone = (const struct tombstone *)node;

    return change < tombstone->change ? -1 : change > tombstone->change;
}

struct tombstone *tombstone_after(const struct store *store, uint64_t change)
{
    return (struct tombstone *)tree_after(store->tombstones, compare_tombstone, &change);
}

static bool is_recent(const struct store *store, const struct tombstone *tombstone)
{
    return tombstone->time_ns + RECENT_NS > store->sequences.clock_ns;
}

struct tombstone *tombstone_choose_victim(struct store *store)
{
    struct tombstone *first = tombstone_after(store, 0);

    while (is_recent(store, first) && store->spared_bytes < store->tombstone_bytes / 2) {
        struct tombstone *next = tombstone_after(store, store->spared_change);

        if (!is_recent(store, next))
            return next;
        store->spared_change = next->change;
        store->spared_bytes += (uint64_t)TOMBSTONE_BYTES + next->subject->len;
    }
    return first;
}

static void unlink_tombstone(struct store *store, const struct tombstone *tombstone)
{
    if (tombstone->change <= store->spared_change)
        store->spared_bytes -= (uint64_t)TOMBSTONE_BYTES + tombstone->subject->len;
    if (!tree_remove_if_first(&store->tombstones, &tombstone->node))
        tree_remove(&store->tombstones, compare_tombstone, &tombstone->change);
}

void tombstone_add(struct store *store, struct subject *s, uint32_t sequence_id, uint64_t time_ns)
{
    struct tombstone *tombstone = s == NULL ? NULL : s->tombstones;
    struct sequence *known = sequences_find(&store->sequences, sequence_id);
    uint64_t *tombstone_ns = known != NULL ? &known->tombstone_ns : &store->sequences.tombstone_ns;

    if (known != NULL && known->tombstone_ns <= known->released_ns)
        known->released_change = store->change;
    *tombstone_ns = max_of(*tombstone_ns, time_ns);
    while (tombstone != NULL && tombstone->sequence_id != sequence_id)
        tombstone = tombstone->next;
    if (tombstone != NULL) {
        unlink_tombstone(store, tombstone);
    } else if (s != NULL && (tombstone = malloc(sizeof *tombstone)) != NULL) {
        *tombstone =
            (struct tombstone){.next = s->tombstones, .subject = s, .sequence_id = sequence_id};
        s->tombstones = tombstone;
        store->tombstone_bytes += (uint64_t)TOMBSTONE_BYTES + s->len;
    } else {
        sequences_note_forgotten(known, time_ns, ++store->change);
        return;
    }
    tombstone->time_ns = max_of(tombstone->time_ns, time_ns);
    tombstone->updated_ns = store->now_ns;
    tombstone->change = ++store->change;
    tree_append(&store->tombstones, &tombstone->node);
}

void tombstone_forget(struct store *store, struct tombstone *tombstone)
{
    struct subject *s = tombstone->subject;
    struct tombstone **at = &s->tombstones;

    while (*at != tombstone)
        at = &(*at)->next;
    *at = tombstone->next;
    sequences_note_forgotten(sequences_find(&store->sequences, tombstone->sequence_id),
                             tombstone->time_ns, tombstone->change);
    unlink_tombstone(store, tombstone);
    store->tombstone_bytes -= (uint64_t)TOMBSTONE_BYTES + s->len;
    free(tombstone);
    subject_release(store, s);
}
