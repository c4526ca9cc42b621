/* history_order: keeps the history messages of a client in order with its other messages.
 *
 * Resumable subscribers get history messages from the home shard, and all others from the publisher's shard. So when a
 * client on another shard switches from one kind to the other, it first waits until its earlier messages are delivered.
 * That would slow down a busy publisher, so such clients move to the home shard, where nothing has to wait.
 *
 * Threads    The client's shard.
 * Limits     The subject counts after mappings, but a weighted one may choose another for the message itself. Service
 *            imports do not count, and a will cannot wait. */
#ifndef NATTER_NODE_BROKER_SESSION_HISTORY_ORDER_H
#define NATTER_NODE_BROKER_SESSION_HISTORY_ORDER_H

#include "node/broker/client/client.h"
#include "node/broker/shard/shard.h"

/* Whether each message of the client needs history_order_allows(). */
static inline bool history_order_applies(const struct client *c)
{
    return c->peer.shard->index != SHARD_HOME && atomic_load(&c->account->history_rules) != NULL;
}

/* Whether the client may publish <e> now. If not, the client waits, and must then offer the same message again. */
bool history_order_allows(struct client *c, const struct event *e);

#endif
