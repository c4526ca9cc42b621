/* sse: parses server-sent events, as defined by the HTML standard.
 *
 *     while ((result = sse_next(&parser, &in, &event)) == SSE_EVENT)
 *
 * Input may be split anywhere. The field "retry" is ignored.
 *
 * Ownership  Owns its buffers for incomplete events.
 * Threads    Any.
 * Limits     SSE_EVENT_BYTES_MAX. */
#ifndef NATTER_CLI_QUERY_SSE_H
#define NATTER_CLI_QUERY_SSE_H

#include "lib/base/buffer.h"

#define SSE_EVENT_BYTES_MAX ((size_t)1 << 20) /* of a line, and of the data of an event */

struct sse_event {
    struct bytes id;   /* of this event, or else the last one before it; may be empty */
    struct bytes type; /* "message" if the event has no type */
    struct bytes data;
};

struct sse_parser {
    struct buffer line;
    struct buffer data;
    struct buffer type;
    struct buffer coming_id; /* of the incomplete event */
    struct buffer last_id;   /* of the last complete event */
    bool is_after_cr;
    bool is_past_first_line;
    bool is_handed_out; /* the caller still uses an event in <data> and <type> */
};

enum sse_result {
    SSE_MORE,     /* *in is used up */
    SSE_EVENT,    /* *event is valid until the next call */
    SSE_TOO_LARGE /* too large or out of memory; all further calls return the same */
};

void sse_init(struct sse_parser *parser);
void sse_fini(struct sse_parser *parser);

/* Reads from the front of *in up to the end of the next event. */
enum sse_result sse_next(struct sse_parser *parser, struct bytes *in, struct sse_event *event);

/* Prepares for a new connection: discards the incomplete event. */
void sse_restart(struct sse_parser *parser);

/* The ID of the last complete event, to resume after it. Valid until the next call. */
struct bytes sse_last_id(const struct sse_parser *parser);

/* Sets this ID as if an event had been received. It must be a single line. False if memory runs
 * out. */
bool sse_set_last_id(struct sse_parser *parser, struct bytes id);

#endif
