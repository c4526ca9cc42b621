/* fuzz_mqtt: two MQTT clients and a NATS client that send anything to one node (other_protocol.h).
 *
 * The steps a and b send packets with the right lengths, and '|' separates the packets. Each is its first byte and its
 * body. In the body, a text between two '"' gets its length, and '^' stands for 100 bytes. An MQTT client must receive
 * only whole packets of a server, and only topics that are valid. */
#include "node/protocols/mqtt/mqtt_packets.h"
#include "node/protocols/mqtt/mqtt_topics.h"
#include "tests/fuzz/other_protocol.h"

#define BODY_BYTES_MAX 5000

static void check_output(struct bytes text)
{
    static const char first_bytes[] = "\x20\x30\x31\x40\x50\x70\x90\xb0\xd0\xe0";

    while (text.len > 0) {
        struct mqtt_packet packet;
        struct mqtt_publish publish;

        assert(memchr(first_bytes, text.data[0], sizeof first_bytes - 1) != NULL);
        mqtt_read_packet(text,
                         &packet); /* it refuses the types of a server, but finds the length */
        assert(packet.len <= text.len);
        if (packet.type == MQTT_PUBLISH) {
            const char *error = mqtt_read_publish(&packet, false, &publish);
            struct bytes topic = publish.topic;

            assert(error == NULL && topic.len > 0 && mqtt_is_string(topic));
            assert(!memchr(topic.data, '+', topic.len) && !memchr(topic.data, '#', topic.len));
        }
        text = bytes_after(text, packet.len);
    }
}

static void put_expanded(struct buffer *out, struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        for (int n = text.data[i] == '^' ? 100 : 1; n > 0; n--)
            buffer_put(out, bytes_of(text.data + i, 1));
    }
}

static void put_packet(struct buffer *out, char first, struct bytes text)
{
    char memory[BODY_BYTES_MAX];
    struct buffer body = buffer_over(memory, sizeof memory);

    for (bool is_string = false; text.len > 0; is_string = !is_string) {
        size_t at = body.len;

        if (is_string)
            buffer_put(&body, bytes_of("\0", 2));
        put_expanded(&body, bytes_take_until(&text, '"'));
        if (is_string && !body.has_failed) {
            memory[at] = (char)((body.len - at - 2) >> 8);
            memory[at + 1] = (char)(body.len - at - 2);
        }
    }
    buffer_put(out, bytes_of(&first, 1));
    if (body.len >= 0x80)
        buffer_put(out, bytes_of(&(char){(char)(body.len | 0x80)}, 1));
    buffer_put(out, bytes_of(&(char){(char)(body.len >= 0x80 ? body.len >> 7 : body.len)}, 1));
    buffer_put(out, buffer_bytes(&body));
}

static void say_encoded(struct client *c, struct bytes words)
{
    struct buffer packets;

    buffer_init(&packets, SIZE_MAX / 4);
    while (words.len > 0 && packets.len < BODY_BYTES_MAX) {
        struct bytes text = bytes_take_until(&words, '|');

        if (text.len > 0)
            put_packet(&packets, text.data[0], bytes_after(text, 1));
    }
    say_bytes(c, buffer_bytes(&packets));
    buffer_fini(&packets);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    return play_other_protocol(PORT_MQTT, data, size);
}
