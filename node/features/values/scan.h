/* scan: iterates over the entries that some patterns may match, in the order of time. Replays, readers and transfers
 * use it. It may return entries that do not match, so the caller checks each one.
 *
 * A scan merges sorted sources with a heap. It has two ways to choose them, like a database:
 *
 * - A *search* lists the matching subjects from the tree of names, and the scan merges the entries of only these. So
 *   a reader of one chat room pays nothing for the other rooms.
 * - A *full scan* merges all entries of the rules that may match. That is cheaper if the caller wants most of them,
 *   or only the latest few.
 *
 * A scan lives for one chunk, since the store is unlocked between chunks:
 *
 *     scan_init(), scan_add_pattern()..., scan_choose(), scan_begin(), scan_next()..., scan_end()
 *
 * A search that does not finish within its first chunk is *long*. The caller keeps it for the next chunk,
 * together with the key of the last entry. Until the search is complete, each chunk uses a full scan, which may
 * well finish first.
 *
 * Threads    The store stays locked for a whole scan, at least for reading.
 * Memory     A struct scan_source for each subject. All long searches together may take a quarter as much as their
 *            store. Beyond that, or when out of memory, a search begins again in the next chunk. */
#ifndef NATTER_NODE_FEATURES_VALUES_SCAN_H
#define NATTER_NODE_FEATURES_VALUES_SCAN_H

#include "node/features/values/store.h"

/* Of current and retired rules, with those for retained messages. */
#define SCAN_SETS_MAX (2 * (LAST_VALUE_RULES_MAX + 1) * ENTRY_SETS)

/* A scan looks for last values, history, or all entries including deletions. */
enum scan_goal { SCAN_VALUES, SCAN_HISTORY, SCAN_ALL };

enum scan_direction { SCAN_BACKWARD = -1, SCAN_FORWARD = 1 };

/* A subject, or a set in a full scan. */
struct scan_source {
    struct entry_key key; /* its next entry does not come before this */
    uint32_t hash;        /* of the subject's name */
    const void *item;     /* a subject may have been freed since: see scan_subject() */
};

/* The subjects that match the patterns. The list may lack subjects that the store has got since the search began. */
struct search {
    struct scan_source *sources;
    uint32_t count;
    uint32_t cap;
    uint32_t searched_patterns; /* how many patterns have all their subjects in the list */
    struct subject_key from;    /* the cursor in the tree of names, for the pattern after these */
    uint64_t digest;            /* of all patterns, and the horizon */
    uint64_t change;            /* of the store, when it began */
    uint64_t charged_bytes;
    enum scan_direction direction; /* of the heap in <sources>; 0: they are no heap yet */
    bool is_long;
    bool is_suspended; /* the full scan has so many hits that searching on does not pay */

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
    uint64_t returned;    /* entries that scan_next() has returned */
    uint64_t hits;        /* how many of these the caller wanted; the caller counts them */
    struct entry_key key; /* of the last returned entry */
    struct scan_source *heap;
    uint32_t heap_count;
    struct scan_source sets[SCAN_SETS_MAX];
};

/* Takes over *search, or begins a search if *search is NULL. If <search> itself is NULL, this is a full scan, which
 * needs only scan_begin() and scan_next(). SCAN_ALL works only in that way. */
void scan_init(struct scan *scan, struct store *store, enum scan_goal goal, struct search **search);

/* Adds a pattern, and goes on with the search for its subjects. Add the same patterns in the same order in each
 * chunk. */
void scan_add_pattern(struct scan *scan, struct bytes pattern);

/* Sets <is_full_scan>. Drops the search if the patterns differ from those of the last chunk. */
void scan_choose(struct scan *scan);

/* Whether it reads the subjects of a long search, and so may lack what is newer than that. */
static inline bool scan_is_partial(const struct scan *scan)
{
    return !scan->is_full_scan && scan->search->is_long;
}

/* Returns one of the subjects of the search, or NULL if it is gone. scan_next() changes their order. */
const struct subject *scan_subject(const struct scan *scan, uint32_t index);

/* Positions the scan just past the key <after>, in <direction>. It may be called again. Only SCAN_HISTORY can go
 * backward. A search keeps its heap while the direction stays, so it may leave out entries before the last one that
 * it returned. */
void scan_begin(struct scan *scan, struct entry_key after, enum scan_direction direction);

/* Returns NULL at the end, or with <is_paused> if a long search has worked enough for one chunk. */
struct entry *scan_next(struct scan *scan);

/* Returns the search for the next chunk, or NULL. The caller owns it. */
struct search *scan_end(struct scan *scan);

/* Frees *search, which may be NULL, and clears it. It needs no lock. */
void search_drop(struct store *store, struct search **search);

#endif
