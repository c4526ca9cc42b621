/* The PONG behind a SUB waits until the other nodes know the subscription. */
#include "node/broker/session/delayed_pongs.h"

#include "node/broker/session/turn.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

#define PING "PING\r\n"
#define PONG "PONG\r\n"

static struct fake_route *b;
static struct fake_route *c;
static struct client *ali;

static struct client *join_and_flush(unsigned shard, const char *user)
{
    struct client *client = join_as(shard, user);

    say(client, PING);
    heard(client);
    return client;
}

static void answer_all(struct fake_route *n)
{
    while (n->route->peer.pongs_due > 0)
        fake_route_say(n, PONG);
    fake_route_heard(n);
}

static void open_with(const char *config)
{
    cluster_open(2);
    configure(config);
    b = natter_dials_in("b");
    c = fake_route_dials_in("c");
    answer_all(b);
    answer_all(c);
}

static void beside_b_and_c(void)
{
    open_with(
        "accounts { A { exports: [ {stream: news} ], users: ["
        "  {user: ali, password: x}, {user: off, password: x, confirm_subscriptions: false} ] }\n"
        "B { confirm_subscriptions: false, imports: [ {stream: {account: A, subject: news}} ], "
        "users: ["
        "  {user: bea, password: x, confirm_subscriptions: true}, {user: ben, password: x} ] } }");
    ali = join_and_flush(1, "ali");
}

static void both_answer(void)
{
    fake_route_say(b, PONG);
    fake_route_say(c, PONG);
}

static void fill_route_to_b(void)
{
    fake_route_say(b, "RS+ A full\r\n");
    say_large(ali, "full", 'x', LINK_READY_BYTES);
}

TestSuite(delayed_pongs, .init = beside_b_and_c, .fini = fixture_close);
TestSuite(delayed_pongs_of_all, .fini = fixture_close);

Test(delayed_pongs, pong_waits_for_each_other_node)
{
    for (unsigned shard = 0; shard < 2; shard++) {
        struct client *a = join_and_flush(shard, "ali");

        sayf(a, "SUB foo.%u 1\r\n" PING, shard);
        cr_expect_str_eq(fake_route_heard(b),
                         shard == 0 ? "RS+ A foo.0\r\n" PING : "RS+ A foo.1\r\n" PING);
        fake_route_say(b, PONG);
        cr_expect_str_eq(heard(a), "");
        fake_route_say(c, PONG);
        cr_expect_str_eq(heard(a), PONG);
        say(a, PING);
        cr_expect_str_eq(heard(a), PONG);
    }
}

Test(delayed_pongs, clients_that_turn_the_option_off_cause_no_ping)
{
    for (int i = 0; i < 2; i++) {
        struct client *other = join_and_flush(0, i == 0 ? "off" : "ben");

        say(other, "SUB foo 1\r\n" PING);
        cr_expect_str_eq(heard(other), PONG);
    }
    cr_expect_eq(count_of(fake_route_heard(b), PING), 0);
}

Test(delayed_pongs_of_all, authorization_turns_the_option_off_for_the_global_account)
{
    open_with("authorization { confirm_subscriptions: false }");
    ali = join(0);
    say(ali, "SUB foo 1\r\n" PING);
    cr_expect_eq(count_of(heard(ali), PONG), 1);
}

Test(delayed_pongs_of_all, pong_waits_by_default)
{
    open_with("");
    ali = join(0);
    say(ali, "SUB foo 1\r\n" PING);
    cr_expect_str_eq(heard(ali), "");
    both_answer();
    cr_expect_eq(count_of(heard(ali), PONG), 1);
}

Test(delayed_pongs, interest_that_the_other_nodes_have_confirmed_causes_no_ping)
{
    struct client *next = join_and_flush(0, "ali");
    struct client *last = join_and_flush(1, "ali");

    say(ali, "SUB foo 1\r\n" PING);
    say(next, "SUB foo 1\r\n" PING);
    cr_expect_str_eq(heard(next), "");
    both_answer();
    cr_expect_str_eq(heard(next), PONG);
    say(last, "SUB foo 1\r\n" PING);
    cr_expect_str_eq(heard(last), PONG);
    cr_expect_str_eq(fake_route_heard(b), "RS+ A foo\r\n" PING);
}

Test(delayed_pongs, flush_without_a_new_subscription_does_not_wait_for_that_of_another_client)
{
    struct client *other = join_and_flush(0, "ali");

    say(ali, "SUB foo 1\r\n" PING);
    say(other, "PUB bar 0\r\n\r\nSUB $SYS.READ.PROBE 1\r\n" PING);
    cr_expect_eq(count_of(heard(other), PONG), 1);
}

static void make_verbose(struct client *client)
{
    say(client, "CONNECT {\"verbose\":true,\"user\":\"ali\",\"pass\":\"x\"}\r\n");
    cr_assert_str_eq(heard(client), "+OK\r\n");
}

Test(delayed_pongs, ok_for_a_subscription_waits_with_all_that_follows_it)
{
    make_verbose(ali);
    say(ali, "PUB bar 0\r\n\r\nSUB foo 1\r\n" PING "SUB $SYS.READ.ALL.baz 2\r\n");
    cr_expect_str_eq(heard(ali), "+OK\r\n");
    both_answer();
    cr_expect_eq(count_of(heard(ali), "+OK\r\n" PONG), 1);
    say(ali, "SUB $SYS.READ.ALL.qux 3\r\n");
    cr_expect_str_eq(heard(ali), "");
    both_answer();
    cr_expect_eq(count_of(heard(ali), "+OK"), 1);
}

Test(delayed_pongs, client_that_becomes_verbose_while_a_pong_waits_gets_each_pong)
{
    say(ali, "SUB foo 1\r\n" PING);
    make_verbose(ali);
    say(ali, "SUB bar 2\r\n" PING);
    both_answer();
    cr_expect_eq(count_of(heard(ali), PONG), 1);
    both_answer();
    cr_expect_eq(count_of(heard(ali), PONG), 1);
}

Test(delayed_pongs, subscriptions_of_a_turn_share_one_ping)
{
    struct client *clients[3];

    for (int i = 0; i < 3; i++)
        clients[i] = join_and_flush(0, "ali");
    for (int i = 0; i < 3; i++)
        turn_input(&clients[i]->peer, bytes_of_str("SUB a 1\r\n" PING "SUB b 2\r\n" PING), NULL,
                   fixture.now_ns);
    turn_end(fixture.shards[0]);
    both_answer();
    cr_expect_str_eq(fake_route_heard(b), "RS+ A a\r\nRS+ A b\r\n" PING);
    for (int i = 0; i < 3; i++)
        cr_expect_str_eq(heard(clients[i]), PONG PONG);
}

Test(delayed_pongs, later_subscription_waits_for_a_later_ping)
{
    say(ali, "SUB foo 1\r\n" PING PING);
    say(ali, "SUB bar 2\r\n" PING);
    say(ali, PING);
    both_answer();
    cr_expect_str_eq(heard(ali), PONG PONG);
    cr_expect_str_eq(fake_route_heard(b), "RS+ A foo\r\n" PING "RS+ A bar\r\n" PING);
    both_answer();
    cr_expect_str_eq(heard(ali), PONG PONG);
}

Test(delayed_pongs, answer_to_an_earlier_ping_confirms_nothing)
{
    link_ping(&b->route->link);
    say(ali, "SUB foo 1\r\n" PING);
    both_answer();
    cr_expect_str_eq(heard(ali), "");
    fake_route_say(b, PONG);
    cr_expect_str_eq(heard(ali), PONG);
}

Test(delayed_pongs, client_sends_and_receives_meanwhile)
{
    say(ali, "SUB foo 1\r\n" PING);
    say(ali, "PUB foo 2\r\nhi\r\n");
    cr_expect_str_eq(heard(ali), "MSG foo 1 2\r\nhi\r\n");
}

Test(delayed_pongs, silent_node_costs_one_second_once)
{
    say(ali, "SUB foo 1\r\n" PING);
    fake_route_say(b, PONG);
    pass(0.99);
    cr_expect_str_eq(heard(ali), "");
    pass(0.02);
    cr_expect_str_eq(heard(ali), PONG);
    say(ali, "SUB bar 2\r\n" PING);
    cr_expect_str_eq(heard(ali), "");
    fake_route_say(b, PONG);
    cr_expect_str_eq(heard(ali), PONG);

    answer_all(c);
    say(ali, "SUB baz 3\r\n" PING);
    fake_route_say(b, PONG);
    cr_expect_str_eq(heard(ali), "");
}

Test(delayed_pongs, closed_routes_and_clients_are_not_awaited)
{
    struct client *gone = join_and_flush(1, "ali");

    say(ali, "SUB foo 1\r\n" PING);
    say(gone, "SUB foo 1\r\n" PING);
    leave(gone);
    fake_route_say(b, PONG);
    fake_route_leaves(c);
    cr_expect_eq(count_of(heard(ali), PONG), 1);
}

Test(delayed_pongs, pong_follows_a_client_to_another_shard)
{
    say(ali, "SUB foo 1\r\n" PING);
    cr_assert(peer_move(&ali->peer, fixture.shards[0]));
    cr_expect_str_eq(heard(ali), "");
    both_answer();
    cr_expect_str_eq(heard(ali), PONG);
}

Test(delayed_pongs, ping_follows_interest_that_waits_for_a_slow_route)
{
    for (size_t lines_max = 0; lines_max <= 1000; lines_max += 1000) {
        struct client *bea = join_and_flush(0, "bea");
        struct client *first = join_and_flush(0, "ben");
        const char *text;

        test_cluster.interest_lines_max = lines_max;
        fill_route_to_b();
        say(first, "SUB news 1\r\n"); /* so the next one changes no interest */
        say(bea, "SUB news 1\r\n" PING);
        text = fake_route_heard(b);
        cr_expect_not_null(strstr(text, "RS+ A news\r\n"));
        cr_expect_lt(strstr(text, "RS+ A news\r\n"), strstr(text, PING));
        both_answer();
        cr_expect_str_eq(heard(bea), PONG);
        leave(bea);
        leave(first);
        fake_route_heard(b);
    }
}

Test(delayed_pongs, much_waiting_interest_delays_only_its_account_and_importers)
{
    struct client *bea = join_and_flush(0, "bea");
    struct client *importer = join_and_flush(0, "bea");
    const char *text;

    fill_route_to_b();
    for (int i = 0; i < 200; i++)
        sayf(ali, "SUB %s.%d %d\r\n", large('y', 1000), i, i);
    say(bea, "SUB foo 1\r\n" PING);
    say(importer, "SUB news 1\r\n" PING);
    say(ali, PING);
    both_answer();
    cr_expect_str_eq(heard(bea), PONG);
    both_answer();
    cr_expect_str_eq(heard(ali), "");
    cr_expect_str_eq(heard(importer), "");
    text = fake_route_heard(b);
    cr_expect_lt(strstr(text, "RS+ B foo\r\n"), strstr(text, PING));
    cr_expect_not_null(strstr(text, "RS+ A news\r\n"));
    both_answer();
    cr_expect_str_eq(heard(ali), "");
    both_answer();
    cr_expect_str_eq(heard(ali), PONG);
    cr_expect_str_eq(heard(importer), PONG);
}

Test(delayed_pongs, client_with_very_many_pings_is_read_slowly)
{
    say(ali, "SUB foo 1\r\n");
    for (int i = 0; i <= DELAYED_PONGS_MAX; i++) {
        cr_assert_not(peer_is_waiting(&ali->peer));
        say(ali, PING);
    }
    cr_expect(peer_is_waiting(&ali->peer));
    cr_expect_eq(count_of(fake_route_heard(b), PING), 1);
    both_answer();
    cr_expect_eq(count_of(heard(ali), PONG), DELAYED_PONGS_MAX + 1);
}

Test(delayed_pongs, reader_is_live_only_when_the_other_nodes_have_answered)
{
    say(ali, "SUB $SYS.CATCH_UP 0\r\nSUB foo 1\r\n" PING);
    cr_expect_str_eq(heard(ali), "");
    both_answer();
    cr_expect_not_null(strstr(heard(ali), "live\r\n" PONG));
}
