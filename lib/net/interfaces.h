/* interfaces: the IP addresses of this machine, and notice when they change.
 *
 * A server that listens on every address tells its clients these addresses. They can change while it runs: the
 * network comes up late, DHCP assigns another address, a container joins another network.
 *
 * Ownership  A watch owns its netlink socket.
 * Threads    Lists: any. A watch: its loop's thread. */
#ifndef NATTER_LIB_NET_INTERFACES_H
#define NATTER_LIB_NET_INTERFACES_H

#include "lib/net/address.h"
#include "lib/net/net_error.h"

#include <ev.h>
#include <stdbool.h>
#include <stddef.h>

#define INTERFACES_MAX 128 /* addresses in a list; further ones are left out */

struct interfaces {
    char ips[INTERFACES_MAX][ADDRESS_IP_SIZE]; /* without duplicates, in the system's order */
    size_t count;
    bool are_local; /* loopback addresses: other machines cannot reach them */
};

/* Lists the addresses at which other machines can reach this one, like nats-server: those of interfaces that are
 * up, without loopback and link-local addresses. If there are none, lists the loopback addresses.
 *
 * <family> is AF_INET, AF_INET6, or AF_UNSPEC for both.
 * False if the system call fails; then *error says why, and the list is empty. */
bool interfaces_list(int family, struct interfaces *out, struct net_error *error);

/* Lists the addresses at which programs on this machine can reach a server that listens on every address: first
 * the loopback addresses, then the others. */
bool interfaces_list_with_loopback(int family, struct interfaces *out, struct net_error *error);

/* The watch reports changes once, this long after the first of them. */
#define INTERFACES_SETTLE_SECONDS 0.1

/* How often to call <changed> in production without a report from the kernel: some sandboxes do not pass them on. */
#define INTERFACES_CHECK_SECONDS 30.

struct interfaces_watch {
    struct ev_loop *loop; /* NULL: not watching */
    ev_io reported;       /* a netlink socket; its fd is -1 if the kernel reports nothing */
    ev_timer due;         /* the next call of <changed> */
    void (*changed)(void *arg);
    void *arg;
};

/* Starts to watch. The loop calls <changed> shortly after the addresses may have changed, and every <look_seconds>.
 * Changes between this call and the loop's next turn are reported too. */
void interfaces_watch_begin(struct interfaces_watch *watch, struct ev_loop *loop,
                            double look_seconds, void (*changed)(void *arg), void *arg);

void interfaces_watch_end(struct interfaces_watch *watch); /* ignores a zeroed watch */

#endif
