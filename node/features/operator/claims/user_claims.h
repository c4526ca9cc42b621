/* user_claims: makes a user from a user token, in operator mode or from the answer of an auth callout.
 *
 *     user_claims_read()  -->  find nats_jwt_account(&claims.jwt)  -->  user_claims_admit()  -->  user_claims_fini()
 *     user_claims_judge(), when the account's token or the configuration has changed
 *
 * The rules are those of nats-server 2.15 and the library nats-io/jwt 2.8. All reasons are constant texts for the log.
 *
 * Ownership  A user keeps neither its token nor the claims of its account.
 * Threads    Any.
 * Limits     PERMISSION_ENTRIES_MAX in each list, and USER_RIGHTS_BYTES_MAX, also after templates are expanded. */
#ifndef NATTER_NODE_FEATURES_OPERATOR_CLAIMS_USER_CLAIMS_H
#define NATTER_NODE_FEATURES_OPERATOR_CLAIMS_USER_CLAIMS_H

#include "lib/nats/request_info.h"
#include "node/features/operator/claims/account_claims.h"
#include "node/features/operator/claims/nats_jwt.h"

struct user_claims {
    struct nats_jwt jwt;
    /* The client has signed the nonce. An auth callout sets it for the token in its answer. */
    bool has_proof;
};

/* Decodes <token>, and checks its signature and that of the nonce, which takes about 0.15 ms. <nonce> and <signature>
 * may be NULL: only the account can tell whether a token needs them. Returns NULL, or the reason for refusing it. Call
 * user_claims_fini() in any case. */
const char *user_claims_read(struct user_claims *claims, const char *token, const char *nonce,
                             const char *signature);

static inline void user_claims_fini(struct user_claims *claims)
{
    nats_jwt_fini(&claims->jwt);
}

struct user_admission {
    const struct auth *auth;
    /* NULL only for an auth callout without an operator, whose caller has checked the issuer and "aud". Then "aud" is
     * the user's account, and the token's limits of subscriptions and payload do not apply. */
    const struct account_claims *account;
    enum connection_type type;
    const char *ip;   /* of the peer */
    uint64_t wall_ns; /* since 1970 */
    /* A callout has issued the token. Absent limits then mean none, and the user has a name: that of the token, or else
     * <login_name>, which may be NULL. */
    bool is_from_callout;
    const char *login_name;
    /* In operator mode, the user with which the peer has reached that callout. The new user takes a reference. */
    const struct user *sentinel;
};

/* Whether the token is valid at <wall_ns>. If not, sets *refusal. */
bool user_claims_check_time(const struct user_claims *claims, uint64_t wall_ns,
                            struct login_refusal *refusal);

/* Makes all other checks of a login, except for the account's limit of connections: the times of both tokens, pinned
 * accounts, who has signed them, scope, bearer or proof, connection type, revocation, "src" and "times". It checks no
 * signature, but reads a file if the user has "times_location".
 *
 * Returns a user of AUTH_EXTERNAL with one reference, or NULL and a *refusal. Its <nkey> is "sub", and its <name> is
 * empty without a callout. The caller may change the user until it shares it. */
struct user *user_claims_admit(const struct user_claims *claims, const struct user_admission *at,
                               struct login_refusal *refusal);

/* Judges a user from user_claims_admit() by the current <auth> and <account>. With STATUS_OK, *current gets a
 * reference for the caller: to <user> itself, or to a copy with other default permissions or settings. Otherwise it is
 * NULL, and the status is that of nats-server:
 *   STATUS_AUTH_REVOKED, STATUS_ACCOUNT_EXPIRED
 *   STATUS_NOT_AUTHORIZED   bearer tokens are forbidden, or the account is not pinned
 *   STATUS_ACCOUNT_CHANGED  its signing key is gone or has another scope, or memory is out */
enum status user_claims_judge(const struct user *user, const struct auth *auth,
                              const struct account_claims *account, uint64_t wall_ns,
                              const struct user **current);

/* Returns the <sentinel> of the admission of <user>, or NULL. It lives as long as the user. */
const struct user *user_claims_sentinel_of(const struct user *user);

/* Whether <key> is the key of <account>, or one of its signing keys. For activations and answers of a callout. */
bool user_claims_is_signer(const struct account_claims *account, const char *key);

/* Whether <key> is a signing key of <account> that may only issue users with the permissions of its template. */
bool user_claims_is_scoped(const struct account_claims *account, const char *key);

/* For account_claims_read(): validates "signing_keys" and <default_permissions>, and sets <signers> and <defaults>.
 * Returns false when out of memory. Sets *flaw if a part is unusable. */
bool user_claims_read_account(struct account_claims *account, const char **flaw);

#endif
