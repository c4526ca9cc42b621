#include "cli/query/daemon_url.h"

#include <criterion/criterion.h>
#include <stdio.h>

static struct args_error error;

/* Returns the parsed URLs, each followed by a space, or the error text. */
static const char *read_both(const char *option, const char *variable)
{
    static char text[1024];
    struct daemon_urls urls;
    size_t used = 0;

    if (!daemon_urls_read(&urls, option, variable, &error))
        return error.text;
    for (size_t i = 0; i < urls.count; i++)
        used += (size_t)snprintf(text + used, sizeof text - used, "%s ", urls.items[i].base);
    daemon_urls_free(&urls);
    return text;
}

static const char *read_one(const char *option)
{
    return read_both(option, NULL);
}

static bool is_rejected(const char *option)
{
    struct daemon_urls urls;
    bool is_read = daemon_urls_read(&urls, option, NULL, &error);

    if (is_read)
        daemon_urls_free(&urls);
    return !is_read && urls.count == 0;
}

Test(daemon_url, option_overrides_variable_and_default)
{
    cr_expect_str_eq(read_both("a", "b"), "http://a:4161 ");
    cr_expect_str_eq(read_both(NULL, "b"), "http://b:4161 ");
    cr_expect_str_eq(read_both(NULL, ""), "http://127.0.0.1:4161 ");
    cr_expect_str_eq(read_both(NULL, NULL), "http://127.0.0.1:4161 ");
}

Test(daemon_url, host_gets_the_default_port)
{
    cr_expect_str_eq(read_one("10.0.0.7"), "http://10.0.0.7:4161 ");
    cr_expect_str_eq(read_one("10.0.0.7:80"), "http://10.0.0.7:80 ");
    cr_expect_str_eq(read_one("lookupd.example:5000/"), "http://lookupd.example:5000 ");
    cr_expect_str_eq(read_one("[::1]"), "http://[::1]:4161 ");
    cr_expect_str_eq(read_one("[::1]:5000"), "http://[::1]:5000 ");
    cr_expect_str_eq(read_one("fd00::7"), "http://[fd00::7]:4161 ");
    cr_expect_str_eq(read_one("fe80::1%eth0"), read_one("[fe80::1%eth0]"));
}

Test(daemon_url, number_is_a_port_of_this_host)
{
    cr_expect_str_eq(read_one("8222"), "http://127.0.0.1:8222 ");
    cr_expect(is_rejected("82222"));
}

Test(daemon_url, url_is_not_changed)
{
    cr_expect_str_eq(read_one("http://a:5000"), "http://a:5000 ");
    cr_expect_str_eq(read_one("http://a"), "http://a ");
    cr_expect_str_eq(read_one("https://a/lookup/"), "https://a/lookup ");
}

Test(daemon_url, accepts_several_separated_by_commas)
{
    cr_expect_str_eq(read_one("a, b:5000,,\thttp://c ,"), "http://a:4161 http://b:5000 http://c ");
    cr_expect_str_eq(read_one("1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17"),
                     "--lookupd needs 1 to 16 addresses, separated by commas");
    cr_expect_str_eq(read_both(NULL, " , "),
                     "NATTER_LOOKUPD needs 1 to 16 addresses, separated by commas");
}

Test(daemon_url, invalid_addresses_are_rejected)
{
    const char *const mistakes[] = {
        "",
        ",",
        "nats://a",
        "file:///etc/passwd",
        "a:port",
        "a:99999",
        "http://",
        "http://a/?x=1",
        "http://a/#x",
        "a b",
        "[::1",
        "a:1, ftp://b",
        "http://a:1:2/x",
        "http://a\r\nX: y/",
    };

    for (size_t i = 0; i < sizeof mistakes / sizeof mistakes[0]; i++)
        cr_expect(is_rejected(mistakes[i]), "'%s'", mistakes[i]);
}

Test(daemon_url, password_is_not_shown)
{
    struct daemon_urls urls;

    cr_assert(daemon_urls_read(&urls, "http://me:secret@a:5000/x", NULL, &error));
    cr_expect_str_eq(urls.items[0].base, "http://me:secret@a:5000/x");
    cr_expect_str_eq(urls.items[0].shown, "http://a:5000/x");
    daemon_urls_free(&urls);
    cr_assert(is_rejected("http://me:secret@a:port"));
    cr_expect_null(strstr(error.text, "secret"));
    cr_assert(is_rejected("http://me:sec,ret@a"));
    cr_expect_null(strstr(error.text, "sec"));
}

Test(daemon_url, invalid_escapes_are_rejected)
{
    cr_assert(is_rejected("http://me:secret%4@a"));
    cr_expect_not_null(strstr(error.text, "two hexadecimal digits follow '%'"));
    cr_expect_null(strstr(error.text, "secret"));
    cr_expect_not(is_rejected("http://me:secret%40@a"));
    cr_expect_not(is_rejected("http://a/100%"));
}
