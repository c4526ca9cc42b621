/* fuzz_http_nats: any bytes as requests to a node over HTTP.
 *
 * The first byte chooses the size of the reads. The broker must get only valid operations, and CONNECT only as the
 * first one. It answers each SUB of a reader, and each request, with the input as a message. A reader must get it as
 * one line of valid JSON. */
#include "lib/json/read.h"
#include "lib/nats/parser.h"
#include "tests/unit/http_nats/fixture.h"

#include <assert.h>
#include <stdio.h>

#define INPUT_MAX 20000

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Its first half serves as the headers. */
static void deliver(struct bytes sid, struct bytes input)
{
    char line[100];

    snprintf(line, sizeof line, "HMSG a %.*s %zu %zu\r\n", BYTES_ARG(sid), input.len / 2,
             input.len);
    broker_writes(bytes_of_str(line));
    broker_writes(input);
    broker_writes(bytes_of_str("\r\n"));
}

static void check_reader(struct bytes input)
{
    const char *event;
    json_t *json;

    deliver(bytes_of_str("1"), input);
    event = strchr(client_reads(), '{');
    assert(event != NULL);
    json = json_read(bytes_of(event, strcspn(event, "\r\n")));
    /* jansson refuses \u0000 in a name */
    assert(json != NULL || strstr(event, "\\u0000") != NULL);
    json_decref(json);
}

/* Plays the broker, and returns whether a reader has subscribed. */
static bool answer(struct bytes text, struct bytes input, unsigned *operations)
{
    static const struct parser_limits limits = {
        .control_line_max = 1 << 20, .payload_max = 100, .headers_allowed = true};
    bool is_reader = false;
    char sid[30];

    while (text.len > 0) {
        struct event event;
        enum status st = parser_next(&limits, &text, &event);

        assert(st == STATUS_OK && (event.kind == EVENT_CONNECT) == (*operations == 0));
        ++*operations;
        is_reader |= event.kind == EVENT_SUBSCRIBE && bytes_equal_str(event.sid, "1");
        if (event.kind == EVENT_PING)
            broker_writes(bytes_of_str("PONG\r\n"));
    }
    for (unsigned i = 1; i <= 3 && !is_reader; i++)
        deliver(bytes_of(sid, (size_t)snprintf(sid, sizeof sid, "r%u", i)), input);
    return is_reader;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    unsigned operations = 0;
    bool is_reader = false;
    struct bytes input;

    if (size < 2 || size > INPUT_MAX || !fixture_open())
        return 0;
    fixture.unread = input = bytes_of((const char *)data + 1, size - 1);
    fixture.piece_max = (size_t)data[0] + 1;
    for (struct bytes text; !is_reader && (text = broker_reads()).len > 0;) {
        is_reader = answer(text, input, &operations);
        client_reads();
    }
    if (is_reader)
        check_reader(input);
    broker_closes(STATUS_SHUTDOWN);
    fixture_close();
    return 0;
}
