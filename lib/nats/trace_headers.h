/* trace_headers: the headers that ask servers to trace a message (docs/reference/protocol.md, "Message traces").
 *
 *     Nats-Trace-Dest: _INBOX.x1     each server on the way publishes an event to this subject (message_trace.h)
 *     Nats-Trace-Only: true          deliver the message to no client
 *     Nats-Trace-Hop: 2.1            numbers the copies that servers send to each other
 *
 * Threads   any. Allocates nothing. */
#ifndef NATTER_LIB_NATS_TRACE_HEADERS_H
#define NATTER_LIB_NATS_TRACE_HEADERS_H

#include "lib/base/bytes.h"

#define TRACE_HEADER_DEST "Nats-Trace-Dest"
#define TRACE_HEADER_ONLY "Nats-Trace-Only"
#define TRACE_HEADER_HOP "Nats-Trace-Hop"

/* As the destination: no further server traces the message. */
#define TRACE_DISABLED "trace disabled"

/* Servers that trace have at least this "proto" in INFO, and "protocol" in the CONNECT of a leaf node. */
#define TRACE_PROTOCOL 3

/* Whether a line of the block begins with the name of the destination. The parsers ask this once for each message with
 * headers. */
static inline bool trace_headers_are_in(struct bytes block)
{
    static const char name[] = TRACE_HEADER_DEST ":";
    const char *at = block.data;
    const char *last; /* the last LF that the name can follow */

    if (block.len < sizeof name)
        return false;
    if (block.len > 1024) /* it may have very many lines */
        return memmem(block.data, block.len, "\n" TRACE_HEADER_DEST ":", sizeof name) != NULL;
    last = block.data + block.len - sizeof name;
    while (at <= last && (at = memchr(at, '\n', (size_t)(last - at) + 1)) != NULL) {
        if (memcmp(++at, name, sizeof name - 1) == 0)
            return true;
    }
    return false;
}

/* The strings point into the block. */
struct trace_headers {
    struct bytes dest; /* empty: none, or TRACE_DISABLED */
    struct bytes hop;  /* empty: none */
    bool is_only;
    /* Servers may disagree about the destination: there are several, or it is in another account, as nats-server 2.11
     * allows. Or a header for traces is continued on another line, or stands behind the end of the block. Or there
     * are HEADERS_ODD_LINES_MAX such headers and empty lines (headers.h); a copy ends there. */
    bool is_ambiguous;
};

/* Accepts any bytes. */
struct trace_headers trace_headers_read(struct bytes block);

/* Copies <block> to <out>, but with this destination and hop at the end instead of its own. Both may be empty; then the
 * copy is shorter, if the block had a destination. Returns the length. <out> needs trace_headers_room() bytes. */
size_t trace_headers_write(struct bytes block, struct bytes dest, struct bytes hop, char *out);
size_t trace_headers_room(struct bytes block, struct bytes dest, struct bytes hop);

#endif
