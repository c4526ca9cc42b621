/* tcp_socket: options and statistics of TCP sockets, and their way out of an event loop.
 *
 * Threads  Any. */
#ifndef NATTER_LIB_NET_TCP_SOCKET_H
#define NATTER_LIB_NET_TCP_SOCKET_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

/* Flags for socket() and accept4(): non-blocking, closed on exec. */
#define TCP_SOCKET_FLAGS (SOCK_NONBLOCK | SOCK_CLOEXEC)

/* Disables Nagle's delay: every write is sent at once, so callers collect small writes themselves. */
void tcp_socket_disable_delay(int fd);

/* Returns the size up to which the kernel enlarges a receive buffer by itself: usually 6 MiB, and 32 MiB in newer
 * versions of Linux. UINT32_MAX if the system does not say. It reads a file. */
uint32_t tcp_socket_automatic_unread_bytes(void);

/* Limits the data that the kernel holds until the program reads it. 0: the kernel decides again. The kernel grants at
 * most twice net.core.rmem_max, which is often 208 KiB, and the peer can only send about that much per round trip. */
void tcp_socket_limit_unread(int fd, uint32_t bytes);

/* Limits the data that the kernel cannot send yet. The rest waits in the program, which can still choose what goes
 * first. This costs no speed on long lines, since data that is on its way does not count. 0: the kernel decides
 * again. */
void tcp_socket_limit_unsent(int fd, uint32_t bytes);

/* Breaks the connection if the peer acknowledges nothing for so long, while data waits for it. */
void tcp_socket_limit_unacknowledged(int fd, uint32_t ms);

/* Lets the kernel probe a silent peer every <interval_ns>, rounded up to seconds. The connection breaks when the peer
 * has ignored <unanswered_max> probes, or has accepted none of its data for as long. */
void tcp_socket_keep_alive(int fd, uint64_t interval_ns, uint64_t unanswered_max);

/* Bytes that the peer has not acknowledged, and that the kernel still holds. 0 if the system does not say. */
uint32_t tcp_socket_unsent_bytes(int fd);

/* Estimates how many bytes a write would accept now, with up to three system calls. UINT32_MAX if the system does not
 * say. The estimate is too high if the kernel lacks memory, or has a limit for all sockets (tcp_notsent_lowat). */
uint32_t tcp_socket_room_bytes(int fd);

/* Makes close() discard what was not delivered, and send a reset. Otherwise the kernel keeps the data of a peer that
 * does not read for some minutes. */
void tcp_socket_discard_on_close(int fd);

/* The state of a socket when it was last checked, in bytes since it was connected. Zero it before the first check. */
struct tcp_progress {
    uint64_t acked;  /* bytes that the peer had acknowledged */
    uint64_t queued; /* the same, plus the bytes that were still unacknowledged */
};

/* Whether the peer is working through a backlog: since the last call it has acknowledged some of what was queued then,
 * but not all. The part that is left matters: the kernel of a stopped process still acknowledges data until its buffers
 * are full. False if the system has no such statistics. */
bool tcp_socket_has_write_progress(int fd, struct tcp_progress *progress);

/* Whether the peer has acknowledged everything, and nothing was sent in the last <ms> milliseconds. True if the system
 * has no such statistics. */
bool tcp_socket_is_quiet(int fd, unsigned ms);

/* Whether the peer's kernel acknowledges data in time, so that nothing is being retransmitted or probed. That is also
 * the case if its process hangs. False if the system has no such statistics. */
bool tcp_socket_is_acknowledged(int fd);

/* Whether the peer has closed its side or reset the connection, even if input is still unread. */
bool tcp_socket_has_peer_closed(int fd);

/* Whether the peer's last data, read or not, arrived at least <ms> milliseconds ago. False if the system has no such
 * statistics. */
bool tcp_socket_has_old_input(int fd, uint64_t ms);

/* Stops <watcher>, and takes its socket out of the epoll set of <loop> now. Call it before another thread gets the
 * socket. After ev_io_stop() alone, libev does that at the socket's next event, when the other thread may have closed
 * it, and then builds its whole set again. <loop> must use epoll, and must not run on another thread meanwhile. */
struct ev_io;
struct ev_loop;
void tcp_socket_leave_loop(struct ev_loop *loop, struct ev_io *watcher);

#endif
