/* dns_port: the daemon's DNS port, for UDP and TCP.
 *
 * It only moves queries to dns.h, and answers back. A UDP answer comes from the address that was asked, also if
 * the port is open on all addresses.
 *
 * Ownership  Owns its sockets and connections. The registry must outlive it, and so must the texts of the options
 *            until they are replaced.
 * Threads    The loop's thread, which is also the registry's.
 * Limits     Each UDP socket, and all TCP connections together, get about DNS_PORT_NS_PER_TURN of each turn of the
 *            loop.
 *            The kernel drops UDP queries that find no room meanwhile. Beyond the limit of dns_port_limit_memory(), the
 *            connection that has been idle for longest is closed. A connection ends after DNS_PORT_IDLE_SECONDS without
 *            an answered query, and after a message that gets no answer or has more than DNS_QUERY_MAX bytes. */
#ifndef NATTER_LOOKUPD_DISCOVERY_DNS_DNS_PORT_H
#define NATTER_LOOKUPD_DISCOVERY_DNS_DNS_PORT_H

#include "lookupd/discovery/dns/dns.h"

#include <ev.h>

#define DNS_PORT_NS_PER_TURN (UINT64_C(500) * 1000)
/* The memory of an idle connection, with the kernel's part. */
#define DNS_PORT_CONNECTION_BYTES 4096
/* Connections with a part of an answer that their socket has not accepted. Beyond that, the oldest is closed. */
#define DNS_PORT_STALLED_MAX 256
#define DNS_PORT_IDLE_SECONDS 10.0

struct dns_port;

/* <host> and <number> are those of acceptor_listen(). NULL after a failure, which has been logged. The port
 * is only reserved: it refuses queries until dns_port_serve(), so that resolvers ask another daemon at once. */
struct dns_port *dns_port_open(struct ev_loop *loop, struct registry *registry,
                               const struct dns_options *options, const char *host, int number);

/* These accept NULL for a closed port, whose number is 0. */
/* Logs a failure; further calls try again, or do nothing. */
void dns_port_serve(struct dns_port *port);
void dns_port_set_options(struct dns_port *port, const struct dns_options *options);
/* Limits the TCP connections to those that fit into <bytes>, and to half of the limit of open files, which leaves the
 * other half to nodes and HTTP clients. Call it before dns_port_serve(). */
void dns_port_limit_memory(struct dns_port *port, size_t bytes);
unsigned dns_port_number(const struct dns_port *port);
void dns_port_close(struct dns_port *port);

#endif
