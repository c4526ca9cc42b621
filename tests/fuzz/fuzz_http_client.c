/* fuzz_http_client: HTTP clients that send anything to a node. other_protocol.h describes the input.
 *
 * The steps a and b let the NATS client publish the rest to a subscription of that client, with its first half as
 * headers. A reader must get each event as one line of valid JSON, or raw as lines of data. */
#include "lib/json/read.h"
#include "node/broker/account/subscription.h"
#include "tests/fuzz/other_protocol.h"

static void say_encoded(struct client *c, struct bytes words)
{
    const struct subscription *sub = client_next_subscription(c, &(uint32_t){0});

    if (sub == NULL)
        return;
    sayf(clients[OTHER_CLIENTS], "HPUB %.*s %zu %zu\r\n", BYTES_ARG(subscription_pattern(sub)),
         words.len / 2, words.len);
    say_bytes(clients[OTHER_CLIENTS], words);
    say(clients[OTHER_CLIENTS], "\r\n");
}

static bool has_raw_reader(void)
{
    for (int i = 0; i < OTHER_CLIENTS; i++) {
        if (((const struct http_client *)client_state(clients[i]))->format != HTTP_FORMAT_JSON)
            return true;
    }
    return false;
}

static void check_output(struct bytes text)
{
    if (bytes_skip(&text, "HTTP/1.1 "))
        return;
    while (text.len > 0) {
        struct bytes line = bytes_take_until(&text, '\n');
        json_t *json;

        assert(memchr(line.data, '\r', line.len) == NULL);
        if (has_raw_reader() && bytes_skip(&line, "data: "))
            continue;
        while (bytes_skip(&line, " ") || bytes_skip(&line, "data:"))
            continue;
        if (line.len == 0 || bytes_equal_str(line, ":") || bytes_skip(&line, "id: ") ||
            bytes_skip(&line, "event: "))
            continue;
        json = json_read(line);
        /* jansson refuses \u0000 in a name */
        assert(json != NULL || memmem(line.data, line.len, "\\u0000", 6) != NULL);
        json_decref(json);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    return play_other_protocol(PORT_HTTP, data, size);
}
