/* json_put: writes JSON into a buffer, value by value, without building a tree.
 *
 *     json_put_open(out, NULL, '{');         {
 *     json_put_str(out, "id", "n1");         "id":"n1"
 *     json_put_number(out, "subjects", 3);   ,"subjects":3
 *     json_put_close(out, '}');              }
 *
 * <name> is NULL for an element of a list, and for the outermost value. The functions add a comma, unless the buffer is
 * empty or ends with '{', '[', ':', ',', a blank or a newline. So the JSON may follow other text, such as "CONNECT ".
 *
 * Errors    The buffer remembers failures, so check it once at the end.
 * Threads   One for each buffer.
 * Memory    Only the buffer allocates. */
#ifndef NATTER_LIB_JSON_PUT_H
#define NATTER_LIB_JSON_PUT_H

#include "lib/base/buffer.h"

/* <bracket> is '{' or '[' to open, '}' or ']' to close. */
void json_put_open(struct buffer *out, const char *name, char bracket);
void json_put_close(struct buffer *out, char bracket);

/* Whether the innermost open bracket has a value already, so that the next one needs a comma. */
bool json_put_has_values(const struct buffer *out);

/* Writes only what precedes a value: the comma, if one is needed, and the name. */
void json_put_name(struct buffer *out, const char *name);

/* Strings and names may have any bytes. Each byte that is not valid UTF-8 becomes U+FFFD. */
void json_put_text(struct buffer *out, const char *name, struct bytes text);
void json_put_str(struct buffer *out, const char *name, const char *text); /* NULL is "" */

/* Writes nothing and returns false if <text> is not UTF-8. */
bool json_put_if_utf8(struct buffer *out, const char *name, struct bytes text);

/* For payloads, and not for secrets: see lib/base/base64.h. */
void json_put_base64(struct buffer *out, const char *name, struct bytes data);

/* For identities and secrets, which must not change: the buffer fails if <text> is not UTF-8. Skips NULL. */
void json_put_exact(struct buffer *out, const char *name, const char *text);

void json_put_number(struct buffer *out, const char *name, uint64_t number);
void json_put_signed(struct buffer *out, const char *name, int64_t number);
void json_put_flag(struct buffer *out, const char *name, bool flag);
void json_put_time(struct buffer *out, const char *name, uint64_t wall_ns); /* RFC 3339 */

/* A finite number with so many digits after the point. */
void json_put_fixed(struct buffer *out, const char *name, double number, int decimals);
/* A finite number with at most so many significant digits. */
void json_put_real(struct buffer *out, const char *name, double number, int digits);

/* These skip 0, NULL and empty strings. */
void json_put_text_if(struct buffer *out, const char *name, struct bytes text);
void json_put_str_if(struct buffer *out, const char *name, const char *text);
void json_put_number_if(struct buffer *out, const char *name, uint64_t number);

/* A list of strings. json_put_words() splits <words> at blanks, and skips the list if there are none. */
void json_put_list(struct buffer *out, const char *name, const char *const *texts, size_t count);
void json_put_words(struct buffer *out, const char *name, const char *words);

/* Copies text that is JSON already: a value or, without <name>, several elements or members. Skips empty text. */
void json_put_raw(struct buffer *out, const char *name, struct bytes json);

#endif
