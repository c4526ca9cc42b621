/* json_read: parses JSON into a tree of jansson, and reads its members.
 *
 * The JSON comes from other programs. So the functions for members accept any <object>, also NULL.
 *
 * Threads   Any. */
#ifndef NATTER_LIB_JSON_READ_H
#define NATTER_LIB_JSON_READ_H

#include "lib/base/bytes.h"

#include <jansson.h>

/* NULL if <text> is empty or invalid, or memory runs out. The caller frees the result with json_decref(). A text with
 * \u0000 ends there: clients choose their names, and one of them must not hide a whole answer. */
static inline json_t *json_read(struct bytes text)
{
    return text.len == 0 ? NULL : json_loadb(text.data, text.len, JSON_ALLOW_NUL, NULL);
}

/* The same with jansson's <flags>, for protocol lines. If it returns NULL, *lacks_memory says why. That pointer may be
 * NULL. */
json_t *json_read_with(struct bytes text, size_t flags, bool *lacks_memory);

/* 0 if the member is missing, or no integer. */
static inline json_int_t json_read_signed(const json_t *object, const char *name)
{
    return json_integer_value(json_object_get(object, name));
}

/* 0 if the member is missing, or no number. */
static inline double json_read_real(const json_t *object, const char *name)
{
    return json_number_value(json_object_get(object, name));
}

/* NULL if the member is missing, or no string. Valid as long as the object. */
static inline const char *json_read_text_or_null(const json_t *object, const char *name)
{
    return json_string_value(json_object_get(object, name));
}

/* 0 if the number is negative or missing, or <object> is no JSON object. */
static inline uint64_t json_read_number(const json_t *object, const char *name)
{
    json_int_t value = json_read_signed(object, name);

    return value > 0 ? (uint64_t)value : 0;
}

/* "" if the text is missing, or <object> is no JSON object. Valid as long as the object. */
static inline const char *json_read_text(const json_t *object, const char *name)
{
    const char *text = json_read_text_or_null(object, name);

    return text == NULL ? "" : text;
}

/* Converts a duration of a server, such as "406µs" or "1y2d3h4m5s", to seconds. 0 if it is none. */
double json_read_seconds(const json_t *object, const char *name);

/* Converts an RFC 3339 time, such as "2027-01-07T22:48:38.25+01:00", to nanoseconds since 1970. 0 if it is none. */
uint64_t json_parse_time_ns(const char *text);

static inline uint64_t json_read_time_ns(const json_t *object, const char *name)
{
    return json_parse_time_ns(json_read_text(object, name));
}

#endif
