/* fuzz_relay: any body of a request that a lookup daemon passes on, and anything that a node answers.
 *
 * The first byte chooses the request and the length of the pieces in which the node's text arrives. Line 1 is the body,
 * and the rest is the node's text. The daemon must send valid protocol to the node, and one response to the client. */
#include "lib/nats/parser.h"
#include "lookupd/relay/relay.h"

#include <assert.h>
#include <stdint.h>

#define INPUT_MAX 65536

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_output(struct buffer *out)
{
    const struct parser_limits limits = {
        .control_line_max = INPUT_MAX * 8, .payload_max = INPUT_MAX * 8, .headers_allowed = true};
    struct bytes text = buffer_bytes(out);
    struct event event;

    while (text.len > 0) {
        enum status st = parser_next(&limits, &text, &event);

        assert(st == STATUS_OK);
    }
    buffer_fini(out);
}

static void play(struct relay *relay, struct bytes said, size_t step)
{
    struct bytes waiting = bytes_of(said.data, 0);

    while (waiting.data + waiting.len < said.data + said.len) {
        size_t left = (size_t)(said.data + said.len - waiting.data) - waiting.len;

        waiting.len += step < left ? step : left;
        waiting = bytes_after(waiting, relay_input(relay, waiting));
        if (relay->phase == RELAY_ENCRYPTS)
            relay->phase = RELAY_TALKS;
        if (waiting.len % 3 == 0)
            relay_next_second(relay);
        check_output(&relay->session.to_broker);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const paths[] = {"/publish", "/publish/a", "/request/a", "/subscribe"};
    struct bytes rest = bytes_of((const char *)data, size);
    struct http_request request = {.query = bytes_of_str("subject=a.>")};
    struct relay relay;

    if (size < 2 || size > INPUT_MAX)
        return 0;
    rest = bytes_after(rest, 1);
    request.method = data[0] % 4 == 3 ? HTTP_GET : HTTP_POST;
    request.path = bytes_of_str(paths[data[0] % 4]);
    request.body = bytes_take_until(&rest, '\n');
    if (relay_init(&relay, &request)) {
        play(&relay, rest, (size_t)(data[0] >> 1) * 8 + 1);
        relay_fail(&relay, 502, "closed");
        assert(bytes_start_with(buffer_bytes(&relay.session.out), bytes_of_str("HTTP/1.1 ")));
    }
    relay_fini(&relay);
    return 0;
}
