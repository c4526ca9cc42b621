#include "lib/json/put.h"

#include "lib/base/base64.h"
#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "lib/base/utf8.h"
#include "lib/json/plain.h"

static void put_char(struct buffer *out, char c)
{
    char *room = buffer_reserve(out, 1);

    if (room == NULL)
        return;
    *room = c;
    out->len++;
}

/* For each byte with a short escape, what follows the backslash. */
static const char letters[256] = {['"'] = '"',  ['\\'] = '\\', ['\b'] = 'b', ['\f'] = 'f',
                                  ['\n'] = 'n', ['\r'] = 'r',  ['\t'] = 't'};

/* Copies the first character of *text, which is special and has no short escape, to <out>. Returns the end there. */
static char *copy_special(struct bytes *text, char *out)
{
    static const char digits[] = "0123456789abcdef";
    uint32_t point = (unsigned char)text->data[0];
    size_t len = point <= 0x7f ? 1 : utf8_read(*text, &point);

    if (len == 0) {
        out = mempcpy(out, "\xef\xbf\xbd", 3); /* U+FFFD */
    } else if (point > 0x7f) {
        out = mempcpy(out, text->data, len);
    } else {
        out = mempcpy(out, "\\u00", 4);
        *out++ = digits[point >> 4];
        *out++ = digits[point & 15];
    }
    *text = bytes_after(*text, len > 0 ? len : 1);
    return out;
}

/* Moves one block from *text to *out. Returns whether it has stopped at a special byte without a short escape. */
static inline bool escape_block(struct bytes *text, bool is_utf8, char **out)
{
    const char *in = text->data;
    uint32_t special = json_find_special(in, is_utf8);
    size_t len = min_of(text->len, JSON_BLOCK_BYTES);
    char *shifted = *out; /* by the backslashes so far */

    memcpy(shifted, in, JSON_BLOCK_BYTES);
    for (; special != 0; special &= special - 1) {
        size_t at = (unsigned)__builtin_ctz(special);
        char letter = letters[(unsigned char)in[at]];

        if (letter == '\0') {
            len = at;
            break;
        }
        shifted[at] = '\\';
        shifted++;
        shifted[at] = letter;
        memcpy(shifted + at + 1, in + at + 1, JSON_BLOCK_BYTES);
    }
    *text = bytes_after(*text, len);
    *out = shifted + len;
    return special != 0;
}

enum on_invalid { REPLACE_INVALID, STOP_AT_INVALID };

/* Returns whether <text> is UTF-8. Readers over HTTP get each payload through this loop. */
static bool put_string(struct buffer *out, struct bytes text, enum on_invalid on_invalid)
{
    char chunk[2048];
    const char *chunk_end = chunk + sizeof chunk - JSON_WRITE_BYTES;
    struct json_tail tail;
    char *at = chunk;
    bool is_checked = false; /* the rest is checked once, at the first byte that is not ASCII */
    bool is_utf8 = false;

    tail.is_used = false;
    *at++ = '"';
    while (text.len > 0) {
        size_t left = json_prepare_blocks(&text, &tail);
        bool has_stopped;

        /* A loop without calls keeps its vectors in registers. */
        do
            has_stopped = escape_block(&text, is_utf8, &at);
        while (!has_stopped && text.len > left && at < chunk_end);
        if (!has_stopped) {
            /* more of the same */
        } else if (is_checked || (unsigned char)text.data[0] <= 0x7f) {
            at = copy_special(&text, at);
        } else {
            is_checked = true;
            is_utf8 = utf8_is_valid(text);
            if (!is_utf8 && on_invalid == STOP_AT_INVALID)
                return false;
        }
        if (at >= chunk_end) {
            buffer_put(out, bytes_of(chunk, (size_t)(at - chunk)));
            at = chunk;
        }
    }
    *at++ = '"';
    buffer_put(out, bytes_of(chunk, (size_t)(at - chunk)));
    return is_utf8 || !is_checked;
}

bool json_put_has_values(const struct buffer *out)
{
    int last = out->len == 0 ? ' ' : out->data[out->begin + out->len - 1];

    return last != '{' && last != '[' && last != ':' && last != ',' && last != ' ' && last != '\n';
}

void json_put_name(struct buffer *out, const char *name)
{
    if (json_put_has_values(out))
        put_char(out, ',');
    if (name != NULL) {
        put_string(out, bytes_of_str(name), REPLACE_INVALID);
        put_char(out, ':');
    }
}

void json_put_open(struct buffer *out, const char *name, char bracket)
{
    json_put_name(out, name);
    put_char(out, bracket);
}

void json_put_close(struct buffer *out, char bracket)
{
    put_char(out, bracket);
}

void json_put_text(struct buffer *out, const char *name, struct bytes text)
{
    json_put_name(out, name);
    put_string(out, text, REPLACE_INVALID);
}

bool json_put_if_utf8(struct buffer *out, const char *name, struct bytes text)
{
    size_t len = out->len;

    json_put_name(out, name);
    if (put_string(out, text, STOP_AT_INVALID))
        return true;
    out->len = len;
    return false;
}

void json_put_base64(struct buffer *out, const char *name, struct bytes data)
{
    json_put_name(out, name);
    put_char(out, '"');
    base64_encode(data, out);
    put_char(out, '"');
}

void json_put_str(struct buffer *out, const char *name, const char *text)
{
    json_put_text(out, name, bytes_of_str(text == NULL ? "" : text));
}

void json_put_exact(struct buffer *out, const char *name, const char *text)
{
    if (text == NULL)
        return;
    json_put_name(out, name);
    if (!put_string(out, bytes_of_str(text), STOP_AT_INVALID))
        out->has_failed = true;
}

void json_put_number(struct buffer *out, const char *name, uint64_t number)
{
    json_put_name(out, name);
    buffer_put_u64(out, number);
}

void json_put_signed(struct buffer *out, const char *name, int64_t number)
{
    json_put_name(out, name);
    if (number < 0)
        put_char(out, '-');
    buffer_put_u64(out, number < 0 ? -(uint64_t)number : (uint64_t)number);
}

void json_put_flag(struct buffer *out, const char *name, bool flag)
{
    json_put_raw(out, name, bytes_of_str(flag ? "true" : "false"));
}

void json_put_time(struct buffer *out, const char *name, uint64_t wall_ns)
{
    char text[CLOCK_TEXT_SIZE];

    clock_write(wall_ns, text);
    json_put_str(out, name, text);
}

void json_put_fixed(struct buffer *out, const char *name, double number, int decimals)
{
    json_put_name(out, name);
    buffer_printf(out, "%.*f", decimals, number);
}

void json_put_real(struct buffer *out, const char *name, double number, int digits)
{
    json_put_name(out, name);
    buffer_printf(out, "%.*g", digits, number);
}

void json_put_text_if(struct buffer *out, const char *name, struct bytes text)
{
    if (text.len > 0)
        json_put_text(out, name, text);
}

void json_put_str_if(struct buffer *out, const char *name, const char *text)
{
    if (text != NULL)
        json_put_text_if(out, name, bytes_of_str(text));
}

void json_put_number_if(struct buffer *out, const char *name, uint64_t number)
{
    if (number > 0)
        json_put_number(out, name, number);
}

void json_put_list(struct buffer *out, const char *name, const char *const *texts, size_t count)
{
    json_put_open(out, name, '[');
    for (size_t i = 0; i < count; i++)
        json_put_str(out, NULL, texts[i]);
    json_put_close(out, ']');
}

void json_put_words(struct buffer *out, const char *name, const char *words)
{
    struct bytes rest = bytes_of_str(words == NULL ? "" : words);
    struct bytes word;

    if (!bytes_take_word(&rest, &word))
        return;
    json_put_open(out, name, '[');
    do
        json_put_text(out, NULL, word);
    while (bytes_take_word(&rest, &word));
    json_put_close(out, ']');
}

void json_put_raw(struct buffer *out, const char *name, struct bytes json)
{
    if (json.len == 0)
        return;
    json_put_name(out, name);
    buffer_put(out, json);
}
