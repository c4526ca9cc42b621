/* acceptor: accepts connections in an event loop and hands each one to a callback.
 *
 * Accepts connections for a quarter of a millisecond in each turn of the loop, so that other events are served too.
 * If the process runs out of file descriptors, the acceptor pauses for 0.1 seconds.
 *
 * Threads  The loop's thread. */
#ifndef NATTER_LIB_NET_ACCEPTOR_H
#define NATTER_LIB_NET_ACCEPTOR_H

#include "lib/net/listener.h"

#include <ev.h>
#include <stdbool.h>
#include <stdint.h>

/* Receives one connection. The callee owns accepted->fd. */
typedef void acceptor_fn(void *arg, const struct listener_accepted *accepted);

struct acceptor {
    struct listener *listener; /* NULL: closed */
    struct ev_loop *loop;
    ev_io acceptable[LISTENER_SOCKETS_MAX]; /* one for each socket of the listener */
    ev_timer again;                         /* ends a pause */
    bool is_suspended;
    int fd_end;       /* close connections whose descriptor is not below this; 0: no limit */
    uint64_t shed_ns; /* when it last closed a connection for lack of a descriptor; 0: never */
    acceptor_fn *accept;
    void *arg;
};

/* Opens the port; connections wait until acceptor_serve(). <host> and <port> are those of listener_open(),
 * except that "0.0.0.0" includes IPv6, as in nats-server. False if it fails; *error says why. */
bool acceptor_listen(struct acceptor *acceptor, struct ev_loop *loop, const char *host, int port,
                     struct net_error *error);

/* Like acceptor_listen(), and logs the result as `listener.open` or `listener.failed` with for=<what>. */
bool acceptor_open(struct acceptor *acceptor, struct ev_loop *loop, const char *host, int port,
                   const char *what);

/* Starts accepting: <accept> is called for each connection. */
void acceptor_serve(struct acceptor *acceptor, acceptor_fn *accept, void *arg);

/* Makes the kernel refuse new connections, but keeps the port reserved. Does nothing before acceptor_serve(), or if the
 * port is closed or suspended. */
void acceptor_suspend(struct acceptor *acceptor);

/* Ends acceptor_suspend() or listener_suspend(). Does nothing if the port is closed or listens. False on failure; errno
 * says why. */
bool acceptor_resume(struct acceptor *acceptor);

/* Reserves descriptors for other ports and for files: ACCEPTOR_FILES_LEFT, or an eighth of the process's limit
 * if that is less. The acceptor closes a connection at once if it would take one of them. Use this on ports where
 * unauthenticated clients can open any number of connections. Call it after the port is open. */
#define ACCEPTOR_FILES_LEFT 128
void acceptor_reserve_files(struct acceptor *acceptor);

/* True if no descriptor is free for the next connection, or if the acceptor has closed a connection for that reason in
 * the last <recent_ns>. False if the port is closed. */
bool acceptor_is_out_of_files(const struct acceptor *acceptor, uint64_t recent_ns);

/* Closes the port. Does nothing if it is closed already. */
void acceptor_close(struct acceptor *acceptor);

#endif
