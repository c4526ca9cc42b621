#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

/* Streams that the account of a leaf node or hub imports. SHOP exports them to WEB, and WEB on to FAR. */

#define ACCOUNTS(web_imports)                                                                      \
    "accounts { SHOP { users: [ {user: ali, password: x} ],\n"                                     \
    "  exports: [ {stream: \"ev.>\"}, {service: \"ev.ask\"} ] }\n"                                 \
    "WEB { users: [ {user: bob, password: x},\n"                                                   \
    "    {user: eve, password: x, permissions: {subscribe: {deny: \"shop.ev.secret\"}}} ],\n"      \
    "  exports: [ {stream: \"shop.>\"} ], imports: [ " web_imports " ] }\n"                        \
    "FAR { users: [ {user: tom, password: x} ],\n"                                                 \
    "  imports: [ {stream: {account: WEB, subject: \"shop.>\"}, prefix: web} ] } }"
#define STREAM(prefix) "{stream: {account: SHOP, subject: \"ev.>\"}, prefix: " prefix "}\n"

static void two_shards(void)
{
    cluster_open(2);
    fake_leafs_begin();
    configure(ACCOUNTS(STREAM("shop")));
}

TestSuite(leaf_imports, .init = two_shards, .fini = fixture_close);

static struct leaf *leaf_with(const char *cluster, const char *user, const char *interest)
{
    struct leaf *leaf = fake_leaf_connects();

    fake_leaf_say(leaf, text_of("CONNECT {\"name\":\"%s\",\"cluster\":\"%s\",\"headers\":true,"
                                "\"protocol\":3,\"user\":\"%s\",\"pass\":\"x\"}\r\n%s",
                                cluster, cluster, user, interest));
    fake_leaf_heard(leaf);
    return leaf;
}

Test(leaf_imports, a_leaf_node_gets_one_copy_from_each_shard_until_it_unsubscribes)
{
    struct leaf *leaf = leaf_with("west", "bob", "LS+ shop.ev.*\r\nLS+ shop.>\r\n");

    for (unsigned shard = 0; shard < 2; shard++) {
        say(join_as(shard, "ali"), "PUB ev.1 _INBOX.1 1\r\nx\r\nPUB other 1\r\nx\r\n");
        cr_expect_str_eq(fake_leaf_heard(leaf), "LMSG shop.ev.1 _INBOX.1 1\r\nx\r\n");
    }
    fake_leaf_say(leaf, "LS- shop.ev.*\r\nLS- shop.>\r\n");
    say(join_as(0, "ali"), "PUB ev.1 1\r\nx\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "");
}

Test(leaf_imports, each_leaf_node_gets_the_name_in_its_own_account)
{
    struct leaf *web = leaf_with("west", "bob", "LS+ shop.>\r\n");
    struct leaf *shop = leaf_with("north", "ali", "LS+ ev.1\r\n");
    struct leaf *far = leaf_with("south", "tom", "LS+ web.>\r\n");

    fake_leaf_heard(web);
    fake_leaf_heard(shop);
    for (unsigned shard = 0; shard < 2; shard++) {
        say(join_as(shard, "ali"), "PUB ev.1 1\r\nx\r\n");
        cr_expect_str_eq(fake_leaf_heard(web), "LMSG shop.ev.1 1\r\nx\r\n");
        cr_expect_str_eq(fake_leaf_heard(shop), "LMSG ev.1 1\r\nx\r\n");
        cr_expect_str_eq(fake_leaf_heard(far), "LMSG web.shop.ev.1 1\r\nx\r\n");
    }
}

Test(leaf_imports, messages_under_two_names_stay_in_order)
{
    struct leaf *leaf;
    const char *text;

    configure(
        ACCOUNTS(STREAM("shop") "{stream: {account: SHOP, subject: \"ev.*\"}, prefix: copy}"));
    leaf = leaf_with("west", "bob", "LS+ >\r\n");
    say(join_as(0, "ali"), "PUB ev.1 1\r\na\r\nPUB ev.1 1\r\nb\r\n");
    text = fake_leaf_heard(leaf);
    cr_expect_eq(count_of(text, "LMSG shop.ev.1 "), 2);
    cr_expect_eq(count_of(text, "LMSG copy.ev.1 "), 2);
    cr_expect_null(strstr(strstr(text, "\nb\r"), "\na\r"));
}

Test(leaf_imports, a_hub_gets_them_but_other_nodes_do_not_learn_of_its_interest)
{
    struct fake_route *b = natter_dials_in("b");
    struct leaf *hub;

    fake_hub_remote.account = (char *)(uintptr_t)"WEB";
    hub = fake_hub_accepts("");
    fake_route_heard(b);
    fake_leaf_say(hub, "LS+ shop.ev.1\r\n");
    cr_expect_str_eq(fake_route_heard(b), "");
    fake_route_say(b, "RMSG SHOP ev.1 1\r\nb\r\n"); /* that node has its own connection */
    say(join_as(1, "ali"), "PUB ev.1 1\r\nx\r\n");
    cr_expect_str_eq(fake_leaf_heard(hub), "LMSG shop.ev.1 1\r\nx\r\n");
}

Test(leaf_imports, other_nodes_learn_of_the_interest_and_its_weight)
{
    struct fake_route *b = natter_dials_in("b");
    struct leaf *leaf = leaf_with("west", "bob", "LS+ shop.ev.1 q 2\r\n");

    cr_expect_eq(count_of(fake_route_heard(b), "RS+ SHOP ev.1 q 2\r\n"), 1);
    fake_leaf_say(leaf, "LS+ shop.ev.1 q 5\r\n");
    cr_expect_eq(count_of(fake_route_heard(b), "RS+ SHOP ev.1 q 5\r\n"), 1);
    fake_route_say(b, "RMSG SHOP ev.1 | q 1\r\nx\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "LMSG shop.ev.1 | q 1\r\nx\r\n");
    peer_close(&leaf->peer, STATUS_PEER_CLOSED);
    say(join_as(0, "ali"), "PING\r\n");
    cr_expect_eq(count_of(fake_route_heard(b), "RS- SHOP ev.1 q\r\n"), 1);
}

Test(leaf_imports, a_leaf_node_of_the_exporter_learns_of_it_and_reaches_the_importer)
{
    struct leaf *shop = leaf_with("north", "ali", "");
    struct leaf *web = leaf_with("west", "bob", "LS+ shop.ev.1\r\n");

    cr_expect_str_eq(fake_leaf_heard(shop), "LS+ ev.1\r\n");
    fake_leaf_say(shop, "LMSG ev.1 1\r\nx\r\n");
    cr_expect_str_eq(fake_leaf_heard(web), "LMSG shop.ev.1 1\r\nx\r\n");
}

Test(leaf_imports, a_rerouted_queue_message_gets_the_imported_name)
{
    struct fake_route *b = natter_dials_in("b");
    struct leaf *hub;

    fake_hub_remote.account = (char *)(uintptr_t)"WEB";
    hub = fake_hub_accepts("");
    hub->is_natter = true;
    fake_leaf_say(hub, "LS+ shop.ev.1 q 1\r\n");
    fake_route_say(b, "RMSG SHOP ev.1 | q 1\r\nx\r\n");
    cr_expect_str_eq(fake_leaf_heard(hub), "LMSG shop.ev.1 | q q q 1\r\nx\r\n");
}

Test(leaf_imports, permissions_apply_to_the_imported_name)
{
    struct leaf *leaf = leaf_with("west", "eve", "LS+ shop.>\r\n");

    say(join_as(0, "ali"), "PUB ev.secret 1\r\nx\r\nPUB ev.open 1\r\nx\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "LMSG shop.ev.open 1\r\nx\r\n");
}

Test(leaf_imports, a_request_does_not_return_by_a_stream)
{
    struct leaf *leaf;
    struct client *bob;

    configure(ACCOUNTS(STREAM("shop") "{service: {account: SHOP, subject: \"ev.ask\"}}"));
    leaf = leaf_with("west", "bob", "LS+ shop.>\r\n");
    bob = join_as(0, "bob");
    say(bob, "PUB ev.ask 1\r\nx\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "");
}

#define SERVICE "{service: {account: SHOP, subject: \"ev.ask\"}}"

Test(leaf_imports, a_stream_returns_to_the_same_leaf_node_in_the_other_account)
{
    struct leaf *web = leaf_with("west", "bob", "LS+ shop.ev.1\r\nLS+ shop.ev.2 q 1\r\n");
    struct leaf *shop = leaf_with("west", "ali", "");

    fake_leaf_heard(web);
    fake_leaf_say(shop, "LMSG ev.1 1\r\nx\r\nLMSG ev.2 | q 1\r\ny\r\n");
    cr_expect_str_eq(fake_leaf_heard(web),
                     "LMSG shop.ev.1 1\r\nx\r\nLMSG shop.ev.2 | q 1\r\ny\r\n");
}

Test(leaf_imports, the_same_leaf_node_learns_of_the_interest_in_the_other_account)
{
    struct leaf *early = leaf_with("west", "ali", "");
    struct leaf *web = leaf_with("west", "bob", "LS+ shop.ev.1\r\n");
    struct leaf *late = fake_leaf_connects();

    cr_expect_str_eq(fake_leaf_heard(early), "LS+ ev.1\r\n");
    fake_leaf_say(
        late, "CONNECT {\"name\":\"w2\",\"cluster\":\"west\",\"user\":\"ali\",\"pass\":\"x\"}\r\n");
    cr_expect_eq(count_of(fake_leaf_heard(late), "LS+ ev.1\r\n"), 1);
    fake_leaf_say(web, "LS- shop.ev.1\r\n");
    cr_expect_str_eq(fake_leaf_heard(early), "LS- ev.1\r\n");
    cr_expect_str_eq(fake_leaf_heard(late), "LS- ev.1\r\n");
}

Test(leaf_imports, a_request_and_its_response_return_to_the_same_leaf_node)
{
    struct leaf *web;
    struct leaf *shop;
    const char *reply;

    configure(ACCOUNTS(SERVICE));
    web = leaf_with("west", "bob", "LS+ in\r\n");
    shop = leaf_with("west", "ali", "LS+ ev.ask\r\n");
    fake_leaf_heard(web);
    fake_leaf_say(web, "LMSG ev.ask in 1\r\nx\r\n");
    reply = strstr(fake_leaf_heard(shop), "HMSG ev.ask _R_.");
    cr_assert_not_null(reply);
    reply += strlen("HMSG ev.ask ");
    fake_leaf_say(shop, text_of("LMSG %.*s 1\r\ny\r\n", (int)strcspn(reply, " "), reply));
    cr_expect_str_eq(fake_leaf_heard(web), "LMSG in 1\r\ny\r\n");
}

static struct leaf *hub_with(const char *cluster, const char *account, const char *interest)
{
    struct leaf *hub;

    fake_hub_remote.account = (char *)(uintptr_t)account;
    hub = fake_hub_accepts(text_of(",\"cluster\":\"%s\"", cluster));
    fake_leaf_say(hub, interest);
    return hub;
}

Test(leaf_imports, an_import_sends_a_message_of_a_hub_only_to_other_hubs)
{
    struct leaf *web;
    struct leaf *shop;
    struct leaf *other_web;
    struct leaf *other_shop;

    configure(ACCOUNTS(STREAM("shop") SERVICE));
    web = hub_with("main", "WEB", "LS+ shop.ev.1\r\n");
    shop = hub_with("main", "SHOP", "LS+ ev.ask\r\n");
    other_web = hub_with("other", "WEB", "LS+ shop.ev.1\r\n");
    other_shop = hub_with("other", "SHOP", "LS+ ev.ask\r\n");
    fake_leaf_say(shop, "LMSG ev.1 1\r\nx\r\n");
    fake_leaf_say(web, "LMSG ev.ask 1\r\nx\r\n");
    cr_expect_eq(count_of(fake_leaf_heard(web), "MSG "), 0);
    cr_expect_eq(count_of(fake_leaf_heard(shop), "MSG "), 0);
    cr_expect_eq(count_of(fake_leaf_heard(other_web), "MSG shop.ev.1 "), 1);
    cr_expect_eq(count_of(fake_leaf_heard(other_shop), "MSG ev.ask "), 1);
}

Test(leaf_imports, new_permissions_of_a_hub_apply_at_once)
{
    struct leaf *hub = hub_with("main", "WEB", "LS+ shop.ev.1\r\n");
    struct client *ali = join_as(1, "ali");

    say(ali, "PUB ev.1 1\r\na\r\n");
    fake_leaf_say(hub, "INFO {\"export\":{\"deny\":[\"shop.>\"]}}\r\n");
    say(ali, "PUB ev.1 1\r\nb\r\n");
    fake_leaf_say(hub, "INFO {\"connect_info\":true}\r\n");
    say(ali, "PUB ev.1 1\r\nc\r\n");
    cr_expect_str_eq(fake_leaf_heard(hub), "LMSG shop.ev.1 1\r\na\r\nLMSG shop.ev.1 1\r\nc\r\n");
}

Test(leaf_imports, a_pattern_that_an_import_makes_too_long_does_not_end_the_connection)
{
    char tokens[2 * INTEREST_TOKENS_MAX] = "";
    struct leaf *leaf;

    for (size_t i = 0; i < INTEREST_TOKENS_MAX - 1; i++)
        memcpy(tokens + 2 * i, ".*", 2);
    configure(ACCOUNTS("{stream: {account: SHOP, subject: \"ev.a.>\"}, to: \"shop.>\"}"));
    leaf = leaf_with("west", "bob", text_of("LS+ shop%s\r\n", tokens));
    cr_expect(!peer_is_closing(&leaf->peer));
}

Test(leaf_imports, a_reload_changes_them)
{
    struct leaf *leaf = leaf_with("west", "bob", "LS+ >\r\n");
    struct client *ali = join_as(1, "ali");

    configure(ACCOUNTS(STREAM("new")));
    say(ali, "PUB ev.1 1\r\nx\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "LMSG new.ev.1 1\r\nx\r\n");
    configure(ACCOUNTS(""));
    say(ali, "PUB ev.1 1\r\nx\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "");
}

/* Otherwise the leaf node would publish an event in WEB, to a subject that a client of SHOP has chosen. */
Test(leaf_imports, a_trace_ends_before_the_other_account)
{
    struct leaf *leaf = leaf_with("west", "bob", "LS+ shop.>\r\n");

    for (unsigned shard = 0; shard < 2; shard++) {
        struct client *ali = join_as(shard, "ali");
        const char *text;

        say(ali, "SUB tr 1\r\nHPUB ev.1 33 34\r\nNATS/1.0\r\nNats-Trace-Dest: tr\r\n\r\nx\r\n");
        text = fake_leaf_heard(leaf);
        cr_expect_eq(count_of(text, "MSG shop.ev.1 "), 1);
        cr_expect_eq(count_of(text, "Nats-Trace-Dest"), 0);
        text = heard(ali);
        cr_expect_eq(count_of(text, "MSG tr 1 "), 1);
        cr_expect_eq(count_of(text, "west"), 0);
    }
}

Test(leaf_imports, many_leaf_nodes_share_a_backlog_of_short_messages)
{
    enum { LEAFS = 100, MESSAGES = 200 };
    const struct shard *home = fixture.shards[0];
    struct client *from = join_as(0, "ali");
    struct leaf *leafs[LEAFS];

    for (int i = 0; i < LEAFS; i++)
        leafs[i] = leaf_with(text_of("site%d", i), "bob", "LS+ shop.ev.1\r\n");
    for (int i = 0; i < MESSAGES; i++)
        say_large(from, "ev.1", 'x', 500);
    cr_expect_lt(home->blocks.bytes_in_use, 4 * MESSAGES * 500);
    cr_expect_lt(home->slices.count, LEAFS * MESSAGES / 10);
    for (int i = 0; i < LEAFS; i++)
        cr_expect_eq(count_of(fake_leaf_heard(leafs[i]), "LMSG shop.ev.1 500\r\nxx"), MESSAGES);
}
