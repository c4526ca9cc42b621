#include "lib/json/put.h"

#include <criterion/criterion.h>
#include <stdlib.h>

static char json[1024];

static const char *json_of(struct bytes text)
{
    struct buffer out;

    buffer_init(&out, sizeof json - 1);
    json_put_text(&out, NULL, text);
    cr_assert(!out.has_failed);
    memcpy(json, out.data, out.len);
    json[out.len] = '\0';
    buffer_fini(&out);
    return json;
}

static const char *json_of_str(const char *text)
{
    return json_of(bytes_of_str(text));
}

Test(json_put, plain_text_is_quoted)
{
    cr_expect_str_eq(json_of_str(""), "\"\"");
    cr_expect_str_eq(json_of_str("orders.eu"), "\"orders.eu\"");
    cr_expect_str_eq(json_of_str("z\xc3\xbcrich \xe2\x82\xac \xf0\x9f\x90\xb0"),
                     "\"z\xc3\xbcrich \xe2\x82\xac \xf0\x9f\x90\xb0\"");
}

Test(json_put, quotes_backslashes_and_controls_are_escaped)
{
    cr_expect_str_eq(json_of_str("a\"b\\c"), "\"a\\\"b\\\\c\"");
    cr_expect_str_eq(json_of_str("a\n\x1f\x7f"), "\"a\\n\\u001f\\u007f\"");
    cr_expect_str_eq(json_of(bytes_of("a\0b", 3)), "\"a\\u0000b\"");
}

Test(json_put, each_invalid_utf8_byte_is_replaced)
{
#define REPLACED "\xef\xbf\xbd"
    cr_expect_str_eq(json_of_str("a\xff"
                                 "b"),
                     "\"a" REPLACED "b\"");
    cr_expect_str_eq(json_of_str("\xc3"), "\"" REPLACED "\"");
    cr_expect_str_eq(json_of_str("\xe2\x82"), "\"" REPLACED REPLACED "\"");
    cr_expect_str_eq(json_of_str("\xc3("), "\"" REPLACED "(\"");
    cr_expect_str_eq(json_of_str("\xc0\x80"), "\"" REPLACED REPLACED "\"");
    cr_expect_str_eq(json_of_str("\xed\xa0\x80"), "\"" REPLACED REPLACED REPLACED "\"");
    cr_expect_str_eq(json_of_str("\xf4\x90\x80\x80"),
                     "\"" REPLACED REPLACED REPLACED REPLACED "\"");
}

static void expect_text(struct buffer *out, const char *expected)
{
    char *text = buffer_finish(out);

    cr_assert_not_null(text);
    cr_expect_str_eq(text, expected);
    free(text);
}

Test(json_put, commas_stand_only_between_values)
{
    struct buffer out;

    buffer_init(&out, 1000);
    buffer_put_str(&out, "SAY ");
    json_put_open(&out, NULL, '{');
    json_put_open(&out, "none", '[');
    json_put_close(&out, ']');
    json_put_list(&out, "list", (const char *const[]){"[", ", ", NULL}, 3);
    json_put_signed(&out, "least", INT64_MIN);
    json_put_fixed(&out, "fixed", 2.5, 3);
    json_put_real(&out, "real", 2.5, 3);
    json_put_words(&out, "words", "a b ");
    json_put_raw(&out, NULL, bytes_of_str("\"a\":1,\"b\":2"));
    json_put_flag(&out, "flag", true);
    json_put_close(&out, '}');
    expect_text(
        &out,
        "SAY {\"none\":[],\"list\":[\"[\",\", \",\"\"],\"least\":-9223372036854775808,"
        "\"fixed\":2.500,\"real\":2.5,\"words\":[\"a\",\"b\"],\"a\":1,\"b\":2,\"flag\":true}");
}

Test(json_put, optional_members_are_skipped_when_empty)
{
    struct buffer out;

    buffer_init(&out, 1000);
    json_put_number_if(&out, "a", 1);
    json_put_number_if(&out, "b", 0);
    json_put_str_if(&out, "c", NULL);
    json_put_str_if(&out, "d", "");
    json_put_exact(&out, "e", NULL);
    json_put_words(&out, "f", " ");
    json_put_raw(&out, "g", bytes_of_str(""));
    json_put_exact(&out, "h", "");
    expect_text(&out, "\"a\":1,\"h\":\"\"");
}

Test(json_put, exact_text_that_is_not_utf8_fails_the_buffer)
{
    struct buffer out;

    buffer_init(&out, 1000);
    json_put_exact(&out, "user", "a\xff");
    cr_expect_null(buffer_finish(&out));
}

Test(json_put, buffer_over_memory_fails_unless_everything_fits)
{
    const char *expected = "\"a\":\"\\u0001b\",\"n\":-1";

    for (size_t size = 0; size <= strlen(expected); size++) {
        char memory[32] = "";
        struct buffer out = buffer_over(memory, size);

        json_put_str(&out, "a", "\001b");
        json_put_signed(&out, "n", -1);
        cr_expect_eq(out.has_failed, size < strlen(expected), "%zu", size);
        cr_expect_eq(memory[size], '\0');
        cr_expect_eq(memcmp(memory, expected, out.len), 0);
    }
}

Test(json_put, each_byte_is_escaped_the_same_at_each_place_of_a_long_text)
{
    char text[530];
    char alone[16];
    char whole[sizeof text + sizeof alone];

    for (int byte = 0; byte <= UINT8_MAX; byte++) {
        for (size_t at = 490; at < sizeof text; at++) {
            struct buffer one = buffer_over(alone, sizeof alone);
            struct buffer all = buffer_over(whole, sizeof whole);

            memset(text, 'x', sizeof text);
            text[at] = (char)byte;
            json_put_text(&one, NULL, bytes_of(text + at, 1));
            json_put_text(&all, NULL, bytes_of(text, sizeof text));
            cr_assert(all.len == sizeof text - 1 + one.len &&
                      memcmp(whole + 1 + at, alone + 1, one.len - 2) == 0);
            all = buffer_over(whole, sizeof whole);
            cr_assert(json_put_if_utf8(&all, "a", bytes_of(text, sizeof text)) == (byte < 0x80));
            cr_assert((all.len > 0) == (byte < 0x80));
        }
    }
}
