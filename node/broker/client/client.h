/* client: one connected client of any protocol, with its subscriptions, CONNECT options, user and permissions.
 *
 * This file keeps the state. session/client_session.h handles the operations, and shard/keepalive.h the timers. A
 * client lives through these calls:
 *
 *   client_new()          It has connected.
 *   client_join()         It is admitted to the account of its user.
 *   client_note_login()   Its CONNECT was accepted.
 *   client_shed()         It has closed, and loses its subscriptions a few at a time.
 *   client_free()         It leaves its account and its shard.
 *   client_free_rest()    Its memory is freed. That happens later if it *lingers*, to publish a delayed MQTT will.
 *
 * Ownership  Owns its subscriptions, its outbox and its CONNECT options.
 * Threads    Its shard's.
 * Limits     Control line, payload, subscriptions and pending bytes: see struct options, and the limits of its
 *            account. */
#ifndef NATTER_NODE_BROKER_CLIENT_CLIENT_H
#define NATTER_NODE_BROKER_CLIENT_CLIENT_H

#include "lib/base/table.h"
#include "lib/nats/connect.h"
#include "node/broker/api/intake.h"
#include "node/broker/api/protocol.h"
#include "node/broker/login/login.h"

struct permission_cache;
struct stream_import;
struct subscription_request;
struct waiting;

/* Whether check_publish() in session/publish_checks.h sees the ordinary messages of a client. */
enum __attribute__((packed)) publish_checks {
    CHECKS_SKIPPED, /* no check could refuse or change one: the fast path */
    CHECKS_NEEDED,
    CHECKS_AUDITED /* like CHECKS_SKIPPED, but the checks run, and the node aborts if one has an effect */
};

/* How far a client has come with its first login. It only advances, by client_set_login_stage(). */
enum login_stage : uint8_t {
    LOGIN_AWAITED,
    LOGIN_SENT,   /* it has sent CONNECT, and client_note_login() has yet to count that */
    LOGIN_DONE,   /* it counts as a client of its account */
    LOGIN_EXPIRED /* so has its token, but it may finish its jobs */
};

/* The attempt that client_login() has begun for another protocol. A client may try again at any stage. */
enum login_attempt : uint8_t {
    ATTEMPT_NONE,
    ATTEMPT_FIRST,     /* the client has had no credentials before */
    ATTEMPT_FURTHER,   /* it has, and keeps them if this attempt fails */
    ATTEMPT_OTHER_USER /* the credentials are valid, but it may not become that user */
};

/* Whether the node wants a client to go elsewhere. client_set_leaving() changes it. */
enum leaving : uint8_t {
    LEAVING_NO,
    LEAVING_DRAINED, /* it finishes its jobs and is then closed, unless the node is undrained first */
    LEAVING_CHOSEN,    /* it must move in any case, and each INFO asks it to */
    LEAVING_FINISHING, /* the same, and it is closed when it has finished its jobs */
    LEAVING_RECORDED   /* it has closed, and monitoring has recorded that */
};

struct client {
    struct peer peer; /* first, so that client_of() is a cast */

    /* Used for every published message. Some small fields only fill gaps. */
    struct account *account;    /* the global account until client_join() */
    uint8_t port_kind;          /* enum port_kind: the port it connected to */
    struct tls_offer tls;       /* what its INFO says about TLS */
    enum publish_checks checks; /* whether its messages may take the fast path */
    /* It is a member of a queue group that does not answer PINGs (silent_member.h). Other shards read this while the
     * account is locked, so it must not be a bit-field. */
    bool is_silent;
    enum login_stage login_stage;
    enum login_attempt login_attempt;
    enum leaving leaving;

    /* INFO */
    bool info_is_due : 1; /* it gets another INFO after the next PONG */
    bool has_urls : 1;    /* has received connect_urls in INFO */

    /* Confirmations of its messages: see session/publish_acks.h and api/intake.h */
    bool awaits_intakes : 1; /* it sleeps until it has no <open_receipts> */
    bool awaits_ack : 1;     /* the node still owes it +ACK or -NAK */
    bool has_refusal : 1;    /* since its last PING: see client_tell_verdict() */

    /* Closing */
    bool watches_for_close : 1; /* notice a closed socket even while it waits */

    /* Subscriptions */
    bool has_subscribed : 1;  /* since its last PING: see session/delayed_pongs.h */
    bool has_service : 1;     /* it may run a microservice: see session/service_checks.h */
    bool belongs_on_home : 1; /* the runtime must move it to the home shard, and leave it there */
    union {
        uint32_t open_receipts; /* that work queues owe it, until it closes */
        uint32_t shed_at; /* then: where client_shed() continues in <subs>; any start will do */
    };
    struct table subs;           /* struct subscription by sid */
    uint64_t subscription_bytes; /* estimated memory for them */
    /* imported subscriptions, in other accounts: see stream_import.h */
    struct table stream_imports;
    struct waiting *waiting; /* messages that are not in its outbox yet; NULL: never needed */

    /* Options, and the state of modules */
    struct connect_options connect; /* from its latest CONNECT */
    void *states[FEATURES_MAX];     /* one slot for each feature; NULL: unused */

    /* User and permissions */
    struct login login;
    struct permission_cache *permission_cache; /* NULL: it has no permissions to check */
    struct client *next;  /* among the revocable clients of its shard: see revocation.h */
    struct client **back; /* NULL: it is not revocable */
};

/* The parts of "Permissions Violation for <what> "<name>" using queue "<queue>"<more><of><end>". All but the first two
 * may be empty or NULL. */
struct denial {
    const char *what;
    struct bytes name;
    struct bytes queue;
    const char *more;
    struct bytes of;
    const char *end;
};

/* Returns NULL if the peer is not a client. */
static inline struct client *client_of(struct peer *p)
{
    return p->type == PEER_CLIENT ? (struct client *)p : NULL;
}

/* Whether its messages may have to wait outside its outbox: see waiting.h. */
static inline bool client_may_wait(const struct client *c)
{
    return c->waiting != nullptr ||
           (c->login.user != nullptr && slow_rules_exist(&c->login.user->slow_rules));
}

static inline bool client_is_logged_in(const struct client *c)
{
    return c->login_stage >= LOGIN_DONE;
}

static inline bool client_must_move(const struct client *c)
{
    return c->leaving == LEAVING_CHOSEN || c->leaving == LEAVING_FINISHING;
}

static inline bool client_is_finishing(const struct client *c)
{
    return c->leaving == LEAVING_DRAINED || c->leaving == LEAVING_FINISHING;
}

/* Returns what all connections of its end user have used, or NULL if the client is not an end user. */
static inline struct end_user_usage *client_end_user(const struct client *c)
{
    return c->peer.is_end_user && c->login.user != NULL ? c->login.user->usage : NULL;
}

/* Creates a client and adds it to its shard. The runtime calls client_session_begin() instead. Returns
 * NULL if memory runs out. */
struct client *client_new(const struct peer_setup *setup);

/* Moves the client to an account, whose limits then apply. It must have no subscriptions and no
 * messages gathered for delivery. Only admitted clients count towards an account's connections.
 *   STATUS_ACCOUNT_FULL, STATUS_OUT_OF_MEMORY  it stays in its account */
enum status client_join(struct client *c, struct account *account);

void client_set_login_stage(struct client *c, enum login_stage to);

/* Ending an attempt that has failed restores <has_credentials> of the login. */
void client_set_login_attempt(struct client *c, enum login_attempt to, bool has_failed);

/* Call it at the end of an input in which the client has sent CONNECT. Once its credentials have been checked, counts
 * it among the logins of its account, and tells the modules. */
void client_note_login(struct client *c);

/* Removes some subscriptions of a closing client: up to SHED_COUNT, or fewer if their patterns are long. This takes
 * about half a millisecond. True if only few are left. */
#define SHED_COUNT 250
#define SHED_BYTES 8192
bool client_shed(struct peer *p);

/* Removes the client's subscriptions and frees it. Call it by peer_free(). */
void client_free(struct peer *p);

/* Frees the struct, and the parts that a client needs for publishing. client_free() calls it, unless the client
 * lingers. */
void client_free_rest(struct client *c);

/* Logs and sends a permissions violation. The session of another protocol sends its own answer. */
void client_deny(struct client *c, const struct denial *denial);

/* Sends +OK if the client is in verbose mode. */
void client_send_ok(struct client *c);

/* Gives the client the verdict on a message to <subject>, if its protocol does not take it from struct published. A
 * verbose NATS client gets +OK or -ERR. One that is neither verbose nor has publish acknowledgements gets -ERR for the
 * first refusal after each PING, so a PONG without an error before it confirms its messages. For a denial, the caller
 * has sent the error with client_deny(). */
void client_tell_verdict(struct client *c, struct bytes subject, struct verdict verdict);

/* Sends a NATS client the -ERR for a refusal that is no denial. It has the form of one, since libraries survive no
 * other error. <what> is that of struct denial. */
void client_send_refusal(struct client *c, const char *what, struct bytes subject,
                         struct verdict verdict);

/* Lets the client sleep until it has no <open_receipts>, or until <due_ns>. Closes it if memory runs out. */
void client_await_receipts(struct client *c, uint64_t due_ns);

/* A work queue reports a missing receipt by itself. Waiting a little longer for that saves the connection. */
#define CLIENT_RECEIPT_NS (INTAKE_CONFIRM_NS + CLOCK_NS_PER_SEC)

/* Sends "INFO {...} CRLF", with the client's account or without. Closes the client if the line is too long, or if
 * memory runs out. */
void client_send_info(struct client *c, bool names_account);

/* Call this after each PONG. The first one after CONNECT is followed by an INFO that also names the client's account.
 * Clients with protocol 0 do not get it. */
void client_send_due_info(struct client *c);

/* Does nothing once the client is LEAVING_RECORDED. */
void client_set_leaving(struct client *c, enum leaving to);

/* Decides that the client must move, without telling it. */
void client_choose_to_move(struct client *c);

/* From now on, INFO asks the client to use another server. Sends it. False if the client does not understand that, or
 * has not received its first PONG. */
bool client_ask_to_move(struct client *c);

/* Whether a client that is asked to move reconnects by itself, and catches up on stored messages. The JavaScript client
 * and EventSource do. A worker of a work queue does not count, since it would lose its jobs. */
bool client_resumes(const struct client *c);

/* Call it before a planned close. Returns true if the client waits for a work queue to confirm its messages. The client
 * is then asked to move, and closes by itself after the confirmation, so the caller must not close it. A NATS
 * client gets no such delay, because nothing would force it to close. */
bool client_closes_later(struct client *c);

/* Closes a client of a drained node, or one that must move. A worker of a work queue first finishes its jobs. A
 * subscriber whose protocol has notify() is closed by that protocol, which may let it connect elsewhere first. */
void client_move_away(struct client *c);

/* See expired() in struct peer_kind. A backend may finish its jobs, for at most CLIENT_EXPIRED_NS. */
#define CLIENT_EXPIRED_NS (600 * CLOCK_NS_PER_SEC)
uint64_t client_expired(struct peer *p);

/* Sends a changed INFO, but not before the client's first PONG. Clients with protocol 0 do not get it. */
void client_update_info(struct peer *p);

/* Updates <checks>, which takes the client's messages off the fast path. Call it when one of its conditions may have
 * changed. Each message must be checked in these cases:
 *
 * - The client is pedantic, is a worker of a work queue, publishes its will, or has a rate limit that drops messages.
 * - Its account has mappings.
 * - It has allow_responses, so a permission can end with any message.
 * - It has logged in with a token.
 *
 * The permissions of other clients are checked once for consecutive messages to one subject. */
void client_set_checks(struct client *c);

/* Asks the runtime to move the client to the home shard soon, and to leave it there. */
void client_keep_on_home_shard(struct client *c);

/* Applies new options. Limits apply from the next operation on. */
void client_options_changed(struct peer *p);

/* Its rules of slow_subscribers. Never NULL. */
const struct slow_rules *client_slow_rules(const struct client *c);

/* Moves messages that wait (waiting.h, stored.h) to its outbox: see peer_refill(). */
void client_refill(struct peer *p, enum refill how);
size_t client_backlog(const struct peer *p, const struct account *account);

/* Returns the memory for these messages, and for the parts of messages that its protocol keeps. A payload that
 * several clients share counts proportionally. */
size_t client_waiting_bytes(const struct client *c);

/* Returns the part of that memory that its protocol and the store keep. The shard does not count it. */
size_t client_module_bytes(const struct client *c);

/* Frees them, and counts them as lost. The client must be closing, and no batch may be pending. */
void client_drop_waiting(struct client *c);

/* Estimated memory for the client, without its subscriptions, its outbox and client_waiting_bytes(). */
size_t client_memory_bytes(const struct client *c);

void client_check(const struct peer *p);

/* --- client_subscriptions.c ------------------------------------------------------------------ */

/* The number of its subscriptions. */
uint32_t client_subscription_count(const struct client *c);

/* Adds a subscription. The sid must not be in use. Errors are those of interest_add(). */
enum status client_add_subscription(struct client *c, const struct subscription_request *request);

/* Call it after a reload. Errors are those of stream_import_rebuild(). */
enum status client_rebuild_imports(struct client *c);

/* permissions_refuse_import() for an imported subscription, whose client knows <subject> by <name>. Any shard, while
 * the exporting account is locked. */
bool client_refuses_import(const struct stream_import *imported, struct bytes subject,
                           struct bytes name);

/* UNSUB: removes and frees the subscription once <max> messages have been delivered since it began.
 * Immediately if that is already so, or if <max> is 0: then the messages that wait for it are sent. If that takes
 * several steps, the client waits meanwhile, and client_resumed() continues. */
void client_limit_subscription(struct client *c, struct subscription *sub, uint32_t max);
void client_resumed(struct peer *p);

/* Whether the subscription gets the messages of its own client. */
static inline bool client_echoes(const struct peer *p, const struct subscription *sub)
{
    return ((const struct client *)p)->connect.echo ||
           (p->kind->format != NULL && p->kind->format->echoes != NULL &&
            p->kind->format->echoes(sub));
}

/* Sets <is_unfiltered> of its subscriptions. Other shards build plans meanwhile, so call it without <is_known> before
 * the client's permissions change, and with it afterwards. */
void client_mark_unfiltered(struct client *c, bool is_known);

/* Invalidates the plans that contain the subscription. */
void client_touch_subscription(struct client *c, const struct subscription *sub);

/* Removes and frees a subscription. */
void client_drop_subscription(struct client *c, struct subscription *sub);

/* Removes its subscriptions in queue groups, because it can receive nothing any more. It must be
 * LIVENESS_UNWATCHABLE. */
void client_leave_queue_groups(struct client *c);

/* Frees all its subscriptions and their mirrors. Only for client_free(), since it skips what waits for them. */
void client_drop_all_subscriptions(struct client *c);

/* Invalidates the plans that contain its subscriptions. If it has moved to another shard, its timers follow. */
void client_regroup(struct peer *p);

/* Lock and unlock, for writing, all accounts in which other shards can find its subscriptions. */
void client_lock(struct client *c);
void client_unlock(struct client *c);

#endif
