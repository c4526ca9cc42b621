#include "lib/base/utf8.h"

#include "lib/base/random.h"

#include <criterion/criterion.h>

static size_t printable_len(const char *text)
{
    return utf8_printable_len(bytes_of_str(text));
}

Test(utf8, characters_of_all_lengths_are_read)
{
    static const struct {
        const char *text;
        uint32_t point;
    } samples[] = {
        {"a", 'a'}, {"\xc3\xbc", 0xfc}, {"\xe2\x82\xac", 0x20ac}, {"\xf0\x9f\x99\x82", 0x1f642}};
    uint32_t point;

    for (size_t i = 0; i < sizeof samples / sizeof samples[0]; i++) {
        cr_expect_eq(utf8_read(bytes_of_str(samples[i].text), &point), i + 1);
        cr_expect_eq(point, samples[i].point);
        cr_expect_eq(printable_len(samples[i].text), i + 1);
    }
}

Test(utf8, invalid_utf8_is_rejected)
{
    static const char *const samples[] = {
        "",
        "\x80",
        "\xc3",
        "\xc3(",
        "\xc0\xaf", /* overlong */
        "\xe2\x82",
        "\xed\xa0\x80",
        "\xf4\x90\x80\x80",
        "\xe0\x80\xaf",
        "\xff",
    };
    uint32_t point;

    for (size_t i = 0; i < sizeof samples / sizeof samples[0]; i++)
        cr_expect_eq(utf8_read(bytes_of_str(samples[i]), &point), 0, "sample %zu", i);
}

Test(utf8, control_characters_are_not_printable)
{
    static const char *const samples[] = {
        "\x1b",         "\n",           "\x7f",         "\xc2\x9b",     "\xd8\x9c",
        "\xe2\x80\x8e", "\xe2\x80\x8f", "\xe2\x80\xa8", "\xe2\x80\xa9", "\xe2\x80\xae",
        "\xe2\x81\xa6", "\xe2\x81\xa9", "\xef\xbb\xbf",
    };

    for (size_t i = 0; i < sizeof samples / sizeof samples[0]; i++)
        cr_expect_eq(printable_len(samples[i]), 0, "sample %zu", i);
}

/* Long texts are checked in blocks. The bytes are those at which the rules change. */
Test(utf8, long_text_is_valid_exactly_if_each_character_is)
{
    static const char edges[] = "\x00\x7f\x80\x8f\x90\x9f\xa0\xbf\xc0\xc1\xc2\xdf\xe0\xe1\xec\xed"
                                "\xee\xef\xf0\xf1\xf3\xf4\xf5\xff";
    struct random random;
    unsigned valid_count = 0;

    random_init(&random, 1);
    for (unsigned round = 0; round < 200000; round++) {
        char text[100];
        size_t len = 0;
        struct bytes rest;
        uint32_t point;

        for (size_t goal = 1 + random_below(&random, 90); len < goal;)
            len += utf8_write((uint32_t[]){'a', 0x80, 0x7ff, 0x800, 0xd7ff, 0xe000, 0x10000,
                                           0x10ffff}[random_below(&random, 8)],
                              text + len);
        for (size_t at = random_below(&random, (uint32_t)len), end = at + random_below(&random, 5);
             at < end && at < len; at++)
            text[at] = edges[random_below(&random, sizeof edges - 1)];
        rest = bytes_of(text, len);
        for (size_t size; (size = utf8_read(rest, &point)) > 0;)
            rest = bytes_after(rest, size);
        valid_count += rest.len == 0;
        if (utf8_is_valid(bytes_of(text, len)) != (rest.len == 0))
            cr_assert_fail("round %u", round);
    }
    cr_expect(valid_count > 20000 && valid_count < 180000);
}
