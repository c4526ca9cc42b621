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
#define VALUES "last_value: [ \"v.>\", \"_INBOX.>\" ]"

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

#define READER(more)                                                                               \
    "no_auth_user: eve\naccounts { A { " more "\n users: [ {user: ann, password: x},"              \
    "{user: eve, password: x, permissions: {publish: [ask, v.own]}} ] } }"

Test(storable, requester_cannot_steer_a_response_to_a_value_that_it_may_not_change)
{
    static const struct {
        const char *reply;
        bool passes;
    } rows[] = {{"v.tea", false},
                {"alias", false},
                {"seldom", false},
                {"v.own", true},
                {"_INBOX.1", true},
                {"other", true},
                {"$SYS.HOLD.SET.v.tea", false}};
    struct client *eve;
    struct leaf *leaf;

    configure(READER(VALUES ", mappings: {alias: v.tea, seldom: [{dest: v.tea, weight: 1}]}"));
    ann = join_as(1, "ann");
    eve = join_as(0, "eve");
    leaf = fake_leaf_joins("west");
    say(ann, "SUB ask 1\r\n");
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const char *reply = rows[i].reply;

        sayf(eve, "PUB ask %s 0\r\n\r\n", reply);
        fake_leaf_say(leaf, text_of("LMSG ask %s 0\r\n\r\n", reply));
        cr_expect_eq(count_of(heard(ann), "MSG ask "), rows[i].passes ? 2 : 0, "%s", reply);
        cr_expect_eq(count_of(heard(eve), "Violation for Publish with Reply of"), !rows[i].passes);
    }
    cr_expect_eq(eve->account->losses.by_reason[LOSS_PUBLISH_DENIED], 8);
}

Test(storable, requester_cannot_steer_a_response_through_a_service_import)
{
    configure("no_auth_user: eve\naccounts { B { " VALUES ", exports: [ {service: \"v.>\"} ] }\n"
              "A { imports: [ {service: {account: B, subject: \"v.>\"}} ], users: [ {user: ann, "
              "password: x},"
              "{user: eve, password: x, permissions: {publish: ask}} ] } }");
    ann = join_as(1, "ann");
    say(ann, "SUB ask 1\r\n");
    say(join_as(0, "eve"), "PUB ask other 0\r\n\r\nPUB ask v.tea 0\r\n\r\n");
    fake_leaf_say(fake_leaf_joins("west"), "LMSG ask v.tea 0\r\n\r\n");
    cr_expect_str_eq(heard(ann), "MSG ask 1 other 0\r\n\r\n");
}

Test(storable, reply_subjects_are_checked_only_while_the_account_has_the_option)
{
    struct client *eve;

    configure(READER(""));
    eve = join_as(0, "eve");
    say(eve, "SUB ask 1\r\nPUB ask v.tea 0\r\n\r\n");
    cr_expect_str_eq(heard(eve), "MSG ask 1 v.tea 0\r\n\r\n");
    configure(READER(VALUES));
    say(eve, "PUB ask in 0\r\n\r\nPUB ask v.tea 0\r\n\r\n");
    cr_expect_str_eq(heard(eve),
                     "MSG ask 1 in 0\r\n\r\n"
                     "-ERR 'Permissions Violation for Publish with Reply of \"v.tea\"'\r\n");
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
    begin(ACCOUNTS(VALUES));
    say(ann, "HPUB v.a 43 44\r\nNATS/1.0\r\n 9\r\nNats-Subject: x\r\nno\r\nA: b\r\n\r\n1\r\n");
    cr_expect_str_eq(stored("v.a"),
                     "HMSG v.a 1 42 43\r\nNATS/1.0\r\n" AGE "0\r\nA: b\r\n\r\n1\r\n");
}

#define IMPORTS "imports: [ {stream: {account: B, subject: news}} ]"

Test(storable, imported_stream_loses_a_reply_subject_that_the_importer_stores)
{
    struct client *bob, *cid, *member;

    begin("accounts { A { users: [ {user: ann, password: x} ], " VALUES ", " IMPORTS " }\n"
          "B { users: [ {user: bob, password: x} ], exports: [ {stream: news} ] }\n"
          "C { users: [ {user: cid, password: x} ], " IMPORTS " } }");
    bob = join_as(0, "bob");
    cid = join_as(1, "cid");
    member = join_as(0, "ann");
    say(ann, "SUB news 1\r\n");
    say(cid, "SUB news 1\r\n");
    say(member, "SUB news q 1\r\n");
    say(bob, "PUB news v.tea 0\r\n\r\n");
    cr_expect_str_eq(heard(ann), "MSG news 1 0\r\n\r\n");
    cr_expect_str_eq(heard(member), "MSG news 1 0\r\n\r\n");
    cr_expect_str_eq(heard(cid), "MSG news 1 v.tea 0\r\n\r\n");
    say(bob, "PUB news _INBOX.1 0\r\n\r\nPUB news in 0\r\n\r\n");
    cr_expect_str_eq(heard(ann), "MSG news 1 _INBOX.1 0\r\n\r\nMSG news 1 in 0\r\n\r\n");
}

Test(storable, imported_stream_loses_a_reply_subject_that_leads_to_an_imported_service)
{
    configure("accounts { A { users: [ {user: ann, password: x} ], imports: [\n"
              "{stream: {account: B, subject: news}}, {service: {account: C, subject: v.tea}} ] }\n"
              "B { users: [ {user: bob, password: x} ], exports: [ {stream: news} ] }\n"
              "C { " VALUES ", exports: [ {service: v.tea} ] } }");
    say(ann = join_as(1, "ann"), "SUB news 1\r\n");
    say(join_as(0, "bob"), "PUB news v.tea 0\r\n\r\nPUB news in 0\r\n\r\n");
    cr_expect_str_eq(heard(ann), "MSG news 1 0\r\n\r\nMSG news 1 in 0\r\n\r\n");
}

Test(storable, other_requests_of_an_imported_batch_keep_their_reply_subjects)
{
    static const char expected[] =
        "MSG news 1 _INBOX.1 1\r\na\r\nMSG news 1 1\r\nb\r\nMSG news 1 in 1\r\nc\r\n"
        "MSG news 1 1\r\nd\r\nMSG news 1 _INBOX.2 1\r\ne\r\nMSG news 1 1\r\nf\r\n";
    struct client *member;

    begin("accounts { A { users: [ {user: ann, password: x} ], " VALUES ", " IMPORTS " }\n"
          "B { users: [ {user: bob, password: x} ], exports: [ {stream: news} ] } }");
    member = join_as(0, "ann");
    say(ann, "SUB news 1\r\n");
    say(member, "SUB news q 1\r\n");
    for (unsigned shard = 0; shard < 2; shard++) {
        say(join_as(shard, "bob"),
            "PUB news _INBOX.1 1\r\na\r\nPUB news v.tea 1\r\nb\r\nPUB news in 1\r\nc\r\n"
            "PUB news v.tea 1\r\nd\r\nPUB news _INBOX.2 1\r\ne\r\nPUB news 1\r\nf\r\n");
        cr_expect_str_eq(heard(ann), expected);
        cr_expect_str_eq(heard(member), expected);
    }
}

#define NEWS(more)                                                                                 \
    "accounts { A { users: [ {user: ann, password: x} ], " more IMPORTS " }\n"                     \
    "B { users: [ {user: bob, password: x} ], exports: [ {stream: news} ] } }"

Test(storable, routed_requests_are_checked_singly_after_a_reload_adds_values)
{
    struct fake_route *b;

    begin(NEWS(""));
    b = fake_route_dials_in("b");
    say(ann, "SUB news 1\r\n");
    fake_route_say(b, "RMSG B news v.tea 0\r\n\r\n");
    cr_expect_str_eq(heard(ann), "MSG news 1 v.tea 0\r\n\r\n");
    configure(NEWS(VALUES ", "));
    fake_route_say(b, "RMSG B news v.tea 0\r\n\r\nRMSG B news in 0\r\n\r\n");
    cr_expect_str_eq(heard(ann), "MSG news 1 0\r\n\r\nMSG news 1 in 0\r\n\r\n");
}

Test(storable, each_request_for_a_closing_importer_gets_no_responders)
{
    begin(NEWS(VALUES ", "));
    say(ann, "SUB news 1\r\n");
    peer_close(&ann->peer, STATUS_PEER_CLOSED);
    for (unsigned shard = 0; shard < 2; shard++) {
        struct client *bob =
            join_saying(shard, "{\"user\":\"bob\",\"pass\":\"x\",\"verbose\":false,"
                               "\"headers\":true,\"no_responders\":true}");

        say(bob, "SUB in.* 1\r\nPUB news in.1 0\r\n\r\nPUB news in.2 0\r\n\r\n");
        cr_expect_eq(count_of(heard(bob), "NATS/1.0 503"), 2);
    }
}
