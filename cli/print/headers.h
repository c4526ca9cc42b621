/* headers: reads a received message: its payload, and its headers in alphabetical order.
 *
 * libnats returns them in random order, but scripts need a stable one. */
#ifndef NATTER_CLI_PRINT_HEADERS_H
#define NATTER_CLI_PRINT_HEADERS_H

#include <nats/nats.h>

#include "lib/base/buffer.h"

/* Valid as long as the message. */
static inline struct bytes payload_of(const natsMsg *msg)
{
    return bytes_of(natsMsg_GetData(msg), (size_t)natsMsg_GetDataLength(msg));
}

/* One key with all its values, which are valid during the call. */
typedef void headers_visit_fn(const char *key, const char *const *values, int value_count,
                              void *arg);

/* Calls <visit> for each key. Returns NATS_OK also if there are no headers. */
natsStatus headers_visit(natsMsg *msg, headers_visit_fn *visit, void *arg);

/* Writes the member "headers", with a list of values for each key, unless there are none. Returns false if libnats
 * cannot read them, for example because the last one has no value. */
bool headers_put_json(struct buffer *out, natsMsg *msg);

/* Writes the member "payload", or "payload_base64" if the payload is not UTF-8. */
void payload_put_json(struct buffer *out, const natsMsg *msg);

#endif
