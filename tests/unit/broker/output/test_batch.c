#include "node/broker/output/batch.h"

#include <criterion/criterion.h>
#include <stdio.h>

static struct block_pool blocks;
static struct batch batch;
static const struct destination to = {.blocks = &blocks, .receivers = 1};

static void begin(void)
{
    blocks = (struct block_pool){0};
    cr_assert(batch_init(&batch));
}

static void end(void)
{
    batch_clear(&batch);
    batch_fini(&batch);
    block_pool_fini(&blocks);
}

TestSuite(batch, .init = begin, .fini = end);

static const struct form with_headers = {.prefix = {"HMSG foo 7 ", 11}, .headers = true};
static const struct form without_headers = {.prefix = {"HMSG foo 7 ", 11}, .headers = false};

/* Adds a message. The first <reply_len> bytes of <tail> are the reply subject. */
static void add_message(const char *tail, uint32_t size, uint32_t header_len, uint16_t reply_len)
{
    struct message m = {.tail = tail,
                        .tail_len = (uint32_t)strlen(tail),
                        .size = size,
                        .header_len = header_len,
                        .reply_len = reply_len};

    batch_add(&batch, &m);
}

/* Renders the selection and returns all pieces as one string. */
static const char *render(const struct form *form, const struct selection *selection)
{
    static char text[8192];
    size_t len = 0;

    cr_assert(batch_render(&batch, form, selection, &to));
    for (uint32_t i = 0; i < batch.piece_count; i++) {
        memcpy(text + len, batch.pieces[i].data, batch.pieces[i].len);
        len += batch.pieces[i].len;
    }
    text[len] = '\0';
    batch_drop_pieces(&batch);
    return text;
}

Test(batch, renders_each_message_after_the_prefix)
{
    struct selection all;

    add_message("2\r\nhi\r\n", 2, 0, 0);
    add_message("inbox.1 5\r\nthere\r\n", 5, 0, 7);
    all = batch_select_all(&batch, &with_headers);
    cr_expect_eq(all.count, 2);
    cr_expect_eq(all.payload_bytes, 7);
    cr_expect_str_eq(render(&with_headers, &all),
                     "MSG foo 7 2\r\nhi\r\nMSG foo 7 inbox.1 5\r\nthere\r\n");
}

Test(batch, many_short_messages_become_one_piece)
{
    struct selection all;

    for (int i = 0; i < 100; i++)
        add_message("2\r\nhi\r\n", 2, 0, 0);
    all = batch_select_all(&batch, &with_headers);
    cr_assert(batch_render(&batch, &with_headers, &all, &to));
    cr_expect_eq(batch.piece_count, 1);
    cr_expect_eq(batch.pieces[0].len, 100 * (sizeof "MSG foo 7 2\r\nhi\r\n" - 1));
    batch_drop_pieces(&batch);
}

Test(batch, keeps_headers_for_clients_that_support_them)
{
    struct selection all;

    add_message("r 12 14\r\nNATS/1.0\r\n\r\nhi\r\n", 14, 12, 1);
    all = batch_select_all(&batch, &with_headers);
    cr_expect_eq(all.payload_bytes, 14);
    cr_expect_str_eq(render(&with_headers, &all), "HMSG foo 7 r 12 14\r\nNATS/1.0\r\n\r\nhi\r\n");
}

Test(batch, renders_messages_with_subjects_of_their_own)
{
    static const char text[] = "PUB other.subject 2\r\nhi\r\n";
    static const struct form form = {.prefix = {"HMSG foo 7 ", 11}, .sid_len = 1, .headers = true};
    struct message m = {.tail = text + 18, .tail_len = 7, .size = 2, .subject_len = 13};
    struct selection all;

    add_message("1\r\na\r\n", 1, 0, 0);
    batch.subject_max = m.subject_len;
    batch_add(&batch, &m);
    all = batch_select_all(&batch, &form);
    cr_expect_str_eq(render(&form, &all), "MSG foo 7 1\r\na\r\nMSG other.subject 7 2\r\nhi\r\n");
}

Test(batch, strips_headers_for_other_clients)
{
    struct selection all;

    add_message("r 12 14\r\nNATS/1.0\r\n\r\nhi\r\n", 14, 12, 1);
    add_message("12 12\r\nNATS/1.0\r\n\r\n\r\n", 12, 12, 0);
    all = batch_select_all(&batch, &without_headers);
    cr_expect_eq(all.payload_bytes, 2);
    cr_expect_str_eq(render(&without_headers, &all), "MSG foo 7 r 2\r\nhi\r\nMSG foo 7 0\r\n\r\n");
}

Test(batch, renders_a_chain_in_order)
{
    static const uint16_t next[] = {2, BATCH_END, BATCH_END};
    struct selection chain;

    add_message("1\r\na\r\n", 1, 0, 0);
    add_message("1\r\nb\r\n", 1, 0, 0);
    add_message("1\r\nc\r\n", 1, 0, 0);
    chain = batch_select_chain(&batch, &with_headers, next, 0);
    cr_expect_eq(chain.count, 2);
    cr_expect_str_eq(render(&with_headers, &chain), "MSG foo 7 1\r\na\r\nMSG foo 7 1\r\nc\r\n");
}

/* Puts a long message into a block of <capacity>. Renders it twice, and returns whether that has avoided a copy. */
static bool payload_stays_in_input_of(size_t capacity)
{
    struct block *input = block_take(&blocks, capacity);
    size_t head = (size_t)snprintf(input->data, capacity, "%d\r\n", BATCH_SHARE_BYTES);
    const char *payloads[2];
    bool stays;
    struct selection all;

    memset(input->data + head, 'x', BATCH_SHARE_BYTES);
    memcpy(input->data + head + BATCH_SHARE_BYTES, "\r\n", 3);
    batch.input_block = input;
    add_message(input->data, BATCH_SHARE_BYTES, 0, 0);
    all = batch_select_all(&batch, &with_headers);
    for (int i = 0; i < 2; i++) {
        cr_assert(batch_render(&batch, &with_headers, &all, &to));
        cr_assert_eq(batch.piece_count, 2);
        payloads[i] = batch.pieces[1].data;
        cr_expect_arr_eq(payloads[i], input->data + head, BATCH_SHARE_BYTES + 2);
        batch_drop_pieces(&batch);
    }
    cr_expect_eq(payloads[0], payloads[1], "all texts share it");
    stays = payloads[0] == input->data + head;
    batch_clear(&batch);
    block_unref(input);
    return stays;
}

Test(batch, long_payload_stays_in_the_input_only_if_it_fills_half_of_it)
{
    cr_expect(payload_stays_in_input_of(2 * BATCH_SHARE_BYTES));
    cr_expect_not(payload_stays_in_input_of(3 * BATCH_SHARE_BYTES));
}

Test(batch, writes_a_canonical_tail)
{
    struct event e = {.kind = EVENT_PUBLISH,
                      .reply = bytes_of_str("r"),
                      .payload = bytes_of_str("NATS/1.0\r\n\r\nhi"),
                      .header_len = 12,
                      .has_headers = true};
    char out[128];
    size_t len = batch_write_tail(&e, out);

    cr_expect_leq(len, batch_tail_room(&e));
    cr_expect_eq(len, strlen("r 12 14\r\nNATS/1.0\r\n\r\nhi\r\n"));
    cr_expect_arr_eq(out, "r 12 14\r\nNATS/1.0\r\n\r\nhi\r\n", len);
}
