/* user: the identity of a connection, with its account, permissions and limits.
 *
 * A connection takes a reference to its user when it logs in, and never for a message. The reference keeps the user
 * and everything that it points to in memory, also after a reload. The users of a configuration share one owner
 * (struct auth). A user that is made at login, from a token or by a service, brings an owner of its own.
 *
 * Threads    Constant, apart from the atomic counters. Any thread may read a user, and take or drop a reference. */
#ifndef NATTER_NODE_AUTH_USER_H
#define NATTER_NODE_AUTH_USER_H

#include "lib/base/conf.h"
#include "lib/base/token_bucket.h"
#include "lib/nats/nkey.h"
#include "node/config/slow_rules.h"

#include <stdatomic.h>

struct permissions;
struct rate_limit;
struct user_labels;

/* Why credentials are refused. The first two may be attempts to guess a secret, and count as failed logins. */
enum refusal_kind {
    REFUSAL_WRONG,
    REFUSAL_NO_KEY,  /* none of the issuer's keys verifies the token */
    REFUSAL_EXPIRED, /* a genuine token is too old or revoked, so the client needs a new one */
    REFUSAL_UNUSABLE /* a genuine token is not accepted for another reason */
};

struct login_refusal {
    enum refusal_kind kind;
    const char *text; /* for the log; NULL: "wrong credentials" */
};

/* How a client connects. The values are bits of <connection_types>. */
enum connection_type {
    CONNECTION_STANDARD = 1,
    CONNECTION_WEBSOCKET = 2,
    CONNECTION_MQTT = 4,
    CONNECTION_LEAFNODE = 8,
    CONNECTION_LEAFNODE_WEBSOCKET = 16,
    CONNECTION_HTTP = 32,
    CONNECTION_REDIS = 64,
    CONNECTION_MQTT_WEBSOCKET = 128,
    CONNECTION_OTHER = 256 /* a type that natter does not support, so no connection has it */
};

enum auth_kind {
    AUTH_OPEN,    /* anyone may connect */
    AUTH_TOKEN,   /* one token for everyone */
    AUTH_USER,    /* one user name and password for everyone */
    AUTH_USERS,   /* a list of users */
    AUTH_JWT,     /* only of a user: it comes from a token (tokens.h) */
    AUTH_EXTERNAL /* all users come from a module (authority.h) */
};

/* The option confirm_subscriptions. A user without its own gets that of its account. If neither has one, it is on. */
enum confirms { CONFIRMS_UNSET, CONFIRMS_OFF, CONFIRMS_ON };

/* The memory of one or more users, with everything that they point to. */
struct user_owner {
    _Atomic uint64_t references;
    void (*free)(struct user_owner *owner); /* called on the thread that drops the last reference */
};

/* The connections of one end user at this node share it: see tokens.h. */
struct end_user_usage {
    _Atomic uint32_t connections; /* grows only in tokens_enter() */
    _Atomic uint32_t held; /* those of them that have ended, and only wait to publish a will */
    _Atomic uint32_t subscriptions;
    _Atomic uint32_t duplicates;    /* see tokens_admit_duplicates() */
    _Atomic uint64_t backlog_bytes; /* see tokens_count_backlog() */
    struct token_bucket cpu;        /* these four: see node/broker/login/end_user_limits.h */
    struct token_bucket deliveries;
    struct token_bucket messages;
    struct token_bucket bytes;
};

struct user {
    struct user_owner *owner; /* NULL: the user outlives all connections */
    enum auth_kind kind;      /* how it logs in */
    bool is_issued;           /* it was made at login, so no configuration lists it */
    bool is_mapped;           /* verify_and_map applies to it */
    /* <max_subscriptions> and <max_payload> apply, beside those of node and account. */
    bool has_limits;
    bool is_end_user;           /* from a token, and neither a backend nor a leaf node */
    bool has_default_rate;      /* an end user without max_messages_per_second */
    bool has_default_byte_rate; /* an end user without max_bytes_per_second */
    bool names_sender;          /* sender_header: the node adds <name> to each message */
    uint8_t confirms;           /* enum confirms */
    /* The source of <name>: an entry of tokens, or a callout; otherwise NULL. */
    const char *origin;
    const char *name;     /* empty for nkey users, and if no user name is required */
    const char *password; /* or the token; plain text or a bcrypt hash; empty if none is required */
    const char *nkey;     /* public key as text; empty for other users */
    uint8_t key[NKEY_BYTES];
    const char *account;
    const struct permissions *permissions; /* NULL: no restrictions */
    struct rate_limit *rate_limit;         /* shared by all clients of this user; NULL: none */
    struct end_user_usage *usage;          /* NULL unless it comes from a token */
    const struct user_labels *labels;      /* NULL unless an authority has made it */
    struct slow_rules slow_rules;
    uint64_t expires_wall_ns;  /* its connections end then; 0: never */
    unsigned connection_types; /* 0: any */
    int32_t max_subscriptions; /* see <has_limits>; -1: no limit */
    int32_t max_payload;       /* the same; bytes */
    int32_t max_subject;       /* only of AUTH_JWT; bytes of a subject or reply; -1: any bytes */
    int32_t max_deliveries_per_second; /* only of end users; -1: no limit */
    struct conf_place place;           /* for error messages while the configuration is read */
};

/* Returns the enum connection_type with this name, such as "STANDARD", ignoring case; or 0. */
unsigned user_connection_type(const char *name);

static inline bool user_allows_connection(const struct user *user, enum connection_type type)
{
    return user->connection_types == 0 || (user->connection_types & (unsigned)type) != 0;
}

static inline void user_owner_unref(struct user_owner *owner)
{
    if (atomic_fetch_sub(&owner->references, 1) == 1)
        owner->free(owner);
}

/* Takes a reference, and returns <user>. The caller must have one already, or use a current configuration. Both
 * functions accept NULL. */
static inline const struct user *user_ref(const struct user *user)
{
    if (user != NULL && user->owner != NULL)
        atomic_fetch_add(&user->owner->references, 1);
    return user;
}

static inline void user_unref(const struct user *user)
{
    if (user != NULL && user->owner != NULL)
        user_owner_unref(user->owner);
}

#endif
