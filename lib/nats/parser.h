/* parser: reads the client protocol. Bytes go in, one event at a time comes out.
 *
 *     while ((st = parser_next(&limits, &in, &event)) == STATUS_OK)
 *         ...
 *
 * The parser keeps no state. It consumes only complete operations; the caller presents an incomplete one
 * again, from its first byte, when more bytes have arrived. parser_need() says how many bytes that takes, so
 * that a large message can be read directly into its final place. Everything in an event points into <in>.
 *
 * The grammar is in docs/reference/protocol.md: operation names in any case, one or more blanks between
 * arguments, lines that end with LF or CR LF, and payloads followed by CR LF.
 *
 * Cost       About 110 instructions (9 ns) for a short message in the form that clients normally
 *            use ("PUB subject 16\r\n"). Everything else takes the general path, which is several
 *            times slower and gives the same results. Headers are read once, other payload bytes never.
 * Threads    Any. Allocates nothing. */
#ifndef NATTER_LIB_NATS_PARSER_H
#define NATTER_LIB_NATS_PARSER_H

#include "lib/base/bytes.h"
#include "lib/nats/status.h"

#include <stdint.h>

enum event_kind {
    EVENT_CONNECT,   /* args: the JSON */
    EVENT_PUBLISH,   /* PUB or HPUB */
    EVENT_TRACED,    /* an HPUB that asks for a trace (trace_headers.h); it has no <tail> */
    EVENT_MALFORMED, /* an HPUB whose headers fail headers_check(); it must not be delivered */
    EVENT_SUBSCRIBE,
    EVENT_UNSUBSCRIBE,
    EVENT_PING,
    EVENT_PONG,
    EVENT_IGNORED /* +OK or INFO, which have no meaning from a client */
};

struct event {
    enum event_kind kind;
    struct bytes subject; /* PUB, HPUB, SUB */
    struct bytes reply;   /* PUB, HPUB; may be empty */
    struct bytes queue;   /* SUB; empty: no queue group */
    struct bytes sid;     /* SUB, UNSUB */
    struct bytes args;    /* CONNECT: the JSON; UNSUB: the maximum as written, may be empty */
    struct bytes payload; /* PUB, HPUB: header block and payload */
    uint32_t header_len;  /* HPUB: length of the header block in <payload> */
    bool has_headers;     /* HPUB with a header block; an empty block makes it a PUB */

    /* PUB, HPUB: the part of the publisher's text that can be sent to subscribers unchanged, from
     * after the subject to the last LF: "[reply ]<sizes>CRLF<payload>CRLF". Empty if it is not in
     * canonical form; then write the sizes again. */
    struct bytes tail;
};

/* Whether <event> is a message, which may need special treatment. */
static inline bool event_is_message(const struct event *event)
{
    return event->kind == EVENT_PUBLISH || event->kind == EVENT_TRACED ||
           event->kind == EVENT_MALFORMED;
}

/* Marks a client's message that <has_headers> as EVENT_TRACED or EVENT_MALFORMED, if its headers say so. parser_next()
 * does this itself. */
void event_check_headers(struct event *event);

/* Most digits of a size, including leading zeros. */
#define PARSER_SIZE_DIGITS_MAX 9

struct parser_limits {
    /* Bytes of a line's arguments, without the line end. As many blanks may precede them. */
    uint32_t control_line_max;

    uint32_t payload_max;      /* bytes of header block and payload together */
    bool headers_allowed;      /* the client may use HPUB */
    uint16_t connect_line_max; /* replaces <control_line_max> for CONNECT, if it is larger */
};

/* Reads the first operation in *in, describes it in *event, and removes it from *in.
 *   STATUS_OK
 *   STATUS_MORE                    the operation is incomplete, or *in is empty
 *   STATUS_UNKNOWN_OPERATION       not a client operation, or no CR LF after the payload
 *   STATUS_BAD_ARGUMENTS           wrong number of arguments, or an invalid size
 *   STATUS_LINE_TOO_LONG           more than <control_line_max>, also for an incomplete line
 *   STATUS_PAYLOAD_TOO_LARGE       returned as soon as the size is known
 *   STATUS_HEADERS_NOT_NEGOTIATED  HPUB without <headers_allowed>
 *   STATUS_PEER_ERROR              the client sent -ERR
 * If the result is not STATUS_OK, *in is unchanged. If it is not STATUS_MORE either, stop reading
 * from this client. */
enum status parser_next(const struct parser_limits *limits, struct bytes *in, struct event *event);

/* After STATUS_MORE: the length of the first operation in <in>. It is exact once the control line
 * is complete and announces a payload; until then it is one more than <in> has. */
size_t parser_need(const struct parser_limits *limits, struct bytes in);

#endif
