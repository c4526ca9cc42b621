/* scan: visits the entries that some patterns may match, in the order of time. Each scan serves one portion:
 *
 *     scan_init(), scan_add_pattern()..., scan_choose(), scan_begin(), scan_next()..., scan_end()
 *
 * A *search* lists the subjects that match. The scan merges their entries, so a reader of one room pays nothing for the
 * others. A *long* search takes several portions. Meanwhile the scan is *full*: it merges all entries of the rules, and
 * may well finish first. The caller checks each entry, and keeps only a key and the search between portions.
 *
 * Threads    The store stays locked for a whole scan, at least for reading.
 * Memory     A struct scan_source for each subject. All long searches together may take a quarter as much as their
 * store.
 *            Beyond that, or when out of memory, a search begins again in the next portion. */
#ifndef NATTER_NODE_FEATURES_VALUES_SCAN_H
#define NATTER_NODE_FEATURES_VALUES_SCAN_H

#include "node/features/values/store.h"

/* Of current and retired rules, with those for retained messages. */
#define SCAN_SETS_MAX (2 * (LAST_VALUE_RULES_MAX + 1) * ENTRY_SETS)

enum scan_goal { SCAN_VALUES, SCAN_HISTORY, SCAN_ALL };

enum scan_direction { SCAN_BACKWARD = -1, SCAN_FORWARD = 1 };

/* A subject, or a set in a full scan. */
struct scan_source {
    struct entry_key key; /* its next entry does not come before this */
    uint32_t hash;        /* of the subject's name */
    const void *item;     /* a subject may have been freed since: see scan_subject() */
};

/* It may lack messages and tombstones that the store has got since it began. */
struct search {
    struct scan_source *sources;
    uint32_t count;
    uint32_t cap;
    uint32_t done_count;     /* of patterns */
    struct subject_key from; /* for the next pattern */
    uint64_t digest;         /* of all patterns, and the horizon */
    uint64_t change;         /* of the store, when it began */
    uint64_t charged_bytes;
    enum scan_direction direction; /* of the heap in <sources>; 0: they are none yet */
    bool is_long;
    bool is_suspended; /* the full scan finds enough */

    /* for a reader */
    struct version_vector end; /* of the messages that a long search covers */
    uint32_t checked_count;    /* of subjects whose tombstones mean no gap */
};

struct scan {
    struct store *store;
    struct search *search; /* or NULL */
    enum scan_goal goal;
    enum scan_direction direction;
    bool is_full_scan;
    bool is_paused;       /* see scan_next() */
    struct bytes pattern; /* the only one, or ">" */
    uint32_t pattern_count;
    uint64_t digest;
    uint64_t visits;      /* of subjects */
    uint64_t given;       /* entries */
    uint64_t hits;        /* the caller counts those that it wanted */
    struct entry_key key; /* of the last one */
    struct scan_source *heap;
    uint32_t heap_count;
    struct scan_source sets[SCAN_SETS_MAX];
};

/* Takes over *search, and begins one if that is NULL. If <search> itself is NULL, the scan is full, and needs only
 * scan_begin() and scan_next(). SCAN_ALL needs that. */
void scan_init(struct scan *scan, struct store *store, enum scan_goal goal, struct search **search);
void scan_add_pattern(struct scan *scan, struct bytes pattern);

/* Sets <is_full_scan>. Drops the search if the patterns differ from those of the last portion. */
void scan_choose(struct scan *scan);

/* Whether it reads the subjects of a long search, and so may lack what is newer than that. */
static inline bool scan_is_partial(const struct scan *scan)
{
    return !scan->is_full_scan && scan->search->is_long;
}

/* Returns one of the subjects of the search, or NULL if it is gone. scan_next() changes their order. */
const struct subject *scan_subject(const struct scan *scan, uint32_t index);

/* Begins next to a key, perhaps once more. Only SCAN_HISTORY can go backward. Unless the direction changes, a search
 * may leave out the entries that came before the last one that it has given. */
void scan_begin(struct scan *scan, struct entry_key after, enum scan_direction direction);

/* Returns NULL at the end, or with <is_paused> if a long search has worked enough for one portion. */
struct entry *scan_next(struct scan *scan);

/* Returns the search for the next portion, or NULL. The caller owns it. */
struct search *scan_end(struct scan *scan);

/* Frees *search, which may be NULL, and clears it. It needs no lock. */
void search_drop(struct store *store, struct search **search);

#endif
