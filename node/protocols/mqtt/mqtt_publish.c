/* mqtt_publish: PUBLISH of an MQTT client, its acknowledgements, and its will.
 *
 * The node acknowledges a message when it has passed it on, or has dropped and counted it.
 *
 * Threads    The client's shard.
 * Memory     The will and the bitmap for QoS 2 count like the client's subscriptions. */
#include "node/protocols/mqtt/mqtt_client.h"

#include "node/protocols/mqtt/mqtt_topics.h"

#include <stdlib.h>

#define UNRELEASED_BYTES (65536 / 8)

struct mqtt_will {
    uint16_t topic_len;
    uint16_t payload_len;
    bool is_retained;
    char text[]; /* the topic, then the payload */
};

/* --- messages --------------------------------------------------------------------------------- */

/* False if the client closes or waits. */
static inline bool publish_message(struct mqtt_client *m, const struct mqtt_publish *message,
                                   unsigned flags)
{
    struct event e = {.kind = EVENT_PUBLISH, .reply = bytes_of("", 0), .payload = message->payload};
    char *room = client_reserve_subject(m->client, &e, MQTT_SUBJECT_BYTES_MAX(message->topic.len));
    enum status st;

    if (room == NULL)
        return false;
    if (!mqtt_topic_to_subject(message->topic, room, &e.subject)) {
        mqtt_refuse_packet(m, STATUS_BAD_ARGUMENTS,
                           "the topic is empty, is not UTF-8, or has a wildcard, whitespace, NUL, "
                           "DEL or the level * or >");
        return false;
    }
    st =
        client_publish(m->client, &e, flags | (message->is_retained ? PUBLISH_RETAINED : 0)).status;
    if (st != STATUS_OK && st != STATUS_MORE) {
        mqtt_refuse_packet(m, st,
                           st == STATUS_LINE_TOO_LONG ? "topic is longer than max_control_line"
                                                      : "payload is larger than max_payload");
    }
    return st == STATUS_OK;
}

/* --- acknowledgements ------------------------------------------------------------------------- */

static void acknowledge(struct mqtt_client *m, enum mqtt_type type, uint16_t id)
{
    char room[8];
    struct buffer out = buffer_over(room, sizeof room);

    mqtt_put_ack(&out, type, id);
    client_send(m->client, buffer_bytes(&out));
}

static bool is_unreleased(const struct mqtt_client *m, uint16_t id)
{
    return id == m->unreleased_id ||
           (m->unreleased_bits != NULL && (m->unreleased_bits[id / 8] >> id % 8 & 1) != 0);
}

/* False when out of memory. */
static bool await_release(struct mqtt_client *m, uint16_t id)
{
    if (m->unreleased_id == 0) {
        m->unreleased_id = id;
        return true;
    }
    if (m->unreleased_bits == NULL) {
        m->unreleased_bits = calloc(1, UNRELEASED_BYTES);
        if (m->unreleased_bits == NULL)
            return false;
        client_charge(m->client, UNRELEASED_BYTES);
    }
    m->unreleased_bits[id / 8] |= (uint8_t)(1u << id % 8);
    return true;
}

void mqtt_release(struct mqtt_client *m, uint16_t id)
{
    if (id == m->unreleased_id)
        m->unreleased_id = 0;
    else if (m->unreleased_bits != NULL)
        m->unreleased_bits[id / 8] &= (uint8_t)~(1u << id % 8);
    acknowledge(m, MQTT_PUBCOMP, id);
}

bool mqtt_publish(struct mqtt_client *m, const struct mqtt_packet *packet)
{
    struct mqtt_publish message;
    const char *error = mqtt_read_publish(packet, m->is_v5, &message);

    if (error != NULL) {
        mqtt_refuse_packet(m, STATUS_BAD_ARGUMENTS, error);
        return true;
    }
    if (message.qos == 2 && is_unreleased(m, message.id)) { /* [MQTT-4.3.3-2] */
        acknowledge(m, MQTT_PUBREC, message.id);
        return true;
    }
    if (!publish_message(m, &message, 0))
        return false;
    if (message.qos == 0)
        return true;
    mqtt_note_wish(m, "qos");
    if (message.qos == 1 || await_release(m, message.id))
        acknowledge(m, message.qos == 1 ? MQTT_PUBACK : MQTT_PUBREC, message.id);
    else
        client_close(m->client, STATUS_OUT_OF_MEMORY);
    return true;
}

/* --- the will --------------------------------------------------------------------------------- */

static size_t will_bytes(size_t topic_len, size_t payload_len)
{
    return sizeof(struct mqtt_will) + topic_len + payload_len;
}

bool mqtt_keep_will(struct mqtt_client *m, const struct mqtt_connect *connect)
{
    struct mqtt_publish will = {.topic = connect->will_topic, .payload = connect->will_payload};
    size_t bytes = will_bytes(will.topic.len, will.payload.len);

    if (will.topic.data == NULL)
        return true;
    if (!publish_message(m, &will, PUBLISH_LATER))
        return false;
    m->will = malloc(bytes);
    if (m->will == NULL) {
        client_close(m->client, STATUS_OUT_OF_MEMORY);
        return false;
    }
    m->will->topic_len = (uint16_t)will.topic.len;
    m->will->payload_len = (uint16_t)will.payload.len;
    m->will->is_retained = connect->is_will_retained;
    memcpy(m->will->text, will.topic.data, will.topic.len);
    memcpy(m->will->text + will.topic.len, will.payload.data, will.payload.len);
    client_charge(m->client, (int64_t)bytes);
    return true;
}

void mqtt_drop_will(struct mqtt_client *m)
{
    if (m->will != NULL)
        client_charge(m->client, -(int64_t)will_bytes(m->will->topic_len, m->will->payload_len));
    free(m->will);
    m->will = NULL;
}

void mqtt_publish_end(struct mqtt_client *m, enum status why)
{
    const struct mqtt_will *will = m->will;

    if (will != NULL && why != STATUS_OK &&
        (why != STATUS_SHUTDOWN || shard_view(client_view(m->client).shard).is_lame_duck)) {
        struct mqtt_publish message = {
            .topic = bytes_of(will->text, will->topic_len),
            .payload = bytes_of(will->text + will->topic_len, will->payload_len),
            .is_retained = will->is_retained};

        publish_message(m, &message, 0);
    }
    mqtt_drop_will(m);
    free(m->unreleased_bits);
}
