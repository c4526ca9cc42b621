#include "lib/net/address.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <net/if.h>
#include <stdio.h>

/* How address_parse() reads <text>, with 4222 as the default port: "host port", or "refused". */
static const char *parse(const char *text)
{
    static char result[ADDRESS_HOST_MAX + 64];
    struct net_error error = {.text = ""};
    struct address address;

    if (!address_parse(bytes_of_str(text), 4222, &address, &error)) {
        cr_expect(error.text[0] != '\0', "no error text for: %s", text);
        return "refused";
    }
    snprintf(result, sizeof result, "%s %d", address.host, address.port);
    return result;
}

Test(address, parses_all_forms_of_host_and_port)
{
    cr_expect_str_eq(parse("example.org:5000"), "example.org 5000");
    cr_expect_str_eq(parse("example.org"), "example.org 4222");
    cr_expect_str_eq(parse(":5000"), " 5000");
    cr_expect_str_eq(parse("5000"), " 5000");
    cr_expect_str_eq(parse("10.0.0.7:5000"), "10.0.0.7 5000");
    cr_expect_str_eq(parse("10.0.0.7"), "10.0.0.7 4222");
    cr_expect_str_eq(parse("my_node-1:5000"), "my_node-1 5000");
}

Test(address, parses_ipv6_in_brackets_and_without)
{
    cr_expect_str_eq(parse("[::1]:5000"), "::1 5000");
    cr_expect_str_eq(parse("[10.0.0.1]:5000"), "10.0.0.1 5000");
    cr_expect_str_eq(parse("[::1]"), "::1 4222");
    cr_expect_str_eq(parse("::1"), "::1 4222");
    cr_expect_str_eq(parse("::"), ":: 4222");
    cr_expect_str_eq(parse("[fe80::1%eth0]:5000"), "fe80::1%eth0 5000");
}

Test(address, minus_one_means_any_port)
{
    cr_expect_str_eq(parse("-1"), " -1");
    cr_expect_str_eq(parse("localhost:-1"), "localhost -1");
    cr_expect_str_eq(parse("localhost:0"), "localhost 0");
}

Test(address, rejects_invalid_addresses)
{
    static const char *const texts[] = {
        "",        "host:",     "host:65536", "host:-2",       "host:4222x",  "host: 4222",
        "99999",   "[::1",      "[::1]4222",  "[::1]:",        "[host]:4222", "[]:4222",
        "my host", "user@host", "nats://h:1", "host:\xc3\xbc", "h\x01st:1",   "a/b:4222",
    };

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        cr_expect_str_eq(parse(texts[i]), "refused", "%s", texts[i]);
}

Test(address, host_name_length_is_limited)
{
    char name[ADDRESS_HOST_MAX + 2];

    memset(name, 'a', sizeof name);
    name[ADDRESS_HOST_MAX + 1] = '\0';
    cr_expect_str_eq(parse(name), "refused");
    name[ADDRESS_HOST_MAX] = '\0';
    cr_expect_eq(strlen(parse(name)), ADDRESS_HOST_MAX + strlen(" 4222"));
}

Test(address, failure_leaves_the_result_unchanged)
{
    struct address address = {.host = "before", .port = 1};
    struct net_error error;

    cr_expect_not(address_parse(bytes_of_str("host:x"), 4222, &address, &error));
    cr_expect_str_eq(address.host, "before");
    cr_expect_eq(address.port, 1);
    cr_expect_str_eq(error.text, "\"x\" is not a port: expected a number from 0 to 65535");
}

Test(address, rejects_a_nul_byte_in_the_host)
{
    struct address address;
    struct net_error error;

    cr_expect_not(address_parse(bytes_of("a\0b", 3), 4222, &address, &error));
}

static const struct address_ip *convert_ipv6(const char *ip, uint16_t port, unsigned scope)
{
    struct sockaddr_in6 in6 = {
        .sin6_family = AF_INET6, .sin6_port = htons(port), .sin6_scope_id = scope};
    static struct address_ip name;

    cr_assert_eq(inet_pton(AF_INET6, ip, &in6.sin6_addr), 1);
    address_of_socket((struct sockaddr *)&in6, &name);
    return &name;
}

Test(address, converts_an_ipv4_socket_address)
{
    struct sockaddr_in in = {.sin_family = AF_INET, .sin_port = htons(4222)};
    struct address_ip name;

    cr_assert_eq(inet_pton(AF_INET, "10.0.0.7", &in.sin_addr), 1);
    address_of_socket((struct sockaddr *)&in, &name);
    cr_expect_str_eq(name.ip, "10.0.0.7");
    cr_expect_eq(name.port, 4222);
}

Test(address, converts_an_ipv6_socket_address)
{
    struct address_ip name = *convert_ipv6("2001:db8::1", 4222, 0);

    cr_expect_str_eq(name.ip, "2001:db8::1");
    cr_expect_eq(name.port, 4222);
}

Test(address, ipv4_peer_of_a_dual_stack_socket_has_its_ipv4_address)
{
    cr_expect_str_eq(convert_ipv6("::ffff:10.0.0.7", 1, 0)->ip, "10.0.0.7");
}

Test(address, link_local_address_contains_its_interface)
{
    unsigned loopback = if_nametoindex("lo");

    if (loopback == 0)
        cr_skip_test("no interface is called lo");
    cr_expect_str_eq(convert_ipv6("fe80::1", 1, loopback)->ip, "fe80::1%lo");
}

/* Converts <ip> to a socket address and back. The result is empty if <ip> is not an IP address. */
static const struct address_ip *convert_twice(const char *ip, uint16_t port)
{
    struct sockaddr_storage storage;
    static struct address_ip name;

    name = (struct address_ip){.ip = ""};
    if (address_to_socket(ip, port, &storage) > 0)
        address_of_socket((struct sockaddr *)&storage, &name);
    return &name;
}

Test(address, converting_to_a_socket_address_and_back_changes_nothing)
{
    static const char *const ips[] = {"10.0.0.7", "255.255.255.255", "::1", "2001:db8::1", "::"};

    for (size_t i = 0; i < sizeof ips / sizeof *ips; i++) {
        cr_expect_str_eq(convert_twice(ips[i], 4222)->ip, ips[i]);
        cr_expect_eq(convert_twice(ips[i], 4222)->port, 4222);
    }
    cr_expect_str_eq(convert_twice("2001:DB8:0:0:0:0:0:1", 1)->ip, "2001:db8::1");
}

Test(address, socket_address_has_the_length_of_its_family)
{
    struct sockaddr_storage storage;

    cr_expect_eq(address_to_socket("10.0.0.7", 1, &storage), sizeof(struct sockaddr_in));
    cr_expect_eq(storage.ss_family, AF_INET);
    cr_expect_eq(address_to_socket("::1", 1, &storage), sizeof(struct sockaddr_in6));
    cr_expect_eq(storage.ss_family, AF_INET6);
}

Test(address, socket_address_keeps_the_interface)
{
    if (if_nametoindex("lo") == 0)
        cr_skip_test("no interface is called lo");
    cr_expect_str_eq(convert_twice("fe80::1%lo", 1)->ip, "fe80::1%lo");
    cr_expect_str_empty(convert_twice("fe80::1%no-such-one", 1)->ip);
    cr_expect_str_empty(convert_twice("fe80::1%", 1)->ip);
}

Test(address, text_that_is_not_an_ip_has_no_socket_address)
{
    static const char *const hosts[] = {"",
                                        "example.org",
                                        "10.0.0",
                                        "10.0.0.256",
                                        "[::1]",
                                        ":::",
                                        "10.0.0.7:1",
                                        "10.0.0.7%lo",
                                        "1:2:3:4:5:6:7:8:9",
                                        "0000000000:000000000:000000000:0000000000000001"};

    for (size_t i = 0; i < sizeof hosts / sizeof *hosts; i++)
        cr_expect_str_empty(convert_twice(hosts[i], 1)->ip, "%s", hosts[i]);
}

Test(address, ipv6_has_brackets_in_a_url)
{
    char url[ADDRESS_URL_SIZE];

    cr_expect_eq(address_to_url("10.0.0.7", 4222, url), strlen("10.0.0.7:4222"));
    cr_expect_str_eq(url, "10.0.0.7:4222");
    address_to_url("::1", 4222, url);
    cr_expect_str_eq(url, "[::1]:4222");
    address_to_url("example.org", 65535, url);
    cr_expect_str_eq(url, "example.org:65535");
}

Test(address, longest_host_fits_into_a_url)
{
    char url[ADDRESS_URL_SIZE];
    char host[ADDRESS_HOST_MAX + 1];

    memset(host, ':', ADDRESS_HOST_MAX);
    host[ADDRESS_HOST_MAX] = '\0';
    cr_expect_eq(address_to_url(host, 65535, url), ADDRESS_URL_SIZE - 1);
}

Test(address, network_is_an_ipv4_address_or_half_of_an_ipv6_address)
{
    cr_expect_neq(address_network("10.0.0.1"), address_network("10.0.0.2"));
    cr_expect_neq(address_network("10.0.0.1"), 0);
    cr_expect_eq(address_network("2001:db8:1:2::1"), address_network("2001:db8:1:2:ffff::9"));
    cr_expect_neq(address_network("2001:db8:1:2::1"), address_network("2001:db8:1:3::1"));
    cr_expect_eq(address_network("example.org"), 0);
}
