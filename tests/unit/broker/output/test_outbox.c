#include "node/broker/output/outbox.h"

#include "lib/base/random.h"
#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>
#include <stdlib.h>

/* ---- helpers ---- */

static struct block_pool blocks;
static struct slice_pool slices;
static struct writer writer;
static struct outbox outbox;

static void begin(void)
{
    blocks = (struct block_pool){0};
    slices = (struct slice_pool){0};
    writer = (struct writer){.pool = &blocks};
    outbox = (struct outbox){0};
}

static void end(void)
{
    outbox_check(&outbox);
    outbox_clear(&outbox, &slices);
    cr_expect_null(outbox.first);
    writer_fini(&writer);
    slice_pool_trim(&slices, SIZE_MAX);
    block_pool_fini(&blocks); /* asserts that every block has come back */
}

TestSuite(outbox, .init = begin, .fini = end);

static void append(struct block *b, size_t from, size_t len)
{
    cr_assert(outbox_append(&outbox, &slices, b, b->data + from, len));
    outbox_check(&outbox);
}

static void append_text(const char *text)
{
    cr_assert(outbox_append_copy(&outbox, &slices, &writer, bytes_of_str(text)));
    outbox_check(&outbox);
}

static void consume(size_t n)
{
    outbox_consume(&outbox, &slices, n);
    outbox_check(&outbox);
}

static void compact(void)
{
    outbox_compact(&outbox, &slices, &blocks);
    outbox_check(&outbox);
}

static struct block *new_block(const char *text, size_t capacity)
{
    struct block *b = block_take_sized(&blocks, capacity);

    cr_assert_not_null(b);
    memcpy(b->data, text, strlen(text));
    return b;
}

/* Returns what one writev() with at most <pieces_max> entries would write. */
static const char *gather_with(size_t pieces_max, size_t scratch_len)
{
    static char text[1 << 16];
    static char scratch[4096];
    struct outbox rest = outbox;
    size_t used = 0;
    struct iovec iov[64];
    size_t pieces = outbox_gather(&rest, iov, pieces_max, scratch, scratch_len);

    cr_assert_leq(pieces, pieces_max);
    for (size_t i = 0; i < pieces; i++) {
        memcpy(text + used, iov[i].iov_base, iov[i].iov_len);
        used += iov[i].iov_len;
    }
    text[used] = '\0';
    return text;
}

static const char *gather_all(void)
{
    return gather_with(64, 4096);
}

static size_t slice_count(void)
{
    size_t count = 0;

    for (const struct slice *s = outbox.first; s != NULL; s = s->next)
        count++;
    return count;
}

static bool has_earlier_slice_of_block(const struct slice *s)
{
    for (const struct slice *t = outbox.first; t != s; t = t->next) {
        if (t->block == s->block)
            return true;
    }
    return false;
}

/* Total size of the blocks that the outbox refers to. */
static size_t memory_held(void)
{
    size_t held = 0;

    for (const struct slice *s = outbox.first; s != NULL; s = s->next)
        held += has_earlier_slice_of_block(s) ? 0 : s->block->capacity;
    return held;
}

static size_t memory_allowed(void)
{
    return outbox.pending * OUTBOX_PIN_FACTOR + OUTBOX_OWN_BYTES;
}

/* ---- appending ---- */

/* Large messages consist of two slices, which must not be separated. */
Test(outbox, whole_messages_move_to_another_outbox)
{
    struct block *first = new_block("head", 100);
    struct block *second = new_block("body", 100);
    struct outbox to = {0};

    append(first, 0, 4);
    append(second, 0, 4);
    outbox.last->is_end = true;
    append(first, 0, 2);
    cr_expect_eq(outbox_move(&to, &outbox, 1), 8);
    outbox_check(&to);
    cr_expect_eq(outbox.pending, 2);
    outbox_clear(&to, &slices);
    block_unref(first);
    block_unref(second);
}

Test(outbox, output_keeps_its_order)
{
    append_text("PING\r\n");
    append_text("MSG foo 1 2\r\nhi\r\n");
    cr_expect_str_eq(gather_all(), "PING\r\nMSG foo 1 2\r\nhi\r\n");
    cr_expect_eq(outbox.pending, 6 + 17);
}

Test(outbox, adjacent_slices_are_merged)
{
    struct block *b = new_block("onetwothree", 64);

    append(b, 0, 3);
    append(b, 3, 3);
    cr_expect_eq(slice_count(), 1);
    cr_expect_eq(b->refs, 2, "ours and one for the slice");
    append(b, 7, 4);
    cr_expect_eq(slice_count(), 2);
    cr_expect_str_eq(gather_all(), "onetwohree");
    block_unref(b);
}

Test(outbox, slices_of_different_blocks_are_not_merged)
{
    struct block *a = new_block("a", 16);
    struct block *b = new_block("b", 16);

    append(a, 0, 1);
    append(b, 0, 1);
    append(a, 0, 1);
    cr_expect_eq(slice_count(), 3);
    cr_expect_eq(a->refs, 3);
    cr_expect_str_eq(gather_all(), "aba");
    block_unref(a);
    block_unref(b);
}

Test(outbox, outboxes_share_a_block)
{
    struct outbox other = {0};
    struct block *b = new_block("news", 16);

    append(b, 0, 4);
    cr_assert(outbox_append(&other, &slices, b, b->data, 4));
    block_unref(b);
    consume(4);
    cr_expect_eq(b->refs, 1);
    cr_expect_eq(b->data[0], 'n');
    outbox_clear(&other, &slices);
}

/* ---- the writer ---- */

Test(writer, unreferenced_block_is_reused, .init = begin, .fini = end)
{
    char *first;

    append_text("first");
    first = writer.block->data;
    cr_expect_eq(writer_reserve(&writer, 5), first + 5);
    consume(5);
    cr_expect_eq(writer_reserve(&writer, 5), first);
}

Test(writer, full_block_is_replaced, .init = begin, .fini = end)
{
    struct block *full;
    char *at = writer_reserve(&writer, BLOCK_BYTES);

    memset(at, 'x', BLOCK_BYTES);
    full = writer.block;
    append(full, 0, BLOCK_BYTES);
    writer_commit(&writer, BLOCK_BYTES);
    append_text("next");
    cr_expect_neq(writer.block, full);
    cr_expect_eq(full->refs, 1, "only the slice refers to it");
}

Test(writer, long_text_gets_a_larger_block, .init = begin, .fini = end)
{
    char *at = writer_reserve(&writer, BLOCK_BYTES + 1);

    cr_assert_not_null(at);
    memset(at, 'x', BLOCK_BYTES + 1);
    cr_expect_eq(writer.block->capacity, BLOCK_BYTES + 1);
}

Test(writer, recovers_after_out_of_memory, .init = begin, .fini = end)
{
    out_of_memory_begin(1, true);
    cr_expect_null(writer_reserve(&writer, 10));
    out_of_memory_end();
    cr_expect_not_null(writer_reserve(&writer, 10));
}

/* ---- gathering ---- */

static void append_in_own_block(const char *text)
{
    struct block *b = new_block(text, strlen(text) + 1);

    append(b, 0, strlen(text));
    block_unref(b);
}

Test(outbox, small_slices_are_gathered_into_one_entry)
{
    struct iovec iov[8];
    char scratch[64];

    append_in_own_block("one ");
    append_in_own_block("two ");
    append_in_own_block("three");
    cr_expect_eq(outbox_gather(&outbox, iov, 8, scratch, sizeof scratch), 1);
    cr_expect_eq(iov[0].iov_len, 13);
    cr_expect_arr_eq(iov[0].iov_base, "one two three", 13);
}

Test(outbox, large_slices_are_not_copied)
{
    struct block *b = block_take_sized(&blocks, 3000);
    struct iovec iov[8];
    char scratch[8192];

    memset(b->data, 'x', 3000);
    append_in_own_block("small");
    append(b, 0, 3000);
    append_in_own_block("end");
    cr_expect_eq(outbox_gather(&outbox, iov, 8, scratch, sizeof scratch), 3);
    cr_expect_eq((const char *)iov[1].iov_base, b->data);
    cr_expect_eq(iov[1].iov_len, 3000);
    block_unref(b);
}

Test(outbox, gather_respects_its_limits)
{
    append_in_own_block("1");
    append_in_own_block("2");
    append_in_own_block("3");
    append_in_own_block("4");
    cr_expect_str_eq(gather_with(2, 0), "12");
    cr_expect_str_eq(gather_with(64, 0), "1234");
    cr_expect_str_eq(gather_with(64, 2), "1234");
    cr_expect_str_eq(gather_with(1, 3), "123");
}

/* ---- consuming ---- */

Test(outbox, consume_works_at_every_byte)
{
    const char *whole = "one two three four";
    size_t len = strlen(whole);

    for (size_t n = 0; n <= len; n++) {
        append_in_own_block("one ");
        append_in_own_block("two ");
        append_in_own_block("three ");
        append_in_own_block("four");
        consume(n);
        cr_expect_eq(outbox.pending, len - n);
        cr_expect_str_eq(gather_all(), whole + n);
        consume(len - n);
        cr_expect_null(outbox.first);
        cr_expect_null(outbox.last);
    }
    cr_expect_eq(blocks.bytes_in_use, 0);
}

Test(outbox, clear_releases_all_blocks)
{
    append_in_own_block("one");
    append_in_own_block("two");
    outbox_clear(&outbox, &slices);
    cr_expect_eq(outbox.pending, 0);
    cr_expect_eq(blocks.bytes_in_use, 0);
    append_in_own_block("three");
    cr_expect_str_eq(gather_all(), "three");
}

/* ---- settling ---- */

Test(outbox, compact_frees_large_blocks_of_small_slices)
{
    for (int i = 0; i < 100; i++) {
        struct block *b = block_take(&blocks);

        memset(b->data, 'x', 30);
        append(b, 0, 30);
        block_unref(b);
    }
    cr_expect_gt(memory_held(), memory_allowed());
    compact();
    cr_expect_leq(memory_held(), memory_allowed());
    cr_expect_eq(outbox.pending, 3000);
    cr_expect_eq(slice_count(), 1, "they were copied into one block");
}

Test(outbox, compact_keeps_slices_that_fill_their_block)
{
    struct block *b = block_take_sized(&blocks, 10000);

    memset(b->data, 'x', 10000);
    append(b, 0, 9000);
    compact();
    cr_expect_eq(outbox.first->block, b);
    block_unref(b);
}

Test(outbox, compact_copies_the_text_of_a_fanout_only_when_most_have_written_it)
{
    static struct outbox crowd[500];
    struct block *b = block_take(&blocks);

    memset(b->data, 'x', 1000);
    append(b, 0, 1000);
    for (int i = 0; i < 500; i++)
        cr_assert(outbox_append(&crowd[i], &slices, b, b->data, 1000));
    block_unref(b);
    for (int i = 0; i < 500; i++)
        outbox_compact(&crowd[i], &slices, &blocks);
    cr_expect_eq(blocks.bytes_in_use, BLOCK_BYTES);
    for (int i = 0; i < 500; i++)
        outbox_clear(&crowd[i], &slices);
    compact();
    cr_expect_eq(blocks.bytes_in_use, OUTBOX_OWN_BYTES);
}

Test(outbox, compact_keeps_a_block_that_the_slices_of_two_outboxes_nearly_fill)
{
    struct outbox other = {0};
    struct block *b = block_take(&blocks);

    memset(b->data, 'x', BLOCK_BYTES);
    for (size_t at = 0; at < 4 * 32000; at += 32000) {
        append(b, at, 15900);
        cr_assert(outbox_append(&other, &slices, b, b->data + at + 16000, 15900));
    }
    block_unref(b);
    compact();
    cr_expect_eq(b->refs, 8);
    outbox_clear(&other, &slices);
}

Test(outbox, compact_keeps_the_order)
{
    struct block *big = block_take(&blocks);

    memcpy(big->data, "onetwothreefour", 15);
    append(big, 0, 3);
    append_in_own_block("-");
    append(big, 3, 3);
    compact();
    append(big, 6, 5);
    append_in_own_block("-");
    compact();
    append(big, 11, 4);
    compact();
    cr_expect_str_eq(gather_all(), "one-twothree-four");
    cr_expect_eq(big->refs, 1, "no slice refers to it any more");
    block_unref(big);
}

/* Accounts take turns: each one's messages are moved a few at a time. */
Test(outbox, compact_keeps_the_places_between_messages)
{
    struct block *heads = block_take(&blocks);
    struct outbox moved = {0};

    for (size_t i = 0; i < 100; i++) {
        struct block *tail = block_take_sized(&blocks, 3000);

        append(heads, 10 * i, 10);
        append(tail, 0, 2000);
        block_unref(tail);
        outbox.last->is_end = true;
        compact();
    }
    outbox_move(&moved, &outbox, 1);
    cr_expect_eq(moved.pending, 2010);
    outbox_clear(&moved, &slices);
    block_unref(heads);
}

Test(outbox, compact_does_not_overwrite_shared_blocks)
{
    struct outbox other = {0};
    struct block *shared = block_take_sized(&blocks, 1000);
    struct block *big = block_take(&blocks);

    memset(shared->data, 's', 1000);
    append(shared, 0, 900);
    cr_assert(outbox_append(&other, &slices, shared, shared->data, 1000));
    block_unref(shared);
    memcpy(big->data, "XXX", 3);
    append(big, 0, 3);
    block_unref(big);
    compact();
    cr_expect_str_eq(gather_all() + 890, "ssssssssssXXX");
    cr_expect_arr_eq(other.first->data + 900, "sss", 3,
                     "the rest of the block belongs to the other outbox");
    outbox_clear(&other, &slices);
}

Test(outbox, compact_limits_memory_after_a_partial_write)
{
    struct block *b = block_take(&blocks);

    memset(b->data, 'x', BLOCK_BYTES);
    append(b, 0, BLOCK_BYTES);
    block_unref(b);
    compact();
    consume(BLOCK_BYTES - 10);
    compact();
    cr_expect_leq(memory_held(), memory_allowed(), "%zu bytes for 10", memory_held());
}

Test(outbox, compact_out_of_memory_changes_nothing)
{
    struct block *b = block_take(&blocks);

    memcpy(b->data, "abc", 3);
    append(b, 0, 1);
    append(b, 2, 1);
    out_of_memory_begin(1, true);
    compact();
    out_of_memory_end();
    cr_expect_str_eq(gather_all(), "ac");
    block_unref(b);
}

Test(outbox, append_out_of_memory_changes_nothing)
{
    struct block *b = new_block("abc", 16);

    out_of_memory_begin(1, true);
    cr_expect_not(outbox_append(&outbox, &slices, b, b->data, 3));
    cr_expect_not(outbox_append_copy(&outbox, &slices, &writer, bytes_of_str("text")));
    out_of_memory_end();
    outbox_check(&outbox);
    cr_expect_eq(outbox.pending, 0);
    cr_expect_eq(b->refs, 1);
    block_unref(b);
}

/* ---- random operations, compared with a simple queue of bytes ---- */

#define STEPS 20000
#define MODEL_BYTES (1 << 20)

static struct random chance;
static char model[MODEL_BYTES];
static size_t model_begin;
static size_t model_end;

static void model_append(const char *data, size_t len)
{
    if (model_end + len > MODEL_BYTES) {
        memmove(model, model + model_begin, model_end - model_begin);
        model_end -= model_begin;
        model_begin = 0;
    }
    cr_assert_leq(model_end + len, MODEL_BYTES);
    memcpy(model + model_end, data, len);
    model_end += len;
}

static void fill(char *out, size_t len)
{
    for (size_t i = 0; i < len; i++)
        out[i] = (char)('a' + random_below(&chance, 26));
}

static void append_some_text(void)
{
    char text[200];
    size_t len = 1 + random_below(&chance, sizeof text - 1);

    fill(text, len);
    cr_assert(outbox_append_copy(&outbox, &slices, &writer, bytes_of(text, len)));
    model_append(text, len);
}

/* Appends two slices of one block, adjacent or not. */
static void append_some_slices(void)
{
    size_t len = 1 + random_below(&chance, random_below(&chance, 4) == 0 ? 20000 : 300);
    struct block *b = block_take_sized(&blocks, len + random_below(&chance, 20000));
    size_t cut = random_below(&chance, (uint32_t)len);
    size_t skip = len > cut + 1 ? random_below(&chance, 2) : 0;

    fill(b->data, len);
    if (cut > 0) {
        append(b, 0, cut);
        model_append(b->data, cut);
    }
    append(b, cut + skip, len - cut - skip);
    model_append(b->data + cut + skip, len - cut - skip);
    block_unref(b);
}

static void write_some(void)
{
    static char scratch[4096];
    struct iovec iov[8];
    size_t pieces = outbox_gather(&outbox, iov, 1 + random_below(&chance, 8), scratch,
                                  random_below(&chance, sizeof scratch));
    size_t total = 0;

    for (size_t i = 0; i < pieces; i++) {
        cr_assert_eq(memcmp(iov[i].iov_base, model + model_begin + total, iov[i].iov_len), 0);
        total += iov[i].iov_len;
    }
    if (random_below(&chance, 2) == 0 && total > 0)
        total = random_below(&chance, (uint32_t)total);
    consume(total);
    model_begin += total;
}

Test(outbox, random_operations_keep_all_bytes_in_order)
{
    random_init(&chance, 11);
    for (int step = 0; step < STEPS; step++) {
        switch (random_below(&chance, 8)) {
        case 0:
        case 1:
            append_some_text();
            break;
        case 2:
            append_some_slices();
            break;
        case 3:
            compact();
            break;
        default:
            write_some();
        }
        cr_assert_eq(outbox.pending, model_end - model_begin);
    }
    while (outbox.pending > 0)
        write_some();
}
