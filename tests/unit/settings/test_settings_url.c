/* URLs of other servers: parsing and printing. */
#include "lib/settings/settings_url.h"

#include <criterion/criterion.h>
#include <stdio.h>

/* Parses a URL. Returns it without its password, or the error in parentheses. */
static const char *read(const char *text)
{
    static char out[256];
    struct seed_url url;
    const char *why = seed_url_read(bytes_of_str(text), 0, &url);

    if (why != NULL) {
        snprintf(out, sizeof out, "(%s)", why);
        return out;
    }
    seed_url_show(&url, out, sizeof out);
    seed_url_free(&url);
    return out;
}

Test(settings_url, host_and_port_are_enough)
{
    cr_expect_str_eq(read("a:6222"), "nats-route://a:6222");
    cr_expect_str_eq(read("nats://10.0.0.7:1/"), "nats-route://10.0.0.7:1");
    cr_expect_str_eq(read("NATS-Route://nodes.default.svc:65535"),
                     "nats-route://nodes.default.svc:65535");
    cr_expect_str_eq(read("nats://[::1]:6222"), "nats-route://[::1]:6222");
}

Test(settings_url, user_and_password_are_decoded)
{
    struct seed_url url;

    cr_assert_null(seed_url_read(bytes_of_str("nats://u%40x:p%3A%2f@q+@h:6222"), 0, &url));
    cr_expect_str_eq(url.host, "h");
    cr_expect_eq(url.port, 6222);
    cr_expect_str_eq(url.user, "u@x");
    cr_expect_str_eq(url.password, "p:/@q+", "the last '@' is the one before the host");
    seed_url_free(&url);
}

Test(settings_url, user_without_a_password_has_an_empty_one)
{
    struct seed_url url;

    cr_assert_null(seed_url_read(bytes_of_str("u@h:1"), 0, &url));
    cr_expect_str_eq(url.user, "u");
    cr_expect_str_eq(url.password, "");
    seed_url_free(&url);
    cr_assert_null(seed_url_read(bytes_of_str("h:1"), 0, &url));
    cr_expect_null(url.user);
    cr_expect_null(url.password);
    seed_url_free(&url);
}

Test(settings_url, invalid_urls_are_rejected_with_a_reason)
{
    static const char *const cases[][2] = {
        {"", "(the URL has no host)"},
        {"h", "(the URL has no port)"},
        {"::1", "(the URL has no port)"},
        {"nats://:6222", "(the URL has no host)"},
        {"6222", "(the URL has no host)"},
        {"u:p@", "(the URL has no host)"},
        {"h:0", "(the port must be from 1 to 65535)"},
        {"h:-1", "(the port must be from 1 to 65535)"},
        {"h:65536", "(the URL must end with a host and a port up to 65535)"},
        {"h:", "(the URL must end with a host and a port up to 65535)"},
        {"a b:1", "(the URL must end with a host and a port up to 65535)"},
        {"http://h:1", "(the URL must start with nats-route:// or nats://, and name the port for "
                       "nodes (4160 for a lookup daemon), not the HTTP port)"},
        {"://h:1", "(the URL must start with nats-route:// or nats://)"},
        {"h:1/x", "(remove the text after the port)"},
        {"h:1?x", "(remove the text after the port)"},
        {":p@h:1", "(there is no user before '@')"},
        {"u:p/q@h:1", "(in a user or password, write '/' as %2F, '?' as %3F and '#' as %23)"},
        {"u%4:p@h:1", "(the user contains an invalid '%'; write it as %25)"},
        {"u:%zz@h:1", "(the password contains an invalid '%'; write it as %25)"},
        {"u:%00@h:1", "(the password contains an invalid '%'; write it as %25)"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        cr_expect_str_eq(read(cases[i][0]), cases[i][1], "%s: %s", cases[i][0], read(cases[i][0]));
}

Test(settings_url, length_has_a_limit)
{
    char text[SETTINGS_URL_BYTES_MAX + 2];
    struct seed_url url;

    memset(text, 'u', sizeof text);
    memcpy(text + sizeof text - 6, "u@h:1", 6);
    cr_expect_not_null(seed_url_read(bytes_of_str(text), 0, &url));
    cr_assert_null(seed_url_read(bytes_of_str(text + 1), 0, &url));
    cr_expect_eq(strlen(url.user), SETTINGS_URL_BYTES_MAX - strlen("@h:1"));
    seed_url_free(&url);
}

Test(settings_url, password_is_never_shown)
{
    cr_expect_str_eq(read("u:secret@h:1"), "nats-route://u:***@h:1");
    cr_expect_str_eq(read("u@h:1"), "nats-route://***@h:1", "it may be a token");
}

Test(settings_url, urls_are_equal_only_if_all_parts_are)
{
    static const char *const texts[] = {"a:1", "b:1", "a:2", "u@a:1", "u:p@a:1", "v:p@a:1"};

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        for (size_t j = 0; j < sizeof texts / sizeof texts[0]; j++) {
            struct seed_url a;
            struct seed_url b;

            cr_assert_null(seed_url_read(bytes_of_str(texts[i]), 0, &a));
            cr_assert_null(seed_url_read(bytes_of_str(texts[j]), 0, &b));
            cr_expect_eq(seed_url_is_equal(&a, &b), i == j, "%s, %s", texts[i], texts[j]);
            seed_url_free(&a);
            seed_url_free(&b);
        }
    }
}
