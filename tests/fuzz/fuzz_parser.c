/* fuzz_parser: any bytes for the client protocol's parser, whole and split into pieces (pieces.h). Checks every
 * event. */
#include "lib/nats/parser.h"
#include "tests/fuzz/pieces.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static enum status parse_event(const struct parser_limits *limits, struct bytes block,
                               struct bytes *in, uint32_t *digest)
{
    struct event event;
    enum status st = parser_next(limits, in, &event);

    if (st != STATUS_OK)
        return st;
    pieces_check(limits, &event, block);
    if (event_is_message(&event) || event.kind == EVENT_SUBSCRIBE)
        assert(event.subject.len > 0);
    if (event.kind == EVENT_SUBSCRIBE || event.kind == EVENT_UNSUBSCRIBE)
        assert(event.sid.len > 0);
    *digest = pieces_digest_event(&event);
    return st;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct pieces_parser parser = {parse_event, parser_need};

    pieces_try(&parser, data, size);
    return 0;
}
