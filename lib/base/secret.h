/* secret: compares and erases secrets, and keeps them out of core files.
 *
 * Threads    Any. Allocates nothing. */
#ifndef NATTER_LIB_BASE_SECRET_H
#define NATTER_LIB_BASE_SECRET_H

#include "lib/base/bytes.h"

/* True if <given> equals <expected>; a NULL <given> counts as empty. The time depends only on the
 * length of <expected>, so it does not reveal how much of <given> was right. */
bool secret_is_equal(const char *expected, const char *given);

/* Returns NULL, or an error if <secret> is what a template leaves when a value is missing, such as $TOKEN, ${TOKEN} or
 * $(TOKEN). Anybody who has seen the template knows it. */
const char *secret_check_placeholder(struct bytes secret);

/* --- several passwords in one text, one on each line --- */

/* Removes the next secret from the text of a file, skipping empty lines and the blanks around it. *out is empty if
 * there is none left. Returns NULL, or why the line cannot be used: it has a comment or a placeholder, which anybody
 * could guess. */
const char *secret_take(struct bytes *rest, struct bytes *out);

/* Whether <given> equals one of the lines. Line ends behind <given> do not count: they are easily added to a file by
 * accident, and password files ignore them. The time depends on <lines> and the length of <given> only. */
bool secret_is_any_line(const char *lines, const char *given);

/* Whether <after> has passwords, but none of those in <before>. Both have one on each line, or are NULL or empty. */
bool secret_replaces_all_lines(const char *before, const char *after);

/* Copies line number <i>, from 0, without its end. After the last line it starts again with the first. Returns false,
 * and an empty text, if it does not fit. */
bool secret_copy_line(const char *lines, size_t i, char *out, size_t size);

size_t secret_count_lines(const char *lines); /* at least 1 */

/* Overwrites and frees a heap string; NULL is fine. */
void secret_free(char *text);

/* From now on core files of this process contain no memory, only where each thread was. If the
 * kernel cannot do that, it writes no core files. */
void secret_keep_from_cores(void);

#endif
