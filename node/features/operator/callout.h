/* callout: asks a service whether a client or leaf node may log in (auth callout, see docs/guides/auth-callout.md).
 *
 *     signed, on the thread --> published --> the answer is read, on the thread --> login_answer()
 *
 * A login waits for the timeout, and longer while the service still answers earlier requests. Without an answer, it
 * ends with STATUS_NOT_JUDGED.
 *
 * Ownership  The shard has a subscription for each account with a service, while logins wait.
 * Threads    The peer's shard.
 * Limits     CALLOUT_LOGINS_MAX for each shard and service. */
#ifndef NATTER_NODE_FEATURES_OPERATOR_CALLOUT_H
#define NATTER_NODE_FEATURES_OPERATOR_CALLOUT_H

#include "node/features/operator/operator_state.h"

#define CALLOUT_LOGINS_MAX 20000

/* Lets the peer wait (login_wait()), and asks the service in <account> about its CONNECT. <shown> is no_auth_user, or
 * the user of the peer's token in operator mode, or NULL. STATUS_NOT_JUDGED: no room, and nothing changes. */
enum status callout_begin(struct peer *p, const char *account, const struct user *shown);

/* Call the first after the shards have stopped, and the second after all peers are freed. */
void callout_stop(struct operator_state *state);
void callout_fini(struct operator_state *state);

#endif
