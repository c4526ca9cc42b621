/* Reads the values that match a pattern, in steps: see last_values_open(). */
#include "lib/nats/subject.h"
#include "node/broker/account/last_value_store.h"

#include <stdlib.h>

/* Up to this many values, visiting all of them is as quick as sorting some. */
#define FEW_VALUES 256

enum cursor_method {
    READ_ONE,    /* a literal pattern */
    READ_BY_AGE, /* visits all values */
    READ_ALL,    /* the same, with deletions */
    READ_OLDEST, /* visits the subjects with the prefix, reads the oldest matches, and repeats that */
    READ_BY_NAME, /* visits the subjects with the prefix once */
    READ_NOTHING  /* it has ended */
};

struct batch_item {
    struct age_key key;    /* when it was collected */
    uint32_t hash;         /* these two find the entry again */
    uint32_t first_change; /* the lower bits */
};

struct batch {
    uint32_t count;
    uint32_t read_count;
    bool is_collected;
    bool has_more;    /* there are matches for another batch */
    uint64_t visited; /* these two count for this batch */
    uint64_t matched;
    struct subject_key after;                  /* the last subject that was visited */
    struct batch_item items[LAST_VALUE_BATCH]; /* the oldest first */
};

struct last_value_cursor {
    struct last_value_store *store;
    enum cursor_method method;
    uint64_t number_max;
    struct age_key opened; /* the time and the last change */
    struct age_key after;  /* everything up to here has been read */
    uint64_t entry_count;  /* of the store, when it was opened */
    struct batch *batch;   /* READ_OLDEST and READ_BY_NAME */
    size_t prefix_len;     /* of the pattern, before the first wildcard */
    size_t pattern_len;
    char pattern[];
};

/* One call of last_values_read(). */
struct reading {
    struct last_value_cursor *cursor;
    int64_t now_ns;
    uint32_t visits;
    last_value_fn *take;
    void *arg;
    bool is_stopped; /* by take() */
};

/* --- opening --------------------------------------------------------------------------------- */

static size_t prefix_len_of(struct bytes pattern)
{
    struct bytes rest = pattern;
    struct bytes token;

    while (subject_next_token(&rest, &token)) {
        if (subject_is_star(token) || subject_is_tail(token))
            return (size_t)(token.data - pattern.data);
    }
    return pattern.len;
}

/* Its method is READ_BY_AGE, or READ_NOTHING. */
static struct last_value_cursor *new_cursor(struct account *account, struct bytes pattern,
                                            uint64_t number_max)
{
    struct last_value_store *store = atomic_load(&account->last_values);
    struct last_value_cursor *cursor = malloc(sizeof *cursor + pattern.len);

    if (cursor == NULL)
        return NULL;
    *cursor = (struct last_value_cursor){.store = store,
                                         .method = READ_NOTHING,
                                         .number_max = number_max,
                                         .after = AGE_KEY_FIRST,
                                         .prefix_len = prefix_len_of(pattern),
                                         .pattern_len = pattern.len};
    memcpy(cursor->pattern, pattern.data, pattern.len);
    if (store == NULL || cursor->prefix_len > LAST_VALUE_SUBJECT_MAX)
        return cursor;
    cursor->method = READ_BY_AGE;
    stored_read(store, 0);
    cursor->opened = (struct age_key){store->now_ns, store->all->number};
    cursor->entry_count = table_count(&store->by_hash);
    stored_read_end(store);
    return cursor;
}

struct last_value_cursor *last_values_open(struct account *account, struct bytes pattern,
                                           uint64_t number_max)
{
    struct last_value_cursor *cursor = new_cursor(account, pattern, number_max);

    if (cursor == NULL || cursor->method == READ_NOTHING)
        return cursor;
    if (cursor->prefix_len == pattern.len) {
        cursor->method = READ_ONE;
    } else if (number_max == UINT64_MAX ||
               (cursor->prefix_len > 0 && cursor->entry_count > FEW_VALUES)) {
        cursor->method = number_max == UINT64_MAX ? READ_BY_NAME : READ_OLDEST;
        cursor->batch = calloc(1, sizeof *cursor->batch);
        if (cursor->batch == NULL) {
            free(cursor);
            return NULL;
        }
        subject_key_set(&cursor->batch->after, bytes_of(pattern.data, cursor->prefix_len));
    }
    return cursor;
}

struct last_value_cursor *last_values_open_all(struct account *account, uint64_t number_max)
{
    struct last_value_cursor *cursor = new_cursor(account, bytes_of_str(">"), number_max);

    if (cursor != NULL && cursor->method != READ_NOTHING)
        cursor->method = READ_ALL;
    return cursor;
}

size_t last_values_cursor_bytes(const struct last_value_cursor *cursor)
{
    return sizeof *cursor + cursor->pattern_len +
           (cursor->batch == NULL ? 0 : sizeof(struct batch));
}

void last_values_close(struct last_value_cursor *cursor)
{
    if (cursor != NULL)
        free(cursor->batch);
    free(cursor);
}

/* --- reading --------------------------------------------------------------------------------- */

static bool may_go_on(const struct reading *r)
{
    return r->visits > 0 && !r->is_stopped;
}

static bool is_wanted(const struct reading *r, const struct stored_value *v)
{
    const struct last_value_cursor *cursor = r->cursor;

    return (cursor->method == READ_ALL ? v->key.change : v->put_number) <= cursor->number_max &&
           (v->payload_len > 0 || cursor->method == READ_ALL) &&
           subject_matches(bytes_of(cursor->pattern, cursor->pattern_len), stored_subject(v)) &&
           stored_is_valid(cursor->store, v, r->now_ns);
}

/* <v> may be NULL. */
static void visit_entry(struct reading *r, const struct stored_value *v)
{
    r->visits--;
    if (v != NULL && is_wanted(r, v)) {
        struct last_value value = stored_describe(v, r->now_ns);

        r->is_stopped = !r->take(r->arg, &value);
    }
}

/* Whether <v> and all younger entries have changed since the cursor was opened, so that it need not read them. */
static bool is_past_end(const struct last_value_cursor *cursor, const struct stored_value *v)
{
    return v->key.time_ns > cursor->opened.time_ns && v->key.time_ns > cursor->store->merged_ns;
}

static void read_by_age(struct reading *r)
{
    struct last_value_cursor *cursor = r->cursor;
    struct tree_walk walks[2];
    const struct stored_value *next[2];

    tree_walk_begin(&walks[0], cursor->store->values, stored_compare_age, &cursor->after);
    tree_walk_begin(&walks[1], cursor->method == READ_ALL ? cursor->store->deletions : NULL,
                    stored_compare_age, &cursor->after);
    next[0] = stored_by_age(tree_walk_next(&walks[0]));
    next[1] = stored_by_age(tree_walk_next(&walks[1]));
    for (;;) {
        int older = next[0] == NULL ||
                    (next[1] != NULL && age_key_compare(&next[1]->key, &next[0]->key) < 0);
        const struct stored_value *v = next[older];

        if (v == NULL || is_past_end(cursor, v)) {
            cursor->method = READ_NOTHING;
            return;
        }
        if (!may_go_on(r))
            return;
        cursor->after = v->key;
        visit_entry(r, v);
        next[older] = stored_by_age(tree_walk_next(&walks[older]));
    }
}

/* Adds an entry at its place by age. If the batch is full, the youngest one drops out. */
static void add_to_batch(struct batch *batch, const struct stored_value *v)
{
    uint32_t at = batch->count;

    batch->matched++;
    if (at == LAST_VALUE_BATCH) {
        batch->has_more = true;
        if (age_key_compare(&v->key, &batch->items[--at].key) > 0)
            return;
    } else {
        batch->count++;
    }
    for (; at > 0 && age_key_compare(&v->key, &batch->items[at - 1].key) < 0; at--)
        batch->items[at] = batch->items[at - 1];
    batch->items[at] = (struct batch_item){.key = v->key,
                                           .hash = bytes_hash(stored_subject(v)),
                                           .first_change = (uint32_t)v->first_change};
}

static void collect_batch(struct reading *r)
{
    struct last_value_cursor *cursor = r->cursor;
    struct batch *batch = cursor->batch;
    struct bytes after = bytes_of(batch->after.text, batch->after.len);
    bool is_by_name = cursor->method == READ_BY_NAME;
    struct tree_walk walk;

    tree_walk_begin(&walk, cursor->store->by_subject, stored_compare_subject, &after);
    while (r->visits > 0) {
        const struct stored_value *v = stored_by_subject(tree_walk_next(&walk));

        if (v == NULL ||
            !bytes_start_with(stored_subject(v), bytes_of(cursor->pattern, cursor->prefix_len))) {
            batch->is_collected = true;
            return;
        }
        if (is_by_name && batch->count == LAST_VALUE_BATCH) {
            batch->is_collected = batch->has_more = true;
            return;
        }
        r->visits--;
        batch->visited++;
        subject_key_set(&batch->after, stored_subject(v));
        if ((is_by_name ? v->first_change <= cursor->opened.change
                        : age_key_compare(&v->key, &cursor->after) > 0) &&
            is_wanted(r, v))
            add_to_batch(batch, v);
        /* Would all batches together take more visits than there are entries? */
        if (!is_by_name && batch->visited * (batch->matched / LAST_VALUE_BATCH) >
                               table_count(&cursor->store->by_hash)) {
            cursor->method = READ_BY_AGE;
            return;
        }
    }
}

static bool is_batch_item(const void *item, const void *key)
{
    const struct stored_value *v = item;

    return (uint32_t)v->first_change == ((const struct batch_item *)key)->first_change;
}

static void read_batch(struct reading *r)
{
    struct last_value_cursor *cursor = r->cursor;
    struct batch *batch = cursor->batch;
    bool repeats = cursor->method == READ_OLDEST && batch->has_more;

    if (repeats)
        cursor->after = batch->items[batch->count - 1].key;
    while (batch->read_count < batch->count && may_go_on(r)) {
        const struct batch_item *item = &batch->items[batch->read_count++];
        const struct stored_value *v =
            table_find(&cursor->store->by_hash, item->hash, is_batch_item, item);

        /* A merge may have moved it into a later batch. */
        visit_entry(r, v != NULL && repeats && age_key_compare(&v->key, &cursor->after) > 0 ? NULL
                                                                                            : v);
    }
    if (batch->read_count < batch->count)
        return;
    if (!batch->has_more)
        cursor->method = READ_NOTHING;
    if (repeats)
        subject_key_set(&batch->after, bytes_of(cursor->pattern, cursor->prefix_len));
    batch->count = batch->read_count = 0;
    batch->visited = batch->matched = 0;
    batch->is_collected = batch->has_more = false;
}

bool last_values_read(struct last_value_cursor *cursor, uint64_t now_ns, uint32_t *visits,
                      last_value_fn *take, void *arg)
{
    struct reading r = {.cursor = cursor, .visits = *visits, .take = take, .arg = arg};

    if (cursor->method == READ_NOTHING)
        return true;
    r.now_ns = stored_read(cursor->store, now_ns);
    while (cursor->method != READ_NOTHING && may_go_on(&r)) {
        if (cursor->method == READ_ONE) {
            visit_entry(&r,
                        stored_find(cursor->store, bytes_of(cursor->pattern, cursor->pattern_len)));
            cursor->method = READ_NOTHING;
        } else if (cursor->method == READ_BY_AGE || cursor->method == READ_ALL) {
            read_by_age(&r);
        } else if (cursor->batch->is_collected) {
            read_batch(&r);
        } else {
            collect_batch(&r);
        }
    }
    stored_read_end(cursor->store);
    *visits = r.visits;
    return cursor->method == READ_NOTHING;
}

/* --- single values ---------------------------------------------------------------------------- */

bool last_values_may_retain(const struct account *account, struct bytes pattern)
{
    struct last_value_store *store = atomic_load(&account->last_values);
    struct bytes prefix = bytes_of(pattern.data, prefix_len_of(pattern));
    const struct stored_value *v;
    bool is_found;

    if (store == NULL || !atomic_load(&store->retains))
        return false;
    stored_read(store, 0);
    v = prefix.len == pattern.len
            ? stored_find(store, pattern)
            : stored_by_subject(tree_after(store->by_subject, stored_compare_subject, &prefix));
    is_found = v != NULL && bytes_start_with(stored_subject(v), prefix);
    stored_read_end(store);
    return is_found;
}

bool last_values_have_later(struct account *account, struct bytes subject, uint64_t number)
{
    struct last_value_store *store = atomic_load(&account->last_values);
    const struct stored_value *v;
    bool is_later;

    if (store == NULL)
        return false;
    stored_read(store, 0);
    v = stored_find(store, subject);
    is_later = v != NULL && v->put_number > number;
    stored_read_end(store);
    return is_later;
}

bool last_values_get(struct account *account, struct bytes subject, uint64_t now_ns,
                     last_value_fn *take, void *arg)
{
    struct last_value_store *store = atomic_load(&account->last_values);
    const struct stored_value *v;
    int64_t read_ns;
    bool is_found;

    if (store == NULL)
        return false;
    read_ns = stored_read(store, now_ns);
    v = stored_find(store, subject);
    is_found = v != NULL && v->payload_len > 0 && stored_is_valid(store, v, read_ns);
    if (is_found) {
        struct last_value value = stored_describe(v, read_ns);

        take(arg, &value);
    }
    stored_read_end(store);
    return is_found;
}
