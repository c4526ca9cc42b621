#include "node/broker/cluster/node_sync.h"

#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>
#include <stdio.h>

/* Nodes compare whom they know. The node under test is "m", so "b" introduces it, and it introduces "n". */

#define QUIET_SECONDS 2.1

static void one_shard(void)
{
    cluster_open(1);
}

TestSuite(node_sync, .init = one_shard, .fini = fixture_close);

/* Returns the value of the last "<name>":"..." in <text>. */
static const char *value_in(const char *text, const char *name)
{
    static char value[64];
    const char *found = strstr(text, text_of("\"%s\":\"", name));

    cr_assert_not_null(found, "%s", text);
    snprintf(value, sizeof value, "%s", found + strlen(name) + 4);
    value[strcspn(value, "\"")] = '\0';
    return value;
}

Test(node_sync, node_compares_with_the_introducer_when_its_routes_have_settled)
{
    struct fake_route *b = natter_dials_in("b");
    struct fake_route *c = natter_dials_in("c");

    fake_route_heard(b);
    pass(1.5);
    natter_dials_in("d");
    pass(1.5);
    cr_expect_eq(count_of(fake_route_heard(b), "nodes_digest"), 0);
    pass(1);
    cr_expect_eq(count_of(fake_route_heard(b), "nodes_digest"), 1);
    cr_expect_eq(count_of(fake_route_heard(c), "nodes_digest"), 0);
    pass(2);
    cr_expect_eq(count_of(fake_route_heard(b), "nodes_digest"), 0, "nothing has changed");
}

Test(node_sync, nodes_that_join_all_the_time_do_not_delay_it_for_ever)
{
    struct fake_route *b = natter_dials_in("b");

    for (int i = 0; i < 11; i++) {
        fake_route_leaves(natter_dials_in("c"));
        fake_route_say(b, "PONG\r\n");
        pass(1);
    }
    cr_expect_eq(count_of(fake_route_heard(b), "nodes_digest"), 1);
}

Test(node_sync, introducer_answers_only_if_the_other_node_knows_others)
{
    struct fake_route *b = natter_dials_in("b");
    struct fake_route *n = natter_dials_in("n");
    const char *digest;

    pass(QUIET_SECONDS);
    digest = value_in(fake_route_heard(b), "nodes_digest");
    fake_route_heard(n);
    fake_route_sayf(n, "INFO {\"server_id\":\"\",\"nodes_digest\":\"%s\"}\r\n", digest);
    cr_expect_str_eq(fake_route_heard(n), "");
    fake_route_say(n, "INFO {\"server_id\":\"\",\"nodes_digest\":\"0\"}\r\n");
    cr_expect_eq(strlen(value_in(fake_route_heard(n), "nodes")), 3 * 8);
}

Test(node_sync, node_learns_of_those_that_it_does_not_know)
{
    struct fake_route *b = natter_dials_in("b");
    struct fake_route *n = natter_dials_in("n");
    const char *text;

    natter_dials_in("c");
    fake_route_heard(b);
    fake_route_heard(n);
    fake_route_say(b, "INFO {\"server_id\":\"\",\"nodes\":\"00000001\"}\r\n");
    text = fake_route_heard(b);
    cr_expect_eq(count_of(text, "\"server_id\":\"id-c\""), 1, "%s", text);
    cr_expect_eq(count_of(text, "\"server_id\":\"id-n\""), 1);
    cr_expect_eq(count_of(text, "\"server_id\":\"id-b\""), 0);
    cr_expect_eq(count_of(text, "\"nodes\":\""), 1, "it asks for node 00000001");
    fake_route_say(n, "INFO {\"server_id\":\"\",\"nodes\":\"00000001\"}\r\n");
    text = fake_route_heard(n);
    cr_expect_eq(count_of(text, "\"server_id\":\"id-b\""), 1);
    cr_expect_eq(count_of(text, "\"nodes\":\""), 0, "the greater id asks, so this ends");
}

Test(node_sync, invalid_lists_are_harmless)
{
    static const char *const lists[] = {"",       "x", "0000000", "zzzzzzzz", "-1-1-1-1-1-1-1-1",
                                        "\\u00e4"};
    struct fake_route *b = natter_dials_in("b");

    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        fake_route_sayf(b, "INFO {\"server_id\":\"\",\"nodes\":\"%s\"}\r\n", lists[i]);
    cr_expect_eq(fake_route_status(b), STATUS_OK);
}

Test(node_sync, lookup_daemon_cannot_compare_nodes)
{
    struct fake_route *daemon = fake_route_connects("l");

    natter_dials_in("b");
    daemon->version = NATTER_VERSION;
    daemon->more = ",\"lookupd\":true";
    fake_route_introduces_itself(daemon);
    fake_route_heard(daemon);
    fake_route_say(daemon,
                   "INFO {\"server_id\":\"id-l\",\"lookupd\":true,\"nodes_digest\":\"x\"}\r\n");
    cr_expect_eq(fake_route_status(daemon), STATUS_OK);
    cr_expect_eq(count_of(fake_route_heard(daemon), "\"nodes\""), 0);
}
