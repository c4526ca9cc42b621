/* client_session: what each protocol operation of a client does.
 *
 *     bytes --turn_input()--> parser --> CONNECT, SUB, UNSUB, PUB, PING ... --> the client's outbox
 *
 * docs/reference/protocol.md has the rules and the texts of errors. PUB continues in delivery/delivery.h.
 *
 * Threads   the client's shard. */
#ifndef NATTER_NODE_BROKER_SESSION_CLIENT_SESSION_H
#define NATTER_NODE_BROKER_SESSION_CLIENT_SESSION_H

#include "lib/nats/status.h"

struct client;
struct peer_setup;

/* Creates a client on setup->shard, with INFO in its outbox and its timers set. Ignores setup->kind.
 * NULL when out of memory. */
struct client *client_session_begin(const struct peer_setup *setup);

#define CLIENTS_TURNED_AWAY_MAX 256 /* in the whole node */

/* Closes a new client that is above a limit of connections. A client that may speak HTTP needs an answer to its
 * request, so it stays until its CONNECT, and counts towards no limit meanwhile. The caller's handshake limits that
 * time, and must close the client if it is no HTTP client. */
void client_session_turn_away(struct client *c, enum status why);

#endif
