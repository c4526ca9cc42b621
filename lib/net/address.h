/* address: host and port as text, and as socket addresses.
 *
 *     address_parse("[::1]:4222")  ->  host "::1", port 4222
 *     address_to_url("::1", 4222)  ->  "[::1]:4222"
 *
 * A host is a name, an IPv4 or an IPv6 address, stored without brackets. Nothing here resolves names.
 *
 * Threads  Any.
 * Memory   Allocates nothing. */
#ifndef NATTER_LIB_NET_ADDRESS_H
#define NATTER_LIB_NET_ADDRESS_H

#include "lib/base/bytes.h"
#include "lib/net/net_error.h"

#include <netinet/in.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

#define ADDRESS_HOST_MAX 255  /* bytes of a host name, the limit of the DNS */
#define ADDRESS_PORT_ANY (-1) /* the system chooses a free port; so does 0 */
#define ADDRESS_PORT_MAX 65535
#define ADDRESS_URL_SIZE (ADDRESS_HOST_MAX + sizeof "[]:65535")

/* An address from a configuration file, a command line or a URL. */
struct address {
    char host[ADDRESS_HOST_MAX + 1]; /* without brackets; empty if none was given */
    int port;                        /* ADDRESS_PORT_ANY, or 0 to ADDRESS_PORT_MAX */
};

/* Holds an IPv6 address, its scope and a NUL. */
#define ADDRESS_IP_SIZE (INET6_ADDRSTRLEN + 1 + 16)

/* The address of a socket. */
struct address_ip {
    char ip[ADDRESS_IP_SIZE]; /* "10.0.0.7", "::1" or "fe80::1%eth0", without brackets */
    uint16_t port;
};

/* Parses "host:port", "host", ":port", "port", "[ipv6]:port", "[ipv6]" or "ipv6". Without a port in the text,
 * the result has <default_port>.
 *
 * Returns false for an empty text, a port above ADDRESS_PORT_MAX, a colon without a port after it, brackets
 * around anything but an IPv6 address, and bytes that no host name can have. Then *error says why, and *out is
 * unchanged. */
bool address_parse(struct bytes text, int default_port, struct address *out,
                   struct net_error *error);

/* Converts an IPv4 or IPv6 socket address; other families are a bug in the caller. An IPv4 peer of a dual-stack
 * socket gets its IPv4 address. */
void address_of_socket(const struct sockaddr *socket_address, struct address_ip *out);

/* Converts <ip> ("10.0.0.7", "::1" or "fe80::1%eth0") and <port> to a socket address. Returns its length, or 0 if
 * <ip> is not an IP address or names an interface that this machine does not have. */
socklen_t address_to_socket(const char *ip, uint16_t port, struct sockaddr_storage *out);

/* Returns a number that identifies an IPv4 address, or the /64 network of an IPv6 address: it usually belongs to one
 * customer. 0 if <ip> is not an IP address. */
uint64_t address_network(const char *ip);

/* Whether a server that listens on <host> listens on all addresses. */
bool address_is_any(const char *host);

/* Writes "host:port", with brackets around an IPv6 address, and a NUL. Returns the length without the NUL. <host>
 * has at most ADDRESS_HOST_MAX bytes. */
size_t address_to_url(const char *host, unsigned port, char out[ADDRESS_URL_SIZE]);

#endif
