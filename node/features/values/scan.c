#include "node/features/values/scan.h"

#include "lib/base/array.h"

#include <stdlib.h>

/* A search with at most so many visits is repeated in each chunk, and so takes no memory between them. */
#define SHORT_VISITS_MAX 256
#define VISITS_PER_PATTERN 4 /* in addition */
#define LONG_VISITS_MAX 2048 /* of one chunk */
#define HITS_PART 4          /* of the entries; if the caller wants more, a full scan is cheaper */
#define SEARCHES_PART 4      /* of a store's bytes */

/* --- the search for subjects ------------------------------------------------------------------ */

/* Sets the memory that the store is charged for this search to <bytes>. */
static void charge_search(struct store *store, struct search *search, uint64_t bytes)
{
    store->search_bytes += bytes - search->charged_bytes;
    search->charged_bytes = bytes;
}

void search_drop(struct store *store, struct search **search)
{
    if (*search == NULL)
        return;
    charge_search(store, *search, 0);
    version_vector_clear(&(*search)->end);
    free((*search)->sources);
    free(*search);
    *search = NULL;
}

void scan_init(struct scan *scan, struct store *store, enum scan_goal goal, struct search **search)
{
    memset(scan, 0, offsetof(struct scan, sets));
    scan->store = store;
    scan->goal = goal;
    scan->is_full_scan = true;
    scan->pattern = bytes_of_str(">");
    scan->digest = store->sequences.horizon_ns;
    if (search != NULL)
        scan->search = *search != NULL ? *search : calloc(1, sizeof **search);
}

/* Adds <s>, which may be NULL, to the search if it matches. False when out of memory. */
static bool list_subject(struct search *search, struct bytes pattern, const struct subject *s)
{
    if (s == NULL || !subject_matches(pattern, subject_name(s)))
        return true;
    if (!array_grow(&search->sources, &search->cap, search->count + 1, sizeof *search->sources))
        return false;
    search->sources[search->count++] =
        (struct scan_source){.hash = bytes_hash(subject_name(s)), .item = s};
    return true;
}

void scan_add_pattern(struct scan *scan, struct bytes pattern)
{
    struct search *search = scan->search;
    uint32_t index = scan->pattern_count++;
    bool is_literal = !subject_has_wildcard(pattern);
    uint64_t visits_max = SHORT_VISITS_MAX + (uint64_t)index * VISITS_PER_PATTERN;

    scan->pattern = index == 0 ? pattern : bytes_of_str(">");
    scan->digest = bytes_digest(pattern, scan->digest + pattern.len);
    while (search != NULL && !search->is_suspended && search->done_count == index &&
           scan->visits++ < (search->is_long ? LONG_VISITS_MAX : visits_max)) {
        const struct subject *s = is_literal ? subject_find(scan->store, pattern)
                                             : subject_seek(scan->store, pattern, &search->from);

        if (!list_subject(search, pattern, s)) {
            search_drop(scan->store, &scan->search);
            return;
        }
        search->done_count += is_literal || s == NULL;
    }
}

void scan_choose(struct scan *scan)
{
    struct search *search = scan->search;

    if (search == NULL || (search->is_long && search->digest != scan->digest)) {
        search_drop(scan->store, &scan->search);
        return;
    }
    if (!search->is_long)
        search->change = scan->store->change;
    search->digest = scan->digest;
    scan->is_full_scan = search->done_count < scan->pattern_count;
    search->is_long |= scan->is_full_scan;
}

struct search *scan_end(struct scan *scan)
{
    struct search *search = scan->search;
    struct store *store = scan->store;

    if (search != NULL && search->is_long) {
        uint64_t bytes = sizeof *search + search->cap * sizeof *search->sources;
        bool has_grown = bytes > search->charged_bytes;

        search->is_suspended = scan->hits * HITS_PART > scan->given;
        charge_search(store, search, bytes);
        if (!has_grown || store->search_bytes <= store->charged_bytes / SEARCHES_PART)
            return search;
    }
    search_drop(store, &scan->search);
    return NULL;
}

/* The subject may have been freed between two chunks. So its pointer is only compared, until the table confirms
 * it. */
const struct subject *scan_subject(const struct scan *scan, uint32_t index)
{
    const struct scan_source *source = &scan->search->sources[index];

    return table_contains(&scan->store->by_name, source->hash, source->item) ? source->item : NULL;
}

/* --- the heap of sources ---------------------------------------------------------------------- */

static bool comes_first(const struct scan *scan, const struct scan_source *a,
                        const struct scan_source *b)
{
    return scan->direction * entry_key_compare(a->key, b->key) < 0;
}

/* Moves the first source to its place. Returns false if it stays first. */
static bool sift_down(struct scan *scan)
{
    struct scan_source source = scan->heap[0];
    uint32_t at = 0;

    for (uint32_t child; (child = 2 * at + 1) < scan->heap_count; at = child) {
        child += child + 1 < scan->heap_count &&
                 comes_first(scan, &scan->heap[child + 1], &scan->heap[child]);
        if (!comes_first(scan, &scan->heap[child], &source))
            break;
        scan->heap[at] = scan->heap[child];
    }
    scan->heap[at] = source;
    return at > 0;
}

static struct entry *next_in(const struct scan *scan, struct tree_node *root, enum order order)
{
    return (scan->direction == SCAN_FORWARD ? entry_after : entry_before)(root, order, scan->key);
}

static struct entry *next_of_subject(const struct scan *scan, const struct subject *s)
{
    if (s != NULL && scan->goal == SCAN_HISTORY)
        return next_in(scan, s->history, IN_HISTORY);
    if (s == NULL || s->value == NULL)
        return NULL;
    return entry_key_compare(scan->key, entry_key_of(s->value)) < 0 ? s->value : NULL;
}

static bool needs_rule(const struct scan *scan, const struct rule *rule)
{
    if (scan->goal == SCAN_HISTORY && rule->history_max == 0)
        return false;
    return rule->is_retained || subject_overlap(rule->pattern, scan->pattern);
}

void scan_begin(struct scan *scan, struct entry_key after, enum scan_direction direction)
{
    scan->key = after;
    scan->direction = direction;
    scan->heap = scan->is_full_scan ? scan->sets : scan->search->sources;
    scan->heap_count = scan->is_full_scan ? 0 : scan->search->count;
    if (scan->is_full_scan) {
        for (const struct rule *rule = scan->store->rules; rule != NULL; rule = rule->next) {
            if (needs_rule(scan, rule))
                scan->heap[scan->heap_count++].item = &rule->sets[MESSAGES];
            if (scan->goal == SCAN_ALL)
                scan->heap[scan->heap_count++].item = &rule->sets[DELETIONS];
        }
    } else if (scan->search->direction == direction) {
        return;
    } else {
        scan->search->direction = direction;
    }
    for (uint32_t i = 0; i < scan->heap_count; i++)
        scan->heap[i].key = after;
}

/* The heap has no pointers to entries, since the store changes between chunks. The key of a source is only a
 * bound. The first source looks up its real next entry, which is returned if the source is still first with that
 * key. */
struct entry *scan_next(struct scan *scan)
{
    struct entry_key end = entry_key_behind(scan->direction == SCAN_FORWARD ? NEVER : 0);

    while (scan->heap_count > 0 && scan->heap->key.time_ns != end.time_ns && !scan->is_paused) {
        struct entry *e =
            scan->is_full_scan
                ? next_in(scan, ((const struct entry_set *)scan->heap->item)->entries, IN_RULE)
                : next_of_subject(scan, scan_subject(scan, 0));

        scan->heap->key = e == NULL ? end : entry_key_of(e);
        if (!sift_down(scan) && e != NULL) {
            scan->key = entry_key_of(e);
            scan->given++;
            return e;
        }
        scan->is_paused = scan_is_partial(scan) && ++scan->visits > LONG_VISITS_MAX;
    }
    return NULL;
}
