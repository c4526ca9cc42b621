/* json_scan: finds the parts of a JSON text without building a tree.
 *
 * A tree of jansson takes up to 80 times the size of its text. Use this module for long texts from untrusted peers. It
 * follows only strings and brackets, so it accepts some texts that are not JSON. Any bytes are safe.
 *
 * Threads   Any.
 * Cost      One pass over the text for each call, or for all calls of json_scan_next() together. */
#ifndef NATTER_LIB_JSON_SCAN_H
#define NATTER_LIB_JSON_SCAN_H

#include "lib/base/buffer.h"

/* Returns what is between the brackets of an object or array. <bracket> is '{' or '['. Empty if <value> is something
 * else. */
struct bytes json_scan_inside(struct bytes value, char bracket);

/* Takes the next value, or the name of the next member with its quotes, from what json_scan_inside() has returned.
 * False at the end, or if the value is incomplete. */
bool json_scan_next(struct bytes *rest, struct bytes *value);

/* Sets values[i] to the member of <object> that is called names[i], or to nothing. <names> ends with NULL. Names with
 * escapes are not recognized. */
void json_scan_members(struct bytes object, const char *const *names, struct bytes *values);

/* Appends the text of a string, which may contain NUL. Appends nothing and returns false if <value> is no valid string.
 * A lack of memory only marks <out> as failed. */
bool json_scan_string(struct bytes value, struct buffer *out);

/* Writes up to <max> bytes of a string to <out>, and returns them. It ends before \u0000. Empty if <value> is no valid
 * string, or memory runs out. Decodes only the beginning of a long string. */
struct bytes json_scan_text(struct bytes value, char *out, size_t max);

/* 0 if <value> is not a positive integer of up to 63 bits. */
uint64_t json_scan_number(struct bytes value);

#endif
