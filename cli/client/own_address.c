#include "cli/client/own_address.h"

#include "cli/base/report.h"
#include "lib/nats/server_info.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static bool machine_has_address(const char *ip)
{
    struct ifaddrs *all;
    char text[INET6_ADDRSTRLEN];
    bool is_found = false;

    if (getifaddrs(&all) != 0)
        return false;
    for (const struct ifaddrs *at = all; at != NULL && !is_found; at = at->ifa_next) {
        is_found = at->ifa_addr != NULL &&
                   getnameinfo(at->ifa_addr,
                               at->ifa_addr->sa_family == AF_INET6 ? sizeof(struct sockaddr_in6)
                                                                   : sizeof(struct sockaddr_in),
                               text, sizeof text, NULL, 0, NI_NUMERICHOST) == 0 &&
                   strcmp(text, ip) == 0;
    }
    freeifaddrs(all);
    return is_found;
}

/* Writes the source address for a server on another machine, if <text> is its IPv4 URL. This sends no packet. */
static bool find_source(const char *text, char out[INET6_ADDRSTRLEN])
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(1)};
    struct url url;
    bool is_found;
    int fd;

    if (!server_list_parse(text, &url) || inet_pton(AF_INET, url.host, &at.sin_addr) != 1 ||
        server_info_is_loopback(url.host) || machine_has_address(url.host))
        return false;
    fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return false;
    is_found = connect(fd, (struct sockaddr *)&at, sizeof at) == 0 &&
               getsockname(fd, (struct sockaddr *)&at, &(socklen_t){sizeof at}) == 0;
    close(fd);
    return is_found && inet_ntop(AF_INET, &at.sin_addr, out, INET6_ADDRSTRLEN) != NULL;
}

static bool find_ipv4_address(const struct connection *c, char out[INET6_ADDRSTRLEN])
{
    for (size_t i = 0; i < c->servers.count; i++) {
        if (find_source(c->servers.items[i].url, out))
            return true;
    }
    return false;
}

/* Through a load balancer, the server sees another address than <own>. */
static bool is_proxied(const struct connection *c, const char *own)
{
    static bool is_reported;
    bool differs = !server_info_is_loopback(own) && !text_equal(c->client.info.client_ip, own);

    if (differs && !is_reported)
        report_notice("registering %s, although the server sees another address; see --address",
                      own);
    is_reported |= differs;
    return differs;
}

/* Replaces <out>, which is the address of the connection, if there is a better one. */
static bool use_first_address(const struct connection *c, char out[INET6_ADDRSTRLEN])
{
    static char first[INET6_ADDRSTRLEN];

    if (*first == '\0')
        memcpy(first, out, sizeof first);
    /* Other machines cannot use a loopback address, and many programs serve only IPv4. */
    if (server_info_is_loopback(first))
        return strchr(out, ':') != NULL && !server_info_is_loopback(out) &&
               find_ipv4_address(c, out);
    if (strcmp(first, out) != 0 && !machine_has_address(first))
        return false;
    memcpy(out, first, sizeof first);
    return true;
}

bool own_address_choose(const struct connection *c, char out[INET6_ADDRSTRLEN])
{
    union connection_address own = {};
    bool is_hidden;

    if (getsockname(c->fd, &own.any, &(socklen_t){sizeof own}) != 0 ||
        inet_ntop(own.any.sa_family,
                  own.any.sa_family == AF_INET ? (void *)&own.v4.sin_addr : &own.v6.sin6_addr, out,
                  INET6_ADDRSTRLEN) == NULL)
        return false;
    is_hidden = is_proxied(c, out);
    return use_first_address(c, out) || is_hidden;
}
