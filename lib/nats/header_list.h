/* header_list: reads the headers of a message for a client, in alphabetical order.
 *
 * The status in the first line of a block counts as the headers Status and Description. A value may be empty, and
 * folded lines are joined.
 *
 * Threads   Any. */
#ifndef NATTER_LIB_NATS_HEADER_LIST_H
#define NATTER_LIB_NATS_HEADER_LIST_H

#include "lib/base/buffer.h"

struct header {
    struct bytes name;
    struct bytes value; /* a NUL follows both */
};

/* The values of one name keep their order. */
struct header_list {
    struct header *items;
    size_t count;
    bool is_unreadable; /* the block is malformed, or memory has run out; the list is then empty */
};

/* <block> may be empty. Free the result with header_list_fini(), or declare it as HEADER_LIST_AUTO. */
struct header_list header_list_read(struct bytes block);
void header_list_fini(struct header_list *list);
#define HEADER_LIST_AUTO [[gnu::cleanup(header_list_fini)]] struct header_list

/* The first value of a name, in exactly this case; or nullptr. */
const char *header_list_get(const struct header_list *list, const char *name);

/* Writes the member "headers", with a list of values for each name, unless there are none. */
void header_list_put_json(struct buffer *out, const struct header_list *list);

/* Appends the valid ones of the headers traceparent and tracestate (https://www.w3.org/TR/trace-context/), each as
 * "name: value" in printable ASCII, and with a NUL. */
void header_list_put_trace_context(struct buffer *out, const struct header_list *headers);

/* Writes the member "payload", or "payload_base64" if the payload is not UTF-8. */
void nats_payload_put_json(struct buffer *out, struct bytes payload);

#endif
