#include "node/broker/mqtt/mqtt_session.h"

#include "node/broker/client/client_auth.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/mqtt/mqtt_connect.h"
#include "node/broker/mqtt/mqtt_publish.h"
#include "node/broker/mqtt/mqtt_subscribe.h"
#include "node/broker/session/client_session.h"
#include "node/broker/session/held_pongs.h"
#include "node/broker/shard/keepalive.h"

#define PUBLISH_BYTES_MIN 5
#define CONNECT_BYTES_MAX (96u << 10)  /* anybody can send it; the longest will fits */
#define PACKET_EXTRA_BYTES (72u << 10) /* besides max_payload: a topic and properties, or filters */

/* --- input ------------------------------------------------------------------------------------ */

/* Handles a packet other than PUBLISH. No batch is pending. False if the client is suspended, and needs it again. */
static bool handle_packet(struct mqtt_client *m, const struct mqtt_packet *packet)
{
    struct peer *p = &m->client.peer;
    const char *error = NULL;
    char room[8];
    struct buffer out = buffer_over(room, sizeof room);
    bool keeps_will;
    uint16_t id;

    switch (packet->type) {
    case MQTT_CONNECT:
        return mqtt_connect(m, packet);
    case MQTT_SUBSCRIBE:
    case MQTT_UNSUBSCRIBE:
        return mqtt_subscribe(m, packet);
    case MQTT_PINGREQ:
        mqtt_put_pingresp(&out);
        peer_send(p, buffer_bytes(&out));
        break;
    case MQTT_DISCONNECT:
        error = mqtt_read_disconnect(packet, m->is_v5, &keeps_will);
        if (error == NULL && !keeps_will)
            mqtt_drop_will(m);
        if (error == NULL)
            peer_close(p, STATUS_PEER_CLOSED);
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
        return "the client begins TLS, but mqtt.tls is not set";
    if (in.data[0] == 'G') /* GET */
        return "the client sends HTTP; MQTT over WebSocket needs the port of the websocket block";
    return error;
}

/* Reads the packet that begins <in>, which is not empty. False if it is incomplete, or has closed the client. */
static inline bool read_packet(struct mqtt_client *m, struct bytes in, struct mqtt_packet *packet)
{
    struct peer *p = &m->client.peer;
    const char *error = mqtt_read_packet(in, packet);
    bool is_connected = m->stage == MQTT_IS_CONNECTED;

    if (error != NULL) {
        mqtt_refuse_packet(m, STATUS_BAD_ARGUMENTS,
                           is_connected ? error : explain_first_bytes(in, error));
    } else if (is_connected == (packet->type == MQTT_CONNECT)) {
        mqtt_refuse_packet(m, STATUS_PROTOCOL_ORDER,
                           is_connected ? "second CONNECT" : "the first packet is not CONNECT");
    } else if (packet->len > (is_connected ? (size_t)p->limits.payload_max + PACKET_EXTRA_BYTES
                                           : CONNECT_BYTES_MAX)) {
        if (packet->type == MQTT_PUBLISH)
            lost_count_one(p, LOSS_TOO_LARGE, m->client.account, bytes_of("", 0));
        mqtt_refuse_packet(m, STATUS_PAYLOAD_TOO_LARGE,
                           is_connected ? "packet is larger than max_payload"
                                        : "CONNECT is too large");
    } else {
        return packet->len <= in.len;
    }
    return false;
}

/* Moves the timer if the next packet of a punctual client could come after it. */
static void renew_keep_alive(struct mqtt_client *m)
{
    struct peer *p = &m->client.peer;
    uint64_t period_ns = m->keep_alive_s * CLOCK_NS_A_SECOND;

    if (period_ns == 0 || p->final_reads > 0 || p->ping_due_ns >= p->heard_ns + period_ns / 4 * 5)
        return;
    keepalive_ping_at(p, p->heard_ns + period_ns / 2 * 3);
    if (p->confirmed_msgs != p->out_msgs) /* otherwise the timer would do it */
        keepalive_ask_tcp(p);
}

static size_t mqtt_input(struct peer *p, struct bytes in, struct block *holder)
{
    struct mqtt_client *m = mqtt_client_of(p);
    struct mqtt_copies copies = {0};
    struct mqtt_packet packet;
    struct bytes rest = in;

    (void)holder;
    renew_keep_alive(m);
    if (m->stage == MQTT_IS_CONNECTED)
        client_session_begin_input(&m->client);
    while (rest.len > 0 && !peer_is_ending(p) && !p->is_suspended &&
           read_packet(m, rest, &packet)) {
        if (packet.type != MQTT_PUBLISH) {
            delivery_flush(p->shard);
            step_count_operation(p->shard);
        }
        if (packet.type == MQTT_PUBLISH ? mqtt_publish(m, &packet, &copies)
                                        : handle_packet(m, &packet))
            rest = bytes_after(rest, packet.len);
        if (p->shard->step.is_over) {
            delivery_flush(p->shard);
            client_session_yield(&m->client);
        }
    }
    mqtt_copies_end(p->shard, &copies);
    client_session_end_input(&m->client);
    return in.len - rest.len;
}

static size_t mqtt_need(const struct peer *p, struct bytes rest)
{
    struct mqtt_packet packet;

    (void)p;
    return mqtt_read_packet(rest, &packet) == NULL && packet.len > rest.len ? packet.len
                                                                            : rest.len + 1;
}

bool mqtt_session_has_sent_more(struct bytes kept)
{
    struct mqtt_packet connect;

    return mqtt_read_packet(kept, &connect) == NULL && kept.len >= connect.len + PUBLISH_BYTES_MIN;
}

/* --- the other functions of a peer ------------------------------------------------------------ */

static struct ping_rules mqtt_ping_rules(const struct peer *p)
{
    uint16_t keep_alive_s = ((const struct mqtt_client *)p)->keep_alive_s;
    struct ping_rules rules = client_session_ping_rules(p);

    rules.must_speak = keep_alive_s > 0;
    if (rules.must_speak) /* [MQTT-3.1.2-24] */
        rules.interval_ns = keep_alive_s * CLOCK_NS_A_SECOND / 2 * 3;
    return rules;
}

/* CONNECT must come in time, even from a client that needs no credentials. */
static void expect_connect(struct mqtt_client *m)
{
    struct peer *p = &m->client.peer;

    if (m->stage == MQTT_AWAITS_CONNECT && p->admit_due_ns == 0 && p->shard->options->auth != NULL)
        login_expect_connect(p);
}

static void mqtt_options_changed(struct peer *p)
{
    client_session_options_changed(p);
    expect_connect(mqtt_client_of(p));
}

static void mqtt_free(struct peer *p)
{
    struct mqtt_client *m = mqtt_client_of(p);

    if (client_ids_release(&m->client, &m->claim))
        mqtt_drop_will(m);
    mqtt_subscribe_end(m);
    mqtt_publish_end(m);
    client_session_free(p);
}

static const struct peer_kind mqtt_kind = {
    CLIENT_SESSION_KIND,
    .extra_bytes = sizeof(struct mqtt_client) - sizeof(struct client),
    .login = &client_login_rules,
    .format = &mqtt_message_format,
    .input = mqtt_input,
    .need = mqtt_need,
    .options_changed = mqtt_options_changed,
    .send_error = mqtt_send_error,
    .ping_rules = mqtt_ping_rules,
    .moved = held_pongs_moved,
    .writable = held_pongs_writable,
    .free = mqtt_free,
};

struct client *mqtt_session_begin(const struct peer_setup *setup)
{
    struct peer_setup of_mqtt = *setup;
    struct client *c;

    of_mqtt.kind = &mqtt_kind;
    c = client_session_begin(&of_mqtt);
    if (c != NULL) {
        c->verbose = c->pedantic = false;
        client_set_checked(c);
        expect_connect(mqtt_client_of(&c->peer));
    }
    return c;
}
