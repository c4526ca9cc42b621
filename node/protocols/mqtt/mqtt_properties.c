#include "node/protocols/mqtt/mqtt_properties.h"

#include "lib/base/minmax.h"
#include "lib/base/text.h"
#include "lib/nats/headers.h"
#include "lib/nats/subject.h"
#include "node/protocols/mqtt/mqtt_packets.h"
#include "node/protocols/mqtt/mqtt_topics.h"

#include <ctype.h>

static const struct property_header {
    const char *name;
    enum mqtt_property_id id;
    unsigned number_bytes;                                     /* 0: its value is a text */
} property_headers[] = {{"Mqtt-User-", MQTT_USER_PROPERTY, 0}, /* the property's name follows */
                        {"Mqtt-Correlation-Data", MQTT_CORRELATION_DATA, 0},
                        {"Mqtt-Content-Type", MQTT_CONTENT_TYPE, 0},
                        {"Mqtt-Payload-Format", MQTT_PAYLOAD_FORMAT, 1},
                        {MESSAGE_EXPIRY_HEADER, MQTT_MESSAGE_EXPIRY, 4},
                        {0}};

/* --- from a device ---------------------------------------------------------------------------- */

/* Appends a header's name or value, with unsafe bytes escaped as in "~20". NATS libraries trim the blanks around
 * values, and accept few characters in names. */
static void put_escaped(struct buffer *out, struct bytes text, bool is_name)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = (uint8_t)text.data[i];
        bool is_plain = is_name    ? isalnum(c) || c == '-' || c == '_' || c == '.'
                        : c == ' ' ? i > 0 && i + 1 < text.len
                                   : c > ' ' && c < SUBJECT_ESCAPE;
        char escape[SUBJECT_ESCAPE_BYTES];

        subject_write_escape((char)c, escape);
        buffer_put(out, is_plain ? bytes_of(text.data + i, 1) : bytes_of(escape, sizeof escape));
    }
}

struct bytes mqtt_properties_to_headers(struct bytes properties, struct buffer *out)
{
    struct bytes response_topic = bytes_of("", 0);
    size_t begin = out->len;

    while (properties.len > 0) {
        struct mqtt_property p = mqtt_take_property(&properties);
        const struct property_header *header = property_headers;

        if (p.id == MQTT_RESPONSE_TOPIC)
            response_topic = p.text;
        while (header->name != NULL && header->id != p.id)
            header++;
        if (header->name == NULL)
            continue;
        buffer_put_str(out, out->len == begin ? HEADERS_VERSION "\r\n" : "\r\n");
        buffer_put_str(out, header->name);
        put_escaped(out, p.name, true);
        buffer_put_str(out, ": ");
        if (header->number_bytes > 0)
            buffer_put_u64(out, p.number);
        else if (p.text.len == 0) /* some libraries cannot read a header without a value */
            buffer_put_str(out, "~");
        put_escaped(out, p.text, false);
    }
    if (out->len > begin)
        buffer_put_str(out, "\r\n\r\n");
    return response_topic;
}

/* --- to a device ------------------------------------------------------------------------------ */

/* A quarter more leaves room for the headers that nodes add. */
#define HEADERS_READ_MAX (MQTT_HEADERS_LIMIT + MQTT_HEADERS_LIMIT / 4)

static void write_integer(struct buffer *w, uint64_t number, unsigned bytes)
{
    while (bytes-- > 0)
        buffer_put(w, bytes_of(&(char){(char)(number >> 8 * bytes)}, 1));
}

/* Reverses put_escaped(), and appends the result behind its length. Returns false if <is_string> is set and the result
 * is no valid MQTT string. */
static bool write_unescaped(struct buffer *w, struct bytes text, bool is_string)
{
    char room[HEADERS_READ_MAX];
    size_t len = 0;

    if (bytes_equal_str(text, "~"))
        text.len = 0;
    while (text.len > 0) {
        int byte = subject_read_escape(text);

        room[len++] = (char)(byte >= 0 ? byte : text.data[0]);
        text = bytes_after(text, byte >= 0 ? SUBJECT_ESCAPE_BYTES : 1);
    }
    write_integer(w, len, 2);
    buffer_put(w, bytes_of(room, len));
    return !is_string || mqtt_is_string(bytes_of(room, len));
}

/* Returns the message's expiry interval minus the time that it has spent in the store [MQTT-3.3.2-6], but at least
 * 1. */
static uint64_t remaining_s(uint64_t expiry_s, struct bytes headers)
{
    struct bytes age = headers_value(headers, bytes_of_str("\n" LAST_VALUE_AGE_HEADER ":"));
    uint64_t age_ms;

    if (!bytes_to_u64(age, UINT64_MAX, &age_ms))
        return expiry_s;
    return age_ms / 1000 < expiry_s ? expiry_s - age_ms / 1000 : 1;
}

/* Appends the property for one header. <name> is what follows header->name, such as "room" in "Mqtt-User-room". Returns
 * false if the property is invalid. The caller must then discard what was appended. */
static bool write_property(struct buffer *w, const struct property_header *header,
                           struct bytes name, struct bytes value, struct bytes headers)
{
    bool is_expiry = header->id == MQTT_MESSAGE_EXPIRY;
    uint64_t number;

    write_integer(w, header->id, 1);
    if (header->id == MQTT_USER_PROPERTY ? !write_unescaped(w, name, true) : name.len > 0)
        return false;
    if (header->number_bytes == 0)
        return write_unescaped(w, value, header->id != MQTT_CORRELATION_DATA);
    if (!bytes_to_u64(value, is_expiry ? UINT32_MAX : 1, &number) || (is_expiry && number == 0))
        return false;
    write_integer(w, is_expiry ? remaining_s(number, headers) : number, header->number_bytes);
    return true;
}

/* Returns the length. A property is always shorter than its header. */
static size_t convert_headers(struct bytes headers, char out[HEADERS_READ_MAX])
{
    struct buffer w = buffer_over(out, HEADERS_READ_MAX);
    struct bytes line, name, value;
    uint64_t written = 0; /* a bit for each property that must not occur again */

    if (headers.len == 0 || memmem(headers.data, headers.len, "\nMqtt-", 6) == NULL)
        return 0;
    for (struct bytes rest = headers; headers_take_line(&rest, &line);) {
        const struct property_header *header = property_headers;
        size_t begin = w.len;

        if (!headers_split(line, &name, &value))
            continue;
        while (header->name != NULL && !bytes_skip(&name, header->name))
            header++;
        if (header->name == NULL || (written >> header->id & 1) != 0 ||
            !write_property(&w, header, name, value, headers))
            w.len = begin;
        else if (header->id != MQTT_USER_PROPERTY)
            written |= UINT64_C(1) << header->id;
    }
    return w.len;
}

size_t mqtt_properties_write(struct bytes reply, struct bytes headers, char *out)
{
    /* A cache of the last conversion. Each subscription gets a packet of its own, so the same headers may come a
     * thousand times in a row. */
    static _Thread_local struct {
        size_t headers_len, properties_len;
        char headers[HEADERS_READ_MAX], properties[HEADERS_READ_MAX];
    } last;
    struct buffer w = buffer_over(out, reply.len + headers.len + 3);
    char room[MQTT_STRING_BYTES_MAX];
    struct bytes topic;
    bool has_topic = reply.len <= sizeof room && mqtt_subject_to_topic(reply, room, &topic);

    headers.len = min_of(headers.len, HEADERS_READ_MAX);
    if (!bytes_equal(headers, bytes_of(last.headers, last.headers_len))) {
        text_append(last.headers, headers);
        last.headers_len = headers.len;
        last.properties_len = convert_headers(headers, last.properties);
    }
    if (out == NULL)
        return (has_topic ? 3 + topic.len : 0) + last.properties_len;
    if (has_topic) {
        write_integer(&w, MQTT_RESPONSE_TOPIC, 1);
        write_integer(&w, topic.len, 2);
        buffer_put(&w, topic);
    }
    buffer_put(&w, bytes_of(last.properties, last.properties_len));
    return w.len;
}
