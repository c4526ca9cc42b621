#include "lib/json/scan.h"

#include "lib/json/read.h"

#include <stdlib.h>

#define ESCAPE_MAX 12            /* bytes of one character: \ud83d\ude00 */
#define ESCAPED_BYTES_PER_BYTE 6 /* of a string for one of its text, at most: \u0041 */

static bool is_separator(char c)
{
    return c == ',' || c == ':' || c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

struct bytes json_scan_inside(struct bytes value, char bracket)
{
    while (value.len > 0 && is_separator(value.data[0]))
        value = bytes_after(value, 1);
    while (value.len > 0 && is_separator(value.data[value.len - 1]))
        value.len--;
    if (value.len < 2 || value.data[0] != bracket ||
        value.data[value.len - 1] != (bracket == '{' ? '}' : ']'))
        return bytes_of("", 0);
    return bytes_of(value.data + 1, value.len - 2);
}

bool json_scan_next(struct bytes *rest, struct bytes *value)
{
    bool is_in_string = false;
    size_t depth = 0;
    size_t len = 0;

    while (rest->len > 0 && is_separator(rest->data[0]))
        *rest = bytes_after(*rest, 1);
    for (; len < rest->len; len++) {
        char c = rest->data[len];

        if (c == '"')
            is_in_string = !is_in_string;
        else if (is_in_string)
            len += c == '\\';
        else if (c == '{' || c == '[')
            depth++;
        else if (depth > 0)
            depth -= c == '}' || c == ']';
        else if (is_separator(c))
            break;
    }
    if (len == 0 || is_in_string || depth > 0)
        return false;
    *value = bytes_of(rest->data, len);
    *rest = bytes_after(*rest, len);
    return true;
}

static bool is_string(struct bytes value)
{
    return value.len >= 2 && value.data[0] == '"' && value.data[value.len - 1] == '"';
}

void json_scan_members(struct bytes object, const char *const *names, struct bytes *values)
{
    struct bytes rest = json_scan_inside(object, '{');
    struct bytes name;
    struct bytes value;

    for (size_t i = 0; names[i] != NULL; i++)
        values[i] = bytes_of("", 0);
    while (json_scan_next(&rest, &name) && is_string(name) && json_scan_next(&rest, &value)) {
        for (size_t i = 0; names[i] != NULL; i++) {
            if (bytes_equal_str(bytes_of(name.data + 1, name.len - 2), names[i]))
                values[i] = value;
        }
    }
}

/* Parses the string <value>, or about its first <len> bytes. NULL if it is invalid, or memory runs out. */
static json_t *read_beginning(struct bytes value, size_t len)
{
    const size_t flags = JSON_DECODE_ANY | JSON_ALLOW_NUL;
    json_t *string = NULL;
    char *copy;

    if (value.len <= len)
        return json_read_with(value, flags, NULL);
    copy = bytes_dup(bytes_of(value.data, len));
    /* The cut must not divide a character. */
    for (size_t i = 0; copy != NULL && string == NULL && i < ESCAPE_MAX; i++) {
        copy[len - i - 1] = '"';
        string = json_read_with(bytes_of(copy, len - i), flags, NULL);
    }
    free(copy);
    return string;
}

struct bytes json_scan_text(struct bytes value, char *out, size_t max)
{
    json_t *string = is_string(value)
                         ? read_beginning(value, max * ESCAPED_BYTES_PER_BYTE + ESCAPE_MAX + 2)
                         : NULL;
    size_t len = json_is_string(string) ? strnlen(json_string_value(string), max) : 0;

    if (len > 0)
        memcpy(out, json_string_value(string), len);
    json_decref(string);
    return bytes_of(out, len);
}

uint64_t json_scan_number(struct bytes value)
{
    uint64_t number;

    return bytes_to_u64(value, INT64_MAX, &number) ? number : 0;
}
