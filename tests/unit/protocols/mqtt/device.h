/* device: sends the packets of an MQTT client of the fixture, and describes those that it receives. */
#ifndef NATTER_TESTS_UNIT_PROTOCOLS_MQTT_DEVICE_H
#define NATTER_TESTS_UNIT_PROTOCOLS_MQTT_DEVICE_H

#include "node/protocols/mqtt/mqtt_client.h"
#include "tests/unit/broker/fixture.h"

static inline bool device_is_v5(struct peer *p)
{
    return ((const struct mqtt_client *)client_state(client_of(p)))->is_v5;
}

/* A text that is NULL or empty is left out. */
struct device {
    const char *id;
    const char *user;
    const char *password;
    const char *will_topic;
    const char *will_payload; /* NULL: "gone" */
    uint16_t keep_alive_s;
    uint8_t will_delay_s; /* these two need <is_v5> */
    uint8_t session_expiry_s;
    bool is_v5;
    bool keeps_session;
    bool retains_will;
};

static inline void device_put_u16(struct buffer *out, size_t number)
{
    buffer_put(out, bytes_of((char[]){(char)(number >> 8), (char)number}, 2));
}

static inline void device_put_string(struct buffer *out, const char *text)
{
    device_put_u16(out, strlen(text));
    buffer_put_str(out, text);
}

static inline void device_put_packet(struct buffer *out, unsigned first, struct bytes body)
{
    size_t len = body.len;

    buffer_put(out, bytes_of(&(char){(char)first}, 1));
    do {
        buffer_put(out, bytes_of(&(char){(char)(len % 128 + (len >= 128 ? 128 : 0))}, 1));
        len /= 128;
    } while (len > 0);
    buffer_put(out, body);
}

static inline void device_sends(struct peer *p, unsigned first, struct bytes body)
{
    struct buffer out = {.max = SIZE_MAX};

    device_put_packet(&out, first, body);
    if (!peer_is_closing(p))
        peer_says(p, buffer_bytes(&out));
    buffer_fini(&out);
}

/* Sends and frees <body>. */
static inline void device_sends_buffer(struct peer *p, unsigned first, struct buffer *body)
{
    device_sends(p, first, buffer_bytes(body));
    buffer_fini(body);
}

/* Appends a block with one property, or an empty one for 0. */
static inline void device_put_seconds(struct buffer *out, char name, uint8_t seconds)
{
    buffer_put(out, seconds == 0 ? bytes_of("", 1)
                                 : bytes_of((char[]){5, name, 0, 0, 0, (char)seconds}, 6));
}

static inline void device_connects(struct peer *p, struct device d)
{
    bool has_user = d.user != NULL && *d.user != '\0';
    bool has_password = d.password != NULL && *d.password != '\0';
    struct buffer body = {.max = SIZE_MAX};

    device_put_string(&body, "MQTT");
    device_put_u16(&body, (d.is_v5 ? 0x500u : 0x400u) | (has_user ? 0x80u : 0) |
                              (has_password ? 0x40u : 0) | (d.will_topic != NULL ? 4u : 0) |
                              (d.retains_will ? 0x20u : 0) | (d.keeps_session ? 0 : 2u));
    device_put_u16(&body, d.keep_alive_s);
    if (d.is_v5)
        device_put_seconds(&body, 0x11, d.session_expiry_s);
    device_put_string(&body, d.id == NULL ? "" : d.id);
    if (d.will_topic != NULL) {
        if (d.is_v5)
            device_put_seconds(&body, 0x18, d.will_delay_s);
        device_put_string(&body, d.will_topic);
        device_put_string(&body, d.will_payload == NULL ? "gone" : d.will_payload);
    }
    if (has_user)
        device_put_string(&body, d.user);
    if (has_password)
        device_put_string(&body, d.password);
    device_sends_buffer(p, 0x10, &body);
}

static inline void device_publishes(struct peer *p, unsigned qos, uint16_t id, const char *topic,
                                    const char *payload)
{
    struct buffer body = {.max = SIZE_MAX};

    device_put_string(&body, topic);
    if (qos > 0)
        device_put_u16(&body, id);
    buffer_put(&body, bytes_of("", device_is_v5(p)));
    buffer_put_str(&body, payload);
    device_sends_buffer(p, 0x30 | qos << 1, &body);
}

static inline void device_subscribes(struct peer *p, const char *filter)
{
    struct buffer body = {.max = SIZE_MAX};

    device_put_u16(&body, 1);
    buffer_put(&body, bytes_of("", device_is_v5(p)));
    device_put_string(&body, filter);
    buffer_put(&body, bytes_of("", 1));
    device_sends_buffer(p, 0x82, &body);
}

static inline void device_describe(struct buffer *out, int type, const unsigned char *body, int len,
                                   bool is_v5)
{
    int number = len < 2 ? 0 : body[0] << 8 | body[1];
    int head = 2 + number + is_v5;

    if (type == MQTT_PUBLISH)
        buffer_printf(out, "MSG %.*s \r\n%.*s\r\n", number, body + 2, len - head, body + head);
    else if (type == MQTT_PINGRESP)
        buffer_put_str(out, "PONG\r\n");
    else if (type == MQTT_SUBACK)
        buffer_put_str(out, body[len - 1] == 0 ? "SUBACK\r\n" : "-ERR in SUBACK\r\n");
    else if (type == MQTT_DISCONNECT)
        buffer_printf(out, "DISCONNECT %d\r\n", body[0]);
    else
        buffer_printf(out, "%s %d\r\n",
                      (const char *[16]){[MQTT_CONNACK] = "CONNACK",
                                         [MQTT_PUBACK] = "PUBACK",
                                         [MQTT_PUBREC] = "PUBREC",
                                         [MQTT_PUBCOMP] = "PUBCOMP",
                                         [MQTT_UNSUBACK] = "UNSUBACK"}[type],
                      number);
}

/* Returns the packets since the last call, as lines that resemble those of NATS. */
static inline const char *device_hears(struct peer *p)
{
    struct bytes in = peer_hears(p);
    const unsigned char *at = (const unsigned char *)in.data;
    const unsigned char *end = at + in.len;
    struct buffer out = {.max = SIZE_MAX};
    const char *text;

    while (at < end) {
        int type = *at >> 4;
        int len = 0;

        for (int shift = 0; shift == 0 || *at >= 128; shift += 7)
            len |= (*++at & 127) << shift;
        device_describe(&out, type, ++at, len, device_is_v5(p));
        at += len;
    }
    text = text_of("%.*s", (int)out.len, out.len == 0 ? "" : out.data);
    buffer_fini(&out);
    return text;
}

#endif
