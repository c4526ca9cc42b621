#include "lib/base/search.h"

#include "lib/base/utf8.h"

/* Every <step>th character from <first> to <last> is a capital, and <distance> away from its small letter. */
static const struct capitals {
    uint16_t first, last, step, distance;
} capitals[] = {
    {'A', 'Z', 1, 32},     {0xc0, 0xde, 1, 32},   {0x100, 0x136, 2, 1}, {0x139, 0x147, 2, 1},
    {0x14a, 0x176, 2, 1},  {0x179, 0x17d, 2, 1},  {0x218, 0x21a, 2, 1}, {0x391, 0x3ab, 1, 32},
    {0x400, 0x40f, 1, 80}, {0x410, 0x42f, 1, 32}, {0x48a, 0x4be, 2, 1},
};

/* Removes the first character of <text>, or an invalid byte, and returns it as a small letter. */
static uint32_t take_folded(struct bytes *text)
{
    uint32_t point;
    size_t len = utf8_read(*text, &point);

    if (len == 0)
        point = 0xdc00 + (unsigned char)text->data[len++]; /* a surrogate equals no character */
    *text = bytes_after(*text, len);
    for (size_t i = 0; i < sizeof capitals / sizeof capitals[0] && point >= capitals[i].first;
         i++) {
        if (point <= capitals[i].last && (point - capitals[i].first) % capitals[i].step == 0)
            return point + capitals[i].distance;
    }
    return point;
}

static bool starts_with_word(struct bytes text, struct bytes word)
{
    while (word.len > 0) {
        if (text.len == 0 || take_folded(&text) != take_folded(&word))
            return false;
    }
    return true;
}

static bool contains_word(const char *text, struct bytes word)
{
    struct bytes rest = bytes_of_str(text);

    while (rest.len > 0 && !starts_with_word(rest, word))
        rest = bytes_after(rest, 1);
    return rest.len > 0;
}

bool search_matches(struct bytes search, const char *const *texts, size_t count)
{
    for (struct bytes word; bytes_take_word(&search, &word);) {
        size_t i = 0;

        while (i < count && !contains_word(texts[i], word))
            i++;
        if (i == count)
            return false;
    }
    return true;
}
