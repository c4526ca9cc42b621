/* gates: the ports where clients are redirected to a node.
 *
 * There is one port for plain NATS and one for WebSocket. Each connection is a channel with a
 * gate (lookupd/gate/gate.h) behind it. For WebSocket, gate_frames.h stands in between.
 * Connections are short: INFO, CONNECT, an answer, and the end.
 *
 * Ownership  Owns its ports, channels and gates, and references to the TLS contexts.
 * Threads    The loop's thread, which is also the registry's.
 * Limits     GATES_MAX connections on both ports together; beyond that the oldest is closed.
 *            Each is closed after gate.timeout. */
#ifndef NATTER_LOOKUPD_GATE_GATES_H
#define NATTER_LOOKUPD_GATE_GATES_H

#include "lib/net/acceptor.h"
#include "lib/net/channel/channel.h"
#include "lib/net/http/origin.h"
#include "lookupd/registry/members/registry.h"

#define GATES_MAX 10000

struct gates_client;

enum gates_kind { GATES_PLAIN, GATES_WEBSOCKET, GATES_KINDS };

/* One of the two ports. */
struct gates_listener {
    struct gates *gates;
    struct acceptor acceptor;
    struct tls_context *tls; /* for new clients; NULL: no encryption */
    enum gates_kind kind;
};

struct gates {
    struct registry *registry; /* NULL: closed */
    struct channels channels;
    struct gates_listener listeners[GATES_KINDS];
    struct gates_client *oldest;
    struct gates_client *newest;
    uint32_t count;
    /* Web pages that may connect by WebSocket. The text belongs to the options. */
    struct origin_policy origins;
};

void gates_init(struct gates *gates, struct ev_loop *loop, struct registry *registry);

/* Opens a port. False after a failure, which has been logged. Call gates_close() in either case. */
bool gates_listen(struct gates *gates, enum gates_kind kind, const char *host, int port);

/* Sets the TLS context for new clients on this port. NULL: no encryption. */
void gates_encrypt(struct gates *gates, enum gates_kind kind, struct tls_context *context);

void gates_close(struct gates *gates); /* does nothing if <gates> is zeroed */

unsigned gates_port(const struct gates *gates, enum gates_kind kind); /* 0: closed */

#endif
