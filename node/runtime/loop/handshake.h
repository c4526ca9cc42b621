/* handshake: TLS and WebSocket negotiation, before the first NATS operation of a connection.
 *
 *     plaintext INFO, then the client starts TLS, then operations     (clients)
 *     client starts TLS, then INFO, operations                        (handshake_first, and routes)
 *     this node starts TLS, then CONNECT, INFO, operations            (routes that this node has dialled)
 *     plaintext INFO, then this node starts TLS, then operations      (hubs that this node has dialled)
 *     TLS if configured, then the HTTP upgrade, then INFO, operations (WebSocket: clients, leaf nodes and hubs)
 *
 * Until the handshake is done, only INFO is sent in plaintext and the rest of the outbox waits. If the other side
 * breaks the sequence, the node closes the connection without an -ERR. TLS state is allocated only after the first TLS
 * record has arrived completely, so idle or slow unauthenticated peers cost little.
 *
 * If TLS is optional, the first byte of an accepted connection decides. A route that this node has dialled begins with
 * TLS, and is dialled again without TLS if the answer is plaintext.
 *
 * A load balancer may send a PROXY header before all of this (lib/net/proxy_header.h). INFO does not wait for it,
 * because some balancers send the header only with the client's first bytes.
 *
 * Handshakes continue at the end of a turn, after all other connections have been served.
 *
 * Ownership  A handshake holds a reference to its TLS context.
 * Threads    The connection's worker. A connection cannot move to another worker during the handshake.
 * Limits     The TLS timeout; TLS_QUEUE_NS_PER_TURN for all handshakes of a worker in one turn of its loop. */
#ifndef NATTER_NODE_RUNTIME_LOOP_HANDSHAKE_H
#define NATTER_NODE_RUNTIME_LOOP_HANDSHAKE_H

#include "lib/net/tls/context.h"
#include "node/broker/shard/peer.h"
#include "node/config/options.h"

struct connection;
struct worker;

/* The steps of a handshake. */
struct handshake_terms {
    struct tls_context *context; /* NULL: no TLS */
    bool is_optional;            /* the other side need not use TLS */
    /* How long to wait for TLS before INFO goes out in plaintext. 0: not at all. TLS_FIRST_ALWAYS: never send it in
     * plaintext. */
    int64_t first_ns;
    enum transport transport; /* starts after TLS */
    /* Without <context>: the beginning of the request, if it was read already. */
    struct bytes received;
    bool is_from_proxy; /* a PROXY header may come first */
    /* only for dialled connections; <context> is a client context then, and with WebSocket, this node requests the
     * upgrade */
    const char *server_name;       /* name expected in the server certificate */
    const char *server_other_name; /* accepted instead; may be NULL */
    const char *server_address;    /* IP address accepted instead of the name; may be NULL */
    /* For that request: see websocket_request(); NULL without WebSocket. */
    const char *websocket_url;
    int64_t upgrade_ns; /* time limit for its answer */
};

/* The TLS fields of INFO. */
struct tls_offer handshake_offer(const struct handshake_terms *terms);

/* False if the connection starts with NATS operations at once. */
static inline bool handshake_is_needed(const struct handshake_terms *terms)
{
    return terms->context != NULL || terms->transport != TRANSPORT_TCP || terms->is_from_proxy;
}

/* Starts the handshake. The outbox of <connection> already contains INFO. False if memory runs out. Also for a
 * connection that was opened without one, if its outbox is empty. */
bool handshake_begin(struct connection *connection, const struct handshake_terms *terms);

/* Call this when the socket is ready. True while the handshake continues.
 * False: it has ended. After success connection_secured() has been called, and <connection> may already be freed.
 * After a failure its peer is closing. */
bool handshake_event(struct connection *connection);

/* The first request of a connection to the WebSocket port. NULL after the handshake. */
struct http_opening *handshake_opening(struct connection *connection);

/* Writes INFO, if it may be sent now. */
void handshake_flush(struct connection *connection);

/* The libev events to watch the socket for. */
int handshake_wanted_events(const struct connection *connection);

/* Continues handshakes whose sockets were ready. Call it at the end of a turn, after writing all outboxes. */
void handshake_turn(struct worker *worker);

/* Frees the handshake of <connection>, finished or not. Does nothing if there is none. */
void handshake_end(struct connection *connection);

#endif
