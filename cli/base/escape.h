/* escape: makes text from other programs safe to print on a terminal.
 *
 * lib/base/utf8.h defines which characters are escaped.
 *
 * Threads   Any, each with its own buffer. */
#ifndef NATTER_CLI_BASE_ESCAPE_H
#define NATTER_CLI_BASE_ESCAPE_H

#include "lib/base/buffer.h"

/* Appends <text> on one line. Unsafe bytes become \xNN. */
void escape_put(struct buffer *out, struct bytes text);

/* Appends a JSON document without line breaks. Control characters in its strings become \uNNNN. */
void escape_put_json(struct buffer *out, struct bytes document);

#endif
