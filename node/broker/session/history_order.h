/* history_order: keeps the history messages of a client in order with its other messages.
 *
 * Resumable subscribers get history messages from the home shard, and all others from the publisher's shard. So when a
 * client on another shard switches from one kind to the other, it first waits until its earlier messages are delivered.
 * That would slow down a busy publisher, so such clients move to the home shard, where nothing has to wait.
 *
 * A message that a weighted mapping or a service import may put into a history counts as both kinds, so the client
 * waits before and after it. A will waits for all earlier messages: see client_await_order() in api/history.h.
 *
 * Threads    The client's shard. */
#ifndef NATTER_NODE_BROKER_SESSION_HISTORY_ORDER_H
#define NATTER_NODE_BROKER_SESSION_HISTORY_ORDER_H

#include "node/broker/client/client.h"
#include "node/broker/shard/shard.h"

/* Whether each message of the client needs history_order_allows(). */
static inline bool history_order_applies(const struct client *c)
{
    return c->peer.shard->index != SHARD_HOME && account_reaches_history(c->account);
}

/* Whether the client may publish <e> now. If not, the client waits, and must then offer the same message again. */
bool history_order_allows(struct client *c, const struct event *e);

#endif
