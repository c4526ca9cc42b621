#include "node/broker/mqtt/mqtt_publish.h"

#include "lib/mqtt/mqtt_topics.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/login/login_rate_limit.h"
#include "node/broker/session/client_session.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/protocol_log.h"

#include <stdlib.h>

#define UNRELEASED_BYTES (65536 / 8)

struct mqtt_will {
    uint16_t topic_len;
    uint16_t payload_len;
    bool is_retained;
    char text[]; /* the topic, then the payload */
};

/* --- messages --------------------------------------------------------------------------------- */

void mqtt_copies_end(struct shard *shard, struct mqtt_copies *copies)
{
    if (copies->block == NULL)
        return;
    delivery_flush(shard);
    block_unref(copies->block);
    *copies = (struct mqtt_copies){0};
}

/* Returns room for <len> bytes. A batch has its messages in one block. NULL when out of memory. */
static inline char *reserve(struct shard *shard, struct mqtt_copies *copies, size_t len)
{
    if (copies->block != NULL && copies->block->capacity - copies->used >= len)
        return copies->block->data + copies->used;
    mqtt_copies_end(shard, copies);
    copies->block =
        len <= BLOCK_BYTES ? block_take(&shard->blocks) : block_take_sized(&shard->blocks, len);
    return copies->block == NULL ? NULL : copies->block->data;
}

/* Checks a message, and describes its copy in *e. False if it has closed the client instead. */
static inline bool copy_message(struct mqtt_client *m, const struct mqtt_publish *message,
                                struct mqtt_copies *copies, struct event *e)
{
    struct peer *p = &m->client.peer;
    char *at;

    *e = (struct event){
        .kind = EVENT_PUBLISH, .reply = bytes_of("", 0), .payload = message->payload};
    at = reserve(p->shard, copies,
                 MQTT_SUBJECT_BYTES_MAX(message->topic.len) + 1 + batch_tail_room(e));
    if (at == NULL) {
        lost_count_one(p, LOSS_OUT_OF_MEMORY, m->client.account, bytes_of("", 0));
        peer_close(p, STATUS_OUT_OF_MEMORY);
    } else if (!mqtt_topic_to_subject(message->topic, at, &e->subject)) {
        mqtt_refuse_packet(m, STATUS_BAD_ARGUMENTS,
                           "the topic is empty, is not UTF-8, or has a wildcard, whitespace, NUL, "
                           "DEL or the level * or >");
    } else if (e->subject.len > p->limits.control_line_max) {
        mqtt_refuse_packet(m, STATUS_LINE_TOO_LONG, "topic is longer than max_control_line");
    } else if (e->payload.len > p->limits.payload_max) {
        lost_count_one(p, LOSS_TOO_LARGE, m->client.account, e->subject);
        mqtt_refuse_packet(m, STATUS_PAYLOAD_TOO_LARGE, "payload is larger than max_payload");
    } else {
        at += e->subject.len;
        *at++ = ' ';
        e->tail = bytes_of(at, batch_write_tail(e, at));
        copies->used += e->subject.len + 1 + e->tail.len;
        return true;
    }
    return false;
}

static inline void publish_event(struct mqtt_client *m, struct event *e, struct block *holder,
                                 bool is_retained)
{
    uint32_t receivers;

    if (protocol_log_is_on())
        protocol_log_event(&m->client.peer, e);
    if (is_retained)
        client_session_publish_retained(&m->client, e, holder);
    else
        client_session_publish(&m->client, e, holder, &receivers);
}

/* --- acknowledgements ------------------------------------------------------------------------- */

static void acknowledge(struct mqtt_client *m, enum mqtt_type type, uint16_t id)
{
    char room[8];
    struct buffer out = buffer_over(room, sizeof room);

    mqtt_put_ack(&out, type, id);
    peer_send(&m->client.peer, buffer_bytes(&out));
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
        client_charge(&m->client, UNRELEASED_BYTES);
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

bool mqtt_publish(struct mqtt_client *m, const struct mqtt_packet *packet,
                  struct mqtt_copies *copies)
{
    struct peer *p = &m->client.peer;
    struct mqtt_publish message;
    const char *error = mqtt_read_publish(packet, m->is_v5, &message);
    struct event e;

    if (error != NULL) {
        mqtt_refuse_packet(m, STATUS_BAD_ARGUMENTS, error);
        return true;
    }
    if (message.qos == 2 && is_unreleased(m, message.id)) { /* [MQTT-4.3.3-2] */
        acknowledge(m, MQTT_PUBREC, message.id);
        return true;
    }
    if (p->has_delaying_limit && !login_rate_limit_allows(p, message.payload.len))
        return false;
    if (!copy_message(m, &message, copies, &e))
        return true;
    publish_event(m, &e, copies->block, message.is_retained);
    if (message.qos == 0)
        return true;
    mqtt_note_wish(m, "qos");
    if (message.qos == 1 || await_release(m, message.id))
        acknowledge(m, message.qos == 1 ? MQTT_PUBACK : MQTT_PUBREC, message.id);
    else
        peer_close(p, STATUS_OUT_OF_MEMORY);
    return true;
}

/* --- the will --------------------------------------------------------------------------------- */

static size_t will_bytes(size_t topic_len, size_t payload_len)
{
    return sizeof(struct mqtt_will) + topic_len + payload_len;
}

void mqtt_keep_will(struct mqtt_client *m, const struct mqtt_connect *connect)
{
    struct mqtt_publish will = {.topic = connect->will_topic, .payload = connect->will_payload};
    size_t bytes = will_bytes(will.topic.len, will.payload.len);
    struct mqtt_copies copies = {0};
    struct event e;
    bool is_valid = will.topic.data != NULL && copy_message(m, &will, &copies, &e);

    mqtt_copies_end(m->client.peer.shard, &copies);
    if (!is_valid)
        return;
    m->will = malloc(bytes);
    if (m->will == NULL) {
        peer_close(&m->client.peer, STATUS_OUT_OF_MEMORY);
        return;
    }
    m->will->topic_len = (uint16_t)will.topic.len;
    m->will->payload_len = (uint16_t)will.payload.len;
    m->will->is_retained = connect->is_will_retained;
    memcpy(m->will->text, will.topic.data, will.topic.len);
    memcpy(m->will->text + will.topic.len, will.payload.data, will.payload.len);
    client_charge(&m->client, (int64_t)bytes);
}

void mqtt_drop_will(struct mqtt_client *m)
{
    if (m->will != NULL)
        client_charge(&m->client, -(int64_t)will_bytes(m->will->topic_len, m->will->payload_len));
    free(m->will);
    m->will = NULL;
}

static void publish_will(struct mqtt_client *m)
{
    struct shard *shard = m->client.peer.shard;
    const struct mqtt_will *will = m->will;
    struct mqtt_publish message = {.topic = bytes_of(will->text, will->topic_len),
                                   .payload =
                                       bytes_of(will->text + will->topic_len, will->payload_len)};
    struct account *payer = step_set_payer(shard, m->client.account);
    struct mqtt_copies copies = {0};
    struct event e;

    if (copy_message(m, &message, &copies, &e)) {
        publish_event(m, &e, copies.block, will->is_retained);
        shard->stats.in_msgs++;
        shard->stats.in_bytes += message.payload.len;
    }
    mqtt_copies_end(shard, &copies);
    step_set_payer(shard, payer);
    shard->delivery->results.receiver_shards = 0; /* it slows down no publisher */
    shard->delivery->results.least_pending = SIZE_MAX;
}

void mqtt_publish_end(struct mqtt_client *m)
{
    const struct peer *p = &m->client.peer;

    if (m->will != NULL && p->is_closing &&
        (p->status != STATUS_SHUTDOWN || atomic_load(&p->shard->broker->is_lame_duck)))
        publish_will(m);
    mqtt_drop_will(m);
    free(m->unreleased_bits);
}
