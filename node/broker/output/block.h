/* block: reference-counted memory for messages.
 *
 * A shard reads from sockets into blocks and renders outgoing text into blocks. Outboxes hold slices of them.
 * When the last reference is gone, the block returns to its pool. Never overwrite bytes that a slice refers
 * to.
 *
 * Ownership  A pool owns its free blocks. Other blocks belong to the holders of references.
 * Threads    One shard's. Reference counts are plain integers.
 * Limits     Pooled blocks have BLOCK_BYTES. Blocks of other sizes are allocated and freed each time. */
#ifndef NATTER_NODE_BROKER_OUTPUT_BLOCK_H
#define NATTER_NODE_BROKER_OUTPUT_BLOCK_H

#include <stddef.h>
#include <stdint.h>

#define BLOCK_BYTES ((size_t)128 << 10)
#define BLOCK_SPARE_MAX 16 /* free blocks that a pool keeps */

struct block {
    uint32_t refs;
    uint32_t capacity;
    struct block *next_free; /* among the pool's spare blocks */
    struct block_pool *pool;
    char data[];
};

struct block_pool {
    struct block *spare;
    size_t spare_count;
    size_t bytes_in_use;   /* capacity of all blocks in use, without spare ones */
    size_t bytes_unfilled; /* part of <bytes_in_use>: reserved for data that has not arrived yet */
};

void block_pool_fini(struct block_pool *pool); /* all blocks must have been returned */

/* Frees the spare blocks. Call it when the shard is idle. */
void block_pool_trim(struct block_pool *pool);

/* Return a block of BLOCK_BYTES, or of at least <capacity> bytes. The caller holds the only
 * reference. NULL if memory runs out. */
struct block *block_take(struct block_pool *pool);
struct block *block_take_sized(struct block_pool *pool, size_t capacity);

/* Returns a block without a pool, to pass it to another shard, which calls block_adopt(). NULL if
 * memory runs out. Free it with free() if no shard adopts it. */
struct block *block_take_loose(size_t capacity);
void block_adopt(struct block *b, struct block_pool *pool);

static inline void block_ref(struct block *b)
{
    b->refs++;
}

void block_recycle(struct block *b); /* internal: see block_unref() */

static inline void block_unref(struct block *b)
{
    if (--b->refs == 0)
        block_recycle(b);
}

#endif
