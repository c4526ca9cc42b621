#include "tests/unit/net/channel/channel_user.h"

#include <stdlib.h>

TestSuite(channel_output, .init = set_up, .fini = tear_down, .timeout = 300);

/* Receives until the end of the stream. Returns how many bytes. */
static size_t peer_reads_all(void)
{
    static char waste[1 << 16];
    size_t len = 0;
    ssize_t n = -1;

    for (int i = 0; n != 0 && i < TURNS_MAX; i++) {
        turn();
        while ((n = recv(peer, waste, sizeof waste, 0)) > 0)
            len += (size_t)n;
    }
    return len;
}

static void write_bytes(size_t len)
{
    char *text = malloc(len);

    cr_assert_not_null(text);
    memset(text, 'x', len);
    channel_write(user.channel, bytes_of(text, len));
    free(text);
}

Test(channel_output, collects_output_until_the_end_of_the_turn)
{
    channel_write(user.channel, bytes_of_str("one "));
    channel_write(user.channel, bytes_of_str("two"));
    cr_expect_eq(channel_pending(user.channel), 7);
    cr_expect_str_eq(peer_reads(), "");
    turn();
    cr_expect_str_eq(peer_reads(), "one two");
    cr_expect_eq(channel_pending(user.channel), 0);
}

Test(channel_output, sends_everything_to_a_slow_reader)
{
    write_bytes(OUTPUT_MAX);
    turn();
    cr_expect_gt(channel_pending(user.channel), 0, "the kernel took everything: write more");
    channel_close(user.channel);
    cr_expect_eq(peer_reads_all(), OUTPUT_MAX);
}

Test(channel_output, channel_ends_if_output_exceeds_the_limit)
{
    for (int i = 0; i < 4 && !channel_is_closing(user.channel); i++)
        write_bytes(OUTPUT_MAX);
    run_until_closed();
    cr_expect_eq(user.end, CHANNEL_TOO_SLOW);
}

Test(channel_output, fast_reader_can_get_more_than_the_limit_in_one_turn)
{
    for (int i = 0; i < 64; i++) {
        write_bytes(OUTPUT_MAX / 16); /* in total four times the limit */
        cr_assert_not(channel_is_closing(user.channel));
        if (channel_pending(user.channel) > OUTPUT_MAX / 2) {
            turn();
            while (strlen(peer_reads()) > 0)
                turn();
        }
    }
}

Test(channel_output, channel_can_have_its_own_limit)
{
    write_bytes(OUTPUT_MAX);
    turn();
    channel_set_output_max(user.channel, 10);
    cr_expect_not(channel_is_closing(user.channel), "earlier output does not count as too much");
    channel_write(user.channel, bytes_of_str("more"));
    run_until_closed();
    cr_expect_eq(user.end, CHANNEL_TOO_SLOW);
}

static void set_up_output_high(void)
{
    set_up_with(&(struct channel_limits){.input_max = INPUT_MAX,
                                         .output_max = OUTPUT_MAX,
                                         .output_high = OUTPUT_MAX / 4,
                                         .write_seconds = SECONDS});
}

TestSuite(channel_output_high, .init = set_up_output_high, .fini = tear_down, .timeout = 300);

/* With so much output pending the channel does not read, so only writing can notice the end. */
Test(channel_output_high, channel_ends_when_writing_to_a_closed_peer)
{
    write_bytes(OUTPUT_MAX / 2);
    peer_closes();
    run_until_closed();
    cr_expect_eq(user.end, CHANNEL_PEER_CLOSED);
}

/* Writes a response of 64 KiB for each byte of input. */
static size_t respond_at_length(struct channel *channel, struct bytes in)
{
    static const char answer[1 << 16];
    size_t used = 0;

    while (used < in.len && channel_pending(channel) <= OUTPUT_MAX / 4) {
        channel_write(channel, bytes_of(answer, sizeof answer));
        used++;
    }
    return used;
}

Test(channel_output_high, stops_reading_while_much_output_is_pending)
{
    user.take = respond_at_length;
    for (int i = 0; i < 100; i++)
        peer_says("?");
    for (int i = 0; i < 20; i++)
        turn();
    cr_expect_eq(user.closings, 0);
    cr_expect_gt(channel_pending(user.channel), OUTPUT_MAX / 4);
    cr_expect_leq(channel_pending(user.channel), OUTPUT_MAX / 4 + (1 << 16));
}

Test(channel_output_high, continues_reading_as_output_is_sent)
{
    size_t expected = (size_t)100 << 16;
    static char waste[1 << 16];
    size_t got = 0;

    user.take = respond_at_length;
    for (int i = 0; i < 100; i++)
        peer_says("?");
    for (int i = 0; got < expected && i < TURNS_MAX; i++) {
        ssize_t n;

        turn();
        while ((n = recv(peer, waste, sizeof waste, 0)) > 0)
            got += (size_t)n;
    }
    cr_expect_eq(got, expected);
    cr_expect_eq(user.closings, 0);
}

static void set_up_short_write_timeout(void)
{
    set_up_with(&(struct channel_limits){
        .input_max = INPUT_MAX, .output_max = OUTPUT_MAX, .write_seconds = SHORT_SECONDS});
}

TestSuite(channel_write_timeout, .init = set_up_short_write_timeout, .fini = tear_down,
          .timeout = 300);

Test(channel_write_timeout, peer_that_reads_nothing_is_disconnected)
{
    write_bytes(OUTPUT_MAX);
    run_until_closed();
    cr_expect_eq(user.end, CHANNEL_TOO_SLOW);
}

Test(channel_write_timeout, closing_does_not_extend_the_write_timeout)
{
    write_bytes(OUTPUT_MAX);
    channel_close(user.channel);
    run_until_closed();
    cr_expect_eq(user.end, CHANNEL_TOO_SLOW);
}

/* Long enough for a peer that reads once in each, even if this process has to wait for a CPU. */
#define LONGER_SECONDS (10 * SHORT_SECONDS)

static void set_up_long_write_timeout(void)
{
    set_up_with(&(struct channel_limits){
        .input_max = INPUT_MAX, .output_max = OUTPUT_MAX, .write_seconds = LONGER_SECONDS});
}

TestSuite(channel_slow_reader, .init = set_up_long_write_timeout, .fini = tear_down,
          .timeout = 300);

/* Reads so little at a time that the socket does not become writable in between. */
Test(channel_slow_reader, peer_that_reads_a_little_is_not_disconnected)
{
    static char waste[40 << 10];

    write_bytes(OUTPUT_MAX);
    turn();
    for (int i = 0; i < 4; i++) {
        cr_assert_gt(recv(peer, waste, sizeof waste, 0), 0);
        ev_run(loop, EVRUN_ONCE);
        turn(); /* send what the socket accepts before the peer reads more */
        cr_expect_eq(user.closings, 0);
    }
    run_until_closed();
    cr_expect_eq(user.end, CHANNEL_TOO_SLOW);
}

static void set_up_short_close_timeout(void)
{
    set_up_with(&(struct channel_limits){.input_max = INPUT_MAX,
                                         .output_max = OUTPUT_MAX,
                                         .write_seconds = SECONDS,
                                         .close_seconds = SHORT_SECONDS});
}

TestSuite(channel_close_timeout, .init = set_up_short_close_timeout, .fini = tear_down,
          .timeout = 300);

Test(channel_close_timeout, closing_ends_for_a_peer_that_reads_too_slowly)
{
    static char waste[40 << 10];

    write_bytes(OUTPUT_MAX);
    channel_close(user.channel);
    turn();
    for (int i = 0; user.closings == 0 && i < 3; i++) {
        cr_assert_gt(recv(peer, waste, sizeof waste, 0), 0);
        ev_run(loop, EVRUN_ONCE);
    }
    cr_expect_eq(user.closings, 1);
    cr_expect_eq(user.end, CHANNEL_TOO_SLOW);
}

Test(channel_close_timeout, peer_has_a_moment_to_read_the_last_output)
{
    channel_write(user.channel, bytes_of_str("bye"));
    channel_close(user.channel);
    run_until_closed();
    cr_expect_eq(user.end, CHANNEL_ENDED);
    cr_expect_str_eq(peer_reads(), "bye");
}

Test(channel_close_timeout, close_timeout_starts_with_closing)
{
    write_bytes(OUTPUT_MAX);
    channel_set_deadline(user.channel, 3 * SHORT_SECONDS);
    run_until_closed();
    cr_expect_eq(user.end, CHANNEL_EXPIRED, "the deadline ends it, not the close timeout");
}
