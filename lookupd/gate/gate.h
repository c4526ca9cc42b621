/* gate: redirects a client to the best node.
 *
 *     gate:   INFO {connect_urls: URLs of the best node}
 *     client: CONNECT
 *     gate:   -ERR 'maximum connections exceeded', then closes the connection
 *
 * The client then connects to one of the URLs it has learned. Most clients shuffle these URLs,
 * so only the best node's are sent. A single URL is sent in two spellings, because Go and C clients
 * that have lost a node wait before they try the last server that they know. JavaScript clients
 * keep the order, so they also get fallback nodes, and a second error that makes them reconnect at
 * once instead of after 20 seconds.
 * docs/internals/lookupd-protocol.md, "The gate", explains this.
 *
 * If there is no node, other clients get an error and try again. A JavaScript client would notice
 * neither the error nor the close for 20 seconds. So it stays until the gate has a node for it.
 *
 * The client counts as a client of that node as soon as INFO is sent. Otherwise all clients that
 * connect at the same moment would be sent to the same node. If it leaves without CONNECT, it is
 * no longer counted.
 *
 * WebSocket clients get only nodes that serve WebSocket, with their WebSocket URLs.
 * gate_frames.h adds and removes the frames.
 *
 * Ownership  The runtime owns the gate, the gate its output buffer.
 * Threads    The registry's thread.
 * Limits     GATE_LINE_MAX, GATE_GREETING_MAX and GATE_WAIT_NS. */
#ifndef NATTER_LOOKUPD_GATE_GATE_H
#define NATTER_LOOKUPD_GATE_GATE_H

#include "lib/base/buffer.h"
#include "lib/nats/status.h"
#include "lookupd/registry/members/registry.h"

#define GATE_LINE_MAX 16384 /* bytes of CONNECT; a user JWT with many permissions is long */
#define GATE_GREETING_MAX ((size_t)20480)     /* bytes from the client up to the end of CONNECT */
#define GATE_URLS_MAX 64                      /* URLs sent to one client */
#define GATE_NODES_MAX 3                      /* nodes sent to a client that keeps the order */
#define GATE_WAIT_NS (20 * CLOCK_NS_A_SECOND) /* for a node; the default timeout of nats.js */

/* The port that the client has connected to. */
struct gate_port {
    uint16_t number;
    bool by_websocket;
    bool has_tls;   /* the client must start TLS after INFO */
    bool is_mutual; /* and send a certificate */
};

struct gate {
    struct registry *registry;
    char ip[64];
    struct gate_port port;
    uint64_t client_id;
    char node_id[64];     /* the node it was sent to; "" if there is none */
    bool is_connected;    /* CONNECT was received; further input is ignored */
    bool is_closing;      /* ignores all input: write <out>, then close */
    enum status ended_by; /* valid while closing; STATUS_OK: no node is available */
    uint64_t opened_ns;
    size_t taken_bytes;
    struct buffer out;
};

/* Starts a conversation by writing INFO to gate->out. Returns false if memory runs out; then
 * gate_fini() must not be called. */
bool gate_open(struct gate *gate, struct registry *registry, const char *ip,
               const struct gate_port *port);

/* Processes all complete operations in <in> and returns the number of bytes used. Pass the rest
 * again together with the next input; it is never longer than GATE_GREETING_MAX. A closing gate
 * discards all input, so that the kernel does not reset the connection. */
size_t gate_input(struct gate *gate, struct bytes in);

/* Call this after gate_timeout, and then repeatedly until the gate is closing. It ends the
 * conversation, unless the client still waits for a node. */
void gate_expire(struct gate *gate);

/* Rejects a connection that did not behave like a client. <status> is the reason. Does nothing
 * if the gate is already closing. */
void gate_refuse(struct gate *gate, enum status status);

void gate_fini(struct gate *gate);

/* Chooses a node for an HTTP request from <ip>, and returns its first URL, "host:port". That is valid until the
 * registry changes. NULL: no node serves HTTP. <is_taken>: the client will stay there, so count it. */
const char *gate_choose_http(struct registry *registry, const char *ip, bool is_taken);

#endif
