/* Subscribers with a rule of slow_subscribers. */
#include "node/broker/client/closed_clients.h"
#include "node/broker/client/waiting.h"
#include "node/broker/session/turn.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#define LATEST "slow_subscribers: [ { subject: \"p.*\", keep: latest } ]\n"
#define EVERY "slow_subscribers: [ { subject: \"p.*\", keep: latest, every: 1s } ]\n"
#define OLDEST "slow_subscribers: [ { subject: \"p.*\", drop: oldest, max_pending: 10kb } ]\n"
#define PONG "PONG\r\n"
#define MSG(subject, body) "MSG " subject " 1 1\r\n" body "\r\n"

static struct client *feed;
static struct client *reader;

static void open_node(void)
{
    cluster_open(2);
}

TestSuite(waiting, .init = open_node, .fini = fixture_close);

static void begin(const char *configuration)
{
    configure(configuration);
    feed = join(0);
    reader = join(1);
    say(reader, "SUB > 1\r\n");
}

/* Its socket takes nothing until the next heard(), which begins with PONG. */
static void stall(struct client *c)
{
    peer_send(&c->peer, bytes_of_str(PONG));
    take(c, 0);
}

static void publish(const char *subject, const char *body)
{
    sayf(feed, "PUB %s %zu\r\n%s\r\n", subject, strlen(body), body);
}

static uint64_t lost(enum loss reason)
{
    return fixture.broker.losses.by_reason[reason];
}

Test(waiting, subscriber_that_keeps_up_gets_everything)
{
    begin(LATEST);
    say(feed, "PUB p.a 1\r\n1\r\nPUB p.a 1\r\n2\r\nPUB q 1\r\n3\r\nPUB p.a 1\r\n4\r\n");
    cr_expect_str_eq(heard(reader), MSG("p.a", "1") MSG("p.a", "2") MSG("q", "3") MSG("p.a", "4"));
    cr_expect_eq(usage_lost_total(&fixture.broker.losses), 0);
}

Test(waiting, slow_subscriber_gets_the_latest_of_each_subject_and_all_others)
{
    struct client_facts facts;

    begin(LATEST);
    stall(reader);
    say(feed, "PUB p.a 1\r\n1\r\nPUB p.a 1\r\n2\r\nPUB p.b 1\r\n3\r\nPUB q 1\r\n4\r\n"
              "PUB q 1\r\n5\r\nPUB p.a 1\r\n6\r\n");
    client_get_facts(reader, &facts);
    cr_expect_str_eq(facts.slow_rule, "p.*: keep latest");
    cr_expect_eq(facts.dropped_msgs, 2);
    cr_expect_gt(facts.waiting, 0);
    cr_expect_str_eq(heard(reader),
                     PONG MSG("q", "4") MSG("q", "5") MSG("p.a", "6") MSG("p.b", "3"));
    cr_expect_eq(lost(LOSS_REPLACED), 2);
    cr_expect_eq(reader->peer.out_msgs, 4);
    cr_expect_eq(reader->waiting->bytes, 0);
}

/* Both subjects match the same patterns, so they could share a batch. */
Test(waiting, rule_applies_by_subject_within_one_input)
{
    configure(LATEST);
    feed = join(0);
    reader = join(0);
    say(reader, "SUB > 1\r\n");
    stall(reader);
    say(feed, "PUB q.a 1\r\n1\r\nPUB p.a 1\r\n2\r\nPUB q.b 1\r\n3\r\nPUB p.a 1\r\n4\r\n");
    cr_expect_str_eq(heard(reader), PONG MSG("q.a", "1") MSG("q.b", "3") MSG("p.a", "4"));
}

Test(waiting, waiting_message_keeps_reply_and_headers_as_the_client_supports_them)
{
    struct client *old;

    begin(LATEST);
    old = join_saying(1, "{\"verbose\":false}");
    heard(old);
    say(old, "SUB > 1\r\n");
    stall(old);
    stall(reader);
    publish("p.a", "short");
    sayf(feed, "HPUB p.a re 12 5012\r\nNATS/1.0\r\n\r\n%s\r\n", large('x', 5000));
    cr_expect(is_text(heard(reader), text_of(PONG "HMSG p.a 1 re 12 5012\r\nNATS/1.0\r\n\r\n%s\r\n",
                                             large('x', 5000))));
    cr_expect(is_text(heard(old), text_of(PONG "MSG p.a 1 re 5000\r\n%s\r\n", large('x', 5000))));
}

Test(waiting, every_sends_the_first_at_once_and_then_the_newest_of_each_interval)
{
    begin(EVERY);
    say(feed, "PUB p.a 1\r\n0\r\nPUB p.a 1\r\n1\r\n");
    publish("p.a", "2");
    cr_expect_str_eq(heard(reader), MSG("p.a", "1"));
    pass(0.5);
    publish("p.b", "3");
    publish("p.a", "4");
    pass(0.4);
    cr_expect_str_eq(heard(reader), MSG("p.b", "3"));
    pass(0.2);
    cr_expect_str_eq(heard(reader), MSG("p.a", "4"));
    publish("p.a", "5");
    pass(0.8);
    cr_expect_str_eq(heard(reader), "");
    pass(0.2);
    cr_expect_eq(count_of(heard(reader), MSG("p.a", "5")), 1);
    pass(1.1);
    cr_expect_eq(reader->waiting->bytes, 0, "quiet subjects are forgotten");
    cr_expect_eq(lost(LOSS_REPLACED), 2);
}

Test(waiting, drop_oldest_keeps_the_newest_in_order_and_counts_the_rest)
{
    const char *text;
    unsigned got;

    begin(OLDEST);
    stall(reader);
    for (int i = 100; i < 1000; i++)
        publish(i % 2 ? "p.a" : "p.b", text_of("%d", i));
    cr_expect_leq(reader->waiting->bytes, 11000);
    text = heard(reader);
    got = count_of(text, "MSG ");
    cr_assert(got > 50 && got < 200, "%u", got);
    for (unsigned i = 1000 - got; i < 1000; i++)
        cr_assert_not_null(text = strstr(text, text_of("\r\n%u\r\n", i)));
    cr_expect_eq(lost(LOSS_DROPPED_OLDEST), 900 - got);
}

Test(waiting, subscriber_with_a_rule_is_no_slow_consumer_and_pauses_nobody)
{
    fixture.options.max_pending = 4 << 20;
    fixture.keeps_holds = true;
    begin("slow_subscribers: [ { drop: oldest, max_pending: 1gb } ]");
    for (int i = 0; i < 100; i++) {
        say_large(feed, "p.a", 'x', 100000);
        cr_assert_not(peer_is_held(&feed->peer));
        take(reader, 0);
    }
    pass(60);
    cr_expect_not(peer_is_closing(&reader->peer));
    cr_expect_leq(reader->waiting->bytes, 4 << 20);
    cr_expect_leq(reader->peer.outbox.pending, WAITING_PASS_BYTES);
    cr_expect_eq(fixture.shards[1]->stats.slow_consumers, 0);
    cr_expect_eq(count_of(heard(reader), "MSG ") + lost(LOSS_DROPPED_OLDEST), 100);
}

Test(waiting, subscriber_without_a_rule_still_slows_down_the_publisher)
{
    configure("authorization { users: [ {user: bob, password: x}, {user: ann, password: x, " LATEST
              "} ] }");
    feed = join_as(0, "bob");
    say(join_as(0, "ann"), "SUB > 1\r\n");
    reader = join_as(0, "bob");
    say(reader, "SUB > 1\r\n");
    fixture.options.max_pending = 2000000;
    for (int i = 0; i < 17; i++)
        say_large(feed, "p.a", 'x', 100000);
    take(reader, 1);
    fixture.keeps_holds = true;
    say_large(feed, "p.a", 'x', 130000);
    cr_expect_geq(held_ms(&feed->peer), 10);
}

Test(waiting, subscriber_with_a_rule_that_never_answers_is_stale)
{
    begin(LATEST);
    stall(reader);
    publish("p.a", "1");
    pass(600);
    cr_expect_eq(reader->peer.status, STATUS_STALE);
}

Test(waiting, message_larger_than_all_chunks_arrives)
{
    begin(OLDEST);
    say_large(feed, "p.a", 'x', 500000);
    pass(0.001);
    cr_expect_eq(count_of(heard(reader), "MSG p.a 1 500000\r\n"), 1);
}

Test(waiting, long_queues_leave_room_for_a_short_one)
{
    fixture.options.max_pending = 200000;
    begin("slow_subscribers: [ { subject: \"p.*\", keep: latest }, { drop: oldest } ]");
    stall(reader);
    for (int i = 0; i < 500; i++)
        say_large(feed, "log", 'x', 1000);
    publish("p.a", "1");
    publish("p.b", "2");
    cr_expect_eq(count_of(heard(reader), "MSG p."), 2);
}

Test(waiting, full_node_drops_old_messages_but_no_latest_values)
{
    begin("slow_subscribers: [ { subject: \"p.*\", keep: latest }, { drop: oldest } ]");
    stall(reader);
    publish("log", "1");
    publish("log", "2");
    publish("log", "3");
    publish("p.a", "4");
    publish("p.b", "5");
    cr_expect(waiting_drop_spare(reader));
    cr_expect_not(waiting_drop_spare(reader));
    cr_expect_str_eq(heard(reader), PONG MSG("log", "3") MSG("p.a", "4") MSG("p.b", "5"));
    cr_expect_eq(lost(LOSS_DROPPED_OLDEST), 2);
}

Test(waiting, other_messages_do_not_starve_those_with_a_rule)
{
    begin(LATEST);
    stall(reader);
    publish("p.a", "1");
    for (int i = 0; i < 5; i++) {
        say_large(feed, "q", 'x', 5000);
        take(reader, reader->peer.outbox.pending - 100);
        say_large(feed, "q", 'x', 5000);
        take(reader, 200);
    }
    cr_expect_eq(reader->waiting->bytes, 0);
}

Test(waiting, queue_members_and_other_users_have_no_rule)
{
    struct client *member;
    struct client *bob;

    configure("authorization { users: [ {user: bob, password: x}, {user: ann, password: x, " LATEST
              "} ] }");
    feed = join_as(0, "bob");
    reader = join_as(0, "ann");
    member = join_as(0, "ann");
    bob = join_as(0, "bob");
    say(reader, "SUB > 1\r\n");
    say(bob, "SUB > 1\r\n");
    say(member, "SUB > workers 1\r\n");
    stall(reader);
    stall(bob);
    stall(member);
    publish("p.a", "1");
    publish("p.a", "2");
    cr_expect_str_eq(heard(reader), PONG MSG("p.a", "2"));
    cr_expect_str_eq(heard(bob), PONG MSG("p.a", "1") MSG("p.a", "2"));
    cr_expect_str_eq(heard(member), PONG MSG("p.a", "1") MSG("p.a", "2"));
}

Test(waiting, rule_names_imported_subjects_as_the_subscriber_knows_them)
{
    configure("accounts { A { users: [ {user: ann, password: x} ], exports: [ {stream: a} ] }\n"
              "B { users: [ {user: bob, password: x} ], " LATEST
              "imports: [ {stream: {account: A, subject: a}, prefix: p} ] } }");
    feed = join_as(0, "ann");
    reader = join_as(1, "bob");
    say(reader, "SUB > 1\r\n");
    stall(reader);
    publish("a", "1");
    publish("a", "2");
    cr_expect_str_eq(heard(reader), PONG MSG("p.a", "2"));
}

Test(waiting, rule_applies_to_messages_of_other_nodes)
{
    struct fake_route *b;

    begin(LATEST);
    b = fake_route_dials_in("b");
    stall(reader);
    fake_route_say(b, "RMSG $G p.a 1\r\n1\r\nRMSG $G p.a 1\r\n2\r\n");
    cr_expect_str_eq(strstr(heard(reader), PONG), PONG MSG("p.a", "2"));
}

/* Client libraries drain like this. */
Test(waiting, unsubscribing_sends_what_waits_before_the_pong)
{
    begin(EVERY);
    publish("p.a", "1");
    publish("p.a", "2");
    say(reader, "UNSUB 1\r\nPING\r\n");
    cr_expect_str_eq(heard(reader), MSG("p.a", "1") MSG("p.a", "2") PONG);
}

#define MANY 10000 /* messages: more than a step can handle */

static void begin_with_many_waiting(void)
{
    static const char line[] = "PUB p.a 1\r\n1\r\n";
    static char lines[MANY * sizeof line];
    char *at = lines;

    begin("slow_subscribers: [ { drop: oldest, max_pending: 10mb } ]");
    stall(reader);
    for (int i = 0; i < MANY; i++)
        at = mempcpy(at, line, sizeof line - 1);
    say(feed, lines);
}

Test(waiting, unsubscribing_sends_very_many_in_steps_and_no_newer_ones)
{
    const char *text;

    begin_with_many_waiting();
    say(reader, "UNSUB 1\r\nPING\r\n");
    cr_expect_lt(reader->peer.out_msgs, MANY / 2);
    publish("p.a", "2");
    cr_assert(peer_move(&reader->peer, fixture.shards[0]));
    for (int i = 0; i < MANY && peer_is_waiting(&reader->peer); i++)
        pass(0.001);
    say(reader, "");
    text = heard(reader);
    cr_expect_eq(count_of(text, MSG("p.a", "1")), MANY);
    cr_expect_str_eq(text + strlen(PONG) + MANY * strlen(MSG("p.a", "1")), PONG);
    cr_expect_eq(client_subscription_count(reader), 0);
    cr_expect_eq(usage_lost_total(&fixture.broker.losses), 0);
}

Test(waiting, client_that_closes_while_it_unsubscribes_loses_nothing_uncounted)
{
    unsigned got;

    begin_with_many_waiting();
    say(reader, "UNSUB 1\r\n");
    peer_close(&reader->peer, STATUS_SHUTDOWN);
    got = count_of(heard(reader), "MSG ");
    leave(reader);
    cr_expect_eq(lost(LOSS_SHUTDOWN), MANY - got);
}

Test(waiting, very_many_discarded_messages_are_freed_in_steps)
{
    struct shard *shard = fixture.shards[1];
    unsigned turns = 0;

    begin_with_many_waiting();
    client_drop_subscription(reader, client_find_subscription(reader, bytes_of_str("1")));
    cr_expect_eq(client_waiting_bytes(reader), 0);
    for (; shard->waiting_bytes > 0 && turns < MANY; turns++)
        turn_goes_on(shard);
    cr_expect(turns > 2 && turns < MANY, "%u", turns);
}

Test(waiting, maximum_counts_the_messages_that_are_sent)
{
    begin(LATEST);
    say(reader, "UNSUB 1 2\r\n");
    stall(reader);
    say(feed, "PUB p.a 1\r\n1\r\nPUB p.a 1\r\n2\r\nPUB p.b 1\r\n3\r\nPUB p.c 1\r\n4\r\n");
    cr_expect_str_eq(heard(reader), PONG MSG("p.a", "2") MSG("p.b", "3"));
    cr_expect_eq(client_subscription_count(reader), 0);
}

Test(waiting, reload_keeps_equal_rules_and_flushes_changed_ones)
{
    const char *text;

    begin(EVERY);
    publish("p.a", "1");
    publish("p.a", "2");
    configure(EVERY);
    publish("p.a", "3");
    cr_expect_eq(count_of(heard(reader), "MSG "), 1);
    configure("");
    publish("p.a", "4");
    pass(1.5);
    text = heard(reader); /* with an INFO */
    cr_expect_eq(count_of(text, "MSG "), 2);
    cr_expect(strstr(text, MSG("p.a", "3")) == text && count_of(text, MSG("p.a", "4")) == 1);
    cr_expect_not(waiting_has_rule(&reader->peer));
}

Test(waiting, interval_goes_on_in_another_shard)
{
    begin(EVERY);
    publish("p.a", "1");
    publish("p.a", "2");
    cr_assert(peer_move(&reader->peer, fixture.shards[0]));
    pass(0.5);
    cr_expect_str_eq(heard(reader), MSG("p.a", "1"));
    pass(0.6);
    cr_expect_str_eq(heard(reader), MSG("p.a", "2"));
}

Test(waiting, closed_client_gets_what_fits_and_the_rest_is_counted)
{
    unsigned got;

    begin("slow_subscribers: [ { drop: oldest } ]");
    stall(reader);
    for (int i = 0; i < 50; i++)
        say_large(feed, "p.a", 'x', 10000);
    peer_close(&reader->peer, STATUS_SHUTDOWN);
    got = count_of(heard(reader), "MSG ");
    leave(reader);
    cr_expect(got > 0 && got < 50);
    cr_expect_eq(lost(LOSS_SHUTDOWN), 50 - got);
}

Test(waiting, subscriptions_and_clients_share_one_copy_of_a_large_message)
{
    const struct shard *shard = fixture.shards[1];
    struct client *other;

    begin(EVERY);
    other = join(1);
    for (int i = 0; i < 20; i++)
        sayf(other, "SUB p.a %d\r\n", i);
    publish("p.a", "1");
    say_large(feed, "p.a", 'x', 500000);
    cr_expect_geq(other->waiting->bytes, 20 * 500000);
    cr_expect_lt(shard->blocks.bytes_in_use + shard->waiting_bytes, 3 * 500000);
    pass(1.1);
    cr_expect_lt(shard->blocks.bytes_in_use + shard->waiting_bytes, 3 * 500000);
    cr_assert(peer_move(&other->peer, fixture.shards[0]));
    cr_expect(is_text(heard(reader),
                      text_of(MSG("p.a", "1") "MSG p.a 1 500000\r\n%s\r\n", large('x', 500000))));
    cr_expect_eq(count_of(heard(other), " 500000\r\nxxx"), 20);
    pass(1.1);
    cr_expect_eq(shard->waiting_bytes + fixture.shards[0]->waiting_bytes, 0);
}

/* Only AddressSanitizer is certain to notice the use of a freed user. */
Test(waiting, client_that_closes_during_reloads_keeps_its_user_and_rules)
{
    struct client *late;

    configure(
        LATEST
        "authorization { users: [ {user: ali, password: x, permissions: {subscribe: \"p.>\"}},"
        " {user: eve, password: x} ] }");
    late = join_as(1, "ali");
    feed = join_as(0, "eve");
    say(late, "SUB p.* 1\r\n");
    configure("authorization { users: [ {user: eve, password: x} ] }");
    configure("authorization { users: [ {user: eve, password: x}, {user: tom, password: x} ] }");
    publish("p.a", "1");
    cr_expect_str_eq(heard(late), "-ERR 'Authorization Violation'\r\n");
    cr_expect_str_eq(login_user_name(&late->login), "ali");
}

#define DENYING(subject)                                                                           \
    "authorization { users: [ {user: ali, password: x, permissions: {subscribe: {deny: " subject   \
    "}}} ] }"

Test(waiting, queued_message_is_not_sent_after_a_reload_has_denied_its_subject)
{
    const char *const reloads[] = {LATEST DENYING("p.a"), DENYING("p.a")};

    for (size_t i = 0; i < 2; i++) {
        const char *text;

        configure(LATEST DENYING("other"));
        feed = join_as(0, "ali");
        reader = join_as(1, "ali");
        say(reader, "SUB p.* 1\r\n");
        stall(reader);
        publish("p.a", "1");
        publish("p.b", "2");
        configure(reloads[i]);
        text = heard(reader);
        cr_expect_eq(count_of(text, "MSG p.a"), 0);
        cr_expect_eq(count_of(text, "MSG p.b"), 1);
    }
}
