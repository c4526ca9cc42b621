#include "node/broker/client/silent_member.h"

#include "lib/base/clock.h"
#include "node/broker/client/closed_clients.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

#define JOB "PUB jobs 0\r\n\r\n"
#define JOBS 40

static void open_node(void)
{
    cluster_open(2);
    fixture.options.queue_member_timeout_ns = 500 * (int64_t)CLOCK_NS_PER_MS;
    fixture.options.cluster_ping_interval_ns = 3600 * (int64_t)CLOCK_NS_PER_SEC;
}

TestSuite(silent_member, .init = open_node, .fini = fixture_close);

/* Lets <c> answer its first regular PING, and join the group. */
static struct client *enlist(struct client *c)
{
    say(c, "PING\r\n");
    pass(2.5);
    say(c, "PONG\r\nSUB jobs w 1\r\n");
    c->peer.rtt_ns = 0;
    heard(c);
    return c;
}

static void publish(struct client *from)
{
    for (int i = 0; i < JOBS; i++)
        say(from, JOB);
}

static unsigned jobs_of(struct client *c)
{
    return count_of(heard(c), "MSG jobs");
}

/* Sends jobs to all members. Only <answering> answers its PING; it may be NULL. */
static void let_others_hang(struct client *from, struct client *answering)
{
    publish(from);
    pass(0.3);
    if (answering != NULL) {
        cr_assert_eq(count_of(heard(answering), "PING\r\n"), 1);
        say(answering, "PONG\r\n");
    }
    pass(0.3);
}

static void check_share(unsigned hung_shard, unsigned healthy_shard)
{
    struct client *hung = enlist(join(hung_shard));
    struct client *healthy = enlist(join(healthy_shard));
    struct client *from = join(0);
    struct client_facts facts;

    fixture_keep_log();
    let_others_hang(from, healthy);
    cr_expect_eq(count_of(heard(hung), "PING\r\n"), 1);
    cr_expect_eq(count_of(fixture_log(), "queue_member.silent"), 1);
    client_get_facts(hung, &facts);
    cr_expect(facts.is_silent);
    publish(from);
    cr_expect_eq(jobs_of(healthy), JOBS);
    say(hung, "PONG\r\n");
    publish(from);
    cr_expect_gt(jobs_of(hung), 0);
}

Test(silent_member, is_avoided_until_it_answers)
{
    check_share(0, 0);
}

Test(silent_member, is_avoided_on_another_shard)
{
    check_share(1, 0);
}

Test(silent_member, is_avoided_for_a_member_on_another_shard)
{
    check_share(0, 1);
}

Test(silent_member, member_has_its_full_time_after_a_late_ping)
{
    struct client *c = enlist(join(0));

    fixture.writes_late = true;
    publish(join(0));
    pass(5);
    cr_assert_eq(count_of(heard(c), "PING\r\n"), 1);
    pass(0.37);
    cr_assert_not(c->is_silent);
    pass(0.01);
    cr_expect(c->is_silent);
}

static bool has_input(const struct peer *)
{
    return true;
}

Test(silent_member, member_whose_pong_is_unread_behind_new_jobs_is_not_silent)
{
    struct client *c = enlist(join(0));
    struct client *from = join(0);

    publish(from);
    pass(0.3);
    fixture.shards[0]->has_unread_input = has_input;
    publish(from);
    pass(1);
    cr_expect_not(c->is_silent);
}

Test(silent_member, keeps_its_share_if_all_are_silent)
{
    struct fake_route *b = natter_dials_in("b");
    struct client *one = enlist(join(0));
    struct client *two = enlist(join(1));
    struct client *from = join(0);
    unsigned counts[3];

    let_others_hang(from, NULL);
    cr_assert(one->is_silent && two->is_silent);
    fake_route_say(b, "RS+ $G jobs w 0\r\n");
    heard(one);
    heard(two);
    publish(from);
    counts[0] = jobs_of(one);
    counts[1] = jobs_of(two);
    counts[2] = count_of(fake_route_heard(b), "RMSG $G jobs");
    cr_expect(counts[0] > 0 && counts[1] > 0 && counts[2] > 0);
    cr_expect_eq(counts[0] + counts[1] + counts[2], JOBS);
}

Test(silent_member, gets_the_messages_that_no_other_member_can_receive)
{
    struct client *hung = enlist(join(0));
    struct client *from = join_saying(0, "{\"verbose\":false,\"echo\":false}");
    struct fake_route *b = natter_dials_in("b");

    let_others_hang(from, NULL);
    heard(hung);
    say(from, "SUB jobs w 1\r\n");
    publish(from);
    cr_expect_eq(jobs_of(hung), JOBS);
    say(from, "UNSUB 1\r\n");
    fake_route_say(b, "RS+ $G jobs w 1\r\nRMSG $G jobs | w 0\r\n\r\n");
    cr_expect_eq(jobs_of(hung), 1);
}

Test(silent_member, comes_after_distant_members)
{
    struct client *hung = enlist(join(0));
    struct fake_route *b = natter_dials_in("b");
    struct client *from = join(0);

    fixture.options.queue_affinity = AFFINITY_NODE;
    fake_route_say(b, "RS+ $G jobs w 1\r\n");
    let_others_hang(from, NULL);
    cr_expect_eq(jobs_of(hung), JOBS);
    publish(from);
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG $G jobs"), JOBS);
}

Test(silent_member, natter_nodes_are_told_zero_if_all_are_silent)
{
    struct fake_route *natter = natter_dials_in("b");
    struct fake_route *stock = fake_route_dials_in("c");
    struct client *one = enlist(join(0));
    struct client *two = enlist(join(1));
    struct client *from = join(0);
    struct leaf *leaf;

    fake_leafs_begin();
    leaf = fake_leaf_joins("west");
    fake_route_heard(natter);
    fake_route_heard(stock);
    let_others_hang(from, two);
    cr_expect_str_eq(fake_route_heard(natter), "");
    leave(two);
    cr_expect_str_eq(fake_route_heard(natter), "RS+ $G jobs w 0\r\n");
    cr_expect_str_eq(fake_route_heard(stock), "RS+ $G jobs w 1\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "LS+ jobs w 1\r\n");
    leave(one);
    cr_expect_str_eq(fake_route_heard(natter), "RS- $G jobs w\r\n");
    cr_expect_str_eq(fake_route_heard(stock), "RS- $G jobs w\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "LS- jobs w\r\n");
}

Test(silent_member, slow_routes_learn_the_same_weights)
{
    struct fake_route *natter = natter_dials_in("b");
    struct fake_route *stock = fake_route_dials_in("c");
    struct client *from = join(0);

    enlist(join(0));
    fake_route_say(natter, "RS+ $G foo\r\n");
    fake_route_say(stock, "RS+ $G foo\r\n");
    test_cluster.interest_lines_max = 0;
    say_large(from, "foo", 'x', LINK_READY_BYTES);
    let_others_hang(from, NULL);
    cr_expect_eq(count_of(fake_route_heard(natter), "RS+ $G jobs w 0\r\n"), 1);
    cr_expect_eq(count_of(fake_route_heard(stock), "RS+ $G jobs w 0\r\n"), 0);
}

Test(silent_member, none_is_avoided_if_most_are_silent)
{
    struct fake_route *b = natter_dials_in("b");
    struct client *awake = enlist(join(0));

    enlist(join(0));
    enlist(join(1));
    let_others_hang(join(0), awake);
    publish(join(0));
    cr_expect_lt(jobs_of(awake), JOBS * 2 / 3);

    fake_route_say(b, "RS+ $G jobs w 3\r\n"); /* it does not say how many of these are silent */
    for (int i = 0; i < JOBS; i++)
        fake_route_say(b, "RMSG $G jobs | w 0\r\n\r\n");
    cr_expect_lt(jobs_of(awake), JOBS * 2 / 3);
}

Test(silent_member, none_is_avoided_if_most_are_silent_at_another_node)
{
    struct fake_route *b = natter_dials_in("b");
    struct client *awake = enlist(join(0));

    fake_route_say(b, "RS+ $G jobs w 7\r\nRS+ $G jobs w 0\r\n");
    publish(join(0));
    cr_expect_lt(jobs_of(awake), JOBS / 3);
}

Test(silent_member, does_not_count_after_it_has_left)
{
    struct fake_route *b = natter_dials_in("b");
    struct client *hung = enlist(join(0));
    struct client *healthy = enlist(join(0));

    let_others_hang(join(0), healthy);
    fake_route_heard(b);
    leave(hung);
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G jobs w 1\r\n");
}

Test(silent_member, natter_node_with_the_weight_zero_is_avoided)
{
    struct fake_route *b = natter_dials_in("b");
    struct fake_route *c = fake_route_dials_in("c");

    fake_route_say(b, "RS+ $G jobs w 0\r\n");
    fake_route_say(c, "RS+ $G jobs w 0\r\n");
    publish(join(0));
    cr_expect_eq(count_of(fake_route_heard(c), "RMSG $G jobs"), JOBS);
}

Test(silent_member, is_avoided_through_a_stream_import)
{
    struct client *hung;
    struct client *healthy;
    struct client *from;

    configure("accounts { A { users: [ {user: ali, password: x} ], exports: [ {stream: jobs} ] }\n"
              "B { users: [ {user: bea, password: x} ]\n"
              "    imports: [ {stream: {account: A, subject: jobs}} ] } }");
    hung = enlist(join_as(0, "bea"));
    healthy = enlist(join_as(0, "bea"));
    from = join_as(0, "ali");
    let_others_hang(from, healthy);
    publish(from);
    cr_expect(hung->is_silent);
    cr_expect_eq(jobs_of(healthy), JOBS);
}

/* Publishes ten jobs a second for ten seconds. Returns the number of PINGs for <c>, which answers them. */
static unsigned count_pings(struct client *c, const char *response)
{
    struct client *from = join(0);
    unsigned pings = 0;

    for (int i = 0; i < 100; i++) {
        say(from, JOB);
        pass(0.1);
        if (count_of(heard(c), "PING\r\n") > 0) {
            say(c, "PONG\r\n");
            pings++;
        }
        if (response != NULL)
            say(c, response);
        cr_assert(!c->is_silent);
    }
    return pings;
}

Test(silent_member, member_that_only_receives_gets_few_pings_and_one_that_responds_gets_none)
{
    struct client *c = enlist(join(0));

    fixture.options.queue_member_timeout_ns = 10 * (int64_t)CLOCK_NS_PER_SEC;
    cr_expect_eq(count_pings(c, "PUB done 0\r\n\r\n"), 0);
    cr_expect_eq(count_pings(c, NULL), 4);
}

Test(silent_member, timeout_of_zero_turns_it_off)
{
    fixture.options.queue_member_timeout_ns = 0;
    cr_expect_eq(count_pings(enlist(join(0)), NULL), 0);
}

Test(silent_member, http_client_gets_no_pings)
{
    struct client *c;

    fixture.port_kind = PORT_HTTP;
    c = join_saying(0, NULL);
    fixture.port_kind = PORT_NATS;
    say(c, "GET /subscribe?subject=jobs&queue=q HTTP/1.0\r\n\r\n");
    cr_expect_eq(count_pings(c, NULL), 0);
    cr_expect_gt(c->peer.out_msgs, 0);
}

Test(silent_member, member_that_reads_a_backlog_is_not_silent)
{
    struct client *c = enlist(join(0));

    say_large(join(0), "jobs", 'x', 100000);
    for (int i = 0; i < 30; i++) {
        take(c, 100);
        pass(0.1);
        cr_assert(!c->is_silent);
    }
    pass(1);
    cr_expect(c->is_silent);
    cr_expect_eq(count_of(heard(c), "PING\r\n"), 1);
}

Test(silent_member, its_ping_counts_neither_for_ping_max_nor_for_the_round_trip_time)
{
    struct client *c = enlist(join(0));

    fixture.options.ping_max = 1;
    let_others_hang(join(0), NULL);
    pass(130);
    cr_assert(!peer_is_closing(&c->peer));
    cr_expect_eq(count_of(heard(c), "PING\r\n"), 2);
    say(c, "PONG\r\n");
    cr_expect_eq(c->peer.rtt_ns, 0);
    say(c, "PONG\r\n");
    cr_expect_gt(c->peer.rtt_ns, 0);
}

Test(silent_member, client_with_very_many_subscriptions_never_is_silent)
{
    struct client *c = enlist(join(0));

    for (int i = 0; i < SILENT_MEMBER_SUBSCRIPTIONS_MAX; i++)
        sayf(c, "SUB s%d w s%d\r\n", i, i);
    let_others_hang(join(0), NULL);
    cr_expect(!c->is_silent);
}

Test(silent_member, new_rule_for_keys_restores_the_weight)
{
    struct fake_route *b = natter_dials_in("b");
    struct client *hung = enlist(join(0));
    struct client *publisher = join(0);

    let_others_hang(publisher, NULL);
    cr_assert(hung->is_silent);
    heard(hung);
    fake_route_heard(b);
    configure("queue_groups: { subject: jobs, group: w, key_token: 1 }");
    cr_expect_eq(count_of(fake_route_heard(b), "RS+ $G jobs w 1\r\n"), 1);
    publish(publisher);
    cr_expect_eq(jobs_of(hung), JOBS);
    cr_expect(hung->is_silent);
    say(hung, "PONG\r\n");
    cr_expect_str_eq(fake_route_heard(b), "");
}

#define SINGLE_ACTIVE "queue_groups: { subject: jobs, group: w, single_active: true }"

Test(silent_member, single_active_leaves_it_after_ten_seconds_until_it_answers)
{
    struct fake_route *b = natter_dials_in("b");
    struct client *active, *standby, *from;

    fixture.options.queue_member_timeout_ns = 10 * (int64_t)CLOCK_NS_PER_SEC;
    configure(SINGLE_ACTIVE);
    active = enlist(join(0));
    standby = enlist(join(1));
    from = join(0);
    publish(from);
    pass(9.5);
    publish(from);
    pass(1);
    cr_expect_eq(jobs_of(active), 2 * JOBS);
    publish(from);
    cr_expect_eq(jobs_of(standby), JOBS);
    fake_route_heard(b);
    pass(20);
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G jobs w 0\r\n");
    configure(SINGLE_ACTIVE);
    cr_expect_eq(count_of(fake_route_heard(b), "$G jobs"), 0);
    say(active, "PONG\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G jobs w 2\r\n");
    publish(from);
    cr_expect_eq(jobs_of(active), JOBS);
}

Test(silent_member, single_active_leaves_a_node_whose_members_all_hang)
{
    struct fake_route *b = natter_dials_in("b");
    struct client *here, *from;

    configure(SINGLE_ACTIVE);
    here = enlist(join(1));
    from = join(0);
    fake_route_say(b, "RS+ $G jobs w 0\r\n");
    publish(from);
    cr_expect_eq(jobs_of(here), JOBS);
    pass(11);
    fake_route_say(b, "RS+ $G jobs w 1\r\n");
    publish(from);
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG $G jobs"), JOBS);
}

static void expect_no_move(const char *rule)
{
    struct fake_route *b = natter_dials_in("b");
    struct client *one;
    unsigned before;

    configure(rule);
    one = enlist(join(0));
    enlist(join(0));
    publish(join(0));
    before = jobs_of(one);
    fake_route_heard(b);
    pass(30);
    publish(join(0));
    cr_expect_eq(jobs_of(one), before);
    cr_expect_eq(count_of(fake_route_heard(b), "$G jobs"), 0);
}

Test(silent_member, stays_active_if_the_timeout_is_zero)
{
    fixture.options.queue_member_timeout_ns = 0;
    expect_no_move(SINGLE_ACTIVE);
}

Test(silent_member, keeps_its_keys_when_it_hangs)
{
    expect_no_move("queue_groups: { subject: jobs, group: w, key_token: 1 }");
}
