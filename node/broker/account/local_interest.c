#include "node/broker/account/local_interest.h"

#include "lib/base/buffer.h"
#include "lib/base/list.h"
#include "lib/base/text.h"
#include "lib/nats/subject.h"

#include <assert.h>
#include <stddef.h>
#include <stdlib.h>

/* The limit for current and removed rules of one account. Further rules cover nothing. */
#define COVERS_MAX 1024

/* The pattern of a rule. It counts as a subscription in <entry>, which keeps the pattern announced. */
struct local_interest_cover {
    struct local_interest_entry *entry; /* NULL: a free slot */
    uint32_t rules;   /* 2 during a reload; 0: removed, so it covers no new entries */
    uint32_t covered; /* entries */
};

struct local_interest_entry {
    /* in the ring of changed entries; NULL: not changed */
    struct local_interest_entry *next_changed;
    struct local_interest_entry *older; /* among the announced entries */
    struct local_interest_entry *newer;
    uint32_t count;      /* subscriptions with this origin */
    uint32_t announced;  /* the weight that other nodes were told last */
    uint32_t total;      /* subscriptions with any origin; only in the entry without one */
    uint32_t total_told; /* the total that other nodes were told last */
    uint32_t refs;       /* the table, and callers of local_interest_keep() */
    uint16_t silent;     /* of <count>; only in the entry without an origin */
    uint16_t pattern_len;
    uint16_t queue_len;
    uint16_t origin_len;
    uint16_t cover; /* 1 + its index in <covers>; 0: not covered */
    bool is_exact;  /* it loses its <cover> when the change is taken */
    char text[];    /* pattern, queue group, origin */
};

struct interest_change local_interest_entry_name(const struct local_interest_entry *e)
{
    const char *queue = e->text + e->pattern_len;

    return (struct interest_change){.pattern = bytes_of(e->text, e->pattern_len),
                                    .queue = bytes_of(queue, e->queue_len),
                                    .origin = bytes_of(queue + e->queue_len, e->origin_len)};
}

/* The weight to announce. Without a queue group, it is 1 or 0. */
static uint32_t weight_of(const struct local_interest_entry *e, uint32_t count)
{
    if (count > 0 && count <= e->silent)
        return INTEREST_WEIGHT_SILENT;
    return e->queue_len == 0 ? count > 0 : count;
}

static bool is_up_to_date(const struct local_interest_entry *e)
{
    return weight_of(e, e->count) == e->announced && weight_of(e, e->total) == e->total_told &&
           !(e->cover > 0 && e->is_exact);
}

static bool is_announced(const struct local_interest_entry *e)
{
    return e->announced > 0 || e->total_told > 0;
}

/* --- interest_change -------------------------------------------------------------------------- */

bool interest_change_is_about(const struct interest_change *change,
                              const struct interest_change *other)
{
    return bytes_equal(change->pattern, other->pattern) &&
           bytes_equal(change->queue, other->queue) && bytes_equal(change->origin, other->origin);
}

uint32_t interest_change_hash_all(const struct interest_change *change)
{
    return interest_change_hash(change->pattern, change->queue) ^
           (change->origin.len == 0 ? 0 : bytes_hash(change->origin) * 17);
}

void interest_change_write(struct buffer *text, const struct interest_change *change)
{
    buffer_put(text, change->pattern);
    if (change->queue.len > 0)
        BUFFER_FORMAT(text, " %", change->queue);
    if (change->queue.len > 0 && change->weight > 0) {
        buffer_put_str(text, " ");
        buffer_put_u64(text, change->weight == INTEREST_WEIGHT_SILENT ? 0 : change->weight);
    }
    buffer_put_str(text, "\r\n");
}

/* --- entries ---------------------------------------------------------------------------------- */

static uint32_t hash_of_entry(const struct local_interest_entry *e)
{
    struct interest_change name = local_interest_entry_name(e);

    return interest_change_hash_all(&name);
}

static bool is_entry_for(const void *item, const void *key)
{
    struct interest_change name = local_interest_entry_name(item);

    return interest_change_is_about(&name, key);
}

static struct local_interest_entry *find_entry(const struct local_interest *interest,
                                               const struct interest_change *what)
{
    return table_find(&interest->entries, interest_change_hash_all(what), is_entry_for, what);
}

struct local_interest_entry *local_interest_keep(const struct interest_change *change)
{
    change->entry->refs++;
    return change->entry;
}

void local_interest_release(struct local_interest_entry *entry)
{
    if (--entry->refs == 0)
        free(entry);
}

static void release_spent(struct local_interest *interest)
{
    if (interest->spent != NULL)
        local_interest_release(interest->spent);
    interest->spent = NULL;
}

void local_interest_fini(struct local_interest *interest)
{
    struct local_interest_entry *e;

    for (uint32_t at = 0; (e = table_next(&interest->entries, &at)) != NULL;)
        local_interest_release(e);
    release_spent(interest);
    table_fini(&interest->entries);
    free(interest->covers);
    *interest = (struct local_interest){0};
}

/* Appends the entry to the ring of changes, unless it is already there or nothing needs to be sent. */
static void note_change(struct local_interest *interest, struct local_interest_entry *e)
{
    if (e->next_changed != NULL || is_up_to_date(e))
        return;
    if (interest->changed == NULL) {
        e->next_changed = e;
    } else {
        e->next_changed = interest->changed->next_changed;
        interest->changed->next_changed = e;
    }
    interest->changed = e;
    atomic_store_explicit(&interest->has_changed, true, memory_order_release);
}

static struct local_interest_entry *entry_new(const struct interest_change *what)
{
    size_t size = offsetof(struct local_interest_entry, text) + what->pattern.len +
                  what->queue.len + what->origin.len;
    struct local_interest_entry *e = malloc(size < sizeof *e ? sizeof *e : size);

    if (e == NULL)
        return NULL;
    assert(what->pattern.len <= UINT16_MAX && what->queue.len <= UINT16_MAX &&
           what->origin.len <= UINT16_MAX);
    *e = (struct local_interest_entry){.refs = 1,
                                       .pattern_len = (uint16_t)what->pattern.len,
                                       .queue_len = (uint16_t)what->queue.len,
                                       .origin_len = (uint16_t)what->origin.len};
    text_append(text_append(text_append(e->text, what->pattern), what->queue), what->origin);
    return e;
}

/* Returns the entry, created if needed. NULL when out of memory. */
static struct local_interest_entry *ensure_entry(struct local_interest *interest,
                                                 const struct interest_change *what)
{
    struct local_interest_entry *e = find_entry(interest, what);

    if (e != NULL)
        return e;
    e = entry_new(what);
    if (e == NULL || table_add(&interest->entries, interest_change_hash_all(what), e))
        return e;
    free(e);
    return NULL;
}

/* Frees the entry if it has no subscriptions and other nodes need not be told. */
static void drop_if_unused(struct local_interest *interest, struct local_interest_entry *e)
{
    if (e->count > 0 || e->total > 0 || is_announced(e) || e->next_changed != NULL)
        return;
    table_remove(&interest->entries, hash_of_entry(e), e);
    local_interest_release(e);
}

static void remove_members(struct local_interest *interest, struct local_interest_entry *e,
                           uint32_t of_origin, uint32_t of_total)
{
    assert(e != NULL && e->count >= of_origin && e->total >= of_total);
    e->count -= of_origin;
    e->total -= of_total;
    note_change(interest, e);
    drop_if_unused(interest, e);
}

/* --- covered entries -------------------------------------------------------------------------- */

/* Returns the slot of <e>, or a free slot if <e> is NULL. Returns NULL if there is none. */
static struct local_interest_cover *find_cover(const struct local_interest *interest,
                                               const struct local_interest_entry *e)
{
    for (uint16_t i = 0; i < interest->cover_count; i++) {
        if (interest->covers[i].entry == e)
            return &interest->covers[i];
    }
    return NULL;
}

/* If there is no room for the rule, it covers nothing, which only costs memory on other nodes. */
static void add_rule(struct local_interest *interest, struct local_interest_entry *e)
{
    struct local_interest_cover *cover = find_cover(interest, e);

    if (cover != NULL) {
        cover->rules++;
        return;
    }
    cover = find_cover(interest, NULL);
    if (cover == NULL) {
        if (interest->cover_count < COVERS_MAX)
            cover = realloc(interest->covers, (interest->cover_count + 1U) * sizeof *cover);
        if (cover == NULL)
            return;
        interest->covers = cover;
        cover += interest->cover_count++;
    }
    *cover = (struct local_interest_cover){.entry = e, .rules = 1};
    e->count++;
    e->total++;
}

static void drop_cover_if_unused(struct local_interest *interest,
                                 struct local_interest_cover *cover)
{
    if (cover->rules > 0 || cover->covered > 0)
        return;
    remove_members(interest, cover->entry, 1, 1);
    cover->entry = NULL;
}

/* Lets the first suitable rule cover a new entry. Servers look for the exact names of system subjects and inboxes, for
 * example to discover services, so these are never covered. */
static void cover_entry(struct local_interest *interest, struct local_interest_entry *e)
{
    if (e->is_exact || e->queue_len > 0 || e->text[0] == '$' || e->text[0] == '_')
        return;
    for (uint16_t i = 0; i < interest->cover_count && e->cover == 0; i++) {
        struct local_interest_cover *cover = &interest->covers[i];

        if (cover->rules > 0 && subject_covers(local_interest_entry_name(cover->entry).pattern,
                                               local_interest_entry_name(e).pattern)) {
            cover->covered++;
            e->cover = (uint16_t)(i + 1);
        }
    }
}

static void uncover_entry(struct local_interest *interest, struct local_interest_entry *e)
{
    struct local_interest_cover *cover = &interest->covers[e->cover - 1];

    e->cover = 0;
    cover->covered--;
    drop_cover_if_unused(interest, cover);
}

/* --- counting and announcing ------------------------------------------------------------------ */

static struct interest_change without_origin(const struct interest_change *what)
{
    return (struct interest_change){.pattern = what->pattern, .queue = what->queue};
}

bool local_interest_add(struct local_interest *interest, const struct interest_change *what)
{
    struct interest_change all = without_origin(what);
    struct local_interest_entry *sum = ensure_entry(interest, &all);
    struct local_interest_entry *e = sum;

    if (sum != NULL && what->origin.len > 0)
        e = ensure_entry(interest, what);
    if (e == NULL) {
        if (sum != NULL)
            drop_if_unused(interest, sum);
        return false;
    }
    if (what->role != INTEREST_COVERABLE)
        sum->is_exact = true;
    if (what->role == INTEREST_RULE)
        add_rule(interest, sum);
    else if (sum->total == 0 && !is_announced(sum))
        cover_entry(interest, sum);
    e->count += what->weight;
    sum->total += what->weight;
    note_change(interest, sum);
    note_change(interest, e);
    return true;
}

void local_interest_remove(struct local_interest *interest, const struct interest_change *what)
{
    struct interest_change all = without_origin(what);
    bool has_origin = what->origin.len > 0;
    struct local_interest_cover *cover =
        what->role == INTEREST_RULE ? find_cover(interest, find_entry(interest, what)) : NULL;

    if (cover != NULL && cover->rules > 0) {
        cover->rules--;
        drop_cover_if_unused(interest, cover);
    }
    if (has_origin)
        remove_members(interest, find_entry(interest, what), what->weight, 0);
    remove_members(interest, find_entry(interest, &all), has_origin ? 0 : what->weight,
                   what->weight);
}

void local_interest_count_silent(struct local_interest *interest,
                                 const struct interest_change *what, bool is_silent)
{
    struct local_interest_entry *e = find_entry(interest, what);

    if (e == NULL || e->silent == (is_silent ? UINT16_MAX : 0))
        return;
    e->silent = (uint16_t)(e->silent + (is_silent ? 1 : -1));
    note_change(interest, e);
}

static struct local_interest_entry *take_first_changed(struct local_interest *interest)
{
    struct local_interest_entry *last = interest->changed;
    struct local_interest_entry *first;

    if (last == NULL)
        return NULL;
    first = last->next_changed;
    if (first == last)
        interest->changed = NULL;
    else
        last->next_changed = first->next_changed;
    first->next_changed = NULL;
    return first;
}

/* Removes an entry whose last subscriber has gone. It stays in <spent> until the next call of
 * local_interest_take_change(), because the caller still needs its strings for the RS- line. */
static void remove_announced(struct local_interest *interest, struct local_interest_entry *e)
{
    for (struct local_interest_walk *walk = interest->walks; walk != NULL; walk = walk->next) {
        if (walk->entry == e)
            walk->entry = e->older;
    }
    QUEUE_REMOVE(interest, e);
    table_remove(&interest->entries, hash_of_entry(e), e);
    interest->spent = e;
}

bool local_interest_take_change(struct local_interest *interest, struct interest_change *out)
{
    struct local_interest_entry *e;

    release_spent(interest);
    while ((e = take_first_changed(interest)) != NULL) {
        bool is_unchanged = is_up_to_date(e); /* the changes cancelled each other out */
        bool was_covered = e->cover > 0;

        if (was_covered && (e->is_exact || e->total == 0))
            uncover_entry(interest, e);
        if (is_unchanged) {
            drop_if_unused(interest, e);
            continue;
        }
        if (!is_announced(e))
            QUEUE_ADD(interest, e);
        *out = local_interest_entry_name(e);
        out->told = e->announced;
        out->total_told = e->total_told;
        out->entry = e;
        out->was_covered = was_covered;
        out->is_covered = e->cover > 0;
        out->weight = e->announced = weight_of(e, e->count);
        out->total = e->total_told = weight_of(e, e->total);
        if (!is_announced(e))
            remove_announced(interest, e);
        return true;
    }
    atomic_store_explicit(&interest->has_changed, false, memory_order_release);
    return false;
}

void local_interest_begin_walk(struct local_interest *interest, struct local_interest_walk *walk)
{
    walk->entry = interest->newest;
    LIST_ADD(&interest->walks, walk);
}

bool local_interest_next(struct local_interest_walk *walk, struct interest_change *out)
{
    const struct local_interest_entry *e = walk->entry;

    if (e == NULL)
        return false;
    *out = local_interest_entry_name(e);
    out->weight = e->announced;
    out->total = e->total_told;
    out->is_covered = out->was_covered = e->cover > 0;
    walk->entry = e->older;
    return true;
}

void local_interest_end_walk(struct local_interest_walk *walk)
{
    LIST_REMOVE(walk);
}

void local_interest_check(const struct local_interest *interest)
{
    const struct local_interest_entry *e;
    uint64_t announced_count = 0;

    table_check(&interest->entries);
    for (uint32_t at = 0; (e = table_next(&interest->entries, &at)) != NULL;) {
        assert(e->count > 0 || e->total > 0 || is_announced(e) || e->next_changed != NULL);
        assert(is_up_to_date(e) || e->next_changed != NULL);
        assert(e->origin_len > 0 ? e->total == 0 : e->total >= e->count);
        assert(e->cover == 0 || interest->covers[e->cover - 1].covered > 0);
        announced_count += is_announced(e);
    }
    for (e = interest->oldest; e != NULL; e = e->newer)
        announced_count -= is_announced(e);
    assert(announced_count == 0);
    assert((interest->changed != NULL) <= local_interest_has_changed(interest));
}
