/* utf8: reads UTF-8 characters, and tells which are safe to print.
 *
 * Control characters can move a terminal's cursor, hide text or change its direction. Code that
 * prints text from peers must escape every byte for which utf8_printable_len() returns 0: C0, DEL
 * and C1 control characters, the line separators U+2028 and U+2029, U+FEFF, characters that
 * change the writing direction, and invalid UTF-8.
 *
 * Threads    Any: pure functions. */
#ifndef NATTER_LIB_BASE_UTF8_H
#define NATTER_LIB_BASE_UTF8_H

#include "lib/base/bytes.h"

/* Reads the first character of <text> into *point and returns its length in bytes. Returns 0 if
 * <text> is empty or does not begin with valid UTF-8. */
size_t utf8_read(struct bytes text, uint32_t *point);

/* The same for JSON's \uHHHH, or a surrogate pair of them. */
size_t utf8_read_escape(struct bytes text, uint32_t *point);

/* Writes <point>, which is at most 0x10ffff, and returns its length: 1 to 4 bytes. */
size_t utf8_write(uint32_t point, char *out);

bool utf8_is_valid(struct bytes text);
bool utf8_is_control(uint32_t point);

/* True for the spaces beyond ASCII, zero-width spaces and the byte order mark. */
bool utf8_is_blank(uint32_t point);

/* Returns the length of the first character of <text>, or 0 if its first byte must be escaped. */
size_t utf8_printable_len(struct bytes text);

/* Whether no byte of <text> must be escaped. */
bool utf8_is_printable(struct bytes text);

#endif
