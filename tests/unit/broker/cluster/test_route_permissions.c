#include "node/broker/cluster/route_permissions.h"

#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

/* Interest and messages between nodes with cluster.permissions. */

#define RULES                                                                                      \
    "of_nodes { import { allow: [\"news.>\", \"_INBOX.>\"], deny: \"news.secret\" }\n"             \
    "           export { allow: \"orders.>\", deny: \"orders.secret\" } }"

static struct fake_route *b;

static void restricted(void)
{
    cluster_open(1);
    configure(RULES);
    b = fake_route_dials_in("b");
}

TestSuite(route_permissions, .init = restricted, .fini = fixture_close);

Test(route_permissions, only_importable_interest_is_announced)
{
    struct client *c = join(0);

    say(c, "SUB news.paper 1\r\nSUB orders.1 2\r\nSUB news.secret 3\r\nSUB news.* 4\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G news.paper\r\nRS+ $G news.*\r\n");
    say(c, "UNSUB 1\r\nUNSUB 2\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS- $G news.paper\r\n");
}

Test(route_permissions, partly_importable_wildcards_are_announced)
{
    struct client *c = join(0);

    say(c, "SUB > 1\r\nSUB *.paper 2\r\nSUB orders.* 3\r\nSUB news.secret.> 4\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G >\r\nRS+ $G *.paper\r\nRS+ $G news.secret.>\r\n");
    say(c, "UNSUB 1\r\nUNSUB 2\r\nUNSUB 3\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS- $G >\r\nRS- $G *.paper\r\n");
}

/* nats-servers would send them messages that may not come in. */
Test(route_permissions, only_natter_nodes_learn_of_partly_importable_queue_groups)
{
    struct fake_route *natter = natter_dials_in("c");
    struct client *c = join(0);

    fake_route_heard(b);
    say(c, "SUB > w 1\r\nSUB news.* w 2\r\nSUB orders.* w 3\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G news.* w 1\r\n");
    cr_expect_str_eq(fake_route_heard(natter), "RS+ $G news.* w 1\r\nRS+ $G > w 1\r\n");
    say(c, "UNSUB 1\r\nUNSUB 2\r\nUNSUB 3\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS- $G news.* w\r\n");
    cr_expect_str_eq(fake_route_heard(natter), "RS- $G news.* w\r\nRS- $G > w\r\n");
}

/* Other nodes must know which member cannot receive a message. */
Test(route_permissions, info_lists_importable_subjects)
{
    const char *info = fake_route_heard(fake_route_connects("c"));

    cr_expect_eq(count_of(info, "\"import_allow\":[\"news.>\",\"_INBOX.>\"]"), 1);
    cr_expect_eq(count_of(info, "\"import_deny\":[\"news.secret\"]"), 1);
}

Test(route_permissions, wildcard_of_another_node_receives_only_exportable_subjects)
{
    struct client *c = join(0);

    fake_route_say(b, "RS+ $G >\r\nRS+ $G news.*\r\n");
    say(c, "PUB news.paper 1\r\na\r\nPUB orders.secret 1\r\nb\r\nPUB orders.1 1\r\nc\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RMSG $G orders.1 1\r\nc\r\n");
    fake_route_say(b, "RS- $G >\r\n");
    say(c, "PUB orders.1 1\r\nd\r\n");
    cr_expect_str_eq(fake_route_heard(b), "");
}

Test(route_permissions, new_route_receives_the_same_restricted_interest)
{
    struct fake_route *c = fake_route_connects("c");
    const char *text;

    say(join(0), "SUB news.paper 1\r\nSUB orders.1 2\r\n");
    fake_route_introduces_itself(c);
    text = fake_route_heard(c);
    cr_expect_not_null(strstr(text, "RS+ $G news.paper\r\n"));
    cr_expect_null(strstr(text, "orders"));
}

Test(route_permissions, denied_messages_do_not_reach_wildcard_subscriptions)
{
    struct client *c = join(0);

    say(c, "SUB > 1\r\nSUB news.* 2\r\n");
    fake_route_say(b, "RMSG $G news.secret 1\r\na\r\nRMSG $G orders.1 1\r\nb\r\n"
                      "RMSG $G news.paper 1\r\nc\r\n");
    cr_expect_str_eq(heard(c), "MSG news.paper 1 1\r\nc\r\nMSG news.paper 2 1\r\nc\r\n");
}

Test(route_permissions, denied_queue_message_is_rerouted)
{
    struct fake_route *c = natter_dials_in("c");

    say(join(0), "SUB > w 1\r\n");
    fake_route_say(c, "RS+ $G orders.* w 1\r\n");
    fake_route_heard(c);
    fake_route_say(b, "RMSG $G orders.1 | w 1\r\na\r\n");
    cr_expect_str_eq(fake_route_heard(c), "RMSG $G orders.1 | w w 1\r\na\r\n");
}

Test(route_permissions, only_exportable_messages_are_sent)
{
    struct client *c = join(0);

    fake_route_say(b,
                   "RS+ $G news.paper\r\nRS+ $G >\r\nRS+ $G orders.*\r\nRS+ $G orders.1 q 1\r\n");
    say(c, "PUB news.paper 1\r\na\r\nPUB orders.1 1\r\nb\r\nPUB orders.secret 1\r\nc\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RMSG $G orders.1 | q 1\r\nb\r\n");
}

Test(route_permissions, system_account_is_not_restricted)
{
    fake_route_say(b, "RS+ $SYS $SYS.SERVER.*.STATSZ\r\n");
    pass(1);
    cr_expect_not_null(strstr(fake_route_heard(b), "RMSG $SYS $SYS.SERVER."));
}

/* A reload comes with new options; the node compares them with the old ones. */
static void reload(const char *text)
{
    static struct options before;

    before = fixture.options;
    test_cluster.dial_targets.options = &before;
    configure(text);
}

Test(route_permissions, changed_permissions_apply_to_open_routes)
{
    struct client *c = join(0);
    const char *changes;

    say(c, "SUB news.paper 1\r\nSUB orders.1 2\r\nSUB > 3\r\nSUB orders.* w 4\r\n");
    fake_route_say(b, "RS+ $G prices\r\nRS+ $G orders.2\r\n");
    fake_route_heard(b);
    reload(RULES);
    cr_expect_eq(count_of(fake_route_heard(b), "RS"), 0, "nothing has changed");

    reload("of_nodes { import: \"orders.>\", export: \"prices\" }");
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    changes = fake_route_heard(b); /* in any order */
    cr_expect_not_null(strstr(changes, "RS- $G news.paper\r\n"));
    cr_expect_not_null(strstr(changes, "RS+ $G orders.1\r\n"));
    cr_expect_not_null(strstr(changes, "RS+ $G >\r\n"));
    cr_expect_not_null(strstr(changes, "RS+ $G orders.* w 1\r\n"));
    say(c, "UNSUB 3\r\nPUB prices 1\r\na\r\nPUB orders.2 1\r\nb\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS- $G >\r\nRMSG $G prices 1\r\na\r\n");
    heard(c);
    fake_route_say(b, "RMSG $G news.paper 1\r\na\r\nRMSG $G orders.1 1\r\nb\r\n");
    cr_expect_str_eq(heard(c), "MSG orders.1 2 1\r\nb\r\n");
}

/* Fills the route with messages, so that changes of interest wait. */
static void fill_route(struct client *c)
{
    test_cluster.interest_lines_max = 0;
    fake_route_say(b, "RS+ $G orders.2\r\n");
    say_large(c, "orders.2", 'x', LINK_READY_BYTES);
}

Test(route_permissions, slow_route_learns_only_importable_interest)
{
    struct fake_route *natter = natter_dials_in("c");
    struct client *c = join(0);

    say(c, "SUB news.paper 1\r\n");
    fake_route_say(natter, "RS+ $G orders.2\r\n");
    fake_route_heard(b);
    fill_route(c);
    say(c, "SUB news.now 2\r\nSUB orders.1 3\r\nSUB > w 4\r\nUNSUB 1\r\n");
    cr_expect_not_null(
        strstr(fake_route_heard(b), "x\r\nRS+ $G news.now\r\nRS- $G news.paper\r\n"));
    cr_expect_not_null(strstr(fake_route_heard(natter),
                              "x\r\nRS+ $G news.now\r\nRS+ $G > w 1\r\nRS- $G news.paper\r\n"));
}

Test(route_permissions, changed_permissions_apply_to_waiting_interest)
{
    struct client *c = join(0);
    const char *text;

    say(c, "SUB news.paper 1\r\nSUB news.old 2\r\n");
    fake_route_heard(b);
    fill_route(c);
    say(c, "UNSUB 1\r\nSUB news.now 3\r\nSUB orders.1 4\r\n");
    reload("of_nodes { import: \"orders.>\", export: \"prices\" }");
    say(c, "SUB news.paper 5\r\nUNSUB 2\r\n");
    text = fake_route_heard(b);
    cr_expect_not_null(strstr(text, "RS- $G news.paper\r\n"));
    cr_expect_null(strstr(text, "RS+ $G news.paper\r\n"));
    cr_expect_not_null(strstr(text, "RS- $G news.old\r\n"));
    cr_expect_not_null(strstr(strstr(text, "RS+ $G news.now\r\n"), "RS- $G news.now\r\n"));
    cr_expect_not_null(strstr(text, "RS+ $G orders.1\r\n"));
}

/* --- permissions of other nodes --------------------------------------------------------------- */

static void beside_a_restricted_node(void)
{
    cluster_open(2);
    b = fake_route_connects("b");
    b->version = NATTER_VERSION;
    b->more = ",\"import_deny\":[\"secret\"]";
    fake_route_introduces_itself(b);
    fake_route_say(b, "RS+ $G > w 9\r\n");
    fake_route_heard(b);
}

TestSuite(restricted_node, .init = beside_a_restricted_node, .fini = fixture_close);

/* Returns how many of 40 messages the queue group w has received here. */
static unsigned received_here(struct client *member, const char *subject)
{
    struct client *from = join(1);

    for (int i = 0; i < 40; i++)
        sayf(from, "PUB %s 0\r\n\r\n", subject);
    leave(from);
    return count_of(heard(member), "MSG");
}

Test(restricted_node, queue_group_loses_no_message_that_another_node_rejects)
{
    struct client *member = join(0);

    say(member, "SUB > w 1\r\n");
    fake_route_heard(b);
    cr_expect_eq(received_here(member, "secret"), 40);
    cr_expect_str_eq(fake_route_heard(b), "");
    cr_expect_lt(received_here(member, "public"), 40, "the other node is chosen for the rest");
}

Test(restricted_node, changed_permissions_apply_at_once)
{
    struct client *member = join(0);

    say(member, "SUB > w 1\r\n");
    cr_expect_eq(received_here(member, "secret"), 40);
    b->more = ",\"import_deny\":[\"public\"]";
    fake_route_say(b, info_of(b));
    cr_expect_eq(received_here(member, "public"), 40);
    cr_expect_lt(received_here(member, "secret"), 40);
}
