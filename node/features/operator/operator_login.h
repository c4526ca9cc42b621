/* operator_login: logs in a client or leaf node with the token of a user, in operator mode.
 *
 *     the peer's shard --> the thread for signatures --> the peer's shard --> login_answer()
 *                                                          |   ^
 *                                 the home shard, if the account is not loaded (loaded_accounts.h)
 *
 * The peer waits meanwhile (login_wait()). Its shard judges the token by the claims that the account has at the very
 * end, so a change that happens during the login applies to it.
 *
 * Threads    The peer's shard. */
#ifndef NATTER_NODE_FEATURES_OPERATOR_OPERATOR_LOGIN_H
#define NATTER_NODE_FEATURES_OPERATOR_OPERATOR_LOGIN_H

#include "node/broker/api/login.h"
#include "node/features/operator/claims/user_claims.h"

/* For struct authority. A login uses the token in the peer's CONNECT, or default_sentinel. Without an operator, it goes
 * straight to the callout. */
enum status operator_login_begin(struct peer *p, const struct user *by_default,
                                 const char **reason);
enum status operator_login_renew(struct shard *shard, const struct user *user,
                                 const struct user **current);

/* Describes the peer for user_claims_admit(). */
struct user_admission operator_login_admission(struct peer *p, const struct account_claims *account,
                                               bool is_from_callout);

/* Begins a login with a <token> from a callout service: it needs no signature of the nonce, and causes no
 * further callout. The caller has checked "sub" and the account that the token names. Copies the token, and takes a
 * reference to the peer's <sentinel>. The peer may be waiting already; if this fails, it still waits for the caller's
 * task. STATUS_AUTH_UNAVAILABLE: out of memory. */
enum status operator_login_issued(struct peer *p, const char *token, const struct user *sentinel);

#endif
