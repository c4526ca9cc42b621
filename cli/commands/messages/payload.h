/* payload: the content of a message, from the command line or standard input.
 *
 * Ownership  Owns its bytes until payload_free(). */
#ifndef NATTER_CLI_COMMANDS_MESSAGES_PAYLOAD_H
#define NATTER_CLI_COMMANDS_MESSAGES_PAYLOAD_H

#include "lib/base/bytes.h"

#include <stdbool.h>

/* The largest limit that can be configured on a server. */
#define PAYLOAD_BYTES_MAX (64u << 20)

struct payload {
    char *data; /* NULL when empty */
    size_t len;
};

/* Copies <argument>. If it is NULL, reads standard input to its end, unless that is a terminal.
 * Returns false if reading fails or the payload is too large, after reporting the error. */
bool payload_read(struct payload *p, const char *argument);
void payload_free(struct payload *p);

static inline struct bytes payload_bytes(const struct payload *p)
{
    return bytes_of(p->data, p->len);
}

#endif
