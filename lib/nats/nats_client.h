/* nats_client: the client side of the NATS protocol. Bytes and the time go in, bytes and events come out.
 *
 *     connect the socket
 *     NATS_EVENT_GREETING    start TLS if nats_client_choose_tls() says so, and call nats_client_log_in()
 *     NATS_EVENT_READY       publish; messages arrive
 *     the socket ends        nats_client_reset(), and connect again. The subscriptions are then restored
 *
 * The caller sends <out> and removes what it has sent. If that buffer has failed, it ends the connection.
 *
 * Ownership  Owns its output, its subscriptions and the server's INFO. Events point into the input.
 * Threads    One at a time. */
#ifndef NATTER_LIB_NATS_NATS_CLIENT_H
#define NATTER_LIB_NATS_NATS_CLIENT_H

#include "lib/base/buffer.h"
#include "lib/nats/server_info.h"
#include "lib/nats/user_key.h"

constexpr uint32_t NATS_CLIENT_LINE_MAX = 100 << 10; /* bytes of a server's control line */
constexpr uint32_t NATS_CLIENT_PINGS_MAX = 2;        /* unanswered ones; see nats_client_tick() */

struct nats_message {
    struct bytes subject;
    struct bytes reply;   /* empty: none */
    struct bytes headers; /* the whole block; empty: none */
    struct bytes payload;
};

/* Copies the parts to <room>, which has nats_message_size() bytes. A NUL follows each part. */
struct nats_message nats_message_copy(const struct nats_message *message, char *room);
size_t nats_message_size(const struct nats_message *message);

/* Whether it is the status 503. */
bool nats_message_is_no_responders(const struct nats_message *message);

/* --- control lines ---------------------------------------------------------------------------- */

enum nats_line_kind {
    NATS_LINE_MESSAGE,
    NATS_LINE_INFO,
    NATS_LINE_PING,
    NATS_LINE_PONG,
    NATS_LINE_ERROR,
    NATS_LINE_OTHER /* an acknowledgement */
};

struct nats_line {
    enum nats_line_kind kind;
    struct bytes text; /* all of it, without its end */
    struct bytes args; /* the JSON of INFO, or the text of -ERR without its quotes */
    struct bytes subject, sid, reply;
    uint32_t header_len, total_len; /* of the body, which follows with a CR LF */
};

/* Removes a server's control line from *in, for a caller that reads the bodies itself. Returns STATUS_OK, STATUS_MORE
 * if the line is incomplete, or why it is invalid. */
enum status nats_client_read_line(struct bytes *in, struct nats_line *line);

enum nats_error_kind {
    NATS_ERROR_DENIED,  /* permissions forbid an operation; the connection stays */
    NATS_ERROR_DROPPED, /* a natter node has dropped a message; the connection stays */
    NATS_ERROR_LOGIN,
    NATS_ERROR_PASSING, /* a new connection cures it */
    NATS_ERROR_FATAL
};

/* Tells what the text of an -ERR means. */
enum nats_error_kind nats_client_classify_error(const char *text);

/* Whether a permissions violation is about a subscription, rather than a message. */
bool nats_client_denies_subscription(const char *text);

enum nats_tls_choice { NATS_TLS_OFF, NATS_TLS_START, NATS_TLS_NOT_OFFERED };

/* The first INFO is not encrypted, so anybody on the way can change it. It can switch TLS on, but not off. Before TLS
 * starts, the caller must make sure that no input follows that INFO. */
enum nats_tls_choice nats_client_choose_tls(const struct server_info *info, bool needs_tls);

/* --- the client ------------------------------------------------------------------------------- */

typedef void nats_message_fn(void *arg, const struct nats_message *message);

struct nats_subscription {
    const char *subject;     /* both without blanks */
    const char *queue;       /* nullptr: none */
    uint64_t count_max;      /* it ends after so many messages; 0: never */
    bool is_transient;       /* it ends with the connection */
    nats_message_fn *handle; /* for the caller, which gets both back in each event */
    void *arg;
};

/* Any member may be nullptr. */
struct nats_login {
    const char *name; /* of the connection */
    const char *user;
    const char *password;
    const char *token;
    const char *jwt;
    const char *nkey;
    const struct user_key *key; /* signs the server's nonce */
    bool is_verbose;
    bool has_tls;
};

enum nats_client_phase {
    NATS_CLIENT_AWAITS_INFO,
    NATS_CLIENT_IS_GREETED,
    NATS_CLIENT_LOGS_IN,
    NATS_CLIENT_IS_READY
};

struct nats_client {
    enum nats_client_phase phase;
    struct buffer out;
    struct server_info info; /* the latest one; it outlasts the connection */
    uint64_t ping_count;     /* of all connections */
    uint64_t pong_count;     /* includes the PINGs of lost connections */
    uint64_t ping_interval_ns;
    uint64_t ping_ns; /* when nats_client_tick() is due */
    uint32_t unanswered_count;
    uint64_t last_sid;
    struct table *subscriptions; /* by sid; nullptr before the first */
    struct nats_client_entry *oldest, *newest;
};

enum nats_event_kind {
    NATS_EVENT_NONE,     /* more input is needed */
    NATS_EVENT_GREETING, /* the first INFO */
    NATS_EVENT_READY,    /* the server has accepted the login */
    NATS_EVENT_INFO,     /* a later one */
    NATS_EVENT_MESSAGE,
    NATS_EVENT_ERROR,  /* -ERR */
    NATS_EVENT_INVALID /* the input breaks the protocol, or memory has run out: end the connection */
};

struct nats_event {
    struct bytes error;
    struct nats_message message;
    nats_message_fn *handle;
    void *arg;
};

void nats_client_init(struct nats_client *client, uint64_t ping_interval_ns);
void nats_client_fini(struct nats_client *client);

/* The connection has ended. Discards unsent output and the transient subscriptions. */
void nats_client_reset(struct nats_client *client);

/* Consumes *in up to the next event. It consumes only whole operations, so present the rest again with more input. */
enum nats_event_kind nats_client_input(struct nats_client *client, struct bytes *in,
                                       uint64_t now_ns, struct nats_event *event);

/* Writes CONNECT. A client that needs neither TLS nor a nonce may call it before the greeting. */
void nats_client_put_connect(struct nats_client *client, const struct nats_login *login);

/* Writes CONNECT and a PING, whose answer is NATS_EVENT_READY. */
void nats_client_log_in(struct nats_client *client, const struct nats_login *login);

/* Call it at <ping_ns> while the client is ready. It sends a PING after each interval without input, and returns false
 * one interval after the last of NATS_CLIENT_PINGS_MAX. So a stall of the caller itself counts as one interval. */
bool nats_client_tick(struct nats_client *client, uint64_t now_ns);

/* Tells the client of a sign of life other than input, such as a full socket that accepts data again. */
void nats_client_note_life(struct nats_client *client, uint64_t now_ns);

/* These two need a client that is ready. The server has processed all earlier output once <pong_count> reaches the
 * result of the first. The second sends nothing, and returns STATUS_PAYLOAD_TOO_LARGE or STATUS_HEADERS_NOT_NEGOTIATED,
 * if the server would not accept the message. Its subjects must have no blanks. */
uint64_t nats_client_ping(struct nats_client *client);
enum status nats_client_publish(struct nats_client *client, const struct nats_message *message);

/* Returns the sid, or 0 if memory runs out. Copies the texts. These three work in any phase, and the last two ignore an
 * unknown sid. */
uint64_t nats_client_subscribe(struct nats_client *client, const struct nats_subscription *wanted);
void nats_client_unsubscribe(struct nats_client *client, uint64_t sid);

/* Unsubscribes, but still reports the messages that the server has sent, until nats_client_unsubscribe(). */
void nats_client_drain(struct nats_client *client, uint64_t sid);

#endif
