/* login: the user of a client or a leaf node, and the limits that apply to its connection.
 *
 * Each kind of connection with users embeds a struct login, and describes itself in a struct login_rules. Everything
 * else exists once, here: the timeout, the check of credentials, failed logins, the limits of connections, and the
 * check after a reload.
 *
 *     login_begin() --> login_check() --right--------------------------> rules->accept() --> login_set_user()
 *          |                 |  +--takes long--> login_answer() --user--^
 *          +-- timeout       +--wrong--> login_refuse()
 *
 * A check that takes long, such as that of a bcrypt hash or of a token's public key, runs elsewhere (struct
 * verify_callbacks). Its answer is a user. Meanwhile the peer is waiting.
 *
 * A hub that this node has dialled does not log in. Its login stays without a user, and serves the account's rate
 * limit.
 *
 * Ownership  Has a reference to its user (node/auth/user.h), so a reload never frees the user of a connection.
 * Threads    The peer's shard. Any shard may read <user> and <permissions> of a peer with subscriptions, while it has
 *            locked an account with one of them. */
#ifndef NATTER_NODE_BROKER_LOGIN_LOGIN_H
#define NATTER_NODE_BROKER_LOGIN_LOGIN_H

#include "lib/base/log.h"
#include "lib/nats/request_info.h"
#include "node/auth/user.h"
#include "node/broker/api/login.h"
#include "node/broker/shard/peer.h"

struct certificate;
struct paid_message;
struct verification;

struct login {
    const struct user *user;               /* NULL: it has not logged in */
    const struct permissions *permissions; /* of <user>; NULL: no restrictions */
    /* The message that waits for a rate limit (login_rate_limit.h); NULL until one does. */
    struct paid_message *paid;
    union {
        struct verification *verification; /* a check in progress; or NULL */
        struct slow_task *task;            /* with <has_task> */
    };
    union {
        /* from the TLS handshake, until it has logged in, or with HTTP until it opens a stream; or NULL */
        struct certificate *certificate;
        char *refusal; /* with <has_refusal> */
    };
    char nonce[LOGIN_NONCE_SIZE]; /* sent in INFO, for nkeys to sign; or empty */
    uint16_t type;                /* enum connection_type */
    bool is_admitted;             /* login_set_user() was called */
    bool has_dropping_limit;      /* see login_rate_limit.h */
    bool has_credentials : 1;     /* it has sent some, needed or not */
    bool has_failed : 1;          /* it was refused */
    bool has_expired : 1;         /* its token was genuine, but too old or revoked */
    bool may_retry : 1;           /* login_answer() does not close it for wrong credentials */
    /* The current attempt has a password that is not also offered as a token. */
    bool has_password : 1;
    bool has_other_secret : 1; /* the current attempt has credentials of any kind */
    bool is_from_proxy : 1;    /* one of websocket.trusted_proxies: each request names its client */
    bool has_refusal : 1;      /* see login_keep_reason() */
    bool is_counted_by_address; /* see login_enter_node() */
    bool has_task;              /* see login_wait() */
    bool is_turned_away : 1;    /* see client_session_turn_away() */
    bool is_blocked : 1;        /* it was turned away for the failed logins of its address */
    bool is_renewing
        : 1; /* it has logged in with a token, and the current attempt has another one */
    bool is_known_wrong : 1; /* see login_count_wrong_password() */
    bool is_overdue : 1;     /* the busy node has read it too late; HTTP gets 503 */
    bool is_on_loopback : 1; /* at the WebSocket port; whatever X-Forwarded-For says */
    bool is_foreign : 1;     /* see login_demand_secret() */
};

/* The part of a login that differs between the kinds of connection. */
struct login_rules {
    size_t offset;         /* of struct login, from the peer */
    size_t imports_offset; /* of its table of imported subscriptions: see stream_import.h */
    /* Returns the users that it can log in as. NULL: anybody may connect. */
    const struct auth *(*auth_of)(const struct peer *p);
    /* Returns the time for sending CONNECT; for a hub, the time for its next INFO. */
    int64_t (*timeout_ns)(const struct peer *p);
    /* Returns its CONNECT. NULL: there is none yet. */
    const struct connect_options *(*connect_of)(const struct peer *p);
    /* Its credentials are right: calls login_set_user(), and lets it go on. An error refuses it. */
    enum status (*accept)(struct peer *p, const struct user *user);
    bool (*takes_over)(struct peer *p, const struct user *user); /* see struct protocol; or NULL */
    const char *refusal_event;                                   /* for the log */
    enum log_level refusal_level;
    struct log_window *refusal_window;
};

/* Returns NULL for kinds of connection without users. */
static inline struct login *login_of(struct peer *p)
{
    return p->kind->login == NULL ? NULL : (struct login *)((char *)p + p->kind->login->offset);
}

/* The user's name or nkey, for logs and monitoring. "" if there is none. */
static inline const char *login_user_name(const struct login *login)
{
    if (login->user == NULL)
        return "";
    return login->user->name[0] != '\0' ? login->user->name : login->user->nkey;
}

/* Two users with equal names are the same only if this text is equal, too: see struct user. */
static inline const char *login_user_origin(const struct login *login)
{
    return login->user == NULL || login->user->origin == NULL ? "" : login->user->origin;
}

static inline bool login_is_same_user(const struct login *a, const struct login *b)
{
    return strcmp(login_user_name(a), login_user_name(b)) == 0 &&
           strcmp(login_user_origin(a), login_user_origin(b)) == 0;
}

/* For monitoring and events. All members are NULL unless an authority has made the user. */
struct user_labels login_user_labels(const struct login *login);

/* --- before CONNECT --- */

/* Call it for a new connection, before its INFO. <needs_nonce>: also make one if no user has an nkey. False if the
 * system has no random numbers. */
bool login_begin(struct peer *p, enum connection_type type, bool needs_nonce);

/* Closes the peer unless it logs in in time. During a TLS or WebSocket handshake the time does not run yet: call
 * login_end_handshake() afterwards. */
void login_expect_connect(struct peer *p);
void login_end_handshake(struct peer *p);

/* Stores a certificate (DER) that the TLS library has verified, if verify_and_map or an auth callout may need it. Only
 * that of a client can name a user. An unreadable one is treated like none. */
void login_show_certificate(struct peer *p, struct bytes der);

/* Frees the certificate, if it has one, or the text of a refusal, which shares a union with it. */
void login_free_certificate(struct login *login);

/* Whether its configuration has users, a password or a token. */
bool login_is_required(struct peer *p);

/* Finds the user that the peer has without credentials. False if there is none. *user is NULL only without a
 * configuration. */
bool login_find_default_user(struct peer *p, const struct user **user);

/* For a foreign web page (lib/net/http/origin.h) that has not logged in yet. Takes its default user away, and lets it
 * log in only with a secret. A client certificate is none, because a browser shows it for any page. The caller first
 * takes the peer out of that user's account. */
void login_demand_secret(struct peer *p);

/* --- CONNECT --- */

/* Checks the credentials in its CONNECT, and returns the result of rules->accept() if they are right. If the peer has a
 * <verification> afterwards, login_answer() follows.
 *   STATUS_NOT_AUTHORIZED
 *   STATUS_ADDRESS_BLOCKED       its address has too many failed logins (address_limits.h), unless it renews a token
 *   STATUS_TOO_MANY_CONNECTIONS  its end user has too many connections (tokens.h)
 *   STATUS_AUTH_UNAVAILABLE         too many checks are running */
enum status login_check(struct peer *p);

/* Returns why the peer has closed, for its event in the system account. It includes the text of login_keep_reason(). */
static inline const char *login_closing_reason(const struct login *login, const struct peer *p)
{
    return login->has_refusal ? login->refusal : status_reason(p->status);
}

/* Logs and counts a failed login. Returns STATUS_NOT_AUTHORIZED. */
enum status login_refuse(struct peer *p);

/* Counts a failed login before its slow check has ended, because the password is certainly wrong
 * (lib/login/password_thread.h). login_answer() then refuses the peer, and does not count it again. */
void login_count_wrong_password(struct peer *p);

/* Replaces the user, takes a reference to the new one, stops the timeout, and closes the peer when the user expires.
 * Call login_rate_limit_reset() once the peer is in the user's account. */
void login_set_user(struct peer *p, const struct user *user);

/* --- limits --- */

/* Counts the connection towards max_connections_per_ip. The caller has added it to the broker's <connections> or
 * <leaf_logins>.
 *   STATUS_TOO_MANY_CONNECTIONS  it is above that limit or above max_connections
 *   STATUS_ADDRESS_BLOCKED       its address has too many failed logins */
enum status login_enter_node(struct peer *p);

/* Does the same for the limits of <network>, when a connection that has entered with ADDRESS_UNKNOWN learns it. */
enum status login_enter_address(struct peer *p, uint64_t network);

/* Returns the refusal that a connection with <is_turned_away> waits for. */
static inline enum status login_turned_away_status(const struct login *login)
{
    return login->is_blocked ? STATUS_ADDRESS_BLOCKED : STATUS_TOO_MANY_CONNECTIONS;
}

/* Takes that back. It does nothing the second time. */
void login_leave_node(struct peer *p);

/* For login_has_memory() in api/login.h.
 *
 * The limits are in percent of the node's budget, for the memory that stays when no message waits. The system account
 * always gets in. A leaf node serves many clients, so its limit is above all those for clients. */
#define FULL_FOR_END_USERS_PERCENT 75
#define FULL_FOR_BACKENDS_PERCENT 80
#define FULL_FOR_LEAFS_PERCENT 110

/* Like login_has_memory(), for a further subscription of a client, since many small leaks can fill a node, too.
 * It logs a refusal. */
#define FULL_FOR_SUBSCRIPTIONS_PERCENT 95
bool login_has_memory_to_subscribe(const struct peer *p);

/* With AUTH_EXTERNAL, lists the peer in account->load, so that accounts_renew() finds it. False when out of
 * memory. Call the second function when the peer changes its account, or is freed. It accepts an unlisted peer. */
bool login_enter_account(struct peer *p, struct account *account);
void login_leave_account(struct peer *p, struct account *account);

/* Whether a peer with <count> subscriptions has as many as the node, its account or its user allows. */
bool login_is_at_subscription_limit(const struct peer *p, uint32_t count);

/* For a peer that has just entered its account. As in nats-server, a token with the limit 0 closes it:
 * STATUS_NO_SUBSCRIPTIONS_LEFT. */
enum status login_check_subscription_limit(const struct peer *p);

/* Returns how many bytes the arguments of CONNECT may have: max_control_line, or more if the node accepts JWTs. */
uint16_t login_connect_line_max(const struct options *options);

/* Returns the smallest max_payload of the node, the account and the user. */
uint32_t login_payload_max(const struct peer *p, const struct account *account);

/* --- reload and end --- */

/* After a reload: finds the user of an admitted peer in the new configuration. The caller then sets it, and drops
 * its reference to *user, also after an error.
 *   STATUS_NOT_AUTHORIZED   the user is gone, has other credentials, or may not use this type of connection
 *   STATUS_ACCOUNT_CHANGED  the user has another account, or has to show its token again
 *   STATUS_AUTH_REVOKED, STATUS_ACCOUNT_EXPIRED  in operator mode, where a new token counts as a reload */
enum status login_find_again(struct peer *p, const struct user **user);

/* For the will of a client whose connection has ended. Reloads no longer update such a client, so this checks whether
 * the current configuration still has its user, and lets that user publish to <subject>. */
bool login_may_still_publish(struct peer *p, struct bytes subject);

/* Whether the token of <user>, which may be NULL, has been revoked (client/revocation.h). For a revocable user, this
 * takes the lock of the store. */
bool login_is_revoked(const struct shard *shard, const struct user *user);

/* Call it before the peer is freed, when it has no subscriptions. It cancels a running check. */
void login_end(struct peer *p);

#endif
