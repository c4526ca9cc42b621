/* dialler: one attempt to open a TCP connection, without blocking the event loop.
 *
 *     struct route { struct dialler dialler; ... };
 *
 *     dialler_start(&route->dialler, loop, &peer, 2.0, on_dialled, route);   // calls on_dialled() once
 *
 * The connected socket is set up like those of listener_accept(): non-blocking, closed on exec, without Nagle's
 * delay. If nothing listens on a local port, TCP may connect a socket to itself; the dialler reports that as
 * "connection refused".
 *
 * Ownership  The dialler is part of the caller's struct and owns its socket until it passes it on. The caller closes
 *            it.
 * Threads    The loop's thread.
 * Memory     Allocates nothing. Does not resolve names: see resolver.h. */
#ifndef NATTER_LIB_NET_DIALLER_H
#define NATTER_LIB_NET_DIALLER_H

#include "lib/net/address.h"
#include "lib/net/net_error.h"

#include <ev.h>
#include <stdbool.h>

struct dialler_result {
    int fd;                 /* the connected socket, owned by the callee; -1 after a failure */
    struct address_ip peer; /* the address that was dialled */
    struct net_error error; /* after a failure: why */
};

/* Receives the result. The dialler is idle again: the callback may restart it, or free it with the struct that
 * contains it. */
typedef void dialler_done_fn(void *arg, const struct dialler_result *result);

/* A zeroed dialler is idle. */
struct dialler {
    struct ev_loop *loop; /* NULL while idle */
    ev_io writable;
    ev_timer deadline;
    int fd;    /* -1 if connecting failed at once */
    int error; /* the errno of that failure, reported in the next turn of the loop */
    struct address_ip peer;
    dialler_done_fn *done;
    void *arg;
};

/* Starts to connect to <peer>, an IP address with a port other than 0. The dialler must be idle.
 *
 * The loop calls <done> exactly once, within <timeout_seconds>, for success and for every failure. It never calls
 * <done> from within this function. */
void dialler_start(struct dialler *dialler, struct ev_loop *loop, const struct address_ip *peer,
                   double timeout_seconds, dialler_done_fn *done, void *arg);

bool dialler_is_active(const struct dialler *dialler);

/* Stops the attempt; <done> will not be called. Does nothing if the dialler is idle. */
void dialler_cancel(struct dialler *dialler);

#endif
