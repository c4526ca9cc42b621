/* dialler: one attempt to open a TCP connection to a host, without blocking the event loop.
 *
 *     resolve the name --> connect to an address --> the socket, or the error of the last address
 *                               ^-- the next one, after a failure
 *
 * Routes, leaf nodes and the lookup daemon all dial through it. They decide whom to dial, and when to try again.
 *
 * The connected socket is set up like those of listener_accept(): non-blocking, closed on exec, without Nagle's
 * delay. If nothing listens on a local port, TCP may connect a socket to itself; the dialler reports that as
 * "connection refused".
 *
 * Ownership  The dialler is part of the caller's struct and owns its socket until it passes it on. The caller closes
 *            it. Cancel the dialler before you free its resolver.
 * Threads    The loop's thread.
 * Limits     DIALLER_ADDRESSES_MAX, and a timeout for each address. The system limits the time to resolve a name.
 * Memory     Allocates only to resolve a name. */
#ifndef NATTER_LIB_NET_DIALLER_H
#define NATTER_LIB_NET_DIALLER_H

#include "lib/net/address.h"
#include "lib/net/net_error.h"
#include "lib/net/resolver.h"

#include <ev.h>
#include <stdbool.h>

#define DIALLER_ADDRESSES_MAX 16 /* of one name, in one attempt; the next attempt may try others */

struct dialler_result {
    int fd; /* the connected socket, owned by the callee; -1 after a failure */
    /* The address that was dialled last; without an IP if the name has none. */
    struct address_ip peer;
    struct net_error error; /* after a failure: why */
};

/* Receives the result. The dialler is idle again: the callback may restart it, or free it with the struct that
 * contains it. */
typedef void dialler_done_fn(void *arg, const struct dialler_result *result);

struct dialler_request {
    struct ev_loop *loop;
    struct resolver *resolver; /* of the same loop */
    const char *host;          /* a name, or an IP address without brackets */
    uint16_t port;
    uint64_t timeout_ns; /* for each address; more than 0 */
    /* Chooses the first address of a name. With a random number, the servers behind one name share the load. With 0,
     * the system's order applies. */
    uint64_t first;
    dialler_done_fn *done;
    void *arg;
};

/* A zeroed dialler is idle. */
struct dialler {
    struct dialler_request request;     /* without <host>; without <loop> while idle */
    struct resolver_request *resolving; /* NULL: it is not */
    char addresses[DIALLER_ADDRESSES_MAX][ADDRESS_IP_SIZE];
    size_t address_count;
    size_t tried;
    ev_io writable;
    ev_timer deadline; /* also reports a failure that was known at once, in the next turn */
    struct dialler_result result; /* so far */
};

/* Starts to connect. The dialler must be idle. <request> and its host need not outlive the call.
 *
 * The loop calls <done> exactly once, for success and for every failure. It never calls <done> from within this
 * function. */
void dialler_start(struct dialler *dialler, const struct dialler_request *request);

bool dialler_is_active(const struct dialler *dialler);

/* Stops the attempt; <done> will not be called. Does nothing if the dialler is idle. */
void dialler_cancel(struct dialler *dialler);

#endif
