/* Merges the entries of several sorted sources in the order of time. scan.h describes how to call it.
 *
 * The *search* comes first: it walks the tree of names, and lists the subjects that match the patterns. If the list is
 * complete, these subjects are the sources. Otherwise the entry sets of the rules are, which is a *full scan*.
 *
 * The merge uses a binary heap of sources. The store changes between chunks, so the heap holds no pointers to entries.
 * Each source has only a key, and its next entry does not come before that key. scan_next() looks up the real next
 * entry of the first source, corrects the key, and returns the entry if the source is still first.
 *
 * For example, room.a has messages at the times 10 and 40, and room.b has one at 20. Both keys begin at 0:
 *
 *     first source   its next entry   keys afterwards   result
 *     room.a         10               b 0, a 10         room.b may have an earlier one
 *     room.b         20               a 10, b 20        room.a may have an earlier one
 *     room.a         10               a 10, b 20        returns 10
 *     room.a         40               b 20, a 40        room.b may have an earlier one
 *     room.b         20               b 20, a 40        returns 20
 *
 * Work is counted in *visits*: one for each subject that the search looks at, and in a long search one for each
 * correction that returns nothing. A *short* search is complete within its first chunk, and is simply repeated in the
 * next one. A *long* search is kept between chunks, together with its heap. */
#include "node/features/values/scan.h"

#include "lib/base/array.h"

#include <stdlib.h>

/* A search with at most so many visits is short. It is repeated in each chunk, and so takes no memory between them. */
#define SHORT_VISITS_MAX 256
#define VISITS_PER_PATTERN 4 /* are added to that limit for each further pattern */
#define LONG_VISITS_MAX 2048 /* of a long search in one chunk */
/* If the caller wants more than one in so many entries of a full scan, a search would not save enough. */
#define FULL_SCAN_HITS_PART 4
/* The long searches of a store may together take its bytes divided by this. */
#define SEARCH_MEMORY_PART 4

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
    memset(scan, 0, offsetof(struct scan, sets)); /* <sets> is large, and scan_begin() fills it */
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

    /* A full scan skips the rules that cannot match, but only if there is a single pattern. */
    scan->pattern = index == 0 ? pattern : bytes_of_str(">");
    scan->digest = bytes_digest(pattern, scan->digest + pattern.len);

    /* The patterns are searched in order, so go on only if the search has stopped at this one. A literal pattern takes
     * one lookup, and one with wildcards is finished when subject_seek() finds nothing more. */
    while (search != NULL && !search->is_suspended && search->searched_patterns == index &&
           scan->visits++ < (search->is_long ? LONG_VISITS_MAX : visits_max)) {
        const struct subject *s = is_literal ? subject_find(scan->store, pattern)
                                             : subject_seek(scan->store, pattern, &search->from);

        if (!list_subject(search, pattern, s)) {
            search_drop(scan->store, &scan->search);
            return;
        }
        search->searched_patterns += is_literal || s == NULL;
    }
}

void scan_choose(struct scan *scan)
{
    struct search *search = scan->search;

    /* A kept search is useless if the patterns or the horizon have changed. This chunk then uses a full scan. */
    if (search == NULL || (search->is_long && search->digest != scan->digest)) {
        search_drop(scan->store, &scan->search);
        return;
    }
    if (!search->is_long)
        search->change = scan->store->change;
    search->digest = scan->digest;

    /* An incomplete list would miss entries. Use a full scan meanwhile, and keep the search for the next chunk. */
    scan->is_full_scan = search->searched_patterns < scan->pattern_count;
    search->is_long |= scan->is_full_scan;
}

struct search *scan_end(struct scan *scan)
{
    struct search *search = scan->search;
    struct store *store = scan->store;

    if (search != NULL && search->is_long) {
        uint64_t bytes = sizeof *search + search->cap * sizeof *search->sources;
        bool has_grown = bytes > search->charged_bytes;

        /* While the full scan finds enough of what the caller wants, the next chunk need not search on. */
        search->is_suspended = scan->hits * FULL_SCAN_HITS_PART > scan->returned;
        charge_search(store, search, bytes);
        /* Only a search that has grown is dropped for its memory. The others may finish. */
        if (!has_grown || store->search_bytes <= store->charged_bytes / SEARCH_MEMORY_PART)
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

/* Returns the entry of this tree that follows the last returned one, in the direction of the scan; or NULL. */
static struct entry *next_in(const struct scan *scan, struct tree_node *root, enum order order)
{
    return (scan->direction == SCAN_FORWARD ? entry_after : entry_before)(root, order, scan->key);
}

/* The same for the history or the value of <s>, which is NULL if the subject is gone. */
static struct entry *next_of_subject(const struct scan *scan, const struct subject *s)
{
    if (s != NULL && scan->goal == SCAN_HISTORY)
        return next_in(scan, s->history, IN_HISTORY);
    if (s == NULL || s->value == NULL)
        return NULL;
    return entry_key_compare(scan->key, entry_key_of(s->value)) < 0 ? s->value : NULL;
}

void scan_begin(struct scan *scan, struct entry_key after, enum scan_direction direction)
{
    scan->key = after;
    scan->direction = direction;
    scan->heap = scan->is_full_scan ? scan->sets : scan->search->sources;
    scan->heap_count = scan->is_full_scan ? 0 : scan->search->count;
    if (scan->is_full_scan) {
        for (const struct rule *rule = scan->store->rules; rule != NULL; rule = rule->next) {
            bool has_wanted_kind = scan->goal != SCAN_HISTORY || rule->history_max > 0;

            if (has_wanted_kind &&
                (rule->is_retained || subject_overlap(rule->pattern, scan->pattern)))
                scan->heap[scan->heap_count++].item = &rule->sets[MESSAGES];
            if (scan->goal == SCAN_ALL)
                scan->heap[scan->heap_count++].item = &rule->sets[DELETIONS];
        }
    } else if (scan->search->direction == direction) {
        return; /* the search has a heap already, and its keys are still valid bounds */
    } else {
        scan->search->direction = direction;
    }
    /* With equal keys, the sources are a heap in any order. */
    for (uint32_t i = 0; i < scan->heap_count; i++)
        scan->heap[i].key = after;
}

struct entry *scan_next(struct scan *scan)
{
    /* A source without further entries gets this key, which sorts last. If it is first, the scan has ended. */
    struct entry_key end = entry_key_behind(scan->direction == SCAN_FORWARD ? NEVER : 0);

    while (scan->heap_count > 0 && scan->heap->key.time_ns != end.time_ns && !scan->is_paused) {
        struct entry *e =
            scan->is_full_scan
                ? next_in(scan, ((const struct entry_set *)scan->heap->item)->entries, IN_RULE)
                : next_of_subject(scan, scan_subject(scan, 0));

        /* If the source stays first with its real key, no other source can have an entry before <e>. */
        scan->heap->key = e == NULL ? end : entry_key_of(e);
        if (!sift_down(scan) && e != NULL) {
            scan->key = entry_key_of(e);
            scan->returned++;
            return e;
        }
        /* A long search can have very many sources to correct before it finds an entry. */
        scan->is_paused = scan_is_partial(scan) && ++scan->visits > LONG_VISITS_MAX;
    }
    return NULL;
}
