/* login: what a module with an authority (node/auth/authority.h) may ask of the broker.
 *
 * The broker keeps the rules that all logins share: timeouts, failed logins, limits, and the check after a reload.
 *
 * Threads    The peer's shard for logins, and the home shard for accounts. */
#ifndef NATTER_NODE_BROKER_API_LOGIN_H
#define NATTER_NODE_BROKER_API_LOGIN_H

#include "lib/nats/connect.h"
#include "node/auth/authority.h"
#include "node/broker/api/feature.h"

/* --- logins of clients and leaf nodes --------------------------------------------------------- */

#define LOGIN_NONCE_SIZE 16

/* The reason for refusing an anonymous login with <is_foreign>. */
#define LOGIN_FOREIGN_PAGE                                                                         \
    "a foreign web page needs a password or token, or its origin in websocket.allowed_origins"

/* mbedTLS says "TLSv1.3" and "TLS1-3-AES-..." or "TLS-RSA-WITH-...". NATS tools expect "1.3" and "TLS_AES_...". */
struct tls_names {
    const char *version;
    char suite[128];
};

struct login_view {
    struct shard *shard;
    uint64_t cid;
    const char *ip;
    enum connection_type type;
    const struct connect_options *connect;
    const char *protocol; /* NULL: it is a leaf node */
    const char *nonce;
    const char *pem;        /* its verified certificate; or NULL */
    struct tls_names tls;   /* zeros without TLS */
    struct slow_task *task; /* of login_wait(); or NULL */
    bool is_foreign;        /* a web page that gets nothing without a secret */
};

/* Returns zeros if <p> is NULL, or a kind of connection without users. */
struct login_view login_view(struct peer *p);

/* Returns the peer, or NULL if it is not (or no longer) on this shard. */
struct peer *shard_find(const struct shard *shard, uint64_t cid);

/* Lets the peer wait and stops its timeout, until login_answer() on its shard. The peer stays on that shard, and keeps
 * the secrets of its CONNECT. If it leaves first, the <task> (task.h) gets <is_abandoned>; the caller must keep the
 * task until one of the two has happened. A second call replaces the task. */
void login_wait(struct peer *p, struct slow_task *task);

/* Whether the node has memory for this new connection. If not, this counts and logs the refusal, and the caller closes
 * the peer with STATUS_NODE_FULL. */
bool login_has_memory(struct peer *p);

/* Ends the check of the peer <cid>, and accepts or closes the peer. Ignored if the peer is gone.
 *   STATUS_OK             it is <user>, who may belong to an earlier configuration. The caller keeps its reference.
 *                         NULL counts as STATUS_NOT_AUTHORIZED: unknown names are checked against a decoy.
 *   STATUS_NOT_AUTHORIZED  <refusal> says why. NULL stands for wrong credentials
 *   STATUS_NODE_FULL      the node has no room for its account. The caller logs that
 *   STATUS_AUTH_UNAVAILABLE
 *                         the check was not completed. Only nats.py gets an error, because other libraries give up
 *                         after two. It counts as no failed login */
void login_answer(struct shard *shard, uint64_t cid, enum status result, const struct user *user,
                  const struct login_refusal *refusal);

/* Adds <reason> to the event in the system account that reports the refusal. Ignored unless the peer is closing. */
void login_keep_reason(struct peer *p, const char *reason);

/* --- accounts that the configuration does not list -------------------------------------------- */

/* A reload leaves such an account alone. The module embeds the struct, and keeps it until its fini(). */
struct account_load {
    /* Its name for humans; may be "". NULL: it admits nobody. The text must stay until the next accounts_renew(). */
    _Atomic(const char *) label;
    /* account_apply() sets it. Set it in the importers of these streams, too. */
    bool has_new_streams;
    struct account_load *next; /* for accounts_renew() */

    /* for the broker */
    struct account *account;
    struct table peers; /* under the account's lock */
    bool is_renewed;    /* accounts_renew() has had it before */
    bool needs_visit;   /* other shards may have used the account */
    bool has_fewer_subscriptions;
    bool has_other_max_connections;
};

/* Finds or creates the account, and initializes <load>. NULL if the node has no room. */
struct account *account_load(struct shard *home, const char *name, struct account_load *load);

/* Gives the account new <options>. Call accounts_renew() in the same turn. False if a part is missing, because memory
 * has run out. */
bool account_apply(struct shard *home, struct account_load *load,
                   const struct auth_account *options);

/* Checks the connections of these accounts as after a reload, and waits for the other shards meanwhile. Afterwards no
 * shard uses the previous options. */
void accounts_renew(struct shard *home, struct account_load *first);

#endif
