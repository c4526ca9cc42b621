/* client_session: what each protocol operation of a client does.
 *
 *     bytes --turn_input()--> parser --> CONNECT, SUB, UNSUB, PUB, PING ... --> the client's outbox
 *
 * docs/reference/protocol.md has the rules and the texts of errors. PUB continues in delivery/delivery.h.
 *
 * client_session_input() is the entry point. A message then takes one of two paths, with the same rules:
 *
 * - on_publish() is the fast path for a plain PUB or HPUB, and is inlined into the parser's loop. Unless the client
 *   has CHECKS_NEEDED or is_special_message() is true, it checks permissions only when a batch begins.
 * - client_session_publish() handles the rest: other protocols, traces, the protocol log, and the clients for which
 *   needs_slow_path() is true.
 *
 * publish_checks.h has the rules for messages, and subscribe.h handles SUB and UNSUB. store_requests.h handles the
 * subjects that ask for stored messages or hold a presence value.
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

/* Refuses a new client that is above a limit of connections. A NATS client is closed at once. Two kinds of client stay
 * for a moment, because the form of the refusal depends on what they send first:
 *
 * - A client of the WebSocket port may turn out to speak HTTP, and then needs an HTTP response. The caller's handshake
 *   limits the time, and must close the client if it is no HTTP client.
 * - A client of a protocol with <logs_in_first>, such as MQTT, stays until it logs in or times out.
 *
 * These clients count towards CLIENTS_TURNED_AWAY_MAX in place of max_connections. */
void client_session_turn_away(struct client *c, enum status why);

/* A proxy has named the client's address. Turns the client away if that <network> is over its limits. */
void client_session_enter_address(struct client *c, uint64_t network);

/* --- for the sessions of other protocols --- */

/* Call it before operations are processed. False if the client is not admitted, or has to wait. */
bool client_session_begin_input(struct client *c);

/* Call it afterwards, whatever the first function has returned. */
void client_session_end_input(struct client *c);

/* Lets the client wait, since its step is over: until others have had their turn, and the limits of an end user allow
 * more. Does nothing if it is closing or waiting. */
void client_session_yield(struct client *c);

/* Applies all rules to a message whose size is allowed, and publishes it: see client_publish(). <input_block> is the
 * block that contains its tail, or NULL. */
struct published client_session_publish(struct client *c, struct event *e,
                                        struct block *input_block, unsigned flags);

/* Checks a message, and delivers it as a batch of its own, as a message with a trace or with <flags> must be. It does
 * not count the message, and does not wait for a rate limit. */
struct verdict client_session_publish_singly(struct client *c, struct event *e,
                                             struct block *input_block, unsigned flags);

/* The functions of a NATS client. Other protocols replace some of them in a copy. */
extern const struct peer_kind client_kind;

#endif
