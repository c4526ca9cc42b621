/* subscribe: the operations SUB and UNSUB, and the rules that a subscription of any protocol must pass.
 *
 * client/client_subscriptions.c keeps the subscriptions.
 *
 * Threads   the client's shard. */
#ifndef NATTER_NODE_BROKER_SESSION_SUBSCRIBE_H
#define NATTER_NODE_BROKER_SESSION_SUBSCRIBE_H

#include "node/broker/client/client.h"

/* Whether a client with <count> subscriptions may add this one. <queue> may be empty. <is_own_inbox> is as in struct
 * subscribing. The first error counts:
 *   STATUS_DENIED, STATUS_LINE_TOO_LONG (above max_sub_tokens), STATUS_TOO_MANY_SUBSCRIPTIONS */
enum status subscribe_check(const struct client *c, struct bytes pattern, struct bytes queue,
                            uint32_t count, bool is_own_inbox);

/* Handle a NATS client's SUB or UNSUB. They send +OK or a permissions violation. The caller reports the errors that
 * they return. */
enum status subscribe_on_sub(struct client *c, const struct event *e);
enum status subscribe_on_unsub(struct client *c, const struct event *e);

#endif
