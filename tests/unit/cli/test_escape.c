#include "cli/base/escape.h"

#include <criterion/criterion.h>

static bool escapes(struct bytes text, const char *expected)
{
    struct buffer out;
    bool is_equal;

    buffer_init(&out, SIZE_MAX);
    escape_put(&out, text);
    is_equal = bytes_equal_str(buffer_bytes(&out), expected);
    buffer_fini(&out);
    return is_equal;
}

Test(escape, keeps_printable_text)
{
    cr_expect(escapes(bytes_of_str(""), ""));
    cr_expect(escapes(bytes_of_str("orders.* \\ \xc3\xbc \xe2\x82\xac"),
                      "orders.* \\ \xc3\xbc \xe2\x82\xac"));
}

Test(escape, escapes_control_characters)
{
    cr_expect(escapes(bytes_of("a\0\t\n\033[2J\x7f", 9), "a\\x00\\x09\\x0a\\x1b[2J\\x7f"));
    cr_expect(escapes(bytes_of_str("\xc2\x9b"
                                   "2J\xc2\xa0"),
                      "\\xc2\\x9b"
                      "2J\xc2\xa0"));
}

Test(escape, escapes_incomplete_characters)
{
    cr_expect(escapes(bytes_of("\xc2\xa0", 1), "\\xc2"));
}

Test(escape, escapes_direction_marks)
{
    cr_expect(escapes(bytes_of_str("a\xe2\x80\xae"
                                   "b\xef\xbb\xbf"),
                      "a\\xe2\\x80\\xae"
                      "b\\xef\\xbb\\xbf"));
}

Test(escape, escaped_json_is_valid)
{
    struct buffer out;

    buffer_init(&out, SIZE_MAX);
    escape_put_json(&out, bytes_of_str("{\"a\":\"\x7f\xc2\x9b\xe2\x80\xae\xc3\xbc\"}"));
    cr_expect(bytes_equal_str(buffer_bytes(&out), "{\"a\":\"\\u007f\\u009b\\u202e\xc3\xbc\"}"));
    buffer_fini(&out);
}
