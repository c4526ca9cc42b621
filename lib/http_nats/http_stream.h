/* http_stream: HTTP as the transport of a struct stream. Reads return the text of a NATS client, and writes take the
 * text of a NATS server. docs/reference/http.md describes the requests.
 *
 *     http_stream_begin(&stream, ...);        the first request has begun to arrive
 *     stream_read(), stream_write(), ...      as over plain TCP; do not read while stream_is_busy()
 *     http_stream_say_close(&stream, why);    after the session has ended, unless http_stream_hand_on()
 *
 * Requests   One at a time. A PING follows the operations of each, so its status tells what the broker has done.
 * Logins     One for each stream. Behind a proxy, the next request may be from another person, or ask for a WebSocket.
 *            Then reads return STREAM_CLOSED, and http_stream_hand_on() returns the request for a new session.
 * Ownership  It owns the transport below and its own state until stream_close().
 * Threads    The same as for the stream, which may move to another thread between calls.
 * Memory     An idle reader has about 250 bytes. A reader whose socket is full also keeps the converted text of one
 *            message and of 32 KiB. A request keeps one message. */
#ifndef NATTER_LIB_HTTP_NATS_HTTP_STREAM_H
#define NATTER_LIB_HTTP_NATS_HTTP_STREAM_H

#include "lib/http_nats/http_login.h"
#include "lib/nats/status.h"
#include "lib/net/stream.h"

/* The node's current options for a client. */
struct http_terms {
    struct http_login_rules login;
    size_t payload_max; /* bytes */
    bool has_headers;   /* the node supports headers */
    uint64_t now_ns;
};

/* Memory that the streams of one thread share. It begins as zeros. Its owner frees the two buffers. */
struct http_scratch {
    struct buffer text;
    struct buffer events;
};

/* The things that the text of NATS cannot say. Only <scratch> is called after the session has ended. */
struct http_host {
    struct http_terms (*terms)(void *arg);
    struct http_scratch *(*scratch)(void *arg);
    void (*ping_at)(void *arg, uint64_t due_ns); /* asks for a PING at this time, as a timer */
    bool (*take_rate_excess)(void *arg); /* whether a rate limit has dropped a message since then */
};

/* Whether the request asks for a WebSocket, and so is not for this transport. */
bool http_stream_is_upgrade(const struct http_request *request);

/* Puts the transport on <stream>, from which <received> was read already. <host> must stay valid. False if memory runs
 * out; the stream is unchanged then. */
bool http_stream_begin(struct stream *stream, struct bytes received, const struct http_host *host,
                       void *arg);

bool http_stream_is(const struct stream *stream);

/* The transport below, if <stream> is HTTP; otherwise <stream> itself. */
struct stream *http_stream_below(struct stream *stream);

/* Tells the transport that the session has ended. Later writes only convert the messages of a reader, and replies. */
void http_stream_end_session(struct stream *stream);

/* Frees the text that waits for the socket. All later writes fail. */
void http_stream_drop_output(struct stream *stream);

/* If the next request needs a session of its own: removes the transport, moves all bytes from that request on to
 * *received, and returns true. */
bool http_stream_hand_on(struct stream *stream, struct buffer *received);

/* Answers an open request, or sends a reader the event "closed". Returns 0 when all is sent. STREAM_AGAIN: call again
 * when the socket is writable. Any other result: it cannot be sent. */
ssize_t http_stream_say_close(struct stream *stream, enum status why);

#endif
