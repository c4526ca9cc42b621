#include "lib/net/http/message.h"

#include <criterion/criterion.h>

static struct http_request with_query(const char *query)
{
    return (struct http_request){.query = bytes_of_str(query)};
}

/* The value of parameter <name>; "-" if it is missing, "!" if it is bad. */
static const char *parameter(const char *query, const char *name)
{
    static char value[16];
    struct http_request request = with_query(query);

    switch (http_request_parameter(&request, name, value, sizeof value)) {
    case HTTP_PARAMETER_MISSING:
        cr_expect_str_eq(value, "");
        return "-";
    case HTTP_PARAMETER_BAD:
        cr_expect_str_eq(value, "");
        return "!";
    default:
        return value;
    }
}

Test(http_message, header_names_ignore_case)
{
    struct http_request request = {
        .headers = {{bytes_of_str("Host"), bytes_of_str("a")},
                    {bytes_of_str("X-One"), bytes_of_str("first")},
                    {bytes_of_str("x-one"), bytes_of_str("second")}},
        .header_count = 3,
    };
    struct bytes value;

    cr_assert(http_request_header(&request, "x-oNE", &value));
    cr_expect(bytes_equal_str(value, "first"));
    cr_expect_not(http_request_header(&request, "x-on", &value));
    cr_expect_not(http_request_header(&request, "x-one2", &value));
    cr_expect_not(http_request_header(&(struct http_request){0}, "host", &value));
}

Test(http_message, parameters_match_by_their_whole_name)
{
    cr_expect_str_eq(parameter("a=1&bb=2&b=3", "a"), "1");
    cr_expect_str_eq(parameter("a=1&bb=2&b=3", "b"), "3");
    cr_expect_str_eq(parameter("a=1&bb=2&b=3", "bb"), "2");
    cr_expect_str_eq(parameter("a=1&bb=2&b=3", "c"), "-");
    cr_expect_str_eq(parameter("", "a"), "-");
    cr_expect_str_eq(parameter("&&&", "a"), "-");
}

Test(http_message, first_of_several_parameters_counts)
{
    cr_expect_str_eq(parameter("a=1&a=2", "a"), "1");
}

Test(http_message, parameter_can_be_empty_or_contain_separators)
{
    cr_expect_str_eq(parameter("a", "a"), "");
    cr_expect_str_eq(parameter("a=", "a"), "");
    cr_expect_str_eq(parameter("a=b=c", "a"), "b=c");
    cr_expect_str_eq(parameter("a=%26%3d", "a"), "&=");
}

Test(http_message, parameters_are_decoded)
{
    cr_expect_str_eq(parameter("s=orders.%2A", "s"), "orders.*");
    cr_expect_str_eq(parameter("s=%c3%A4", "s"), "\xc3\xa4");
    cr_expect_str_eq(parameter("s=a+b%2Bc", "s"), "a b+c");
}

Test(http_message, invalid_encoding_is_bad)
{
    const char *bad[] = {"s=%", "s=%4", "s=%4g", "s=%g4", "s=a%00b", "s=%%41", "s=abc%2"};

    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        cr_expect_str_eq(parameter(bad[i], "s"), "!", "%s", bad[i]);
    cr_expect_str_eq(parameter("s=%4&t=1", "t"), "1", "other parameters do not matter");
}

Test(http_message, value_that_is_too_long_is_bad)
{
    cr_expect_str_eq(parameter("s=123456789012345", "s"), "123456789012345");
    cr_expect_str_eq(parameter("s=1234567890123456", "s"), "!");
    cr_expect_str_eq(parameter("s=%31%32%33%34%35%36%37%38%39%30%31%32%33%34%35", "s"),
                     "123456789012345");
}

Test(http_message, path_keeps_a_plus)
{
    char path[16];

    cr_assert(http_decode_path(bytes_of_str("/a+b%20c"), path, sizeof path));
    cr_expect_str_eq(path, "/a+b c");
    cr_expect_not(http_decode_path(bytes_of_str("/%zz"), path, sizeof path));
    cr_expect_str_eq(path, "");
    cr_expect_not(http_decode_path(bytes_of_str("/123456789012345"), path, sizeof path));
    cr_assert(http_decode_path(bytes_of(NULL, 0), path, sizeof path));
    cr_expect_str_eq(path, "");
}

Test(http_message, every_status_has_a_reason_phrase)
{
    cr_expect_str_eq(http_reason(200), "OK");
    cr_expect_str_eq(http_reason(404), "Not Found");
    cr_expect_str_eq(http_reason(431), "Request Header Fields Too Large");
    cr_expect_str_eq(http_reason(299), "Unknown");
    cr_expect_str_eq(http_reason(-1), "Unknown");
}
