#include "lib/net/stream.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static struct stream stream;
static int peer; /* the other end: a blocking socket */

static void connect_both(void)
{
    int fds[2];

    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    cr_assert_eq(fcntl(fds[0], F_SETFL, O_NONBLOCK), 0);
    stream_init(&stream, fds[0]);
    peer = fds[1];
}

static void close_both(void)
{
    stream_close(&stream);
    if (peer >= 0)
        close(peer);
}

TestSuite(stream, .init = connect_both, .fini = close_both);

static void peer_says(const char *text)
{
    cr_assert_eq(send(peer, text, strlen(text), 0), (ssize_t)strlen(text));
}

static ssize_t read_into(void *room, size_t size)
{
    struct iovec piece = {.iov_base = room, .iov_len = size};

    return stream_read(&stream, &piece, 1);
}

static ssize_t write_text(const char *text)
{
    struct iovec piece = {.iov_base = (void *)text, .iov_len = strlen(text)};

    return stream_write(&stream, &piece, 1);
}

static void reset_by_peer(void)
{
    close(peer); /* with unread bytes, which resets the connection */
    peer = -1;
}

Test(stream, reads_the_available_bytes)
{
    char room[16];

    cr_expect_eq(read_into(room, sizeof room), STREAM_AGAIN);
    peer_says("hello");
    cr_expect_eq(read_into(room, sizeof room), 5);
    cr_expect_arr_eq(room, "hello", 5);
    cr_expect_eq(read_into(room, sizeof room), STREAM_AGAIN);
}

Test(stream, reads_into_several_pieces_in_order)
{
    char first[3];
    char second[16];
    struct iovec pieces[] = {{first, sizeof first}, {second, sizeof second}};

    peer_says("hello");
    cr_expect_eq(stream_read(&stream, pieces, 2), 5);
    cr_expect_arr_eq(first, "hel", 3);
    cr_expect_arr_eq(second, "lo", 2);
}

Test(stream, writes_several_pieces_in_order)
{
    char hello[] = "hello ";
    char fixture[] = "world";
    char room[32];
    struct iovec pieces[] = {{hello, 6}, {fixture, 5}};

    cr_expect_eq(stream_write(&stream, pieces, 2), 11);
    cr_expect_eq(recv(peer, room, sizeof room, 0), 11);
    cr_expect_arr_eq(room, "hello world", 11);
}

Test(stream, reports_the_end_after_the_last_byte)
{
    char room[16];

    peer_says("bye");
    shutdown(peer, SHUT_WR);
    cr_expect_eq(read_into(room, sizeof room), 3);
    cr_expect_eq(read_into(room, sizeof room), STREAM_CLOSED);
    cr_expect_eq(read_into(room, sizeof room), STREAM_CLOSED);
}

Test(stream, writing_to_a_closed_peer_raises_no_signal)
{
    signal(SIGPIPE, SIG_DFL);
    close(peer);
    peer = -1;
    cr_expect_eq(write_text("hello"), STREAM_CLOSED);
}

Test(stream, writing_several_pieces_raises_no_signal)
{
    char text[] = "hello";
    struct iovec pieces[] = {{text, 2}, {text, 3}};

    signal(SIGPIPE, SIG_DFL);
    close(peer);
    peer = -1;
    cr_expect_eq(stream_write(&stream, pieces, 2), STREAM_CLOSED);
}

Test(stream, reset_is_a_failure_with_errno)
{
    char room[16];

    cr_expect_eq(write_text("never read"), 10);
    reset_by_peer();
    cr_expect_eq(read_into(room, sizeof room), STREAM_FAILED);
    cr_expect_eq(stream.error, ECONNRESET);
}

Test(stream, writing_returns_again_when_the_peer_does_not_read)
{
    static char block[64 * 1024];
    struct iovec pieces[] = {{block, sizeof block}, {block, sizeof block}};
    size_t written = 0;
    size_t received = 0;
    ssize_t n;

    while ((n = stream_write(&stream, pieces, 2)) > 0)
        written += (size_t)n;
    cr_expect_eq(n, STREAM_AGAIN);
    cr_expect_gt(written, 0);
    while (received < written && (n = recv(peer, block, sizeof block, 0)) > 0)
        received += (size_t)n;
    cr_expect_eq(received, written);
    cr_expect_eq(write_text("hello"), 5);
}

Test(stream, too_many_pieces_are_written_in_part)
{
    static char text[] = "x";
    static struct iovec pieces[STREAM_PIECES_MAX + 10];
    static char room[2 * STREAM_PIECES_MAX];

    for (size_t i = 0; i < STREAM_PIECES_MAX + 10; i++)
        pieces[i] = (struct iovec){text, 1};
    cr_expect_eq(stream_write(&stream, pieces, STREAM_PIECES_MAX + 10), STREAM_PIECES_MAX);
    cr_expect_eq(recv(peer, room, sizeof room, 0), STREAM_PIECES_MAX);
}

Test(stream, shutdown_write_ends_only_the_output)
{
    char room[16];

    cr_expect_eq(write_text("last"), 4);
    stream_shutdown_write(&stream);
    cr_expect_eq(recv(peer, room, sizeof room, 0), 4);
    cr_expect_eq(recv(peer, room, sizeof room, 0), 0);
    peer_says("more");
    cr_expect_eq(read_into(room, sizeof room), 4);
    cr_expect_eq(write_text("hello"), STREAM_CLOSED);
}

Test(stream, can_be_closed_twice)
{
    char byte;

    stream_close(&stream);
    cr_expect_eq(stream.fd, -1);
    stream_close(&stream);
    cr_expect_eq(recv(peer, &byte, 1, 0), 0);
}

Test(stream, plain_tcp_has_no_buffer)
{
    peer_says("hello");
    cr_expect_not(stream_has_buffered(&stream));
    cr_expect_not(stream_wants_write(&stream));
}

/* A transport that resembles TLS: it changes the bytes, buffers what was not read yet, and has a state to free. */
struct scrambler {
    char held[64];
    size_t held_len;
    bool *was_released;
};

static ssize_t scrambler_read(struct stream *s, const struct iovec *pieces, size_t count)
{
    struct scrambler *state = s->state;
    struct iovec own = {state->held, sizeof state->held};
    size_t take = pieces[0].iov_len;

    cr_assert_gt(count, 0);
    if (state->held_len == 0) {
        ssize_t n = stream_plain_read(s, &own, 1);

        if (n < 0)
            return n;
        state->held_len = (size_t)n;
    }
    take = take < state->held_len ? take : state->held_len;
    for (size_t i = 0; i < take; i++)
        ((char *)pieces[0].iov_base)[i] = (char)(state->held[i] ^ 0x20);
    state->held_len -= take;
    memmove(state->held, state->held + take, state->held_len);
    return (ssize_t)take;
}

static ssize_t scrambler_write(struct stream *s, const struct iovec *pieces, size_t count)
{
    char scrambled[64];
    struct iovec own = {scrambled, pieces[0].iov_len};

    cr_assert(count > 0 && pieces[0].iov_len <= sizeof scrambled);
    for (size_t i = 0; i < pieces[0].iov_len; i++)
        scrambled[i] = (char)(((char *)pieces[0].iov_base)[i] ^ 0x20);
    return stream_plain_write(s, &own, 1);
}

static bool scrambler_has_buffered(const struct stream *s)
{
    const struct scrambler *state = s->state;

    return state->held_len > 0;
}

static bool scrambler_wants_write(const struct stream *s)
{
    const struct scrambler *state = s->state;

    return state->held_len == 0;
}

static void scrambler_shutdown_write(struct stream *s)
{
    struct iovec deregistration = {(char[]){'.'}, 1};

    stream_plain_write(s, &deregistration, 1);
    shutdown(s->fd, SHUT_WR);
}

static void scrambler_release(struct stream *s)
{
    struct scrambler *state = s->state;

    *state->was_released = true;
    free(state);
}

static const struct stream_transport scrambler_transport = {
    .read = scrambler_read,
    .write = scrambler_write,
    .has_buffered = scrambler_has_buffered,
    .wants_write = scrambler_wants_write,
    .shutdown_write = scrambler_shutdown_write,
    .release = scrambler_release,
};

Test(stream, works_with_another_transport)
{
    struct scrambler *scrambler = calloc(1, sizeof *scrambler);
    bool was_released = false;
    char room[16];

    cr_assert_not_null(scrambler);
    scrambler->was_released = &was_released;
    stream_init_over(&stream, stream.fd, &scrambler_transport, scrambler);

    peer_says("HELLO");
    cr_expect_eq(read_into(room, 2), 2);
    cr_expect(stream_has_buffered(&stream), "bytes are left in the buffer");
    cr_expect_not(stream_wants_write(&stream));
    cr_expect_eq(read_into(room + 2, 14), 3);
    cr_expect_arr_eq(room, "hello", 5);
    cr_expect_not(stream_has_buffered(&stream));
    cr_expect_eq(read_into(room, sizeof room), STREAM_AGAIN);

    cr_expect_eq(write_text("bye"), 3);
    stream_shutdown_write(&stream);
    cr_expect_eq(recv(peer, room, sizeof room, MSG_WAITALL), 4);
    cr_expect_arr_eq(room, "BYE.", 4);

    stream_close(&stream);
    cr_expect(was_released);
    cr_expect_null(stream.transport);
}
