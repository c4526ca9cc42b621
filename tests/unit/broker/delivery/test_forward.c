#include "node/broker/delivery/forward.h"
#include "node/broker/session/turn.h"

#include "tests/unit/broker/beside_b.h"

#include <criterion/criterion.h>
#include <stdlib.h>

/* Messages from clients to other nodes. */

TestSuite(forward, .init = one_shard, .fini = fixture_close);
TestSuite(forward_over_shards, .init = three_shards, .fini = fixture_close);

/* --- protocol lines --------------------------------------------------------------------------- */

Test(forward, rmsg_contains_account_and_subject)
{
    fake_route_say(b, "RS+ $G foo\r\n");
    say(join(0), "PUB foo 2\r\nhi\r\nPUB foo in.1 2\r\nho\r\nPUB foo 0\r\n\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RMSG $G foo 2\r\nhi\r\nRMSG $G foo in.1 2\r\nho\r\n"
                                          "RMSG $G foo 0\r\n\r\n");
}

Test(forward, messages_with_headers_become_hmsg)
{
    fake_route_say(b, "RS+ $G foo\r\n");
    say(join(0),
        "HPUB foo 12 14\r\nNATS/1.0\r\n\r\nhi\r\nHPUB foo in 12 14\r\nNATS/1.0\r\n\r\nho\r\n");
    cr_expect_str_eq(fake_route_heard(b), "HMSG $G foo 12 14\r\nNATS/1.0\r\n\r\nhi\r\n"
                                          "HMSG $G foo in 12 14\r\nNATS/1.0\r\n\r\nho\r\n");
}

Test(forward, headers_are_stripped_for_a_node_without_support)
{
    struct fake_route *c = fake_route_connects("c");

    c->refuses_headers = true;
    fake_route_introduces_itself(c);
    fake_route_heard(c);
    fake_route_heard(b);
    fake_route_say(b, "RS+ $G foo\r\n");
    fake_route_say(c, "RS+ $G foo\r\nRS+ $G foo q 1\r\n");
    say(join(0), "HPUB foo in 12 14\r\nNATS/1.0\r\n\r\nhi\r\nPUB foo 2\r\nho\r\n");
    cr_expect_str_eq(fake_route_heard(b), "HMSG $G foo in 12 14\r\nNATS/1.0\r\n\r\nhi\r\n"
                                          "RMSG $G foo 2\r\nho\r\n");
    cr_expect_str_eq(fake_route_heard(c),
                     "RMSG $G foo + in q 2\r\nhi\r\nRMSG $G foo | q 2\r\nho\r\n");
}

Test(forward, queue_group_is_named)
{
    fake_route_say(b, "RS+ $G foo q 1\r\n");
    say(join(0),
        "PUB foo 2\r\nhi\r\nPUB foo in 2\r\nho\r\n"
        "HPUB foo in 12 14\r\nNATS/1.0\r\n\r\nhu\r\nHPUB foo 12 14\r\nNATS/1.0\r\n\r\nha\r\n");
    cr_expect_str_eq(fake_route_heard(b),
                     "RMSG $G foo | q 2\r\nhi\r\nRMSG $G foo + in q 2\r\nho\r\n"
                     "HMSG $G foo + in q 12 14\r\nNATS/1.0\r\n\r\nhu\r\n"
                     "HMSG $G foo | q 12 14\r\nNATS/1.0\r\n\r\nha\r\n");
}

Test(forward, groups_on_one_node_are_named_in_one_message)
{
    const char *text;

    fake_route_say(b, "RS+ $G foo q1 1\r\nRS+ $G foo q2 1\r\nRS+ $G foo q3 7\r\n");
    say(join(0), "PUB foo 2\r\nhi\r\n");
    text = fake_route_heard(b);
    cr_expect_eq(count_of(text, "RMSG"), 1);
    cr_expect_eq(count_of(text, "RMSG $G foo | "), 1);
    cr_expect_eq(count_of(text, "q1 ") * count_of(text, "q2 ") * count_of(text, "q3 "), 1);
}

Test(forward, very_many_groups_get_each_message_once)
{
    const char *text;

    for (int i = 0; i < 9000; i++)
        fake_route_sayf(b, "RS+ $G foo %x 1\r\n", 0x1000 + i);
    fake_route_say(b, "RS+ $G foo workers 1\r\n");
    say(join(0), "PUB foo 2\r\nhi\r\n");
    text = fake_route_heard(b);
    cr_expect_eq(count_of(text, "RMSG $G foo | "), 2);
    cr_expect_eq(count_of(text, " "), 9001 + 2 * 4);
    cr_expect_eq(count_of(text, " workers "), 1);
}

Test(forward, plain_and_queue_interest_share_one_message)
{
    fake_route_say(b, "RS+ $G foo\r\nRS+ $G * q 1\r\n");
    say(join(0), "PUB foo 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RMSG $G foo | q 2\r\nhi\r\n");
}

Test(forward, sizes_and_blanks_are_normalized)
{
    fake_route_say(b, "RS+ $G foo\r\nRS+ $G bar q 1\r\n");
    say(join(0), "PUB  foo\tin  02\r\nhi\r\npub bar in  002\nho\r\n");
    cr_expect_str_eq(fake_route_heard(b),
                     "RMSG $G foo in 2\r\nhi\r\nRMSG $G bar + in q 2\r\nho\r\n");
}

/* --- receivers -------------------------------------------------------------------------------- */

Test(forward, message_reaches_each_node_and_local_clients_once)
{
    struct fake_route *c = another("c");
    struct fake_route *d = another("d");
    struct client *a = subscriber(0, "SUB foo 1\r\n");

    fake_route_heard(c);
    fake_route_heard(d);
    fake_route_say(b, "RS+ $G foo\r\nRS+ $G *\r\n");
    fake_route_say(c, "RS+ $G foo\r\n");
    say(join(0), "PUB foo 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RMSG $G foo 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(c), "RMSG $G foo 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(d), "");
    cr_expect_str_eq(heard(a), "MSG foo 1 2\r\nhi\r\n");
}

Test(forward, echo_off_does_not_affect_other_nodes)
{
    struct client *a = join_saying(0, "{\"verbose\":false,\"echo\":false}");

    heard(a);
    fake_route_say(b, "RS+ $G foo\r\n");
    say(a, "SUB foo 1\r\nPUB foo 2\r\nhi\r\n");
    cr_expect_str_eq(heard(a), "");
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG $G foo 2\r\nhi\r\n"), 1);
}

Test(forward, node_with_interest_counts_as_a_responder)
{
    struct client *a = join_saying(
        0, "{\"verbose\":false,\"headers\":true,\"no_responders\":true,\"protocol\":1}");

    heard(a);
    fake_route_say(b, "RS+ $G foo q 1\r\n");
    say(a, "SUB in 1\r\nPUB foo in 0\r\n\r\n");
    cr_expect_str_eq(heard(a), "");
    fake_route_say(b, "RS- $G foo q\r\n");
    say(a, "PUB foo in 0\r\n\r\n");
    cr_expect_eq(count_of(heard(a), "NATS/1.0 503"), 1);
}

/* --- queue groups with members on several nodes ----------------------------------------------- */

/* Publishes <count> messages to <subject> and counts how many arrive here and at two other
 * nodes. */
struct shares {
    unsigned here;
    unsigned at_b;
    unsigned at_c;
};

static struct shares deal(struct client *a, struct fake_route *c, unsigned from, unsigned count)
{
    struct client *publisher = join(from);
    struct shares shares;

    for (unsigned i = 0; i < count; i++)
        say(publisher, i % 2 == 0 ? "PUB foo 2\r\nhi\r\n" : "PUB foo in 2\r\nhi\r\n");
    shares = (struct shares){.at_b = count_of(fake_route_heard(b), "RMSG $G foo "),
                             .at_c = count_of(fake_route_heard(c), "RMSG $G foo ")};
    if (a != NULL)
        shares.here = count_of(heard(a), "MSG foo ");
    return shares;
}

Test(forward, group_on_several_nodes_gets_each_message_once_by_weight)
{
    struct fake_route *c = another("c");
    struct client *a = subscriber(0, "SUB foo q 1\r\n");
    struct shares s;

    fake_route_heard(c);
    fake_route_say(b, "RS+ $G foo q 1\r\n");
    fake_route_say(c, "RS+ $G foo q 2\r\n");
    s = deal(a, c, 0, 1000);
    cr_expect_eq(s.here + s.at_b + s.at_c, 1000);
    cr_expect(s.here > 190 && s.here < 310, "%u", s.here);
    cr_expect(s.at_b > 190 && s.at_b < 310, "%u", s.at_b);
    cr_expect(s.at_c > 430 && s.at_c < 570, "%u", s.at_c);
}

Test(forward, changed_weight_applies_at_once)
{
    struct fake_route *c = another("c");
    struct shares s;

    fake_route_say(b, "RS+ $G foo q 1\r\n");
    fake_route_say(c, "RS+ $G foo q 1\r\n");
    s = deal(NULL, c, 0, 200);
    cr_expect(s.at_c > 60 && s.at_c < 140, "%u", s.at_c);
    fake_route_say(c, "RS+ $G foo q 9\r\n");
    s = deal(NULL, c, 0, 1000);
    cr_expect(s.at_b > 60 && s.at_b < 140, "%u", s.at_b);
    cr_expect_eq(s.at_b + s.at_c, 1000);
    fake_route_leaves(c);
    fake_route_heard(b);
    say(join(0), "PUB foo 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RMSG $G foo | q 2\r\nhi\r\n");
}

Test(forward_over_shards, group_on_shards_and_nodes_gets_each_message_once)
{
    struct fake_route *c = another("c");
    struct client *a[3];
    unsigned here = 0;
    struct shares s;

    for (unsigned i = 0; i < 3; i++)
        a[i] = subscriber(i, "SUB foo q 1\r\n");
    fake_route_heard(c);
    fake_route_say(b, "RS+ $G foo q 3\r\n");
    fake_route_say(c, "RS+ $G foo q 2\r\nRS+ $G foo.> q 9\r\n");
    s = deal(NULL, c, 2, 800);
    for (unsigned i = 0; i < 3; i++) {
        unsigned count = count_of(heard(a[i]), "MSG foo ");

        cr_expect(count > 60 && count < 140, "%u of 800, an eighth", count);
        here += count;
    }
    cr_expect_eq(here + s.at_b + s.at_c, 800);
    cr_expect(s.at_b > 240 && s.at_b < 360, "%u", s.at_b);
}

Test(forward, nodes_with_plain_and_queue_interest_get_each_message_once)
{
    struct fake_route *c = another("c");
    struct fake_route *d = another("d");
    struct client *a = join(0);
    unsigned named = 0;

    fake_route_say(b, "RS+ $G foo\r\nRS+ $G foo q 1\r\n");
    fake_route_say(c, "RS+ $G foo\r\nRS+ $G foo q 1\r\n");
    fake_route_say(d, "RS+ $G foo\r\n");
    fake_route_heard(b);
    fake_route_heard(c);
    fake_route_heard(d);
    for (int i = 0; i < 50; i++) {
        const char *at_b;
        const char *at_c;

        say(a, "PUB foo 2\r\nhi\r\nPUB foo 2\r\nho\r\n");
        at_b = fake_route_heard(b);
        at_c = fake_route_heard(c);
        cr_assert_eq(count_of(at_b, "RMSG $G foo "), 2);
        cr_assert_eq(count_of(at_c, "RMSG $G foo "), 2);
        cr_assert_str_eq(fake_route_heard(d), "RMSG $G foo 2\r\nhi\r\nRMSG $G foo 2\r\nho\r\n");
        named += count_of(at_b, "| q ") + count_of(at_c, "| q ");
    }
    cr_expect_eq(named, 100);
}

/* A batch for two groups: b has members of both, c of one. So messages name both, one or no
 * group. */
Test(forward, messages_for_queue_groups_stay_in_order_on_each_node)
{
    struct fake_route *c = another("c");
    const char *run = "";
    int last[2] = {-1, -1};
    unsigned p_count = 0;
    unsigned q_count = 0;

    fake_route_say(b, "RS+ $G foo\r\nRS+ $G foo p 1\r\nRS+ $G foo q 1\r\n");
    fake_route_say(c, "RS+ $G foo p 1\r\nRS+ $G * q 1\r\n");
    for (int i = 0; i < 300; i++)
        run = text_of("%sPUB foo %s3\r\n%03d\r\n", run, i % 3 == 0 ? "in " : "", i);
    say(join(0), run);
    for (int node = 0; node < 2; node++) {
        const char *text = fake_route_heard(node == 0 ? b : c);

        if (node == 0)
            cr_expect_eq(count_of(text, "RMSG $G foo "), 300, "it subscribes to all of them");
        p_count += count_of(text, " p ");
        q_count += count_of(text, " q ");
        for (const char *at = text; (at = strstr(at, " 3\r\n")) != NULL; at += 4) {
            int number = (int)strtol(at + 4, NULL, 10);

            cr_assert_gt(number, last[node]);
            last[node] = number;
        }
    }
    cr_expect_eq(p_count, 300);
    cr_expect_eq(q_count, 300);
}

Test(forward, huge_weights_do_not_overflow)
{
    struct fake_route *c = another("c");
    struct client *a = subscriber(0, "SUB foo q 1\r\n");
    struct shares s;

    fake_route_heard(c);
    for (int i = 0; i < 20; i++)
        fake_route_sayf(b, "RS+ $G foo q 999999999\r\nRS+ $G %s q 999999999\r\n",
                        i % 2 == 0 ? "*" : ">");
    fake_route_say(c, "RS+ $G foo q 999999999\r\nRS+ $G * q 999999999\r\nRS+ $G > q 999999999\r\n");
    s = deal(a, c, 0, 500);
    cr_expect_eq(s.here + s.at_b + s.at_c, 500);
    fake_route_leaves(b);
    b = c;
    s = deal(a, c, 0, 500);
    cr_expect_eq(s.here + s.at_b, 500);
}

/* --- queue_affinity --------------------------------------------------------------------------- */

static void with_affinity(enum queue_affinity affinity)
{
    fixture_open(2);
    cluster_options(&fixture.options);
    fixture.options.queue_affinity = affinity;
    fixture.options.zone = (char *)(uintptr_t)"here";
    cluster_begin();
}

static void by_node(void)
{
    with_affinity(AFFINITY_NODE);
}

static void by_zone(void)
{
    with_affinity(AFFINITY_ZONE);
}

static struct fake_route *connect_from_zone(const char *name, const char *zone)
{
    struct fake_route *n = fake_route_connects(name);

    n->more = text_of(",\"zone\":\"%s\"", zone);
    fake_route_introduces_itself(n);
    fake_route_say(n, "RS+ $G foo q 5\r\n");
    fake_route_heard(n);
    return n;
}

Test(forward_by_node, local_members_come_before_those_in_the_zone, .init = by_node,
     .fini = fixture_close)
{
    struct fake_route *far = connect_from_zone("f", "there");
    struct client *a;
    struct shares s;

    b = connect_from_zone("b", "here");
    fake_route_heard(far);
    s = deal(NULL, far, 0, 100);
    cr_expect_eq(s.at_b, 100, "the near one receives all");
    a = subscriber(1, "SUB foo q 1\r\n");
    fake_route_heard(far);
    s = deal(a, far, 0, 100);
    cr_expect_eq(s.here, 100);
    leave(a);
    fake_route_leaves(b);
    b = far;
    fake_route_heard(far);
    s = deal(NULL, far, 1, 100);
    cr_expect_eq(s.at_b, 100, "the far one, if there is no other");
}

Test(forward_by_zone, all_members_in_the_zone_are_preferred_alike, .init = by_zone,
     .fini = fixture_close)
{
    struct fake_route *far = connect_from_zone("f", "there");
    struct client *a;
    struct shares s;

    b = connect_from_zone("b", "here");
    a = subscriber(0, "SUB foo q 1\r\n");
    fake_route_heard(far);
    s = deal(a, far, 0, 600);
    cr_expect_eq(s.at_c, 0);
    cr_expect_eq(s.here + s.at_b, 600);
    cr_expect(s.here > 60 && s.here < 140, "%u, a sixth", s.here);
}

Test(forward_by_zone, plain_subscriptions_are_not_affected, .init = by_zone, .fini = fixture_close)
{
    struct fake_route *far = connect_from_zone("f", "there");

    b = far;
    fake_route_say(far, "RS+ $G foo\r\n");
    subscriber(0, "SUB foo q 1\r\nSUB foo 2\r\n");
    fake_route_heard(far);
    say(join(0), "PUB foo 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(far), "RMSG $G foo 2\r\nhi\r\n");
}

/* --- several shards --------------------------------------------------------------------------- */

Test(forward_over_shards, messages_from_any_shard_reach_the_node)
{
    struct fake_route *c = another("c");

    fake_route_say(b, "RS+ $G foo\r\n");
    fake_route_say(c, "RS+ $G foo\r\nRS+ $G foo q 1\r\n");
    for (unsigned i = 0; i < 3; i++) {
        say(join(i), "PUB foo 2\r\nhi\r\nHPUB foo in 12 14\r\nNATS/1.0\r\n\r\nho\r\n");
        cr_expect_str_eq(fake_route_heard(b), "RMSG $G foo 2\r\nhi\r\n"
                                              "HMSG $G foo in 12 14\r\nNATS/1.0\r\n\r\nho\r\n");
        cr_expect_str_eq(fake_route_heard(c), "RMSG $G foo | q 2\r\nhi\r\n"
                                              "HMSG $G foo + in q 12 14\r\nNATS/1.0\r\n\r\nho\r\n");
    }
}

Test(forward_over_shards, batch_for_several_nodes_is_one_record)
{
    struct fake_route *c = another("c");
    const char *run = "";
    uint32_t before;

    fake_route_say(b, "RS+ $G foo\r\n");
    fake_route_say(c, "RS+ $G foo\r\n");
    for (int i = 0; i < 100; i++)
        run = text_of("%sPUB foo 3\r\n%03d\r\n", run, i);
    before = fixture.records;
    say(join(1), run);
    cr_expect_eq(fixture.records, before + 1);
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG"), 100);
    cr_expect_eq(count_of(fake_route_heard(c), "RMSG"), 100);
}

Test(forward_over_shards, large_payloads_arrive_in_order)
{
    const char *payload = large('x', 300000);

    fake_route_say(b, "RS+ $G foo\r\n");
    sayf(join(2), "PUB foo 2\r\nhi\r\nPUB foo 300000\r\n%s\r\nPUB foo 2\r\nho\r\n", payload);
    cr_expect(
        is_text(fake_route_heard(b), text_of("RMSG $G foo 2\r\nhi\r\nRMSG $G foo 300000\r\n%s\r\n"
                                             "RMSG $G foo 2\r\nho\r\n",
                                             payload)));
}

Test(forward_over_shards, node_may_leave_while_messages_are_on_their_way)
{
    struct fake_route *c = another("c");
    struct client *a = join(1);

    fake_route_say(b, "RS+ $G foo\r\n");
    fake_route_say(c, "RS+ $G foo\r\n");
    fixture.is_still = true;
    say(a, "PUB foo 2\r\nhi\r\n");
    peer_close(&b->route->peer, STATUS_PEER_CLOSED);
    fixture_part(&b->route->peer);
    fixture.is_still = false;
    fixture_carry();
    cr_expect_eq(count_of(fake_route_heard(c), "RMSG $G foo 2\r\nhi\r\n"), 1);
}

Test(forward_over_shards, full_ring_delays_messages_but_loses_none)
{
    struct client *a = join(1);
    const char *expected = "";

    fake_route_say(b, "RS+ $G foo\r\nRS+ $G foo q 1\r\n");
    fixture.rings[1][0].is_full = true;
    for (int i = 0; i < 20; i++) {
        sayf(a, "PUB foo 2\r\n%02d\r\n", i);
        expected = text_of("%sRMSG $G foo | q 2\r\n%02d\r\n", expected, i);
    }
    cr_expect_str_eq(fake_route_heard(b), "");
    fixture.rings[1][0].is_full = false;
    fixture_carry();
    cr_expect(is_text(fake_route_heard(b), expected));
}

/* --- line length ------------------------------------------------------------------------------ */

/* The longest subject that a client may use leaves room for few group names. */
Test(forward_over_shards, lines_with_group_names_respect_the_limit_of_nats_server)
{
    const char *subject = large('s', 60000);

    fixture.options.max_control_line = CONTROL_LINE_BYTES_MAX;
    for (unsigned i = 0; i < 3; i++)
        turn_set_options(fixture.shards[i], &fixture.options);
    for (int i = 0; i < 100; i++)
        fake_route_sayf(b, "RS+ $G * %d%s 1\r\n", i, large('q', 400));
    for (unsigned shard = 0; shard < 2; shard++) {
        size_t len;

        fake_route_heard(b);
        sayf(join(shard), "PUB %s %s 2\r\nhi\r\n", subject, large('r', 2000));
        len = strcspn(fake_route_heard(b), "\r");
        cr_expect(len > 62000 && len < 65536, "%zu bytes from shard %u", len, shard);
    }
}

Test(forward_over_shards, messages_are_counted_if_no_group_name_fits)
{
    const char *subject = large('s', 60000);

    fixture.options.max_control_line = CONTROL_LINE_BYTES_MAX;
    for (unsigned i = 0; i < 3; i++)
        turn_set_options(fixture.shards[i], &fixture.options);
    fake_route_sayf(b, "RS+ $G * %s 1\r\nRS+ $G * q 1\r\n", large('q', 6000));
    for (unsigned shard = 0; shard < 2; shard++) {
        fake_route_heard(b);
        sayf(join(shard), "PUB %s 2\r\nhi\r\n", subject);
        cr_expect_eq(count_of(fake_route_heard(b), " | q 2\r\nhi\r\n"), 1);
        cr_expect_eq(b->route->link.dropped, shard + 1);
    }
}

/* Recent nats-servers close a route after a longer line. */
Test(forward_over_shards, too_long_lines_are_not_sent)
{
    const char *word = large('s', 65530);
    struct client *a = join(1);
    struct client *home = join(0);

    fixture.options.max_control_line = CONTROL_LINE_BYTES_MAX;
    for (unsigned i = 0; i < 3; i++)
        turn_set_options(fixture.shards[i], &fixture.options);
    fake_route_say(b, "RS+ $G >\r\n");
    fake_route_heard(b);
    sayf(a, "PUB foo 1\r\n1\r\nPUB foo %.65500s 1\r\n2\r\nPUB foo r 1\r\n3\r\nPUB %s 1\r\n4\r\n",
         word, word);
    cr_expect_str_eq(fake_route_heard(b), "RMSG $G foo 1\r\n1\r\nRMSG $G foo r 1\r\n3\r\n");
    cr_expect_eq(b->route->link.dropped, 2);
    sayf(home, "SUB %s 1\r\nSUB bar 2\r\n", word);
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G bar\r\n");
    sayf(home, "UNSUB 1\r\nUNSUB 2\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS- $G bar\r\n");
}

/* --- queue groups that another node names ------------------------------------------------------ */

Test(forward, named_queue_groups_receive_a_message_in_any_order)
{
    struct client *c = join(0);

    say(c, "SUB foo aa 1\r\nSUB foo b 2\r\nSUB foo c 3\r\nSUB foo dd 4\r\nSUB foo e 5\r\n");
    fake_route_say(b, "RMSG $G foo | dd aa e absent c 2\r\nhi\r\n");
    cr_expect_str_eq(heard(c), "MSG foo 3 2\r\nhi\r\nMSG foo 5 2\r\nhi\r\n"
                               "MSG foo 1 2\r\nhi\r\nMSG foo 4 2\r\nhi\r\n");
}
