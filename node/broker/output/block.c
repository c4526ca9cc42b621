#include "node/broker/output/block.h"

#include "lib/base/minmax.h"
#include "lib/base/poison.h"

#include <assert.h>
#include <stdlib.h>

struct size_class {
    unsigned index;
    size_t bytes;
};

/* The classes have 32, 40, 48, 56, 64, 80, 96 bytes, and so on. <capacity> is at most BLOCK_POOLED_BYTES_MAX. */
static inline struct size_class size_class_of(size_t capacity)
{
    size_t below = max_of(capacity, 32) - 1;
    unsigned shift = 61 - (unsigned)__builtin_clzll(below); /* leaves the three highest bits */

    return (struct size_class){.index = 4 * shift + (unsigned)(below >> shift) - 15,
                               .bytes = ((below >> shift) + 1) << shift};
}

void block_pool_trim(struct block_pool *pool)
{
    for (unsigned i = 0; i < BLOCK_SIZE_CLASSES; i++) {
        while (pool->spare[i] != NULL) {
            struct block *b = pool->spare[i];

            pool->spare[i] = b->next_free;
            free(b);
        }
    }
    pool->spare_bytes = 0;
}

void block_pool_fini(struct block_pool *pool)
{
    assert(pool->bytes_in_use == 0);
    assert(pool->bytes_unfilled == 0);
    block_pool_trim(pool);
}

struct block *block_take_loose(size_t capacity)
{
    size_t bytes = sizeof(struct block) +
                   (capacity > BLOCK_POOLED_BYTES_MAX ? capacity : size_class_of(capacity).bytes);
    struct block *b = bytes > UINT32_MAX ? NULL : malloc(bytes);

    if (b != NULL)
        *b = (struct block){.refs = 1, .capacity = (uint32_t)capacity, .bytes = (uint32_t)bytes};
    return b;
}

void block_adopt(struct block *b, struct block_pool *pool)
{
    b->pool = pool;
    pool->bytes_in_use += b->bytes;
}

__attribute__((noinline)) static struct block *allocate_block(struct block_pool *pool,
                                                              size_t capacity)
{
    struct block *b;

    /* The spare blocks have other sizes, and would leave no room for this one when it returns. */
    if (pool->spare_bytes > BLOCK_SPARE_BYTES_MAX - BLOCK_POOLED_BYTES_MAX &&
        capacity <= BLOCK_POOLED_BYTES_MAX)
        block_pool_trim(pool);
    b = block_take_loose(capacity);
    if (b != NULL)
        block_adopt(b, pool);
    return b;
}

struct block *block_take(struct block_pool *pool, size_t capacity)
{
    struct block **spare;
    struct block *b;

    if (capacity > BLOCK_POOLED_BYTES_MAX)
        return allocate_block(pool, capacity);
    spare = &pool->spare[size_class_of(capacity).index];
    b = *spare;
    if (b == NULL)
        return allocate_block(pool, capacity);
    UNPOISON(b, sizeof *b + capacity);
    *spare = b->next_free;
    pool->spare_bytes -= b->bytes;
    pool->bytes_in_use += b->bytes;
    b->refs = 1;
    b->capacity = (uint32_t)capacity;
    b->used = 0;
    b->audience = AUDIENCE_NONE;
    return b;
}

/* Returns the slot that has the audience's latest block, or else one for it. There are two to choose from, because
 * audiences that displace each other need a slice for each text and receiver. */
static inline struct block **latest_of(struct block_pool *pool, uint64_t audience)
{
    struct block **pair = &pool->latest[audience / 2 * 2 % BLOCK_AUDIENCE_SLOTS];

    if (pair[1] != NULL && pair[1]->audience == audience)
        return &pair[1];
    return pair[0] == NULL || pair[0]->audience == audience ? &pair[0] : &pair[1];
}

struct block *block_take_for(struct block_pool *pool, uint64_t audience, size_t len)
{
    struct block **latest;
    struct block *b;

    if (audience == AUDIENCE_NONE)
        return block_take(pool, len);
    latest = latest_of(pool, audience);
    b = *latest;
    if (b != NULL && b->audience == audience) {
        size_t next_capacity = min_of(2 * (size_t)b->capacity, BLOCK_SHARED_BYTES_MAX);

        if (b->capacity - b->used >= len) {
            block_ref(b);
            return b;
        }
        len = max_of(len, next_capacity / max_of(len, 1) * len); /* for texts of this size */
    }
    b = block_take(pool, len);
    if (b != NULL) {
        b->audience = audience;
        *latest = b;
    }
    return b;
}

void block_recycle(struct block *b)
{
    struct block_pool *pool = b->pool;
    struct block **latest = latest_of(pool, b->audience);
    struct block **spare;

    if (*latest == b)
        *latest = NULL;
    pool->bytes_in_use -= b->bytes;
    if (b->capacity > BLOCK_POOLED_BYTES_MAX ||
        pool->spare_bytes + b->bytes > BLOCK_SPARE_BYTES_MAX) {
        free(b);
        return;
    }
    spare = &pool->spare[size_class_of(b->capacity).index];
    b->next_free = *spare;
    *spare = b;
    pool->spare_bytes += b->bytes;
    POISON(b->data, b->bytes - sizeof *b);
    POISON(b, offsetof(struct block, next_free));
}
