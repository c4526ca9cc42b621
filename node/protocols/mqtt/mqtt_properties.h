/* mqtt_properties: converts between the properties of an MQTT 5 message, and a reply subject with headers.
 *
 * The response topic is the reply subject. Each other property is a header that begins with "Mqtt-", so a device can
 * neither set nor see any other header. docs/reference/mqtt.md has the names and the escapes.
 *
 * Threads    Any. Allocates nothing. Each thread remembers the properties of the headers that it has last converted. */
#ifndef NATTER_NODE_PROTOCOLS_MQTT_MQTT_PROPERTIES_H
#define NATTER_NODE_PROTOCOLS_MQTT_MQTT_PROPERTIES_H

#include "lib/base/buffer.h"

/* Room for the headers and the reply subject of <len> bytes of properties. */
#define MQTT_HEADERS_BYTES_MAX(len) (4 * (len) + 128)

/* The largest header block of a device. Each subscription gets its own copy of the properties. */
#define MQTT_HEADERS_LIMIT (16u << 10)

/* Appends the header block for <properties>, which a reader of mqtt_packets.h has checked, or nothing if none of them
 * has a header. Returns the response topic, which may be empty or invalid. */
struct bytes mqtt_properties_to_headers(struct bytes properties, struct buffer *out);

/* Writes the properties of a message, and returns their length. <out> has room for reply.len + headers.len + 3 bytes,
 * or is NULL to get only the length. Accepts any bytes, and leaves out what would not be a valid property.
 * Reads only a quarter more than MQTT_HEADERS_LIMIT, which leaves room for the headers that nodes add. */
size_t mqtt_properties_write(struct bytes reply, struct bytes headers, char *out);

#endif
