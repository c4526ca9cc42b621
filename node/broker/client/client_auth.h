/* client_auth: authenticates clients.
 *
 * If the node requires authentication, it accepts only CONNECT from a new client, and closes the connection
 * after a timeout. It checks the credentials against the configuration (node/auth). bcrypt hashes take long,
 * so the shard's password_verifier checks them on another thread. Meanwhile the client's input waits.
 * After a reload it checks every client again.
 *
 *     connected --CONNECT--> valid ------------------------> admitted --reload--> admitted, or closed
 *         |                  needs hash check --result--> admitted, or closed
 *         +-- timeout --> closed
 *
 * Threads    The client's shard. */
#ifndef NATTER_NODE_BROKER_CLIENT_CLIENT_AUTH_H
#define NATTER_NODE_BROKER_CLIENT_CLIENT_AUTH_H

#include "lib/base/bytes.h"
#include "lib/nats/status.h"

#include <stdbool.h>
#include <stdint.h>

struct client;
struct shard;

/* Call this for a new client, before its INFO.
 *   STATUS_OUT_OF_MEMORY  or no random numbers
 *   STATUS_ACCOUNT_FULL   no authentication is required, and the account is full */
enum status client_auth_begin(struct client *c);

/* Call this after the TLS or WebSocket handshake. It starts the authentication timeout, if there is one. */
void client_auth_await_connect(struct client *c);

/* The value of auth_required in INFO: credentials are required, or optional but useful. False if
 * the configuration names a user for clients without credentials, since some client libraries send
 * theirs only if it is true. */
bool client_auth_asks_for_credentials(const struct client *c);

/* Stores the client's certificate (DER), which the TLS library has verified. Call it before CONNECT is read. */
void client_auth_show_certificate(struct client *c, struct bytes der);

/* Checks the credentials in CONNECT. If it returns STATUS_OK and the peer is suspended, the result
 * will follow by client_auth_verified().
 *   STATUS_NOT_AUTHORIZED
 *   STATUS_TOO_MANY_CONNECTIONS  its address has too many failed logins: see address_limits.h
 *   STATUS_VERIFIER_FULL   too many password checks are running
 *   STATUS_OUT_OF_MEMORY */
enum status client_auth_connect(struct client *c);

/* Logs and counts the failure, and returns STATUS_NOT_AUTHORIZED. */
enum status client_auth_refuse(struct client *c);

/* Reports the result of a password check for client <cid>: STATUS_OK, STATUS_NOT_AUTHORIZED, or
 * STATUS_VERIFIER_FULL if it was not completed. Ignored if the client has disconnected. */
void client_auth_verified(struct shard *shard, uint64_t cid, enum status verdict);

/* Call this after a reload, also for a closing client. Afterwards the old configuration may be freed. */
void client_auth_options_changed(struct client *c);

/* Call this before the client is freed. It cancels a running password check. */
void client_auth_end(struct client *c);

#endif
