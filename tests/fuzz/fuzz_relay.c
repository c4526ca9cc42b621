/* fuzz_relay: any subject that the web UI listens to, and anything that a node answers.
 *
 * The first byte chooses the length of the pieces in which the node's text arrives. Line 1 is the subject, and the rest
 * is the node's text. The daemon must send valid protocol to the node, and lines of JSON to the web UI. */
#include "lib/json/read.h"
#include "lib/nats/parser.h"
#include "lookupd/console/relay/relay.h"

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
        check_output(&relay->to_node);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes rest = bytes_of((const char *)data, size);
    char subject[RELAY_SUBJECT_SIZE];
    struct bytes line;
    struct relay relay;

    if (size < 2 || size > INPUT_MAX)
        return 0;
    rest = bytes_after(rest, 1);
    line = bytes_take_until(&rest, '\n');
    snprintf(subject, sizeof subject, "%.*s", BYTES_ARG(line));
    relay_init(&relay, bytes_of_str("CONNECT {}\r\n"), subject);
    play(&relay, rest, (size_t)(data[0] >> 1) * 8 + 1);
    relay_fail(&relay, "closed");
    for (rest = buffer_bytes(&relay.out); rest.len > 0;) {
        json_t *event = json_read(bytes_take_until(&rest, '\n'));

        assert(json_is_object(event));
        json_decref(event);
    }
    relay_fini(&relay);
    return 0;
}
