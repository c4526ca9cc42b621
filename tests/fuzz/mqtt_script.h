/* mqtt_script: turns a step of a script into MQTT packets with the right lengths.
 *
 * '|' separates the packets. Each is its first byte and its body. In the body, a text between two '"' gets its length,
 * and '^' stands for 100 bytes. */
#ifndef NATTER_TESTS_FUZZ_MQTT_SCRIPT_H
#define NATTER_TESTS_FUZZ_MQTT_SCRIPT_H

#include "lib/base/buffer.h"

#define BODY_BYTES_MAX 5000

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

static void mqtt_script_encode(struct bytes words, struct buffer *out)
{
    while (words.len > 0 && out->len < BODY_BYTES_MAX) {
        struct bytes text = bytes_take_until(&words, '|');

        if (text.len > 0)
            put_packet(out, text.data[0], bytes_after(text, 1));
    }
}

#endif
