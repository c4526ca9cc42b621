/* callout: asks a service whether a client or leaf node may log in (auth callout, see docs/guides/auth-callout.md).
 *
 *     queued --> signed, on the thread --> published --> the answer is read, on the thread --> login_answer()
 *
 * Only a window of requests is on its way to a service, so that it can answer each in time. The window grows while
 * answers take less than half of the timeout, and shrinks when they take longer. A request leaves the window after
 * that time, so a service that ignores wrong passwords holds up other logins only briefly. Networks take turns in the
 * queue. A queued login is refused when the service has answered nothing for the timeout.
 *
 * Ownership  The shard has a queue, a window and a subscription for each account with a service, while logins wait.
 * Threads    The peer's shard.
 * Limits     For each shard and service: CALLOUT_QUEUE_MAX logins wait, each for at most CALLOUT_TIMEOUTS_MAX timeouts.
 *            Beyond that, the network with the most has one refused. */
#ifndef NATTER_NODE_BROKER_OPERATOR_CALLOUT_H
#define NATTER_NODE_BROKER_OPERATOR_CALLOUT_H

#include "node/broker/login/login.h"

#define CALLOUT_WINDOW_MIN 8
#define CALLOUT_WINDOW_FIRST 16
#define CALLOUT_WINDOW_MAX 1024
#define CALLOUT_QUEUE_MAX 20000
#define CALLOUT_TIMEOUTS_MAX 60

/* Lets the peer wait (login_wait()), and asks the service in <account> about its CONNECT. <shown> is no_auth_user, or
 * the user of the peer's token in operator mode, or NULL. STATUS_VERIFIER_FULL: out of memory, and nothing changes. */
enum status callout_begin(struct peer *p, const char *account, const struct user *shown);

#endif
