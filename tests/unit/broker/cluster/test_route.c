#include "node/broker/cluster/route.h"

#include "node/broker/account/subscription.h"
#include "tests/unit/broker/beside_b.h"

#include <criterion/criterion.h>

/* Another node's interest, and the messages that it sends. */

TestSuite(route, .init = one_shard, .fini = fixture_close);
TestSuite(route_over_shards, .init = three_shards, .fini = fixture_close);

/* The RMSG that it receives for a message to <subject>. */
static const char *rmsg_for(const char *subject)
{
    struct client *a = join(0);

    fake_route_heard(b);
    sayf(a, "PUB %s 2\r\nhi\r\n", subject);
    leave(a);
    return fake_route_heard(b);
}

/* --- its interest ----------------------------------------------------------------------------- */

Test(route, messages_follow_its_interest)
{
    cr_expect_str_eq(rmsg_for("foo"), "");
    fake_route_say(b, "RS+ $G foo\r\n");
    cr_expect_str_eq(rmsg_for("foo"), "RMSG $G foo 2\r\nhi\r\n");
    fake_route_say(b, "RS- $G foo\r\n");
    cr_expect_str_eq(rmsg_for("foo"), "");
}

Test(route, wildcard_interest_matches_as_for_clients)
{
    fake_route_say(b, "RS+ $G foo.*\r\nRS+ $G bar.>\r\n");
    cr_expect_str_eq(rmsg_for("foo.a"), "RMSG $G foo.a 2\r\nhi\r\n");
    cr_expect_str_eq(rmsg_for("foo.a.b"), "");
    cr_expect_str_eq(rmsg_for("bar.a.b"), "RMSG $G bar.a.b 2\r\nhi\r\n");
}

Test(route, several_matching_patterns_make_one_message)
{
    fake_route_say(b, "RS+ $G foo.*\r\nRS+ $G foo.a\r\nRS+ $G >\r\n");
    cr_expect_str_eq(rmsg_for("foo.a"), "RMSG $G foo.a 2\r\nhi\r\n");
}

Test(route, repeated_interest_counts_once)
{
    fake_route_say(b, "RS+ $G foo\r\nRS+ $G foo\r\n");
    cr_expect_eq(table_count(link_interest(&b->route->link, &fixture.broker.global)), 1);
    fake_route_say(b, "RS- $G foo\r\n");
    cr_expect_str_eq(rmsg_for("foo"), "");
}

Test(route, unknown_rs_minus_is_ignored)
{
    fake_route_say(b, "RS- $G foo\r\nRS- $G foo q\r\nRS+ $G foo\r\nRS- $G foo q\r\n");
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    cr_expect_str_eq(rmsg_for("foo"), "RMSG $G foo 2\r\nhi\r\n");
}

Test(route, new_weight_replaces_the_old_one)
{
    const struct subscription *sub;
    uint32_t at = 0;

    fake_route_say(b, "RS+ $G foo q 5\r\nRS+ $G foo q 2\r\n");
    cr_expect_eq(table_count(link_interest(&b->route->link, &fixture.broker.global)), 1);
    sub = table_next(link_interest(&b->route->link, &fixture.broker.global), &at);
    cr_expect_eq(sub->weight, 2);
    fake_route_say(b, "RS- $G foo q\r\n");
    cr_expect_str_eq(rmsg_for("foo"), "");
}

Test(route, plain_and_queue_interest_are_separate)
{
    fake_route_say(b, "RS+ $G foo\r\nRS+ $G foo q 1\r\nRS- $G foo\r\n");
    cr_expect_str_eq(rmsg_for("foo"), "RMSG $G foo | q 2\r\nhi\r\n");
    fake_route_say(b, "RS+ $G foo\r\nRS- $G foo q\r\n");
    cr_expect_str_eq(rmsg_for("foo"), "RMSG $G foo 2\r\nhi\r\n");
}

Test(route, interest_in_other_accounts_is_separate)
{
    fake_route_say(b, "RS+ $SYS foo\r\nRS+ other foo q 3\r\nRS- other foo q\r\n"
                      "RS+ other foo\r\nRMSG other foo 2\r\nhi\r\n");
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    cr_expect_eq(table_count(link_interest(&b->route->link, &fixture.broker.global)), 0);
    cr_expect_str_eq(rmsg_for("foo"), "");
}

Test(route, gateway_operations_are_ignored)
{
    fake_route_say(b, "RS+ shop foo\r\nA- shop\r\nA+ mill\r\n");
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    cr_expect_eq(b->route->link.interest_count, 1);
    cr_expect_null(accounts_find(&fixture.broker.accounts, bytes_of_str("mill")));
}

Test(route, invalid_subjects_are_ignored)
{
    fake_route_say(b, "RS+ $G foo..bar\r\nRS+ $G .\r\nRS+ $G a.>.b\r\nRS+ $G foo\r\n");
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    cr_expect_str_eq(rmsg_for("foo"), "RMSG $G foo 2\r\nhi\r\n");
    fake_route_say(b, "RS- $G foo..bar\r\n");
    cr_expect_eq(fake_route_status(b), STATUS_OK);
}

Test(route, closing_it_removes_its_interest)
{
    struct client *a = join_saying(
        0, "{\"verbose\":false,\"headers\":true,\"no_responders\":true,\"protocol\":1}");

    heard(a);
    for (int i = 0; i < 500; i++)
        fake_route_sayf(b, "RS+ $G s%d\r\nRS+ $G s%d q %d\r\n", i, i, i + 1);
    say(a, "SUB in 1\r\nPUB s7 in 0\r\n\r\n");
    cr_expect_str_eq(heard(a), "", "a responder there may answer");
    fake_route_leaves(b);
    cr_expect_eq(fixture.broker.global.interest.entry_count, 1);
    say(a, "PUB s7 in 0\r\n\r\n");
    cr_expect_str_eq(heard(a), "HMSG in 1 16 16\r\nNATS/1.0 503\r\n\r\n\r\n");
}

Test(route, closing_one_route_keeps_the_interest_of_others)
{
    struct fake_route *c = fake_route_dials_in("c");

    fake_route_say(b, "RS+ $G foo\r\n");
    fake_route_say(c, "RS+ $G foo\r\n");
    fake_route_leaves(c);
    cr_expect_str_eq(rmsg_for("foo"), "RMSG $G foo 2\r\nhi\r\n");
}

/* --- its messages ----------------------------------------------------------------------------- */

Test(route, message_reaches_plain_subscriptions)
{
    struct client *a = subscriber(0, "SUB foo.* 7\r\nSUB foo.bar 8\r\n");

    fake_route_say(b, "RMSG $G foo.bar 2\r\nhi\r\nRMSG $G foo.bar re 2\r\nho\r\n"
                      "RMSG $G bar 2\r\nno\r\n");
    cr_expect_eq(count_of(heard(a), "\r\n"), 8);
    fake_route_say(b, "RMSG $G foo.x in.1 0\r\n\r\n");
    cr_expect_str_eq(heard(a), "MSG foo.x 7 in.1 0\r\n\r\n");
}

Test(route, headers_are_stripped_for_clients_without_support)
{
    struct client *a = subscriber(0, "SUB foo 1\r\n");
    struct client *plain = join_saying(0, "{\"verbose\":false}");

    heard(plain);
    say(plain, "SUB foo 1\r\n");
    fake_route_say(b, "HMSG $G foo re 12 14\r\nNATS/1.0\r\n\r\nhi\r\n");
    cr_expect_str_eq(heard(a), "HMSG foo 1 re 12 14\r\nNATS/1.0\r\n\r\nhi\r\n");
    cr_expect_str_eq(heard(plain), "MSG foo 1 re 2\r\nhi\r\n");
}

Test(route, message_without_group_names_reaches_no_queue_group)
{
    struct client *a = subscriber(0, "SUB foo q 1\r\nSUB foo 2\r\n");

    fake_route_say(b, "RMSG $G foo 2\r\nhi\r\n");
    cr_expect_str_eq(heard(a), "MSG foo 2 2\r\nhi\r\n");
}

Test(route, message_with_group_names_reaches_those_and_plain_subscriptions)
{
    struct client *a = subscriber(0, "SUB foo p p\r\nSUB foo q q\r\nSUB foo r r\r\nSUB foo 2\r\n");
    const char *text;

    fake_route_say(b, "RMSG $G foo | q r 2\r\nhi\r\n");
    text = heard(a);
    cr_expect_eq(count_of(text, "MSG foo q 2\r\nhi\r\n"), 1);
    cr_expect_eq(count_of(text, "MSG foo r 2\r\nhi\r\n"), 1);
    cr_expect_eq(count_of(text, "MSG foo 2 2\r\nhi\r\n"), 1, "plain ones always");
    cr_expect_eq(count_of(text, "MSG"), 3);
}

Test(route, message_with_group_names_keeps_its_reply)
{
    struct client *a = subscriber(0, "SUB foo q 1\r\n");

    fake_route_say(b, "RMSG $G foo + in.1 q 2\r\nhi\r\n"
                      "HMSG $G foo + in.2 q p 12 14\r\nNATS/1.0\r\n\r\nho\r\n"
                      "HMSG $G foo | q 12 14\r\nNATS/1.0\r\n\r\nhu\r\n");
    cr_expect_str_eq(heard(a), "MSG foo 1 in.1 2\r\nhi\r\n"
                               "HMSG foo 1 in.2 12 14\r\nNATS/1.0\r\n\r\nho\r\n"
                               "HMSG foo 1 12 14\r\nNATS/1.0\r\n\r\nhu\r\n");
}

Test(route, one_member_of_a_named_group_receives_it)
{
    struct client *a[3];
    unsigned total = 0;

    for (unsigned i = 0; i < 3; i++)
        a[i] = subscriber(0, "SUB foo q 1\r\n");
    for (int i = 0; i < 300; i++)
        fake_route_say(b, "RMSG $G foo | q 2\r\nhi\r\n");
    for (unsigned i = 0; i < 3; i++) {
        unsigned count = count_of(heard(a[i]), "MSG foo 1 2\r\n");

        cr_expect(count > 60 && count < 140, "%u of 300", count);
        total += count;
    }
    cr_expect_eq(total, 300);
}

Test(route, group_named_twice_receives_it_once)
{
    struct client *a = subscriber(0, "SUB foo q 1\r\n");

    fake_route_say(b, "RMSG $G foo | q q 2\r\nhi\r\n");
    cr_expect_str_eq(heard(a), "MSG foo 1 2\r\nhi\r\n");
}

Test(route, group_names_are_compared_as_a_whole)
{
    struct client *a = subscriber(0, "SUB foo workers 1\r\n");

    fake_route_say(b, "RMSG $G foo | work workers2 orkers 2\r\nhi\r\n");
    cr_expect_str_eq(heard(a), "");
}

/* Except queue messages that nobody here can receive: test_queue_reroute.c. */
Test(route, messages_are_not_sent_on_to_other_routes)
{
    struct fake_route *c = fake_route_dials_in("c");

    say(join(0), "SUB foo q 1\r\n");
    fake_route_say(c, "RS+ $G >\r\nRS+ $G foo q 100\r\n");
    fake_route_heard(c);
    fake_route_heard(b);
    fake_route_say(b, "RS+ $G foo\r\nRS+ $G foo q 100\r\n");
    fake_route_say(b, "RMSG $G foo 2\r\nhi\r\nRMSG $G foo | q 2\r\nhi\r\n"
                      "RMSG $G foo + in q 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(c), "");
    cr_expect_str_eq(fake_route_heard(b), "", "nor in the other direction");
}

Test(route, named_group_is_served_by_a_local_member)
{
    struct fake_route *c = fake_route_dials_in("c");
    struct client *a = subscriber(0, "SUB foo q 1\r\n");

    fake_route_say(c, "RS+ $G foo q 999999999\r\n");
    for (int i = 0; i < 50; i++)
        fake_route_say(b, "RMSG $G foo | q 2\r\nhi\r\n");
    cr_expect_eq(count_of(heard(a), "MSG foo 1 2\r\n"), 50);
    cr_expect_eq(count_of(fake_route_heard(c), "RMSG"), 0);
}

Test(route, no_503_is_sent_to_other_nodes)
{
    fake_route_say(b, "RMSG $G foo in.1 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(b), "");
}

Test(route, messages_arrive_in_order)
{
    struct client *a = subscriber(0, "SUB foo.* 1\r\n");
    const char *expected = "";
    const char *said = "";

    for (int i = 0; i < 40; i++) {
        const char *subject = i % 7 == 0 ? "foo.b" : "foo.a";

        said = text_of("%sRMSG $G %s %s2\r\n%02d\r\n", said, subject, i % 5 == 0 ? "| q " : "", i);
        expected = text_of("%sMSG %s 1 2\r\n%02d\r\n", expected, subject, i);
    }
    fake_route_say(b, said);
    cr_expect(is_text(heard(a), expected));
}

Test(route, unusual_sizes_and_blanks_are_accepted)
{
    struct client *a = subscriber(0, "SUB foo 1\r\nSUB foo q 2\r\n");

    fake_route_say(b, "RMSG  $G\tfoo  02\r\nhi\r\nrmsg $G foo | q  002\r\nho\r\n");
    cr_expect_str_eq(heard(a), "MSG foo 1 2\r\nhi\r\nMSG foo 1 2\r\nho\r\nMSG foo 2 2\r\nho\r\n");
}

/* --- several shards --------------------------------------------------------------------------- */

Test(route_over_shards, message_reaches_all_plain_subscriptions_once)
{
    struct client *a[3];

    for (unsigned i = 0; i < 3; i++)
        a[i] = subscriber(i, "SUB foo 1\r\n");
    fake_route_say(b, "RMSG $G foo re 2\r\nhi\r\n");
    for (unsigned i = 0; i < 3; i++)
        cr_expect_str_eq(heard(a[i]), "MSG foo 1 re 2\r\nhi\r\n");
}

Test(route_over_shards, named_group_gets_each_message_once)
{
    struct client *a[3];
    unsigned total = 0;

    for (unsigned i = 0; i < 3; i++)
        a[i] = subscriber(i, "SUB foo q 1\r\nSUB foo p 2\r\n");
    for (int i = 0; i < 300; i++)
        fake_route_say(b, "RMSG $G foo | q 2\r\nhi\r\n");
    for (unsigned i = 0; i < 3; i++) {
        const char *text = heard(a[i]);
        unsigned count = count_of(text, "MSG foo 1 2\r\n");

        cr_expect(count > 60 && count < 140, "%u of 300", count);
        cr_expect_eq(count_of(text, "MSG foo 2"), 0, "that group was not named");
        total += count;
    }
    cr_expect_eq(total, 300);
}

Test(route_over_shards, large_payloads_arrive)
{
    struct client *a = subscriber(2, "SUB foo 1\r\n");
    const char *payload = large('x', 300000);

    fake_route_sayf(b, "RMSG $G foo 300000\r\n%s\r\nRMSG $G foo 2\r\nhi\r\n", payload);
    cr_expect(
        is_text(heard(a), text_of("MSG foo 1 300000\r\n%s\r\nMSG foo 1 2\r\nhi\r\n", payload)));
}

/* --- slow receivers --------------------------------------------------------------------------- */

Test(route, slow_consumer_is_closed_but_not_the_route)
{
    struct client *a = subscriber(0, "SUB foo 1\r\n");
    struct client *other = subscriber(0, "SUB foo 1\r\n");

    fixture.options.max_pending = 100000;
    for (int i = 0; i < 20; i++) {
        fake_route_sayf(b, "RMSG $G foo 10000\r\n%s\r\n", large('x', 10000));
        take(a, 0); /* its socket is full */
        take(other, SIZE_MAX);
    }
    cr_expect_eq(a->peer.status, STATUS_SLOW_PENDING);
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    cr_expect_not(peer_is_closing(&other->peer));
}
