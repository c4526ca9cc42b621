/* Which messages change a last value, and which headers they keep. */
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

#define AGE "Nats-Last-Value-Age: "
#define ACCOUNTS(more)                                                                             \
    "accounts { A { users: [ {user: ann, password: x} ], " more "\n"                               \
    "  imports: [ {service: {account: B, subject: ask}} ], unrouted: {\"lost.*\": \"v.$1\"} }\n"   \
    "B { users: [ {user: bob, password: x} ], exports: [ {service: ask} ] } }"
#define VALUES "last_value: [ \"v.>\", \"*.1\" ]" /* the second rule matches _INBOX.1 */

static struct client *ann;

static void open_node(void)
{
    cluster_open(2);
    fake_leafs_begin();
}

TestSuite(storable, .init = open_node, .fini = fixture_close);

static void begin(const char *configuration)
{
    configure(configuration);
    fake_leafs_need_no_login();
    ann = join_as(1, "ann");
    say(ann, "PUB v.tea 4\r\ngood\r\n");
}

static const char *stored(const char *pattern)
{
    struct client *reader = join_as(0, "ann");

    sayf(reader, "SUB %s 1\r\n", pattern);
    return heard(reader);
}

#define expect_unchanged()                                                                         \
    cr_expect_str_eq(stored(">"), "HMSG v.tea 1 36 40\r\nNATS/1.0\r\n" AGE "0\r\n\r\ngood\r\n")

static struct leaf *natter_leaf_joins(void)
{
    struct leaf *leaf = fake_leaf_joins("west");

    leaf->is_natter = true;
    return leaf;
}

/* Makes the node publish four answers to v.tea. */
static void steer_answers(void)
{
    struct client *bob = join_as(1, "bob");

    say(bob, "SUB ask 1\r\n");
    say(ann, "PUB $SYS.REQ.USER.INFO v.tea 0\r\n\r\nPUB lost.tea 0\r\n\r\nPUB ask v.tea 0\r\n\r\n"
             "HPUB x 36 36\r\nNATS/1.0\r\nNats-Trace-Dest: v.tea\r\n\r\n\r\n");
    sayf(bob, "PUB %.17s 3\r\nbad\r\n", strstr(heard(bob), "_R_."));
}

Test(storable, request_changes_no_value)
{
    begin("authorization { users: [ {user: ann, password: x} ] }\n" VALUES);
    say(ann, "PUB v.tea 3\r\nold\r\nPUB v.tea 4\r\ngood\r\nPUB v.tea in 0\r\n\r\nPUB v.new in "
             "1\r\n1\r\n");
    fake_route_say(natter_dials_in("b"), "RMSG $G v.tea in 3\r\nbad\r\n");
    fake_leaf_say(fake_leaf_joins("west"), "LMSG v.tea in 3\r\nbad\r\n");
    expect_unchanged();
}

Test(storable, answer_is_delivered_but_changes_no_value)
{
    begin(ACCOUNTS(VALUES));
    say(ann, "SUB v.tea 1\r\nPUB _INBOX.1 1\r\n1\r\n");
    heard(ann);
    steer_answers();
    cr_expect_eq(count_of(heard(ann), "MSG v.tea 1 "), 4);
    expect_unchanged();
}

Test(storable, node_without_the_option_marks_answers_for_other_nodes)
{
    struct fake_route *b;

    begin(ACCOUNTS(""));
    b = natter_dials_in("b");
    fake_route_say(b, "RS+ A v.>\r\n");
    steer_answers();
    cr_expect_eq(count_of(fake_route_heard(b), "MSG A v.tea | _sys_. "), 4);
}

Test(storable, marked_answer_of_another_server_changes_no_value_and_stays_marked)
{
    struct leaf *natter;
    struct leaf *other;
    struct fake_route *b;

    begin("authorization { users: [ {user: ann, password: x} ] }\n" VALUES);
    b = natter_dials_in("b");
    natter = natter_leaf_joins();
    other = fake_leaf_joins("north");
    fake_leaf_say(natter, "LS+ v.>\r\n");
    fake_leaf_say(other, "LS+ v.>\r\n");
    fake_route_say(b, "RS+ $G v.>\r\nRMSG $G v.tea | _sys_. _sys_.B 3\r\nbad\r\n");
    cr_expect_eq(count_of(fake_leaf_heard(natter), "LMSG v.tea | _sys_. 3\r\n"), 1);
    cr_expect_eq(count_of(fake_leaf_heard(other), "LMSG v.tea 3\r\n"), 1);
    fake_leaf_say(natter, "LMSG v.tea | _sys_. 3\r\nbad\r\n");
    cr_expect_eq(count_of(fake_route_heard(b), " v.tea | _sys_. "), 1);
    cr_expect_eq(count_of(fake_leaf_heard(other), "LMSG v.tea 3\r\n"), 1);
    expect_unchanged();
}

Test(storable, live_message_loses_the_header_of_stored_ones)
{
    struct client *reader;

    begin(ACCOUNTS(VALUES));
    reader = join_as(0, "ann");
    say(reader, "SUB v.a 1\r\n");
    say(ann, "PUB v.a 1\r\n1\r\nHPUB v.a in 42 43\r\nNATS/1.0\r\nnats-last-value-AGE: 7\r\nA: "
             "b\r\n\r\n2\r\n"
             "HPUB v.a 18 19\r\nNATS/1.0\r\nA: b\r\n\r\n3\r\n");
    cr_expect_str_eq(heard(reader),
                     "MSG v.a 1 1\r\n1\r\nHMSG v.a 1 in 18 19\r\nNATS/1.0\r\nA: b\r\n\r\n2\r\n"
                     "HMSG v.a 1 18 19\r\nNATS/1.0\r\nA: b\r\n\r\n3\r\n");
}

Test(storable, stored_headers_are_well_formed_and_name_no_subject)
{
    begin("authorization { users: [ {user: ann, password: x} ] }\n" VALUES);
    fake_leaf_say(fake_hub_accepts(""),
                  "HMSG v.a 43 44\r\nNATS/1.0\r\n 9\r\nNats-Subject: x\r\nno\r\nA: b\r\n\r\n1\r\n");
    cr_expect_str_eq(stored("v.a"),
                     "HMSG v.a 1 42 43\r\nNATS/1.0\r\n" AGE "0\r\nA: b\r\n\r\n1\r\n");
}
