/* Input that takes long is processed in several steps (node/broker/shard/step.h), and others are served in between. */
#include "lib/base/clock.h"
#include "node/broker/client/client.h"
#include "node/broker/cluster/route.h"
#include "node/broker/session/turn.h"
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
    publisher = join(0);
    subscriber = join(0);
}

TestSuite(steps, .init = begin, .fini = fixture_close);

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

Test(steps, input_yields_after_a_slow_message_and_continues_in_the_next_turn)
{
    struct bytes three = bytes_of_str("PUB a 0\r\n\r\nPUB b 0\r\n\r\nPUB c 0\r\n\r\n");
    struct client *colleague = join(0);

    add_members();
    cr_expect_eq(turn_input(&publisher->peer, three, NULL, fixture.now_ns), three.len / 3);
    cr_expect(peer_is_waiting(&publisher->peer));
    say(colleague, "PING\r\n");
    cr_expect_str_eq(heard(colleague), "PONG\r\n", "the account does not wait");
    turn_tick(fixture.shards[0], fixture.now_ns);
    say_bytes(publisher, bytes_after(three, three.len / 3));
    cr_expect_eq(received(), 3);
}

Test(steps, slow_messages_cause_no_pause_beside_another_account)
{
    struct client *other = join(0);

    cr_assert_eq(client_join(other, broker_account(&fixture.broker, bytes_of_str("OTHER"))),
                 STATUS_OK);
    add_members();
    for (int i = 0; i < 20; i++) {
        say(other, "PUB a 0\r\n\r\n");
        sayf(publisher, "PUB job.%d 0\r\n\r\n", i);
    }
    cr_expect_eq(received(), 20);
}

Test(steps, many_cheap_operations_are_all_done)
{
    for (int i = 0; i < 20000; i++)
        add_line("SUB x.%d %d\r\n", i, i);
    say(subscriber, lines);
    cr_expect_eq(client_subscription_count(subscriber), 20000);
}

/* A subject that matches wildcards in too many ways counts as lost, and a publisher is not closed for it. */
Test(steps, subject_with_too_many_matches_reaches_patterns_without_a_star)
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
Test(steps, long_patterns_do_not_count_against_a_short_subject)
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

Test(steps, long_patterns_count_for_the_limit_of_a_match)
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

Test(steps, step_ends_between_batches_for_many_receivers)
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
Test(steps, receivers_are_not_written_after_each_step_of_a_burst)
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
        peer_continue(&publisher->peer, WAIT_TURN);
        rest = bytes_after(rest, turn_input(&publisher->peer, rest, NULL, fixture.now_ns));
        writes += peer_is_in_flow(p);
    }
    fixture.work_ns_a_reading = 0;
    cr_expect_geq(steps, 5);
    cr_expect_eq(writes, 1);
    cr_expect_eq(count_of(heard(subscriber), "MSG "), 20);

    fixture_serve();
    fixture.now_ns += CLOCK_NS_PER_SEC;
    peer_continue(&publisher->peer, WAIT_TURN);
    turn_input(&publisher->peer, bytes_of_str("PUB a 0\r\n\r\n"), NULL, fixture.now_ns);
    cr_expect(peer_is_in_flow(p), "the burst is over");
}

Test(steps, batch_is_shorter_if_it_is_rendered_for_many_receivers)
{
    say(subscriber, "SUB a first\r\n");
    for (int i = 0; i < CROWD; i++)
        say(join(0), text_of("SUB a q%d 1\r\nSUB a q%d 2\r\n", i, i));
    say(publisher, "PUB a 0\r\n\r\n");
    for (int i = 0; i < 600; i++)
        add_line("PUB a 4\r\n%04d\r\n", i);
    expect_several_steps(600);
}

static const struct peer *write_order[CROWD + 1];
static unsigned write_count;

static void note_write(struct peer *p)
{
    if (p->outbox.pending == 0)
        return;
    cr_assert_lt(write_count, CROWD + 1);
    write_order[write_count++] = p;
}

static void note_turn(struct peer *p, bool is_dirty)
{
    if (is_dirty)
        note_write(p);
}

static void publish_nothing(struct shard *shard)
{
    (void)shard;
}

static uint64_t stopped_clock(const struct shard *shard)
{
    return shard->now_ns;
}

Test(steps, writes_of_a_fanout_yield_to_the_output_of_another_client)
{
    static const struct turn_callbacks callbacks = {.serve = note_turn,
                                                    .write = note_write,
                                                    .publish = publish_nothing,
                                                    .now_ns = stopped_clock};
    struct client *other = join(0);

    for (int i = 0; i < CROWD; i++)
        say(join(0), "SUB a 1\r\n");
    fixture_serve();
    turn_input(&publisher->peer, bytes_of_str("PUB a 0\r\n\r\n"), NULL, fixture.now_ns);
    turn_input(&other->peer, bytes_of_str("PING\r\n"), NULL, fixture.now_ns);
    do
        turn_serve(fixture.shards[0], &callbacks, false);
    while (turn_goes_on(fixture.shards[0]));
    cr_expect(write_order[0] == &other->peer || write_order[1] == &other->peer);
    cr_expect_eq(write_count, CROWD + 1, "the rest follows without a timer");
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

Test(colliding_names, collisions_count_towards_the_deadline_of_a_step)
{
    size_t taken;

    for (int i = 0; i < COLLIDING_NAMES; i++)
        add_line("SUB %s %d\r\n", colliding_name(i), i);
    taken = turn_input(&subscriber->peer, bytes_of(lines, lines_len), NULL, fixture.now_ns);
    cr_expect_lt(client_subscription_count(subscriber), COLLIDING_NAMES / 4);
    pass(0.001);
    say(subscriber, lines + taken);
    cr_expect_eq(client_subscription_count(subscriber), COLLIDING_NAMES, "nothing is lost");
}

/* --- messages from other nodes ---------------------------------------------------------------- */

static struct fake_route *b;

static void begin_route(void)
{
    cluster_open(1);
    b = fake_route_dials_in("b");
    subscriber = join(0);
}

TestSuite(steps_of_routes, .init = begin_route, .fini = fixture_close);

/* A route carries the messages of all accounts, so it does not wait for one of them. */
Test(steps_of_routes, slow_messages_and_those_of_other_accounts_are_all_delivered)
{
    struct client *stranger = join(0);

    add_members();
    cr_assert_eq(client_join(stranger, broker_account(&fixture.broker, bytes_of_str("OTHER"))),
                 STATUS_OK);
    say(stranger, "SUB > 1\r\n");
    for (int i = 0; i < 10; i++)
        fake_route_sayf(b, "RMSG $G new.%d | workers 0\r\n\r\nRMSG OTHER new 0\r\n\r\n", i);
    cr_expect_eq(received(), 10);
    cr_expect_eq(strlen(heard(stranger)), 10 * strlen("MSG new 1 0\r\n\r\n"));
}

Test(steps_of_routes, others_are_served_between_the_slow_messages_of_a_route)
{
    struct bytes two =
        bytes_of_str("RMSG $G new.1 | workers 0\r\n\r\nRMSG $G new.2 | workers 0\r\n\r\n");

    add_members();
    cr_expect_eq(turn_input(&b->route->peer, two, NULL, fixture.now_ns), two.len / 2);
    turn_tick(fixture.shards[0], fixture.now_ns);
    cr_expect_not(peer_is_waiting(&b->route->peer), "it goes on in the next turn");
}

/* The other node's PING waits behind its own messages, so it would take this node for dead. */
Test(steps_of_routes, node_pings_while_it_works_through_a_backlog)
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

Test(steps_of_routes, starved_node_pings_although_each_timer_is_late)
{
    for (int i = 0; i < 5; i++) {
        fake_route_say(b, "RMSG $G a 0\r\n\r\n");
        fake_route_heard(b);
        fixture.now_ns = b->route->peer.ping_due_ns + 2 * CLOCK_NS_PER_SEC;
        turn_tick(fixture.shards[0], fixture.now_ns);
        cr_expect_not_null(strstr(fake_route_heard(b), "PING\r\n"), "interval %d", i);
    }
}

/* Subscriptions of another node are work, too. Clients are served in between, and nothing is lost. */
Test(steps_of_routes, flood_of_interest_is_processed_in_several_turns)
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

/* --- requests to nobody ----------------------------------------------------------------------- */

static void begin_requests(void)
{
    fixture_open(1);
    publisher = join(0);
    subscriber = join(0);
    publisher->connect.no_responders = true;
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

    subscriber->connect.no_responders = true;
    cr_expect_eq(turn_input(&subscriber->peer, bytes_of_str(text_of("%s%s", request, request)),
                            NULL, fixture.now_ns),
                 strlen(request));
}
