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
#include "node/broker/operator/callout.h"
#include "node/broker/shard/lost.h"

/* Creates a client on setup->shard, with INFO in its outbox and its timers set. setup->kind is NULL for the
 * protocol of NATS. A kind without info_changed() gets no INFO. NULL when out of memory. */
struct client *client_session_begin(const struct peer_setup *setup);

#define CLIENTS_TURNED_AWAY_MAX 256 /* in the whole node */

/* Closes a new client that is above a limit of connections. A client that may speak HTTP needs an answer to its
 * request, so it stays until its CONNECT, and counts towards no limit meanwhile. The caller's handshake limits that
 * time, and must close the client if it is no HTTP client. */
void client_session_turn_away(struct client *c, enum status why);

/* --- for the sessions of other protocols --- */

/* Call it before operations are processed. False if the client is not admitted, or has to wait for its account. */
bool client_session_begin_input(struct client *c);

/* Call it afterwards, whatever the first function has returned. */
void client_session_end_input(struct client *c);

/* Lets the client wait, since its step is over: until its account is no longer throttled, at least until others have
 * had their turn. Does nothing if it is closing or suspended. */
void client_session_yield(struct client *c);

/* Checks and publishes a message without a reply subject, in the current batch if it can. The caller applies the limits
 * that delay. Sets *receivers: see plan_receiver_count(). Returns why the message was refused, such as
 * LOSS_PUBLISH_DENIED or LOSS_RATE_LIMIT, or LOSS_NONE. The loss is counted. */
enum loss client_session_publish(struct client *c, struct event *e, struct block *holder,
                                 uint32_t *receivers);

/* The same for a message with the retain flag of MQTT (delivery/storable.h), which is delivered at once. Its tail may
 * be empty. */
enum loss client_session_publish_retained(struct client *c, struct event *e, struct block *holder);

/* Whether a client with <count> subscriptions may add this one. <queue> may be empty. The first error counts:
 *   STATUS_DENIED, STATUS_LINE_TOO_LONG (above max_sub_tokens), STATUS_TOO_MANY_SUBSCRIPTIONS */
enum status client_session_check_subscription(const struct client *c, struct bytes pattern,
                                              struct bytes queue, uint32_t count);

/* See struct peer_kind. */
void client_session_free(struct peer *p);
void client_session_options_changed(struct peer *p);
const char *client_session_name(const struct peer *p);
struct account *client_session_account(const struct peer *p);
bool client_session_is_unauthenticated(const struct peer *p);
size_t client_session_pending_max(const struct peer *p);
size_t client_session_queued_bytes(const struct peer *p, const struct account *account);
bool client_session_has_interest(const struct peer *p);
struct ping_rules client_session_ping_rules(const struct peer *p);

/* The members of struct peer_kind that are the same for all clients. */
#define CLIENT_SESSION_KIND                                                                        \
    .type = PEER_CLIENT, .name = "client", .ask_service = callout_begin,                           \
    .name_of = client_session_name, .account_of = client_session_account,                          \
    .is_unauthenticated = client_session_is_unauthenticated,                                       \
    .pending_max = client_session_pending_max, .has_interest = client_session_has_interest,        \
    .regroup = client_regroup, .refill = client_refill,                                            \
    .queued_bytes = client_session_queued_bytes, .set_silent = silent_member_set,                  \
    .shed = client_shed, .check = client_check

#endif
