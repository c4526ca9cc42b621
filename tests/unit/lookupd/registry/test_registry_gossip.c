/* The registry tells nodes of one cluster about each other. */
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>
#include <stdio.h>

TestSuite(gossip, .init = fixture_open, .fini = fixture_close);

Test(gossip, new_node_is_announced_to_its_cluster)
{
    struct server *a = server_registers("a");
    struct server *b = server_registers("b");
    struct server *x = server_registers_with("x", "farm", "");
    const char *introduction;

    hears(a);
    server_registers("c");
    introduction = hears(a);
    cr_expect_eq(count_of(introduction, "INFO {"), 1);
    cr_expect_eq(count_of(introduction, "\"server_id\":\"c\""), 1);
    cr_expect_eq(count_of(introduction, "\"ip\":\"nats-route://10.0.0.3:6222/\""), 1);
    cr_expect_eq(count_of(introduction, "\"connect_urls\":[\"10.0.0.3:4222\"]"), 1);
    cr_expect_eq(count_of(introduction, "nonce"), 0);
    cr_expect_str_eq(hears(b), introduction);
    cr_expect_str_eq(hears(x), "");
    cr_expect_eq(a->woken, 2);
}

/* In a cluster that starts, these are most of what the daemon sends. */
Test(gossip, natter_node_receives_only_what_it_uses)
{
    struct server *a = server_registers_with("a", "shop", ",\"version\":\"2.11.0-natter.1\"");
    const char *introduction;

    hears(a);
    server_registers("b");
    introduction = hears(a);
    cr_expect_eq(count_of(introduction, "\"server_id\":\"b\""), 1);
    cr_expect_eq(count_of(introduction, "\"ip\":\"nats-route://10.0.0.2:6222/\""), 1);
    cr_expect_eq(count_of(introduction, "connect_urls"), 0);
}

/* A nats-server closes a route if INFO names another cluster. */
Test(gossip, announcement_uses_the_daemons_cluster_name)
{
    struct server *a;
    struct server *b;

    fixture.options.cluster = "shop";
    a = server_registers("a");
    b = server_dials("b");
    says(b, "%s%s", connect_line("b", "shop"),
         info_line("b", "made-up", ",\"cluster_dynamic\":true"));
    cr_expect_eq(count_of(hears(a), "\"cluster\":\"shop\""), 1);
}

Test(gossip, new_node_does_not_hear_of_itself)
{
    struct server *a = server_dials("a");

    says(a, "%s%s", connect_line("a", "shop"), info_line("a", "shop", ""));
    cr_expect_eq(count_of(hears(a), "\"server_id\":\"a\""), 0);
}

Test(gossip, advertised_address_is_passed_on)
{
    struct server *a = server_registers("a");

    server_registers_with("b", "shop", ",\"ip\":\"nats-route://b.example:7000/\"");
    cr_expect_eq(count_of(hears(a), "\"ip\":\"nats-route://b.example:7000/\""), 1);
}

Test(gossip, unreachable_node_is_not_announced)
{
    struct server *a = server_registers("a");
    struct server *b = server_dials("b");

    says(b, "%sINFO {\"server_id\":\"b\",\"cluster\":\"shop\"}\r\n", connect_line("b", "shop"));
    cr_expect_not_null(member_of(b));
    cr_expect_str_eq(hears(a), "");
}

/* A server on another machine would connect to itself. */
Test(gossip, loopback_address_is_not_sent_to_other_machines)
{
    struct server *far = server_registers("a");
    struct server *near = server_dials("b");

    snprintf(near->session->ip, sizeof near->session->ip, "127.0.0.1");
    says(near, "%s%s", connect_line("b", "shop"), info_line("b", "shop", ""));
    cr_expect_str_eq(hears(far), "");
    cr_expect_eq(count_of(hears(near), "\"ip\":\"nats-route://10.0.0.1:6222/\""), 1);
    for (int i = 0; i < 5; i++) {
        pass(5);
        cr_expect_eq(count_of(hears(far), "127.0.0.1"), 0);
    }
}

Test(gossip, generated_cluster_names_count_as_one_cluster)
{
    struct server *a = server_registers_with("a", "AAA", ",\"cluster_dynamic\":true");
    struct server *b = server_registers("b");

    server_registers_with("c", "CCC", ",\"cluster_dynamic\":true");
    cr_expect_eq(count_of(hears(a), "\"server_id\":\"c\""), 1);
    cr_expect_eq(count_of(hears(b), "\"server_id\":\"c\""), 0);
}

Test(gossip, repeats_one_node_every_ten_seconds)
{
    struct server *servers[] = {server_registers("a"), server_registers("b"),
                                server_registers("c")};
    bool has_heard_of_b = false;
    bool has_heard_of_c = false;

    for (size_t i = 0; i < 3; i++)
        hears(servers[i]);
    for (int round = 0; round < 20; round++) {
        const char *heard;

        for (int i = 0; i < 5; i++) { /* answers PINGs before they are sent */
            pass(2);
            for (size_t s = 0; s < 3; s++)
                says(servers[s], "PONG\r\n");
        }
        heard = hears(servers[0]);
        cr_expect_eq(count_of(heard, "INFO {"), 1);
        cr_expect_eq(count_of(heard, "\"server_id\":\"a\""), 0);
        has_heard_of_b |= count_of(heard, "\"server_id\":\"b\"") > 0;
        has_heard_of_c |= count_of(heard, "\"server_id\":\"c\"") > 0;
    }
    cr_expect(has_heard_of_b && has_heard_of_c);
}

Test(gossip, never_crosses_clusters)
{
    struct server *a = server_registers("a");
    struct server *x = server_registers_with("x", "farm", "");

    pass(60);
    cr_expect_eq(count_of(hears(a), "INFO"), 0);
    cr_expect_eq(count_of(hears(x), "INFO"), 0);
}

Test(gossip, long_info_is_sent_without_client_urls)
{
    struct server *a = server_registers("a");
    struct server *b = server_dials("b");
    const char *heard;

    says(b,
         "%sINFO {\"server_id\":\"b\",\"cluster\":\"shop\",\"port\":6222,"
         "\"connect_urls\":[\"%032600d\"]}\r\n",
         connect_line("b", "shop"), 0);
    cr_assert_not_null(member_of(b));
    heard = hears(a);
    cr_expect_eq(count_of(heard, "\"server_id\":\"b\""), 1);
    cr_expect_eq(count_of(heard, "connect_urls"), 0);
}
