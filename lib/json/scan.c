#include "lib/json/scan.h"

#include "lib/base/minmax.h"
#include "lib/base/utf8.h"
#include "lib/json/plain.h"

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

/* Returns the offset of the quote that ends the string whose first quote is at <begin>, or text.len. */
static size_t find_string_end(struct bytes text, size_t begin)
{
    const char *end = text.data + text.len;
    const char *quote = text.data + begin;

    while ((quote = memchr(quote + 1, '"', (size_t)(end - quote - 1))) != NULL) {
        const char *before = quote - 1;

        while (*before == '\\')
            before--;
        if ((quote - before) % 2 == 1)
            return (size_t)(quote - text.data);
    }
    return text.len;
}

bool json_scan_next(struct bytes *rest, struct bytes *value)
{
    size_t depth = 0;
    size_t len = 0;

    while (rest->len > 0 && is_separator(rest->data[0]))
        *rest = bytes_after(*rest, 1);
    for (; len < rest->len; len++) {
        char c = rest->data[len];

        if (c == '"')
            len = find_string_end(*rest, len);
        else if (c == '{' || c == '[')
            depth++;
        else if (depth > 0)
            depth -= c == '}' || c == ']';
        else if (is_separator(c))
            break;
    }
    if (len == 0 || len > rest->len || depth > 0)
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

/* Writes what the escape at the front of *text stands for to <out>. Returns the end there, or NULL if it is invalid. */
static char *copy_escape(struct bytes *text, char *out)
{
    static const char meanings[256] = {['"'] = '"',  ['\\'] = '\\', ['/'] = '/',  ['b'] = '\b',
                                       ['f'] = '\f', ['n'] = '\n',  ['r'] = '\r', ['t'] = '\t'};
    uint32_t point;
    size_t len;

    if (text->len >= 2 && meanings[(unsigned char)text->data[1]] != '\0') {
        *out = meanings[(unsigned char)text->data[1]];
        *text = bytes_after(*text, 2);
        return out + 1;
    }
    len = utf8_read_escape(*text, &point);
    *text = bytes_after(*text, len);
    return len == 0 ? NULL : out + utf8_write(point, out);
}

/* Like json_scan_string(), but may stop after <max> bytes. */
static bool put_beginning(struct bytes value, size_t max, struct buffer *out)
{
    bool is_utf8 = false; /* the rest is checked once, at the first byte that is not ASCII */
    struct bytes text;
    char *room;
    char *at;

    if (!is_string(value))
        return false;
    text = bytes_of(value.data + 1, value.len - 2);
    at = room = buffer_reserve(out, min_of(text.len, max) + 2 * JSON_PLAIN_BYTES_MAX);
    if (room == NULL)
        return true;
    while (text.len > 0 && (size_t)(at - room) < max) {
        if (!json_copy_plain(&text, is_utf8, &at))
            continue;
        if (text.data[0] == '\\') {
            at = copy_escape(&text, at);
            if (at == NULL)
                return false;
        } else if (text.data[0] == 0x7f) { /* JSON allows it without an escape */
            *at++ = 0x7f;
            text = bytes_after(text, 1);
        } else if ((unsigned char)text.data[0] > 0x7f && utf8_is_valid(text)) {
            is_utf8 = true;
        } else {
            return false;
        }
    }
    buffer_commit(out, (size_t)(at - room));
    return true;
}

bool json_scan_string(struct bytes value, struct buffer *out)
{
    return put_beginning(value, SIZE_MAX, out);
}

struct bytes json_scan_text(struct bytes value, char *out, size_t max)
{
    struct buffer text = {.max = SIZE_MAX / 2};
    size_t len = 0;

    if (put_beginning(value, max, &text) && text.len > 0) {
        len = strnlen(text.data, min_of(text.len, max));
        memcpy(out, text.data, len);
    }
    buffer_fini(&text);
    return bytes_of(out, len);
}

uint64_t json_scan_number(struct bytes value)
{
    uint64_t number;

    return bytes_to_u64(value, INT64_MAX, &number) ? number : 0;
}
