/* payload: the content of a message, from the command line or standard input.
 *
 * Ownership  The caller frees the payload with buffer_fini(). */
#ifndef NATTER_CLI_COMMANDS_MESSAGES_PAYLOAD_H
#define NATTER_CLI_COMMANDS_MESSAGES_PAYLOAD_H

#include "lib/base/buffer.h"

#include <stdbool.h>

/* The largest limit that can be configured on a server. */
#define PAYLOAD_BYTES_MAX (64u << 20)

/* Copies <argument>. If it is NULL, reads standard input to its end, unless that is a terminal.
 * Returns false if reading fails or the payload is too large, after reporting the error. */
bool payload_read(struct buffer *payload, const char *argument);

#endif
