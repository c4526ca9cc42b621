/* pieces: checks that a parser returns the same events however its input is split, and reads only what it was
 * given.
 *
 * The first input byte chooses limits and the size of the pieces. The rest is the stream. Each call of the parser gets
 * a heap block of exactly its length, so that sanitizers see overruns. */
#ifndef NATTER_TESTS_FUZZ_PIECES_H
#define NATTER_TESTS_FUZZ_PIECES_H

#include "lib/nats/parser.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define PIECES_EVENTS_MAX 4096
#define PIECES_STREAM_MAX 65536

struct pieces_parser {
    /* Parses one event from *in, checks that it lies within <block>, and stores its digest. */
    enum status (*next)(const struct parser_limits *limits, struct bytes block, struct bytes *in,
                        uint32_t *digest);
    size_t (*need)(const struct parser_limits *limits, struct bytes in);
};

/* Must be the same however the stream is split. */
struct pieces_outcome {
    enum status last;
    size_t consumed; /* bytes parsed when the stream ended */
    size_t count;
    uint32_t digests[PIECES_EVENTS_MAX];
};

static inline bool pieces_within(struct bytes part, struct bytes whole)
{
    return part.len == 0 ||
           (part.data >= whole.data && part.data + part.len <= whole.data + whole.len);
}

/* The tail must be exactly what natter would write. */
static inline void pieces_check_tail(const struct event *event)
{
    char line[8192];
    int n;

    if (event->tail.len == 0)
        return;
    n = event->has_headers
            ? snprintf(line, sizeof line, "%.*s%s%u %zu\r\n", BYTES_ARG(event->reply),
                       event->reply.len > 0 ? " " : "", event->header_len, event->payload.len)
            : snprintf(line, sizeof line, "%.*s%s%zu\r\n", BYTES_ARG(event->reply),
                       event->reply.len > 0 ? " " : "", event->payload.len);
    if (event->reply.len > 0 && memchr(event->reply.data, '\0', event->reply.len) != NULL)
        return; /* printf stops there */
    assert(n > 0 && (size_t)n < sizeof line);
    assert(event->tail.len == (size_t)n + event->payload.len + 2);
    assert(memcmp(event->tail.data, line, (size_t)n) == 0);
    assert(event->tail.data + n == event->payload.data);
    assert(memcmp(event->payload.data + event->payload.len, "\r\n", 2) == 0);
}

static inline void pieces_check(const struct parser_limits *limits, const struct event *event,
                                struct bytes block)
{
    assert(pieces_within(event->subject, block) && pieces_within(event->reply, block));
    assert(pieces_within(event->queue, block) && pieces_within(event->sid, block));
    assert(pieces_within(event->args, block) && pieces_within(event->payload, block));
    assert(pieces_within(event->tail, block));
    assert(event->payload.len <= limits->payload_max);
    assert(event->header_len <= event->payload.len);
    assert(event->has_headers == (event->header_len > 0));
    pieces_check_tail(event);
}

static inline uint32_t pieces_digest(uint32_t digest, struct bytes part)
{
    return digest * 16777619 ^ bytes_hash(bytes_of(part.len > 0 ? part.data : "", part.len));
}

static inline uint32_t pieces_digest_event(const struct event *event)
{
    const struct bytes parts[] = {event->subject, event->reply, event->queue,  event->sid,
                                  event->args,    event->tail,  event->payload};
    uint32_t digest = (uint32_t)event->kind * 31 + event->header_len;

    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        digest = pieces_digest(digest, parts[i]);
    return digest;
}

/* Parses <stream> in pieces. Unparsed bytes are presented again with the next piece. */
static inline void pieces_run(const struct pieces_parser *parser,
                              const struct parser_limits *limits, struct bytes stream, size_t piece,
                              struct pieces_outcome *out)
{
    size_t end = 0;

    *out = (struct pieces_outcome){.last = STATUS_MORE};
    while (out->last == STATUS_MORE && end < stream.len) {
        uint32_t digest;
        size_t len;
        char *block;
        struct bytes in;

        end = stream.len - end > piece ? end + piece : stream.len;
        len = end - out->consumed;
        block = malloc(len);
        assert(block != NULL);
        memcpy(block, stream.data + out->consumed, len);
        in = bytes_of(block, len);
        while ((out->last = parser->next(limits, bytes_of(block, len), &in, &digest)) ==
               STATUS_OK) {
            if (out->count < PIECES_EVENTS_MAX)
                out->digests[out->count++] = digest;
        }
        if (out->last == STATUS_MORE)
            assert(parser->need(limits, in) > in.len);
        assert(in.data + in.len == block + len || in.len == 0);
        out->consumed = end - in.len;
        free(block);
    }
}

/* Runs one input of the fuzzer. */
static inline void pieces_try(const struct pieces_parser *parser, const uint8_t *data, size_t size)
{
    static struct pieces_outcome whole;
    static struct pieces_outcome pieces;
    struct parser_limits limits = {.control_line_max = 4096, .payload_max = 65536};
    struct bytes stream;

    if (size < 1 || size > PIECES_STREAM_MAX)
        return;
    stream = bytes_of((const char *)data + 1, size - 1);
    limits.headers_allowed = (data[0] & 1) == 0;
    if ((data[0] & 2) != 0)
        limits = (struct parser_limits){24, 16, limits.headers_allowed, 0};
    pieces_run(parser, &limits, stream, PIECES_STREAM_MAX, &whole);
    pieces_run(parser, &limits, stream, 1 + (data[0] >> 2), &pieces);
    assert(whole.last == pieces.last);
    assert(whole.consumed == pieces.consumed);
    assert(whole.count == pieces.count);
    assert(memcmp(whole.digests, pieces.digests, whole.count * sizeof whole.digests[0]) == 0);
}

#endif
