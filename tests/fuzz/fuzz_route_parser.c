/* fuzz_route_parser: any bytes for the parsers of routes and of leaf nodes, whole and split into pieces (pieces.h).
 * Checks every event, and that a message is parsed alike in upper case (the fast path) and lower case. */
#include "lib/nats/route_parser.h"
#include "tests/fuzz/pieces.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

typedef enum status next_fn(const struct parser_limits *limits, struct bytes *in,
                            struct route_event *event);

static void check_queues(struct bytes queues)
{
    if (queues.len == 0)
        return;
    assert(strchr(" \t", queues.data[0]) == NULL || queues.data[0] == '\0');
    assert(strchr(" \t", queues.data[queues.len - 1]) == NULL ||
           queues.data[queues.len - 1] == '\0');
    assert(memchr(queues.data, '\r', queues.len) == NULL);
    assert(memchr(queues.data, '\n', queues.len) == NULL);
}

static void check_event(next_fn *next, const struct parser_limits *limits,
                        const struct route_event *event, struct bytes block)
{
    const struct event *message = &event->message;
    bool is_interest = event->kind == ROUTE_INTEREST || event->kind == ROUTE_NO_INTEREST;
    bool is_message = event->kind == ROUTE_MESSAGE;
    bool is_value = event->kind == ROUTE_VALUE || event->kind == ROUTE_MODULE_MESSAGE;

    pieces_check(limits, message, block);
    assert(pieces_within(event->account, block) && pieces_within(event->queues, block));
    check_queues(event->queues);
    assert(is_message ? message->kind == EVENT_PUBLISH || message->kind == EVENT_TRACED
                      : message->kind == EVENT_IGNORED || (is_value && message->has_headers));
    assert((event->account.len > 0) ==
           (is_value || event->kind == ROUTE_VALUE_SYNC ||
            (next == route_parser_next && (is_interest || is_message))));
    assert((message->subject.len > 0) == (is_interest || is_message || is_value));
    assert(message->queue.len == 0 || is_interest);
    assert(event->queues.len == 0 || is_message);
    if (event->kind == ROUTE_INTEREST && message->queue.len > 0)
        assert(event->weight > 0);
    else
        assert(event->weight == 0);
    assert(message->tail.len == 0 || event->queues.len == 0 || message->reply.len == 0);
}

static uint32_t digest_of(const struct route_event *event)
{
    uint32_t digest = pieces_digest_event(&event->message) + (uint32_t)event->kind * 7;

    digest = pieces_digest(digest, event->account);
    return pieces_digest(digest, event->queues) + event->weight;
}

/* Parses the same input with a lower-case operation. */
static void check_small(next_fn *next, const struct parser_limits *limits, struct bytes in,
                        enum status st, size_t consumed, uint32_t digest)
{
    const char *message = next == leaf_parser_next ? "LMSG " : "RMSG ";
    struct route_event event;
    struct bytes small;
    char *copy;

    if (in.len < 5 || (memcmp(in.data, message, 5) != 0 && memcmp(in.data, "HMSG ", 5) != 0))
        return;
    copy = malloc(in.len);
    assert(copy != NULL);
    memcpy(copy, in.data, in.len);
    copy[0] = (char)(copy[0] | 0x20);
    small = bytes_of(copy, in.len);
    assert(next(limits, &small, &event) == st);
    assert(small.len == in.len - consumed);
    if (st == STATUS_OK)
        assert(digest_of(&event) == digest);
    free(copy);
}

static enum status parse_event(next_fn *next, const struct parser_limits *limits,
                               struct bytes block, struct bytes *in, uint32_t *digest)
{
    struct bytes before = *in;
    struct route_event event;
    enum status st = next(limits, in, &event);

    *digest = 0;
    if (st == STATUS_OK) {
        check_event(next, limits, &event, block);
        *digest = digest_of(&event);
    }
    check_small(next, limits, before, st, before.len - in->len, *digest);
    return st;
}

static enum status parse_of_route(const struct parser_limits *limits, struct bytes block,
                                  struct bytes *in, uint32_t *digest)
{
    return parse_event(route_parser_next, limits, block, in, digest);
}

static enum status parse_of_leaf(const struct parser_limits *limits, struct bytes block,
                                 struct bytes *in, uint32_t *digest)
{
    return parse_event(leaf_parser_next, limits, block, in, digest);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct pieces_parser of_route = {parse_of_route, route_parser_need};
    static const struct pieces_parser of_leaf = {parse_of_leaf, leaf_parser_need};

    pieces_try(&of_route, data, size);
    pieces_try(&of_leaf, data, size);
    return 0;
}
