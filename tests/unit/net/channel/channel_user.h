/* channel_user: a channel in an event loop, with a handler that records its calls, and the peer.
 *
 * The test runs the loop one turn at a time, and plays the peer: the other end of a socket pair.
 *
 * Ownership  The loop, the channels and the peer exist until tear_down(). */
#ifndef NATTER_TESTS_UNIT_NET_CHANNEL_CHANNEL_USER_H
#define NATTER_TESTS_UNIT_NET_CHANNEL_CHANNEL_USER_H

#include "lib/net/channel/channel.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define TURNS_MAX 10000
#define INPUT_MAX 1024
#define OUTPUT_MAX ((size_t)1 << 20)
#define SECONDS 10.0       /* a limit that the test should not reach */
#define SHORT_SECONDS 0.05 /* a limit that the test waits for */

static struct ev_loop *loop;
static struct channels channels;
static int peer; /* the other end of the channel's socket */

/* The handler's record, and how it takes input. */
static struct user {
    struct channel *channel; /* NULL: closed */
    char heard[2 * INPUT_MAX];
    size_t heard_len;
    unsigned inputs;
    unsigned closings;
    unsigned expirations;
    enum channel_end end;
    size_t (*take)(struct channel *channel, struct bytes in);
} user;

static inline size_t take_all(struct channel *channel, struct bytes in)
{
    (void)channel;
    cr_assert_leq(user.heard_len + in.len, sizeof user.heard);
    memcpy(user.heard + user.heard_len, in.data, in.len);
    user.heard_len += in.len;
    return in.len;
}

static inline size_t on_input(void *arg, struct channel *channel, struct bytes in)
{
    cr_expect_eq(arg, (void *)&user);
    cr_expect_gt(in.len, 0);
    cr_expect_eq(user.closings, 0);
    user.inputs++;
    return user.take(channel, in);
}

static inline void on_closed(void *arg, struct channel *channel, enum channel_end end)
{
    cr_expect_eq(arg, (void *)&user);
    cr_expect_eq(channel, user.channel);
    user.channel = NULL;
    user.closings++;
    user.end = end;
}

static const struct channel_handler handler = {.input = on_input, .closed = on_closed};

static inline struct channel *open_channel(const struct channel_handler *with_handler)
{
    int fds[2];

    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    cr_assert_eq(fcntl(fds[0], F_SETFL, O_NONBLOCK), 0);
    cr_assert_eq(fcntl(fds[1], F_SETFL, O_NONBLOCK), 0);
    peer = fds[1];
    return channel_open(&channels, fds[0], &(struct address_ip){.ip = "192.0.2.1", .port = 7},
                        with_handler, &user);
}

static inline void set_up_with(const struct channel_limits *limits)
{
    loop = ev_loop_new(EVFLAG_AUTO);
    cr_assert_not_null(loop);
    channels_init(&channels, loop, limits);
    user.take = take_all;
    user.channel = open_channel(&handler);
    cr_assert_not_null(user.channel);
}

static inline void set_up(void)
{
    set_up_with(&(struct channel_limits){
        .input_max = INPUT_MAX, .output_max = OUTPUT_MAX, .write_seconds = SECONDS});
}

static inline void tear_down(void)
{
    channels_fini(&channels);
    ev_loop_destroy(loop);
    if (peer >= 0)
        close(peer);
}

/* Runs one turn of the loop, without waiting. */
static inline void turn(void)
{
    ev_run(loop, EVRUN_NOWAIT);
}

static inline void run_until_closed(void)
{
    for (int i = 0; user.closings == 0 && i < TURNS_MAX; i++)
        ev_run(loop, EVRUN_ONCE);
    cr_assert_eq(user.closings, 1);
}

static inline void peer_says(const char *text)
{
    cr_assert_eq(send(peer, text, strlen(text), 0), (ssize_t)strlen(text));
}

static inline void peer_closes(void)
{
    close(peer);
    peer = -1;
}

/* The data that has arrived at the peer; NULL at the end of the stream. */
static inline const char *peer_reads(void)
{
    static char text[4096];
    ssize_t n = recv(peer, text, sizeof text - 1, 0);

    if (n == 0)
        return NULL;
    text[n < 0 ? 0 : n] = '\0';
    return text;
}

#endif
