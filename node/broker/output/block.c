#include "node/broker/output/block.h"

#include "lib/base/poison.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/mman.h>

#define PAGE_BYTES 4096 /* the smallest page size; others are multiples of it */

void block_pool_trim(struct block_pool *pool)
{
    while (pool->spare != NULL) {
        struct block *b = pool->spare;

        pool->spare = b->next_free;
        free(b);
    }
    pool->spare_count = 0;
}

void block_pool_fini(struct block_pool *pool)
{
    assert(pool->bytes_in_use == 0);
    assert(pool->bytes_unfilled == 0);
    block_pool_trim(pool);
}

/* Maps all pages of a new block at once, which is faster than one page fault for each. Optional: failures are
 * ignored. */
static void populate_pages(struct block *b)
{
#ifdef MADV_POPULATE_WRITE
    uintptr_t page = PAGE_BYTES;
    uintptr_t begin = ((uintptr_t)b->data + page - 1) & ~(page - 1);
    uintptr_t end = ((uintptr_t)b->data + b->capacity) & ~(page - 1);

    if (begin < end)
        (void)madvise((void *)begin, end - begin, MADV_POPULATE_WRITE);
#else
    (void)b;
#endif
}

struct block *block_take(struct block_pool *pool)
{
    struct block *b = pool->spare;

    if (b == NULL) {
        b = block_take_sized(pool, BLOCK_BYTES);
        if (b != NULL)
            populate_pages(b);
        return b;
    }
    pool->spare = b->next_free;
    pool->spare_count--;
    UNPOISON(b, sizeof *b + BLOCK_BYTES);
    pool->bytes_in_use += b->capacity;
    b->refs = 1;
    return b;
}

struct block *block_take_loose(size_t capacity)
{
    struct block *b;

    assert(capacity <= UINT32_MAX);
    b = malloc(sizeof *b + capacity);
    if (b != NULL)
        *b = (struct block){.refs = 1, .capacity = (uint32_t)capacity};
    return b;
}

void block_adopt(struct block *b, struct block_pool *pool)
{
    b->pool = pool;
    pool->bytes_in_use += b->capacity;
}

struct block *block_take_sized(struct block_pool *pool, size_t capacity)
{
    struct block *b = block_take_loose(capacity);

    if (b != NULL)
        block_adopt(b, pool);
    return b;
}

void block_recycle(struct block *b)
{
    struct block_pool *pool = b->pool;

    pool->bytes_in_use -= b->capacity;
    if (b->capacity != BLOCK_BYTES || pool->spare_count == BLOCK_SPARE_MAX) {
        free(b);
        return;
    }
    b->next_free = pool->spare;
    pool->spare = b;
    pool->spare_count++;
    POISON(b, offsetof(struct block, next_free));
    POISON(b->data, BLOCK_BYTES);
}
