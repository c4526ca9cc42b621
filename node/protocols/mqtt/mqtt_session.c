/* mqtt_session: reads the packets of an MQTT client, checks their order and size, and passes them on.
 *
 * The broker calls mqtt_input() with the bytes that it has read. docs/reference/mqtt.md has the rules.
 *
 * Threads    The client's shard. */
#include "node/protocols/mqtt/mqtt_client.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "node/broker/api/history.h"

#include <stdlib.h>

#define PUBLISH_BYTES_MIN 5
/* Small, because anybody can send CONNECT without a login. A will with the longest payload still fits. */
#define CONNECT_BYTES_MAX (96u << 10)
#define PACKET_EXTRA_BYTES (72u << 10) /* besides max_payload: a topic and properties, or filters */

void mqtt_refuse_packet(struct mqtt_client *m, enum status st, const char *reason)
{
    struct client_view client = client_view(m->client);

    log_ratelimited(LOG_INFO, "mqtt.bad_packet",
                    "cid=%llu ip=%s port=%u name=\"%.100s\" reason=\"%s\"",
                    (unsigned long long)client.cid, client.ip, client.port,
                    session_view(m->client).name, reason);
    client_reject(m->client, st);
}

/* Handles a packet other than PUBLISH. False if the client is waiting, and needs it again. */
static bool handle_packet(struct mqtt_client *m, const struct mqtt_packet *packet)
{
    const char *error = NULL;
    char room[8];
    struct buffer out = buffer_over(room, sizeof room);
    bool keeps_will;
    uint16_t id;

    client_begin_operation(m->client);
    /* Other packets go ahead, so that all retained messages of one read share a round trip to the other nodes. */
    if ((packet->type == MQTT_PINGREQ || packet->type == MQTT_DISCONNECT) &&
        !mqtt_send_delayed_acks(m))
        return false;
    switch (packet->type) {
    case MQTT_CONNECT:
        return mqtt_connect(m, packet);
    case MQTT_SUBSCRIBE:
        m->has_new_filters = true;
        return mqtt_subscribe(m, packet);
    case MQTT_UNSUBSCRIBE:
        /* To read a retained message, some devices subscribe and unsubscribe at once. */
        client_send_stored(m->client, true);
        return mqtt_subscribe(m, packet);
    case MQTT_PINGREQ:
        mqtt_put_pingresp(&out);
        client_send(m->client, buffer_bytes(&out));
        break;
    case MQTT_DISCONNECT:
        error = mqtt_read_disconnect(packet, m->is_v5, &keeps_will);
        if (error == NULL && !keeps_will)
            mqtt_drop_will(m);
        if (error == NULL)
            client_close(m->client, STATUS_PEER_CLOSED);
        break;
    default: /* the node sends nothing that needs the other acknowledgements */
        error = mqtt_read_ack(packet, m->is_v5, &id);
        if (error == NULL && packet->type == MQTT_PUBREL)
            mqtt_release(m, id);
    }
    if (error != NULL)
        mqtt_refuse_packet(m, STATUS_BAD_ARGUMENTS, error);
    return true;
}

/* Returns a better reason than <error> if a connection begins like another protocol. */
static const char *explain_first_bytes(struct bytes in, const char *error)
{
    if (in.data[0] == 0x16) /* a ClientHello */
        return "the client starts TLS, but mqtt.tls is not set";
    if (in.data[0] == 'G') /* GET */
        return "the client sends HTTP; MQTT over WebSocket needs the port of the websocket block";
    return error;
}

uint32_t mqtt_packet_bytes_max(const struct mqtt_client *m)
{
    return session_view(m->client).payload_max + PACKET_EXTRA_BYTES;
}

static inline bool is_too_large(const struct mqtt_client *m, const struct mqtt_packet *packet)
{
    return packet->len > PACKET_EXTRA_BYTES &&
           packet->len >
               (m->stage == MQTT_IS_CONNECTED ? mqtt_packet_bytes_max(m) : CONNECT_BYTES_MAX);
}

/* Reads the packet that begins <in>, which is not empty. False if it is incomplete, is to be skipped, or has closed
 * the client. */
static inline bool read_packet(struct mqtt_client *m, struct bytes in, struct mqtt_packet *packet)
{
    const char *error = mqtt_read_packet(in, packet);
    bool is_connected = m->stage == MQTT_IS_CONNECTED;

    if (error != NULL) {
        mqtt_refuse_packet(m, STATUS_BAD_ARGUMENTS,
                           is_connected ? error : explain_first_bytes(in, error));
    } else if (is_connected == (packet->type == MQTT_CONNECT)) {
        mqtt_refuse_packet(m, STATUS_PROTOCOL_ORDER,
                           is_connected ? "second CONNECT" : "the first packet is not CONNECT");
    } else if (!is_too_large(m, packet)) {
        return packet->len <= in.len;
    } else if (packet->type == MQTT_PUBLISH) {
        mqtt_begin_skipping(m, packet);
    } else {
        mqtt_refuse_packet(m, STATUS_PAYLOAD_TOO_LARGE,
                           is_connected ? "packet is larger than max_payload"
                                        : "CONNECT is too large");
    }
    return false;
}

size_t mqtt_input(struct client *c, struct bytes in)
{
    struct mqtt_client *m = client_state(c);
    struct mqtt_packet packet;
    struct bytes rest = in;

    m->client = c;
    if (m->will != NULL)
        mqtt_will_note_input(m);
    while (client_goes_on(c) && rest.len > 0) {
        if (m->skipped_bytes == 0 && read_packet(m, rest, &packet)) {
            if (packet.type == MQTT_PUBLISH ? mqtt_publish(m, &packet) : handle_packet(m, &packet))
                rest = bytes_after(rest, packet.len);
        } else if (m->skipped_bytes > 0) {
            rest = bytes_after(rest, mqtt_skip(m, rest.len));
        } else {
            break;
        }
    }
    if (m->delayed_acks != NULL && client_goes_on(c)) /* otherwise mqtt_resumed() follows */
        mqtt_send_delayed_acks(m);
    return in.len - rest.len;
}

void mqtt_resumed(struct client *c)
{
    mqtt_send_delayed_acks(client_state(c));
}

/* Returns how many bytes the broker should collect before it calls mqtt_input() again. */
size_t mqtt_need(const struct client *c, struct bytes rest)
{
    const struct mqtt_client *m = client_state(c);
    struct mqtt_packet packet;

    if (m->skipped_bytes > 0 || mqtt_read_packet(rest, &packet) != NULL || is_too_large(m, &packet))
        return rest.len + 1;
    return packet.len > rest.len ? packet.len : rest.len + 1;
}

/* <rest> begins with a CONNECT whose login is being checked. Returns whether a PUBLISH may follow it. The broker then
 * finishes the login even if the device has already hung up. */
bool mqtt_may_have_message(struct bytes rest)
{
    struct mqtt_packet connect;

    return mqtt_read_packet(rest, &connect) == NULL && rest.len >= connect.len + PUBLISH_BYTES_MIN;
}

/* A device is stale after one and a half times its keep-alive interval [MQTT-3.1.2-24]. */
uint64_t mqtt_silence_ns(const struct client *c)
{
    const struct mqtt_client *m = client_state(c);

    return m->keep_alive_s * CLOCK_NS_PER_SEC / 2 * 3;
}

void mqtt_end(struct client *c, enum status why)
{
    struct mqtt_client *m = client_state(c);

    mqtt_subscribe_end(m);
    mqtt_drop_delayed_acks(m);
    mqtt_will_end(c, why);
    free(m->unreleased_bits);
}
