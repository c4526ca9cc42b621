/* redis_login: AUTH and HELLO, and the login of a Redis client that sends neither.
 *
 * The credentials go to the client's CONNECT options, and login/login.h checks them. If that takes long, the client is
 * suspended, and the same command runs a second time to read the result. The password of the user "default" may also
 * be a token.
 *
 * Threads    The client's shard.
 * Limits     The third wrong password closes the connection. Name and password together have max_control_line bytes
 *            at most. */
#ifndef NATTER_NODE_BROKER_REDIS_REDIS_LOGIN_H
#define NATTER_NODE_BROKER_REDIS_REDIS_LOGIN_H

#include "node/broker/redis/redis_client.h"

redis_handler redis_auth, redis_hello;

/* Call it before any other command of a client that is not logged in. It keeps the user that it has without
 * credentials, or logs in by its certificate. It may still not be admitted. Returns false as a redis_handler does. */
bool redis_login_by_default(struct redis_client *r);

/* The send_error() of its peer_kind. */
void redis_send_error(struct peer *p, enum status st);

#endif
