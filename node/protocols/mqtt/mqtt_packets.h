/* mqtt_packets: reads the packets of MQTT clients, and writes those of a server that delivers at QoS 0.
 *
 *     error = mqtt_read_packet(in, &packet);
 *     if (error == NULL && packet.len <= in.len && packet.type == MQTT_PUBLISH)
 *         error = mqtt_read_publish(&packet, is_v5, &publish);
 *
 * The readers keep no state, and their results point into the input. Each returns NULL, or a constant text for the
 * log that says why the packet is malformed. Then close the connection without an answer.
 * The sources of the rules are the OASIS standards MQTT 3.1.1 and MQTT 5.0. MQTT 3.1 has the formats of 3.1.1.
 *
 * Threads    Any. The readers allocate nothing. */
#ifndef NATTER_NODE_PROTOCOLS_MQTT_MQTT_PACKETS_H
#define NATTER_NODE_PROTOCOLS_MQTT_MQTT_PACKETS_H

#include "lib/base/buffer.h"

#define MQTT_NUMBER_MAX 268435455 /* of a remaining length or a subscription identifier */
#define MQTT_STRING_BYTES_MAX 65535

enum mqtt_type {
    MQTT_CONNECT = 1,
    MQTT_CONNACK,
    MQTT_PUBLISH,
    MQTT_PUBACK,
    MQTT_PUBREC,
    MQTT_PUBREL,
    MQTT_PUBCOMP,
    MQTT_SUBSCRIBE,
    MQTT_SUBACK,
    MQTT_UNSUBSCRIBE,
    MQTT_UNSUBACK,
    MQTT_PINGREQ,
    MQTT_PINGRESP,
    MQTT_DISCONNECT
};

/* Reason codes of MQTT 5. The writers translate them for older clients. */
enum mqtt_code {
    MQTT_OK = 0x00,
    MQTT_NO_SUBSCRIPTION = 0x11,
    MQTT_UNSPECIFIED_ERROR = 0x80,
    MQTT_MALFORMED = 0x81,
    MQTT_PROTOCOL_ERROR = 0x82,
    MQTT_IMPLEMENTATION_ERROR = 0x83,
    MQTT_BAD_VERSION = 0x84,
    MQTT_BAD_CLIENT_ID = 0x85,
    MQTT_BAD_USER = 0x86,
    MQTT_NOT_AUTHORIZED = 0x87,
    MQTT_UNAVAILABLE = 0x88,
    MQTT_BAD_AUTH_METHOD = 0x8c,
    MQTT_TAKEN_OVER = 0x8e,
    MQTT_BAD_FILTER = 0x8f,
    MQTT_BAD_TOPIC = 0x90,
    MQTT_TOO_LARGE = 0x95,
    MQTT_QUOTA_EXCEEDED = 0x97,
    MQTT_ADMINISTRATIVE_ACTION = 0x98,
    MQTT_QOS_NOT_SUPPORTED = 0x9b
};

struct mqtt_packet {
    enum mqtt_type type; /* 0 if the input is empty */
    uint8_t flags;
    size_t len;        /* of the whole packet; one more than the input has while that is unknown */
    struct bytes body; /* as much of it as has arrived */
};

/* Reads the fixed header that begins <in>. The packet is complete if packet->len <= in.len. Otherwise compare the
 * length with your limit, and call again when so many bytes have arrived. Refuses wrong flags, and the types that no
 * client may send, from the first byte on. PINGREQ needs no other reader. */
const char *mqtt_read_packet(struct bytes in, struct mqtt_packet *packet);

/* A text that is not given has data == NULL. */
struct mqtt_connect {
    /* Not MQTT_OK: answer with this code, and close. That is an unknown version, enhanced
     * authentication, or an empty client id together with a wish for a session before MQTT 5. */
    enum mqtt_code refusal;
    bool is_v5;
    bool is_bridge;     /* the protocol level's highest bit, which mosquitto sets before MQTT 5 */
    bool wants_session; /* no "clean" flag before MQTT 5; in MQTT 5 a session expiry above 0 */
    bool is_will_retained;
    uint16_t keep_alive_s;     /* 0: none */
    uint32_t packet_bytes_max; /* that the client takes; UINT32_MAX if it names no limit */
    uint32_t session_expiry_s;
    uint32_t will_delay_s;
    struct bytes client_id;  /* empty: make one up */
    struct bytes will_topic; /* check it with mqtt_topic_to_subject() */
    struct bytes will_payload;
    struct bytes will_properties;
    struct bytes user;
    struct bytes password; /* any bytes */
};

const char *mqtt_read_connect(const struct mqtt_packet *packet, struct mqtt_connect *connect);

struct mqtt_publish {
    struct bytes topic; /* not checked yet: mqtt_topic_to_subject() does that */
    struct bytes payload;
    struct bytes properties; /* checked; see mqtt_take_property() */
    uint16_t id;             /* 0 at QoS 0 */
    uint8_t qos;
    bool is_retained;
};

const char *mqtt_read_publish(const struct mqtt_packet *packet, bool is_v5,
                              struct mqtt_publish *publish);

/* The properties of messages and wills. */
enum mqtt_property_id {
    MQTT_PAYLOAD_FORMAT = 0x01,
    MQTT_MESSAGE_EXPIRY = 0x02,
    MQTT_CONTENT_TYPE = 0x03,
    MQTT_RESPONSE_TOPIC = 0x08,
    MQTT_CORRELATION_DATA = 0x09,
    MQTT_WILL_DELAY = 0x18,
    MQTT_USER_PROPERTY = 0x26
};

struct mqtt_property {
    enum mqtt_property_id id;
    uint32_t number;
    struct bytes name; /* of a user property */
    struct bytes text;
};

/* Removes the next property from those of a message or a will, which are not empty. */
struct mqtt_property mqtt_take_property(struct bytes *properties);

/* Reads PUBACK, PUBREC, PUBREL or PUBCOMP. */
const char *mqtt_read_ack(const struct mqtt_packet *packet, bool is_v5, uint16_t *id);

const char *mqtt_read_disconnect(const struct mqtt_packet *packet, bool is_v5, bool *keeps_will);

/* A SUBSCRIBE or UNSUBSCRIBE. Copy it to read the filters twice. */
struct mqtt_filters {
    struct bytes rest;        /* the filters that have not been taken */
    uint32_t count;           /* their number */
    uint32_t subscription_id; /* 0: none */
    uint16_t id;
    bool has_options; /* it is a SUBSCRIBE */
};

enum mqtt_retain_handling { MQTT_SEND_RETAINED, MQTT_SEND_RETAINED_IF_NEW, MQTT_SEND_NO_RETAINED };

struct mqtt_filter {
    struct bytes text; /* valid UTF-8; mqtt_filter_to_subjects() checks the rest */
    uint8_t qos;
    bool is_no_local;
    bool keeps_retain_flag;
    enum mqtt_retain_handling retain_handling;
};

/* Checks the whole packet, which has at least one filter. */
const char *mqtt_read_filters(const struct mqtt_packet *packet, bool is_v5,
                              struct mqtt_filters *filters);

/* Removes the next filter. filters->count must be above 0. */
struct mqtt_filter mqtt_take_filter(struct mqtt_filters *filters);

/* Appends CONNACK, always without "session present". With MQTT_OK, an MQTT 5 client also learns the <assigned_id> if
 * that is not empty, the largest packet that it may send, and that its session ends with the connection if it
 * <wants_session>. */
void mqtt_put_connack(struct buffer *out, bool is_v5, enum mqtt_code code, struct bytes assigned_id,
                      bool wants_session, uint32_t packet_bytes_max);

/* Appends PUBACK, PUBREC or PUBCOMP. Only MQTT 5 has other codes than MQTT_OK. */
void mqtt_put_ack(struct buffer *out, enum mqtt_type type, uint16_t id, enum mqtt_code code);

void mqtt_put_pingresp(struct buffer *out);

/* Appends DISCONNECT. Only MQTT 5 has it, and only after a successful CONNACK. */
void mqtt_put_disconnect(struct buffer *out, enum mqtt_code code);

/* Appends SUBACK or UNSUBACK. <codes> has one enum mqtt_code, as a byte, for each filter. */
void mqtt_put_filter_ack(struct buffer *out, enum mqtt_type type, bool is_v5, uint16_t id,
                         struct bytes codes);

/* The form of a PUBLISH to a client. */
struct mqtt_delivery {
    uint32_t subscription_id; /* 0: none; only with is_v5 */
    /* The length of the other properties. The head ends with a gap of this size, which the caller fills. */
    uint32_t properties_len;
    bool is_v5;
    bool is_retained;
};

#define MQTT_PUBLISH_HEAD_BYTES_MAX(topic_len) ((topic_len) + 16) /* without that gap */

/* Writes all of a PUBLISH at QoS 0 that precedes the payload, and returns the length. <out> has room for
 * MQTT_PUBLISH_HEAD_BYTES_MAX(). Returns 0 if the packet would be longer than MQTT allows. */
size_t mqtt_write_publish_head(char *out, struct mqtt_delivery delivery, struct bytes topic,
                               size_t payload_len);

/* Returns the same length, and writes nothing. */
size_t mqtt_publish_head_len(struct mqtt_delivery delivery, size_t topic_len, size_t payload_len);

#endif
