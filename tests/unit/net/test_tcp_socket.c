#include "lib/net/tcp_socket.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <ev.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <unistd.h>

Test(tcp_socket, has_the_options_for_an_event_loop)
{
    int fd = socket(AF_INET, SOCK_STREAM | TCP_SOCKET_FLAGS, 0);
    int no_delay = 0;
    socklen_t len = sizeof no_delay;

    cr_assert_geq(fd, 0);
    tcp_socket_disable_delay(fd);
    cr_expect(fcntl(fd, F_GETFL) & O_NONBLOCK);
    cr_expect(fcntl(fd, F_GETFD) & FD_CLOEXEC);
    cr_assert_eq(getsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &no_delay, &len), 0);
    cr_expect_neq(no_delay, 0);
    close(fd);
}

Test(tcp_socket, is_acknowledged_by_a_peer_that_does_not_read_but_not_across_a_partition)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    int ttl_min = 255; /* drops all packets; a socket filter can need privileges */
    socklen_t len = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    int peer;

    cr_assert(bind(listener, (struct sockaddr *)&address, len) == 0 && listen(listener, 1) == 0);
    cr_assert_eq(getsockname(listener, (struct sockaddr *)&address, &len), 0);
    cr_assert_eq(connect(fd, (struct sockaddr *)&address, len), 0);
    peer = accept(listener, NULL, NULL);
    cr_assert_eq(write(fd, "PING", 4), 4);
    cr_expect(tcp_socket_is_acknowledged(fd));
    cr_assert_eq(setsockopt(peer, IPPROTO_IP, IP_MINTTL, &ttl_min, sizeof ttl_min), 0);
    cr_assert_eq(write(fd, "PING", 4), 4);
    for (int i = 0; i < 1000 && tcp_socket_is_acknowledged(fd); i++)
        poll(NULL, 0, 10);
    cr_expect_not(tcp_socket_is_acknowledged(fd));
    close(peer);
    close(fd);
    close(listener);
}

static void count_event(struct ev_loop *loop, ev_io *watcher, int events)
{
    (void)loop, (void)events;
    ++*(int *)watcher->data;
}

/* How many epoll sets of this process would report <fd>, which has input. */
static int count_reports(int fd)
{
    struct epoll_event event;
    int count = 0;

    for (int epoll = 0; epoll < 1024; epoll++)
        count += epoll_wait(epoll, &event, 1, 0) == 1 && (uint32_t)event.data.u64 == (uint32_t)fd;
    return count;
}

Test(tcp_socket, leaves_the_epoll_set_of_a_loop_at_once_and_can_return)
{
    struct ev_loop *loop = ev_loop_new(EVBACKEND_EPOLL | EVFLAG_NOENV);
    int events = 0;
    ev_io watcher = {.data = &events};
    int pair[2];

    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
    cr_assert_eq(write(pair[1], "x", 1), 1);
    ev_io_init(&watcher, count_event, pair[0], EV_READ);
    for (int round = 1; round <= 2; round++) {
        ev_io_start(loop, &watcher);
        ev_run(loop, EVRUN_NOWAIT);
        cr_expect_eq(events, round);
        cr_expect_eq(count_reports(pair[0]), 1);
        tcp_socket_leave_loop(loop, &watcher);
        cr_expect_eq(count_reports(pair[0]), 0);
    }
    ev_loop_destroy(loop);
    close(pair[0]);
    close(pair[1]);
}

/* ---- progress ---- */

enum { SMALL_BUFFER_BYTES = 16384, PIECE_BYTES = 4096, DEADLINE_MS = 10000 };

static int sender, receiver;
static struct tcp_progress progress;

static void connect_pair(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t len = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    int bytes = SMALL_BUFFER_BYTES;

    setsockopt(listener, SOL_SOCKET, SO_RCVBUF, &bytes, sizeof bytes);
    cr_assert_eq(bind(listener, (struct sockaddr *)&address, len), 0);
    cr_assert_eq(listen(listener, 1), 0);
    cr_assert_eq(getsockname(listener, (struct sockaddr *)&address, &len), 0);
    sender = socket(AF_INET, SOCK_STREAM, 0);
    cr_assert_eq(connect(sender, (struct sockaddr *)&address, len), 0);
    receiver = accept(listener, NULL, NULL);
    cr_assert_geq(receiver, 0);
    close(listener);
    progress = (struct tcp_progress){0};
}

static void close_pair(void)
{
    close(sender);
    close(receiver);
}

static uint64_t acked_bytes(void)
{
    struct tcp_progress now = {0};

    tcp_socket_has_write_progress(sender, &now);
    return now.acked;
}

static void wait_until_acked(uint64_t bytes)
{
    for (int i = 0; i < DEADLINE_MS && acked_bytes() < bytes; i++)
        poll(NULL, 0, 1);
    cr_assert_geq(acked_bytes(), bytes);
}

Test(tcp_socket, receiver_that_reads_nothing_is_not_taking, .init = connect_pair,
     .fini = close_pair)
{
    uint64_t acked = acked_bytes();

    for (int i = 0; i < 20; i++) {
        cr_assert_eq(send(sender, "x", 1, 0), 1);
        cr_expect_not(tcp_socket_has_write_progress(sender, &progress));
        wait_until_acked(++acked);
    }
}

Test(tcp_socket, receiver_that_reads_a_backlog_has_write_progress, .init = connect_pair,
     .fini = close_pair)
{
    static char piece[PIECE_BYTES];

    while (send(sender, piece, sizeof piece, MSG_DONTWAIT) > 0)
        ;
    tcp_socket_has_write_progress(sender, &progress);
    wait_until_acked(1);
    tcp_socket_has_write_progress(sender, &progress);
    for (int i = 0; i < 5; i++) {
        uint64_t before = progress.acked;

        while (acked_bytes() == before)
            cr_assert_gt(recv(receiver, piece, sizeof piece, 0), 0);
        cr_expect(tcp_socket_has_write_progress(sender, &progress));
    }
    cr_expect_lt(progress.acked, progress.queued);
}

/* ---- the kernel's buffers ---- */

enum { LIMIT_BYTES = 32768, SLACK_BYTES = 192 * 1024 /* the kernel fills whole segments */ };

static void fill(void)
{
    static char piece[PIECE_BYTES];

    while (send(sender, piece, sizeof piece, MSG_DONTWAIT) > 0)
        ;
}

Test(tcp_socket, limits_what_the_kernel_keeps_for_a_slow_receiver, .init = connect_pair,
     .fini = close_pair)
{
    uint32_t limited;

    tcp_socket_limit_unsent(sender, LIMIT_BYTES);
    fill();
    limited = tcp_socket_unsent_bytes(sender);
    cr_expect_gt(limited, 0);
    cr_expect_lt(limited, LIMIT_BYTES + SLACK_BYTES);
    tcp_socket_limit_unsent(sender, 0);
    fill();
    cr_expect_gt(tcp_socket_unsent_bytes(sender), 2 * limited);
}

/* Passes 64 MiB through the sockets, so that the kernel would enlarge its buffers. Returns how much the receiver's
 * kernel takes when the program stops reading then. */
static int unread_bytes_after_a_transfer(void)
{
    static char block[1 << 20];
    int unread = 0;

    for (size_t received = 0; received < 64 * sizeof block;) {
        ssize_t n;

        (void)send(sender, block, sizeof block, MSG_DONTWAIT);
        n = recv(receiver, block, sizeof block, 0);
        received += n > 0 ? (size_t)n : 0;
    }
    fill();
    cr_assert_eq(ioctl(receiver, FIONREAD, &unread), 0);
    return unread;
}

Test(tcp_socket, limits_what_the_kernel_keeps_for_a_program_that_stops_reading,
     .init = connect_pair, .fini = close_pair, .timeout = 120)
{
    tcp_socket_limit_unread(receiver, 256 << 10);
    cr_expect_leq(unread_bytes_after_a_transfer(), (256 << 10) + SLACK_BYTES);
    cr_expect_geq(tcp_socket_automatic_unread_bytes(), 4096);
}

Test(tcp_socket, reports_room_until_it_is_full, .init = connect_pair, .timeout = 45)
{
    static char block[64 << 10];

    cr_expect_gt(tcp_socket_room_bytes(sender), 1000);
    tcp_socket_limit_unsent(sender, 1000);
    cr_expect_eq(tcp_socket_room_bytes(sender), 1000);
    while (send(sender, block, sizeof block, MSG_DONTWAIT) > 0 || tcp_socket_room_bytes(sender) > 0)
        continue; /* the receiver's kernel takes data for a while */
    cr_expect_eq(tcp_socket_room_bytes(-1), UINT32_MAX);
}

Test(tcp_socket, discards_unsent_data_on_close, .init = connect_pair)
{
    static char piece[PIECE_BYTES];
    ssize_t n;

    fill();
    tcp_socket_discard_on_close(sender);
    close(sender);
    while ((n = recv(receiver, piece, sizeof piece, 0)) > 0)
        ;
    cr_expect_eq(n, -1);
    cr_expect_eq(errno, ECONNRESET);
    close(receiver);
}
