/* table: a hash table of pointers. The caller supplies the hash and the comparison.
 *
 *     hashes   | 0 | 7 | 7'| 0 | c | ...     0: the slot is free
 *     items    | - | A | B | - | C | ...     12 bytes for each slot
 *
 * Open addressing with linear probing: a collision goes to the next free slot. A search scans the
 * hashes and rarely looks at more than one item. Removing an item moves later ones back, so there
 * are no tombstones and a table does not become slower with age.
 *
 * Ownership  The table owns its two arrays (one allocation; none while it is empty). Callers own
 *            the items and remove them before freeing them.
 * Threads    Any number of readers, or one writer.
 * Memory     table_add() grows a table that is 3/4 full by half, and a large one that is 7/8 full
 *            by a quarter. table_remove() shrinks it. Only growing can fail.
 * Cost       A large table moves its items a few at a time, with each change, so that no change takes long. */
#ifndef NATTER_LIB_BASE_TABLE_H
#define NATTER_LIB_BASE_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Limit of items in one table: 12 GiB of slots. table_add() fails beyond it. */
#define TABLE_ITEMS_MAX (UINT32_C(3) << 28)

/* A zeroed struct is an empty table. */
struct table {
    void **items;              /* followed by the hashes; NULL while the table is empty */
    uint32_t capacity;         /* slots */
    uint32_t count;            /* items */
    struct table_moves *moves; /* of a large table; otherwise NULL */
};

/* True if <item> is the one that <key> describes. Called only for items with the right hash. */
typedef bool table_equal_fn(const void *item, const void *key);

/* How often table_find() has met another item with the same hash, on this thread. That hardly ever happens by chance.
 * Tests read it to see that searches would be slow. */
extern _Thread_local uint32_t table_collisions;

/* Removes all items and frees the arrays. The table can be used again. */
void table_fini(struct table *t);

/* Number of items. */
uint32_t table_count(const struct table *t);

/* Returns the item with this <hash> for which <equal> returns true, or NULL. */
void *table_find(const struct table *t, uint32_t hash, table_equal_fn *equal, const void *key);

/* Whether <item> is in the table under this <hash>. It only compares the pointer. */
bool table_contains(const struct table *t, uint32_t hash, const void *item);

/* Adds <item>, which is not NULL and not in the table yet. Returns false and changes nothing when
 * memory is out or the table is full. */
bool table_add(struct table *t, uint32_t hash, void *item);

/* Removes <item>, which was added under <hash>. Returns false if it is not in the table. */
bool table_remove(struct table *t, uint32_t hash, const void *item);

/* Replaces <old> by <item>; both have the same <hash>. Returns false if <old> is not in the
 * table. Never allocates. */
bool table_replace(struct table *t, uint32_t hash, const void *old, void *item);

/* Returns the next item, in no particular order, or NULL at the end. *at is 0 at the start.
 *
 *     for (uint32_t at = 0; (item = table_next(t, &at)) != NULL;)
 *
 * To free all items, free them in a walk, then call table_fini().
 *
 * If the table changes during the walk, items can be found twice, and those near a removed one can be missing. If
 * table_slots() changes, the walk has to begin again. */
void *table_next(const struct table *t, uint32_t *at);

/* Changes when the table is resized. */
uint32_t table_slots(const struct table *t);

/* Asserts that the structure is consistent; for tests. Takes time in proportion to the capacity. */
void table_check(const struct table *t);

#endif
