#include "node/broker/output/outbox.h"

#include "lib/base/random.h"
#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>
#include <stdlib.h>

/* ---- helpers ---- */

static struct block_pool blocks;
static struct slice_pool slices;
static struct outbox outbox;

static void begin(void)
{
    blocks = (struct block_pool){0};
    slices = (struct slice_pool){0};
    outbox = (struct outbox){0};
}

static void end(void)
{
    outbox_check(&outbox);
    outbox_clear(&outbox, &slices);
    cr_expect_null(outbox.first);
    slice_pool_trim(&slices, SIZE_MAX);
    block_pool_fini(&blocks); /* asserts that every block has come back */
}

TestSuite(outbox, .init = begin, .fini = end);

static bool append_to(struct outbox *o, struct block *b, size_t from, size_t len, bool is_end)
{
    struct piece piece = {.block = b, .data = b->data + from, .len = (uint32_t)len};

    return outbox_append(o, &slices, &piece, is_end);
}

static void append(struct block *b, size_t from, size_t len)
{
    cr_assert(append_to(&outbox, b, from, len, false));
    outbox_check(&outbox);
}

static void append_text(const char *text)
{
    cr_assert(outbox_append_copy(&outbox, &slices, &blocks, bytes_of_str(text), true));
    outbox_check(&outbox);
}

static void consume(size_t n)
{
    outbox_consume(&outbox, &slices, n);
    outbox_check(&outbox);
}

static struct block *new_block(const char *text, size_t capacity)
{
    struct block *b = block_take(&blocks, capacity);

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

/* ---- appending ---- */

/* Large messages consist of two slices, which must not be separated. */
Test(outbox, whole_messages_move_to_another_outbox)
{
    struct block *first = new_block("head", 100);
    struct block *second = new_block("body", 100);
    struct outbox to = {0};

    append(first, 0, 4);
    cr_assert(append_to(&outbox, second, 0, 4, true));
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
    cr_assert(append_to(&other, b, 0, 4, true));
    block_unref(b);
    consume(4);
    cr_expect_eq(b->refs, 1);
    cr_expect_eq(b->data[0], 'n');
    outbox_clear(&other, &slices);
}

/* The line before a stored message must not take the end of the previous message with it. */
Test(outbox, ends_of_messages_survive_merging)
{
    struct outbox to = {0};

    for (int i = 0; i < 1000; i++) {
        struct block *b = new_block("body", 4);

        cr_assert(outbox_append_copy(&outbox, &slices, &blocks, bytes_of_str("LVER"), false));
        cr_assert(append_to(&outbox, b, 0, 4, true));
        block_unref(b);
        append_text("PING");
    }
    cr_expect_eq(outbox_move(&to, &outbox, 9), 12);
    outbox_clear(&to, &slices);
}

Test(outbox, private_texts_of_any_size_take_little_more_memory_than_their_bytes)
{
    static const char text[20000];

    for (size_t len = 6; len < sizeof text; len += len / 3) {
        for (int i = 0; i < 200; i++) {
            cr_assert(outbox_append_copy(&outbox, &slices, &blocks, bytes_of(text, len), true));
            cr_assert_leq(blocks.bytes_in_use, outbox.pending * 5 + 200, "%zu bytes", len);
            cr_assert_leq(blocks.bytes_in_use,
                          outbox.pending * 4 / 3 + 2 * OUTBOX_PRIVATE_BYTES_MAX, "%zu bytes", len);
        }
        cr_expect(len > OUTBOX_SHORT_BYTES / 2 || slice_count() < 20, "%zu bytes", len);
        outbox_clear(&outbox, &slices);
    }
}

/* ---- templates ---- */

/* Writes a message to a template, and returns its piece. */
static struct piece template_of(struct block *b, const char *before, const char *after)
{
    struct template_head head = {(uint32_t)strlen(before), (uint32_t)strlen(after)};
    char *begin = b->data + b->used;
    char *end = mempcpy(begin, &head, sizeof head);

    end = mempcpy(mempcpy(end, before, strlen(before)), after, strlen(after));
    b->used += (uint32_t)(end - begin);
    return (struct piece){
        .block = b, .data = begin, .len = (uint32_t)(end - begin), .template_count = 1};
}

static void append_template(struct piece piece, const char *sid)
{
    char *copy = strdup(sid); /* it is gone before the outbox is written */

    piece.sid = bytes_of_str(copy);
    cr_assert(outbox_append(&outbox, &slices, &piece, true));
    memset(copy, '?', piece.sid.len);
    free(copy);
    outbox_check(&outbox);
}

Test(outbox, template_is_written_with_its_sid_from_every_byte_on)
{
    const char *whole =
        "MSG a 7 1\r\nx\r\nMSG b 7 0\r\n\r\nMSG c a-long-sid 0\r\n\r\nMSG d 8 0\r\n\r\n";

    for (size_t n = 0; n < strlen(whole); n++) {
        struct block *b = new_block("", 200);
        char rest[100] = "";

        append_template(template_of(b, "MSG a ", " 1\r\nx\r\n"), "7");
        append_template(template_of(b, "MSG b ", " 0\r\n\r\n"), "7");
        append_template(template_of(b, "MSG c ", " 0\r\n\r\n"), "a-long-sid");
        append_template(template_of(b, "MSG d ", " 0\r\n\r\n"), "8");
        block_unref(b);
        cr_assert_eq(slice_count(), 3);
        consume(n / 2);
        consume(n - n / 2);
        cr_expect_eq(outbox.pending, strlen(whole) - n);
        cr_expect_str_eq(gather_all(), whole + n);
        cr_expect_str_eq(gather_with(64, 0), whole + n);
        cr_expect_str_eq(gather_with(64, 20), whole + n);
        outbox_take_all(&outbox, &slices, rest);
        cr_expect_str_eq(rest, whole + n);
        cr_expect_eq(blocks.bytes_in_use, 0);
    }
}

Test(outbox, long_text_of_a_template_is_not_copied)
{
    struct block *b = new_block("", 4000);
    static char after[3000], scratch[8192];
    struct iovec iov[8];

    memset(after, 'x', sizeof after - 1);
    append_template(template_of(b, "MSG a ", after), "7");
    cr_assert_eq(outbox_gather(&outbox, iov, 8, scratch, sizeof scratch), 2);
    cr_expect_eq((char *)iov[1].iov_base + iov[1].iov_len, b->data + b->used);
    block_unref(b);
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
    struct block *b = block_take(&blocks, 3000);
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

Test(outbox, append_out_of_memory_changes_nothing)
{
    struct block *b = new_block("abc", 16);

    out_of_memory_begin(1, true);
    cr_expect_not(append_to(&outbox, b, 0, 3, true));
    cr_expect_not(outbox_append_copy(&outbox, &slices, &blocks, bytes_of_str("text"), true));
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
    cr_assert(outbox_append_copy(&outbox, &slices, &blocks, bytes_of(text, len), true));
    model_append(text, len);
}

/* Appends two slices of one block, adjacent or not. */
static void append_some_slices(void)
{
    size_t len = 1 + random_below(&chance, random_below(&chance, 4) == 0 ? 20000 : 300);
    struct block *b = block_take(&blocks, len + random_below(&chance, 20000));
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
        switch (random_below(&chance, 7)) {
        case 0:
        case 1:
            append_some_text();
            break;
        case 2:
            append_some_slices();
            break;
        default:
            write_some();
        }
        cr_assert_eq(outbox.pending, model_end - model_begin);
    }
    while (outbox.pending > 0)
        write_some();
}

/* Appends <count> slices of 100 bytes, each with a block of its own. Returns their memory. */
static size_t append_unshared(size_t count)
{
    size_t bytes = 0;

    while (count-- > 0) {
        struct block *b = block_take(&blocks, 100);

        append_to(&outbox, b, 0, 100, true);
        bytes += SLICE_BYTES + b->bytes;
        block_unref(b);
    }
    return bytes;
}

static void expect_memory_near(size_t bytes)
{
    cr_expect_gt(outbox_memory_bytes(&outbox, &slices), bytes / 2);
    cr_expect_lt(outbox_memory_bytes(&outbox, &slices), bytes * 2);
}

/* A full node estimates all its outboxes in one turn, during which it answers no health check. */
Test(outbox, memory_of_a_long_backlog_is_estimated_without_visiting_all_of_it)
{
    size_t bytes = append_unshared(300000);
    struct block *last = outbox.last->block;

    outbox.last->block = NULL; /* visiting it would crash */
    expect_memory_near(bytes);
    outbox.last->block = last;
}

Test(outbox, shared_beginning_does_not_hide_the_rest_of_a_backlog)
{
    struct block *b = block_take(&blocks, 4000);
    size_t bytes;

    for (int i = 0; i < 100; i++)
        append(b, 0, 4000);
    block_unref(b);
    bytes = append_unshared(1000);
    expect_memory_near(bytes);
    expect_memory_near(bytes + append_unshared(300000));
}

Test(outbox, short_slices_at_the_beginning_do_not_inflate_the_rest_of_a_backlog)
{
    struct block *b = block_take(&blocks, 4000);

    for (int i = 0; i < 100; i++)
        append(b, 0, 1);
    block_unref(b);
    expect_memory_near(append_unshared(300000));
}

/* The node regards spare slices as free memory, but large messages and other shards cannot use them. */
Test(outbox, discarding_a_long_backlog_frees_its_slices)
{
    append_unshared(100000);
    outbox_clear(&outbox, &slices);
    cr_expect_lt(slices.spare_count, 1000);
    cr_expect_eq(blocks.bytes_in_use, 0);
}
