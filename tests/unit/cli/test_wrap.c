#include "cli/base/wrap.h"

#include <criterion/criterion.h>
#include <locale.h>

static void expect_lines(const char *text, const char *lines)
{
    struct buffer out;

    buffer_init(&out, SIZE_MAX);
    wrap_put(&out, bytes_of_str(text), 12, 4);
    buffer_put(&out, bytes_of("", 1));
    cr_expect_str_eq(buffer_bytes(&out).data, lines);
    buffer_fini(&out);
}

Test(wrap, short_lines_stay)
{
    expect_lines("", "");
    expect_lines("a  b c", "a  b c");
    expect_lines("123456789 12", "123456789 12");
}

Test(wrap, lines_break_before_words)
{
    expect_lines("123456789 123 567 9", "123456789\n    123 567\n    9");
    expect_lines("1234   5678901", "1234\n    5678901");
    expect_lines("123,567,901234", "123,567,\n    901234");
}

Test(wrap, long_words_continue_below)
{
    expect_lines("1234567890123456789012", "123456789012\n    34567890\n    12");
    expect_lines("12 4567890123456", "12\n    45678901\n    23456");
}

Test(wrap, colours_have_no_width)
{
    expect_lines("\033[1;31mred\033[0m 56789 12", "\033[1;31mred\033[0m 56789 12");
}

Test(wrap, characters_stay_whole)
{
    expect_lines("12345678901\u00e4\u00fc", "12345678901\u00e4\n    \u00fc");
}

Test(wrap, characters_have_the_width_of_the_terminal)
{
    cr_assert_not_null(setlocale(LC_CTYPE, "C.UTF-8"));
    expect_lines("\u6f22\u5b57\u6f22\u5b57\u6f22\u5b57\u6f22",
                 "\u6f22\u5b57\u6f22\u5b57\u6f22\u5b57\n    \u6f22");
    expect_lines("1234 \u6f22\u5b57\u6f22\u5b57", "1234\n    \u6f22\u5b57\u6f22\u5b57");
    expect_lines("12345678901e\u0301", "12345678901e\u0301");
}
