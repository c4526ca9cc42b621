#include "node/protocols/mqtt/mqtt_packets.h"

#include "node/protocols/mqtt/mqtt_topics.h"

#define NUMBER_BYTES_MAX 4

enum connect_flag {
    FLAG_RESERVED = 0x01,
    FLAG_CLEAN = 0x02,
    FLAG_WILL = 0x04,
    FLAG_WILL_QOS = 0x18,
    FLAG_WILL_RETAIN = 0x20,
    FLAG_PASSWORD = 0x40,
    FLAG_USER = 0x80
};

enum property {
    PROPERTY_SUBSCRIPTION_ID = 0x0b,
    PROPERTY_SESSION_EXPIRY = 0x11,
    PROPERTY_ASSIGNED_ID = 0x12,
    PROPERTY_AUTH_METHOD = 0x15,
    PROPERTY_AUTH_DATA = 0x16,
    PROPERTY_WANTS_PROBLEMS = 0x17,
    PROPERTY_WANTS_RESPONSE_INFO = 0x19,
    PROPERTY_RECEIVE_MAX = 0x21,
    PROPERTY_TOPIC_ALIAS_MAX = 0x22,
    PROPERTY_PACKET_MAX = 0x27,
    PROPERTY_HAS_SHARED = 0x2a
};

/* Reads the fields of a packet's body. After the first error, all further fields are empty, so a caller needs to check
 * <error> only at the end. */
struct reader {
    struct bytes rest;
    const char *error;
};

static void fail_if(struct reader *r, bool is_wrong, const char *error)
{
    if (is_wrong && r->error == NULL) {
        r->error = error;
        r->rest.len = 0;
    }
}

static inline struct bytes take_bytes(struct reader *r, size_t len)
{
    struct bytes taken = bytes_of(r->rest.data, len <= r->rest.len ? len : 0);

    r->rest = bytes_after(r->rest, taken.len);
    fail_if(r, taken.len != len, "a field is longer than its packet");
    return taken;
}

static inline uint32_t take_integer(struct reader *r, size_t len)
{
    struct bytes digits = take_bytes(r, len);
    uint32_t value = 0;

    for (size_t i = 0; i < digits.len; i++)
        value = value << 8 | (uint8_t)digits.data[i];
    return value;
}

/* Reads a variable byte integer, and returns its length. That is above NUMBER_BYTES_MAX if the number is too long,
 * and otherwise above in.len if it is incomplete. */
static inline size_t read_number(struct bytes in, uint32_t *value)
{
    size_t i = 0;

    *value = 0;
    for (; i < in.len && i < NUMBER_BYTES_MAX; i++) {
        *value |= (uint32_t)(in.data[i] & 0x7f) << 7 * i;
        if ((in.data[i] & 0x80) == 0)
            break;
    }
    return i + 1;
}

static uint32_t take_number(struct reader *r)
{
    uint32_t value;
    size_t len = read_number(r->rest, &value);

    fail_if(r, len > NUMBER_BYTES_MAX, "a number has more than four bytes");
    take_bytes(r, len);
    return value;
}

static inline struct bytes take_binary(struct reader *r)
{
    return take_bytes(r, take_integer(r, 2));
}

static struct bytes take_string(struct reader *r)
{
    struct bytes text = take_binary(r);

    fail_if(r, !mqtt_is_string(text), "a string is not UTF-8, or has a control character");
    return text;
}

static inline uint16_t take_id(struct reader *r)
{
    uint16_t id = (uint16_t)take_integer(r, 2);

    fail_if(r, id == 0, "the packet id is 0");
    return id;
}

static struct reader take_properties(struct reader *r, bool is_v5)
{
    return (struct reader){.rest = take_bytes(r, is_v5 ? take_number(r) : 0)};
}

static struct mqtt_property take_property(struct reader *r)
{
    struct mqtt_property p = {.id = (enum mqtt_property_id)take_integer(r, 1)};

    if (p.id == MQTT_USER_PROPERTY)
        p.name = take_string(r);
    if (p.id == MQTT_PAYLOAD_FORMAT || p.id == MQTT_MESSAGE_EXPIRY || p.id == MQTT_WILL_DELAY)
        p.number = take_integer(r, p.id == MQTT_PAYLOAD_FORMAT ? 1 : 4);
    else if (p.id == MQTT_CORRELATION_DATA)
        p.text = take_binary(r);
    else if (p.id == MQTT_USER_PROPERTY || p.id == MQTT_CONTENT_TYPE || p.id == MQTT_RESPONSE_TOPIC)
        p.text = take_string(r);
    else
        fail_if(r, true, "a topic alias, or an unknown property");
    return p;
}

struct mqtt_property mqtt_take_property(struct bytes *properties)
{
    struct reader r = {.rest = *properties};
    struct mqtt_property p = take_property(&r);

    *properties = r.rest;
    return p;
}

/* Checks and returns the properties of a message. <will_delay_s> is NULL, unless that is a will. */
static struct bytes take_message_properties(struct reader *r, bool is_v5, uint32_t *will_delay_s)
{
    struct reader block = take_properties(r, is_v5);
    struct bytes all = block.rest;

    for (uint64_t seen = 0; block.rest.len > 0;) {
        struct mqtt_property p = take_property(&block);
        uint64_t bit = p.id == MQTT_USER_PROPERTY ? 0 : UINT64_C(1) << p.id % 64;

        fail_if(&block, (seen & bit) != 0, "a property occurs twice");
        seen |= bit;
        if (p.id == MQTT_WILL_DELAY && will_delay_s != NULL)
            *will_delay_s = p.number;
    }
    fail_if(r, block.error != NULL, block.error);
    return all;
}

static const char *finish(struct reader *r)
{
    fail_if(r, r->rest.len > 0, "bytes follow the last field");
    return r->error;
}

static const char *check_first_byte(enum mqtt_type type, unsigned flags)
{
    if (type == MQTT_PUBLISH)
        return (flags & 6) == 6 ? "the QoS is 3" : NULL;
    if (type < MQTT_CONNECT || type > MQTT_DISCONNECT || type == MQTT_CONNACK ||
        type == MQTT_SUBACK || type == MQTT_UNSUBACK || type == MQTT_PINGRESP)
        return "unexpected packet type";
    /* These three types must have the flags 0010, and the others 0000. */
    if (type == MQTT_PUBREL || type == MQTT_SUBSCRIBE || type == MQTT_UNSUBSCRIBE)
        flags ^= 2;
    return flags != 0 ? "wrong flags in the fixed header" : NULL;
}

const char *mqtt_read_packet(struct bytes in, struct mqtt_packet *packet)
{
    uint32_t body_len;
    size_t head_len;

    *packet = (struct mqtt_packet){.len = in.len + 1};
    if (in.len == 0)
        return NULL;
    packet->type = (enum mqtt_type)((uint8_t)in.data[0] >> 4);
    packet->flags = (uint8_t)(in.data[0] & 0x0f);
    head_len = 1 + read_number(bytes_after(in, 1), &body_len);
    if (head_len > 1 + NUMBER_BYTES_MAX)
        return "the remaining length has more than four bytes";
    if (head_len <= in.len) {
        packet->len = head_len + body_len;
        packet->body =
            bytes_of(in.data + head_len, packet->len <= in.len ? body_len : in.len - head_len);
    }
    if (packet->type == MQTT_PINGREQ && body_len > 0)
        return "PINGREQ has a body";
    return check_first_byte(packet->type, packet->flags);
}

static void take_connect_properties(struct reader *r, struct mqtt_connect *connect)
{
    struct reader block = take_properties(r, connect->is_v5);

    while (block.rest.len > 0) {
        uint32_t name = take_integer(&block, 1);

        if (name == PROPERTY_SESSION_EXPIRY) {
            connect->session_expiry_s = take_integer(&block, 4);
            connect->wants_session = connect->session_expiry_s > 0;
        } else if (name == PROPERTY_PACKET_MAX) {
            connect->packet_bytes_max = take_integer(&block, 4);
            fail_if(&block, connect->packet_bytes_max == 0, "the maximum packet size is 0");
        } else if (name == PROPERTY_WANTS_PROBLEMS || name == PROPERTY_WANTS_RESPONSE_INFO) {
            take_bytes(&block, 1);
        } else if (name == PROPERTY_RECEIVE_MAX || name == PROPERTY_TOPIC_ALIAS_MAX) {
            take_bytes(&block, 2);
        } else if (name == PROPERTY_AUTH_METHOD || name == PROPERTY_AUTH_DATA) {
            take_binary(&block);
            connect->refusal = MQTT_BAD_AUTH_METHOD; /* [MQTT-4.12.0-1] */
        } else {
            fail_if(&block, name != MQTT_USER_PROPERTY, "unknown property");
            take_string(&block);
            take_string(&block);
        }
    }
    fail_if(r, block.error != NULL, block.error);
}

const char *mqtt_read_connect(const struct mqtt_packet *packet, struct mqtt_connect *connect)
{
    struct reader r = {.rest = packet->body};
    struct bytes name = take_binary(&r);
    bool is_old = bytes_equal_str(name, "MQIsdp");
    uint32_t version = take_integer(&r, 1);
    uint8_t level = version & 0x7f; /* 3: MQTT 3.1, 4: MQTT 3.1.1, 5: MQTT 5 */
    uint32_t flags;

    *connect = (struct mqtt_connect){.packet_bytes_max = UINT32_MAX};
    fail_if(&r, !is_old && !bytes_equal_str(name, "MQTT"), "unknown protocol name");
    if (is_old ? level != 3 : level != 4 && level != 5) {
        connect->refusal = MQTT_BAD_VERSION;
        return r.error;
    }
    flags = take_integer(&r, 1);
    connect->is_v5 = level == 5;
    connect->is_bridge = version != level && !connect->is_v5;
    connect->wants_session = !connect->is_v5 && !(flags & FLAG_CLEAN);
    connect->is_will_retained = flags & FLAG_WILL_RETAIN;
    fail_if(&r, flags & FLAG_RESERVED, "the reserved flag is set");
    fail_if(&r, (flags & FLAG_WILL_QOS) == FLAG_WILL_QOS, "the QoS is 3");
    fail_if(&r, !(flags & FLAG_WILL) && (flags & (FLAG_WILL_QOS | FLAG_WILL_RETAIN)),
            "flags of a will without a will");
    fail_if(&r, !connect->is_v5 && (flags & FLAG_PASSWORD) && !(flags & FLAG_USER),
            "a password without a user name");
    connect->keep_alive_s = (uint16_t)take_integer(&r, 2);
    take_connect_properties(&r, connect);
    connect->client_id = take_string(&r);
    if (flags & FLAG_WILL) {
        connect->will_properties =
            take_message_properties(&r, connect->is_v5, &connect->will_delay_s);
        connect->will_topic = take_string(&r);
        connect->will_payload = take_binary(&r);
    }
    if (flags & FLAG_USER)
        connect->user = take_string(&r);
    if (flags & FLAG_PASSWORD)
        connect->password = take_binary(&r);
    if (connect->client_id.len == 0 && connect->wants_session && !connect->is_v5)
        connect->refusal = MQTT_BAD_CLIENT_ID;
    return finish(&r);
}

const char *mqtt_read_publish(const struct mqtt_packet *packet, bool is_v5,
                              struct mqtt_publish *publish)
{
    struct reader r = {.rest = packet->body};

    publish->qos = packet->flags >> 1 & 3;
    publish->is_retained = packet->flags & 1;
    publish->topic = take_binary(&r);
    publish->id = publish->qos > 0 ? take_id(&r) : 0;
    publish->properties = is_v5 ? take_message_properties(&r, true, NULL) : bytes_of("", 0);
    publish->payload = r.rest;
    return r.error;
}

const char *mqtt_read_ack(const struct mqtt_packet *packet, bool is_v5, uint16_t *id)
{
    struct reader r = {.rest = packet->body};

    *id = take_id(&r);
    return is_v5 ? r.error : finish(&r);
}

const char *mqtt_read_disconnect(const struct mqtt_packet *packet, bool is_v5, bool *keeps_will)
{
    struct reader r = {.rest = packet->body};

    /* Only the reason "normal disconnection" deletes the will [MQTT-3.1.2-8]. */
    *keeps_will = r.rest.len > 0 && r.rest.data[0] != MQTT_OK;
    return is_v5 ? NULL : finish(&r);
}

const char *mqtt_read_filters(const struct mqtt_packet *packet, bool is_v5,
                              struct mqtt_filters *filters)
{
    struct reader r = {.rest = packet->body};
    uint16_t id = take_id(&r);
    struct reader block = take_properties(&r, is_v5);

    *filters = (struct mqtt_filters){
        .rest = r.rest, .id = id, .has_options = packet->type == MQTT_SUBSCRIBE};
    while (block.rest.len > 0) {
        uint32_t name = take_integer(&block, 1);

        if (name == PROPERTY_SUBSCRIPTION_ID && filters->has_options) {
            filters->subscription_id = take_number(&block);
            fail_if(&block, filters->subscription_id == 0, "the subscription identifier is 0");
        } else {
            fail_if(&block, name != MQTT_USER_PROPERTY, "unknown property");
            take_string(&block);
            take_string(&block);
        }
    }
    fail_if(&r, block.error != NULL, block.error);
    fail_if(&r, r.rest.len == 0, "the packet has no filter");
    for (; r.rest.len > 0; filters->count++) {
        uint32_t options;

        take_string(&r);
        options = take_integer(&r, filters->has_options ? 1 : 0);
        /* Bits 0 and 1 are the QoS, and in MQTT 5 bits 4 and 5 are the retain handling. Neither may be 3. */
        fail_if(&r, (options & 3) == 3 || options >= (is_v5 ? 0x30 : 0x03),
                "wrong options of a filter");
    }
    return r.error;
}

struct mqtt_filter mqtt_take_filter(struct mqtt_filters *filters)
{
    struct reader r = {.rest = filters->rest};
    struct bytes text = take_binary(&r);
    uint32_t options = take_integer(&r, filters->has_options ? 1 : 0);

    filters->rest = r.rest;
    filters->count--;
    return (struct mqtt_filter){.text = text,
                                .qos = options & 3,
                                .is_no_local = options & 4,
                                .keeps_retain_flag = options & 8,
                                .retain_handling = (enum mqtt_retain_handling)(options >> 4)};
}

static size_t number_len(size_t value)
{
    return value < 1 << 7 ? 1 : value < 1 << 14 ? 2 : value < 1 << 21 ? 3 : 4;
}

static char *write_number(char *out, size_t value)
{
    for (; value >= 0x80; value >>= 7)
        *out++ = (char)(value | 0x80);
    *out++ = (char)value;
    return out;
}

static void put_number(struct buffer *out, size_t value)
{
    char text[NUMBER_BYTES_MAX];

    buffer_put(out, bytes_of(text, (size_t)(write_number(text, value) - text)));
}

/* Appends its arguments as bytes. */
#define PUT(out, ...)                                                                              \
    buffer_put(out, bytes_of((const char *)(const uint8_t[]){__VA_ARGS__},                         \
                             sizeof((const uint8_t[]){__VA_ARGS__})))

/* Translates a reason code of MQTT 5 into a return code of MQTT 3. */
static uint8_t old_connack_code(enum mqtt_code code)
{
    if (code == MQTT_IMPLEMENTATION_ERROR) /* a session is refused */
        code = MQTT_BAD_CLIENT_ID;
    if (code >= MQTT_BAD_VERSION && code <= MQTT_NOT_AUTHORIZED)
        return (const uint8_t[]){1, 2, 4, 5}[code - MQTT_BAD_VERSION];
    return code == MQTT_OK ? 0 : 3;
}

void mqtt_put_connack(struct buffer *out, bool is_v5, enum mqtt_code code, struct bytes assigned_id,
                      bool wants_session, uint32_t packet_bytes_max)
{
    size_t block_len =
        7 + (assigned_id.len > 0 ? 3 + assigned_id.len : 0) + (wants_session ? 5 : 0);

    PUT(out, MQTT_CONNACK << 4);
    if (!is_v5) {
        PUT(out, 2, 0, old_connack_code(code));
        return;
    }
    if (code != MQTT_OK) {
        PUT(out, 3, 0, (uint8_t)code, 0);
        return;
    }
    put_number(out, 2 + number_len(block_len) + block_len);
    PUT(out, 0, MQTT_OK);
    put_number(out, block_len);
    PUT(out, PROPERTY_HAS_SHARED, 1, PROPERTY_PACKET_MAX, (uint8_t)(packet_bytes_max >> 24),
        (uint8_t)(packet_bytes_max >> 16), (uint8_t)(packet_bytes_max >> 8),
        (uint8_t)packet_bytes_max);
    if (assigned_id.len > 0) {
        PUT(out, PROPERTY_ASSIGNED_ID, (uint8_t)(assigned_id.len >> 8), (uint8_t)assigned_id.len);
        buffer_put(out, assigned_id);
    }
    if (wants_session)
        PUT(out, PROPERTY_SESSION_EXPIRY, 0, 0, 0, 0);
}

void mqtt_put_ack(struct buffer *out, enum mqtt_type type, uint16_t id, enum mqtt_code code)
{
    PUT(out, (uint8_t)(type << 4), code == MQTT_OK ? 2 : 4, (uint8_t)(id >> 8), (uint8_t)id);
    if (code != MQTT_OK)
        PUT(out, (uint8_t)code, 0);
}

void mqtt_put_pingresp(struct buffer *out)
{
    PUT(out, MQTT_PINGRESP << 4, 0);
}

void mqtt_put_disconnect(struct buffer *out, enum mqtt_code code)
{
    PUT(out, MQTT_DISCONNECT << 4, 2, (uint8_t)code, 0);
}

void mqtt_put_filter_ack(struct buffer *out, enum mqtt_type type, bool is_v5, uint16_t id,
                         struct bytes codes)
{
    if (!is_v5 && type == MQTT_UNSUBACK)
        codes.len = 0;
    PUT(out, (uint8_t)(type << 4));
    put_number(out, (is_v5 ? 3 : 2) + codes.len);
    PUT(out, (uint8_t)(id >> 8), (uint8_t)id);
    if (is_v5)
        PUT(out, 0);
    for (size_t i = 0; i < codes.len; i++)
        PUT(out,
            (uint8_t)(is_v5 || codes.data[i] == MQTT_OK ? codes.data[i] : MQTT_UNSPECIFIED_ERROR));
}

static size_t all_properties_len(struct mqtt_delivery delivery)
{
    return delivery.properties_len +
           (delivery.subscription_id > 0 ? 1 + number_len(delivery.subscription_id) : 0);
}

/* The length of the topic and the properties of a PUBLISH. */
static size_t fields_len(struct mqtt_delivery delivery, size_t topic_len)
{
    size_t len = all_properties_len(delivery);

    return 2 + topic_len + (delivery.is_v5 ? number_len(len) + len : 0);
}

size_t mqtt_publish_head_len(struct mqtt_delivery delivery, size_t topic_len, size_t payload_len)
{
    size_t len = fields_len(delivery, topic_len);

    return len + payload_len > MQTT_NUMBER_MAX ? 0 : 1 + number_len(len + payload_len) + len;
}

size_t mqtt_write_publish_head(char *out, struct mqtt_delivery delivery, struct bytes topic,
                               size_t payload_len)
{
    size_t body_len = fields_len(delivery, topic.len) + payload_len;
    char *at = out;

    if (body_len > MQTT_NUMBER_MAX)
        return 0;
    *at++ = (char)(MQTT_PUBLISH << 4 | delivery.is_retained);
    at = write_number(at, body_len);
    *at++ = (char)(topic.len >> 8);
    *at++ = (char)topic.len;
    memcpy(at, topic.data, topic.len);
    at += topic.len;
    if (delivery.is_v5)
        at = write_number(at, all_properties_len(delivery));
    if (delivery.is_v5 && delivery.subscription_id > 0) {
        *at++ = PROPERTY_SUBSCRIPTION_ID;
        at = write_number(at, delivery.subscription_id);
    }
    return (size_t)(at - out) + delivery.properties_len;
}
