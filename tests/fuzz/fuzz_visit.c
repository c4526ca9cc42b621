/* fuzz_visit: any body of POST /publish, /request or /listen, and anything that a node answers.
 *
 * The first byte chooses the request and the length of the pieces in which the node's text arrives. Line 1 is the body,
 * and the rest is the node's text. The daemon must send valid protocol to the node, and valid JSON to the listener. */
#include "lib/nats/parser.h"
#include "lookupd/visit/visit_request.h"

#include <assert.h>
#include <jansson.h>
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
        assert(event.kind != EVENT_PUBLISH || event.subject.len > 0);
    }
    buffer_take(out, out->len);
}

/* Each event has two lines and an empty one. */
static void check_events(struct buffer *events)
{
    struct bytes text = buffer_bytes(events);

    while (text.len > 0) {
        struct bytes line = bytes_take_until(&text, '\n');
        json_t *value;

        assert(bytes_start_with(line, bytes_of_str("event: ")));
        line = bytes_take_until(&text, '\n');
        assert(bytes_start_with(line, bytes_of_str("data: ")));
        value = json_loadb(line.data + 6, line.len - 6, JSON_ALLOW_NUL, NULL);
        assert(json_is_object(value));
        json_decref(value);
        assert(bytes_take_until(&text, '\n').len == 0);
    }
    buffer_take(events, events->len);
}

static void play(struct visit *visit, struct bytes said, size_t step)
{
    struct bytes waiting = bytes_of(said.data, 0);

    while (waiting.data + waiting.len < said.data + said.len) {
        size_t left = (size_t)(said.data + said.len - waiting.data) - waiting.len;

        waiting.len += step < left ? step : left;
        waiting = bytes_after(waiting, visit_input(visit, waiting));
        if (visit->phase == VISIT_ENCRYPTS)
            visit_greet(visit);
        if (waiting.len % 3 == 0)
            visit_next_second(visit);
        check_output(&visit->out);
        check_events(&visit->events);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const enum api_visit kinds[] = {API_PUBLISH, API_LISTEN, API_REQUEST, API_LISTEN};
    struct bytes rest = bytes_of((const char *)data, size);
    struct visit visit;
    struct bytes body;

    if (size < 2 || size > INPUT_MAX)
        return 0;
    rest = bytes_after(rest, 1);
    body = bytes_take_until(&rest, '\n');
    if (visit_request_read(body, kinds[data[0] % 4], &visit) != NULL)
        return 0;
    play(&visit, rest, (size_t)(data[0] >> 1) * 8 + 1);
    visit_fini(&visit);
    return 0;
}
