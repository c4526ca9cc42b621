/* gate_frames: a gate for WebSocket clients.
 *
 *     client: GET / ... Upgrade
 *     gate:   101 Switching Protocols, and INFO in a frame
 *     client: CONNECT in frames
 *     gate:   -ERR in a frame, CLOSE, then closes the connection
 *
 * It stands between a connection and its gate (lookupd/gate/gate.h) and adds or removes the
 * frames. The gate opens after the upgrade, so a connection that never completes it is not
 * counted on any node.
 *
 * Requests for the HTTP of nodes (/subscribe, /publish, /request) get a redirect as soon as their head has arrived.
 *
 * Ownership  Owns the gate and its buffers. The runtime owns the frames.
 * Threads    The registry's thread.
 * Limits     Those of the gate and of lib/websocket/websocket_upgrade.h. Memory grows with the bytes
 *            received, not with the length that a frame announces. */
#ifndef NATTER_LOOKUPD_GATE_GATE_FRAMES_H
#define NATTER_LOOKUPD_GATE_GATE_FRAMES_H

#include "lib/websocket/websocket.h"
#include "lib/websocket/websocket_upgrade.h"
#include "lookupd/gate/gate.h"

/* Bytes; reached only by a client that sends PINGs without end. */
#define GATE_FRAMES_OUT_MAX ((size_t)192 << 10)

struct gate_frames {
    struct registry *registry;
    char ip[64];
    uint16_t port;
    struct websocket_upgrade upgrade;
    struct http_parse *head; /* reads the head beside <upgrade>, which would wait for the body */
    struct websocket_reader reader;
    bool has_gate; /* the upgrade is complete */
    struct gate gate;
    bool is_closing;      /* ignores all input: write <out>, then close */
    struct buffer unread; /* bytes that the gate has not used yet */
    struct buffer out;
};

/* Starts a conversation. <policy> is copied and says which web pages may connect; NULL allows all.
 * False: out of memory; gate_frames_fini() must not be called. */
bool gate_frames_open(struct gate_frames *frames, struct registry *registry, const char *ip,
                      uint16_t gate_port, const struct origin_policy *policy);

/* Processes all of <in>. */
void gate_frames_input(struct gate_frames *frames, struct bytes in);

/* Like gate_expire(). */
void gate_frames_expire(struct gate_frames *frames);

void gate_frames_fini(struct gate_frames *frames);

#endif
