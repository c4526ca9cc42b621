/* protocol_session: the session of a client whose protocol is a module, such as MQTT, Redis or HTTP.
 *
 * Three files implement api/protocol.h:
 *
 * - protocol_session.c has the callbacks of the peer, which call the module's struct protocol. make_kinds() puts them
 *   into a copy of the callbacks of a NATS client.
 * - protocol_calls.c has the client_*() functions, which the module calls.
 * - protocol_unsupported.c reports the features that clients ask for and natter lacks.
 *
 * A client of a module is an ordinary struct client, followed in memory by the module's state.
 *
 * Threads    The client's shard. */
#ifndef NATTER_NODE_BROKER_SESSION_PROTOCOL_SESSION_H
#define NATTER_NODE_BROKER_SESSION_PROTOCOL_SESSION_H

#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"

/* Begins a client of any port: like client_session_begin(), with the protocol of setup->port_kind. Ignores
 * setup->kind. */
struct client *protocol_begin_client(const struct peer_setup *setup);

/* --- for the three files --- */

static inline const struct protocol *protocol_of(const struct client *c)
{
    return &client_protocols[c->port_kind];
}

/* Tells the module if the client should move to another node. */
void protocol_info_changed(struct peer *p);

/* Delivers the batch, which may point into the block of copies, and releases that block. */
void protocol_end_copies(struct shard *shard);

/* Warns once for each account about a subscription to all subjects, such as "#" in MQTT. It also receives every
 * request, so requesters time out where they would have got No Responders. Users of other protocols do not expect
 * that. */
void protocol_warn_of_all_subjects(struct client *c, struct bytes pattern);

#endif
