/* client_protocol: the differences between the ports that clients connect to, as one table.
 *
 * Each kind of port has one row. The broker, the runtime and the monitoring pages read the row of a port, and do not
 * compare its kind. A row is plain data: it names a transport, and node/runtime/loop/handshake.c starts that transport.
 * The broker reads and writes the text of NATS on every port, unless the row has <has_own_protocol>.
 *
 * Ownership  The table is constant. Results point into the options or the INFO that the caller passes.
 * Threads    Any. */
#ifndef NATTER_NODE_BROKER_CLIENT_CLIENT_PROTOCOL_H
#define NATTER_NODE_BROKER_CLIENT_CLIENT_PROTOCOL_H

#include "lib/nats/server_info.h"
#include "node/auth/auth.h"
#include "node/broker/options.h"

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
    const char
        *proxies; /* the networks that may send a PROXY header (proxy_header.h); NULL: none */
};

struct client_protocol {
    const char *name;  /* a client's type in /connz and in events; the key in the ports file */
    const char *label; /* names the port and its certificate in the log and in metrics */
    enum connection_type connection_type; /* that a user must be allowed */
    enum transport transport;
    /* Its clients do not speak NATS. They receive no INFO and no PING, so they know no other nodes, and may not connect
     * again. */
    bool has_own_protocol;
    bool hides_pings;   /* the transport answers PINGs, so a PONG says nothing about the client */
    const char *scheme; /* of the port's URL without TLS */
    const char *tls_scheme; /* and with TLS */
    /* The list in which nodes advertise this port to each other: its name in INFO and /varz, and its offset in struct
     * server_info. NULL: nodes do not advertise the port. */
    const char *urls_name;
    size_t urls_offset;
    struct port_options (*options)(const struct options *options);
};

/* Indexed by enum port_kind. */
extern const struct client_protocol client_protocols[PORT_KINDS];

static inline bool client_protocol_is_mqtt(enum port_kind kind)
{
    return kind == PORT_MQTT || kind == PORT_MQTT_WEBSOCKET;
}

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
