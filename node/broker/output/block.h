/* block: reference-counted memory for messages.
 *
 * A shard reads from sockets into blocks and renders outgoing text into blocks. Outboxes hold slices of them.
 * When the last reference is gone, the block returns to its pool. Never overwrite bytes that a slice refers
 * to.
 *
 * One slow receiver keeps a whole block in memory, so a block must not hold texts for others. A text therefore gets a
 * block of its own size, or follows an earlier text for the same *audience*, which is a set of receivers.
 *
 * Ownership  A pool owns its free blocks. Other blocks belong to the holders of references.
 * Threads    One shard's. Reference counts are plain integers.
 * Memory     Sizes up to BLOCK_POOLED_BYTES_MAX are rounded up by at most a quarter, so that a pool can use a free
 *            block again. Larger blocks are allocated and freed each time. */
#ifndef NATTER_NODE_BROKER_OUTPUT_BLOCK_H
#define NATTER_NODE_BROKER_OUTPUT_BLOCK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define BLOCK_BYTES ((size_t)128 << 10) /* of the block that a shard reads into */
#define BLOCK_POOLED_BYTES_MAX (2 * BLOCK_BYTES)
#define BLOCK_SIZE_CLASSES                                                                         \
    53 /* 32 bytes, and four for each doubling up to BLOCK_POOLED_BYTES_MAX */
#define BLOCK_SPARE_BYTES_MAX ((size_t)2 << 20) /* in the free blocks that a pool keeps */

/* An audience is identified by a hash of its members, or is one of these. */
#define AUDIENCE_NONE 0    /* no text may follow */
#define AUDIENCE_PRIVATE 1 /* one outbox: see outbox_reserve() */
#define BLOCK_AUDIENCE_SLOTS 256

struct block {
    uint32_t refs;
    uint32_t capacity;
    uint32_t used;  /* by rendered texts; their writer advances it */
    uint32_t bytes; /* memory: <capacity> rounded up, and this header */
    union {
        uint64_t audience;
        struct block *next_free; /* among the pool's spare blocks */
    };
    struct block_pool *pool;
    char data[];
};

struct block_pool {
    size_t bytes_in_use;   /* memory of all blocks in use, without spare ones */
    size_t bytes_unfilled; /* part of <bytes_in_use>: reserved for data that has not arrived yet */
    size_t spare_bytes;
    bool is_scarce; /* the node is near its memory limit; the runtime sets it */
    struct block *spare[BLOCK_SIZE_CLASSES];
    /* The latest block of recent audiences, while somebody refers to it. These pointers hold no reference. */
    struct block *latest[BLOCK_AUDIENCE_SLOTS];
};

void block_pool_fini(struct block_pool *pool); /* all blocks must have been returned */

/* Frees the spare blocks. Call it when the shard is idle. */
void block_pool_trim(struct block_pool *pool);

/* Returns an empty block for <capacity> bytes. The caller holds the only reference. NULL if memory runs out. */
struct block *block_take(struct block_pool *pool, size_t capacity);

/* Returns the audience of one receiver with this unique <id>. That of several is the sum of theirs. It is even, so it
 * is never AUDIENCE_PRIVATE. */
static inline uint64_t block_audience_of(uint64_t id)
{
    uint64_t mixed = id * UINT64_C(0x9e3779b97f4a7c15);

    return 2 * ((mixed ^ mixed >> 29) * UINT64_C(0xbf58476d1ce4e5b9) >> 16);
}

/* Returns a reference to a block with room for <len> bytes behind <used>, for a text that all of <audience> will get.
 * While some of them have not been written the previous text, this is the same block, so their slices merge. Its
 * successors double, up to BLOCK_SHARED_BYTES_MAX. <audience> may be AUDIENCE_NONE. NULL if memory runs out. */
#define BLOCK_SHARED_BYTES_MAX ((size_t)64 << 10)
struct block *block_take_for(struct block_pool *pool, uint64_t audience, size_t len);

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
