#include "lib/base/utf8.h"

/* One way to encode a character: (first byte & mask) == lead, <len> bytes, for code points from <min>. */
struct encoding {
    unsigned char mask;
    unsigned char lead;
    unsigned char len;
    uint32_t min;
};

static const struct encoding encodings[] = {
    {0x80, 0x00, 1, 0},
    {0xe0, 0xc0, 2, 0x80},
    {0xf0, 0xe0, 3, 0x800},
    {0xf8, 0xf0, 4, 0x10000},
};

/* Returns the length of the character at <at> if it uses this encoding, else 0. */
static size_t read_encoding(const struct encoding *encoding, const unsigned char *at, size_t left,
                            uint32_t *point)
{
    if (left < encoding->len || (at[0] & encoding->mask) != encoding->lead)
        return 0;
    *point = at[0] & (unsigned char)~encoding->mask;
    for (size_t i = 1; i < encoding->len; i++) {
        if ((at[i] & 0xc0) != 0x80)
            return 0;
        *point = *point << 6 | (at[i] & 0x3f);
    }
    if (*point < encoding->min || *point > 0x10ffff || (*point >= 0xd800 && *point <= 0xdfff))
        return 0;
    return encoding->len;
}

size_t utf8_read(struct bytes text, uint32_t *point)
{
    size_t len = 0;

    for (size_t i = 0; len == 0 && i < sizeof encodings / sizeof encodings[0]; i++)
        len = read_encoding(&encodings[i], (const unsigned char *)text.data, text.len, point);
    return len;
}

bool utf8_is_control(uint32_t point)
{
    static const struct {
        uint32_t first;
        uint32_t last;
    } ranges[] = {
        {0, 0x1f},        {0x7f, 0x9f},     {0x61c, 0x61c},   {0x200e, 0x200f},
        {0x2028, 0x202e}, {0x2066, 0x2069}, {0xfeff, 0xfeff},
    };

    for (size_t i = 0; i < sizeof ranges / sizeof ranges[0]; i++) {
        if (point >= ranges[i].first && point <= ranges[i].last)
            return true;
    }
    return false;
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
