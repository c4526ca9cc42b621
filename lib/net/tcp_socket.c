#include "lib/net/tcp_socket.h"

#include "lib/base/system_file.h"

#include <ev.h>
#include <linux/sock_diag.h>
#include <linux/sockios.h>
#include <linux/tcp.h> /* netinet/tcp.h has an older struct tcp_info */
#include <netinet/in.h>
#include <poll.h>
#include <stddef.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>

void tcp_socket_disable_delay(int fd)
{
    int on = 1;

    /* Fails only for sockets other than TCP, and we have none. */
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
}

void tcp_socket_limit_unsent(int fd, uint32_t bytes)
{
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &bytes, sizeof bytes);
}

void tcp_socket_limit_unacknowledged(int fd, uint32_t ms)
{
    (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &ms, sizeof ms);
}

uint32_t tcp_socket_automatic_unread_bytes(void)
{
    char room[64];
    struct bytes text;
    uint64_t bytes;

    if (!system_file_read("/proc/sys/net/ipv4/tcp_rmem", room, sizeof room, &text))
        return UINT32_MAX;
    bytes_take_until(&text, '\t'); /* the minimum and the default */
    bytes_take_until(&text, '\t');
    return system_file_take_number(&text, &bytes) ? (uint32_t)bytes : UINT32_MAX;
}

/* SO_RCVBUF turns off the automatic size, and SO_BUF_LOCK turns it on again (Linux 5.14). In older kernels, the window
 * of a connected socket only grows with the automatic size, so it must be set too. */
void tcp_socket_limit_unread(int fd, uint32_t bytes)
{
    int half = (int)(bytes / 2); /* the kernel doubles it */
    int no_lock = 0;

    if (bytes == 0) {
        (void)setsockopt(fd, SOL_SOCKET, SO_BUF_LOCK, &no_lock, sizeof no_lock);
        return;
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &half, sizeof half);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_WINDOW_CLAMP, &bytes, sizeof bytes);
}

void tcp_socket_keep_alive(int fd, uint64_t interval_ns, uint64_t unanswered_max)
{
    uint64_t wanted = (interval_ns + 999999999) / 1000000000;
    int seconds = wanted < INT16_MAX ? (int)wanted : INT16_MAX; /* the most that Linux accepts */
    double ms = 1000.0 * seconds * ((double)unanswered_max + 1);
    int on = 1;

    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &seconds, sizeof seconds);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &seconds, sizeof seconds);
    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
    tcp_socket_limit_unacknowledged(fd, ms < INT32_MAX ? (uint32_t)ms : INT32_MAX);
}

uint32_t tcp_socket_unsent_bytes(int fd)
{
    int bytes = 0;

    return ioctl(fd, SIOCOUTQ, &bytes) == 0 && bytes > 0 ? (uint32_t)bytes : 0;
}

uint32_t tcp_socket_room_bytes(int fd)
{
    uint32_t memory[SK_MEMINFO_VARS] = {0};
    uint32_t room, limit = 0, waiting = 0;
    socklen_t len = sizeof memory;

    if (getsockopt(fd, SOL_SOCKET, SO_MEMINFO, memory, &len) != 0)
        return UINT32_MAX;
    if (memory[SK_MEMINFO_SNDBUF] <= memory[SK_MEMINFO_WMEM_QUEUED])
        return 0;
    room = memory[SK_MEMINFO_SNDBUF] - memory[SK_MEMINFO_WMEM_QUEUED];
    room -= room / 8; /* the kernel's own structs count, too */
    len = sizeof limit;
    if (getsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &limit, &len) != 0 || limit == 0)
        return room;
    if (ioctl(fd, SIOCOUTQNSD, &waiting) != 0 || waiting >= limit)
        return 0;
    return room < limit - waiting ? room : limit - waiting;
}

void tcp_socket_discard_on_close(int fd)
{
    struct linger at_once = {.l_onoff = 1, .l_linger = 0};

    (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
}

bool tcp_socket_has_write_progress(int fd, struct tcp_progress *progress)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof info;
    struct tcp_progress before = *progress;
    int unacknowledged_bytes = 0;

    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) != 0 ||
        len < offsetof(struct tcp_info, tcpi_bytes_acked) + sizeof info.tcpi_bytes_acked ||
        ioctl(fd, SIOCOUTQ, &unacknowledged_bytes) != 0)
        return false;
    progress->acked = info.tcpi_bytes_acked;
    progress->queued = progress->acked + (uint64_t)unacknowledged_bytes;
    return progress->acked > before.acked && progress->acked < before.queued;
}

bool tcp_socket_is_quiet(int fd, unsigned ms)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof info;
    int unacknowledged_bytes = 0;

    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) != 0 ||
        ioctl(fd, SIOCOUTQ, &unacknowledged_bytes) != 0)
        return true;
    return unacknowledged_bytes == 0 && info.tcpi_last_data_sent >= ms;
}

bool tcp_socket_is_acknowledged(int fd)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof info;

    return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0 && info.tcpi_retransmits == 0 &&
           info.tcpi_probes == 0;
}

bool tcp_socket_has_peer_closed(int fd)
{
    return poll(&(struct pollfd){.fd = fd, .events = POLLRDHUP}, 1, 0) > 0;
}

bool tcp_socket_has_old_input(int fd, uint64_t ms)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof info;

    return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0 &&
           info.tcpi_last_data_recv >= ms;
}

/* libev has no function that returns its epoll descriptor, but the watcher that embeds a loop is set to it. */
void tcp_socket_leave_loop(struct ev_loop *loop, struct ev_io *watcher)
{
    ev_embed embed;

    ev_embed_init(&embed, NULL, loop);
    ev_embed_start(loop, &embed);
    epoll_ctl(embed.io.fd, EPOLL_CTL_DEL, watcher->fd, NULL); /* fails if it is not in the set */
    ev_embed_stop(loop, &embed);
    ev_io_stop(loop, watcher);
    ev_io_set(watcher, watcher->fd,
              watcher->events); /* so that its next start adds it in any case */
}
