/* websocket_stream: a WebSocket as the transport of a struct stream, usually the server side.
 *
 *     websocket_stream_begin(&stream, &policy);  the next bytes are the client's HTTP upgrade request
 *     websocket_stream_accept(&stream);          call it whenever the socket is ready, until it returns 0
 *     stream_read(), stream_write(), ...         as over plain TCP
 *     websocket_stream_say_close(&stream, ...);  sends CLOSE, before stream_close()
 *
 * It runs on the transport that the stream had before, plain TCP or TLS.
 *
 * Writing     One stream_write() is sent in frames of at most 16 KiB, but each MQTT packet in its own frame.
 * Reading     Payloads are unmasked in place. A frame that violates RFC 6455 gives STREAM_FAILED with EBADMSG.
 * PING        Answered between two frames. If several arrive at once, only the last one is answered. If the socket is
 *             full, the PONG waits for the next read or write.
 * CLOSE       Reads return STREAM_CLOSED. Writing goes on until websocket_stream_say_close(), which answers the CLOSE.
 * Ownership   It owns the transport below and its own state until stream_close().
 * Threads     The same as for the stream, which may move to another thread between calls.
 * Cost        About 400 bytes a connection, at most 10 bytes for each frame, and one pass over the input.
 * Memory      Allocated only in websocket_stream_begin() and during the upgrade. With compression, a connection also
 *             holds an inflater in the middle of a message. With compression or MQTT, it holds the rest of one write
 *             while its socket is full. */
#ifndef NATTER_LIB_WEBSOCKET_WEBSOCKET_STREAM_H
#define NATTER_LIB_WEBSOCKET_WEBSOCKET_STREAM_H

#include "lib/base/bytes.h"
#include "lib/net/stream.h"
#include "lib/websocket/websocket_upgrade.h"

#include <stdint.h>

/* Prepares <stream> for the upgrade request. <policy> is copied. It says from which web pages browsers may connect;
 * NULL: any. False if memory runs out; the stream is unchanged then. */
bool websocket_stream_begin(struct stream *stream, const struct origin_policy *policy);

/* Agrees to compression if the client offers it (websocket_deflate.h). Call it before the request is read. */
void websocket_stream_allow_compression(struct stream *stream);

/* Accepts the request of an MQTT client (websocket_upgrade_is_mqtt()). Call it before the request is read. Only MQTT
 * packets may be written then, and a write stops before a packet whose fixed header is incomplete. */
void websocket_stream_allow_subprotocol(struct stream *stream);

/* Passes the bytes of the request that the caller has read already. Call it at most once, before the next function. */
void websocket_stream_take_request(struct stream *stream, struct bytes received);

/* Reads the request and writes the response. Returns 0 when the upgrade is done, or a negative result of stream.h.
 * STREAM_FAILED with EPROTO: the request was refused, and the response says why. */
ssize_t websocket_stream_accept(struct stream *stream);

/* Makes the stream a WebSocket of which this program is the client, for leaf nodes. For <url>, see websocket_request().
 * Then call websocket_stream_accept() as for a server. False if memory or random numbers run out; the stream is
 * unchanged then. */
bool websocket_stream_connect(struct stream *stream, const char *url);

/* Whether the client's request named the path for leaf nodes. */
bool websocket_stream_is_leafnode(const struct stream *stream);

/* Why the request was refused, for the log. A constant string; NULL if it was a health check. */
const char *websocket_stream_refusal(const struct stream *stream);

bool websocket_stream_is(const struct stream *stream);

/* The transport below, if <stream> is a WebSocket; otherwise <stream> itself. */
struct stream *websocket_stream_below(struct stream *stream);

/* Sends a waiting PONG, then CLOSE: the answer to the other side's, or one with <code> (lib/websocket/websocket.h) and
 * <reason>. Returns 0 when it is sent. STREAM_AGAIN: call again when the socket is writable. Any other result: it
 * cannot be sent, because a frame is half-written or <stream> is no WebSocket; do not wait for an answer then. */
ssize_t websocket_stream_say_close(struct stream *stream, uint16_t code, struct bytes reason);

#endif
