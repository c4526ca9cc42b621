/* Later versions may send these additions without asking: see docs/reference/status.md#compatibility. */
#include "tests/unit/features/values/value_lines.h"

#define NEW_FIELDS ",\"new_flag\":true,\"new_block\":{\"list\":[1.5,null,\"x\"]}"
#define NEW_VERBS                                                                                  \
    "MOD new_module ANY words\r\n"                                                                 \
    "MOD redis NEW words\r\n"                                                                      \
    "MOD mqtt NEW words\r\n"                                                                       \
    "MOD work_queues $G - - NEW 0 0 words\r\n"

static void with_last_values(void)
{
    begin(1, PRICES);
}

TestSuite(later_versions, .init = with_last_values, .fini = fixture_close);

static struct fake_route *later_server(const char *fields)
{
    struct fake_route *n = fake_route_connects("b");

    n->version = "2.11.0-natter.1.99.0";
    n->more = fields;
    fake_route_introduces_itself(n);
    return n;
}

static void expect_only_unknown_operation_closes(struct fake_route *n)
{
    fake_route_say(n, NEW_VERBS "LVSYNC $G NEW words\r\n");
    cr_assert_eq(fake_route_status(n), STATUS_OK);
    fake_route_say(n, "NEW words\r\n");
    cr_expect_neq(fake_route_status(n), STATUS_OK);
}

Test(later_versions, node_with_new_fields_and_verbs_exchanges_stored_messages)
{
    struct fake_route *b = answer_greeting(later_server(VERSIONS NEW_FIELDS), "");

    fake_route_say(b, NEW_VERBS "LVSYNC $G NEW words\r\n"
                                "MMSG $G a new_module words 0 2\r\nhi\r\n");
    cr_assert_eq(fake_route_status(b), STATUS_OK);
    say(join(0), "PUB p.a 1\r\n1\r\n");
    cr_expect_eq(count_of(fetch(b, ""), "LVAL $G p.a "), 1);
    expect_only_unknown_operation_closes(b);
}

Test(later_versions, lookup_daemon_with_new_fields_and_verbs_stays_connected)
{
    struct fake_route *daemon = later_server(",\"lookupd\":true,\"natter_proto\":1" NEW_FIELDS);

    cr_expect_eq(test_cluster.lookupd_count, 1);
    expect_only_unknown_operation_closes(daemon);
}

static void expect_leaf_connection_works(struct leaf *leaf)
{
    struct client *c = subscriber(0, "SUB news 1\r\n");

    fake_leaf_say(leaf, NEW_VERBS);
    cr_assert(leaf->is_natter && !peer_is_closing(&leaf->peer));
    fake_leaf_say(leaf, "LMSG news 2\r\nhi\r\n");
    cr_expect_str_eq(bodies(c), "hi ");
    fake_leaf_say(leaf, "NEW words\r\n");
    cr_expect(peer_is_closing(&leaf->peer));
}

Test(later_versions, leaf_node_with_new_fields_and_verbs_stays_connected)
{
    struct leaf *leaf = fake_leaf_connects();

    fake_leaf_say(leaf, "CONNECT {\"name\":\"west\"" VERSIONS NEW_FIELDS "}\r\n");
    expect_leaf_connection_works(leaf);
}

Test(later_versions, hub_with_new_fields_and_verbs_stays_connected)
{
    struct leaf *hub = fake_hub_is_reached();
    const char *fields = strchr(fake_hub_info, '{') + 1;

    fake_leaf_say(hub, text_of("INFO {\"new_number\":1" VERSIONS NEW_FIELDS ",%s", fields));
    fake_leaf_say(hub, "INFO {\"connect_info\":true" NEW_FIELDS "}\r\n");
    expect_leaf_connection_works(hub);
}
