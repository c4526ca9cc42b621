#include "lib/base/url.h"

#include <criterion/criterion.h>
#include <stdio.h>

/* The parts, between bars. */
static const char *split(const char *text, enum url_kind kind)
{
    static char parts[1024];
    struct url url;

    if (!url_parse(bytes_of_str(text), kind, &url))
        return "invalid";
    snprintf(parts, sizeof parts, "%.*s|%.*s|%.*s|%s|%u|%.*s", BYTES_ARG(url.scheme),
             BYTES_ARG(url.user), BYTES_ARG(url.password), url.host, url.port, BYTES_ARG(url.path));
    return parts;
}

Test(url, every_part_may_be_missing)
{
    static const char *const cases[][2] = {
        {"nats.example", "|||nats.example|0|"},
        {"tls://nats.example:7/", "tls|||nats.example|7|/"},
        {"nats://ali:a@b:c@10.0.0.1:7", "nats|ali|a@b:c|10.0.0.1|7|"},
        {"token@[fe80::1]", "|token||fe80::1|0|"},
        {"[::1]:7", "|||::1|7|"},
        {"::1", "|||::1|0|"},
        {"nats://fe80::1%eth0", "nats|||fe80::1%eth0|0|"},
        {":4222", "||||4222|"},
        {"host:4222222222", "invalid"},
        {"host:0", "invalid"},
        {"me:secret", "invalid"},
        {"[::1", "invalid"},
        {"[::1]7", "invalid"},
        {"a b", "invalid"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        cr_expect_str_eq(split(cases[i][0], URL_WITH_PATH), cases[i][1]);
        cr_expect_str_eq(split(cases[i][0], URL_WITHOUT_PATH), cases[i][1]);
    }
}

Test(url, at_sign_after_a_slash_belongs_to_the_path_or_ends_the_password)
{
    cr_expect_str_eq(split("http://a:1/b@c", URL_WITH_PATH), "http|||a|1|/b@c");
    cr_expect_str_eq(split("nats://a:1/b@c", URL_WITHOUT_PATH), "nats|a|1/b|c|0|");
}

Test(url, escapes_are_decoded_unless_they_are_invalid)
{
    char text[16];

    cr_assert(url_decode(bytes_of_str("a%40b%2f"), text));
    cr_expect_str_eq(text, "a@b/");
    cr_expect_not(url_decode(bytes_of_str("%4"), nullptr));
    cr_expect_not(url_decode(bytes_of_str("%zz"), nullptr));
    cr_expect_not(url_decode(bytes_of_str("%00"), nullptr));
}

Test(url, comma_in_a_password_cuts_the_url)
{
    cr_expect(url_is_cut("nats://ali:se", "cret@host"));
    cr_expect(url_is_cut("nats://se", "cr,et@host,nats://bob@other"));
    cr_expect_not(url_is_cut("nats://ali:secret@host", "bob@other"));
    cr_expect_not(url_is_cut("nats://host", "nats://bob:secret@other"));
    cr_expect_not(url_is_cut("host", ""));
}

Test(url, address_has_brackets_around_ipv6)
{
    char text[URL_ADDRESS_SIZE];

    url_write_address(text, "10.0.0.1", 7);
    cr_expect_str_eq(text, "10.0.0.1:7");
    url_write_address(text, "::1", 7);
    cr_expect_str_eq(text, "[::1]:7");
}

Test(url, escapes_special_characters)
{
    struct buffer out;

    buffer_init(&out, SIZE_MAX);
    url_put_escaped(&out, bytes_of("aZ09-._~ /?&=%+\0\xc3\xbc", 18));
    cr_expect(bytes_equal_str(buffer_bytes(&out), "aZ09-._~%20%2F%3F%26%3D%25%2B%00%C3%BC"));
    buffer_fini(&out);
}

Test(url, leaves_out_missing_arguments)
{
    struct buffer out;

    buffer_init(&out, SIZE_MAX);
    url_put_argument(&out, "account", "A&B");
    url_put_argument(&out, "cluster", NULL);
    url_put_argument(&out, "prefix", "");
    cr_expect(bytes_equal_str(buffer_bytes(&out), "account=A%26B&prefix=&"));
    buffer_fini(&out);
}
