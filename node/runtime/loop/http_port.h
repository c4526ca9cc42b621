/* http_port: the first request on a connection to the WebSocket port.
 *
 * If a protocol claims that request (api/protocol.h), a client of that protocol takes the socket, and reads the request
 * again. All other requests go to the WebSocket transport, which also refuses the invalid ones.
 *
 * For example, an upgrade to MQTT over WebSocket first arrives at a NATS client, as every connection to this port
 * does. handshake.c passes it to http_opening_read(), which sets <claimed_by> and reports the stream as closed.
 * ending.c then calls http_port_reopen(), which gives the socket and the received bytes to an MQTT client, the
 * *successor*.
 *
 * An HTTP client can also ask for a successor, with client_hand_over(). A proxy may send the requests of several
 * users on one connection, and a client has only one login.
 *
 * Threads  The connection's worker. */
#ifndef NATTER_NODE_RUNTIME_LOOP_HTTP_PORT_H
#define NATTER_NODE_RUNTIME_LOOP_HTTP_PORT_H

#include "lib/net/http/parse.h"
#include "node/config/options.h"

#include <sys/types.h>

struct connection;

/* The first request, while it arrives. */
struct http_opening {
    struct http_parse *parse; /* NULL: none is expected */
    struct buffer received;
    size_t parsed_len;
    /* The protocol that has claimed the request, and whose client will get <received>. PORT_NATS: none has. */
    enum port_kind claimed_by;
};

/* <received> was read from the socket already. False if memory runs out. Call http_opening_end() in any case. */
bool http_opening_begin(struct http_opening *opening, struct bytes received);
void http_opening_end(struct http_opening *opening);

/* Reads more. Returns 0 when the connection's stream has its transport, or a negative result of stream.h. A WebSocket
 * then needs websocket_stream_accept(), and its client has the credentials of the request as defaults for CONNECT. */
ssize_t http_opening_read(struct http_opening *opening, struct connection *connection);

/* Call this when the peer is closing. If a request needs a client of its own, frees <connection>, opens another on the
 * same socket, and returns true. */
bool http_port_reopen(struct connection *connection);

#endif
