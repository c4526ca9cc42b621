/* mqtt_client: the state of a client of the MQTT port.
 *
 * Its client id is client.connect.name, so the log, monitoring and traces show it as the client's name.
 *
 * Ownership  It is one allocation with its struct client.
 * Threads    The client's shard. <is_v5> and <packet_bytes_max> do not change after CONNECT, so any shard may read them
 *            through a subscription. */
#ifndef NATTER_NODE_BROKER_MQTT_MQTT_CLIENT_H
#define NATTER_NODE_BROKER_MQTT_MQTT_CLIENT_H

#include "lib/mqtt/mqtt_packets.h"
#include "node/broker/client/client.h"
#include "node/broker/session/client_ids.h"

struct mqtt_subscribing;
struct mqtt_will;

enum __attribute__((packed)) mqtt_stage { MQTT_AWAITS_CONNECT, MQTT_LOGS_IN, MQTT_IS_CONNECTED };

struct mqtt_client {
    struct client client;   /* first */
    struct mqtt_will *will; /* or NULL */
    struct client_id_claim claim;
    /* The packet ids of QoS 2 that await PUBREL. Most devices have only one at a time, and need no bitmap. */
    uint8_t *unreleased_bits;
    uint16_t unreleased_id;               /* 0: none */
    uint16_t keep_alive_s;                /* 0: none */
    struct mqtt_subscribing *subscribing; /* an unfinished (UN)SUBSCRIBE, or NULL */
    uint32_t packet_bytes_max;            /* that it takes; UINT32_MAX: no limit */
    enum mqtt_stage stage;
    bool is_v5;
};

/* <p> must be an MQTT client. */
static inline struct mqtt_client *mqtt_client_of(struct peer *p)
{
    return (struct mqtt_client *)p;
}

/* Delivers the current batch, closes the client with <st> for a packet that it must not send, and logs the <reason>. */
void mqtt_refuse_packet(struct mqtt_client *m, enum status st, const char *reason);

/* Logs that the node keeps no sessions and delivers at QoS 0, once in the life of the process. <wish> is "session" or
 * "qos". */
void mqtt_note_wish(const struct mqtt_client *m, const char *wish);

#endif
