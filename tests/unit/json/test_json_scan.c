#include "lib/json/scan.h"

#include "lib/base/random.h"
#include "lib/json/put.h"
#include "lib/json/read.h"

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

static bool is_text_of(const json_t *string, struct bytes text)
{
    return json_is_string(string) &&
           bytes_equal(text, bytes_of(json_string_value(string), json_string_length(string)));
}

Test(json_scan, strings_are_read_and_written_as_jansson_does)
{
    static const char *const pieces[] = {
        "a", "some words ", "\x7f", "é", "€", "😀", "\\n", "\\\"", "\\\\", "\\/", "\\b\\f\\r\\t",
        "\\u0000", "\\u00E9", "\\ud83d\\ude00",
        /* The rest is invalid, except in some combinations. */
        "\\", "\"", "\n", "\\x", "\\u12", "\\ud83d", "\\ude00", "\xc3", "\xa9", "\xed\xa0\x80"};
    constexpr size_t flags = JSON_DECODE_ANY | JSON_ALLOW_NUL;
    struct random random;

    random_init(&random, 1);
    for (unsigned round = 0; round < 30000; round++) {
        struct buffer json = {.max = 4096}, text = {.max = 4096};
        json_auto_t *expected = nullptr;
        json_auto_t *again = nullptr;
        struct bytes rest, value;
        bool is_same;

        buffer_put_str(&json, "\"");
        for (unsigned count = random_below(&random, 30); count > 0; count--)
            buffer_put_str(
                &json,
                pieces[random_below(
                    &random, random_below(&random, 10) > 0 ? 14 : sizeof pieces / sizeof *pieces)]);
        buffer_put_str(&json, "\"");
        rest = buffer_bytes(&json);
        expected = json_read_with(rest, flags, nullptr);
        is_same = json_scan_string(rest, &text) == (expected != nullptr);
        if (expected != nullptr) {
            is_same &= is_text_of(expected, buffer_bytes(&text)) && json_scan_next(&rest, &value) &&
                       rest.len == 0;
            buffer_fini(&json);
            is_same &= json_put_if_utf8(&json, nullptr, buffer_bytes(&text));
            again = json_read_with(buffer_bytes(&json), flags, nullptr);
            is_same &= is_text_of(again, buffer_bytes(&text));
        }
        if (!is_same)
            cr_assert_fail("round %u", round);
        buffer_fini(&json);
        buffer_fini(&text);
    }
}
