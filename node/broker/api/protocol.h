/* protocol: how a module serves clients that do not speak NATS.
 *
 * A protocol only translates. The broker opens its port, and applies all rules: logins, permissions, limits, imports.
 *
 *     bytes --> input() --> client_login(), client_subscribe(), client_publish() --> result --> client_send()
 *     messages --> struct message_format --> the client's outbox
 *
 *     while (client_goes_on(c) && parse(&rest, &command)) {
 *         if (command is no message)
 *             client_begin_operation(c);
 *         ...
 *     }
 *
 * Threads    The client's shard, for all functions and callbacks that do not name another. */
#ifndef NATTER_NODE_BROKER_API_PROTOCOL_H
#define NATTER_NODE_BROKER_API_PROTOCOL_H

#include "lib/nats/parser.h"
#include "node/auth/user.h"
#include "node/broker/api/feature.h"
#include "node/broker/api/format.h"
#include "node/broker/api/verdict.h"

struct http_request;

enum notice {
    NOTICE_IDLE, /* the client has sent nothing for a ping interval; send something that it ignores */
    NOTICE_MOVE,          /* it should use another node, since this one drains */
    NOTICE_NO_RESPONDERS, /* for a request whose reply subject it has subscribed to */
    NOTICE_RESET,         /* a complete list of last values follows */
    NOTICE_GAP,  /* history messages may be missing; the next two may have an id: see history.h */
    NOTICE_LIVE, /* the stored messages have ended */
    NOTICE_ID,   /* the client has reached a newer id without a message */
    NOTICE_INCOMPLETE, /* messages that were later than the first one of a new reader had been removed */
    /* What precedes a page: see client_read_page(). */
    NOTICE_MORE,      /* stored messages; it has the id for the next page */
    NOTICE_BEGINNING, /* no message */
    NOTICE_TRIMMED,   /* messages that were removed */
    NOTICE_UNKNOWN,   /* no stored message, and the node does not know whether any was removed */
    NOTICE_COUNT, /* has the number in place of an id, or nothing if the client may not subscribe to the pattern */
};

/* Names the notices from NOTICE_RESET on. */
static inline const char *notice_name(enum notice notice)
{
    static const char *const names[] = {[NOTICE_RESET] = "reset",
                                        [NOTICE_GAP] = "gap",
                                        [NOTICE_LIVE] = "live",
                                        [NOTICE_ID] = "id",
                                        [NOTICE_INCOMPLETE] = "incomplete",
                                        [NOTICE_MORE] = "more",
                                        [NOTICE_BEGINNING] = "beginning",
                                        [NOTICE_TRIMMED] = "trimmed",
                                        [NOTICE_UNKNOWN] = "unknown",
                                        [NOTICE_COUNT] = "count"};

    return names[notice];
}

/* One kind of client. The options of its module begin with a struct port_settings. */
struct protocol {
    const char *name;       /* a client's type in /connz and in events; the block of its options */
    const char *label;      /* names the port and its certificate in the log and in metrics */
    const char *scheme;     /* of the port's URL without TLS */
    const char *tls_scheme; /* and with TLS */
    /* The type that a user's allowed_connection_types must contain. 0: only users without that option may log in. */
    enum connection_type connection_type;
    /* The list in which nodes advertise this port to each other: its name in INFO and /varz, and its offset in struct
     * server_info. NULL: nodes do not advertise the port. */
    const char *urls_name;
    size_t urls_offset;

    /* Only for a protocol that shares the WebSocket port: whether the options let it do so, and whether the first
     * request of a connection is for it. Any thread. */
    bool (*is_served)(const struct options *options);
    bool (*claims)(const struct http_request *request);
    /* That request is its first input, and not an upgrade. It needs <logs_in_first>. */
    bool is_http;
    /* Its clients expect their commands on different connections to run in order, so all use the home shard. */
    bool is_single_threaded;

    bool allows_non_tls;         /* the option allow_non_tls applies to its port */
    bool follows_verify_and_map; /* so does tls.verify_and_map, if the port verifies certificates */
    /* A client must call client_login() in time, even without credentials. A node that is full refuses the
     * client only there, so that the answer fits its first operation. */
    bool logs_in_first;
    bool has_interactive_login;  /* users may type their login, so they get more time for it */
    bool name_is_id;             /* monitoring also shows a client's name as its client id */
    bool has_subscription_flags; /* see struct subscribing */
    /* Its clients send a message again after a reconnect. So the broker does not close one for a message that is too
     * large, and leaves the answer to the module. */
    bool repeats_messages;
    /* Its clients can leave a will, so one that waits for a rate limit is still read after a failed write. */
    bool has_will;

    const struct message_format *format;
    size_t state_bytes; /* see client_state() */

    /* Handles the complete operations in <in>, and returns how many bytes they had. It gets the rest again, together
     * with the bytes that follow. */
    size_t (*input)(struct client *client, struct bytes in);

    /* The other callbacks may be NULL. */

    /* Adds to the object about its open port in /varz (lib/json/doc.h). The home shard. */
    void (*put_varz)(const struct options *options, struct doc *doc);
    /* If <rule>, a subject in the configuration, is spelled as in this protocol, writes the subject that is meant. The
     * thread that reads the configuration. */
    void (*respell)(const struct options *options, struct bytes rule, struct buffer *out);
    /* The length of the operation that begins with <rest>, which input() has left; rest.len + 1 if it is unknown. */
    size_t (*need)(const struct client *client, struct bytes rest);
    /* Called if the input ends while the login is being checked: whether the unread <rest> may contain a message. If
     * not, the broker cancels the login. */
    bool (*may_have_message)(struct bytes rest);
    /* Whether its login as <user> will end another connection of that end user at this node. The end user may then
     * exceed its max_connections by one. */
    bool (*takes_over)(struct client *client, const struct user *user);
    /* Whether a client whose token has expired may stay connected. The broker then asks again every second. The
     * protocol must not begin another operation for it: see <has_expired> in struct client_view. */
    bool (*outlives_token)(const struct client *client);
    /* Memory in which it keeps the parts of messages. It counts under memory pressure. */
    size_t (*held_bytes)(const struct client *client);
    /* For a protocol that confirms many messages at once, after client_await_intakes() and client_await_stored(). It
     * gets each verdict but VERDICT_ACCEPTED here, so its messages can share a batch, and the verdict that
     * client_publish() returns means nothing. It may run within a delivery, and must only take notes. */
    void (*on_verdict)(struct client *client, struct verdict verdict);
    /* Gets the reason for a denial or an error, as a line for humans, before the result or send_error(). With it, a
 * slow consumer still gets some whole messages, and the text of send_error(). */
    void (*explain)(struct client *client, const char *reason);
    /* Passes a notice to the client. A protocol with this callback promises that its clients connect again, so the node
     * may ask them to move. */
    void (*notify)(struct client *client, enum notice notice, struct bytes id);
    /* Whether the client would reconnect after NOTICE_MOVE, and continue where it has left off. */
    bool (*resumes)(const struct client *client);
    /* Whether the client holds the presence values that it publishes now. NULL: it always does. */
    bool (*holds_values)(const struct client *client);
    /* The broker closes or refuses the client: tells it why, if the protocol can. */
    void (*send_error)(struct client *client, enum status why);
    /* It has another shard now, and must move its timers there. */
    void (*moved)(struct client *client);
    /* A wait has ended at its time. It runs before input(), and may call the same functions. */
    void (*resumed)(struct client *client);
    /* A client that has logged in is stale after this much silence. 0: TCP watches it. */
    uint64_t (*silence_ns)(const struct client *client);
    /* Frees its state, and may still publish. <why> is STATUS_OK if the node ends without closing the client. */
    void (*end)(struct client *client, enum status why);
};

/* --- a client --------------------------------------------------------------------------------- */

/* Returns its <state_bytes>, which begin as zeros. Any shard. */
void *client_state(const struct client *client);

struct session_view {
    const struct options *options;
    const char *name;          /* "" if it has none */
    uint32_t control_line_max; /* bytes; the longest subject */
    uint32_t payload_max;      /* bytes */
    uint32_t subscription_count;
    uint64_t expires_ns;   /* the end of its login, on the clock of timers; UINT64_MAX: never */
    uint64_t connected_ns; /* on the same clock */
    size_t pending_bytes;  /* of its output */
    bool is_admitted;      /* it has a user, perhaps the one for clients without credentials */
    bool is_logged_in;     /* client_login() has succeeded */
    bool is_turned_away;   /* client_login() will fail for a limit of connections */
    bool must_move;        /* the node has chosen this client to reconnect */
    bool is_encrypted;
    bool is_on_loopback;  /* with <is_http>: its socket is, whatever X-Forwarded-For says */
    bool has_certificate; /* that may name its user */
};

struct session_view session_view(const struct client *client);

/* Queues a copy of <text>. Does nothing if the client is closing. */
void client_send(struct client *client, struct bytes text);

/* Closes the client for a bad operation, once it has the messages that were published before. */
void client_reject(struct client *client, enum status why);

/* Replaces a text that monitoring shows. An empty one removes it. So does a lack of memory, which returns false. */
enum client_label { CLIENT_NAME, CLIENT_LANGUAGE, CLIENT_VERSION };
bool client_set_label(struct client *client, enum client_label label, struct bytes text);

/* The value of the port's option refuse_unsupported from which the node closes a client. */
#define REFUSE_UNSUPPORTED_CHOICES "none harmful all"
enum harm { HARMFUL = 1, MOSTLY_HARMLESS };

/* Records that an admitted client asks for something that natter does not give. The log, /connz and the web UI show
 * the short name <what>, in lower case. The log also has the <consequence>, once for each account. Returns false if it
 * has rejected the client with STATUS_UNSUPPORTED. */
bool client_note_unsupported(struct client *client, struct bytes what, enum harm harm,
                             const char *consequence);

/* Counts memory like that of its subscriptions, or takes it back if <bytes> is negative. The client's end takes back
 * the rest. */
void client_charge(struct client *client, int64_t bytes);

/* Sets a flag in its state on which its format depends, while no other shard reads it. Messages that wait are sent
 * first, in the old format. */
void client_set_format_flag(struct client *client, bool *flag, bool value);

/* Keeps a closed client, so that it can publish a delayed will. Call it only in end(). The client leaves as usual, and
 * counts towards no limit of connections. But its state and user stay on its shard until
 * client_end_lingering(), and a node that stops in order waits for that. Returns the estimated bytes that stay. The
 * caller must limit their sum. */
size_t client_linger(struct client *client);

/* Calls <last>, which may publish like end(), and frees a lingering client. Do not call it within a delivery. */
void client_end_lingering(struct client *client, void (*last)(struct client *client));

/* --- its input -------------------------------------------------------------------------------- */

/* Whether to handle another operation now. False if the client closes, waits, or has used up its turn. */
bool client_goes_on(struct client *client);

/* Returns how long the client's end user is still throttled, or 0. The client may be lingering. */
uint64_t client_end_user_wait_ns(struct client *client);

/* Call it before anything other than a message, and for each part of a long operation. Delivers the messages so far. */
void client_begin_operation(struct client *client);

/* Lets the client wait for <wait_ns>, which may be 0; then resumed() runs. A second call replaces the time. Closes the
 * client if memory runs out. */
void client_sleep(struct client *client, uint64_t wait_ns);

/* Ends that wait in the next turn, if the client has one. */
void client_wake(struct client *client);

/* The node does not read from a sleeping client, so it does not notice when the other side closes the connection. While
 * this is on, the node reads a little and keeps it for later. Use it for a long sleep, such as the wait for a reply. */
void client_watch_for_close(struct client *client, bool is_on);

/* Whether the node has just stalled, the client's last input has waited over a second for that, and the client has
 * closed its side of the connection. With TLS or WebSocket, any wait counts, and a WebSocket counts as closed after a
 * stall of 10 s. System calls are made only for 10 s after a stall. */
bool client_is_abandoned(const struct client *client);

/* With <is_http>: closes the client. A new one gets the connection, and the input that input() leaves now. No
 * output may be pending. */
void client_hand_over(struct client *client);

/* With <is_http>: frees the TLS certificate that the client keeps for client_hand_over(). Call it when no further
 * request can follow. */
void client_forget_certificate(struct client *client);

/* --- login ------------------------------------------------------------------------------------ */

/* A text with NULL data was not sent. */
struct login_request {
    struct bytes user;
    struct bytes password;
    struct bytes token; /* this and the next two only with <is_http> */
    struct bytes jwt;
    bool is_foreign;   /* origin_is_foreign(): the client cannot log in without a secret */
    bool may_be_token; /* the password may also be a token */
    /* It fails at a node that has no users; otherwise such a node ignores credentials. */
    bool needs_user;
    bool is_implied; /* the client has sent no login: it keeps its user, or shows its certificate */
    bool may_retry;  /* wrong credentials do not close the client */
};

/* Logs the client in, as the user of these credentials, of its certificate, or of clients without either.
 *   STATUS_MORE            the check takes long: stop, and call it again when input() gets the operation again
 *   STATUS_NOT_AUTHORIZED  only with <may_retry>; the client keeps the user that it had, if any
 *   STATUS_DENIED          the credentials are right, but the client is logged in as somebody else, and has
 *                          subscriptions or has used credentials for that
 *   STATUS_PEER_CLOSED     the broker has closed the client, after send_error() */
enum status client_login(struct client *client, const struct login_request *request);

/* False if the node has no memory for one more lasting connection: the broker has then closed the client with
 * STATUS_NODE_FULL. client_login() asks this itself, except with <is_http>. A full node still answers requests,
 * so such a protocol asks before it opens a stream. */
bool client_may_stay(struct client *client);

/* --- subscriptions ---------------------------------------------------------------------------- */

struct subscribing {
    struct bytes pattern;
    struct bytes sid;   /* any name that is unique in the client; not empty */
    struct bytes queue; /* may be empty */
    uint32_t flags;     /* for the protocol: see subscription_flags() */
    bool skips_stored;  /* it gets no stored messages now */
    /* From now on, echoes() of the format decides about the client's own messages. */
    bool may_skip_echo;
    bool is_optional;  /* a denial is not logged */
    bool is_own_inbox; /* the node has chosen the pattern: see permissions_reserve_inbox() */
    bool is_brief;     /* it ends with the answer to a request, so it needs no confirmation */
    /* If this is not 0, nothing is added. The call only checks the subscription, and that the client has room for this
     * many new ones. A protocol can so refuse a command with several patterns as a whole. */
    uint32_t check_count;
};

/* Adds a subscription. If the sid is in use, it only sets the flags, and sends stored messages again. Unless it
 * <is_brief>, all later output waits until the other nodes know of it. Errors are logged:
 *   STATUS_DENIED, STATUS_BAD_SUBJECT, STATUS_LINE_TOO_LONG, STATUS_TOO_MANY_SUBSCRIPTIONS
 *   STATUS_OUT_OF_MEMORY  the client is closed */
enum status client_subscribe(struct client *client, const struct subscribing *request);

/* Logs a refused subscription, and counts it for /connz. client_subscribe() does so itself. */
void client_note_refused_subscription(struct client *client, struct bytes pattern, enum status why);

/* Sends the messages that wait for <sub>, and frees it. False if that takes more turns: the client waits, and the call
 * must be repeated. */
bool client_unsubscribe(struct client *client, struct subscription *sub);

/* Returns NULL if there is no subscription with this sid. */
struct subscription *client_find_subscription(const struct client *client, struct bytes sid);

/* Returns the subscription whose end is unfinished, or else the next one; NULL at the end. *at begins as 0. A walk may
 * miss some if subscriptions end meanwhile. */
struct subscription *client_next_subscription(const struct client *client, uint32_t *at);

/* Only with <has_subscription_flags>. */
uint32_t subscription_flags(const struct subscription *sub);

/* --- messages --------------------------------------------------------------------------------- */

enum {
    PUBLISH_RETAINED = 1, /* the node keeps it as the last value of its subject */
    /* The message is a will, which end() may publish. Now it is only checked for its size, and paid for at the rate
     * limits that delay: a client that has left cannot wait. */
    PUBLISH_LATER = 2,
    /* The protocol cannot tell the client of a refusal. So subscribers get the message even if it exceeds a limit of
     * the store, and the store's verdict may be missing from the result. */
    PUBLISH_UNANSWERED = 4
};

struct published {
    /* STATUS_MORE: the client has to wait; call it again when input() gets the message again.
     * STATUS_LINE_TOO_LONG, STATUS_PAYLOAD_TOO_LARGE: these come with LOSS_TOO_LARGE.
     * STATUS_HEADERS_NOT_NEGOTIATED: the node or the format does not support headers. */
    enum status status;
    /* Each subscription on this node, each queue group, each other server, and one for all other accounts. */
    uint32_t receivers;
    struct verdict verdict;
};

/* Publishes the subject, reply and payload of <message>, and may change it. If the input has the message as
 * "<size>CRLF<payload>CRLF", set that as its tail, and nothing is copied. Denied unless the client is admitted.
 * Subject and reply must have no whitespace, and the subject must not be empty. */
struct published client_publish(struct client *client, struct event *message, unsigned flags);

/* Returns room for the converted subject of <message>, whose other parts are set. It is valid for the next
 * client_publish(), which can then add the message to a batch. NULL when out of memory: the client is closed. */
char *client_reserve_subject(struct client *client, const struct event *message, size_t bytes_max);

/* Only in input(). Delivers its messages. Its output waits until no later message at this node can overtake them. */
void client_confirm_messages(struct client *client);

#define INTAKE_CONFIRM_NS (10 * CLOCK_NS_PER_SEC)

/* Waits until the owners of work queues have the client's jobs. Call it after client_confirm_messages(), and only with
 * on_verdict(), which gets LOSS_UNCONFIRMED if they do not answer. End the connection then, since late answers would
 * count for its next messages. A client with a subscription expects a reply, and does not wait for this.
 *
 * If it returns false, the client sleeps until the answers are there, or until <due_ns>. Call it again then. */
bool client_await_intakes(struct client *client, uint64_t due_ns);

/* Counts a message of the client that the protocol could not pass on. */
void client_lose(struct client *client, enum loss reason);

#endif
