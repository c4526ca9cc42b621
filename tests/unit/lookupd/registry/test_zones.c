
#include "lookupd/registry/catalog/zones.h"

#include <criterion/criterion.h>

static struct zones zones;

static void free_zones(void)
{
    zones_fini(&zones);
}

TestSuite(zones, .fini = free_zones);

static void add_network(const char *network, const char *zone)
{
    const char *why;

    cr_assert(zones_add(&zones, bytes_of_str(network), zone, &why), "%s: %s", network, why);
    cr_expect_null(why);
}

static const char *zone_of(const char *ip)
{
    const char *zone = zones_find(&zones, ip);

    return zone == NULL ? "nowhere" : zone;
}

static const char *reason_for_rejecting(const char *network)
{
    size_t before = zones.count;
    const char *why = NULL;

    cr_expect_not(zones_add(&zones, bytes_of_str(network), "z", &why), "%s is accepted", network);
    cr_expect_eq(zones.count, before);
    return why;
}

Test(zones, address_belongs_to_the_zone_of_its_network)
{
    add_network("10.1.0.0/16", "eu");
    add_network("10.2.0.0/15", "us");
    add_network("fd00:1::/32", "asia");
    cr_expect_str_eq(zone_of("10.1.0.0"), "eu");
    cr_expect_str_eq(zone_of("10.1.255.255"), "eu");
    cr_expect_str_eq(zone_of("10.2.0.1"), "us");
    cr_expect_str_eq(zone_of("10.3.255.255"), "us");
    cr_expect_str_eq(zone_of("10.4.0.0"), "nowhere");
    cr_expect_str_eq(zone_of("10.0.255.255"), "nowhere");
    cr_expect_str_eq(zone_of("fd00:1:ffff::1"), "asia");
    cr_expect_str_eq(zone_of("fd00:2::1"), "nowhere");
}

Test(zones, without_networks_no_address_has_a_zone)
{
    cr_expect_str_eq(zone_of("10.1.0.1"), "nowhere");
    cr_expect_str_eq(zone_of("::1"), "nowhere");
}

Test(zones, longest_prefix_wins)
{
    add_network("10.1.2.0/24", "rack");
    add_network("0.0.0.0/0", "v4");
    add_network("10.1.2.3", "host");
    add_network("10.0.0.0/8", "site");
    add_network("::/0", "any");
    add_network("10.1.0.0/16", "row");
    cr_expect_str_eq(zone_of("10.1.2.3"), "host");
    cr_expect_str_eq(zone_of("10.1.2.4"), "rack");
    cr_expect_str_eq(zone_of("10.1.3.4"), "row");
    cr_expect_str_eq(zone_of("10.2.3.4"), "site");
    cr_expect_str_eq(zone_of("192.0.2.1"), "v4");
    cr_expect_str_eq(zone_of("2001:db8::1"), "any");
}

Test(zones, ipv4_equals_its_ipv6_form)
{
    add_network("10.1.0.0/16", "eu");
    add_network("::ffff:10.2.0.0/112", "us");
    cr_expect_str_eq(zone_of("::ffff:10.1.2.3"), "eu");
    cr_expect_str_eq(zone_of("10.2.2.3"), "us");
    cr_expect_str_eq(zone_of("::10.1.2.3"), "nowhere");
}

Test(zones, prefix_may_end_within_a_byte)
{
    add_network("192.168.64.0/19", "low");
    add_network("fd00::8000:0:0:0/65", "half");
    add_network("fd00::1", "one");
    cr_expect_str_eq(zone_of("192.168.95.255"), "low");
    cr_expect_str_eq(zone_of("192.168.96.0"), "nowhere");
    cr_expect_str_eq(zone_of("192.168.63.255"), "nowhere");
    cr_expect_str_eq(zone_of("fd00::8000:0:0:1"), "half");
    cr_expect_str_eq(zone_of("fd00::7000:0:0:1"), "nowhere");
    cr_expect_str_eq(zone_of("fd00::1"), "one");
}

Test(zones, scope_of_an_address_is_ignored)
{
    add_network("fe80::/10", "link");
    cr_expect_str_eq(zone_of("fe80::1%eth0"), "link");
    cr_expect_str_eq(zone_of("fe80::1%an-interface-with-a-name-that-is-far-too-long-for-one"),
                     "link");
}

Test(zones, invalid_address_has_no_zone)
{
    add_network("0.0.0.0/0", "v4");
    add_network("::/0", "any");
    cr_expect_str_eq(zone_of(""), "nowhere");
    cr_expect_str_eq(zone_of("%"), "nowhere");
    cr_expect_str_eq(zone_of("10.1"), "nowhere");
    cr_expect_str_eq(zone_of("10.0.0.1/32"), "nowhere");
    cr_expect_str_eq(zone_of("localhost"), "nowhere");
    cr_expect_str_eq(zone_of("1111:2222:3333:4444:5555:6666:7777:8888:9999:aaaa:bbbb:cccc"),
                     "nowhere");
}

Test(zones, invalid_networks_are_rejected_with_a_reason)
{
    cr_expect_str_eq(reason_for_rejecting(""), "not an IP address or network");
    cr_expect_str_eq(reason_for_rejecting("/8"), "not an IP address or network");
    cr_expect_str_eq(reason_for_rejecting("10.1/16"), "not an IP address or network");
    cr_expect_str_eq(reason_for_rejecting("eu-a"), "not an IP address or network");
    cr_expect_str_eq(reason_for_rejecting("fe80::%eth0/64"), "not an IP address or network");
    cr_expect_str_eq(reason_for_rejecting("10.0.0.0/"), "the prefix length after '/' is invalid");
    cr_expect_str_eq(reason_for_rejecting("10.0.0.0/33"), "the prefix length after '/' is invalid");
    cr_expect_str_eq(reason_for_rejecting("10.0.0.0/-1"), "the prefix length after '/' is invalid");
    cr_expect_str_eq(reason_for_rejecting("fd00::/129"), "the prefix length after '/' is invalid");
    cr_expect_str_eq(reason_for_rejecting("10.0.0.0/8/8"),
                     "the prefix length after '/' is invalid");
    cr_expect_str_eq(reason_for_rejecting("10.1.2.3/16"),
                     "the address has bits set after the prefix");
    cr_expect_str_eq(reason_for_rejecting("192.168.64.0/17"),
                     "the address has bits set after the prefix");
    add_network("10.0.0.0/8", "a");
    cr_expect_str_eq(reason_for_rejecting("10.0.0.0/8"), "the network is listed twice");
    cr_expect_str_eq(reason_for_rejecting("::ffff:10.0.0.0/104"), "the network is listed twice");
}
