/* http_session: the state of one HTTP connection. Only for the files of this folder, and for lookupd/relay.
 *
 *     HEAD --> LOGIN --> BODY --> SENT --> REPLY --> HEAD      a publish skips REPLY, and LOGIN if it has logged in
 *                    --> STREAM                                any phase can lead to OVER
 *
 * Buffers remember that memory has run out, and http_stream.c checks them. */
#ifndef NATTER_LIB_HTTP_NATS_HTTP_SESSION_H
#define NATTER_LIB_HTTP_NATS_HTTP_SESSION_H

#include "lib/base/clock.h"
#include "lib/http_nats/http_stream.h"
#include "lib/net/http/parse.h"

/* HTTP headers that begin so are headers of the message, in both directions. */
#define HTTP_MESSAGE_HEADER "Nats-Header-"

#define HTTP_CATCH_UP_SID "0" /* the subscriptions of a reader count from 1 */

/* For the next request, a body or a line to arrive. Proxies reuse an idle connection for 60 s. */
#define HTTP_IDLE_NS (75 * CLOCK_NS_A_SECOND)

enum http_phase {
    HTTP_IN_HEAD,
    HTTP_IN_LOGIN, /* waits for the PONG behind CONNECT and SUB */
    HTTP_IN_BODY,
    HTTP_IN_SENT,  /* waits for the PONG behind the messages */
    HTTP_IN_REPLY, /* waits for the reply to a request */
    HTTP_IN_STREAM,
    HTTP_IS_OVER /* the session ends */
};

enum http_action { HTTP_SUBSCRIBES, HTTP_PUBLISHES, HTTP_PUBLISHES_LINES, HTTP_REQUESTS };

/* Everything for requests. A reader no longer has it. */
struct http_exchange {
    struct http_parse *parse;
    struct buffer in; /* received bytes; those of a head stay until it is complete */
    size_t head_len;  /* bytes of <in> that the parser has seen */
    struct buffer body;
    struct buffer target;    /* the subject and reply subject, as in PUB */
    struct buffer headers;   /* the block of the message; empty: none */
    struct buffer fields;    /* header lines for the response */
    unsigned char login[32]; /* digest of CONNECT */
    enum http_action action;
    int status; /* of the first -ERR for this request; 0: none */
    unsigned pongs_due;
    uint64_t sid;        /* of the inbox; it counts the requests */
    uint64_t lines;      /* of the body so far */
    uint64_t timeout_ms; /* for a reply */
    uint64_t due_ns;     /* when the phase ends at the latest */
    bool has_login;
    bool is_open;    /* the request has no response yet */
    bool is_last;    /* the connection closes after the response */
    bool is_foreign; /* <in> begins with a request for another session */
};

struct http_session {
    const struct http_host *host; /* NULL after the session has ended */
    void *arg;
    struct http_exchange *exchange; /* NULL for a reader */
    struct buffer to_broker;        /* text of NATS that was not read yet */
    struct buffer out;              /* text of HTTP that was not written yet */
    char *error;                    /* the first -ERR of this request or stream; or NULL */
    enum http_phase phase;
    bool is_sse; /* server-sent events, and not lines of JSON */
};

/* --- http_to_nats.c --- */

/* False if memory runs out. */
bool http_exchange_begin(struct http_session *s, struct bytes received);
void http_exchange_end(struct http_session *s);

/* Goes on with exchange->in, in the phases HEAD and BODY. */
void http_to_nats(struct http_session *s);

/* --- http_from_nats.c --- */

/* Handles the complete operations in <text>, and returns the rest. Responses go to s->out. Events go to <events>, and
 * must be written after s->out. */
struct bytes http_from_nats(struct http_session *s, struct bytes text, struct buffer *events);

/* Answers the open request with <text>, and ends the session. */
void http_refuse(struct http_session *s, int status, const char *text);

/* Puts the last words into s->out. */
void http_say_close(struct http_session *s, enum status why);

/* Appends "<prefix><name>: <value>" CR LF. False, and appends nothing, unless both are safe in HTTP and in NATS. */
bool http_put_header(struct buffer *out, const char *prefix, struct bytes name, struct bytes value);

#endif
