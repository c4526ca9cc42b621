/* mqtt_publish: PUBLISH of an MQTT client, and its acknowledgements.
 *
 * The node acknowledges a message when it has passed it on. If it drops the message, MQTT 5 gets a reason code. MQTT 3
 * has none, so the node closes the connection, although a device that resends the message then reconnects in a loop.
 *
 * At QoS 2, the message is delivered at once. Its packet id is then "unreleased" until the device sends PUBREL. Another
 * PUBLISH with an unreleased id is a duplicate, and is only acknowledged. mqtt_session.c calls this file.
 *
 * Threads    The client's shard.
 * Memory     The bitmap for QoS 2 counts like the client's subscriptions. Only a retained message, or a large one with
 *            properties, needs an allocation. */
#include "node/protocols/mqtt/mqtt_client.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "node/broker/api/history.h"
#include "node/protocols/mqtt/mqtt_properties.h"
#include "node/protocols/mqtt/mqtt_topics.h"

#include <stdlib.h>

#define UNRELEASED_BYTES (65536 / 8)
#define STACK_MESSAGE_BYTES (32u << 10)
#define REPLAY_WAITS_MAX 45 /* of 0, 1, 2 ms and so on: a second in total */

/* --- messages --------------------------------------------------------------------------------- */

static const struct published closed = {.status = STATUS_PEER_CLOSED};

/* Converts <topic> into the subject of <e>, whose other fields are set, and publishes the message. */
static inline struct published publish_event(struct mqtt_client *m, struct bytes topic,
                                             struct event *e, unsigned flags)
{
    char *room = client_reserve_subject(m->client, e, MQTT_SUBJECT_BYTES_MAX(topic.len));

    if (room == NULL)
        return closed;
    if (mqtt_topic_to_subject(topic, room, &e->subject))
        return client_publish(m->client, e, flags);
    mqtt_refuse_packet(m, STATUS_BAD_ARGUMENTS,
                       "the topic is empty, is not UTF-8, or has a wildcard or NUL");
    return closed;
}

/* Builds the headers, the payload and the reply subject in one buffer, in this order. A message with an invalid
 * response topic is lost as denied. Not inlined, so that plain messages do not need the large stack frame. */
__attribute__((noinline)) static struct published
publish_with_properties(struct mqtt_client *m, const struct mqtt_publish *message, unsigned flags)
{
    size_t size = MQTT_HEADERS_BYTES_MAX(message->properties.len) + message->payload.len;
    char small[STACK_MESSAGE_BYTES];
    char *room = size <= sizeof small ? small : malloc(size);
    struct buffer text = buffer_over(room, size);
    struct event e = {.kind = EVENT_PUBLISH, .reply = bytes_of("", 0)};
    struct published result = {.status = STATUS_OK,
                               .verdict = verdict_of_loss(LOSS_PUBLISH_DENIED)};
    struct bytes response_topic;

    if (room == NULL) {
        client_lose(m->client, LOSS_OUT_OF_MEMORY);
        client_close(m->client, STATUS_OUT_OF_MEMORY);
        return closed;
    }
    response_topic = mqtt_properties_to_headers(message->properties, &text);
    if (session_view(m->client).options->no_header_support)
        text.len = 0;
    e.header_len = (uint32_t)text.len;
    e.has_headers = text.len > 0;
    buffer_put(&text, message->payload);
    e.payload = buffer_bytes(&text);
    if (e.header_len > MQTT_HEADERS_LIMIT)
        result = (struct published){.status = STATUS_PAYLOAD_TOO_LARGE,
                                    .verdict = verdict_of_loss(LOSS_TOO_LARGE)};
    if (result.status == STATUS_OK &&
        (response_topic.len == 0 ||
         mqtt_topic_to_subject(response_topic, room + text.len, &e.reply)))
        result = publish_event(m, message->topic, &e, flags);
    else if ((flags & PUBLISH_LATER) == 0)
        client_lose(m->client, result.verdict.reason);
    if (room != small)
        free(room);
    return result;
}

/* See client_publish(). The status is STATUS_PEER_CLOSED if the client closes. */
static inline struct published publish_message(struct mqtt_client *m,
                                               const struct mqtt_publish *message, unsigned flags)
{
    struct event e = {.kind = EVENT_PUBLISH, .reply = bytes_of("", 0), .payload = message->payload};

    flags |= (message->is_retained ? PUBLISH_RETAINED : 0) |
             (message->qos == 0 ? PUBLISH_UNANSWERED : 0);
    return message->properties.len > 0 ? publish_with_properties(m, message, flags)
                                       : publish_event(m, message->topic, &e, flags);
}

static void close_for_size(struct mqtt_client *m, struct published result)
{
    if (result.status == STATUS_LINE_TOO_LONG)
        mqtt_refuse_packet(m, result.status, "topic is longer than max_control_line");
    else
        mqtt_refuse_packet(m, STATUS_PAYLOAD_TOO_LARGE, "payload or properties are too large");
}

/* --- acknowledgements ------------------------------------------------------------------------- */

static void acknowledge(struct mqtt_client *m, enum mqtt_type type, uint16_t id,
                        enum mqtt_code code)
{
    char room[8];
    struct buffer out = buffer_over(room, sizeof room);

    mqtt_put_ack(&out, type, id, code);
    if (m->delayed_acks != NULL)
        buffer_put(m->delayed_acks, buffer_bytes(&out));
    else
        client_send(m->client, buffer_bytes(&out));
}

/* Collects acknowledgements from now on, until mqtt_send_delayed_acks(). The buffer needs no limit: the client is not
 * read meanwhile, so there is at most one acknowledgement for each packet of one read. */
static void delay_acks(struct mqtt_client *m)
{
    if (m->delayed_acks != NULL)
        return;
    m->delayed_acks = malloc(sizeof *m->delayed_acks);
    if (m->delayed_acks == NULL)
        client_close(m->client, STATUS_OUT_OF_MEMORY);
    else
        buffer_init(m->delayed_acks, SIZE_MAX / 2);
}

void mqtt_drop_delayed_acks(struct mqtt_client *m)
{
    if (m->delayed_acks != NULL)
        buffer_fini(m->delayed_acks);
    free(m->delayed_acks);
    m->delayed_acks = NULL;
}

bool mqtt_send_delayed_acks(struct mqtt_client *m)
{
    if (m->delayed_acks == NULL)
        return true;
    if (client_await_stored(m->client, NULL) == CONFIRMATION_PENDING)
        return false;
    if (m->delayed_acks->has_failed)
        client_close(m->client, STATUS_OUT_OF_MEMORY);
    client_send(m->client, buffer_bytes(m->delayed_acks));
    mqtt_drop_delayed_acks(m);
    if (m->has_unanswered)
        client_reject(m->client, STATUS_MESSAGE_DROPPED);
    return true;
}

/* Closes an MQTT 3 device instead of acknowledging a message that is lost. It first gets the acknowledgements of its
 * earlier messages, or it would resend those too. */
static void close_for_loss(struct mqtt_client *m, enum loss loss)
{
    struct client_view client = client_view(m->client);

    log_ratelimited(LOG_WARN, "mqtt.message_dropped",
                    "cid=%llu ip=%s name=\"%.100s\" reason=%s text=\"MQTT 3 cannot refuse a "
                    "message, so the connection closes. %s\"",
                    (unsigned long long)client.cid, client.ip, session_view(m->client).name,
                    loss_name(loss), loss_advice(loss));
    m->has_unanswered = true;
    if (m->delayed_acks == NULL)
        client_reject(m->client, STATUS_MESSAGE_DROPPED);
    else
        mqtt_send_delayed_acks(m);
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
    acknowledge(m, MQTT_PUBCOMP, id, MQTT_OK);
}

/* PUBACK must not have MQTT_TOO_LARGE, and some libraries fail if it does. */
static enum mqtt_code code_of_result(struct published result)
{
    if (result.verdict.kind != VERDICT_REFUSED)
        return MQTT_OK;
    if (result.status == STATUS_LINE_TOO_LONG)
        return MQTT_BAD_TOPIC;
    switch (verdict_error(result.verdict).status) {
    case 403:
        return MQTT_NOT_AUTHORIZED;
    case 413:
    case 429:
    case 507:
        return MQTT_QUOTA_EXCEEDED;
    default:
        return MQTT_IMPLEMENTATION_ERROR;
    }
}

/* Acknowledges a message. At QoS 2, the id is remembered only after success, because a device sends no PUBREL after an
 * error. QoS 0 has no acknowledgement, so a device is disconnected if its message is too large. That
 * causes no loop, since it never sends such a message again. */
static inline void answer_message(struct mqtt_client *m, uint8_t qos, uint16_t id,
                                  struct published result)
{
    enum mqtt_code code = m->is_v5 ? code_of_result(result) : MQTT_OK;

    if (qos > 0 && !m->is_v5 && result.verdict.kind == VERDICT_REFUSED)
        close_for_loss(m, result.verdict.reason);
    else if (qos == 2 && code == MQTT_OK && !is_unreleased(m, id) && !await_release(m, id))
        client_close(m->client, STATUS_OUT_OF_MEMORY);
    else if (qos > 0)
        acknowledge(m, qos == 1 ? MQTT_PUBACK : MQTT_PUBREC, id, code);
    else if (result.verdict.reason == LOSS_TOO_LARGE)
        close_for_size(m, result);
}

void mqtt_begin_skipping(struct mqtt_client *m, const struct mqtt_packet *packet)
{
    struct mqtt_publish message;
    const char *error = mqtt_read_publish(packet, false, &message); /* reads no properties */

    if (error == NULL) {
        client_lose(m->client, LOSS_TOO_LARGE);
        m->skipped_bytes = (uint32_t)packet->len;
        m->skipped_id = message.id;
        m->skipped_qos = message.qos;
    } else if (packet->body.len >=
               2 + MQTT_STRING_BYTES_MAX +
                   2) { /* even the longest topic and the packet id would have arrived */
        mqtt_refuse_packet(m, STATUS_BAD_ARGUMENTS, error);
    }
}

size_t mqtt_skip(struct mqtt_client *m, size_t len)
{
    len = min_of(len, m->skipped_bytes);
    m->skipped_bytes -= (uint32_t)len;
    if (m->skipped_bytes == 0) {
        answer_message(
            m, m->skipped_qos, m->skipped_id,
            (struct published){.status = STATUS_OK, .verdict = verdict_of_loss(LOSS_TOO_LARGE)});
    }
    return len;
}

__attribute__((noinline)) static struct published
publish_retained(struct mqtt_client *m, const struct mqtt_publish *message)
{
    struct published result;

    client_begin_operation(m->client);
    mqtt_will_note_retained(m, message->topic);
    result = publish_message(m, message, 0);
    client_backdate(m->client, 0);
    if (result.status == STATUS_OK && result.verdict.kind != VERDICT_REFUSED && message->qos > 0)
        delay_acks(m);
    return result;
}

/* Lets a PUBLISH wait for the retained messages of the device's new filters, since it could replace one before it is
 * sent. The wait is limited, because the device may not read until it has published. False if the client waits or
 * closes. */
__attribute__((noinline)) static bool await_retained(struct mqtt_client *m)
{
    client_begin_operation(m->client);
    if (!client_send_stored(m->client, false)) {
        m->replay_waits = 0;
    } else if (m->replay_waits < REPLAY_WAITS_MAX) {
        client_sleep(m->client, m->replay_waits++ * CLOCK_NS_PER_MS);
        return false;
    }
    m->has_new_filters = false;
    return client_goes_on(m->client);
}

bool mqtt_publish(struct mqtt_client *m, const struct mqtt_packet *packet)
{
    struct mqtt_publish message;
    const char *error = mqtt_read_publish(packet, m->is_v5, &message);
    struct published result;

    if (error != NULL) {
        mqtt_refuse_packet(m, STATUS_BAD_ARGUMENTS, error);
        return true;
    }
    if (message.qos == 2 && is_unreleased(m, message.id)) { /* [MQTT-4.3.3-2] */
        acknowledge(m, MQTT_PUBREC, message.id, MQTT_OK);
        return true;
    }
    if (m->has_new_filters && !await_retained(m))
        return false;
    result = message.is_retained ? publish_retained(m, &message) : publish_message(m, &message, 0);
    if (result.status == STATUS_MORE || result.status == STATUS_PEER_CLOSED)
        return false;
    answer_message(m, message.qos, message.id, result);
    return true;
}

bool mqtt_publish_will(struct mqtt_client *m, const struct mqtt_publish *will, unsigned flags)
{
    struct published result = publish_message(m, will, flags | PUBLISH_UNANSWERED);

    if (result.verdict.reason == LOSS_TOO_LARGE)
        close_for_size(m, result);
    return result.status == STATUS_OK;
}
