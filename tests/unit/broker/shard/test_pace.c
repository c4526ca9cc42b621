/* The rules of backpressure (docs/internals/overload.md), wherever the publisher and its consumers are. */
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

#define SHARDS 3
#define MB 1000000

static struct fake_route *b;

/* Consumers are behind from 6 MB. */
static void open_node(void)
{
    cluster_open(SHARDS);
    fixture.options.max_pending = 8 * MB;
    b = fake_route_dials_in("b");
    fake_route_say(b, "RS+ $G far\r\nRS+ OTHER far\r\n");
    fake_leafs_begin();
}

TestSuite(pace, .init = open_node, .fini = fixture_close);

static struct client *consumer(unsigned shard, const char *subject)
{
    struct client *c = join(shard);

    sayf(c, "SUB %s 1\r\n", subject);
    return c;
}

static struct leaf *leaf_consumer(const char *subject)
{
    struct leaf *leaf = fake_leaf_joins("west");

    fake_leaf_say(leaf, "LS+ ");
    fake_leaf_say(leaf, subject);
    fake_leaf_say(leaf, "\r\n");
    return leaf;
}

static void fill(const char *subject, int megabytes)
{
    struct client *from = join(0);

    for (int i = 0; i < megabytes; i++)
        say_large(from, subject, 'x', MB);
    leave(from);
}

static void set_memory(struct shard_memory memory)
{
    for (unsigned i = 0; i < SHARDS; i++)
        fixture.shards[i]->memory = memory;
}

/* Returns a client's delay in milliseconds for <count> messages of 13 kB, which cost 2 ms each at 6.5 MB/s. */
static unsigned cost_ms(unsigned shard, const char *subject, int count)
{
    struct client *from = join(shard);
    unsigned ms;

    for (int i = 0; i < count; i++)
        say_large(from, subject, 'x', 13000);
    ms = take_delay_ms(&from->peer);
    leave(from);
    return ms;
}

static void expect_cost_on_each_shard(const char *subject, unsigned ms)
{
    for (unsigned shard = 0; shard < SHARDS; shard++) {
        unsigned actual = cost_ms(shard, subject, 2);

        cr_expect_eq(actual, 2 * ms, "shard %u: %u ms for two messages", shard, actual);
    }
}

/* --- who is behind ---------------------------------------------------------------------------- */

Test(pace, subscriber_is_behind_from_three_quarters_of_max_pending)
{
    struct client *slow = consumer(1, "foo");

    fill("foo", 5);
    expect_cost_on_each_shard("foo", 0);
    fill("foo", 1);
    expect_cost_on_each_shard("foo", 2);
    take(slow, MB);
    expect_cost_on_each_shard("foo", 0);
}

Test(pace, subscriber_is_behind_from_an_eighth_of_the_memory)
{
    consumer(1, "foo");
    set_memory((struct shard_memory){.limit_bytes = 16 * MB});
    fill("foo", 1);
    expect_cost_on_each_shard("foo", 0);
    fill("foo", 1);
    expect_cost_on_each_shard("foo", 2);
}

Test(pace, links_are_behind_like_subscribers)
{
    leaf_consumer("foo");
    fill("far", 6);
    fill("foo", 6);
    expect_cost_on_each_shard("far", 2);
    expect_cost_on_each_shard("foo", 2);
}

Test(pace, route_is_only_behind_for_the_account_that_has_filled_it)
{
    struct client *from = join(1);

    client_join(from, broker_account(&fixture.broker, bytes_of_str("OTHER")));
    for (int i = 0; i < 7; i++)
        say_large(from, "far", 'x', MB);
    cr_expect_gt(take_delay_ms(&from->peer), 0);
    expect_cost_on_each_shard("far", 0);
}

/* --- a publisher's delay ---------------------------------------------------------------------- */

Test(pace, consumer_that_keeps_up_does_not_end_the_backpressure)
{
    consumer(1, "foo");
    fill("foo", 6);
    for (unsigned shard = 0; shard < SHARDS; shard++)
        consumer(shard, "foo");
    expect_cost_on_each_shard("foo", 2);
}

Test(pace, other_messages_are_free)
{
    consumer(1, "foo");
    consumer(1, "bar");
    fill("foo", 6);
    expect_cost_on_each_shard("bar", 0);
}

Test(pace, message_is_charged_once_for_all_consumers)
{
    for (unsigned shard = 0; shard < SHARDS; shard++) {
        consumer(shard, "far");
        sayf(join(shard), "SUB far group%u 1\r\n", shard);
    }
    leaf_consumer("far");
    fill("far", 6);
    expect_cost_on_each_shard("far", 2);
}

Test(pace, only_messages_for_the_slow_member_of_a_queue_group_are_charged)
{
    struct client *from = join(0);
    unsigned ms;

    say(join(0), "SUB foo workers 1\r\n");
    fill("foo", 6);
    say(join(0), "SUB foo workers 1\r\n");
    for (int i = 0; i < 20; i++) {
        struct buffer text = {.max = SIZE_MAX};

        for (int n = 0; n < 10; n++)
            buffer_printf(&text, "PUB foo 1000\r\n%s\r\n", large('x', 1000));
        say_bytes(from, buffer_bytes(&text));
        buffer_fini(&text);
    }
    ms = take_delay_ms(&from->peer);
    cr_expect(ms > 10 && ms < 21, "%u ms; all messages would cost 31", ms);
}

Test(pace, message_costs_5_ms_and_a_pause_lasts_40_ms_at_most)
{
    struct client *from = join(0);

    consumer(1, "foo");
    fill("foo", 6);
    say_large(from, "foo", 'x', MB);
    cr_expect_not(from->peer.is_paused);
    cr_expect_eq(take_delay_ms(&from->peer), 5);
    cr_expect_eq(cost_ms(0, "foo", 50), 40);
}

Test(pace, client_below_the_rate_is_never_paused)
{
    struct client *slow = consumer(1, "foo");
    struct client *from = join(0);

    fill("foo", 7);
    for (int i = 0; i < 200; i++) {
        say_large(from, "foo", 'x', 30000);
        take(slow, 30000);
        pass(0.005);
    }
    cr_expect_not(from->peer.is_paused);
}

Test(pace, only_time_ends_a_pause)
{
    struct client *slow = consumer(1, "foo");
    struct client *from = join(0);

    fill("foo", 6);
    for (int i = 0; i < 10; i++)
        say_large(from, "foo", 'x', 13000);
    cr_expect(from->peer.is_paused);
    leave(slow);
    cr_expect(pace_must_wait(&from->peer, fixture.now_ns));
    pass(0.011);
    cr_expect_not(pace_must_wait(&from->peer, fixture.now_ns));
}

Test(pace, paused_client_does_not_run_ahead_of_another_shard_but_a_link_does)
{
    struct client *from = join(0);

    consumer(1, "foo");
    fill("foo", 6);
    for (int i = 0; i < 10; i++)
        say_large(from, "foo", 'x', 13000);
    for (int i = 0; i < 3; i++)
        fake_route_sayf(b, "RMSG $G foo 500000\r\n%s\r\n", large('x', 500000));
    cr_assert(from->peer.is_paused && b->route->peer.is_paused);
    fixture.is_still = true;
    say(from, "PUB foo 0\r\n\r\n");
    fake_route_say(b, "RMSG $G foo 0\r\n\r\n");
    cr_expect_eq(from->peer.awaited_shards, 1);
    cr_expect_eq(b->route->peer.awaited_shards, 0);
    fixture_carry();
}

Test(pace, link_may_send_100_mb_per_second_to_a_subscriber_that_is_behind)
{
    struct leaf *leaf = fake_leaf_joins("west");

    consumer(1, "foo");
    fill("foo", 6);
    fake_route_sayf(b, "RMSG $G foo 300000\r\n%s\r\n", large('x', 300000));
    cr_expect_eq(take_delay_ms(&b->route->peer), 3);
    fake_leaf_say(leaf, "LMSG foo 300000\r\n");
    fake_leaf_say(leaf, large('x', 300000));
    fake_leaf_say(leaf, "\r\n");
    cr_expect_eq(take_delay_ms(&leaf->peer), 3);
}

static void add_subscriptions(struct client *c, const char *subject, int count)
{
    for (int i = 0; i < count; i++)
        sayf(c, "SUB %s %d\r\n", subject, i);
}

Test(pace, message_costs_at_least_the_time_to_write_it_to_all_receivers)
{
    struct client *from = join(0);

    consumer(1, "foo");
    fill("foo", 6);
    for (int i = 1; i < 60; i++)
        consumer((unsigned)i % SHARDS, "foo");
    fake_route_sayf(b, "RMSG $G foo 300000\r\n%s\r\n", large('x', 300000));
    cr_expect_eq(take_delay_ms(&b->route->peer), 18);
    say_large(from, "foo", 'x', MB);
    cr_expect_eq(take_delay_ms(&from->peer), 60);
    for (int i = 0; i < 200; i++)
        consumer(2, "foo");
    expect_cost_on_each_shard("foo", 2);
    say_large(from, "foo", 'x', 800000);
    cr_expect_eq(take_delay_ms(&from->peer), 100);
}

Test(pace, link_does_not_wait_for_another_link)
{
    leaf_consumer("foo");
    fill("foo", 6);
    fake_route_sayf(b, "RMSG $G foo 900000\r\n%s\r\n", large('x', 900000));
    cr_expect_eq(take_delay_ms(&b->route->peer), 0);
}

/* --- who slows down nobody -------------------------------------------------------------------- */

Test(pace, consumer_that_accepts_nothing_for_two_seconds_slows_down_nobody)
{
    struct client *stalled = consumer(1, "far");

    fill("far", 7);
    take(stalled, 1);
    fake_route_takes(b, 1);
    pass(1.9);
    expect_cost_on_each_shard("far", 2);
    pass(0.2);
    expect_cost_on_each_shard("far", 0);
    take(stalled, 1);
    expect_cost_on_each_shard("far", 2);
}

Test(pace, end_user_slows_down_nobody)
{
    struct client *browser = consumer(1, "foo");

    fill("foo", 6);
    browser->peer.is_end_user = true;
    set_memory((struct shard_memory){.limit_bytes = 64 * MB, .is_under_pressure = true});
    expect_cost_on_each_shard("foo", 0);
    browser->peer.is_end_user = false;
}

Test(pace, node_that_is_late_in_writing_to_very_many_receivers_slows_down_the_publisher)
{
    struct client *c = join(1);

    fixture.options.max_pending = 64 * MB;
    add_subscriptions(c, "foo", 1001);
    say_large(join(0), "foo", 'x', 2000);
    cr_expect_eq(cost_ms(0, "foo", 1), 2);
    take(c, 1);
    cr_expect_eq(cost_ms(0, "foo", 1), 0, "its socket is full, so the client is late");
}

Test(pace, node_that_is_a_gigabyte_late_in_writing_to_importers_slows_down_a_client_but_no_link)
{
    struct client *from;

    fixture.options.max_pending = 64 * MB;
    configure(
        "accounts { SHOP { users: [ {user: ali, password: x} ], exports: [ {stream: foo} ] }\n"
        "WEB { users: [ {user: bob, password: x} ],\n"
        "  imports: [ {stream: {account: SHOP, subject: foo}} ] } }");
    add_subscriptions(join_as(1, "bob"), "foo", 200);
    from = join_as(0, "ali");
    say_large(from, "foo", 'x', 13000);
    say_large(from, "foo", 'x', 1000);
    cr_expect_eq(take_delay_ms(&from->peer), 0);
    say_large(from, "foo", 'x', 13000);
    take_delay_ms(&from->peer);
    say_large(from, "foo", 'x', 13000);
    cr_expect_eq(take_delay_ms(&from->peer), 2);
    fake_route_sayf(b, "RMSG SHOP foo 13000\r\n%s\r\n", large('x', 13000));
    cr_expect_eq(take_delay_ms(&b->route->peer), 0);
}

/* --- memory pressure -------------------------------------------------------------------------- */

Test(pace, under_memory_pressure_messages_cost_more_if_all_their_consumers_lag)
{
    for (unsigned shard = 0; shard < SHARDS; shard++)
        consumer(shard, "foo");
    consumer(1, "bar");
    fill("foo", 2);
    expect_cost_on_each_shard("foo", 0);
    set_memory((struct shard_memory){.limit_bytes = 64 * MB, .is_under_pressure = true});
    expect_cost_on_each_shard("foo", 20);
    expect_cost_on_each_shard("bar", 0);
    cr_expect_eq(cost_ms(0, "foo", 10), 100);
}

Test(pace, under_memory_pressure_a_link_does_not_wait_for_consumers_that_lag)
{
    for (unsigned shard = 0; shard < SHARDS; shard++)
        consumer(shard, "foo");
    fill("foo", 2);
    set_memory((struct shard_memory){.limit_bytes = 64 * MB, .is_under_pressure = true});
    fake_route_sayf(b, "RMSG $G foo 13000\r\n%s\r\n", large('x', 13000));
    cr_expect_eq(take_delay_ms(&b->route->peer), 0);
}

Test(pace, under_memory_pressure_a_fast_subscriber_on_any_shard_keeps_its_feed)
{
    for (unsigned shard = 0; shard < SHARDS; shard++)
        consumer(shard, "foo");
    fill("foo", 2);
    set_memory((struct shard_memory){.limit_bytes = 64 * MB, .is_under_pressure = true});
    for (unsigned shard = 0; shard < SHARDS; shard++) {
        struct client *fast = consumer(shard, "foo");

        expect_cost_on_each_shard("foo", 0);
        leave(fast);
    }
}

/* --- the limit of a link ---------------------------------------------------------------------- */

static void expect_drops(const struct leaf *leaf, uint64_t count)
{
    cr_expect_eq(b->route->link.dropped, count);
    cr_expect_eq(leaf->link.dropped, count);
    cr_expect_not(b->route->peer.is_closing || leaf->peer.is_closing);
}

Test(pace, link_drops_messages_from_half_of_the_memory)
{
    struct leaf *leaf = leaf_consumer("far");

    set_memory((struct shard_memory){.limit_bytes = 61 * MB});
    fill("far", 30);
    expect_drops(leaf, 0);
    fill("far", 2);
    expect_drops(leaf, 2);
}

Test(pace, link_takes_half_of_what_the_base_memory_leaves)
{
    struct leaf *leaf = leaf_consumer("far");

    set_memory((struct shard_memory){.limit_bytes = 100 * MB, .base_bytes = 89 * MB});
    fill("far", 5);
    expect_drops(leaf, 0);
    fill("far", 2);
    expect_drops(leaf, 2);
}

Test(pace, link_that_is_behind_stops_growing_when_the_node_is_short_of_memory)
{
    static const struct shard_memory states[] = {
        {.limit_bytes = 100 * MB, .message_bytes = 50 * MB},
        {.limit_bytes = 100 * MB, .message_bytes = 10 * MB, .is_under_pressure = true},
        {.message_bytes = 1 << 30}};
    struct leaf *leaf = leaf_consumer("far");

    for (unsigned i = 0; i < 3; i++) {
        set_memory(states[i]);
        fill("far", 5);
        expect_drops(leaf, 3 * i);
        fill("far", 3);
        expect_drops(leaf, 3 * (i + 1));
        fake_route_takes(b, SIZE_MAX);
        peer_takes(&leaf->peer, SIZE_MAX);
    }
}

Test(pace, link_with_a_fixed_limit_drops_there_and_dropped_messages_are_free)
{
    struct leaf *leaf = leaf_consumer("far");

    fixture.options.cluster_max_pending = fixture.options.leafnode_max_pending = 2 * MB + 1000;
    fill("far", 3);
    expect_drops(leaf, 1);
    expect_cost_on_each_shard("far", 0);
}
