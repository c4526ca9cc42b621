#include "node/broker/output/block.h"

#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>
#include <stdlib.h>

static struct block_pool pool;

static void begin(void)
{
    pool = (struct block_pool){0};
}

static void end(void)
{
    block_pool_fini(&pool);
}

TestSuite(block, .init = begin, .fini = end);

Test(block, unreferenced_block_is_reused_for_a_similar_size)
{
    struct block *b = block_take(&pool, 1000);
    struct block *reused;

    block_ref(b);
    block_unref(b);
    cr_expect_eq(pool.spare_bytes, 0, "there is another reference");
    block_unref(b);
    cr_expect_eq(pool.bytes_in_use, 0);
    out_of_memory_begin(1, true);
    reused = block_take(&pool, 1020);
    out_of_memory_end();
    cr_assert_eq(reused, b);
    cr_expect(reused->refs == 1 && reused->capacity == 1020 && reused->used == 0);
    block_unref(reused);
}

Test(block, block_of_any_size_wastes_at_most_a_quarter)
{
    for (size_t size = 0; size < 2 * BLOCK_POOLED_BYTES_MAX; size += 1 + size / 50) {
        struct block *b = block_take(&pool, size);

        memset(b->data, 'x', size);
        cr_assert_geq(pool.bytes_in_use, sizeof *b + size);
        cr_assert_leq(pool.bytes_in_use, sizeof *b + 32 + size + size / 4);
        block_unref(b);
    }
    block_unref(block_take(&pool, BLOCK_POOLED_BYTES_MAX));
}

Test(block, adopted_block_counts_in_its_pool)
{
    struct block *b = block_take_loose(5000);

    cr_expect_eq(pool.bytes_in_use, 0);
    block_adopt(b, &pool);
    cr_expect_geq(pool.bytes_in_use, 5000);
    block_unref(b);
    cr_expect_eq(pool.bytes_in_use, 0);
}

Test(block, block_without_pool_can_be_freed)
{
    free(block_take_loose(5000));
}

/* Leaves the pool as a burst does. */
static void fill_pool(void)
{
    struct block *taken[BLOCK_SPARE_BYTES_MAX / BLOCK_BYTES + 5];

    for (size_t i = 0; i < sizeof taken / sizeof taken[0]; i++)
        taken[i] = block_take(&pool, BLOCK_BYTES);
    for (size_t i = 0; i < sizeof taken / sizeof taken[0]; i++)
        block_unref(taken[i]);
}

Test(block, spare_blocks_are_limited_and_can_be_freed)
{
    fill_pool();
    cr_expect(pool.spare_bytes > 0 && pool.spare_bytes <= BLOCK_SPARE_BYTES_MAX);
    cr_expect_eq(pool.bytes_in_use, 0, "spare ones are not in use");
    block_pool_trim(&pool);
    cr_expect_eq(pool.spare_bytes, 0);
}

Test(block, full_pool_makes_room_for_a_new_size)
{
    struct block *b;

    fill_pool();
    block_unref(block_take(&pool, 200000));
    out_of_memory_begin(1, true);
    b = block_take(&pool, 200000);
    out_of_memory_end();
    cr_assert_not_null(b);
    block_unref(b);
}

static struct block *write_for(uint64_t audience, uint32_t len)
{
    struct block *b = block_take_for(&pool, audience, len);

    b->used += len;
    return b;
}

Test(block, two_audiences_with_the_same_slot_both_keep_their_blocks)
{
    struct block *texts[6];

    for (size_t i = 0; i < 6; i++)
        texts[i] = write_for(2 + i % 2 * BLOCK_AUDIENCE_SLOTS, 100);
    cr_expect(texts[2] == texts[4] && texts[3] == texts[5] && texts[4] != texts[5]);
    for (size_t i = 0; i < 6; i++)
        block_unref(texts[i]);
    for (size_t i = 0; i < BLOCK_AUDIENCE_SLOTS; i++)
        cr_expect_null(pool.latest[i]);
}

Test(block, only_texts_for_the_same_audience_share_a_block)
{
    struct block *texts[] = {write_for(2, 100),
                             write_for(2, 100),
                             write_for(4, 100),
                             write_for(2, 100),
                             write_for(2 + BLOCK_AUDIENCE_SLOTS, 1),
                             write_for(AUDIENCE_NONE, 1),
                             write_for(AUDIENCE_NONE, 1)};

    cr_expect_eq(texts[0]->capacity, 100, "the first text gets a block of its size");
    cr_expect(texts[1] == texts[3] && texts[1]->refs == 2);
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        cr_expect(i == 1 || texts[i]->refs == 1, "text %zu", i);
        block_unref(texts[i]);
    }
}

Test(block, audience_without_a_backlog_keeps_no_memory)
{
    for (int i = 0; i < 10; i++) {
        struct block *b = write_for(2, 100);

        cr_expect_eq(b->capacity, 100);
        block_unref(b);
        cr_expect_eq(pool.bytes_in_use, 0);
    }
}

Test(block, out_of_memory_returns_null)
{
    out_of_memory_begin(1, true);
    cr_expect_null(block_take(&pool, 1));
    cr_expect_null(block_take_for(&pool, 2, 1));
    cr_expect_null(block_take_loose(1));
    out_of_memory_end();
    cr_expect_eq(pool.bytes_in_use, 0);
}
