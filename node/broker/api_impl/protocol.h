/* protocol: begins the clients of all ports. protocol.c also implements api/protocol.h.
 *
 * Threads    The new client's shard. */
#ifndef NATTER_NODE_BROKER_API_IMPL_PROTOCOL_H
#define NATTER_NODE_BROKER_API_IMPL_PROTOCOL_H

#include "node/broker/shard/peer.h"

/* Like client_session_begin(), with the protocol of setup->port_kind. Ignores setup->kind. */
struct client *protocol_begin_client(const struct peer_setup *setup);

#endif
