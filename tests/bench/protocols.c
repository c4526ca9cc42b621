#include "tests/bench/protocols.h"

#include <stdio.h>
#include <string.h>

#include "cli/load/fail.h"
#include "cli/load/peer.h"

/* --- Redis ---
 *
 * Connections use RESP3, where the first byte tells a delivery from an answer. */

#define REDIS_PING "*1\r\n$4\r\nPING\r\n"

/* Gives the same name, language and version as the CONNECT of a NATS peer. */
static void redis_greet(struct peer *peer)
{
    peer_sendf(peer, "HELLO 3 SETNAME bench\r\n"
                     "CLIENT SETINFO LIB-NAME c\r\n"
                     "CLIENT SETINFO LIB-VER 1.0.0\r\n");
}

static size_t redis_subscribe(struct peer *peer, const char *subject, size_t size)
{
    int head_len = snprintf(NULL, 0, ">3\r\n$7\r\nmessage\r\n$%zu\r\n%s\r\n$%zu\r\n",
                            strlen(subject), subject, size);

    peer_sendf(peer, "SUBSCRIBE %s\r\n", subject);
    return (size_t)head_len + size + 2;
}

static struct frame_block redis_publish(const char *subject, size_t size)
{
    char head[FRAME_SUBJECT_MAX + 64];

    snprintf(head, sizeof head, "*3\r\n$7\r\nPUBLISH\r\n$%zu\r\n%s\r\n$%zu\r\n", strlen(subject),
             subject, size);
    return frame_block_fill(bytes_of_str(head), size, bytes_of_str("\r\n"));
}

static void redis_handle_line(struct peer *peer, struct bytes line)
{
    /* redis-server knows CLIENT SETINFO only from 7.2 on. */
    bool is_error = line.len > 0 && line.data[0] == '-' &&
                    memmem(line.data, line.len, "SETINFO", strlen("SETINFO")) == NULL;

    if (bytes_equal_str(line, "+PONG"))
        peer->pongs++;
    else if (is_error || peer->frame_len > 0)
        fail("%s: unexpected \"%.*s\"", peer->name, (int)line.len, line.data);
}

/* Takes one line. Most lines are answers to PUBLISH, which are too short for memchr() to be faster. */
static size_t redis_feed(struct peer *peer, const char *data, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        if (data[i] == '\n') {
            if (peer->frame_len > 0 || peer->line[0] != ':')
                redis_handle_line(peer, bytes_of(peer->line, peer->line_len));
            peer->line_len = 0;
            return i + 1;
        }
        if (data[i] != '\r' && peer->line_len < sizeof peer->line)
            peer->line[peer->line_len++] = data[i];
    }
    return len;
}

static const struct load_protocol redis = {
    .greet = redis_greet,
    .subscribe = redis_subscribe,
    .publish = redis_publish,
    .feed = redis_feed,
    .ping = {.data = REDIS_PING, .len = sizeof REDIS_PING - 1},
    .frame_start = '>',
};

/* --- MQTT ---
 *
 * Version 3.1.1, which all three servers know, with QoS 0. This does not use the code that it measures. */

enum packet_start {
    CONNECT = 0x10,
    CONNACK = 0x20,
    PUBLISH = 0x30,
    SUBSCRIBE = 0x82,
    SUBACK = 0x90,
    PINGRESP = 0xd0
};

#define MQTT_HEAD_MAX (FRAME_SUBJECT_MAX + 16)

/* Writes the fixed header of a packet with <len> more bytes, and returns its end. */
static char *put_fixed_header(char *out, enum packet_start start, size_t len)
{
    *out++ = (char)start;
    for (; len >= 128; len /= 128)
        *out++ = (char)(128 + len % 128);
    *out++ = (char)len;
    return out;
}

/* Writes a string of less than 256 bytes, with slashes instead of dots, and returns its end. */
static char *put_name(char *out, const char *name)
{
    *out++ = 0;
    *out++ = (char)strlen(name);
    for (; *name != '\0'; name++)
        *out++ = (char)(*name == '.' ? '/' : *name);
    return out;
}

/* Asks for a clean session, and a keep-alive of 600 seconds. */
static void mqtt_greet(struct peer *peer)
{
    static const char head[] = {0, 4, 'M', 'Q', 'T', 'T', 4, 2, 600 / 256, 600 % 256};
    char packet[MQTT_HEAD_MAX];
    char id[32];
    size_t id_len = (size_t)snprintf(id, sizeof id, "bench-%08d", peer->fd);
    char *end = put_fixed_header(packet, CONNECT, sizeof head + 2 + id_len);

    end = put_name(mempcpy(end, head, sizeof head), id);
    peer_send(peer, packet, (size_t)(end - packet));
}

/* Writes a PUBLISH up to its payload, and returns that length. */
static size_t put_publish_head(char out[MQTT_HEAD_MAX], const char *subject, size_t size)
{
    char *topic = put_fixed_header(out, PUBLISH, 2 + strlen(subject) + size);

    return (size_t)(put_name(topic, subject) - out);
}

static size_t mqtt_subscribe(struct peer *peer, const char *subject, size_t size)
{
    static const char packet_id[] = {0, 1};
    char packet[MQTT_HEAD_MAX];
    char *end = put_fixed_header(packet, SUBSCRIBE, sizeof packet_id + 2 + strlen(subject) + 1);

    end = put_name(mempcpy(end, packet_id, sizeof packet_id), subject);
    *end++ = 0; /* QoS */
    peer_send(peer, packet, (size_t)(end - packet));
    return put_publish_head(packet, subject, size) + size;
}

static struct frame_block mqtt_publish(const char *subject, size_t size)
{
    char head[MQTT_HEAD_MAX];
    size_t len = put_publish_head(head, subject, size);

    return frame_block_fill(bytes_of(head, len), size, bytes_of_str(""));
}

/* Takes one byte. All answers have a few bytes, and end with 0 unless they refuse something. */
static size_t mqtt_feed(struct peer *peer, const char *data, size_t len)
{
    uint8_t start;

    (void)len;
    peer->line[peer->line_len++] = data[0];
    start = (uint8_t)peer->line[0];
    if ((start != CONNACK && start != SUBACK && start != PINGRESP) ||
        peer->line_len == sizeof peer->line)
        fail("%s: unexpected packet 0x%02x", peer->name, start);
    if (peer->line_len < 2 || peer->line_len < 2U + (uint8_t)peer->line[1])
        return 1;
    if (data[0] != 0)
        fail("%s: packet 0x%02x has the error %u", peer->name, start, (uint8_t)data[0]);
    peer->pongs += start == PINGRESP;
    peer->line_len = 0;
    return 1;
}

static const struct load_protocol mqtt = {
    .greet = mqtt_greet,
    .subscribe = mqtt_subscribe,
    .publish = mqtt_publish,
    .feed = mqtt_feed,
    .ping = {.data = "\xc0\x00", .len = 2},
    .frame_start = PUBLISH,
};

const struct load_protocol *const protocols[PROTOCOL_COUNT] = {
    [PROTOCOL_REDIS] = &redis,
    [PROTOCOL_MQTT] = &mqtt,
};
