/* leaf_login: gives a leaf node the account and the permissions of its user.
 *
 * login/login.h checks the credentials. Leaf nodes log in as the users in leafnodes.authorization. If there are none,
 * they log in as the users of clients. A leaf node learns its permissions at login, so it must connect again when a
 * reload changes them.
 *
 * Threads   the home shard's. */
#ifndef NATTER_NODE_BROKER_SESSION_LEAF_LOGIN_H
#define NATTER_NODE_BROKER_SESSION_LEAF_LOGIN_H

#include "lib/nats/status.h"

#include <stdbool.h>

struct leaf;

/* The name of the account that the leaf node is connected with. */
const char *leaf_login_account(const struct leaf *leaf);

/* Sets what the leaf node accepts and sends: the permissions of its user, and what it denies itself in CONNECT. False
 * when out of memory. */
bool leaf_login_set_permissions(struct leaf *leaf);

/* Counts a leaf node that has entered its account towards the limits of connections. Close its earlier connections
 * first: they may be dead, and must not keep it out. Call leaf_login_leave() when it closes, also after an error.
 *   STATUS_TOO_MANY_CONNECTIONS  max_connections or max_connections_per_ip
 *   STATUS_ADDRESS_BLOCKED       max_failed_logins_per_ip
 *   STATUS_NODE_FULL             see login_has_memory()
 *   STATUS_ACCOUNT_FULL          see account_has_too_many_leafs()
 *   STATUS_NO_SUBSCRIPTIONS_LEFT  see login_check_subscription_limit() */
enum status leaf_login_enter(struct leaf *leaf);
void leaf_login_leave(struct leaf *leaf);

/* Whether the node has an operator, and the connection's account has no valid token. The connection is either in its
 * account, or is an open one to a hub. */
bool leaf_login_lacks_account(const struct leaf *leaf);

/* Call it after a reload, also for hubs and closing connections. Errors are those of login_find_again().
 * STATUS_ACCOUNT_CHANGED also says that the user has other permissions. With an operator, a hub can get
 * STATUS_ACCOUNT_EXPIRED, and a leaf node above the limit of its account gets STATUS_ACCOUNT_FULL. */
enum status leaf_login_options_changed(struct leaf *leaf);

/* Frees its CONNECT. */
void leaf_login_forget_connect(struct leaf *leaf);

#endif
