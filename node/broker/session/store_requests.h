/* store_requests: a NATS client's requests for stored messages and presence.
 *
 * Three kinds of subjects are commands for the store (api/history.h), so that any NATS library can use them:
 *
 *   SUB $SYS.READ.LAST.10.chat.*   subscribes to chat.*, and first delivers the last 10 history messages
 *   SUB $SYS.CATCH_UP[.id]         makes the whole client a reader, which starts at its next PING
 *   PUB $SYS.HOLD.SET.online.ann   publishes the presence value online.ann, and lets the client hold it
 *
 * Threads   the client's shard. */
#ifndef NATTER_NODE_BROKER_SESSION_STORE_REQUESTS_H
#define NATTER_NODE_BROKER_SESSION_STORE_REQUESTS_H

#include "node/broker/client/client.h"

/* Handles and answers a SUB to $SYS.READ or $SYS.CATCH_UP, and sets *result to STATUS_OK or STATUS_OUT_OF_MEMORY.
 * Returns false, and does nothing, for any other subscription. */
bool store_requests_take_subscribe(struct client *c, const struct event *e, enum status *result);

/* Handles and answers a message to $SYS.HOLD.SET, RENEW or END. Returns false, and does nothing, if the message has
 * another subject or a reply subject, or comes from a client of another protocol. */
bool store_requests_take_publish(struct client *c, struct event e);

#endif
