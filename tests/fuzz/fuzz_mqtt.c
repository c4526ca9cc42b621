/* fuzz_mqtt: two MQTT clients and a NATS client that send anything to one node (other_protocol.h).
 *
 * The steps a and b send packets (mqtt_script.h). An MQTT client must receive only whole packets of a server, and only
 * topics that are valid. */
#include "node/protocols/mqtt/mqtt_packets.h"
#include "node/protocols/mqtt/mqtt_topics.h"
#include "tests/fuzz/mqtt_script.h"
#include "tests/fuzz/other_protocol.h"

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

static void say_encoded(struct client *c, struct bytes words)
{
    struct buffer packets;

    buffer_init(&packets, SIZE_MAX / 4);
    mqtt_script_encode(words, &packets);
    say_bytes(c, buffer_bytes(&packets));
    buffer_fini(&packets);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    return play_other_protocol(PORT_MQTT, data, size);
}
