/* callout: asks a service whether a client or leaf node may log in (docs/reference/auth-callout.md).
 *
 *     callout_begin() --> sign_request() --> publish_request() --> the service
 *     login_answer()  <-- admit_answer() <-- read_answer() <-- receive_answer()
 *
 * operator_login.c begins a callout. sign_request() and read_answer() run on the thread for signatures, and both return
 * to the shard through on_callout_back(). Without an answer in time, the login ends with STATUS_AUTH_UNAVAILABLE.
 *
 * Ownership  The shard has a subscription for each account with a service, while logins wait.
 * Threads    The peer's shard.
 * Limits     CALLOUT_LOGINS_MAX for each shard and service. */
#ifndef NATTER_NODE_FEATURES_OPERATOR_CALLOUT_H
#define NATTER_NODE_FEATURES_OPERATOR_CALLOUT_H

#include "node/features/operator/operator_state.h"

#define CALLOUT_LOGINS_MAX 20000

/* Lets the peer wait (login_wait()), and asks the service in <account> about its CONNECT. <shown> is no_auth_user, or
 * the user of the peer's token in operator mode, or NULL. STATUS_AUTH_UNAVAILABLE: no room, and nothing changes. */
enum status callout_begin(struct peer *p, const char *account, const struct user *shown);

/* Call the first after the shards have stopped, and the second after all peers are freed. */
void callout_stop(struct operator_state *state);
void callout_fini(struct operator_state *state);

#endif
