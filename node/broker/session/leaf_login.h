/* leaf_login: checks the credentials of leaf nodes.
 *
 * Leaf nodes log in as the users in leafnodes.authorization. If there are none, they log in as the users of clients. As
 * with clients (client_auth.h), bcrypt hashes are checked on another thread while the input waits, and an address with
 * too many failed logins has to wait.
 *
 * Threads   the home shard's. */
#ifndef NATTER_NODE_BROKER_SESSION_LEAF_LOGIN_H
#define NATTER_NODE_BROKER_SESSION_LEAF_LOGIN_H

#include "lib/nats/status.h"

#include <stdbool.h>

struct leaf;

/* Checks the credentials in leaf->connect, and sets leaf->auth and leaf->user. If the peer is suspended afterwards, the
 * result will follow by leaf_session_verified().
 *   STATUS_NOT_AUTHORIZED
 *   STATUS_TOO_MANY_CONNECTIONS  its address has too many failed logins
 *   STATUS_VERIFIER_FULL         too many password checks are running */
enum status leaf_login_check(struct leaf *leaf);

/* Applies the result of a password check. Returns as leaf_login_check(). */
enum status leaf_login_verified(struct leaf *leaf, enum status verdict);

/* The name of the account that the leaf node is connected with. */
const char *leaf_login_account(const struct leaf *leaf);

/* Sets what the leaf node accepts and sends: the permissions of its user, and what it denies itself in CONNECT. False
 * when out of memory. */
bool leaf_login_set_permissions(struct leaf *leaf);

/* Call it after a reload. STATUS_ACCOUNT_CHANGED: the user has other permissions or another account, so the leaf node
 * must connect again. */
enum status leaf_login_options_changed(struct leaf *leaf);

/* Call it before the leaf is freed. */
void leaf_login_end(struct leaf *leaf);

#endif
