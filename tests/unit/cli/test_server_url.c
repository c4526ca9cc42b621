#include "cli/client/server_url.h"

#include <criterion/criterion.h>

static void expect(const char *url, const char *login, const char *host, const char *port)
{
    struct server_url parts;

    cr_assert(server_url_parse(&parts, url), "%s", url);
    cr_expect(bytes_equal_str(parts.login, login), "%s", url);
    cr_expect_str_eq(parts.host, host);
    cr_expect_str_eq(parts.port, port);
}

Test(server_url, has_login_host_and_port)
{
    struct server_url parts;

    expect("nats.example", "", "nats.example", "4222");
    expect("nats.example:7", "", "nats.example", "7");
    expect("tls://nats.example:7/", "tls://", "nats.example", "7");
    expect("nats://ali:a@b@10.0.0.1:7", "nats://ali:a@b@", "10.0.0.1", "7");
    expect("[::1]:7", "", "::1", "7");
    expect("nats://token@[fe80::1]", "nats://token@", "fe80::1", "4222");
    cr_expect_not(server_url_parse(&parts, ""));
    cr_expect_not(server_url_parse(&parts, "nats://:4222"));
    cr_expect_not(server_url_parse(&parts, "host:4222222222"));
}

Test(server_url, comma_in_a_password_cuts_the_url)
{
    cr_expect(server_url_is_cut("nats://ali:se", "cret@host"));
    cr_expect(server_url_is_cut("nats://se", "cr,et@host,nats://bob@other"));
    cr_expect_not(server_url_is_cut("nats://ali:secret@host", "bob@other"));
    cr_expect_not(server_url_is_cut("nats://host", "nats://bob:secret@other"));
    cr_expect_not(server_url_is_cut("host", ""));
}

Test(server_url, address_has_brackets_around_ipv6)
{
    char text[SERVER_URL_ADDRESS_SIZE];

    server_url_write_address(text, "10.0.0.1", "7");
    cr_expect_str_eq(text, "10.0.0.1:7");
    server_url_write_address(text, "::1", "7");
    cr_expect_str_eq(text, "[::1]:7");
}
