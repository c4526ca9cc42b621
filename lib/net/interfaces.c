#include "lib/net/interfaces.h"

#include <errno.h>
#include <ifaddrs.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <string.h>
#include <unistd.h>

/* Which machines can reach an address. */
enum reach { REACH_NOBODY, REACH_THIS_MACHINE, REACH_OTHERS };

static enum reach reach_of_ipv4(const struct sockaddr *address)
{
    struct sockaddr_in in;
    uint32_t ip;

    memcpy(&in, address, sizeof in);
    ip = ntohl(in.sin_addr.s_addr);
    if (ip >> 24 == IN_LOOPBACKNET)
        return REACH_THIS_MACHINE;
    /* "this network", link-local, multicast and broadcast */
    if (ip >> 24 == 0 || ip >> 16 == 0xA9FE || ip >> 28 == 0xE || ip == INADDR_BROADCAST)
        return REACH_NOBODY;
    return REACH_OTHERS;
}

static enum reach reach_of_ipv6(const struct sockaddr *address)
{
    struct sockaddr_in6 in6;

    memcpy(&in6, address, sizeof in6);
    if (IN6_IS_ADDR_LOOPBACK(&in6.sin6_addr))
        return REACH_THIS_MACHINE;
    if (IN6_IS_ADDR_UNSPECIFIED(&in6.sin6_addr) || IN6_IS_ADDR_LINKLOCAL(&in6.sin6_addr) ||
        IN6_IS_ADDR_MULTICAST(&in6.sin6_addr))
        return REACH_NOBODY;
    return REACH_OTHERS;
}

static bool is_ip(const struct ifaddrs *at)
{
    return at->ifa_addr != NULL &&
           (at->ifa_addr->sa_family == AF_INET || at->ifa_addr->sa_family == AF_INET6);
}

static enum reach reach_of(const struct ifaddrs *at, int family)
{
    if (!is_ip(at) || (at->ifa_flags & IFF_UP) == 0 ||
        (family != AF_UNSPEC && at->ifa_addr->sa_family != family))
        return REACH_NOBODY;
    return at->ifa_addr->sa_family == AF_INET ? reach_of_ipv4(at->ifa_addr)
                                              : reach_of_ipv6(at->ifa_addr);
}

static void add_ip(struct interfaces *list, const char *ip)
{
    for (size_t i = 0; i < list->count; i++) {
        if (strcmp(list->ips[i], ip) == 0)
            return;
    }
    if (list->count < INTERFACES_MAX)
        memcpy(list->ips[list->count++], ip, strlen(ip) + 1);
}

/* Adds all addresses with this reach. */
static void add_reachable(enum reach reach, int family, const struct ifaddrs *all,
                          struct interfaces *out)
{
    struct address_ip address;

    for (const struct ifaddrs *at = all; at != NULL; at = at->ifa_next) {
        if (reach_of(at, family) != reach)
            continue;
        address_of_socket(at->ifa_addr, &address);
        add_ip(out, address.ip);
    }
}

/* Empties the list, and reads the system's interfaces into *all. Free them with freeifaddrs(). */
static bool read_interfaces(struct interfaces *out, struct ifaddrs **all, struct net_error *error)
{
    out->count = 0;
    out->are_local = false;
    if (getifaddrs(all) == 0)
        return true;
    net_error_set(error, "cannot list the addresses of this machine: %s", strerror(errno));
    return false;
}

bool interfaces_list(int family, struct interfaces *out, struct net_error *error)
{
    struct ifaddrs *all;

    if (!read_interfaces(out, &all, error))
        return false;
    add_reachable(REACH_OTHERS, family, all, out);
    if (out->count == 0) {
        add_reachable(REACH_THIS_MACHINE, family, all, out);
        out->are_local = out->count > 0;
    }
    freeifaddrs(all);
    return true;
}

bool interfaces_list_with_loopback(int family, struct interfaces *out, struct net_error *error)
{
    struct ifaddrs *all;

    if (!read_interfaces(out, &all, error))
        return false;
    add_reachable(REACH_THIS_MACHINE, family, all, out);
    add_reachable(REACH_OTHERS, family, all, out);
    freeifaddrs(all);
    return true;
}

/* --- changes ----------------------------------------------------------------------------------- */

/* Opens a socket on which the kernel reports changes of addresses and links; -1 if that fails. */
static int open_netlink(void)
{
    struct sockaddr_nl groups = {.nl_family = AF_NETLINK,
                                 .nl_groups =
                                     RTMGRP_LINK | RTMGRP_IPV4_IFADDR | RTMGRP_IPV6_IFADDR};
    int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_ROUTE);

    if (fd >= 0 && bind(fd, (struct sockaddr *)&groups, sizeof groups) != 0) {
        close(fd);
        fd = -1;
    }
    return fd;
}

static void close_netlink(struct interfaces_watch *watch)
{
    if (watch->reported.fd < 0)
        return;
    ev_io_stop(watch->loop, &watch->reported);
    close(watch->reported.fd);
    watch->reported.fd = -1;
}

/* Discards all reports: the caller lists the addresses anew anyway. Returns false if the socket is broken. ENOBUFS
 * means that the kernel has dropped reports. */
static bool discard_reports(int fd)
{
    char report[4096];
    ssize_t len;

    do {
        len = recv(fd, report, sizeof report, 0);
    } while (len > 0 || (len < 0 && (errno == EINTR || errno == ENOBUFS)));
    return len < 0 && errno == EAGAIN;
}

static void on_reported(struct ev_loop *loop, ev_io *io, int events)
{
    struct interfaces_watch *watch = io->data;

    (void)events;
    if (!discard_reports(io->fd))
        close_netlink(watch);
    if (ev_timer_remaining(loop, &watch->due) <= INTERFACES_SETTLE_SECONDS)
        return;
    ev_timer_stop(loop, &watch->due);
    ev_timer_set(&watch->due, INTERFACES_SETTLE_SECONDS, watch->due.repeat);
    ev_timer_start(loop, &watch->due);
}

static void on_due(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct interfaces_watch *watch = timer->data;

    (void)loop;
    (void)events;
    watch->changed(watch->arg);
}

void interfaces_watch_begin(struct interfaces_watch *watch, struct ev_loop *loop,
                            double look_seconds, void (*changed)(void *arg), void *arg)
{
    *watch = (struct interfaces_watch){.loop = loop, .changed = changed, .arg = arg};
    ev_timer_init(&watch->due, on_due, look_seconds, look_seconds);
    watch->due.data = watch;
    ev_timer_start(loop, &watch->due);
    ev_io_init(&watch->reported, on_reported, open_netlink(), EV_READ);
    watch->reported.data = watch;
    if (watch->reported.fd >= 0)
        ev_io_start(loop, &watch->reported);
}

void interfaces_watch_end(struct interfaces_watch *watch)
{
    if (watch->loop == NULL)
        return;
    close_netlink(watch);
    ev_timer_stop(watch->loop, &watch->due);
    watch->loop = NULL;
}
