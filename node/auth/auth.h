/* auth: who may connect to this node, and with which permissions and limits.
 *
 * Built from the configuration's "authorization" and "accounts" blocks, and replaced as a whole on reload.
 * node/config/read/auth_build.h builds it, and credentials.h checks a client's credentials against it.
 *
 * Ownership  Owns users, permissions, mappings, rate limits and lookup tables. A reference to one of its users
 *            (user.h) keeps it in memory after auth_free(). The strings of users are copies. Other strings belong to
 *            the configuration, and may be read only while that exists.
 * Threads    Constant once built, apart from atomic counters. Any thread may read.
 * Limits     AUTH_USERS_MAX, AUTH_ACCOUNTS_MAX, PERMISSION_ENTRIES_MAX. */
#ifndef NATTER_NODE_AUTH_AUTH_H
#define NATTER_NODE_AUTH_AUTH_H

#include "lib/base/conf.h"
#include "lib/base/table.h"
#include "lib/login/password.h"
#include "node/auth/distinguished_name.h"
#include "node/auth/tokens.h"
#include "node/auth/user.h"
#include "node/config/imports.h"
#include "node/config/last_value_option.h"
#include "node/config/mappings.h"
#include "node/config/options.h"
#include "node/config/permissions.h"
#include "node/config/rate_limit.h"

#define AUTH_USERS_MAX 100000
#define AUTH_ACCOUNTS_MAX 3000
#define AUTH_ACCOUNT_NAME_MAX 255
#define AUTH_USER_NAME_MAX DN_BYTES_MAX /* bytes; may be a certificate's distinguished name */

/* The account of users that are listed outside any account. */
#define AUTH_GLOBAL_ACCOUNT "$G"

/* The default system account. */
#define AUTH_SYSTEM_ACCOUNT "$SYS"

/* An account in the configuration. Limits are -1 if there is none. */
struct auth_account {
    const char *name;
    struct mappings *mappings;   /* applied to subjects that its clients publish to; NULL: none */
    struct mappings *unrouted;   /* applied to their messages without subscribers; NULL: none */
    struct key_rules *key_rules; /* queue_groups; NULL: none */
    struct imports *imports;     /* from other accounts; NULL: none */
    int64_t max_connections;
    int64_t max_subscriptions; /* per connection */
    int64_t max_payload;       /* bytes, headers included */
    int64_t max_leafnodes;
    struct rate_limit *rate_limit;           /* shared by all clients of the account; NULL: none */
    const struct tenant_rules *tenant_rules; /* NULL: none */
    struct last_value_option last_value;
    /* The original, if <last_value> is a copy that can be overwritten while other shards run. */
    const struct last_value_option *shared_last_value;
    void *of_modules[FEATURES_MAX]; /* by slot; each is one allocation, or NULL */
    bool uses_jetstream; /* its clients may use the streams of nats-servers in the cluster */
};

/* Returns an account that has nothing but its name. */
struct auth_account auth_account_without_limits(const char *name);

struct auth_index;
struct auth_memory;
struct authority;

/* Replaces no_auth_user for one type of connection. */
#define AUTH_PORTS_MAX 8
struct port_user {
    enum connection_type type;
    const char *name; /* NULL or empty: none. Only valid while the configuration is built */
    struct conf_place place;
    const struct user *user;
};

struct auth {
    struct user_owner owner;    /* first; counts the references to all its users */
    struct auth_memory *memory; /* see auth_add_memory() */
    struct auth_index *indexes; /* see auth_add_index() */
    enum auth_kind kind;
    const char *token;  /* AUTH_TOKEN: plain text or a bcrypt hash */
    struct user sole;   /* the user of every client, unless <kind> is AUTH_USERS */
    struct user *users; /* AUTH_USERS */
    size_t user_count;
    struct token_issuer *issuers;      /* authorization.tokens, linked by <next> */
    const struct authority *authority; /* NULL: no module decides about logins */
    void *of_authority;                /* its rules */
    /* The authority's text for "natter-node -t" about who can log in without credentials; or NULL. */
    const char *also_enters;
    struct auth_account *accounts;
    size_t account_count;
    struct table account_names; /* for auth_find_account() */
    /* NULL: none. If only this account is configured, other clients may still connect without credentials. */
    const char *system_account;
    /* The node is in a cluster, and has a system account to reach its streams. */
    bool has_jetstream;
    const char *js_domain;             /* of that cluster; NULL: none */
    struct json_t *default_js_domains; /* by the account's name; may be NULL */
    struct table by_name;              /* users with a name */
    struct table by_nkey;              /* users with an nkey */
    struct table by_dn;                /* users whose name is a distinguished name */
    bool maps_certificates;            /* verify_and_map: the certificate names the user */
    unsigned mapped_types;             /* connection types with a verify_and_map of their own */
    unsigned unmapped_types;           /* connection types that <maps_certificates> leaves out */
    const struct user *no_auth_user; /* for clients without credentials; NULL: they are rejected */
    struct port_user port_users[AUTH_PORTS_MAX];
    char decoy[PASSWORD_HASH_SIZE];     /* a hash to check unknown names against; or "" */
    int64_t timeout_ns;                 /* for a client to send its credentials */
    struct permissions *permissions;    /* all of them, linked by <next> */
    struct token_keys *token_keys;      /* the same */
    const struct permissions *of_nodes; /* for routes: "import" and "export"; NULL: all subjects */
};

/* Returns a configuration that is all zeros, or NULL when out of memory. */
struct auth *auth_new(void);

/* Returns zeroed memory that <auth> owns, and wipes when it is freed. NULL when out of memory. */
void *auth_add_memory(struct auth *auth, size_t size);

/* Returns an index of a complete list, which <auth> owns; or NULL. See subject_index.h. */
struct subject_index *auth_add_index(struct auth *auth, const void *list, uint32_t count,
                                     subject_index_pattern_fn *pattern_at);

/* Frees it once nobody refers to one of its users. Accepts NULL. */
void auth_free(struct auth *auth);

/* Returns the user of such connections if they have no credentials, or NULL. */
static inline const struct user *auth_no_auth_user(const struct auth *auth,
                                                   enum connection_type type)
{
    for (int i = 0; i < AUTH_PORTS_MAX; i++) {
        if (auth->port_users[i].type == type && auth->port_users[i].user != NULL)
            return auth->port_users[i].user;
    }
    return (auth->mapped_types & type) != 0 ? NULL : auth->no_auth_user;
}

static inline bool auth_maps_any_certificate(const struct auth *auth)
{
    return auth->maps_certificates || auth->mapped_types != 0;
}

/* Whether the certificate names the user of such connections. */
static inline bool auth_maps_certificates(const struct auth *auth, enum connection_type type)
{
    return (auth->maps_certificates && (auth->unmapped_types & type) == 0) ||
           (auth->mapped_types & type) != 0;
}

/* Whether a user without a password may log in by its name alone, as in nats-server. There are two exceptions. With
 * verify_and_map on any port, such users are meant to show a certificate, and their name must not be enough at
 * another port. And the no_auth_user of one port, such as MQTT's, must not open the other ports. */
static inline bool auth_accepts_name(const struct auth *auth, const struct user *user,
                                     enum connection_type type)
{
    if (user == auth_no_auth_user(auth, type))
        return true;
    for (int i = 0; i < AUTH_PORTS_MAX; i++) {
        if (auth->port_users[i].user == user)
            return false;
    }
    return !auth_maps_any_certificate(auth);
}

/* Whether all users and accounts come from auth->authority. Accepts NULL. */
static inline bool auth_is_external(const struct auth *auth)
{
    return auth != NULL && auth->kind == AUTH_EXTERNAL;
}

/* Whether the node asks clients for credentials. */
static inline bool auth_asks(const struct auth *auth)
{
    return auth->kind != AUTH_OPEN;
}

static inline bool auth_is_system_account(const struct auth *auth, const char *name)
{
    return auth->system_account != NULL && strcmp(name, auth->system_account) == 0;
}

static inline bool auth_has_nkeys(const struct auth *auth)
{
    return table_count(&auth->by_nkey) > 0;
}

/* Returns NULL if there is no such account. */
struct auth_account *auth_find_account(const struct auth *auth, const char *name);

/* Lets auth_find_account() find accounts[index], unless an earlier one has its name. False when out of memory. */
bool auth_index_account(struct auth *auth, size_t index);

/* Returns the account's entry in default_js_domain, or NULL. "": JetStream's subjects cross its leaf connections. */
const char *auth_default_js_domain(const struct auth *auth, const char *name);

/* Whether that entry names a domain. */
bool auth_has_default_js_domain(const struct auth *auth, const char *name);

/* Adds the imports and mappings that an account needs for JetStream. Call it once, after its other imports. False when
 * out of memory. */
bool auth_give_jetstream(const struct auth *auth, struct auth_account *account);

/* Whether the account is in the configuration, or is the global or the system account. */
static inline bool auth_has_account(const struct auth *auth, const char *name)
{
    return strcmp(name, AUTH_GLOBAL_ACCOUNT) == 0 || auth_is_system_account(auth, name) ||
           auth_find_account(auth, name) != NULL;
}

/* Return NULL if there is no such user. */
const struct user *auth_find_user(const struct auth *auth, const char *name);
const struct user *auth_find_nkey(const struct auth *auth, const char *nkey);

/* Finds a user by distinguished name. Prefers a user whose name has the parts in the same order. */
const struct user *auth_find_dn(const struct auth *auth, const struct distinguished_name *dn);

/* After a reload: finds <user>, who belongs to an earlier configuration, in <auth>. Returns NULL if its credentials
 * have changed. An issued user stays as it is, unless its account is gone. For one from a token,
 * call tokens_renew(). */
const struct user *auth_find_again(const struct auth *auth, const struct user *user);

#endif
