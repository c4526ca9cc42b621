/* Commands that take several steps, and clients that move. tests/integration/redis/delivery.test.js has the rest. */
#include "lib/base/clock.h"
#include "node/broker/account/account.h"
#include "node/broker/account/subscription.h"
#include "node/broker/session/turn.h"
#include "tests/unit/broker/auth_cases.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define MANY 1000
#define MESSAGE(body) "*4\r\n$8\r\npmessage\r\n$3\r\np.?\r\n$3\r\np.a\r\n$1\r\n" body "\r\n"
#define ENDED "*3\r\n$12\r\npunsubscribe\r\n$3\r\np.?\r\n:0\r\n"

static struct client *feed;
static struct client *reader;

static void open_node(void)
{
    fixture_open(2);
}

TestSuite(redis_subscribe, .init = open_node, .fini = fixture_close);

static void begin(const char *configuration)
{
    configure(configuration);
    feed = join(0);
    fixture.port_kind = PORT_REDIS;
    reader = join_saying(1, NULL);
}

static void finish_command(void)
{
    for (int i = 0; i < 10 * MANY && peer_is_waiting(&reader->peer); i++)
        pass(0.1);
    say(reader, "");
}

static void begin_long_subscribe(void)
{
    static char text[MANY * sizeof "$4\r\nn000\r\n" + 100];
    size_t len = (size_t)snprintf(text, sizeof text, "*%d\r\n$9\r\nSUBSCRIBE\r\n", MANY + 1);

    begin("");
    for (int i = 0; i < MANY; i++)
        len += (size_t)snprintf(text + len, sizeof text - len, "$4\r\nn%03d\r\n", i);
    fixture.work_ns_a_reading = 500 * CLOCK_NS_PER_MS;
    say(reader, text);
    fixture.work_ns_a_reading = 0;
    cr_assert(peer_is_waiting(&reader->peer));
    cr_assert_lt(client_subscription_count(reader), MANY);
}

Test(redis_subscribe, messages_follow_a_client_to_another_shard)
{
    begin("");
    say(reader, "PSUBSCRIBE p.?\r\n");
    heard(reader);
    say(feed, "PUB p.a 1\r\n1\r\n");
    cr_assert(peer_move(&reader->peer, fixture.shards[0]));
    say(feed, "PUB p.a 1\r\n2\r\nPUB p.aa 1\r\n3\r\n");
    cr_assert(peer_move(&reader->peer, fixture.shards[1]));
    say(feed, "PUB p.a 1\r\n4\r\n");
    cr_expect_str_eq(heard(reader), MESSAGE("1") MESSAGE("2") MESSAGE("4"));
}

Test(redis_subscribe, long_command_continues_on_another_shard)
{
    begin_long_subscribe();
    cr_assert(peer_move(&reader->peer, fixture.shards[0]));
    finish_command();
    cr_expect_eq(count_of(heard(reader), "subscribe"), MANY);
    cr_expect_eq(client_subscription_count(reader), MANY);
}

Test(redis_subscribe, unfinished_command_counts_as_memory_until_the_client_leaves)
{
    begin_long_subscribe();
    cr_expect_eq(client_subscription_count(reader), 0);
    cr_expect_gt(atomic_load(&fixture.broker.global.subscription_bytes), 4 * MANY);
    leave(reader);
    cr_expect_eq(atomic_load(&fixture.broker.global.subscription_bytes), 0);
}

Test(redis_subscribe, end_is_confirmed_behind_all_messages_that_wait)
{
    const char *text;

    begin("slow_subscribers: [ { drop: oldest, max_pending: 10mb } ]");
    say(reader, "PSUBSCRIBE p.?\r\n");
    take(reader, 0);
    for (int i = 0; i < 3 * MANY; i++)
        say(feed, "PUB p.a 1\r\n1\r\n");
    fixture.work_ns_a_reading = CLOCK_NS_PER_MS;
    say(reader, "PUNSUBSCRIBE\r\nPING\r\n");
    cr_assert_lt(reader->peer.out_msgs, 3 * MANY);
    say(feed, "PUB p.a 1\r\n2\r\n");
    finish_command();
    text = heard(reader);
    cr_expect_eq(count_of(text, MESSAGE("1")), 3 * MANY);
    cr_expect_str_eq(strstr(text, MESSAGE("1") ENDED), MESSAGE("1") ENDED "+PONG\r\n");
}

/* One plan runs all filters without a pause, so the shard would stand still for seconds. */
Test(redis_subscribe, many_patterns_take_few_steps_each_for_a_long_subject)
{
    static char subject[4000];
    const struct subscription *sub;
    const struct message_format *format;
    uint64_t steps = 0;

    begin("");
    say(reader, "PSUBSCRIBE *aaaaaaaab\r\n");
    sub = client_find_subscription(reader, bytes_of_str("p*aaaaaaaab"));
    format = reader->peer.kind->format;
    memset(subject, 'a', sizeof subject);
    for (int i = 0; i < 10 * MANY; i++)
        format->filter(&fixture.options, sub, bytes_of(subject, sizeof subject), &steps);
    cr_assert_lt(steps, 20 * FILTER_STEPS_MAX);
    cr_assert_eq(format->filter(&fixture.options, sub, bytes_of(subject, sizeof subject), &steps),
                 FILTER_UNDECIDED);
    cr_assert_eq(format->filter(&fixture.options, sub, bytes_of_str("x.aaaaaaaab"), &steps),
                 FILTER_ACCEPTS);
}

Test(redis_subscribe, unfinished_pubsub_counts_as_memory_of_the_account)
{
    uint64_t before;

    begin_long_subscribe();
    finish_command();
    before = atomic_load(&reader->account->subscription_bytes);
    reader = join_saying(1, NULL);
    fixture.work_ns_a_reading = 500 * CLOCK_NS_PER_MS;
    say(reader, "PUBSUB CHANNELS\r\n");
    fixture.work_ns_a_reading = 0;
    cr_assert(peer_is_waiting(&reader->peer));
    cr_assert_gt(atomic_load(&reader->account->subscription_bytes), before);
    finish_command();
    cr_assert_eq(count_of(heard(reader), "$4\r\nn"), MANY);
    cr_assert_eq(atomic_load(&reader->account->subscription_bytes), before);
}

Test(redis_subscribe, resumed_command_takes_only_one_step_per_turn)
{
    begin("");
    for (int i = 0; i < 5 * MANY; i++)
        sayf(reader, "SUBSCRIBE n%d\r\n", i);
    reader = join_saying(1, NULL);
    fixture.work_ns_a_reading = 10 * CLOCK_NS_PER_MS;
    say(reader, "PUBSUB CHANNELS\r\n");
    turn_tick(fixture.shards[1], fixture.now_ns);
    fixture.work_ns_a_reading = 0;
    cr_assert(peer_is_waiting(&reader->peer));
    finish_command();
    cr_assert_eq(count_of(heard(reader), "\r\nn"), 5 * MANY);
}

Test(redis_subscribe, patterns_of_an_importer_leave_the_exporter_its_steps)
{
    char run[2001] = {0};
    struct client *importer;

    configure("accounts { A { users: [ {user: a, password: x} ], exports: [ {stream: \">\"} ] }\n"
              "B { users: [ {user: b, password: x} ]\n"
              "    imports: [ {stream: {account: A, subject: \">\"}} ] } }");
    feed = join_as(0, "a");
    fixture.port_kind = PORT_REDIS;
    importer = join_saying(0, NULL);
    reader = join_saying(0, NULL);
    memset(run, 'a', sizeof run - 1);
    say(importer, "AUTH b x\r\n");
    for (int i = 0; i < 500; i++)
        sayf(importer, "PSUBSCRIBE *%.20s%d\r\n", run, i);
    cr_assert_eq(client_subscription_count(importer), 500);
    say(reader, "AUTH a x\r\nPSUBSCRIBE a*\r\n");
    say(feed, "PUB ");
    say(feed, run);
    say(feed, " 0\r\n\r\n");
    cr_expect_eq(count_of(heard(reader), "pmessage"), 1);
}
