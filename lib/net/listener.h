/* listener: a port to listen on, on one address or on all addresses of a host name.
 *
 * A host name such as "localhost" often has an IPv4 and an IPv6 address. The listener then has one socket
 * for each, all on the same port. Accepted connections are ready for use: non-blocking, closed on exec,
 * without Nagle's delay.
 *
 * If the process runs out of descriptors, the listener closes a reserve descriptor for a moment, accepts
 * the waiting connection and closes it. So the peer learns at once that there is no room, and the loop
 * does not spin over a backlog that it cannot empty.
 *
 * Ownership  The listener owns its sockets and its reserve. An accepted descriptor belongs to the caller.
 * Threads    One.
 * Waits      Only listener_open(), to resolve the host name. */
#ifndef NATTER_LIB_NET_LISTENER_H
#define NATTER_LIB_NET_LISTENER_H

#include "lib/net/address.h"
#include "lib/net/net_error.h"

#include <stdbool.h>
#include <stddef.h>

/* Connections that the kernel keeps until they are accepted. It limits this to net.core.somaxconn. */
#define LISTENER_BACKLOG 4096

/* Addresses of one host name. The listener skips further ones, and logs that. */
#define LISTENER_SOCKETS_MAX 16

struct listener;

/* Listens on <host>:
 *   an IP address
 *   a name      all its addresses
 *   "::"        every address, IPv4 too
 *   "0.0.0.0"   every IPv4 address
 *   ""          every address of the families that the machine has
 * <port> 0 or ADDRESS_PORT_ANY takes a port that is free on all of these.
 *
 * If some addresses of a name do not work (no IPv6, or the address of another machine), the listener logs
 * them and uses the others. Returns NULL if none works, or if the port is in use on any of them; *error
 * then says why, and what to do. */
struct listener *listener_open(const char *host, int port, struct net_error *error);

unsigned listener_port(const struct listener *listener); /* the same on all sockets */

/* The sockets, 0 to listener_count() - 1: the descriptor to wait on for reading. */
size_t listener_count(const struct listener *listener);
int listener_fd(const struct listener *listener, size_t i);

/* Makes the kernel refuse connections, but keeps the port reserved. Do not wait on the sockets meanwhile. */
void listener_suspend(struct listener *listener);

/* Listens again. Does nothing if the listener is not suspended. False on failure; errno says why. */
bool listener_resume(struct listener *listener);

struct listener_accepted {
    int fd;
    struct address_ip peer;
};

enum listener_result {
    LISTENER_ACCEPTED, /* *out is a new connection */
    LISTENER_AGAIN,    /* nobody is waiting */
    LISTENER_SHED,     /* no descriptor was free: one connection was taken and closed. Go on */
    LISTENER_FAILED    /* no memory, no reserve, or a broken socket: try again after a pause */
};

/* Accepts one waiting connection of socket <i>. Skips peers that gave up while they waited. */
enum listener_result listener_accept(struct listener *listener, size_t i,
                                     struct listener_accepted *out);

/* Stops listening. The kernel resets connections that still wait in the backlog. Ignores NULL. */
void listener_close(struct listener *listener);

#endif
