/* client_protocol: the differences between the ports that clients connect to, as one table.
 *
 * Each kind of port has one row. The broker, the runtime and the monitoring endpoints read the row of a port, and do
 * not compare its kind. The first rows are for clients that speak NATS, and modules add the others.
 *
 * Ownership  The table is constant once main() runs. Results point into the options or the INFO of the caller.
 * Threads    Any. */
#ifndef NATTER_NODE_BROKER_CLIENT_CLIENT_PROTOCOL_H
#define NATTER_NODE_BROKER_CLIENT_CLIENT_PROTOCOL_H

#include "lib/nats/server_info.h"
#include "node/auth/auth.h"
#include "node/broker/api/protocol.h"
#include "node/config/options.h"

#include <stddef.h>

/* The options of one port. The row has already applied the defaults that come from other options. */
struct port_options {
    const char *host;               /* the address to listen on */
    int64_t port;                   /* 0: the port is closed; -1: any free port */
    const char *advertise;          /* "host[:port]" that clients learn; NULL or empty: <host> */
    const struct tls_settings *tls; /* never NULL; the port uses TLS if there is a certificate */
    bool tls_is_optional;           /* clients may also connect without TLS */
    int64_t tls_first_ns;           /* as in struct options */
    int64_t ping_interval_ns;       /* the node sends a PING to a client that is silent this long */
    /* the networks that may send a PROXY header (proxy_header.h); NULL: none */
    const char *proxies;
};

/* Indexed by enum port_kind. */
extern struct protocol client_protocols[PORT_KINDS];
extern unsigned client_protocol_count;

/* Whether its clients do not speak NATS. They receive no INFO and no PING, so they know no other nodes, and may not
 * connect again. */
static inline bool client_protocol_is_module(enum port_kind kind)
{
    return kind >= PORT_OF_MODULES;
}

static inline enum transport client_protocol_transport(enum port_kind kind)
{
    return kind == PORT_WEBSOCKET || client_protocols[kind].is_served != NULL ? TRANSPORT_WEBSOCKET
                                                                              : TRANSPORT_TCP;
}

/* Returns the options of its module. Only for such a kind. */
struct port_settings *client_protocol_settings(enum port_kind kind, const struct options *options);

/* A protocol that shares the WebSocket port has no port and no TLS here. */
struct port_options client_protocol_options(enum port_kind kind, const struct options *options);

/* The port for leaf nodes, which inherits TLS by the same rule as the ports for clients. */
struct port_options client_protocol_leaf_options(const struct options *options);

/* Returns the users of the port. NULL: anybody may connect. */
const struct auth *client_protocol_auth(enum port_kind kind, const struct options *options);

/* Whether the WebSocket port serves a protocol with <is_http>. */
bool client_protocol_serves_http(const struct options *options);

/* Whether the WebSocket port demands the same certificates as a port with <tls>, if that demands any. Otherwise it
 * would be a way around them, for MQTT clients and leaf nodes. */
bool client_protocol_websocket_verifies_like(const struct options *options,
                                             const struct tls_settings *tls);

/* Returns the URLs that another node's <info> advertises for this kind of port. The list may be empty. */
struct server_urls client_protocol_urls(enum port_kind kind, const struct server_info *info);

/* Sets these URLs, without copying their texts. Does nothing if nodes do not advertise the port. */
void client_protocol_set_urls(enum port_kind kind, struct server_info *info,
                              struct server_urls urls);

#endif
