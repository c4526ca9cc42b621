/* http_server: an HTTP/1.1 server in an event loop.
 *
 * The server reads complete requests and passes each one to the program's serve(), which answers it before it
 * returns: with a complete response, or with the start of a stream (server-sent events, or a long response).
 *
 * Clients can pipeline requests; responses keep their order. The server answers one request of a connection in
 * each turn of the loop, and stops starting new ones when a turn has spent a millisecond on them. Sizes, times and
 * numbers of connections are limited, so no client can block the loop. The program writes the body of rejections.
 *
 * Ownership  The server owns its port, its connections and a reference to its TLS context. It copies texts.
 * Threads    The loop's thread. */
#ifndef NATTER_LIB_NET_HTTP_SERVER_H
#define NATTER_LIB_NET_HTTP_SERVER_H

#include "lib/net/http/message.h"
#include "lib/net/net_error.h"
#include "lib/net/tls/context.h"

#include <ev.h>
#include <stdint.h>

#define HTTP_REQUEST_SECONDS 10.0 /* to send a complete request, or 408 */
#define HTTP_IDLE_SECONDS 60.0    /* between two requests; then the connection closes */
/* Open connections. When there are this many, a new one replaces the oldest that waits for no response, or reads it
 * slowly. If there is none, the new one gets 503. */
#define HTTP_CONNECTIONS_MAX 1024
/* Connections that have made a long wait. They do not count for HTTP_CONNECTIONS_MAX, also between two waits. */
#define HTTP_LONG_WAITS_MAX 4096
#define HTTP_STREAMS_MAX 256 /* open streams; then http_exchange_stream() returns NULL */
/* Bytes pending for one client of a stream; if there are more, its connection closes. */
#define HTTP_STREAM_PENDING_MAX ((size_t)1 << 20)
#define HTTP_ANSWER_BYTES_MAX ((size_t)64 << 20) /* the body of a response, or 500 */
/* Memory for the output of all clients together; then large responses are replaced by 503. */
#define HTTP_PENDING_BYTES_MAX ((size_t)256 << 20)
/* Bytes for the incomplete requests of all clients together; then the oldest are closed. */
#define HTTP_UNFINISHED_BYTES_MAX ((size_t)16 << 20)
#define HTTP_ANSWER_SECONDS 10.0 /* a client that still has output pending after this is slow */
#define HTTP_WRITE_SECONDS 10.0  /* a client that accepts no output for this long is disconnected */
#define HTTP_CLOSE_SECONDS 600.0 /* to read the last response, however long it is */

struct http_server;
struct http_exchange; /* a request and its response; valid until serve() returns */
struct http_stream;

/* A header whose value is NULL is left out. */
struct http_answer {
    int status;
    const char *content_type;
    struct bytes body;        /* for HEAD only its length is sent */
    const char *allow;        /* the Allow header of a 405 */
    const char *authenticate; /* the WWW-Authenticate header of a 401 */
    const char *fields;       /* more header lines, each with CR LF */
    bool is_last;             /* close the connection afterwards */
};

/* Replaces the defaults above. */
struct http_limits {
    double request_seconds;
    double idle_seconds;
    double write_seconds;
    double answer_seconds;
    uint32_t connections_max;
    uint32_t streams_max;
    size_t stream_pending_max;
};

struct http_server_callbacks {
    /* Answers the request, with exactly one of the functions below, or postpones the answer. HEAD can be answered like
     * GET. */
    void (*serve)(void *arg, const struct http_request *request, struct http_exchange *exchange);
    /* Writes the body of a response that the server itself sends: 400, 408, 413, 431, 500, 503 or 505. <body> has
     * room for <size> bytes. Returns the length. */
    size_t (*refuse)(void *arg, int status, char *body, size_t size, const char **content_type);
    const struct http_limits *limits; /* NULL: the defaults */
    void *arg;
};

/* Listens on <host> and <port>, as acceptor_listen() does. Returns NULL if that fails; *error says why. */
struct http_server *http_server_open(struct ev_loop *loop, const char *host, int port,
                                     const struct http_server_callbacks *callbacks,
                                     struct net_error *error);

/* Sends the output that the sockets accept at once, closes the port and all connections, and calls gone() for each
 * stream. Do not call it from serve() or another callback of the server. Ignores NULL. */
void http_server_close(struct http_server *server);

/* New connections use TLS with <context>; NULL: plain text. */
void http_server_encrypt(struct http_server *server, struct tls_context *context);

/* For requests from these <networks>, http_exchange_ip() reads X-Forwarded-For: see http_request_client(). The text
 * must live until the next call. Ignores a NULL server. */
void http_server_trust_proxies(struct http_server *server, const char *networks);

/* Lowers HTTP_PENDING_BYTES_MAX to <bytes>; 0 restores it. One response may cross the limit. Ignores a NULL server. */
void http_server_limit_output(struct http_server *server, uint64_t bytes);

/* Replaces the owner of each connection that has one (http_exchange_set_owner()) by what <renew> returns for it. If
 * that is NULL, a stream, a postponed answer or unsent output of the connection is aborted. Ignores a NULL server. */
void http_server_renew_owners(struct http_server *server,
                              const void *(*renew)(const void *arg, const void *owner),
                              const void *arg);

/* The port that the server listens on, also if the system chose it. */
unsigned http_server_port(const struct http_server *server);

/* Totals since the start: complete and rejected requests, by the class of their status. */
struct http_counts {
    uint64_t answers[6];  /* [2] counts 200 to 299, and so on; [0] is unused */
    uint32_t connections; /* open now */
    uint32_t streams;     /* open now */
};
struct http_counts http_server_counts(const struct http_server *server);

/* --- to answer a request within serve() */

/* Sends a complete response; the caller can free the body afterwards. If the body is longer than
 * HTTP_ANSWER_BYTES_MAX, or too much output is pending for other clients, the client gets 500 or 503 instead. */
void http_exchange_answer(struct http_exchange *exchange, const struct http_answer *answer);

/* The address of the client, valid until serve() returns. */
const char *http_exchange_ip(const struct http_exchange *exchange);

/* Notes whom the connection serves from now on, for http_server_renew_owners(). NULL: nobody in particular. */
void http_exchange_set_owner(struct http_exchange *exchange, const void *owner);

/* Starts a stream: a 200 whose body continues until the connection closes. Returns NULL if there are too many
 * streams; then send another response.
 *
 * <gone> is called exactly once, when the stream has ended for any reason. It is called by the loop or by
 * http_server_close(), never by other functions of this header. The stream is freed after it.
 * A stream for a HEAD request ends at once. */
struct http_stream *http_exchange_stream(struct http_exchange *exchange, const char *content_type,
                                         void (*gone)(void *arg, struct http_stream *stream),
                                         void *arg);

/* Starts a response that is too long to keep in memory. It is a stream for the same functions, but counts towards the
 * limits of responses, not of streams. Send its first part now. <more> is called by the loop when all parts so far have
 * been sent. It must, then or later, send another part that is not empty, or end the stream. */
struct http_stream *http_exchange_parts(struct http_exchange *exchange, const char *content_type,
                                        void (*more)(void *arg, struct http_stream *stream),
                                        void (*gone)(void *arg, struct http_stream *stream),
                                        void *arg);

/* --- to answer a request later */

struct http_wait; /* a request whose answer is postponed */

/* Exactly one of these is called. */
struct http_wait_callbacks {
    /* Answers the request, as serve() does. Called by http_wait_end(). */
    void (*answer)(void *arg, const struct http_request *request, struct http_exchange *exchange);
    /* The connection has closed, and the http_wait is freed when this returns. */
    void (*gone)(void *arg);
    void *arg;
    /* The wait may take minutes. The server notices when the client closes its side of the connection. */
    bool is_long;
};

/* Postpones the answer to the request: serve() returns without one. The connection reads no further requests until
 * then, and has no time limit. Returns NULL if out of memory, or beyond HTTP_LONG_WAITS_MAX; then answer now. */
struct http_wait *http_exchange_wait(struct http_exchange *exchange,
                                     const struct http_wait_callbacks *callbacks);

/* Answers the request, and frees <wait>. Do not call it from a callback of the server. */
void http_wait_end(struct http_wait *wait);

/* --- to continue a stream */

/* Does nothing if the connection is closing. */
void http_stream_send(struct http_stream *stream, struct bytes bytes);

/* Ends the response after what was sent, and closes the connection. */
void http_stream_end(struct http_stream *stream);

/* Closes the connection without ending the response, so that the client sees an error. */
void http_stream_abort(struct http_stream *stream);

/* Bytes that wait to be sent. To send a lot, wait until this is small. */
size_t http_stream_pending(const struct http_stream *stream);

#endif
