#include "lib/base/table.h"

#include <assert.h>
#include <stdlib.h>

#define CAPACITY_MIN 4
#define LARGE_CAPACITY (UINT32_C(64) << 10)

/* A table with at least this many slots has a struct table_moves, and moves its items a few at a time. */
#define GRADUAL_CAPACITY (UINT32_C(4) << 10)
/* Slots of the old arrays to empty with each change. Enough to finish before the table is resized again. */
#define MOVED_SLOTS 32

/* For a large table. While it is being resized, <old> has the old arrays, with the items that have not moved yet. No
 * item before <next> is left, and that slot is free, so a search never has to pass the emptied part. */
struct table_moves {
    uint32_t order;     /* see home_slot() */
    uint32_t old_order; /* the same for <old> */
    uint32_t next;
    struct table old; /* empty: all items have moved */
};

_Thread_local uint32_t table_collisions;

/* The hashes follow the items. None is 0 in a used slot. The table must not be empty. */
static uint32_t *hashes_of(const struct table *t)
{
    return (uint32_t *)(void *)(t->items + t->capacity);
}

/* 0 marks a free slot, so hash 0 is stored as 1. */
static uint32_t stored_hash(uint32_t hash)
{
    return hash == 0 ? 1 : hash;
}

/* The most items that <capacity> slots may hold: 3/4 of them, so that a free slot is never far.
 * Large tables are filled to 7/8; the extra slots to scan are in the same cache lines. */
static uint32_t max_items(uint32_t capacity)
{
    return (uint32_t)((uint64_t)capacity * (capacity < LARGE_CAPACITY ? 6 : 7) / 8);
}

/* Large tables grow in smaller steps: unused memory matters more there than the cost of moving items. */
static uint32_t next_capacity(uint32_t capacity)
{
    if (capacity == 0)
        return CAPACITY_MIN;
    return capacity + (capacity < LARGE_CAPACITY ? capacity / 2 : capacity / 4);
}

/* The slot where a search for <hash> begins.
 *
 * Multiplying by about 2^32 / golden ratio spreads poor hashes, such as connection numbers. Before that, an XOR with
 * <order> makes tables have unrelated orders. Otherwise, filling or emptying one table while walking another would work
 * through it from end to end, and its items would form a few large clusters. */
static uint32_t home_slot(uint32_t hash, uint32_t order, uint32_t capacity)
{
    uint32_t mixed = (hash ^ order) * UINT32_C(0x9e3779b1);

    return (uint32_t)(((uint64_t)mixed * capacity) >> 32);
}

/* A large table keeps its order when it grows. So items that move together stay together, and the new arrays are
 * touched page by page: the first touch of a page takes microseconds. When it shrinks, it gets another order: a walk
 * that empties a table leaves only the items at its end. */
static uint32_t order_of(const struct table *t)
{
    return t->moves != NULL ? t->moves->order : t->capacity * UINT32_C(0x85ebca6b);
}

static uint32_t next_slot(const struct table *t, uint32_t slot)
{
    return slot + 1 == t->capacity ? 0 : slot + 1;
}

/* Number of slots from <from> to <to>, wrapping around. */
static uint32_t probe_distance(const struct table *t, uint32_t from, uint32_t to)
{
    return to >= from ? to - from : to + t->capacity - from;
}

static bool is_moving(const struct table *t)
{
    return t->moves != NULL && t->moves->old.items != NULL;
}

static void free_old(struct table_moves *moves)
{
    free(moves->old.items);
    moves->old = (struct table){0};
}

void table_fini(struct table *t)
{
    if (t->moves != NULL)
        free_old(t->moves);
    free(t->moves);
    free(t->items);
    *t = (struct table){0};
}

uint32_t table_count(const struct table *t)
{
    return t->count;
}

/* Looks at the arrays of <t> only. */
static void *find_item(const struct table *t, uint32_t order, uint32_t hash, table_equal_fn *equal,
                       const void *key)
{
    uint32_t stored = stored_hash(hash);
    const uint32_t *hashes;

    if (t->count == 0)
        return NULL;
    hashes = hashes_of(t);
    for (uint32_t i = home_slot(stored, order, t->capacity); hashes[i] != 0; i = next_slot(t, i)) {
        if (hashes[i] != stored)
            continue;
        if (equal(t->items[i], key))
            return t->items[i];
        table_collisions++;
    }
    return NULL;
}

void *table_find(const struct table *t, uint32_t hash, table_equal_fn *equal, const void *key)
{
    void *found = find_item(t, order_of(t), hash, equal, key);

    if (found != NULL || !is_moving(t))
        return found;
    return find_item(&t->moves->old, t->moves->old_order, hash, equal, key);
}

static bool is_same_item(const void *item, const void *key)
{
    return item == key;
}

bool table_contains(const struct table *t, uint32_t hash, const void *item)
{
    return table_find(t, hash, is_same_item, item) != NULL;
}

/* Stores an item in the first free slot after its home slot; there must be one. */
static void insert_item(struct table *t, uint32_t hash, void *item)
{
    uint32_t *hashes = hashes_of(t);
    uint32_t i = home_slot(hash, order_of(t), t->capacity);

    while (hashes[i] != 0)
        i = next_slot(t, i);
    hashes[i] = hash;
    t->items[i] = item;
}

/* Empties at least <slots> slots of the old arrays, and always whole clusters. */
static void move_items(struct table *t, uint32_t slots)
{
    struct table_moves *moves = t->moves;
    struct table *old = &moves->old;
    uint32_t *hashes = hashes_of(old);

    for (uint32_t n = 0; old->count > 0 && (n < slots || hashes[moves->next] != 0); n++) {
        uint32_t i = moves->next;

        moves->next = next_slot(old, i);
        if (hashes[i] == 0)
            continue;
        insert_item(t, hashes[i], old->items[i]);
        hashes[i] = 0;
        old->items[i] = NULL;
        old->count--;
    }
    if (old->count == 0)
        free_old(moves);
}

static void begin_moving(struct table_moves *moves, const struct table *old, bool shrinks)
{
    moves->old = *old;
    moves->old.moves = NULL;
    moves->old_order = moves->order;
    if (shrinks)
        moves->order = moves->order * UINT32_C(0x9e3779b1) + 1;
    moves->next = 0;
    while (hashes_of(old)[moves->next] != 0)
        moves->next++;
}

static void copy_items(struct table *to, const struct table *from)
{
    for (uint32_t i = 0; i < from->capacity; i++) {
        if (hashes_of(from)[i] != 0)
            insert_item(to, hashes_of(from)[i], from->items[i]);
    }
}

/* Allocates the arrays of <t>, and what a large table needs besides. */
static bool allocate(struct table *t)
{
    static _Atomic uint32_t large_tables;

    t->items = calloc(t->capacity, sizeof(void *) + sizeof(uint32_t));
    if (t->items == NULL || t->capacity < GRADUAL_CAPACITY || t->moves != NULL)
        return t->items != NULL;
    t->moves = calloc(1, sizeof *t->moves);
    if (t->moves == NULL) {
        free(t->items);
        return false;
    }
    t->moves->order = ++large_tables * UINT32_C(0x85ebca6b);
    return true;
}

/* Gives the table new arrays of <capacity> slots. Returns false and changes nothing when memory is out. */
static bool resize_table(struct table *t, uint32_t capacity)
{
    bool is_large = capacity >= GRADUAL_CAPACITY;
    struct table resized = {
        .capacity = capacity, .count = t->count, .moves = is_large ? t->moves : NULL};

    if (!allocate(&resized))
        return false;
    if (is_moving(t))
        move_items(t, UINT32_MAX);
    if (is_large && t->moves != NULL) {
        begin_moving(t->moves, t, capacity < t->capacity);
    } else {
        copy_items(&resized, t);
        free(t->moves);
        free(t->items);
    }
    *t = resized;
    return true;
}

bool table_add(struct table *t, uint32_t hash, void *item)
{
    assert(item != NULL);
    if (t->count == TABLE_ITEMS_MAX)
        return false;
    if (t->count >= max_items(t->capacity)) {
        if (!resize_table(t, next_capacity(t->capacity)))
            return false;
    }
    insert_item(t, stored_hash(hash), item);
    t->count++;
    if (is_moving(t))
        move_items(t, MOVED_SLOTS);
    return true;
}

/* Frees the slot <hole>. Items after it that a search would no longer find move back. */
static void free_slot(struct table *t, uint32_t order, uint32_t hole)
{
    uint32_t *hashes = hashes_of(t);

    for (uint32_t i = next_slot(t, hole); hashes[i] != 0; i = next_slot(t, i)) {
        uint32_t home = home_slot(hashes[i], order, t->capacity);

        if (probe_distance(t, home, i) < probe_distance(t, hole, i))
            continue; /* its home slot is after the hole: it can stay */
        hashes[hole] = hashes[i];
        t->items[hole] = t->items[i];
        hole = i;
    }
    hashes[hole] = 0;
    t->items[hole] = NULL;
}

static void shrink_if_sparse(struct table *t)
{
    if (t->count == 0)
        table_fini(t);
    else if (t->capacity > CAPACITY_MIN && t->count < t->capacity / 8)
        (void)resize_table(t, t->capacity / 2); /* if memory is out, the table stays large */
}

/* Returns the slot of <item> in the arrays of <t>, or its capacity if it is not there. */
static uint32_t slot_of(const struct table *t, uint32_t order, uint32_t hash, const void *item)
{
    uint32_t stored = stored_hash(hash);
    const uint32_t *hashes;

    if (t->count == 0)
        return t->capacity;
    hashes = hashes_of(t);
    for (uint32_t i = home_slot(stored, order, t->capacity); hashes[i] != 0; i = next_slot(t, i)) {
        if (t->items[i] == item && hashes[i] == stored) /* it may be there under two hashes */
            return i;
    }
    return t->capacity;
}

/* Removes the item from the arrays of <t>. */
static bool remove_item(struct table *t, uint32_t order, uint32_t hash, const void *item)
{
    uint32_t slot = slot_of(t, order, hash, item);

    if (slot == t->capacity)
        return false;
    free_slot(t, order, slot);
    return true;
}

bool table_remove(struct table *t, uint32_t hash, const void *item)
{
    if (!remove_item(t, order_of(t), hash, item)) {
        if (!is_moving(t) || !remove_item(&t->moves->old, t->moves->old_order, hash, item))
            return false;
        t->moves->old.count--;
    }
    t->count--;
    if (is_moving(t))
        move_items(t, MOVED_SLOTS);
    shrink_if_sparse(t);
    return true;
}

bool table_replace(struct table *t, uint32_t hash, const void *old, void *item)
{
    struct table *at = t;
    uint32_t slot = slot_of(t, order_of(t), hash, old);

    assert(item != NULL);
    if (slot == t->capacity && is_moving(t)) {
        at = &t->moves->old;
        slot = slot_of(at, t->moves->old_order, hash, old);
    }
    if (slot == at->capacity)
        return false;
    at->items[slot] = item;
    return true;
}

uint32_t table_slots(const struct table *t)
{
    return t->capacity + (is_moving(t) ? t->moves->old.capacity : 0);
}

/* Begins with the old arrays: an item that moves between two calls is found twice, but never missed. */
void *table_next(const struct table *t, uint32_t *at)
{
    uint32_t begin = is_moving(t) ? t->moves->old.capacity : 0;

    if (*at < begin) {
        void *item = table_next(&t->moves->old, at);

        if (item != NULL)
            return item;
    }
    while (*at - begin < t->capacity) {
        uint32_t i = (*at)++ - begin;

        if (hashes_of(t)[i] != 0)
            return t->items[i];
    }
    return NULL;
}

static void check_arrays(const struct table *t, uint32_t order)
{
    const uint32_t *hashes = t->items == NULL ? NULL : hashes_of(t);

    for (uint32_t i = 0; i < t->capacity; i++) {
        assert((hashes[i] == 0) == (t->items[i] == NULL));
        for (uint32_t j = home_slot(hashes[i], order, t->capacity); hashes[i] != 0 && j != i;
             j = next_slot(t, j))
            assert(hashes[j] != 0);
    }
}

static uint32_t count_used(const struct table *t)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < t->capacity; i++)
        count += hashes_of(t)[i] != 0;
    return count;
}

void table_check(const struct table *t)
{
    const struct table *old = is_moving(t) ? &t->moves->old : NULL;

    assert((t->capacity == 0) == (t->count == 0));
    assert((t->capacity == 0) == (t->items == NULL));
    assert((t->moves != NULL) == (t->capacity >= GRADUAL_CAPACITY));
    assert(t->count <= max_items(t->capacity));
    check_arrays(t, order_of(t));
    if (old != NULL) {
        check_arrays(old, t->moves->old_order);
        assert(count_used(old) == old->count && old->count > 0);
    }
    assert(count_used(t) + (old == NULL ? 0 : old->count) == t->count);
}
