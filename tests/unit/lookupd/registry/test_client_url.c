/* Clients receive only valid URLs of nodes. */
#include "lookupd/registry/choice/client_url.h"

#include <criterion/criterion.h>
#include <stdio.h>

Test(client_url, accepts_host_and_port)
{
    cr_expect(client_url_is_usable("10.0.0.7:4222"));
    cr_expect(client_url_is_usable("a-node_1.example.org:1"));
    cr_expect(client_url_is_usable("[::1]:65535"));
    cr_expect(client_url_is_usable("[fe80::1%eth0]:4222"));
    cr_expect(client_url_is_usable("0.0.0.0:4222"), "clients decide what to do with that");
}

Test(client_url, rejects_everything_else)
{
    static const char *const others[] = {
        "",
        ":",
        "10.0.0.7",
        "10.0.0.7:",
        ":4222",
        "10.0.0.7:0",
        "10.0.0.7:65536",
        "10.0.0.7:4222 ",
        "10.0.0.7:4222/",
        "nats://10.0.0.7:4222",
        "::1:4222",
        "[]:4222",
        "[::1:4222",
        "a b:4222",
        "a\"b:4222",
        "a\r\nINFO:4222",
        "z\xc3\xbcrich:4222",
        "me@host:4222",
    };

    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
        cr_expect_not(client_url_is_usable(others[i]), "\"%s\"", others[i]);
}

Test(client_url, length_is_limited)
{
    char url[CLIENT_URL_MAX + 2];

    memset(url, 'a', sizeof url);
    snprintf(url + CLIENT_URL_MAX - 5, 6, ":4222");
    cr_expect(client_url_is_usable(url));
    memset(url, 'a', sizeof url);
    snprintf(url + CLIENT_URL_MAX - 4, 6, ":4222");
    cr_expect_not(client_url_is_usable(url));
}

Test(client_url, gather_skips_unusable_urls_and_stops_at_the_limit)
{
    const char *const items[] = {"a:1", "nonsense", "b:2", "c:3"};
    const struct server_urls urls = {items, 4};
    const char *out[3];

    cr_expect_eq(client_url_gather(&urls, out, 1), 1);
    cr_expect_str_eq(out[0], "a:1");
    cr_expect_eq(client_url_gather(&urls, out, 3), 3);
    cr_expect_str_eq(out[1], "b:2");
    cr_expect_str_eq(out[2], "c:3");
    cr_expect_eq(client_url_gather(&(struct server_urls){NULL, 0}, out, 3), 0);
}

Test(client_url, gather_reads_a_limited_number_of_urls)
{
    const char *items[CLIENT_URLS_LOOKED_AT + 1];
    const struct server_urls urls = {items, CLIENT_URLS_LOOKED_AT + 1};
    const char *out[1];

    for (size_t i = 0; i < CLIENT_URLS_LOOKED_AT; i++)
        items[i] = "nonsense";
    items[CLIENT_URLS_LOOKED_AT] = "a:1";
    cr_expect_eq(client_url_gather(&urls, out, 1), 0);
}
