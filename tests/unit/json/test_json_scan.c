#include "lib/json/scan.h"

#include <criterion/criterion.h>

Test(json_scan, finds_members_beside_nested_values_and_strings_with_brackets)
{
    static const char *const names[] = {"a", "b", "c", NULL};
    struct bytes values[3];

    json_scan_members(
        bytes_of_str(" { \"x\": {\"c\":[1,{}]}, \"a\" : \"\\\"},\\\\\",\n\"b\":17 } "), names,
        values);
    cr_expect(bytes_equal_str(values[0], "\"\\\"},\\\\\""));
    cr_expect_eq(json_scan_number(values[1]), 17);
    cr_expect_eq(values[2].len, 0);
}

Test(json_scan, incomplete_value_is_not_found)
{
    static const char *const texts[] = {"", " ", "\"a", "\"a\\", "\"a\\\"", "[[]", "{\"}\""};

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        struct bytes rest = bytes_of_str(texts[i]);
        struct bytes value;

        cr_expect_not(json_scan_next(&rest, &value), "%s", texts[i]);
    }
}

Test(json_scan, long_string_is_cut_wherever_its_escapes_are)
{
    struct bytes value = bytes_of_str("\"\\ud83d\\ude00\\ud83d\\ude00\\ud83d\\ude00\\ud83d\\ude00"
                                      "\\ud83d\\ude00\\ud83d\\ude00\"");
    char out[8];

    for (size_t max = 1; max <= sizeof out; max++) {
        cr_expect(bytes_equal(json_scan_text(value, out, max),
                              bytes_of("\xf0\x9f\x98\x80\xf0\x9f\x98\x80", max)));
    }
    cr_expect_eq(json_scan_text(bytes_of_str("7"), out, sizeof out).len, 0);
}
