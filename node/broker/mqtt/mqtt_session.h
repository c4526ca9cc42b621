/* mqtt_session: reads the packets of an MQTT client, checks their order and size, and passes them on.
 *
 * A client with a keep-alive is stale after one and a half times that of silence. Its own packets move its timer, so
 * the timer of a working client never fires. docs/reference/mqtt.md has the rules.
 *
 * Threads    The client's shard. */
#ifndef NATTER_NODE_BROKER_MQTT_MQTT_SESSION_H
#define NATTER_NODE_BROKER_MQTT_MQTT_SESSION_H

#include "node/broker/shard/peer.h"

/* Like client_session_begin(), for an MQTT client. Ignores setup->kind. */
struct client *mqtt_session_begin(const struct peer_setup *setup);

/* Whether a packet that could be a PUBLISH follows the CONNECT that begins <kept>, the input of a client that waits for
 * its login. */
bool mqtt_session_has_sent_more(struct bytes kept);

#endif
