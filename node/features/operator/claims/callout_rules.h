/* callout_rules: the rules for asking a service about logins (auth callout), as in nats-server.
 *
 * They come from authorization.auth_callout, or in operator mode from the claim "authorization" of an account.
 * node/features/operator/callout.h asks the service.
 *
 * Ownership  The rules belong to their struct auth, or to the claims of their account.
 * Threads    Constant once read. Any thread may read. */
#ifndef NATTER_NODE_FEATURES_OPERATOR_CLAIMS_CALLOUT_RULES_H
#define NATTER_NODE_FEATURES_OPERATOR_CLAIMS_CALLOUT_RULES_H

#include "lib/json/read.h"
#include "node/auth/authority.h"

struct callout_rules {
    const char *account; /* of the service */
    const char *issuer;  /* the key that signs the answers; in operator mode <account> */
    const char *xkey;    /* of the service; "": requests are not encrypted */
    json_t *users;       /* auth_users, a list of texts; without any there is no callout */
    json_t *accounts;    /* allowed_accounts, the same; may be NULL */
};

/* Whether one of these two lists has <text>. NULL is in no list. */
bool callout_lists(const json_t *list, const char *text);

/* In operator mode: whether the service may place users in <account>. <rules> may be NULL. */
bool callout_allows_account(const struct callout_rules *rules, const char *account);

/* Whether <user> is among the auth_users. */
static inline bool callout_is_service(const struct callout_rules *rules, const struct user *user)
{
    return callout_lists(rules->users, user->nkey[0] != '\0' ? user->nkey : user->name);
}

/* Whether the service decides about the login of <user> from the configuration. For an unknown user, <user> is NULL,
 * and <name> is the name or nkey that it has sent, or NULL. The auth_users bypass the service. If allowed_accounts is
 * set, so do the configured users of other accounts. As in nats-server, this second exception applies neither to leaf
 * nodes nor to the global account. */
bool callout_decides(const struct auth *auth, const struct user *user, const char *name,
                     enum connection_type type);

/* Whether <user> still needs callout_deny(): it is in the account of the service, but not among the auth_users. <rules>
 * may be NULL. */
bool callout_is_exposed(const struct callout_rules *rules, const struct user *user);

/* Adds entries to the "deny" lists, so that a user can neither read nor forge requests and answers. False when out of
 * memory. */
bool callout_deny(struct permissions *permissions);

/* Reads the claim "authorization" of the account <key>; it may be NULL. Returns NULL, or what is wrong. */
const char *callout_read_claim(struct callout_rules *rules, const json_t *claim, const char *key);

/* Sets the rules for callout_of(), or reports errors. Call it after reading all users and accounts. */
void callout_read(struct auth_reading *r, const struct conf_value *block);

#endif
