/* mqtt_subscribe: SUBSCRIBE and UNSUBSCRIBE, and the PUBLISH packets that subscribers receive.
 *
 * A filter is one subscription, whose sid is the filter. "foo/#" has a second one, to "foo", with the sid "foo/##".
 * "$share/<group>/<filter>" is a member of a queue group. docs/reference/mqtt.md has the rules.
 *
 * Ownership  The client owns the state of an unfinished packet: one byte for each filter.
 * Threads    The client's shard.
 * Limits     A packet with many filters takes several steps (shard/step.h). It stays in the input meanwhile. */
#ifndef NATTER_NODE_BROKER_MQTT_MQTT_SUBSCRIBE_H
#define NATTER_NODE_BROKER_MQTT_MQTT_SUBSCRIBE_H

#include "lib/mqtt/mqtt_packets.h"
#include "node/broker/mqtt/mqtt_client.h"

extern const struct message_format mqtt_message_format;

/* Handles a SUBSCRIBE or UNSUBSCRIBE, and answers it. No batch may be pending. May close the client. Returns false if
 * it has suspended the client: call it again with the same packet when the client is resumed. */
bool mqtt_subscribe(struct mqtt_client *m, const struct mqtt_packet *packet);

/* Frees the state of an unfinished packet, if there is one. */
void mqtt_subscribe_end(struct mqtt_client *m);

#endif
