/* wrap: breaks long lines for terminals.
 *
 * Wide characters, such as Chinese ones, take two columns. This needs a UTF-8 locale: see output_use_utf8().
 *
 * Threads   Any, each with its own buffer. */
#ifndef NATTER_CLI_BASE_WRAP_H
#define NATTER_CLI_BASE_WRAP_H

#include "lib/base/buffer.h"

#include <stddef.h>

/* Appends a line of escaped text, which may contain colours. Breaks it between words or after commas, so that lines
 * have at most <width> columns; and inside words that are longer than a line. The lines after the first begin with
 * <indent> spaces. <width> is larger than <indent>. */
void wrap_put(struct buffer *out, struct bytes text, size_t width, size_t indent);

#endif
