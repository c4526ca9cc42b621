/* value_exchange: sends last values to the other side of a route or a leaf connection, and takes those of that side.
 *
 * Both directions are independent, and so are the accounts. docs/internals/cluster-protocol.md explains the lines:
 *
 *     receiver                             sender
 *     fence, ASK  ---------------------->  (NONE: it keeps no values)
 *                 <----------------------  two fences, OFFER; again when it has lost messages or taken values
 *     fence, WANT digests patterns ----->
 *                 <----------------------  LVAL for each value whose digest differs, END
 *
 * A *fence* ends when all other shards, nodes and hubs have answered. Then no earlier message is on its way from them.
 * The offer covers the values that the sender had before its last fence, so these do not overtake live messages. Later
 * messages arrive live. A value that wins goes to the existing subscriptions, and is offered on the other links.
 *
 * From ASK on, the sender also announces which subjects are held (account/presence.h): HOLD, FREE and RESET.
 *
 * Owns      an exchange for each link that knows these lines, and each of its accounts that has had last_value.
 * Threads   the home shard's.
 * Limits    Values are rendered when the outbox has room, so they are never dropped. Offers on one link are 100 ms
 *           apart. When out of memory, it closes the link.
 * Cost      nothing without the option. */
#ifndef NATTER_NODE_BROKER_SESSION_VALUE_EXCHANGE_H
#define NATTER_NODE_BROKER_SESSION_VALUE_EXCHANGE_H

#include "lib/nats/route_parser.h"
#include "node/broker/link/link.h"
#include "node/broker/shard/value_exchanges.h"

/* Call it when a link to a node, leaf node or hub is registered. Set link->values.has_versions before.
 * <server_id> identifies the other side; on a leaf connection, the name of its cluster does. */
void value_exchange_open(struct link *link, const char *server_id);

/* Call these when any link begins to close, and when it is freed. */
void value_exchange_close(struct link *link);
void value_exchange_fini(struct link *link);

/* Call it after a reload, and when the link has got other permissions. */
void value_exchange_options_changed(struct link *link, bool has_new_permissions);

/* Call it after each write, before route_queue_refill(). It may append values to the outbox. */
void value_exchange_written(struct link *link);

/* Call it when this node has dropped a message from the link because of a rate limit. If the message had a version,
 * the node asks for the account's values when it has dropped none for a second. */
void value_exchange_missed(struct link *link, const struct account *account, struct bytes subject);

/* A presence_changed_fn, whose argument is the home shard. */
void value_exchange_holds_changed(void *home, struct account *account, bool lacks_values);

/* For struct peer_kind. A leaf connection takes part only while it is on the home shard. It may leave that shard if its
 * account has never had last values since the login. */
void value_exchange_moved(struct peer *p, struct shard *from);

/* Call it for each PONG. */
void value_exchange_pong(struct link *link);

/* Handles LVER, LVSYNC and LVAL of a registered link. Ignores unknown requests, values that this node has not asked
 * for, and values that the other side could not publish.
 *   STATUS_BAD_ARGUMENTS
 *   STATUS_PROTOCOL_ORDER  a line about an offer comes twice, or too early
 *   STATUS_OUT_OF_MEMORY */
enum status value_exchange_handle(struct link *link, const struct route_event *e);

/* Ends the exchanges of an account that has no rules and no leaf connections, and is about to be freed. False, without
 * a change, if one of them has something left to do. */
bool value_exchange_forget(struct value_exchanges *all, const struct account *account);

/* Whether no exchange of the link has anything left to do. */
bool value_exchange_is_at_rest(const struct link *link);

#endif
