#include "node/monitor/system_account/client_events.h"

#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

/* Events about clients that come and go, as an operator sees them. */

#define ACCOUNTS                                                                                   \
    "accounts {\n"                                                                                 \
    " \"$SYS\" { users: [ {user: admin, password: x} ] }\n"                                        \
    " SHOP { users: [ {user: ali, password: x} ] }\n"                                              \
    "}"

static struct client *admin;

static void open_node(unsigned shards)
{
    fixture_open(shards);
    system_open();
    configure(ACCOUNTS);
    admin = join_as(0, "admin");
}

static void open_one_shard(void)
{
    open_node(1);
}

static void open_two_shards(void)
{
    open_node(2);
}

TestSuite(client_events, .init = open_one_shard, .fini = fixture_close);
TestSuite(client_events_over_shards, .init = open_two_shards, .fini = fixture_close);

static void ali_connects_and_leaves(unsigned shard)
{
    struct client *ali = join_as(shard, "ali");

    say(ali, "SUB foo 1\r\nPUB foo 5\r\nhello\r\nPUB bar 1\r\n.\r\n");
    peer_close(&ali->peer, STATUS_KICKED);
    leave(ali);
}

static void expect_both_events(void)
{
    const char *text = heard(admin);
    const char *gone = strstr(text, "MSG $SYS.ACCOUNT.SHOP.DISCONNECT 1 ");

    cr_expect_eq(count_of(text, "MSG $SYS.ACCOUNT.SHOP.CONNECT 1 "), 1, "%s", text);
    cr_expect_eq(count_of(text, "advisory.v1.client_connect\""), 1);
    cr_expect_eq(count_of(text, "\"host\":\"192.0.2.7\""), 2);
    cr_expect_eq(count_of(text, "\"acc\":\"SHOP\",\"user\":\"ali\""), 2);
    cr_assert_not_null(gone, "%s", text);
    cr_expect_eq(count_of(gone, "\"sent\":{\"msgs\":2,\"bytes\":6},"
                                "\"received\":{\"msgs\":1,\"bytes\":5},\"reason\":\"Kicked\"}"),
                 1, "%s", gone);
}

Test(client_events, operator_sees_clients_come_and_go)
{
    say(admin, "SUB $SYS.ACCOUNT.*.* 1\r\n");
    ali_connects_and_leaves(0);
    expect_both_events();
}

Test(client_events_over_shards, operator_sees_clients_of_other_shards)
{
    say(admin, "SUB $SYS.ACCOUNT.*.* 1\r\n");
    ali_connects_and_leaves(1);
    expect_both_events();
}

Test(client_events, operator_sees_refused_logins_without_the_password)
{
    struct client *wrong;
    const char *text;

    say(admin, "SUB $SYS.SERVER.*.CLIENT.AUTH.ERR 1\r\nSUB $SYS.ACCOUNT.$G.DISCONNECT 2\r\n");
    wrong = join_saying(0, "{\"user\":\"ali\",\"pass\":\"sesame\"}");
    leave(wrong);
    text = heard(admin);
    cr_expect_eq(count_of(text, ".CLIENT.AUTH.ERR 1 "), 1, "%s", text);
    cr_expect_eq(count_of(text, "MSG $SYS.ACCOUNT.$G.DISCONNECT 2 "), 1);
    cr_expect_eq(count_of(text, "\"acc\":\"$G\",\"user\":\"ali\""), 2);
    cr_expect_eq(count_of(text, "\"reason\":\"Authentication Failure\""), 2);
    cr_expect_eq(count_of(text, "sesame"), 0);
}

Test(client_events, refused_login_of_an_admitted_client_is_no_connect)
{
    const char *text;

    configure(ACCOUNTS "\nno_auth_user: ali");
    say(admin, "SUB $SYS.ACCOUNT.*.CONNECT 1\r\nSUB $SYS.SERVER.*.CLIENT.AUTH.ERR 2\r\n");
    leave(join_saying(0, "{\"user\":\"admin\",\"pass\":\"sesame\"}"));
    text = heard(admin);
    cr_expect_eq(count_of(text, ".CONNECT 1 "), 0, "%s", text);
    cr_expect_eq(count_of(text, ".CLIENT.AUTH.ERR 2 "), 1, "%s", text);
}

Test(client_events, connection_without_connect_causes_no_event)
{
    say(admin, "SUB > 1\r\n");
    heard(admin);
    leave(join_saying(0, NULL));
    cr_expect_str_eq(heard(admin), "");
}

Test(client_events, repeated_connect_causes_no_event)
{
    struct client *ali;

    say(admin, "SUB $SYS.ACCOUNT.*.* 1\r\n");
    ali = join_as(0, "ali");
    heard(admin);
    say(ali, "CONNECT {\"verbose\":false}\r\n");
    cr_expect_str_eq(heard(admin), "");
}

Test(client_events, events_have_different_ids_and_rising_numbers)
{
    const char *text;

    say(admin, "SUB $SYS.ACCOUNT.*.CONNECT 1\r\n");
    join_as(0, "ali");
    join_as(0, "ali");
    text = heard(admin);
    cr_expect_eq(count_of(text, "\"seq\":1,"), 1, "%s", text);
    cr_expect_eq(count_of(text, "\"seq\":2,"), 1, "%s", text);
    text = strstr(text, "\"id\":\"");
    cr_expect_eq(count_of(text, text_of("%.28s", text)), 1);
}

/* The node looks for subscribers to the event while the client's first message waits in a batch. Both plans may share a
 * slot, and do so for some of these subjects. */
Test(client_events, do_not_disturb_the_first_message_of_a_client)
{
    struct client *listener = join_as(0, "ali");

    say(listener, "SUB s.> 1\r\n");
    heard(listener);
    for (unsigned i = 0; i < 5 * PLAN_CACHE_SLOTS; i++) {
        struct client *c = join_saying(0, NULL);

        sayf(c,
             "CONNECT {\"user\":\"ali\",\"pass\":\"x\",\"verbose\":false}\r\nPUB s.%u 1\r\nx\r\n",
             i);
        cr_assert_str_eq(heard(listener), text_of("MSG s.%u 1 1\r\nx\r\n", i));
        leave(c);
    }
}

Test(client_events, operator_sees_leaf_nodes_come_and_go)
{
    struct leaf *leaf;
    const char *text;

    fake_leafs_begin();
    fake_leafs_need_no_login();
    fixture.options.leafnode_account = (char *)(uintptr_t)"SHOP";
    say(admin, "SUB $SYS.ACCOUNT.SHOP.> 1\r\n");
    leaf = fake_leaf_joins("west");
    fake_leaf_say(leaf, "LMSG x 2\r\nhi\r\n");
    pass(1);
    text = heard(admin);
    cr_expect_eq(count_of(text, "MSG $SYS.ACCOUNT.SHOP.LEAFNODE.CONNECT 1 "), 1, "%s", text);
    cr_expect_eq(count_of(text, "MSG $SYS.ACCOUNT.SHOP.CONNECT 1 "), 1, "%s", text);
    cr_expect_eq(count_of(text, "\"name\":\"west-1\""), 2, "%s", text);
    cr_expect_eq(count_of(text, "\"kind\":\"Leafnode\"}"), 2, "%s", text);
    cr_expect_eq(count_of(text, "\"conns\":0,\"leafnodes\":1,\"total_conns\":1,"), 1, "%s", text);
    say(admin, "SUB $SYS.ACCOUNT.$G.> 2\r\n");
    fake_hub_accepts("");
    text = heard(admin);
    cr_expect_eq(count_of(text, "MSG $SYS.ACCOUNT.$G.CONNECT 2 "), 1, "%s", text);
    cr_expect_eq(count_of(text, "MSG $SYS.ACCOUNT.$G.LEAFNODE.CONNECT 2 "), 1, "%s", text);
    peer_close(&leaf->peer, STATUS_KICKED);
    fixture_part(&leaf->peer);
    pass(1);
    text = heard(admin);
    cr_expect_eq(count_of(text, "MSG $SYS.ACCOUNT.SHOP.DISCONNECT 1 "), 1, "%s", text);
    cr_expect_eq(count_of(text, "\"sent\":{\"msgs\":1,\"bytes\":2},"
                                "\"received\":{\"msgs\":0,\"bytes\":0},\"reason\":\"Kicked\"}"),
                 1, "%s", text);
    cr_expect_eq(count_of(text, "\"conns\":0,\"leafnodes\":0,\"total_conns\":0,"), 1, "%s", text);
}

Test(client_events, refused_leaf_node_causes_only_an_error_event)
{
    struct leaf *leaf;
    const char *text;

    fake_leafs_begin();
    say(admin, "SUB $SYS.SERVER.*.CLIENT.AUTH.ERR 1\r\nSUB $SYS.ACCOUNT.*.* 2\r\n");
    leaf = fake_leaf_connects();
    fake_leaf_say(leaf, "CONNECT {\"name\":\"w\",\"user\":\"ali\",\"pass\":\"wrong\"}\r\n");
    fixture_part(&leaf->peer);
    text = heard(admin);
    cr_expect_eq(count_of(text, "MSG "), 1, "%s", text);
    cr_expect_eq(count_of(text, ".CLIENT.AUTH.ERR 1 "), 1, "%s", text);
    cr_expect_eq(count_of(text, "\"user\":\"ali\",\"name\":\"w\""), 1, "%s", text);
}
