/* account_claims: the content of an account's token, in operator mode.
 *
 * The rules are those of the library nats-io/jwt 2.8: absent numbers are 0, and -1 means no limit.
 *
 * A correctly signed token applies even if a part of it is invalid ("unusable"). Refusing the token would keep the
 * previous one in force, although the new one may revoke a user. An unusable part never allows more than intended:
 * - An export, import, signing key or entry of "allow" is left out.
 * - An entry of "deny" denies all publishing, or all subscribing.
 * - A mapping drops its messages.
 * - With unusable revocations, limits or authorization, the account admits nobody.
 *
 * Ownership  Counted references. All strings and JSON values belong to the claims.
 * Threads    Constant once read. Any thread may read them, and take or drop a reference.
 * Limits     ACCOUNT_CLAIMS_ENTRIES_MAX, ACCOUNT_CLAIMS_TOKENS_MAX. Entries beyond them are unusable. */
#ifndef NATTER_NODE_FEATURES_OPERATOR_CLAIMS_ACCOUNT_CLAIMS_H
#define NATTER_NODE_FEATURES_OPERATOR_CLAIMS_ACCOUNT_CLAIMS_H

#include "lib/nats/nkey.h"
#include "node/features/operator/claims/callout_rules.h"
#include "node/features/operator/claims/operator.h"

#include <jansson.h>

/* Exports of an account. The same goes for its imports, and for its mappings. */
#define ACCOUNT_CLAIMS_ENTRIES_MAX 1024

/* The limit for the dot-separated tokens in all subjects of exports, imports and mappings together. It bounds the time
 * for comparing each subject with each other one. */
#define ACCOUNT_CLAIMS_TOKENS_MAX 32768

/* If more activation tokens have "nbf" or "exp", they begin up to a minute late, and end up to a minute early. */
#define ACCOUNT_CLAIMS_EXACT_TIMES_MAX 16

struct claimed_import {
    struct wanted_import wanted;
    /* its activation token */
    char signer[NKEY_TEXT_LEN + 1]; /* "": there is none */
    int64_t issued_s;
    int64_t begins_s;
    int64_t expires_s; /* 0: never */
};

struct account_claims {
    _Atomic unsigned references;
    const char *token;  /* the text, as it was received */
    const char *key;    /* "sub": the account's public key, which is also its name in the node */
    const char *issuer; /* "iss": the caller decides whether it trusts this key */
    const char *name;   /* only for display and templates; may be "" */
    const char *id;     /* "jti"; may be "" */
    int64_t issued_s;   /* "iat"; all three are seconds since 1970, and 0 if absent */
    int64_t expires_s;  /* "exp" */
    int64_t not_before_s;
    bool disallows_bearer;
    bool is_closed; /* it admits nobody: see above */
    char *flaw;     /* why the first unusable part is unusable; NULL: there is none */

    /* Limits, mappings and <uses_jetstream>. It has no <imports>, which depend on other accounts: linked_account.h. */
    struct auth_account account;
    struct callout_rules callout; /* "authorization": see callout_rules_of() */

    /* Members of "nats", or NULL if absent. Their JSON type is right. */
    const json_t *tags;                /* array of strings */
    const json_t *revocations;         /* object */
    const json_t *default_permissions; /* object */

    /* Each may be NULL. Only user_claims.c reads them. */
    json_t *signers;             /* by signing key: true, or [scope, digest of the scope] */
    const struct user *defaults; /* has the default permissions, which all users share */

    struct export *exports;
    size_t export_count;
    struct claimed_import *imports;
    size_t import_count;
    const json_t *nats; /* may be NULL */
    json_t *json;       /* all claims */
};

/* Decodes an account's token, verifies its signature, and validates it. Looks neither at the clock nor at who has
 * signed it. Returns one reference, or NULL and a *reason. Slow: 60 us for the token, and for each activation token
 * in it. */
struct account_claims *account_claims_read(struct bytes token, const char **reason);

struct account_claims *account_claims_ref(struct account_claims *claims); /* returns <claims> */
void account_claims_unref(struct account_claims *claims);                 /* accepts NULL */

/* Returns mappings like <account.mappings>, for the caller to change and free. NULL when out of memory. */
struct mappings *account_claims_copy_mappings(const struct account_claims *claims);

/* Returns the rules of the account with these <claims>, or of the configuration if they are NULL. NULL: no callout. */
static inline const struct callout_rules *callout_rules_of(const struct auth *auth,
                                                           const struct account_claims *claims)
{
    if (claims == NULL)
        return callout_of(auth);
    return json_array_size(claims->callout.users) > 0 ? &claims->callout : NULL;
}

/* Whether the token is valid at this time: "exp" and "nbf". */
static inline bool account_claims_are_current(const struct account_claims *claims, int64_t now_s)
{
    return (claims->expires_s <= 0 || now_s <= claims->expires_s) && now_s >= claims->not_before_s;
}

#endif
