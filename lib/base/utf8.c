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

bool utf8_is_valid(struct bytes text)
{
    uint32_t point;
    size_t len;

    while ((len = utf8_read(text, &point)) > 0)
        text = bytes_after(text, len);
    return text.len == 0;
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
