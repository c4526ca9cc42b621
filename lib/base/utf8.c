#include "lib/base/utf8.h"

size_t utf8_read(struct bytes text, uint32_t *point)
{
    static const uint32_t lowest[] = {[2] = 0x80, [3] = 0x800, [4] = 0x10000}; /* by length */
    const unsigned char *at = (const unsigned char *)text.data;
    size_t len;

    if (text.len == 0)
        return 0;
    *point = at[0];
    if (at[0] < 0x80)
        return 1;
    len = at[0] < 0xe0 ? 2 : at[0] < 0xf0 ? 3 : 4;
    if (at[0] < 0xc0 || at[0] >= 0xf8 || text.len < len)
        return 0;
    *point &= 0x7fU >> len;
    for (size_t i = 1; i < len; i++) {
        if ((at[i] & 0xc0) != 0x80)
            return 0;
        *point = *point << 6 | (at[i] & 0x3f);
    }
    if (*point < lowest[len] || *point > 0x10ffff || (*point >= 0xd800 && *point <= 0xdfff))
        return 0;
    return len;
}

size_t utf8_write(uint32_t point, char *out)
{
    size_t len = point < 0x80 ? 1 : point < 0x800 ? 2 : point < 0x10000 ? 3 : 4;

    for (size_t i = len - 1; i > 0; i--, point >>= 6)
        out[i] = (char)(0x80 | (point & 0x3f));
    out[0] = (char)(len == 1 ? point : 0xff00u >> len | point);
    return len;
}

/* Reads "\uHHHH" at <at>. Returns -1 if it is something else. */
static int32_t read_code_unit(struct bytes text, size_t at)
{
    int32_t unit = 0;

    if (text.len < at + 6 || text.data[at] != '\\' || text.data[at + 1] != 'u')
        return -1;
    for (size_t i = at + 2; i < at + 6; i++) {
        int digit = bytes_hex_digit((unsigned char)text.data[i]);

        if (digit < 0)
            return -1;
        unit = unit << 4 | digit;
    }
    return unit;
}

size_t utf8_read_escape(struct bytes text, uint32_t *point)
{
    int32_t high = read_code_unit(text, 0);
    int32_t low;

    *point = (uint32_t)high;
    if (high < 0xd800 || high > 0xdfff)
        return high < 0 ? 0 : 6;
    low = read_code_unit(text, 6);
    if (high > 0xdbff || low < 0xdc00 || low > 0xdfff)
        return 0;
    *point = (uint32_t)(0x10000 + ((high - 0xd800) << 10) + (low - 0xdc00));
    return 12;
}

/* Whether any of the 16 bytes at <at> cannot follow the three before it (Unicode, table 3-7). The compiler turns each
 * operation into a few vector instructions. */
static bool has_invalid_byte(const char *at)
{
    typedef uint8_t block [[gnu::vector_size(16)]];
    block byte, before_1, before_2, before_3, faults;
    uint64_t halves[2];

    memcpy(&byte, at, sizeof byte);
    memcpy(&before_1, at - 1, sizeof byte);
    memcpy(&before_2, at - 2, sizeof byte);
    memcpy(&before_3, at - 3, sizeof byte);
    faults = (block)((((before_1 >= 0xc0) | (before_2 >= 0xe0) | (before_3 >= 0xf0)) ^
                      ((byte & 0xc0) == 0x80)) |
                     ((byte & 0xfe) == 0xc0) | (byte >= 0xf5) |
                     ((before_1 == 0xe0) & (byte <= 0x9f)) | ((before_1 == 0xed) & (byte >= 0xa0)) |
                     ((before_1 == 0xf0) & (byte <= 0x8f)) | ((before_1 == 0xf4) & (byte >= 0x90)));
    memcpy(halves, &faults, sizeof halves);
    return (halves[0] | halves[1]) != 0;
}

bool utf8_is_valid(struct bytes text)
{
    uint32_t point;
    size_t len;

    for (size_t at = 0; at < text.len; at += len) {
        /* After the first three bytes, check whole blocks. They may end within a character, so go back to its start. */
        if (at >= 3 && text.len - at >= 32) {
            for (; text.len - at >= 16; at += 16) {
                if (has_invalid_byte(text.data + at))
                    return false;
            }
            while ((text.data[--at] & 0xc0) == 0x80)
                continue;
        }
        len = utf8_read(bytes_after(text, at), &point);
        if (len == 0)
            return false;
    }
    return true;
}

bool utf8_is_blank(uint32_t point)
{
    return point == 0x85 || point == 0xa0 || point == 0x1680 ||
           (point >= 0x2000 && point <= 0x200b) || point == 0x2028 || point == 0x2029 ||
           point == 0x202f || point == 0x205f || point == 0x2060 || point == 0x3000 ||
           point == 0xfeff;
}

bool utf8_is_control(uint32_t point)
{
    return point <= 0x1f || (point >= 0x7f && point <= 0x9f) || point == 0x61c || point == 0x200e ||
           point == 0x200f || (point >= 0x2028 && point <= 0x202e) ||
           (point >= 0x2066 && point <= 0x2069) || point == 0xfeff;
}

size_t utf8_printable_len(struct bytes text)
{
    uint32_t point;
    size_t len;

    if (text.len > 0 && *text.data >= ' ' && *text.data < 0x7f)
        return 1;
    len = utf8_read(text, &point);
    return len > 0 && utf8_is_control(point) ? 0 : len;
}

bool utf8_is_printable(struct bytes text)
{
    size_t len;

    while (text.len > 0 && (len = utf8_printable_len(text)) > 0)
        text = bytes_after(text, len);
    return text.len == 0;
}
