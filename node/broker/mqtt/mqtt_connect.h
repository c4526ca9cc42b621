/* mqtt_connect: CONNECT of an MQTT client, its login, and CONNACK.
 *
 * The password also serves as a token. The node never has a session for the client.
 *
 * Threads    The client's shard. */
#ifndef NATTER_NODE_BROKER_MQTT_MQTT_CONNECT_H
#define NATTER_NODE_BROKER_MQTT_MQTT_CONNECT_H

#include "node/broker/mqtt/mqtt_client.h"

/* Handles the first CONNECT. False if the client is suspended for its login: pass the packet again when it resumes. */
bool mqtt_connect(struct mqtt_client *m, const struct mqtt_packet *packet);

/* The send_error() of struct peer_kind: CONNACK for a refused client, and DISCONNECT in MQTT 5. */
void mqtt_send_error(struct peer *p, enum status st);

#endif
