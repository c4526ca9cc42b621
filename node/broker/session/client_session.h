/* client_session: what each protocol operation of a client does.
 *
 *     bytes --turn_input()--> parser --> CONNECT, SUB, UNSUB, PUB, PING ... --> the client's outbox
 *
 * docs/reference/protocol.md has the rules and the texts of errors. PUB continues in delivery/delivery.h.
 *
 * Threads   the client's shard. */
#ifndef NATTER_NODE_BROKER_SESSION_CLIENT_SESSION_H
#define NATTER_NODE_BROKER_SESSION_CLIENT_SESSION_H

#include "node/broker/client/client.h"
#include "node/broker/client/silent_member.h"
#include "node/broker/shard/lost.h"

/* Creates a client on setup->shard, with INFO in its outbox and its timers set. setup->kind is NULL for the
 * protocol of NATS. Other protocols get no INFO. NULL when out of memory. */
struct client *client_session_begin(const struct peer_setup *setup);

#define CLIENTS_TURNED_AWAY_MAX 256 /* in the whole node */

/* Closes a new client that is above a limit of connections. A client that may speak HTTP needs an answer to its
 * request, so it stays until its CONNECT, and counts towards no limit meanwhile. The caller's handshake limits that
 * time, and must close the client if it is no HTTP client. Any protocol with <logs_in_first> stays in the same way,
 * until its login times out, because the form of its answer can depend on its first packet. */
void client_session_turn_away(struct client *c, enum status why);

/* --- for the sessions of other protocols --- */

/* Call it before operations are processed. False if the client is not admitted, or has to wait for its account. */
bool client_session_begin_input(struct client *c);

/* Call it afterwards, whatever the first function has returned. */
void client_session_end_input(struct client *c);

/* Lets the client wait, since its step is over: until its account is no longer throttled, at least until others have
 * had their turn. Does nothing if it is closing or waiting. */
void client_session_yield(struct client *c);

/* Applies all rules to a message whose size is allowed, and publishes it: see client_publish(). <input_block> is the
 * block that contains its tail, or NULL. */
struct published client_session_publish(struct client *c, struct event *e,
                                        struct block *input_block, unsigned flags);

/* Whether a client with <count> subscriptions may add this one. <queue> may be empty. The first error counts:
 *   STATUS_DENIED, STATUS_LINE_TOO_LONG (above max_sub_tokens), STATUS_TOO_MANY_SUBSCRIPTIONS */
enum status client_session_check_subscription(const struct client *c, struct bytes pattern,
                                              struct bytes queue, uint32_t count);

/* The functions of a NATS client. Other protocols replace some of them in a copy. */
extern const struct peer_kind client_kind;

#endif
