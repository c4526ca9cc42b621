/* The PROXY protocol: headers of both versions, and the addresses that may send them. */
#include "lib/base/ip_network.h"
#include "lib/net/proxy_header.h"

#include <criterion/criterion.h>

#define V2 "\r\n\r\n\0\r\nQUIT\n"
#define V2_TCP4 "\xc0\0\2\1\x0a\0\0\7\x9c\x40\x10\x7e"
#define V2_IPV6 "\x20\1\x0d\xb8\0\0\0\0\0\0\0\0\0\0\0\1"
#define TEXT(text) {text, sizeof(text) - 1}

static struct address_ip client;
static size_t len;

Test(proxy_header, header_names_the_client_once_it_is_complete)
{
    static const struct {
        struct bytes header;
        const char *ip;
    } cases[] = {
        {TEXT("PROXY TCP4 192.0.2.1 10.0.0.7 40000 4222\r\n"), "192.0.2.1"},
        {TEXT("PROXY TCP6 2001:DB8:0::1 ::1 40000 4222\r\n"), "2001:db8::1"},
        {TEXT("PROXY TCP6 ::ffff:192.0.2.1 ::1 40000 4222\r\n"), "192.0.2.1"},
        {TEXT(V2 "\x21\x11\0\x0c" V2_TCP4), "192.0.2.1"},
        {TEXT(V2 "\x21\x11\0\x10" V2_TCP4 "\4\0\1x"), "192.0.2.1"},
        {TEXT(V2 "\x21\x21\0\x24" V2_IPV6 V2_IPV6 "\x9c\x40\x10\x7e"), "2001:db8::1"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct bytes header = cases[i].header;

        for (size_t n = 0; n < header.len; n++)
            cr_assert_eq(proxy_header_parse(bytes_of(header.data, n), &client, &len),
                         PROXY_HEADER_MORE);
        cr_assert_eq(proxy_header_parse(bytes_of(header.data, header.len + 1), &client, &len),
                     PROXY_HEADER_CLIENT, "case %zu", i);
        cr_expect_eq(len, header.len);
        cr_expect_str_eq(client.ip, cases[i].ip);
        cr_expect_eq(client.port, 40000);
    }
}

Test(proxy_header, other_bytes_name_no_client)
{
    static const struct {
        struct bytes text;
        enum proxy_header result;
    } cases[] = {
        {TEXT("PROXY UNKNOWN\r\n"), PROXY_HEADER_LOCAL},
        {TEXT("PROXY UNKNOWN a b\r\n"), PROXY_HEADER_LOCAL},
        {TEXT(V2 "\x20\0\0\0"), PROXY_HEADER_LOCAL},
        {TEXT(V2 "\x20\x11\0\x0c" V2_TCP4), PROXY_HEADER_LOCAL},
        {TEXT("PING\r\n"), PROXY_HEADER_ABSENT},
        {TEXT("\x16"), PROXY_HEADER_ABSENT},
        {TEXT("PROXY \r\n"), PROXY_HEADER_INVALID},
        {TEXT("PROXY TCP4 ::1 ::1 1 2\r\n"), PROXY_HEADER_INVALID},
        {TEXT("PROXY TCP4 192.0.2.1\0x 10.0.0.7 1 2\r\n"), PROXY_HEADER_INVALID},
        {TEXT("PROXY TCP4 192.0.2.1 10.0.0.7 65536 2\r\n"), PROXY_HEADER_INVALID},
        {TEXT("PROXY TCP4 192.0.2.1 10.0.0.7 1 2 3\r\n"), PROXY_HEADER_INVALID},
        {TEXT(V2 "\x22\x11\0\x0c"), PROXY_HEADER_INVALID},
        {TEXT(V2 "\x21\x12\0\x0c" V2_TCP4), PROXY_HEADER_INVALID},
        {TEXT(V2 "\x21\x21\0\x0c" V2_TCP4), PROXY_HEADER_INVALID},
        {TEXT(V2 "\x21\x11\xff\xff"), PROXY_HEADER_INVALID},
    };
    char endless[108] = "PROXY UNKNOWN ";

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        cr_expect_eq(proxy_header_parse(cases[i].text, &client, &len), cases[i].result, "case %zu",
                     i);
        cr_expect_eq(len, cases[i].result == PROXY_HEADER_LOCAL ? cases[i].text.len : 0);
    }
    cr_expect_eq(proxy_header_parse(bytes_of(endless, sizeof endless), &client, &len),
                 PROXY_HEADER_INVALID);
}

Test(proxy_header, only_listed_networks_are_trusted)
{
    static const char networks[] = "172.16.0.0/12 192.0.2.1 fc00::/7 fe80::/10";
    static const char *const trusted[] = {"172.16.0.0", "172.31.255.255", "192.0.2.1", "fd00::1",
                                          "fe80::1%eth0"};
    static const char *const others[] = {"172.32.0.0", "192.0.2.2", "252.0.0.1", "fe00::1", ""};

    for (size_t i = 0; i < sizeof trusted / sizeof trusted[0]; i++) {
        cr_expect(ip_networks_contain(networks, trusted[i]), "%s", trusted[i]);
        cr_expect_not(ip_networks_contain(networks, others[i]), "%s", others[i]);
    }
    cr_expect(ip_networks_contain("0.0.0.0/0", "192.0.2.2"));
    cr_expect_null(ip_network_check("::/0"));
    cr_expect_not_null(ip_network_check("10.0.0.0/33"));
    cr_expect_not_null(ip_network_check("10.0.0.0/"));
    cr_expect_not_null(ip_network_check("balancer"));
}
