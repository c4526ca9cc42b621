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

/* Skips text in which each quote follows a single backslash. Reads the two bytes before <at>. */
static const char *skip_escaped_quotes(const char *at, const char *end)
{
    for (; end - at >= (ptrdiff_t)sizeof(byte_vector); at += sizeof(byte_vector)) {
        byte_vector is_escaped = (vector_load(at - 1) == '\\') & (vector_load(at - 2) != '\\');

        if (vector_gather_bits((vector_load(at) == '"') & ~is_escaped) != 0)
            break;
    }
    return at;
}

/* Returns the offset of the quote that ends the string whose first quote is at <begin>, or text.len. */
static size_t find_string_end(struct bytes text, size_t begin)
{
    const char *end = text.data + text.len;
    const char *at = text.data + begin + 1;

    for (const char *quote; (quote = memchr(at, '"', (size_t)(end - at))) != NULL;) {
        const char *before = quote - 1;

        while (*before == '\\')
            before--;
        if ((quote - before) % 2 == 1)
            return (size_t)(quote - text.data);
        at = skip_escaped_quotes(quote + 1, end);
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

/* For the second byte of each short escape, what it stands for. */
static const char meanings[256] = {['"'] = '"',  ['\\'] = '\\', ['/'] = '/',  ['b'] = '\b',
                                   ['f'] = '\f', ['n'] = '\n',  ['r'] = '\r', ['t'] = '\t'};

/* Moves one block from *text to *out. Returns whether it has stopped at a special byte that begins no short escape. */
static inline bool decode_block(struct bytes *text, bool is_utf8, char **out)
{
    const char *in = text->data;
    uint32_t special = json_find_special(in, is_utf8);
    size_t len = min_of(text->len, JSON_BLOCK_BYTES);
    size_t at = 0;
    size_t dropped = 0; /* backslashes */
    char *to = *out;

    memcpy(to, in, JSON_BLOCK_BYTES);
    while (special != 0) {
        char meaning;

        at = (unsigned)__builtin_ctz(special);
        meaning = meanings[(unsigned char)in[at + 1]];
        if (in[at] != '\\' || meaning == '\0')
            break;
        to[at - dropped] = meaning;
        memcpy(to + (at - dropped) + 1, in + at + 2, JSON_BLOCK_BYTES);
        dropped++;
        special &= ~UINT32_C(3) << at;
    }
    if (special != 0)
        len = at;
    else if (at == JSON_BLOCK_BYTES - 1) /* the last escape ends in the next block */
        len++;
    *text = bytes_after(*text, len);
    *out = to + (len - dropped);
    return special != 0;
}

/* Decodes the escapes of the form \uXXXX at the front of *text, while <out> is before <out_end>. Some encoders write
 * all letters outside ASCII so. Returns the end of the output, or NULL if one is invalid. */
static char *decode_long_escapes(struct bytes *text, char *out, const char *out_end)
{
    do {
        uint32_t point;
        size_t len = utf8_read_escape(*text, &point);

        if (len == 0)
            return NULL;
        *text = bytes_after(*text, len);
        out += utf8_write(point, out);
    } while (out < out_end && bytes_start_with(*text, bytes_of_str("\\u")));
    return out;
}

/* Like json_scan_string(), but may stop after <max> bytes. */
static bool put_beginning(struct bytes value, size_t max, struct buffer *out)
{
    bool is_utf8 = false; /* the rest is checked once, at the first byte that is not ASCII */
    struct json_tail tail;
    struct bytes text;
    char *room;
    char *at;

    if (!is_string(value))
        return false;
    text = bytes_of(value.data + 1, value.len - 2);
    max = min_of(text.len, max);
    at = room = buffer_reserve(out, max + JSON_WRITE_BYTES);
    if (room == NULL)
        return true;
    tail.is_used = false;
    while (text.len > 0 && at < room + max) {
        size_t left = json_prepare_blocks(&text, &tail);
        bool has_stopped;

        /* A loop without calls keeps its vectors in registers. */
        do
            has_stopped = decode_block(&text, is_utf8, &at);
        while (!has_stopped && text.len > left && at < room + max);
        if (!has_stopped)
            continue;
        if (text.data[0] == '\\') {
            at = decode_long_escapes(&text, at, room + max);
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
