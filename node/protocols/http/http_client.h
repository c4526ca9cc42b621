/* http_client: the state of one HTTP connection, which has one request at a time.
 *
 *     HEAD --> LOGIN --> BEGIN --> BODY --> REPLY --> HEAD
 *                              --> PAGE --> HEAD
 *                              --> a stream, which needs no exchange any more
 *
 * BEGIN opens the stream, or the inbox of a request. In REPLY, the node waits for the reply of POST /request, or until
 * work queues and other nodes have confirmed the messages. In PAGE, the client is a reader until the store has sent a
 * page of history. Any phase can lead to OVER, which closes the client.
 *
 * Logins     One for each client. Behind a proxy, the next request may be from another end user, or ask for a
 *            WebSocket. Then a new client takes the connection: see client_hand_over().
 * Threads    The client's shard.
 * Memory     An idle reader has only its struct http_client. A request keeps one message, or one line. */
#ifndef NATTER_NODE_PROTOCOLS_HTTP_HTTP_CLIENT_H
#define NATTER_NODE_PROTOCOLS_HTTP_HTTP_CLIENT_H

#include "lib/base/clock.h"
#include "lib/nats/headers.h"
#include "lib/net/http/parse.h"
#include "node/broker/api/protocol.h"

/* HTTP headers that begin so are headers of the message, in both directions. */
#define HTTP_MESSAGE_HEADER "Nats-Header-"

/* For the next request, a body or a line to arrive. Proxies reuse an idle connection for 60 s. */
#define HTTP_IDLE_NS (75 * CLOCK_NS_PER_SEC)

#define HTTP_WORD_SIZE 4096 /* a subject or another parameter, and a NUL */
#define HTTP_NO_WILDCARDS "to publish, name a subject without wildcards, spaces or empty tokens"

extern const unsigned http_slot;

struct http_options {
    struct port_settings port; /* unused: those of the WebSocket port apply */
    bool is_served;
};

static inline struct http_options *http_options(const struct options *options)
{
    return options_of_module(options, http_slot);
}

enum http_phase {
    HTTP_IN_HEAD,
    HTTP_IN_LOGIN,
    HTTP_IN_BEGIN,
    HTTP_IN_BODY,
    HTTP_IN_REPLY,
    HTTP_IN_PAGE,
    HTTP_IS_OVER
};

enum http_action {
    HTTP_SUBSCRIBES,
    HTTP_PUBLISHES,
    HTTP_PUBLISHES_LINES,
    HTTP_REQUESTS,
    HTTP_COUNTS,
    HTTP_GETS_JS_CLIENT
};

enum http_stream_format { HTTP_FORMAT_JSON, HTTP_FORMAT_RAW, HTTP_FORMAT_NAMED };

/* The parameters that matter only until a stream has begun. */
struct http_stream_options {
    uint64_t last;             /* how many messages of the history to send; UINT64_MAX: all */
    uint64_t lifetime_seconds; /* 0: none */
    bool is_page;              /* the request has the parameter "before" */
    uint8_t skips_values;
    bool is_checked;    /* its subjects are permitted, and the node has room for it */
    uint8_t held_count; /* the presences that it already holds */
};

struct http_exchange {
    struct http_parse *parse;
    size_t parsed_len; /* bytes at the beginning of the next input that the parser has seen */
    struct buffer subject;
    struct buffer reply;
    struct buffer message; /* its headers and payload */
    size_t header_len;
    struct buffer body;      /* unpublished lines, the reply, or the last event of a page */
    size_t searched_len;     /* so many bytes of these lines have no line end */
    size_t abandoned_len;    /* so many bytes of these lines may be dropped: see is_abandoned() */
    size_t abandoned_count;  /* the messages that are lost if the request ends now */
    struct buffer key;       /* the Idempotency-Key, without its quotes */
    struct buffer trace;     /* the header lines of the request's trace context */
    struct buffer fields;    /* header lines for the response */
    unsigned char login[32]; /* digest of the credentials and the forwarded address */
    struct http_stream_options stream;
    enum http_phase phase;
    enum http_action action;
    int status;             /* of the response; 0: not known yet */
    unsigned waits;         /* how often await_output() has slept */
    uint64_t lines;         /* of the body so far */
    uint64_t ignored_count; /* of its messages: duplicates, and outdated versions */
    uint64_t timeout_ms;    /* for a reply */
    uint64_t due_ns;        /* when the phase ends at the latest */
    bool has_body;          /* the whole body has arrived */
    bool has_expired;       /* the client's token has expired */
    bool has_origin;        /* the request comes from a browser, so CORS applies */
    bool has_no_responders;
    bool is_last; /* the connection closes after the response */
};

struct http_client {
    struct client *client; /* NULL before its first input */
    struct http_exchange *exchange;
    struct http_lifetime *lifetime; /* of its stream, or NULL */
    char *reason;                   /* for the first error of this request or stream; or NULL */
    bool is_reader;                 /* its stream has begun, and has not ended */
    bool is_sse;                    /* server-sent events, and not lines of JSON */
    /* The request has the parameter "until": the stream ends after the stored messages. */
    bool ends_when_live;
    bool is_chunked; /* a page after which the connection stays open; each event is a chunk */
    uint8_t format;  /* enum http_stream_format */
};

static inline uint64_t http_now_ns(const struct http_client *h)
{
    return shard_view(client_view(h->client).shard).now_ns;
}

/* --- http_module.c --- */

enum http_admission { HTTP_ADMITTED, HTTP_FOREIGN_ORIGIN, HTTP_AT_LIMIT };

/* Counts a request. The module reports a problem while the configuration keeps most of them out. */
void http_note_admission(struct http_client *h, enum http_admission admission);

/* --- http_request.c --- */

/* Callbacks of struct protocol. */
bool http_claims(const struct http_request *request);
size_t http_input(struct client *c, struct bytes in);
void http_end(struct client *c, enum status why);

bool http_header_mentions(const struct http_request *request, const char *name, const char *word);

/* At an error, it sets the status and the reason of the response. */
void http_subscribe(struct http_client *h, unsigned sid, struct subscribing request);

/* Whether the connection may stay open after this response. An idle one still counts towards max_connections of its end
 * user, whom a proxy's pool could lock out. So it stays only while that user has at most half of its connections. */
bool http_may_idle(const struct http_client *h);

/* See on_verdict() in struct protocol. The first refusal decides the status. */
void http_on_verdict(struct client *c, struct verdict verdict);

/* --- http_stream.c --- */

/* These four return false if they have refused the request. <names> end with NULL. A missing parameter leaves *number
 * as it is. */
bool http_check_spelling(struct http_client *h, struct bytes query, const char *const *names);
bool http_read_number(struct http_client *h, struct bytes query, const char *name, unsigned min,
                      unsigned max, uint64_t *number);
bool http_read_stream(struct http_client *h, const struct http_request *request);
bool http_read_count(struct http_client *h, const struct http_request *request);

/* After the login. If the client has to wait, call it again. */
void http_open_stream(struct http_client *h, const struct http_request *request);

/* The phase HTTP_IN_PAGE. False while the client waits. <in> follows the head of the request. */
bool http_finish_page(struct http_client *h, struct bytes *in);

/* Ends a stream with the event "closed", behind the messages so far. */
void http_end_stream(struct http_client *h, const char *reason);

/* http_follow_shard() moves the timer of the parameter "lifetime" to the client's new shard. http_end_lifetime() frees
 * that timer. */
void http_follow_shard(struct client *c);
void http_end_lifetime(struct http_client *h);

/* --- http_fields.c --- */

/* Reads the standard headers of a POST into x->key and x->trace. False if it has refused the request. */
bool http_read_fields(struct http_client *h, const struct http_request *request);

/* --- http_line.c --- */

/* Returns a line of a batch without a byte order mark and the blanks around it. If nothing is left, skip the line. */
struct bytes http_trim_line(struct bytes line);

/* Sets the message from a trimmed line. False if it has refused the request. */
bool http_read_line(struct http_client *h, struct bytes line);

/* Refuses the request at the current line. The text continues "line 7". Always returns false. */
[[gnu::format(printf, 3, 4)]] bool http_refuse_line(struct http_client *h, int status,
                                                    const char *format, ...);

/* Whether a trimmed line has a stored subject, and no reply subject. */
bool http_line_is_stored(struct http_client *h, struct bytes line);

/* --- http_publish.c --- */

bool http_is_subject(struct bytes text); /* one that can be published to */

/* These build the message. False if the text is invalid. */
bool http_add_header(struct http_exchange *x, struct bytes name, struct bytes value);
void http_end_headers(struct http_exchange *x);
void http_forget_message(struct http_exchange *x);

/* Publishes the message, and notes in x->status if it is dropped. False if the client waits, or was refused. */
bool http_publish(struct http_client *h);

/* Discards the body, and counts the messages that were withheld because their sender has given up. */
void http_drop_body(struct http_client *h);

/* Takes the body from *in. True when all of it is published, or dropped as abandoned. */
bool http_read_body(struct http_client *h, struct bytes *in);

/* --- http_response.c --- */

extern const struct message_format http_format;

/* Callbacks of struct protocol. */
void http_explain(struct client *c, const char *reason);
void http_send_error(struct client *c, enum status why);
void http_notify(struct client *c, enum notice notice, struct bytes id);

/* Replaces the reason with a copy. Accepts NULL. */
void http_set_reason(struct http_client *h, const char *reason);

/* Sets the status and the reason of the response, unless an earlier error has done so. */
void http_fail(struct http_client *h, int status, const char *reason);

/* Sends the response with x->status. */
void http_respond(struct http_client *h);

/* Answers the request and closes the client, since an unread body may follow. It also serves for a final response with
 * a status of success. With a NULL <reason>, the one that is already set is sent. Always returns false, so that a
 * caller can return its result. */
bool http_refuse(struct http_client *h, int status, const char *reason);

int http_status_of(enum status why);
void http_begin_stream(struct http_client *h);

/* Ends the response in the phase HTTP_IN_PAGE. No message may follow. */
void http_end_chunks(struct http_client *h);

/* Appends "<prefix><name>: <value>" CR LF. False, and appends nothing, unless both are safe in HTTP and in NATS. */
bool http_put_header(struct buffer *out, const char *prefix, struct bytes name, struct bytes value);

#endif
