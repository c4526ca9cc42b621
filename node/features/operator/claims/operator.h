/* operator: whom a node in operator mode trusts, and where it finds the tokens of accounts.
 *
 * Built from the options operator, trusted_keys, resolver and those around them. A reload can change
 * only <preload>, <pinned_accounts> and <default_sentinel>. auth->system_account names the system account: by its key,
 * or as AUTH_SYSTEM_ACCOUNT if neither the configuration nor the operator has one.
 *
 * Ownership  struct auth owns it, with all its strings.
 * Threads    Constant once built. Any thread may read. */
#ifndef NATTER_NODE_FEATURES_OPERATOR_CLAIMS_OPERATOR_H
#define NATTER_NODE_FEATURES_OPERATOR_CLAIMS_OPERATOR_H

#include "lib/json/read.h"
#include "lib/net/tls/settings.h"
#include "node/config/read/auth_build.h"

extern const unsigned operator_slot;

/* The options of the module. */
struct operator_options {
    const struct conf_value *operators;
    const struct conf_value *trusted_keys;
    const struct conf_value *resolver;
    const struct conf_value *resolver_preload;
    const struct conf_value *resolver_pinned_accounts;
    const struct conf_value *default_sentinel;
    struct tls_settings resolver_tls; /* for a resolver with an https URL */
};

enum resolver_type { RESOLVER_MEMORY, RESOLVER_URL, RESOLVER_FULL, RESOLVER_CACHE };

/* Defaults are filled in. The certificates for an https URL are in options.resolver_tls. */
struct resolver_options {
    enum resolver_type type;
    const char *url;     /* URL: http:// or https://, ending with '/'. Append the account's key */
    const char *dir;     /* FULL and CACHE */
    int64_t limit;       /* FULL and CACHE: of accounts; 0: none */
    int64_t timeout_ns;  /* for fetching one token */
    int64_t interval_ns; /* FULL: between two comparisons with other servers */
    int64_t ttl_ns;      /* CACHE: 0: tokens stay */
    bool allows_delete;  /* FULL */
    bool deletes_hard;   /* FULL */
};

struct operator_trust {
    /* An object: each key that may sign accounts, and whether its operator is strict. */
    json_t *keys;
    /* An object: the key of each account in resolver_preload, and its token. The token is well signed, and is for that
     * key. It may still be invalid, expired or foreign. */
    json_t *preload;
    json_t *pinned_accounts;      /* an object with their keys; empty: all accounts */
    const char *name;             /* of the first operator, for display; "" with trusted_keys */
    const char *key;              /* the public key of that operator; "" with trusted_keys */
    const char *default_sentinel; /* the user token of clients that send none; or NULL */
    struct resolver_options resolver;
};

/* auth->of_authority. Either member may be NULL. */
struct operator_rules {
    struct operator_trust *trust;
    struct callout_rules *callout; /* authorization.auth_callout */
};

static inline struct operator_trust *trust_of(const struct auth *auth)
{
    return auth->authority == NULL ? NULL : ((struct operator_rules *)auth->of_authority)->trust;
}

static inline struct callout_rules *callout_of(const struct auth *auth)
{
    return auth->authority == NULL ? NULL : ((struct operator_rules *)auth->of_authority)->callout;
}

/* read() and free() of struct authority. */
void operator_read(struct auth_reading *r, const struct auth_sources *sources);
void operator_free(void *of_authority);

/* Whether <issuer> may sign accounts, and requests to delete them. */
static inline bool operator_trusts(const struct operator_trust *trust, const char *issuer)
{
    return json_object_get(trust->keys, issuer) != NULL;
}

/* Whether users of the account with this key may log in: resolver_pinned_accounts. Ask before fetching its token. */
static inline bool operator_admits_account(const struct auth *auth, const char *key)
{
    const json_t *pinned = trust_of(auth)->pinned_accounts;

    return json_object_size(pinned) == 0 || json_object_get(pinned, key) != NULL ||
           auth_is_system_account(auth, key);
}

/* Gives <account> the last_value, work_queues, queue_groups and tenants of the configuration's top level, unless it
 * is the system account. It then points into <auth>: call this again after a reload, and do not free these four. */
void operator_share_rules(const struct auth *auth, struct auth_account *account);

/* Returns the name of an option that differs between two configurations and needs a restart, or NULL. */
const char *operator_find_change(const struct auth *a, const struct auth *b);

#endif
