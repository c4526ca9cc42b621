/* linked_account: an account's claims, together with what other accounts and the configuration give it.
 *
 * An import is active if its exporter is known, has an export for it, and accepts its activation token, should it ask
 * for one. Other imports are left out, and the account works without them.
 *
 * Ownership  Has a reference to the account's claims, and points into the configuration. It keeps nothing of exporters.
 * Threads    Constant once built. Any thread may read. */
#ifndef NATTER_NODE_FEATURES_OPERATOR_CLAIMS_LINKED_ACCOUNT_H
#define NATTER_NODE_FEATURES_OPERATOR_CLAIMS_LINKED_ACCOUNT_H

#include "node/features/operator/claims/account_claims.h"

/* Linking blocks a shard, so its work is limited. An import costs the number of its exporter's exports, times the size
 * of its subject: one for each token, and one for each 64 bytes. Once the sum exceeds this limit, the remaining imports
 * are inactive. */
#define LINKED_ACCOUNT_COMPARISONS_MAX ((size_t)4 << 20)

struct linked_account {
    struct auth_account account; /* for account_configure() */
    struct account_claims *claims;
    int64_t due_s; /* the next time when an activation token begins or ends; INT64_MAX: never */
};

struct linking {
    const struct auth *auth;
    int64_t now_s; /* since 1970 */
    /* Returns the trusted and current claims of an exporter, or NULL. <key> may be any text. */
    const struct account_claims *(*find)(void *arg, const char *key);
    void (*note_inactive)(void *arg, const struct wanted_import *import, const char *reason);
    void *arg;
};

/* Returns false when out of memory. The account is usable even then, but lacks a part of its imports or mappings.
 * An import that cannot be added is only reported as inactive. */
bool linked_account_init(struct linked_account *linked, struct account_claims *claims,
                         const struct linking *with);
/* Accepts a zeroed struct, and leaves one. */
void linked_account_fini(struct linked_account *linked);

/* Whether two versions of an account's claims have the same exports and signing keys. Either may be NULL. */
bool linked_account_has_same_exports(const struct account_claims *a,
                                     const struct account_claims *b);

#endif
