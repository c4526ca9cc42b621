#include "tests/unit/net/channel/channel_user.h"
#include "tests/unit/support/out_of_memory.h"

TestSuite(channel, .init = set_up, .fini = tear_down, .timeout = 300);

static size_t take_lines(struct channel *channel, struct bytes in)
{
    size_t len = in.len;

    while (len > 0 && in.data[len - 1] != '\n')
        len--;
    return take_all(channel, bytes_of(in.data, len));
}

static size_t take_nothing(struct channel *channel, struct bytes in)
{
    (void)channel;
    (void)in;
    return 0;
}

static void on_expired(void *arg, struct channel *channel)
{
    cr_expect_eq(arg, (void *)&user);
    user.expirations++;
    channel_write(channel, bytes_of_str("late\n"));
    channel_close(channel);
}

static const struct channel_handler expiring_handler = {
    .input = on_input, .closed = on_closed, .expired = on_expired};

static const char *heard(void)
{
    static char text[sizeof user.heard + 1];

    memcpy(text, user.heard, user.heard_len);
    text[user.heard_len] = '\0';
    return text;
}

Test(channel, passes_input_to_the_handler)
{
    cr_expect_str_eq(channel_peer(user.channel)->ip, "192.0.2.1");
    peer_says("hello");
    turn();
    cr_expect_str_eq(heard(), "hello");
    peer_says(" world");
    turn();
    cr_expect_str_eq(heard(), "hello world");
    cr_expect_eq(user.inputs, 2);
}

Test(channel, presents_unused_input_again)
{
    user.take = take_lines;
    for (const char *at = "one\ntwo\nthree\n"; *at != '\0'; at++) {
        peer_says((char[]){*at, '\0'});
        turn();
        cr_expect(user.heard_len == 0 || heard()[user.heard_len - 1] == '\n');
    }
    cr_expect_str_eq(heard(), "one\ntwo\nthree\n");
}

static size_t echo(struct channel *channel, struct bytes in)
{
    channel_write(channel, in);
    return take_all(channel, in);
}

Test(channel, sends_output_in_the_turn_it_was_written)
{
    user.take = echo;
    peer_says("hello");
    turn();
    turn();
    cr_expect_str_eq(peer_reads(), "hello");
}

Test(channel, close_sends_pending_output_first)
{
    channel_write(user.channel, bytes_of_str("bye"));
    channel_close(user.channel);
    cr_expect(channel_is_closing(user.channel));
    channel_write(user.channel, bytes_of_str("too late"));
    channel_close(user.channel);
    turn();
    cr_expect_str_eq(peer_reads(), "bye");
    cr_expect_null(peer_reads());
    cr_expect_eq(user.closings, 0, "the peer has a moment to read");
    peer_closes();
    run_until_closed();
    cr_expect_eq(user.end, CHANNEL_ENDED);
}

Test(channel, peer_that_keeps_sending_still_gets_the_last_output)
{
    channel_write(user.channel, bytes_of_str("bye"));
    channel_close(user.channel);
    for (int i = 0; i < 10; i++) {
        peer_says("and another thing");
        turn();
    }
    cr_expect_str_eq(peer_reads(), "bye");
    cr_expect_null(peer_reads());
    cr_expect_eq(user.inputs, 0);
    peer_closes();
    run_until_closed();
}

Test(channel, lingering_ends_after_a_moment)
{
    channel_close(user.channel);
    run_until_closed();
    cr_expect_eq(user.end, CHANNEL_ENDED);
    cr_expect_null(peer_reads());
}

Test(channel, lingering_ends_after_too_much_input)
{
    static char much[1 << 16];
    size_t sent = 0;

    channel_close(user.channel);
    while (user.closings == 0 && sent < (size_t)1 << 26) {
        ssize_t n = send(peer, much, sizeof much, MSG_NOSIGNAL);

        sent += n > 0 ? (size_t)n : 0;
        turn();
    }
    cr_expect_eq(user.closings, 1);
    cr_expect_eq(user.end, CHANNEL_ENDED);
}

Test(channel, abort_drops_pending_output)
{
    channel_write(user.channel, bytes_of_str("lost"));
    channel_abort(user.channel);
    cr_expect(channel_is_closing(user.channel));
    cr_expect_eq(user.closings, 0, "closed() was called by channel_abort()");
    turn();
    cr_expect_eq(user.closings, 1);
    cr_expect_eq(channels.count, 0);
    cr_expect_null(peer_reads());
}

Test(channel, peer_that_shut_down_its_output_still_gets_a_response)
{
    user.take = echo;
    peer_says("hello");
    shutdown(peer, SHUT_WR);
    run_until_closed();
    cr_expect_eq(user.end, CHANNEL_PEER_CLOSED);
    cr_expect_str_eq(peer_reads(), "hello");
    cr_expect_null(peer_reads());
}

Test(channel, channel_ends_when_the_peer_closes)
{
    peer_closes();
    run_until_closed();
    cr_expect_eq(user.end, CHANNEL_PEER_CLOSED);
    cr_expect_eq(user.inputs, 0);
}

Test(channel, channel_ends_if_unused_input_reaches_the_limit)
{
    static char text[INPUT_MAX];

    memset(text, 'x', sizeof text);
    user.take = take_nothing;
    cr_assert_eq(send(peer, text, sizeof text - 1, 0), INPUT_MAX - 1);
    turn();
    turn();
    cr_expect_eq(user.closings, 0);
    peer_says("x");
    run_until_closed();
    cr_expect_eq(user.end, CHANNEL_INPUT_FULL);
}

static size_t take_a_byte_and_yield(struct channel *channel, struct bytes in)
{
    channel_yield(channel);
    return take_all(channel, bytes_of(in.data, 1));
}

Test(channel, yielding_presents_the_rest_in_the_next_turn)
{
    user.take = take_a_byte_and_yield;
    peer_says("abc");
    for (unsigned i = 1; i <= 3; i++) {
        turn();
        cr_expect_eq(user.inputs, i);
    }
    cr_expect_str_eq(heard(), "abc");
    turn();
    turn();
    cr_expect_eq(user.inputs, 3, "there is no input left");
}

Test(channel, input_left_by_yielding_does_not_end_the_channel)
{
    static char text[INPUT_MAX];

    memset(text, 'x', sizeof text);
    user.take = take_a_byte_and_yield;
    cr_assert_eq(send(peer, text, sizeof text, 0), INPUT_MAX);
    for (size_t i = 0; i < 2 * sizeof text; i++)
        turn();
    cr_expect_eq(user.closings, 0);
    cr_expect_eq(user.heard_len, sizeof text);
}

static size_t close_in_input(struct channel *channel, struct bytes in)
{
    channel_write(channel, bytes_of_str("bye"));
    channel_close(channel);
    return in.len / 2;
}

Test(channel, can_be_closed_within_input)
{
    user.take = close_in_input;
    peer_says("hello");
    turn();
    peer_says("hello?");
    turn();
    turn();
    cr_expect_eq(user.inputs, 1);
    cr_expect_str_eq(peer_reads(), "bye");
    peer_closes();
    run_until_closed();
    cr_expect_eq(user.end, CHANNEL_ENDED);
}

static size_t abort_in_input(struct channel *channel, struct bytes in)
{
    channel_abort(channel);
    return in.len;
}

Test(channel, can_be_aborted_within_input)
{
    user.take = abort_in_input;
    peer_says("hello");
    run_until_closed();
    cr_expect_eq(channels.count, 0);
}

Test(channel, deadline_ends_the_channel)
{
    channel_set_deadline(user.channel, SECONDS);
    channel_set_deadline(user.channel, SHORT_SECONDS);
    run_until_closed();
    cr_expect_eq(user.end, CHANNEL_EXPIRED);
}

Test(channel, removed_deadline_does_not_pass)
{
    ev_tstamp begin;

    channel_set_deadline(user.channel, SHORT_SECONDS);
    channel_set_deadline(user.channel, 0);
    peer_says("x");
    turn();
    begin = ev_time();
    while (ev_time() < begin + 3 * SHORT_SECONDS)
        turn();
    cr_expect_eq(user.closings, 0);
    cr_expect_str_eq(heard(), "x");
}

Test(channel, expired_callback_decides_what_happens)
{
    channel_abort(user.channel);
    run_until_closed();
    close(peer);
    user = (struct user){.take = take_all, .channel = open_channel(&expiring_handler)};
    channel_set_deadline(user.channel, SHORT_SECONDS);
    for (int i = 0; user.expirations == 0 && i < TURNS_MAX; i++)
        ev_run(loop, EVRUN_ONCE);
    cr_expect_eq(user.expirations, 1);
    turn();
    cr_expect_str_eq(peer_reads(), "late\n");
    cr_expect_null(peer_reads());
    peer_closes();
    run_until_closed();
    cr_expect_eq(user.end, CHANNEL_ENDED);
}

Test(channel, loop_without_channels_can_end)
{
    channel_abort(user.channel);
    ev_run(loop, 0);
    cr_expect_eq(user.closings, 1);
}

static void write_farewell(void *arg, struct channel *channel, enum channel_end end)
{
    (void)arg;
    (void)end;
    channel_write(channel, bytes_of_str("ignored"));
    channel_close(channel);
    channel_abort(channel);
    channel_set_deadline(channel, SECONDS);
    channel_write(user.channel, bytes_of_str("another one closed"));
}

Test(channel, closed_callback_can_write_to_other_channels_only)
{
    const struct channel_handler writing_handler = {.input = on_input, .closed = write_farewell};
    int first_peer = peer;
    int second_peer;

    channel_abort(open_channel(&writing_handler));
    second_peer = peer;
    peer = first_peer;
    turn();
    cr_expect_eq(channels.count, 1);
    cr_expect_str_eq(peer_reads(), "another one closed");
    close(second_peer);
}

/* Opens a channel, keeps an incomplete line, writes and closes, while each allocation fails in turn. */
Test(channel, failed_allocation_ends_only_its_channel)
{
    bool has_failed = true;

    channel_abort(user.channel);
    run_until_closed();
    close(peer);
    for (uint32_t nth = 1; has_failed && nth < 100; nth++) {
        struct channel *channel;

        user = (struct user){.take = take_lines};
        out_of_memory_begin(nth, false);
        channel = open_channel(&handler);
        user.channel = channel;
        if (channel != NULL) {
            send(peer, "one\ntw", 6, MSG_NOSIGNAL);
            turn();
            turn();
            send(peer, "o\n", 2, MSG_NOSIGNAL);
            turn();
            if (user.channel != NULL)
                channel_write(channel, bytes_of_str("bye"));
            if (user.channel != NULL)
                channel_close(channel);
            turn();
            turn();
        }
        has_failed = out_of_memory_end();
        if (!has_failed)
            cr_expect_str_eq(peer_reads(), "bye");
        peer_closes();
        if (channel != NULL)
            run_until_closed();
        cr_expect(!has_failed || channel == NULL || user.end == CHANNEL_FAILED);
        cr_expect_eq(channels.count, 0);
    }
    cr_expect_not(has_failed);
}
