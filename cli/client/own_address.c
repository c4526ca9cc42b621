#include "cli/client/own_address.h"

#include "cli/base/report.h"
#include "cli/client/server_url.h"
#include "lib/nats/server_info.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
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
    struct server_url url;
    bool is_found;
    int fd;

    if (!server_url_parse(&url, text) || inet_pton(AF_INET, url.host, &at.sin_addr) != 1 ||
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

static bool find_ipv4_address(natsConnection *nats, char out[INET6_ADDRSTRLEN])
{
    char **servers = NULL;
    int count = 0;
    bool is_found = false;

    natsConnection_GetServers(nats, &servers, &count);
    for (int i = 0; i < count; i++) {
        is_found = is_found || find_source(servers[i], out);
        free(servers[i]);
    }
    free(servers);
    return is_found;
}

/* Through a load balancer, the server sees another address than <own>. */
static bool is_proxied(natsConnection *nats, const char *own)
{
    static atomic_flag is_reported = ATOMIC_FLAG_INIT;
    char *seen = NULL;
    bool differs = !server_info_is_loopback(own) &&
                   (natsConnection_GetClientIP(nats, &seen) != NATS_OK || strcmp(seen, own) != 0);

    free(seen);
    if (differs && !atomic_flag_test_and_set(&is_reported))
        report_notice("registering %s, although the server sees another address; see --address",
                      own);
    return differs;
}

/* Replaces <out>, which is the address of the connection, if there is a better one. */
static bool use_first_address(natsConnection *nats, char out[INET6_ADDRSTRLEN])
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static char first[INET6_ADDRSTRLEN];

    pthread_mutex_lock(&lock);
    if (*first == '\0')
        memcpy(first, out, sizeof first);
    pthread_mutex_unlock(&lock);
    /* Other machines cannot use a loopback address, and many programs serve only IPv4. */
    if (server_info_is_loopback(first))
        return strchr(out, ':') != NULL && !server_info_is_loopback(out) &&
               find_ipv4_address(nats, out);
    if (strcmp(first, out) != 0 && !machine_has_address(first))
        return false;
    memcpy(out, first, sizeof first);
    return true;
}

bool own_address_choose(natsConnection *nats, char out[INET6_ADDRSTRLEN])
{
    char *own = NULL;
    int port;
    bool is_hidden;

    if (natsConnection_GetLocalIPAndPort(nats, &own, &port) != NATS_OK)
        return false;
    snprintf(out, INET6_ADDRSTRLEN, "%s", own);
    free(own);
    is_hidden = is_proxied(nats, out);
    return use_first_address(nats, out) || is_hidden;
}
