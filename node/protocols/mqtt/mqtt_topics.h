/* mqtt_topics: converts between the topics of MQTT and subjects, and turns filters into subscriptions.
 *
 * Each level of a topic is a token. A '.' becomes "//", and an empty level becomes "/", as in nats-server.
 * White space, DEL, and the levels "*" and ">" are escaped as in subject.h. No two topics have the same subject.
 * docs/reference/mqtt.md has the rules. The caller checks the length of a subject, and its number of tokens.
 *
 * Threads    Any. Allocates nothing. */
#ifndef NATTER_NODE_PROTOCOLS_MQTT_MQTT_TOPICS_H
#define NATTER_NODE_PROTOCOLS_MQTT_MQTT_TOPICS_H

#include "lib/base/bytes.h"

/* Room for the subject of a topic or filter of <len> bytes. */
#define MQTT_SUBJECT_BYTES_MAX(len) (3 * (len) + 1)

/* True if <text> is UTF-8 without control characters and noncharacters (MQTT 5, 1.5.4). libmosquitto disconnects when
 * it receives one, so a single retained message would lock such subscribers out. */
bool mqtt_is_string(struct bytes text);

/* Writes the subject of <topic> to <out>, which has room for MQTT_SUBJECT_BYTES_MAX(), and sets *subject. Returns
 * false if nobody may publish to the topic: it is empty or no string, or contains '+' or '#'. */
bool mqtt_topic_to_subject(struct bytes topic, char *out, struct bytes *subject);

/* Writes the topic of <subject> to <out>, which has room for subject.len bytes, and sets *topic. Returns false if
 * devices must not receive the subject: its topic would be empty or too long, fail mqtt_is_string(), or contain '+' or
 * '#'.
 *
 * It also refuses a token with a single '/' among other bytes. nats-server drops that '/'. A user who may not publish
 * to "user.admin" could then reach the topic "user/admin" through the subject "user.ad/min". */
bool mqtt_subject_to_topic(struct bytes subject, char *out, struct bytes *topic);

/* The subscriptions of a filter. */
struct mqtt_subjects {
    struct bytes subject; /* "foo.>" for "foo/#" */
    struct bytes parent;  /* "foo" for "foo/#", the start of <subject>; empty for most filters */
    struct bytes group;   /* of "$share/<group>/<filter>"; otherwise empty */
};

/* Converts <filter>. <out> has room for MQTT_SUBJECT_BYTES_MAX(). Returns false if the filter is invalid, or
 * begins with "$MQTT/". */
bool mqtt_filter_to_subjects(struct bytes filter, char *out, struct mqtt_subjects *subjects);

#endif
