/* interest: finds the subscriptions that match a subject.
 *
 * The table maps patterns ("orders.*.paid", "logs.>") to entries. Patterns without wildcards are
 * in one hash table, so a match needs one lookup, even among a million. Patterns with wildcards
 * are in a tree, in which a wildcard is a child like any other. So a match costs the depth of the
 * subject, not the number of subscriptions. An exception are patterns that differ in where they have
 * wildcards: a match may have to follow them all, up to INTEREST_VISITS_MAX nodes.
 *
 * Callers can cache the result of a match together with its stamp (interest_stamp()), which
 * changes when the result may have changed:
 *
 *     change of a pattern              changes the stamp of
 *     orders.eu.paid                   that subject
 *     orders.*.paid                    subjects that begin with "orders."
 *     *.eu.paid, >                     all subjects
 *
 * So inboxes that come and go do not invalidate other results. Stamps are counters shared by hash: a change
 * may also invalidate unrelated subjects, but is never missed. They are 64 bits wide and do not wrap around. The
 * counters take 10 kB, so a table has only one for all subjects until it has changed INTEREST_SPLIT_CHANGES times.
 *
 * Ownership  The table owns its nodes. Callers own the entries, and remove them before freeing them.
 * Threads    Any number of readers, or one writer; the caller does the locking. interest_stamp() needs no lock.
 * Memory     Only interest_add(), interest_touch() and interest_split() allocate. */
#ifndef NATTER_LIB_NATS_INTEREST_H
#define NATTER_LIB_NATS_INTEREST_H

#include "lib/base/bytes.h"
#include "lib/base/table.h"
#include "lib/nats/status.h"

#include <stdatomic.h>

/* An entry is embedded in the struct to be found. The owner sets <pattern_len>, and keeps the
 * pattern's text unchanged at <text_at> bytes after the start of the entry. There is no pointer
 * to the text, because with millions of entries eight bytes matter. */
struct interest_entry {
    struct interest_entry *next; /* ring of the entries with the same pattern */
    struct interest_entry *prev;
    uint32_t pattern_len;
    uint16_t owned[2]; /* for the owner; fills what would be padding */
};

/* Limit for patterns with wildcards. Matching recurses as deep. */
#define INTEREST_TOKENS_MAX 4096

/* A match gives up after this many tree nodes, which take several milliseconds. A node counts once more for each
 * INTEREST_TOKENS_PER_VISIT tokens of the subject that are compared with it. So a subject of up to 13 tokens never
 * reaches the limit, whatever the patterns. A match follows literal tokens first, so it always finds the patterns
 * without a '*'. */
#define INTEREST_VISITS_MAX 16384
#define INTEREST_TOKENS_PER_VISIT 16

/* The counters of changes: one for all subjects, by the hash of a whole subject, and by that of its first token. */
#define INTEREST_COUNTER_ALL 0
#define INTEREST_STAMPS_FULL 1024
#define INTEREST_STAMPS_FIRST 256
#define INTEREST_COUNTERS (1 + INTEREST_STAMPS_FULL + INTEREST_STAMPS_FIRST)
#define INTEREST_SPLIT_CHANGES 128

struct interest_node;

struct interest {
    size_t text_at;        /* offset from an entry to its pattern, the same for all */
    struct table literals; /* rings of entries, by whole pattern */
    struct table edges;    /* tree nodes, by parent and token */
    struct interest_node *root;
    uint32_t nodes_made; /* so far; may wrap around */
    uint64_t entry_count;
    uint64_t added_count;           /* entries added so far, including removed ones */
    _Atomic uint64_t *changes;      /* INTEREST_COUNTERS of them; NULL until interest_split() */
    _Atomic uint64_t early_changes; /* the only counter until then */
};

/* Prepares a table for entries whose patterns are <text_at> bytes after their start. Returns
 * false when memory is out. */
bool interest_init(struct interest *in, size_t text_at);
void interest_fini(struct interest *in); /* all entries must have been removed */

/* Gives the table all its counters now. False when out of memory: each change then still invalidates all results. */
bool interest_split(struct interest *in);

/* Adds <entry> under its pattern. Adding an entry twice is a bug in the caller.
 *   STATUS_BAD_SUBJECT    empty token, '>' not last, or wildcards and more than INTEREST_TOKENS_MAX tokens
 *   STATUS_OUT_OF_MEMORY
 * On failure the table is unchanged. */
enum status interest_add(struct interest *in, struct interest_entry *entry);

/* Removes <entry>, which must be in the table. Never fails or allocates. */
void interest_remove(struct interest *in, struct interest_entry *entry);

/* Invalidates cached results that contain <entry>, which stays in the table. */
void interest_touch(struct interest *in, const struct interest_entry *entry);
void interest_touch_pattern(struct interest *in, struct bytes pattern);

/* Invalidates all cached results; cheaper than many single calls. */
void interest_touch_all(struct interest *in);

/* Called for each match, in no particular order. Return false to stop. The table must not change
 * until interest_match() returns: a visitor that wants to remove an entry does so afterwards. */
typedef bool interest_visit_fn(struct interest_entry *entry, void *arg);

/* Calls <visit> for each entry whose pattern matches <subject>. Wildcards in <subject> are ordinary
 * tokens; a subject with an empty token matches nothing. *visited is the maximum number of tree nodes
 * to visit, and then the number visited; NULL: INTEREST_VISITS_MAX. Returns false if a visitor stopped the
 * search, or if it reached the maximum. */
bool interest_match(const struct interest *in, struct bytes subject, interest_visit_fn *visit,
                    void *arg, uint32_t *visited);

/* Returns one of the entries with this pattern, which has no wildcards; or NULL. */
struct interest_entry *interest_find_literal(const struct interest *in, struct bytes pattern);

/* Calls <visit> for each of these entries. Returns false if a visitor stopped that. */
bool interest_match_literal(const struct interest *in, struct bytes pattern,
                            interest_visit_fn *visit, void *arg);

/* The patterns that match a subject: for each, one of its entries. Subjects with the same patterns have the same
 * entries. */
#define INTEREST_PATTERNS_MAX 8
struct interest_patterns {
    uint32_t count;
    const struct interest_entry *entries[INTEREST_PATTERNS_MAX];
};

/* Finds the patterns that match <subject>, without a look at all their entries. <visited> is as for interest_match().
 * False if there are more than INTEREST_PATTERNS_MAX patterns, or if the search reached the maximum. */
bool interest_find_patterns(const struct interest *in, struct bytes subject,
                            struct interest_patterns *patterns, uint32_t *visited);

/* Identifies the stamp of one subject: the sum of these two counters and INTEREST_COUNTER_ALL. */
struct interest_stamp_at {
    const _Atomic uint64_t *changes; /* valid until interest_fini() */
    uint16_t first;
    uint16_t full;
};

/* <subject_hash> is the subject's bytes_hash(), which callers have already. Call it again for each match. */
struct interest_stamp_at interest_stamp_at(const struct interest *in, struct bytes subject,
                                           uint32_t subject_hash);

/* Read the stamp before the match and keep it with the result. The result is valid as long as the
 * stamp is the same. */
static inline uint64_t interest_stamp(struct interest_stamp_at at)
{
    return atomic_load_explicit(&at.changes[INTEREST_COUNTER_ALL], memory_order_acquire) +
           atomic_load_explicit(&at.changes[at.first], memory_order_acquire) +
           atomic_load_explicit(&at.changes[at.full], memory_order_acquire);
}

/* Calls <visit> for all entries, in no particular order, until it returns false. The table must not change
 * meanwhile. */
void interest_each(const struct interest *in, interest_visit_fn *visit, void *arg);

/* The same in parts, between which the table may change. It then visits some entries twice, and rarely misses one: see
 * table_next(). A part has a few patterns, and <visit> returns false to skip the rest of a part. Returns false at the
 * end. The walk begins as zeros. */
struct interest_walk {
    enum { INTEREST_WALK_LITERALS, INTEREST_WALK_EDGES } stage;
    uint32_t at;
    uint32_t slots;
};
bool interest_walk_on(const struct interest *in, struct interest_walk *walk,
                      interest_visit_fn *visit, void *arg);

/* Asserts that the structure is consistent; for tests. Takes time in proportion to the number of entries. */
void interest_check(const struct interest *in);

#endif
