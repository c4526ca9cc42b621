/* mqtt_publish: PUBLISH of an MQTT client, its acknowledgements, and its will.
 *
 * A batch needs each message as a NATS client would have sent it (output/batch.h). So the messages of one input are
 * copied into a block of the pool, each as "<subject> <size>CRLF<payload>CRLF".
 *
 * The node acknowledges a message when it has passed it on, or has dropped and counted it.
 *
 * Threads    The client's shard.
 * Memory     The will and the bitmap for QoS 2 count like the client's subscriptions. */
#ifndef NATTER_NODE_BROKER_MQTT_MQTT_PUBLISH_H
#define NATTER_NODE_BROKER_MQTT_MQTT_PUBLISH_H

#include "node/broker/mqtt/mqtt_client.h"

/* The copies of one input. Begins as zeros. */
struct mqtt_copies {
    struct block *block;
    size_t used;
};

/* Delivers the current batch, and gives up the block. */
void mqtt_copies_end(struct shard *shard, struct mqtt_copies *copies);

/* Handles PUBLISH, in the current batch if it can. False if it has to wait for a rate limit: pass it again then. */
bool mqtt_publish(struct mqtt_client *m, const struct mqtt_packet *packet,
                  struct mqtt_copies *copies);

/* Handles PUBREL. */
void mqtt_release(struct mqtt_client *m, uint16_t id);

/* Checks and keeps the will of a client that has just logged in, if it has one. Closes the client if that fails. */
void mqtt_keep_will(struct mqtt_client *m, const struct mqtt_connect *connect);

/* Forgets the will, if there is one. */
void mqtt_drop_will(struct mqtt_client *m);

/* Call it before the client is freed. Publishes the will, unless the node stops without lame duck mode. */
void mqtt_publish_end(struct mqtt_client *m);

#endif
