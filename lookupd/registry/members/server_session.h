/* server_session: the conversation with one server that registers.
 *
 * It speaks the route protocol (docs/internals/cluster-protocol.md) like a node without subscriptions. Bytes and
 * the time come in; replies gather in <out>.
 *
 *     OPEN --CONNECT--> our INFO --its INFO--> REGISTERED --> closing --> server_session_free()
 *
 * Ownership  The runtime owns the session. The session owns its member; server_session_free() removes it.
 * Threads    The registry's thread. */
#ifndef NATTER_LOOKUPD_REGISTRY_MEMBERS_SERVER_SESSION_H
#define NATTER_LOOKUPD_REGISTRY_MEMBERS_SERVER_SESSION_H

#include "lib/base/buffer.h"
#include "lib/base/timers.h"
#include "lib/nats/status.h"
#include "lookupd/registry/catalog/tombstones.h"
#include "lookupd/registry/members/registry.h"

/* Bytes of unsent output after which a server is disconnected. Before it registers,
 * SERVER_SESSION_GREETING_MAX applies. */
#define SERVER_SESSION_OUT_MAX ((size_t)16 << 20)

/* Limits for one line and one message, before and after registration. The runtime never has to
 * keep a longer incomplete operation. SERVER_SESSION_GREETING_MAX always applies to INFO. */
#define SERVER_SESSION_UNAUTHENTICATED_LINE_MAX ((size_t)4 << 10) /* before CONNECT is accepted */
#define SERVER_SESSION_GREETING_MAX ((size_t)32 << 10)
#define SERVER_SESSION_LINE_MAX ((size_t)100 << 10)
#define SERVER_SESSION_PAYLOAD_MAX ((size_t)1 << 20) /* as announced in INFO */
/* Answers to our requests may be longer: those of natter nodes have up to 8 MiB. */
#define SERVER_SESSION_ANSWER_MAX ((size_t)9 << 20)
#define SERVER_SESSION_SKIPPED_MAX ((size_t)64 << 20) /* a larger message closes the session */

/* Time to answer a PING when another connection claims the same ID or name. */
#define SERVER_SESSION_PROBE_NS (UINT64_C(2) * 1000 * 1000 * 1000)

/* Time between two nodes that it is told about. */
#define SERVER_SESSION_GOSSIP_NS (UINT64_C(10) * 1000 * 1000 * 1000)

struct server_session {
    struct server_session *next;  /* in the registry's list */
    struct server_session **back; /* see list.h */
    struct registry *registry;
    struct member *member; /* NULL until it is registered */
    char ip[64];
    uint16_t port;
    struct buffer out;     /* written and emptied by the runtime */
    bool is_closing;       /* ignores all input: write <out>, close, and free the session */
    enum departure reason; /* for the tombstone */
    enum status status;
    bool is_encrypted; /* set by the runtime */
    bool is_hung;   /* set by the runtime: it was silent, but its machine acknowledged the PINGs */
    bool has_tried; /* it has sent something, or failed in TLS: it is no mere check of the port */
    bool has_connected;
    bool lists_ready; /* as in our last INFO: see registration_report_ready() */
    bool has_joined;  /* it has, or had, a member */
    bool is_leaving;  /* server_session_free() was called, and registry_tick() continues */
    bool was_dropped; /* for the runtime: closed to make room for another unregistered server */
    uint64_t opened_ns;
    uint64_t heard_ns;
    uint64_t ping_due_ns;
    uint32_t pings_out;
    uint64_t probed_ns; /* when it was asked to prove that it is alive; 0: not asked */
    uint64_t gossip_due_ns;
    bool is_in_input;
    size_t skipped;     /* bytes of a too large message that are still to come */
    struct timer timer; /* the earliest deadline that follows from the times above */

    /* Called when <out> or <is_closing> changes outside of server_session_input(). It must not call the
     * registry or free a session. Set by the runtime; may be NULL. */
    void (*wake)(struct server_session *session);
    void *owner; /* for the runtime */
};

/* Creates the session of a new connection from <ip>. NULL if memory runs out. */
struct server_session *server_session_open(struct registry *registry, const char *ip,
                                           uint16_t port);

/* Processes all complete operations in <in> and returns the number of bytes used. Pass the rest
 * again together with the next input. */
size_t server_session_input(struct server_session *session, struct bytes in);

/* Removes the server from the registry and frees the session. Do not call it from within any
 * other function of this header. If the server has more than REGISTRY_SHED_SUBJECTS, they are removed a
 * few at a time, and registry_tick() continues: otherwise everybody would have to wait. */
void server_session_free(struct server_session *session);

/* --- for the registry's other modules --------------------------------------------------------- */

/* Handles everything that is due; called by registry_tick(). A closing session has no timer, so it gets no call. */
void server_session_tick(struct server_session *session);

/* Sets the timer to the earliest deadline. */
void server_session_rearm(struct server_session *session);

/* Appends complete lines to <out>, unless the session is closing. */
void server_session_send(struct server_session *session, struct bytes lines);
void server_session_send_error(struct server_session *session, const char *text);

/* Marks the session as closing and appends the error text of <status>, if it has one. Further
 * calls do nothing. */
void server_session_close(struct server_session *session, enum status status);

/* Sends a PING, because another connection claims the same ID or name. Without an answer within
 * SERVER_SESSION_PROBE_NS the session is closed. */
void server_session_probe(struct server_session *session);

/* Removes its member from the registry early, while the connection is still closing. registry_shed() must have
 * returned true. */
void server_session_part(struct server_session *session);

#endif
