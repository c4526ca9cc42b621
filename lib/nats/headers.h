/* headers: header blocks of messages. The broker forwards most of them unchanged.
 *
 * A block is "NATS/1.0", an optional status, CR LF, lines of "key:value" CR LF, and an empty line.
 *
 * Threads   any. */
#ifndef NATTER_LIB_NATS_HEADERS_H
#define NATTER_LIB_NATS_HEADERS_H

#include "lib/base/bytes.h"

/* Start of each block. */
#define HEADERS_VERSION "NATS/1.0"

/* Reply to a request that has no subscribers; it has no payload. */
#define HEADERS_NO_RESPONDERS HEADERS_VERSION " 503\r\n\r\n"
#define HEADERS_NO_RESPONDERS_LEN (sizeof HEADERS_NO_RESPONDERS - 1)

/* Takes the next line from the front of a block, without LF or CR LF. Accepts any bytes. False after the last one. */
bool headers_take_line(struct bytes *block, struct bytes *line);

/* Splits a line at its first colon, and removes the blanks around the value. False if the name or the value is empty. */
bool headers_split(struct bytes line, struct bytes *name, struct bytes *value);

#endif
