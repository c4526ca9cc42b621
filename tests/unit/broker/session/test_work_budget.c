#include "node/broker/account/work_budget.h"

#include "node/broker/client/client.h"
#include "node/broker/cluster/route.h"
#include "node/broker/session/turn.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>
#include <stdarg.h>
#include <stdio.h>

#define MEMBERS 20000 /* finding them takes about four milliseconds */

static struct client *publisher;
static struct client *subscriber;

static void begin(void)
{
    fixture_open(1);
    fixture_share();
    publisher = join(0);
    subscriber = join(0);
}

TestSuite(work_budget, .init = begin, .fini = fixture_close);

/* Many lines, sent at once: the fixture checks everything after each input. */
static char lines[64 * 40000];
static size_t lines_len;

__attribute__((format(printf, 1, 2))) static void add_line(const char *format, ...)
{
    va_list args;

    va_start(args, format);
    lines_len += (size_t)vsnprintf(lines + lines_len, sizeof lines - lines_len, format, args);
    va_end(args);
}

static void add_members(void)
{
    for (int i = 0; i < MEMBERS; i++)
        add_line("SUB > workers %d\r\n", i);
    say(subscriber, lines);
}

/* How many messages have arrived at the queue group. */
static int received(void)
{
    const char *text = heard(subscriber);
    int count = 0;

    while ((text = strstr(text, "MSG ")) != NULL) {
        text++;
        count++;
    }
    return count;
}

Test(work_budget, input_waits_after_heavy_work)
{
    add_members();
    say(publisher, "PUB a 0\r\n\r\nPUB b 0\r\n\r\nPUB c 0\r\n\r\n");
    cr_expect_eq(received(), 1);
    pass(0.003);
    cr_expect_eq(received(), 0, "the account is still throttled");
    pass(1);
    cr_expect_eq(received(), 2);
}

Test(work_budget, pause_is_logged_with_its_account)
{
    add_members();
    fixture_keep_log();
    say(publisher, "PUB a 0\r\n\r\n");
    cr_expect_not_null(strstr(fixture_log(), "account.throttled account=\"$G\" work_us="), "%s",
                       fixture_log());
    cr_expect_not_null(strstr(fixture_log(), " pause_us="));
    cr_expect_null(strstr(fixture_log(), " pause_us=0"));
}

Test(work_budget, log_counts_each_pause_of_each_account_in_few_lines)
{
    struct account *other = broker_account(&fixture.broker, bytes_of_str("OTHER"));

    fixture_keep_log();
    for (int i = 0; i < 50; i++) {
        step_charge(fixture.shards[0], &fixture.broker.global, 2 * CLOCK_NS_PER_MS);
        pass(0.1);
    }
    step_charge(fixture.shards[0], other, 2 * CLOCK_NS_PER_MS);
    cr_expect_eq(count_of(fixture_log(), "account.throttled"), 2);
    cr_expect_not_null(strstr(fixture_log(), "\"OTHER\" work_us=2000 pause_us=8000 pauses=1\n"));
    pass(30);
    cr_expect_eq(count_of(fixture_log(), "account.throttled"), 3);
    cr_expect_not_null(strstr(fixture_log(), "\"$G\" work_us=98000 pause_us=392000 pauses=49\n"));
}

Test(work_budget, whole_account_rests_and_others_do_not)
{
    struct client *colleague = join(0);
    struct client *stranger = join(0);

    add_members();
    cr_assert_eq(client_join(stranger, broker_account(&fixture.broker, bytes_of_str("OTHER"))),
                 STATUS_OK);
    say(publisher, "PUB a 0\r\n\r\n");
    say(colleague, "PING\r\n");
    say(stranger, "PING\r\n");
    cr_expect_str_eq(heard(colleague), "");
    cr_expect_str_eq(heard(stranger), "PONG\r\n");
    pass(1);
    cr_expect_str_eq(heard(colleague), "PONG\r\n");
}

Test(work_budget, known_subjects_need_no_rest)
{
    add_members();
    say(publisher, "PUB a 0\r\n\r\n");
    pass(1);
    for (int i = 0; i < 1000; i++)
        say(publisher, "PUB a 0\r\n\r\n");
    cr_expect_eq(received(), 1001);
}

Test(work_budget, new_subjects_for_many_ordinary_subscribers_are_not_heavy)
{
    for (int i = 0; i < 999; i++)
        add_line("SUB stock.* %d\r\n", i);
    say(subscriber, lines); /* too few to count as copies, so they stand for as many clients */
    for (int i = 0; i < 50; i++)
        sayf(publisher, "PUB stock.%d 0\r\n\r\n", i);
    cr_expect_eq(received(), 50 * 999);
    cr_expect_eq(publisher->account->work_budget.heavy_ns, 0);
}

Test(work_budget, many_cheap_operations_are_all_done)
{
    for (int i = 0; i < 20000; i++)
        add_line("SUB x.%d %d\r\n", i, i);
    say(subscriber, lines);
    cr_expect_eq(client_subscription_count(subscriber), 20000);
}

/* A subject that matches wildcards in too many ways counts as lost, and a publisher is not closed for it. */
Test(work_budget, subject_with_too_many_matches_reaches_patterns_without_a_star)
{
    for (int i = 0; i < 1 << 15; i++) {
        char pattern[31] = {0};

        for (int bit = 0; bit < 15; bit++)
            memcpy(pattern + 2 * bit, i >> bit & 1 ? "*." : "a.", 2);
        add_line("SUB %sz %d\r\n", pattern, i);
    }
    add_line("SUB a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.x exact\r\nSUB a.a.> tail\r\n");
    add_line("SUB a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.> group member\r\n");
    say(subscriber, lines);
    pass(1);
    say(publisher, "PUB a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.x 0\r\n\r\nPUB a.b.z 0\r\n\r\n");
    cr_expect_not(peer_is_closing(&publisher->peer));
    cr_expect_eq(received(), 3);
    cr_expect_eq(fixture.broker.losses.by_reason[LOSS_TOO_MANY_WILDCARDS], 1);
}

/* Otherwise a few subscriptions, also those of an importer, could make ordinary subjects undeliverable. */
Test(work_budget, long_patterns_do_not_count_against_a_short_subject)
{
    char rest[2 * 1200 + 1] = {0};

    for (size_t at = 0; at < sizeof rest - 1; at += 2)
        memcpy(rest + at, ".d", 2);
    for (int i = 0; i < 1 << 8; i++) {
        for (int bit = 0; bit < 8; bit++)
            add_line("%s%c", bit == 0 ? "SUB " : ".", i >> bit & 1 ? '*' : 'a');
        add_line("%s %d\r\n", rest, i);
    }
    add_line("SUB a.a.a.a.a.a.a.a short\r\n");
    say(subscriber, lines);
    pass(1);
    say(publisher, "PUB a.a.a.a.a.a.a.a 0\r\n\r\n");
    cr_expect_eq(fixture.broker.losses.by_reason[LOSS_TOO_MANY_WILDCARDS], 0);
    cr_expect_eq(received(), 1);
}

Test(work_budget, long_patterns_count_for_the_limit_of_a_match)
{
    char rest[2 * 110 + 1] = {0};

    for (size_t at = 0; at < sizeof rest - 1; at += 2)
        memcpy(rest + at, ".d", 2);
    for (int i = 0; i < 1 << 12; i++) {
        for (int bit = 0; bit < 12; bit++)
            add_line("%s%c", bit == 0 ? "SUB " : ".", i >> bit & 1 ? '*' : 'a');
        add_line("%s.z %d\r\n", rest, i);
    }
    say(subscriber, lines);
    pass(1);
    say(publisher, text_of("PUB a.a.a.a.a.a.a.a.a.a.a.a%s.x 0\r\n\r\n", rest));
    cr_expect_eq(fixture.broker.losses.by_reason[LOSS_TOO_MANY_WILDCARDS], 1);
    pass(1);
    say(publisher, text_of("PUB b.b.b.b.b.b.b.b.b.b.b.b%s.z 0\r\n\r\n", rest));
    cr_expect_eq(received(), 1);
}

/* --- very many receivers ---------------------------------------------------------------------- */

#define CROWD 256

/* Sends <lines>, with a step's time between two readings of the clock. Checks that the input stops early, and that
 * <subscriber> receives <count> messages in the end, whose payloads count up. */
static void expect_several_steps(int count)
{
    uint64_t before = subscriber->peer.out_msgs;
    size_t taken;
    const char *at;

    fixture.work_ns_a_reading = STEP_NS;
    taken = turn_input(&publisher->peer, bytes_of(lines, lines_len), NULL, fixture.now_ns);
    fixture.work_ns_a_reading = 0;
    cr_expect_lt(taken, lines_len);
    pass(1);
    say(publisher, lines + taken);
    at = heard(subscriber);
    for (int i = 0; i < count; i++) {
        at = strstr(at, text_of("\n%04d\r", i));
        cr_assert_not_null(at, "message %d", i);
    }
    cr_expect_eq(subscriber->peer.out_msgs - before, (uint64_t)count);
}

Test(work_budget, step_ends_between_batches_for_many_receivers)
{
    say(subscriber, "SUB a 1\r\nSUB b 2\r\n");
    for (int i = 0; i < CROWD; i++)
        say(join(0), "SUB a 1\r\nSUB b 2\r\n");
    say(publisher, "PUB a 0\r\n\r\nPUB b 0\r\n\r\n"); /* builds the plans */
    for (int i = 0; i < 10; i++)
        add_line("PUB %c 4\r\n%04d\r\n", "ab"[i % 2], i);
    expect_several_steps(10);
}

/* Otherwise there would be one write for each message and receiver. */
Test(work_budget, receivers_are_not_written_after_each_step_of_a_burst)
{
    struct peer *p = &subscriber->peer;
    struct bytes rest;
    unsigned steps = 0;
    unsigned writes = 0;

    say(subscriber, "SUB a 1\r\nSUB b 2\r\n");
    for (int i = 0; i < CROWD; i++)
        say(join(0), "SUB a 1\r\nSUB b 2\r\n");
    for (int i = 0; i < 20; i++)
        add_line("PUB %c 0\r\n\r\n", "ab"[i % 2]);
    fixture.work_ns_a_reading = STEP_NS;
    for (rest = bytes_of(lines, lines_len); rest.len > 0; steps++) {
        cr_assert_lt(steps, 100);
        fixture_serve();
        fixture.now_ns += CLOCK_NS_PER_SEC; /* ends a pause */
        peer_continue(&publisher->peer, WAIT_TURN);
        rest = bytes_after(rest, turn_input(&publisher->peer, rest, NULL, fixture.now_ns));
        writes += p->queue == &p->flow->peers;
    }
    fixture.work_ns_a_reading = 0;
    cr_expect_geq(steps, 5);
    cr_expect_eq(writes, 1);
    cr_expect_eq(count_of(heard(subscriber), "MSG "), 20);

    fixture_serve();
    fixture.now_ns += CLOCK_NS_PER_SEC;
    peer_continue(&publisher->peer, WAIT_TURN);
    turn_input(&publisher->peer, bytes_of_str("PUB a 0\r\n\r\n"), NULL, fixture.now_ns);
    cr_expect_eq(p->queue, &p->flow->peers, "the burst is over");
}

Test(work_budget, batch_is_shorter_if_it_is_rendered_for_many_receivers)
{
    say(subscriber, "SUB a first\r\n");
    for (int i = 0; i < CROWD; i++)
        say(join(0), text_of("SUB a %d\r\n", i));
    say(publisher, "PUB a 0\r\n\r\n");
    for (int i = 0; i < 600; i++)
        add_line("PUB a 4\r\n%04d\r\n", i);
    expect_several_steps(600);
}

/* --- names that collide ----------------------------------------------------------------------- */

/* Without a secret it is easy to find long names that have the same hash: see test_bytes.c. */
static void begin_without_secret(void)
{
    static const char zeros[BYTES_HASH_SECRET_BYTES];

    bytes_hash_set_secret(zeros);
    begin();
}

TestSuite(colliding_names, .init = begin_without_secret, .fini = fixture_close);

#define COLLIDING_NAMES 600
static const char *colliding_name(int i)
{
    static char name[841];

    memset(name, 'a', sizeof name - 1);
    for (int digit = 0; digit < 3; digit++) {
        name[4 + digit] = (char)('A' + (i >> 4 * digit & 15));
        name[772 + digit] = (char)('P' - (i >> 4 * digit & 15));
    }
    return name;
}

Test(colliding_names, subscriptions_to_them_are_charged_to_their_account)
{
    struct client *stranger = join(0);

    cr_assert_eq(client_join(stranger, broker_account(&fixture.broker, bytes_of_str("OTHER"))),
                 STATUS_OK);
    for (int i = 0; i < COLLIDING_NAMES; i++)
        add_line("SUB %s %d\r\n", colliding_name(i), i);
    say(subscriber, lines);
    cr_expect_lt(client_subscription_count(subscriber), COLLIDING_NAMES, "the client has to wait");
    cr_expect_gt(atomic_load(&subscriber->account->work_budget.heavy_ns), 0);
    say(stranger, "PING\r\n");
    cr_expect_str_eq(heard(stranger), "PONG\r\n");
    for (int i = 0; i < 100; i++)
        pass(0.1);
    cr_expect_eq(client_subscription_count(subscriber), COLLIDING_NAMES, "nothing is lost");
}

Test(colliding_names, messages_to_them_are_charged_to_their_account)
{
    uint64_t before_ns;

    for (int i = 0; i < COLLIDING_NAMES; i++)
        add_line("SUB %s %d\r\n", colliding_name(i), i);
    say(subscriber, lines);
    for (int i = 0; i < 100; i++)
        pass(0.1);
    before_ns = atomic_load(&publisher->account->work_budget.heavy_ns);
    lines_len = 0;
    add_line("PUB %s 0\r\n\r\n", colliding_name(COLLIDING_NAMES));
    say(publisher, lines);
    cr_expect_geq(atomic_load(&publisher->account->work_budget.heavy_ns) - before_ns,
                  COLLIDING_NAMES * FIXTURE_NS_PER_COLLISION);
}

/* --- messages from other nodes ---------------------------------------------------------------- */

static struct fake_route *b;

static void begin_route(void)
{
    cluster_open(1);
    fixture_share();
    b = fake_route_dials_in("b");
    subscriber = join(0);
}

TestSuite(work_budget_of_routes, .init = begin_route, .fini = fixture_close);

/* A route carries the messages of all accounts, so it does not wait for one of them. */
Test(work_budget_of_routes, heavy_messages_of_a_throttled_account_are_delivered)
{
    struct client *stranger = join(0);

    add_members();
    cr_assert_eq(client_join(stranger, broker_account(&fixture.broker, bytes_of_str("OTHER"))),
                 STATUS_OK);
    say(stranger, "SUB > 1\r\n");
    for (int i = 0; i < 10; i++)
        fake_route_sayf(b, "RMSG $G new.%d | workers 0\r\n\r\nRMSG OTHER new 0\r\n\r\n", i);
    cr_expect_gt(work_budget_throttled_ns(&fixture.broker.global.work_budget, fixture.now_ns), 0);
    cr_expect_eq(received(), 10);
    cr_expect_eq(strlen(heard(stranger)), 10 * strlen("MSG new 1 0\r\n\r\n"));
}

Test(work_budget_of_routes, others_are_served_between_the_heavy_messages_of_a_route)
{
    struct bytes two =
        bytes_of_str("RMSG $G new.1 | workers 0\r\n\r\nRMSG $G new.2 | workers 0\r\n\r\n");

    add_members();
    cr_expect_eq(turn_input(&b->route->peer, two, NULL, fixture.now_ns), two.len / 2);
    turn_tick(fixture.shards[0], fixture.now_ns);
    cr_expect_not(peer_is_waiting(&b->route->peer), "it does not wait for the account's pause");
}

/* The other node's PING waits behind its own messages, so it would take this node for dead. */
Test(work_budget_of_routes, node_pings_while_it_works_through_a_backlog)
{
    for (int i = 0; i < 5; i++) {
        fake_route_heard(b);
        for (int n = 0; n < 50; n++) {
            fake_route_say(b, "RMSG $G a 0\r\n\r\n");
            pass((double)b->route->peer.kind->ping_rules(&b->route->peer).interval_ns / 1e9 / 40);
        }
        cr_expect_not_null(strstr(fake_route_heard(b), "PING\r\n"), "interval %d", i);
    }
}

Test(work_budget_of_routes, starved_node_pings_although_each_timer_is_late)
{
    for (int i = 0; i < 5; i++) {
        fake_route_say(b, "RMSG $G a 0\r\n\r\n");
        fake_route_heard(b);
        fixture.now_ns = b->route->peer.ping_due_ns + 2 * CLOCK_NS_PER_SEC;
        turn_tick(fixture.shards[0], fixture.now_ns);
        cr_expect_not_null(strstr(fake_route_heard(b), "PING\r\n"), "interval %d", i);
    }
}

Test(work_budget_of_routes, only_natter_nodes_learn_the_size_of_a_fanout)
{
    struct fake_route *c = natter_dials_in("c");

    fake_route_heard(b);
    fake_route_heard(c);
    for (int i = 0; i < 600; i++)
        sayf(subscriber, "SUB news %d\r\n", i);
    for (int i = 0; i < 600; i++)
        sayf(subscriber, "UNSUB %d\r\n", i);
    cr_expect_str_eq(fake_route_heard(c), "RS+ $G news\r\nRS+ $G news 256\r\nRS+ $G news 512\r\n"
                                          "RS+ $G news 256\r\nRS+ $G news\r\nRS- $G news\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G news\r\nRS- $G news\r\n");
}

/* Announces <interest> at the other node. Returns how many of 500 messages go there at once; all do in the end. */
static size_t count_sent_at_once(const char *interest)
{
    size_t count;

    fake_route_say(b, interest);
    for (int i = 0; i < 500; i++)
        add_line("PUB news.%d 0\r\n\r\n", i);
    say(subscriber, lines);
    count = count_of(fake_route_heard(b), "RMSG ");
    pass(1);
    cr_expect_eq(count + count_of(fake_route_heard(b), "RMSG "), 500);
    return count;
}

Test(work_budget_of_routes, publisher_does_not_get_far_ahead_of_a_high_fanout_on_another_node)
{
    cr_expect_lt(count_sent_at_once("RS+ $G news.* 16384\r\n"), 20);
}

Test(work_budget_of_routes, publisher_does_not_get_far_ahead_of_a_huge_queue_group)
{
    cr_expect_lt(count_sent_at_once("RS+ $G news.* workers 20000\r\n"), 20);
}

Test(work_budget_of_routes, only_account_pays_neither_for_a_high_fanout_nor_for_routed_messages)
{
    atomic_store(&fixture.broker.sharing.until_ns, 0);
    cr_expect_eq(count_sent_at_once("RS+ $G news.* 16384\r\n"), 500);
    lines_len = 0;
    add_members();
    fake_route_say(b, "RMSG $G new.1 | workers 0\r\n\r\n");
    cr_expect_eq(work_budget_throttled_ns(&fixture.broker.global.work_budget, fixture.now_ns), 0);
}

Test(work_budget_of_routes, other_node_is_asked_to_throttle_the_account)
{
    struct fake_route *c = natter_dials_in("c");

    add_members();
    fake_route_heard(c);
    fake_route_say(c, "RMSG $G new.0 | workers 0\r\n\r\n");
    cr_expect_str_eq(fake_route_heard(c), "", "a single message is no reason");
    fake_route_say(c, "RMSG $G new.1 | workers 0\r\n\r\nRMSG $G new.2 | workers 0\r\n\r\n");
    cr_expect_eq(strncmp(fake_route_heard(c), "A- $G ", 6), 0);
    fake_route_say(b, "RMSG $G new.3 | workers 0\r\n\r\n");
    cr_expect_null(strstr(fake_route_heard(b), "A- "), "nats-servers do not know it");
}

Test(work_budget_of_routes, clients_wait_if_another_node_asks_for_it)
{
    struct client *stranger = join(0);

    cr_assert_eq(client_join(stranger, broker_account(&fixture.broker, bytes_of_str("OTHER"))),
                 STATUS_OK);
    fake_route_say(b, "RS+ $G foo\r\nRS+ OTHER foo\r\nA- $G 20\r\nA- UNKNOWN 20\r\nA- $SYS 20\r\n");
    say(subscriber, "PUB foo 0\r\n\r\n");
    say(stranger, "PUB foo 0\r\n\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RMSG OTHER foo 0\r\n\r\n");
    cr_expect(peer_is_waiting(&subscriber->peer));
    cr_expect_eq(work_budget_throttled_ns(&fixture.broker.global.work_budget, fixture.now_ns), 0,
                 "this node can still take its messages");
    pass(1);
    cr_expect_str_eq(fake_route_heard(b), "RMSG $G foo 0\r\n\r\n", "nothing is lost");
}

Test(work_budget_of_routes, pause_that_another_node_asks_for_is_logged)
{
    fixture_keep_log();
    fake_route_say(b, "A- $G 20\r\n");
    cr_expect_not_null(strstr(fixture_log(), "work_us=0 pause_us=20000 pauses=1"));
}

/* Subscriptions of another node are work, too. Clients are served in between, and nothing is lost. */
Test(work_budget_of_routes, flood_of_interest_is_processed_in_several_turns)
{
    const struct account *account = &fixture.broker.global;
    size_t taken;

    for (int i = 0; i < 5000; i++)
        add_line("RS+ $G flood.%d\r\n", i);
    taken = turn_input(&b->route->peer, bytes_of(lines, lines_len), NULL, fixture.now_ns);
    cr_expect_leq(table_count(link_interest(&b->route->link, account)), 250);
    cr_expect(peer_is_waiting(&b->route->peer));
    turn_tick(fixture.shards[0], fixture.now_ns);
    cr_expect_not(peer_is_waiting(&b->route->peer), "it goes on in the next turn");
    fake_route_say_bytes(b, bytes_of(lines + taken, lines_len - taken));
    cr_expect_eq(table_count(link_interest(&b->route->link, account)), 5000);
}

/* Otherwise the messages of other accounts would wait behind its changes on the route. */
Test(work_budget_of_routes, account_pays_for_the_work_of_other_nodes)
{
    for (int i = 0; i < 5000; i++)
        add_line("SUB free.%d f%d\r\n", i, i);
    say(subscriber, lines);
    cr_expect_eq(atomic_load(&fixture.broker.global.work_budget.heavy_ns), 0);
    lines_len = 0;
    for (int i = 0; i < 400; i++)
        add_line("SUB x.%d %d\r\n", i, i);
    say(subscriber, lines);
    cr_expect_eq(atomic_load(&fixture.broker.global.work_budget.heavy_ns), 400 * UINT64_C(1250));
}

/* Otherwise they could not return soon. */
Test(work_budget_of_routes, account_is_not_throttled_long_when_many_clients_leave)
{
    struct client *clients[30];

    for (int at = 0; at < 30; at++) {
        clients[at] = join(0);
        lines_len = 0;
        for (int i = 0; i < 400; i++)
            add_line("SUB x.%d.%d %d\r\n", at, i, i);
        say(clients[at], lines);
        pass(0.01);
    }
    for (int at = 0; at < 30; at++)
        leave(clients[at]);
    cr_expect_lt(work_budget_throttled_ns(&fixture.broker.global.work_budget, fixture.now_ns),
                 10 * CLOCK_NS_PER_MS);
}

/* Several publishers whose messages are all heavy work get about the same share. */
Test(work_budget, publishers_take_turns)
{
    struct client *publishers[3];
    int counts[3] = {0};

    add_members();
    for (int i = 0; i < 3; i++) {
        publishers[i] = join(0);
        lines_len = 0;
        for (int n = 0; n < 300; n++)
            add_line("PUB p%d.%d 0\r\n\r\n", i, n);
        say(publishers[i], lines);
    }
    for (int i = 0; i < 100; i++)
        pass(0.02);
    for (const char *at = heard(subscriber); (at = strstr(at, "MSG p")) != NULL; at++)
        counts[at[5] - '0']++;
    for (int i = 0; i < 3; i++)
        cr_expect_gt(counts[i], 20, "publisher %d: %d messages", i, counts[i]);
}

/* Otherwise they would look again in every turn of the loop until that is over. */
Test(work_budget_of_routes, clients_do_not_poll_while_throttled_elsewhere)
{
    struct client *clients[10];

    for (int i = 0; i < 10; i++)
        clients[i] = join(0);
    fake_route_say(b, "A- $G 1\r\n");
    for (int i = 0; i < 10; i++) {
        turn_input(&clients[i]->peer, bytes_of_str("PUB foo 0\r\n\r\n"), NULL, fixture.now_ns);
        cr_expect_geq(turn_next_due(fixture.shards[0]), fixture.now_ns, "a timer in the past");
    }
}

Test(work_budget_of_routes, other_node_is_asked_once_for_each_account)
{
    struct fake_route *c = natter_dials_in("c");
    struct client *stranger = join(0);
    const char *text;
    int count = 0;

    cr_assert_eq(client_join(stranger, broker_account(&fixture.broker, bytes_of_str("OTHER"))),
                 STATUS_OK);
    add_members();
    say(stranger, lines);
    lines_len = 0;
    fake_route_heard(c);
    fake_route_say(c, "RMSG $G new.0 | workers 0\r\n\r\n");
    fake_route_say(c, "RMSG OTHER new.0 | workers 0\r\n\r\n");
    for (int i = 1; i < 1000; i++)
        add_line("RMSG $G n.%d | workers 0\r\n\r\nRMSG OTHER n.%d | workers 0\r\n\r\n", i, i);
    fake_route_say_bytes(c, bytes_of(lines, lines_len));
    for (text = fake_route_heard(c); (text = strstr(text, "A- ")) != NULL; text++)
        count++;
    cr_expect_leq(count, 2, "%d lines", count);
}

/* --- measuring -------------------------------------------------------------------------------- */

static struct account *account_named(const char *name)
{
    return broker_account(&fixture.broker, bytes_of_str(name));
}

static struct client *join_account(unsigned shard, const char *name)
{
    struct client *c = join(shard);

    cr_assert_eq(client_join(c, account_named(name)), STATUS_OK);
    return c;
}

static uint64_t heavy_ns_of(const char *name)
{
    return atomic_load(&account_named(name)->work_budget.heavy_ns);
}

TestSuite(measuring, .fini = fixture_close);

Test(measuring, work_that_nobody_has_counted_is_charged)
{
    fixture_open(1);
    fixture_share();
    publisher = join(0);
    fixture.work_ns_a_reading = 10 * CLOCK_NS_PER_MS;
    say(publisher, "PUB a 0\r\n\r\n");
    cr_expect_geq(heavy_ns_of("$G"), 10 * CLOCK_NS_PER_MS);
    say(publisher, "PING\r\n");
    cr_expect_str_eq(heard(publisher), "");
}

Test(measuring, default_account_does_not_pay_for_a_client_that_logs_in_to_another)
{
    fixture_open(1);
    configure("accounts { A { users: [ {user: a, password: x} ] }, B { users: [ {user: b, "
              "password: x} ] } }\n"
              "no_auth_user: a");
    fixture_share();
    subscriber = join_as(0, "b");
    add_members();
    pass(2);
    fixture_share();
    say(join_saying(0, NULL), "CONNECT {\"user\":\"b\",\"pass\":\"x\"}\r\nPUB a 0\r\n\r\n");
    cr_expect_eq(received(), 1);
    cr_expect_eq(heavy_ns_of("A"), 0);
    cr_expect_gt(heavy_ns_of("B"), 0);
}

Test(measuring, nobody_pays_for_being_preempted)
{
    fixture_open(1);
    fixture_share();
    publisher = join(0);
    fixture.absent_ns_a_reading = 10 * CLOCK_NS_PER_MS;
    say(publisher, "PUB a 0\r\n\r\n");
    cr_expect_eq(heavy_ns_of("$G"), 0);
}

Test(measuring, pause_begins_when_the_preempted_work_has_ended)
{
    cluster_open(1);
    fixture_share();
    b = fake_route_dials_in("b");
    subscriber = join(0);
    add_members();
    fixture.absent_ns_a_reading = 20 * CLOCK_NS_PER_MS;
    fake_route_say(b, "RMSG $G a | workers 0\r\n\r\n");
    cr_expect_gt(work_budget_throttled_ns(&fixture.broker.global.work_budget,
                                          fixture.now_ns + 35 * CLOCK_NS_PER_MS),
                 0);
    cr_expect_lt(heavy_ns_of("$G"), 20 * CLOCK_NS_PER_MS);
}

Test(measuring, many_ordinary_messages_are_not_heavy)
{
    fixture_open(1);
    fixture_share();
    publisher = join(0);
    for (int i = 0; i < 1000; i++)
        add_line("PUB a 0\r\n\r\n");
    fixture.work_ns_a_reading = 10 * CLOCK_NS_PER_MS;
    say(publisher, lines);
    cr_expect_eq(heavy_ns_of("$G"), 0);
}

Test(measuring, account_is_throttled_only_while_another_one_is_active)
{
    fixture_open(2);
    publisher = join(0);
    subscriber = join(0);
    add_members();
    say(publisher, "PUB a 0\r\n\r\nPUB b 0\r\n\r\nPUB c 0\r\n\r\n");
    cr_expect_eq(received(), 3);
    say(join_account(1, "OTHER"), "PING\r\n");
    say(publisher, "PUB d 0\r\n\r\nPUB e 0\r\n\r\n");
    cr_expect_eq(received(), 1);
}

Test(pauses, no_pause_lasts_longer_than_a_second)
{
    struct work_budget budget = {0};
    uint64_t work_ns = 3 * CLOCK_NS_PER_SEC;

    cr_expect(work_budget_charge(&budget, 0, work_ns));
    cr_expect_eq(work_budget_wait_ns(&budget, work_ns), CLOCK_NS_PER_SEC);
    for (uint64_t i = 0; i < 9; i++)
        cr_expect_not(work_budget_charge(&budget, work_ns + i * 100 * CLOCK_NS_PER_MS, work_ns));
    cr_expect_eq(work_budget_wait_ns(&budget, work_ns + CLOCK_NS_PER_SEC), 0);
}

Test(measuring, publisher_pays_for_its_request_in_another_account)
{
    cluster_open(1);
    b = fake_route_dials_in("b");
    subscriber = join_account(0, "SHOP");
    add_members();
    account_named("WEB");
    fake_route_say(b, "RMSG SHOP a | _sys_.WEB workers 0\r\n\r\n");
    cr_expect_eq(received(), 1);
    cr_expect_geq(heavy_ns_of("WEB"), MEMBERS * FIXTURE_NS_PER_VISIT);
    cr_expect_eq(heavy_ns_of("SHOP"), 0);
}

Test(measuring, service_does_not_pay_for_the_subscriptions_of_a_requester)
{
    cluster_open(1);
    b = fake_route_dials_in("b");
    subscriber = join_account(0, "WEB");
    add_members();
    account_named("SHOP");
    fake_route_say(b, "RMSG WEB _INBOX.1 | _sys_.SHOP workers 0\r\n\r\n");
    pass(1);
    fake_route_say(b, "RMSG WEB a | _sys_. _sys_.SHOP workers 0\r\n\r\n");
    cr_expect_eq(received(), 2);
    cr_expect_eq(heavy_ns_of("SHOP"), 0);
    cr_expect_geq(heavy_ns_of("WEB"), 2 * FIXTURE_NS_PER_VISIT * MEMBERS);
}

#define IMPORTED " | workers 44 44\r\nNATS/1.0\r\nNats-Request-Info: {\"acc\":\"W\"}\r\n\r\n\r\n"

/* Any client can write that header. */
Test(measuring, header_of_an_import_does_not_spare_the_publisher)
{
    cluster_open(1);
    fixture_share();
    b = natter_dials_in("b");
    subscriber = join(0);
    add_members();
    fake_route_say(b, "HMSG $G a" IMPORTED "HMSG $G b" IMPORTED);
    cr_expect_eq(received(), 2);
    cr_expect_not_null(strstr(fake_route_heard(b), "A- $G "));
}

/* Time passes only while the route's messages are parsed. */
static uint64_t parsing_clock(const struct shard *shard)
{
    (void)shard;
    return b->route->peer.in_bytes * 1000;
}

Test(measuring, account_does_not_pay_for_parsing_the_next_message_of_a_route)
{
    cluster_open(1);
    b = fake_route_dials_in("b");
    account_named("OTHER");
    fixture.shards[0]->step.clock = (struct step_clock){parsing_clock, parsing_clock};
    add_line("RMSG $G a 0\r\n\r\nHMSG OTHER a 4000 4000\r\n%s\r\n", large('x', 4000));
    fake_route_say_bytes(b, bytes_of(lines, lines_len));
    cr_expect_eq(heavy_ns_of("$G"), 0);
}

Test(measuring, system_account_never_pays)
{
    cluster_open(1);
    b = fake_route_dials_in("b");
    fixture.work_ns_a_reading = 10 * CLOCK_NS_PER_MS;
    fake_route_say(b, "RMSG $SYS a 0\r\n\r\n");
    cr_expect_eq(atomic_load(&fixture.broker.system.work_budget.heavy_ns), 0);
}

Test(measuring, interest_of_a_route_costs_no_account_anything)
{
    cluster_open(1);
    fixture_share();
    b = fake_route_dials_in("b");
    for (int i = 0; i < 100; i++)
        add_line("RS+ $G a.%d\r\n", i);
    fixture.work_ns_a_reading = 10 * CLOCK_NS_PER_MS;
    fake_route_say_bytes(b, bytes_of(lines, lines_len));
    cr_expect_eq(heavy_ns_of("$G"), 0);
}

/* --- importers -------------------------------------------------------------------------------- */

static struct client *importer;

/* WEB has very many subscriptions to a stream of SHOP, which has paid for finding them once. */
static void begin_import(unsigned shards)
{
    fixture_open(shards);
    configure(
        "accounts { SHOP { users: [ {user: a, password: x} ], exports: [ {stream: \"st.*\"} ] },"
        "WEB { users: [ {user: b, password: x} ], "
        "imports: [ {stream: {account: SHOP, subject: \"st.*\"}} ] } }");
    publisher = join_as(0, "a");
    subscriber = join_as(shards - 1, "b");
    importer = join_as(0, "b");
    add_members();
    fixture_share();
    say(publisher, "PUB st.a 0\r\n\r\n");
    pass(2);
    cr_assert_eq(received(), 1);
    atomic_store(&account_named("SHOP")->work_budget.heavy_ns, 0);
    atomic_store(&account_named("WEB")->work_budget.heavy_ns, 0);
}

TestSuite(importers, .fini = fixture_close);

static void expect_importer_to_pay(void)
{
    static const char *const changes[] = {"SUB st.a 1\r\n", "UNSUB 1 100000\r\n", "UNSUB 1\r\n",
                                          "SUB st.* 2\r\n"};

    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        uint64_t before_ns = heavy_ns_of("WEB");

        say(importer, changes[i]);
        say(publisher, "PUB st.a 0\r\n\r\nPUB st.a 0\r\n\r\n");
        cr_expect_eq(received(), 2, "%s", changes[i]);
        cr_expect_geq(heavy_ns_of("WEB") - before_ns, MEMBERS * FIXTURE_NS_PER_VISIT);
        pass(2);
    }
    cr_expect_eq(heavy_ns_of("SHOP"), 0);
}

Test(importers, pay_for_the_plans_that_they_invalidate)
{
    begin_import(1);
    expect_importer_to_pay();
}

Test(importers, pay_on_each_shard)
{
    begin_import(2);
    expect_importer_to_pay();
}

Test(importers, do_not_pay_for_the_changes_of_the_exporter)
{
    uint64_t paid_ns;

    begin_import(1);
    say(importer, "SUB st.a 1\r\n");
    say(publisher, "PUB st.a 0\r\n\r\n");
    pass(0.5);
    paid_ns = heavy_ns_of("WEB");
    say(importer, "SUB st.other 2\r\n");
    say(publisher, "SUB st.a 1\r\nPUB st.a 0\r\n\r\n");
    cr_expect_eq(heavy_ns_of("WEB"), paid_ns);
    cr_expect_geq(heavy_ns_of("SHOP"), MEMBERS * FIXTURE_NS_PER_VISIT);
}

Test(importers, do_not_pay_long_after_their_change)
{
    begin_import(1);
    say(importer, "SUB st.a 1\r\n");
    pass(2);
    say(publisher, "PUB st.a 0\r\n\r\n");
    cr_expect_eq(heavy_ns_of("WEB"), 0);
}

Test(importers, do_not_pay_if_that_would_slow_nobody_down)
{
    begin_import(1);
    say(importer, "SUB st.a 1\r\n");
    work_budget_charge(&importer->account->work_budget, fixture.now_ns, CLOCK_NS_PER_SEC);
    say(publisher, "PUB st.a 0\r\n\r\n");
    cr_expect_geq(heavy_ns_of("SHOP"), MEMBERS * FIXTURE_NS_PER_VISIT);
}

/* --- requests to nobody ----------------------------------------------------------------------- */

static void begin_requests(void)
{
    fixture_open(1);
    publisher = join(0);
    subscriber = join(0);
    publisher->no_responders = true;
    for (int i = 0; i < MEMBERS; i++)
        add_line("SUB in workers %d\r\n", i);
    say(subscriber, lines);
}

TestSuite(inbox_search, .init = begin_requests, .fini = fixture_close);

Test(inbox_search, subscriptions_of_other_clients_are_not_all_looked_at)
{
    uint64_t visits;

    say(publisher, "SUB other 1\r\nSUB * q 2\r\nSUB * 3\r\n");
    visits = step_visits(&fixture.shards[0]->step);
    say(publisher, "PUB no.body in 0\r\n\r\n");
    cr_expect_str_eq(heard(publisher), "HMSG in 3 16 16\r\nNATS/1.0 503\r\n\r\n\r\n");
    cr_expect_lt(step_visits(&fixture.shards[0]->step) - visits, 100);
}

Test(inbox_search, others_have_their_turn_after_a_long_search)
{
    static const char request[] = "PUB no.body in 0\r\n\r\n";

    subscriber->no_responders = true;
    cr_expect_eq(turn_input(&subscriber->peer, bytes_of_str(text_of("%s%s", request, request)),
                            NULL, fixture.now_ns),
                 strlen(request));
}
