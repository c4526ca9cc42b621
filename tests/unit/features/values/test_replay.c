/* Last values for new subscriptions, and on request. */
#include "lib/base/random.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/stored.h"
#include "node/broker/client/waiting.h"
#include "node/features/values/store_client.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/features/values/store_probe.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#define PRICES "last_value: [ \"p.>\" ]\n"
#define AGE "Nats-Last-Value-Age: "
#define STORED(subject, body) "HMSG " subject " 1 36 37\r\nNATS/1.0\r\n" AGE "0\r\n\r\n" body "\r\n"
#define LIVE(subject, body) "MSG " subject " 1 1\r\n" body "\r\n"
#define MANY 3000

static struct client *feed;
static struct client *reader;

static void open_node(void)
{
    cluster_open(3);
}

TestSuite(replay, .init = open_node, .fini = fixture_close);

static void begin(const char *configuration)
{
    configure(configuration);
    feed = join_as(0, "ann");
    reader = join_as(1, "bob");
}

static void publish(const char *subject, const char *body)
{
    sayf(feed, "PUB %s %zu\r\n%s\r\n", subject, strlen(body), body);
}

/* More than fit into the outbox at once. */
static void publish_many(void)
{
    char *text = text_room(MANY * 32);
    char *at = text;

    for (int i = 0; i < MANY; i++)
        at += snprintf(at, 32, "PUB p.%d 1\r\n0\r\n", i);
    say(feed, text);
}

/* A search that has found nothing in one step goes on by a timer. */
static const char *heard_to_the_end(void)
{
    const char *text = heard(reader);

    while (client_waiting_bytes(reader) > 0) {
        pass(0.001);
        text = text_of("%s%s", text, heard(reader));
    }
    return text;
}

static const char *request(const char *pattern)
{
    sayf(reader, "PUB " LAST_VALUE_REQUEST_SUBJECT " in %zu\r\n%s\r\n", strlen(pattern), pattern);
    return heard(reader);
}

Test(replay, new_subscription_gets_the_last_values_in_their_order_and_then_live_messages)
{
    begin(PRICES);
    say(feed, "PUB p.a 1\r\n1\r\nPUB p.b 1\r\n2\r\nPUB q 1\r\n3\r\nPUB p.a 1\r\n4\r\n"
              "PUB p.c 1\r\n5\r\nPUB p.c 0\r\n\r\n");
    say(reader, "PING\r\n"); /* an INFO follows the first PONG */
    heard(reader);
    say(reader, "SUB > 1\r\nPING\r\n");
    publish("p.a", "6");
    cr_expect_str_eq(heard(reader),
                     STORED("p.b", "2") STORED("p.a", "4") "PONG\r\n" LIVE("p.a", "6"));
}

Test(replay, stored_message_keeps_its_headers_and_tells_its_age)
{
    struct client *old;

    begin(PRICES);
    say(feed, "HPUB p.a 43 44\r\nNATS/1.0\r\nA: b\r\n" AGE "99\r\n\r\n1\r\n");
    pass(1.5);
    say(reader, "SUB p.a 1\r\n");
    cr_expect_str_eq(heard(reader),
                     "HMSG p.a 1 45 46\r\nNATS/1.0\r\n" AGE "1500\r\nA: b\r\n\r\n1\r\n");
    old = join_saying(1, "{\"verbose\":false}");
    heard(old);
    say(old, "SUB p.* 1\r\n");
    cr_expect_str_eq(heard(old), LIVE("p.a", "1"));
}

Test(replay, queue_members_get_no_stored_messages)
{
    begin(PRICES);
    publish("p.a", "1");
    say(reader, "SUB p.a workers 1\r\n");
    cr_expect_str_eq(heard(reader), "");
}

Test(replay, stored_subjects_always_have_a_subscriber)
{
    begin(PRICES "unrouted: { \"p.>\": \"dead.>\" }");
    say(feed, "SUB in 1\r\nSUB dead.> 2\r\nPUB p.a in 1\r\n1\r\n");
    cr_expect_str_eq(heard(feed), "");
}

Test(replay, messages_of_other_nodes_are_stored_but_traces_are_not)
{
    struct fake_route *b;

    begin(PRICES);
    b = fake_route_connects("b");
    b->version = NATTER_VERSION;
    b->more = ",\"value_versions\":true";
    fake_route_introduces_itself(b);
    fake_route_say(b, "LVER 1 5 9 0 5 0\r\nRMSG $G p.a 1\r\n1\r\n");
    say(feed,
        "HPUB p.a 55 56\r\nNATS/1.0\r\nNats-Trace-Dest: t\r\nNats-Trace-Only: true\r\n\r\n2\r\n");
    heard(reader);
    say(reader, "SUB p.a 1\r\n");
    cr_expect_str_eq(heard(reader), STORED("p.a", "1"));
}

Test(replay, slow_reader_gets_all_stored_messages_before_live_ones)
{
    const char *text;

    begin(PRICES);
    publish_many();
    say(reader, "SUB > 1\r\n");
    cr_expect_leq(reader->peer.outbox.pending, STORED_READY_BYTES + 100);
    publish("p.0", "1");
    publish("q", "2");
    publish("p.2999", "3");
    text = heard(reader);
    cr_expect_eq(count_of(text, AGE), MANY - 1);
    cr_expect_str_eq(strstr(text, STORED("p.2998", "0")),
                     STORED("p.2998", "0") LIVE("p.0", "1") LIVE("q", "2") LIVE("p.2999", "3"));
    cr_expect_eq(client_waiting_bytes(reader), 0);
    cr_expect_not(plan_find(fixture.shards[1], &(struct source){.account = reader->account},
                            bytes_of_str("q"))
                      ->is_special);
}

Test(replay, reader_that_falls_behind_meanwhile_is_a_slow_consumer)
{
    fixture.options.max_pending = 200000;
    begin(PRICES);
    publish_many();
    say(reader, "SUB > 1\r\n");
    take(reader, 0);             /* its socket is full, so the node is not late */
    for (int i = 0; i < 21; i++) /* the latest message does not count */
        say_large(feed, "q", 'x', 10000);
    cr_expect_eq(reader->peer.status, STATUS_SLOW_PENDING);
    leave(reader);
    cr_expect_geq(fixture.broker.losses.by_reason[LOSS_SLOW_CONSUMER], 20);
}

Test(replay, rule_applies_to_the_live_messages_that_wait)
{
    const char *text;

    begin(PRICES "slow_subscribers: [ { keep: latest } ]");
    publish_many();
    say(reader, "SUB > 1\r\n");
    publish("p.0", "1");
    publish("p.0", "2");
    text = heard(reader);
    cr_expect_str_eq(strstr(text, STORED("p.2999", "0")), STORED("p.2999", "0") LIVE("p.0", "2"));
}

Test(replay, message_on_its_way_from_another_shard_arrives_once)
{
    struct client *other;

    begin(PRICES);
    other = join(1);
    say(other, "SUB p.a 1\r\n");
    fixture.is_still = true;
    publish("p.a", "1");
    publish("p.a", "2");
    say(reader, "SUB p.a 1\r\n");
    publish("p.a", "3");
    fixture_carry();
    cr_expect_str_eq(heard(reader), STORED("p.a", "2") LIVE("p.a", "3"));
    cr_expect_str_eq(heard(other), LIVE("p.a", "1") LIVE("p.a", "2") LIVE("p.a", "3"));
}

Test(replay, subscription_that_begins_during_a_batch_of_another_shard_has_no_gap)
{
    struct bytes in = bytes_of_str("PUB p.a 1\r\n2\r\n");
    struct event event;

    begin(PRICES);
    publish("p.a", "1");
    cr_assert_eq(parser_next(&feed->peer.limits, &in, &event), STATUS_OK);
    cr_assert(delivery_begin(feed, &event, NULL) && delivery_publish(feed, &event, NULL));
    cr_assert_eq(client_add_subscription(
                     reader, &(struct subscription_request){.pattern = bytes_of_str("p.a"),
                                                            .sid = bytes_of_str("1")}),
                 STATUS_OK);
    client_refill(&reader->peer, REFILL_SOME);
    delivery_flush(fixture.shards[0]);
    fixture_carry();
    cr_expect_str_eq(heard(reader), STORED("p.a", "1") LIVE("p.a", "2"));
}

/* Each payload is the number of its message. <last> has the last one for each subject; 0: none yet. */
static void expect_no_gaps(const char *text, unsigned last[3])
{
    while ((text = strstr(text, "MSG p.")) != NULL) {
        unsigned *before = &last[text[6] - '0'];
        unsigned number = (unsigned)strtoul(strstr(text, "\r\n#") + 3, NULL, 10);

        cr_assert(*before == 0 || number == *before + 1, "%u after %u", number, *before);
        *before = number;
        text += 6;
    }
}

Test(replay, subscriptions_at_any_moment_have_no_gap_and_no_duplicate)
{
    struct client *feeds[3];
    struct client *readers[30];
    unsigned sent[3] = {0};
    struct random random;

    configure(PRICES);
    random_init(&random, 28);
    for (unsigned i = 0; i < 3; i++)
        feeds[i] = join(i);
    fixture.is_still = true;
    for (unsigned step = 0; step < 300; step++) {
        unsigned from = random_below(&random, 3);

        sayf(feeds[from], "PUB p.%u 5\r\n#%04u\r\n", from, ++sent[from]);
        if (random_below(&random, 8) == 0)
            fixture_carry();
        if (step % 10 == 0)
            say(readers[step / 10] = join(random_below(&random, 3)), "SUB p.* 1\r\n");
    }
    fixture_carry();
    for (unsigned i = 0; i < 30; i++) {
        unsigned last[3] = {0};

        expect_no_gaps(heard(readers[i]), last);
        cr_expect_arr_eq(last, sent, sizeof sent);
    }
}

Test(replay, maximum_counts_stored_messages)
{
    begin(PRICES);
    publish("p.a", "1");
    publish("p.b", "2");
    say(reader, "SUB p.* 1\r\nUNSUB 1 1\r\n");
    cr_expect_str_eq(heard(reader), STORED("p.a", "1"));
    cr_expect_eq(client_subscription_count(reader), 0);
}

Test(replay, unsubscribing_ends_it)
{
    begin(PRICES);
    publish_many();
    say(reader, "SUB p.* 1\r\n");
    say(reader, "UNSUB 1\r\n");
    cr_expect_lt(count_of(heard(reader), AGE), MANY / 2);
    cr_expect_eq(client_waiting_bytes(reader), 0);
}

#define DENYING(denied)                                                                            \
    PRICES "authorization { users: [ {user: ann, password: x},"                                    \
           "{user: bob, password: x, permissions: {subscribe: {deny: " denied "}}} ] }"

Test(replay, permissions_hold_for_subscriptions_and_requests)
{
    const char *text;

    begin(DENYING("p.secret"));
    publish("p.secret", "1");
    publish("p.a", "2");
    say(reader, "SUB p.* 1\r\nSUB in 2\r\n");
    cr_expect_str_eq(heard(reader), STORED("p.a", "2"));
    cr_expect_eq(count_of(request("p.secret"), "NATS/1.0 403 "), 1);
    text = request("p.*");
    cr_expect(count_of(text, "Nats-Subject: p.a") == 1 && count_of(text, "secret") == 0);
}

Test(replay, search_goes_on_if_nothing_is_found_for_long_and_in_another_shard)
{
    begin(DENYING("\"p.*\""));
    publish_many();
    publish("p.a.b", "1");
    say(reader, "SUB p.> 1\r\n");
    cr_assert_str_eq(heard(reader), "");
    cr_assert(peer_move(&reader->peer, fixture.shards[2]));
    pass(0.0001);
    cr_expect_str_eq(heard(reader), STORED("p.a.b", "1"));
}

Test(replay, stream_import_delivers_only_live_messages)
{
    begin("accounts { A { users: [ {user: ann, password: x} ], exports: [ {stream: \"p.>\"} "
          "], " PRICES "}\nB { users: [ {user: bob, password: x} ]\n"
          "imports: [ {stream: {account: A, subject: \"p.>\"}} ] } }");
    publish("p.a", "1");
    say(reader, "SUB > 1\r\n");
    publish("p.b", "2");
    cr_expect_str_eq(heard(reader), "MSG p.b 1 1\r\n2\r\n");
    cr_expect_eq(count_of(request("p.a"), "NATS/1.0 404 "), 1);
}

Test(replay, request_returns_one_value_or_all_that_match)
{
    const char *text;

    begin(PRICES);
    publish("p.a", "1");
    say(reader, "SUB in 1\r\n");
    cr_expect_str_eq(request("p.a"),
                     "HMSG in 1 55 56\r\nNATS/1.0\r\n" AGE "0\r\nNats-Subject: p.a\r\n\r\n1\r\n");
    cr_expect_eq(count_of(request("p.b"), "NATS/1.0 404 "), 1);
    cr_expect_eq(count_of(request("q"), "NATS/1.0 404 "), 1);
    cr_expect_eq(count_of(request(""), "NATS/1.0 400 "), 1);
    cr_expect_eq(count_of(request("p.a b"), "NATS/1.0 400 "), 1);
    publish_many();
    text = request("p.*");
    cr_expect_eq(count_of(text, "Nats-Subject: "), MANY + 1);
    cr_expect_str_eq(strstr(text, "NATS/1.0 204"), "NATS/1.0 204 EOB\r\n\r\n\r\n");
}

Test(replay, answers_go_only_to_the_client_that_asks)
{
    begin(PRICES);
    publish("p.a", "1");
    say(feed, "SUB in 1\r\n");
    cr_expect_str_eq(request("p.a"), "");
    cr_expect_str_eq(heard(feed), "");
}

Test(replay, unfinished_requests_have_a_limit)
{
    begin(PRICES);
    publish_many();
    say(reader, "SUB in 1\r\n");
    for (int i = 0; i < STORE_REQUESTS_MAX + 2; i++)
        say(reader, "PUB " LAST_VALUE_REQUEST_SUBJECT " in 3\r\np.*\r\n");
    say(reader, "UNSUB 1\r\n");
    cr_expect_eq(count_of(heard(reader), "NATS/1.0 429 "), 2);
}

Test(replay, other_messages_do_not_starve_stored_ones)
{
    begin(PRICES);
    publish_many();
    say(reader, "SUB q 2\r\n");
    say_large(feed, "q", 'x', 100000);
    say(reader, "SUB p.* 1\r\n");
    for (int i = 0; i < 20; i++) {
        say_large(feed, "q", 'x', 100000);
        take(reader, reader->peer.outbox.pending - 80000);
    }
    cr_expect_eq(client_waiting_bytes(reader), 0);
}

Test(replay, many_subscriptions_do_not_search_at_the_same_time)
{
    size_t most = 0;

    begin(PRICES);
    for (int i = 0; i < 700; i++)
        publish(text_of("p.%d", i), "0");
    for (int i = 0; i < 300; i++)
        sayf(reader, "SUB p.*.none %d\r\n", i);
    while (client_waiting_bytes(reader) > 0) {
        most = client_waiting_bytes(reader) > most ? client_waiting_bytes(reader) : most;
        pass(0.001);
    }
    cr_expect_lt(most, 400000);
}

/* The store never gets such headers from a publisher. They come out unchanged only if nothing reads their lines. */
Test(replay, stored_headers_are_copied_without_reading_their_lines)
{
    begin(PRICES);
    say(feed, "HPUB p.a 23 24\r\nNATS/1.0\r\nno:header\r\n\r\n1\r\n");
    probe_subject(feed->account, "p.a")->value->payload[12] = ' ';
    say(reader, "SUB > 1\r\n");
    cr_expect_str_eq(heard(reader),
                     "HMSG p.a 1 47 48\r\nNATS/1.0\r\n" AGE "0\r\nno header\r\n\r\n1\r\n");
}

/* Returns the last payload, which has one byte. */
static char last_heard(struct client *c)
{
    const char *text = heard(c);

    return text[strlen(text) - 3];
}

Test(replay, message_that_was_overtaken_is_followed_by_the_stored_value)
{
    begin(PRICES);
    say(reader, "SUB p.a 1\r\n");
    fixture.is_still = true;
    publish("p.a", "1");
    say(reader, "PUB p.a 1\r\n2\r\n");
    fixture_carry();
    cr_expect_str_eq(heard(reader), LIVE("p.a", "2") LIVE("p.a", "1") STORED("p.a", "2"));
}

Test(replay, subscribers_on_all_shards_end_with_the_stored_value)
{
    struct client *clients[3];
    struct random random;

    configure("last_value: p");
    random_init(&random, 55);
    for (unsigned i = 0; i < 3; i++)
        say(clients[i] = join(i), "SUB * 1\r\n");
    fixture.is_still = true;
    for (int round = 0; round < 100; round++) {
        for (int i = 1; i <= 5; i++)
            sayf(clients[random_below(&random, 3)], "PUB p 1\r\n%d\r\n", i);
        fixture_carry();
        cr_assert_str_eq(probe_value(&fixture.broker.global, "p"), "5");
        for (unsigned i = 0; i < 3; i++)
            cr_assert_eq(last_heard(clients[i]), '5', "round %d, shard %u", round, i);
    }
}

Test(replay, request_reads_each_subject_once_while_all_change)
{
    const char *text;

    begin(PRICES);
    publish_many();
    say(reader, "SUB in 1\r\nPUB " LAST_VALUE_REQUEST_SUBJECT " in 3\r\np.*\r\n");
    publish_many();
    text = heard_to_the_end();
    cr_expect_eq(count_of(text, "Nats-Subject: "), MANY);
    for (int i = 0; i < MANY; i += 97)
        cr_expect_eq(count_of(text, text_of("Nats-Subject: p.%d\r", i)), 1);
}
