/* client_auth: gives a client the account and the permissions of its user.
 *
 * login/login.h checks the credentials. A client differs from other connections in three ways. It has the user for
 * connections without credentials even before CONNECT. It can send CONNECT again. And it stays connected when a reload
 * changes its permissions: it only loses the subscriptions that are no longer allowed.
 *
 * All three cases end in apply_user(). The session calls client_auth_begin() for a new client, and
 * client_auth_options_changed() after a reload. After a CONNECT, login.c calls accept_client() through
 * client_login_rules.
 *
 * Threads    The client's shard. */
#ifndef NATTER_NODE_BROKER_CLIENT_CLIENT_AUTH_H
#define NATTER_NODE_BROKER_CLIENT_CLIENT_AUTH_H

#include "node/broker/login/login.h"

extern const struct login_rules client_login_rules;

/* Call this for a new client, before its INFO.
 *   STATUS_OUT_OF_MEMORY  or no random numbers
 *   STATUS_ACCOUNT_FULL   no authentication is required, and the account is full */
enum status client_auth_begin(struct client *c);

/* Returns the value of auth_required in INFO. It is false without authentication, and if no_auth_user applies to the
 * client. If only the system account has users, credentials are optional, but the value is true: some client libraries
 * would not send their credentials otherwise. */
bool client_auth_asks_for_credentials(struct client *c);

/* For a protocol that has only a user name and a password: stores them as if they had come in CONNECT. Each is missing
 * if its <data> is NULL. With <may_be_token>, the password is also tried as a token. Call it only if
 * login_is_required().
 *   STATUS_NOT_AUTHORIZED   they contain a NUL, or are longer together than a CONNECT may be
 *   STATUS_OUT_OF_MEMORY */
enum status client_auth_set_credentials(struct client *c, struct bytes user, struct bytes password,
                                        bool may_be_token);

/* Call this after a reload, also for a closing client. A client that is closing afterwards may still have its old user,
 * so free that client before the old configuration, as runtime/reload.c does. */
void client_auth_options_changed(struct client *c);

struct login_request;

/* Stores the credentials of an HTTP request on the WebSocket port in the same way. A foreign page
 * loses the default user, and must log in. The only error is STATUS_OUT_OF_MEMORY. */
enum status client_auth_take_request(struct client *c, const struct login_request *login);

#endif
