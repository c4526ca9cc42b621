/* When the pause of a publisher begins and ends, wherever its consumers are. */
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

#define SHARDS 3

static struct fake_route *b;

static void open_node(void)
{
    cluster_open(SHARDS);
    b = fake_route_dials_in("b");
    fake_route_say(b, "RS+ $G far\r\nRS+ OTHER far\r\n");
}

TestSuite(pace, .init = open_node, .fini = fixture_close);

static struct client *consumer(unsigned shard, const char *subject)
{
    struct client *c = join(shard);

    sayf(c, "SUB %s 1\r\n", subject);
    return c;
}

static void fill(struct client *from, const char *subject)
{
    for (int i = 0; i < 13; i++)
        say_large(from, subject, 'x', 100000);
}

Test(pace, pause_ends_when_a_client_has_caught_up_or_is_gone)
{
    for (unsigned shard = 0; shard < SHARDS; shard++) {
        struct client *slow = consumer(1, "foo");
        struct client *from = join(shard);

        fill(from, "foo");
        take(slow, PACE_BEHIND_BYTES / 2);
        cr_expect_eq(paused_ticks(&from->peer), 1);
        fill(from, "foo");
        take(slow, slow->peer.outbox.pending - PACE_CAUGHT_UP_BYTES);
        cr_expect_eq(paused_ticks(&from->peer), 0);
        fill(from, "foo");
        leave(slow);
        cr_expect_eq(paused_ticks(&from->peer), 0);
    }
}

Test(pace, pause_ends_when_the_queue_of_a_route_is_short)
{
    for (unsigned shard = 0; shard < SHARDS; shard++) {
        struct client *from = join(shard);

        fill(from, "far");
        fake_route_takes(b, 100000);
        cr_expect_eq(paused_ticks(&from->peer), 1);
        fill(from, "far");
        fake_route_takes(b, 2500000 - PACE_CAUGHT_UP_BYTES / 2);
        cr_expect_eq(paused_ticks(&from->peer), 0);
        fake_route_takes(b, SIZE_MAX);
    }
}

Test(pace, pause_ends_while_another_account_fills_the_route)
{
    struct client *flood = join(1);
    struct client *from = join(2);

    client_join(flood, broker_account(&fixture.broker, bytes_of_str("OTHER")));
    for (int i = 0; i < 4; i++)
        fill(flood, "far");
    fill(from, "far");
    cr_expect(from->peer.is_paused);
    fake_route_takes(b, 3000000);
    cr_expect_eq(paused_ticks(&from->peer), 0);
    cr_expect_gt(paused_ticks(&flood->peer), 0);
}

Test(pace, pause_ends_when_any_consumer_has_caught_up)
{
    struct client *slow = consumer(1, "foo");
    struct client *from = join(0);

    consumer(2, "foo");
    fill(from, "foo");
    cr_expect(from->peer.is_paused);
    heard(slow);
    cr_expect_eq(paused_ticks(&from->peer), 0);
}

Test(pace, publisher_is_paused_again_before_the_other_shard_has_answered)
{
    struct client *from = join(0);

    consumer(1, "foo");
    fill(from, "foo");
    release(from);
    fixture.is_still = true;
    say(from, "PUB foo 0\r\n\r\n");
    cr_expect(from->peer.is_paused);
    fixture_carry();
}

Test(pace, stopped_consumer_pauses_no_input_that_reaches_another_one_on_its_shard)
{
    struct client *from = join(0);

    consumer(1, "stopped");
    consumer(1, "fast");
    fill(from, "stopped");
    release(from);
    from->peer.input_kib = PACE_INPUT_KIB_MIN;
    say(from, "PUB stopped 0\r\n\r\nPUB fast 0\r\n\r\nPUB stopped 0\r\n\r\n");
    cr_expect_eq(paused_ticks(&from->peer), 0);
    from->peer.input_kib = PACE_INPUT_KIB_MIN;
    say(from, "PUB fast 0\r\n\r\nPUB stopped 0\r\n\r\n");
    cr_expect_not(from->peer.is_paused);
    say(from, "PUB stopped 0\r\n\r\n");
    cr_expect_eq(paused_ticks(&from->peer), 1);
}

Test(pace, pause_grows_with_a_route_until_it_accepts_nothing)
{
    struct client *from = join(1);

    fixture.options.cluster_max_pending = 2 << 20;
    fill(from, "far");
    cr_expect_gt(paused_ticks(&from->peer), PACE_TICKS_MAX / 2);
    fake_route_takes(b, 1);
    fill(from, "far");
    cr_expect_geq(paused_ticks(&from->peer), PACE_TICKS_MAX - 5);
    pass((double)PACE_STOPPED_NS / 1e9 + 0.1);
    fill(from, "far");
    cr_expect_eq(paused_ticks(&from->peer), 1);
}

Test(pace, small_publisher_does_not_wait_for_the_backlog_of_others)
{
    fixture.options.cluster_max_pending = 2 << 20;
    fill(join(1), "far");
    for (unsigned shard = 0; shard < SHARDS; shard++) {
        struct client *from = join(shard);

        say(from, "PUB far 0\r\n\r\n");
        cr_expect_eq(paused_ticks(&from->peer), 1);
    }
}

Test(pace, single_messages_wait_only_for_a_subscriber_that_is_half_full)
{
    struct client *stopped = consumer(1, "foo");

    fixture.options.max_pending = 4 << 20;
    for (unsigned ticks = 0; ticks < 2; ticks++) {
        fill(join(1), "foo");
        take(stopped, 1);
        pass((double)PACE_STOPPED_NS / 1e9 + 0.1);
        for (unsigned shard = 0; shard < SHARDS; shard++) {
            struct client *from = join(shard);

            say_large(from, "foo", 'x', 4000);
            cr_expect_eq(paused_ticks(&from->peer), ticks);
        }
    }
}

Test(pace, single_messages_do_not_wait_for_a_hung_node)
{
    struct client *from = join(1);

    fill(join(1), "far");
    fake_route_takes(b, 1);
    pass((double)PACE_STOPPED_NS / 1e9 + 0.1);
    say_large(from, "far", 'x', 4000);
    cr_expect_eq(paused_ticks(&from->peer), 0);
}

Test(pace, replies_wait_only_for_a_route_that_is_nearly_full)
{
    struct client *service = NULL;

    fixture.options.cluster_max_pending = 2 << 20;
    fake_route_say(b, "RS+ $G _INBOX.1\r\n");
    fill(join(1), "far");
    for (unsigned shard = 0; shard < SHARDS; shard++) {
        say_large(service = join(shard), "_INBOX.1", 'x', 200000);
        cr_expect_eq(paused_ticks(&service->peer), 0);
    }
    say_large(service, "_INBOX.1", 'x', 100000);
    cr_expect_gt(paused_ticks(&service->peer), PACE_TICKS_MAX / 2);
}

Test(pace, events_of_a_service_do_not_wait_for_the_backlog_of_others)
{
    struct client *service = consumer(1, "ask");

    fixture.options.cluster_max_pending = 11500000;
    fill(join(1), "far");
    for (int i = 0; i < 7; i++) {
        say(join(1), "PUB ask 0\r\n\r\n");
        say_large(service, "far", 'x', 1000000);
        cr_expect_eq(paused_ticks(&service->peer), 0, "request %d", i);
    }
    say_large(service, "far", 'x', 1000000);
    cr_expect_gt(paused_ticks(&service->peer), 0, "it sends more than it was asked for");
    say(join(1), "PUB ask 0\r\n\r\n");
    say_large(service, "far", 'x', 100000);
    cr_expect_gt(paused_ticks(&service->peer), 0, "the route is nearly full");
    fake_route_takes(b, 1);
    pass((double)PACE_STOPPED_NS / 1e9 + 0.1);
    for (int i = 0; i < 2; i++) {
        say(join(1), "PUB ask 0\r\n\r\n");
        say_large(service, "far", 'x', 100000);
        cr_expect_eq(paused_ticks(&service->peer), 0, "the other node hangs");
    }
}

Test(pace, route_waits_for_one_tick_only)
{
    struct client *from = join(1);

    fixture.options.max_pending = 2 << 20;
    fake_leafs_begin();
    fake_leaf_say(fake_leaf_joins("west"), "LS+ foo\r\n");
    fill(from, "foo");
    cr_expect_gt(paused_ticks(&from->peer), 1);
    fake_route_say(b, "RMSG $G foo 0\r\n\r\n");
    cr_expect_eq(paused_ticks(&b->route->peer), 1);
}

/* <message> is for a subscriber of "foo" that does not read. */
static void expect_bounded_pauses(struct peer *link, const char *message)
{
    consumer(1, "foo");
    fill(join(0), "foo");
    peer_hears(link);
    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < 3; i++) {
            link->input_kib = PACE_INPUT_KIB_MIN;
            peer_says(link, bytes_of_str(message));
            cr_expect_eq(paused_ticks(link), i < 2 ? 1 : 0);
            pass(i < 2 ? 0.15 : 0);
        }
        while (link->pongs_due > 0)
            peer_says(link, bytes_of_str("PONG\r\n"));
    }
}

Test(pace, route_is_not_paused_while_it_has_a_backlog)
{
    expect_bounded_pauses(&b->route->peer, "RMSG $G foo 0\r\n\r\n");
}

Test(pace, leaf_connection_is_not_paused_while_it_has_a_backlog)
{
    fake_leafs_begin();
    expect_bounded_pauses(&fake_leaf_joins("west")->peer, "LMSG foo 0\r\n\r\n");
}

Test(pace, route_is_not_paused_for_a_full_leaf_connection)
{
    struct client *from = join(1);

    fixture.options.max_pending = 2 << 20;
    fake_leafs_begin();
    fake_leaf_say(fake_leaf_joins("west"), "LS+ foo\r\n");
    fill(from, "foo");
    fill(from, "foo");
    cr_expect_gt(paused_ticks(&from->peer), 1);
    fake_route_say(b, "RMSG $G foo 0\r\n\r\n");
    cr_expect_eq(paused_ticks(&b->route->peer), 0);
}

Test(pace, congested_route_pauses_a_publisher_whose_other_consumer_keeps_up)
{
    fixture.options.cluster_max_pending = 4 << 20;
    for (unsigned shard = 0; shard < 2; shard++) {
        struct client *fast = consumer(shard, "far");
        struct client *from = join(shard);

        for (int i = 0; i < 5; i++) {
            say_large(from, "far", 'x', 900000);
            take(fast, SIZE_MAX);
            cr_expect_eq(paused_ticks(&from->peer) > 0, i >= 3);
        }
        fake_route_takes(b, 1);
        pass((double)PACE_STOPPED_NS / 1e9 + 0.1);
        say_large(from, "far", 'x', 100000);
        cr_expect_eq(paused_ticks(&from->peer), 0, "a hung node slows down nobody");
        fake_route_takes(b, SIZE_MAX);
        leave(fast);
    }
}

/* Publishes ten ticks' worth of data from a new client, and returns the length of its pause. */
static unsigned pause_of_new_publisher(struct client *fast, unsigned shard, const char *subject)
{
    struct client *from = join(shard);

    say_large(from, subject, 'x', (size_t)10 * PACE_CONGESTED_BYTES);
    take(fast, SIZE_MAX);
    return paused_ticks(&from->peer);
}

static void expect_shared_rate(const char *subject)
{
    struct client *fast = consumer(1, subject);

    fixture.options.cluster_max_pending = fixture.options.max_pending = 5000000;
    for (unsigned i = 0; i < 4; i++)
        cr_expect_eq(pause_of_new_publisher(fast, 1, subject), 0);
    for (unsigned i = 0; i < SHARDS; i++)
        cr_expect_eq(pause_of_new_publisher(fast, i, subject), 10 * (i + 1));
    pause_of_new_publisher(fast, 1, subject);
    pass(0.5);
    cr_expect_eq(pause_of_new_publisher(fast, 1, subject), 0, "the link is full, so it is slow");
}

Test(pace, publishers_of_a_congested_route_share_one_rate)
{
    expect_shared_rate("far");
}

Test(pace, publishers_of_a_congested_leaf_connection_share_one_rate)
{
    fake_leafs_begin();
    fake_leaf_say(fake_leaf_joins("west"), "LS+ foo\r\n");
    expect_shared_rate("foo");
}

Test(pace, client_does_not_wait_for_what_a_route_sends_to_a_congested_leaf_connection)
{
    struct client *fast = consumer(1, "foo");

    fake_leafs_begin();
    fake_leaf_say(fake_leaf_joins("west"), "LS+ foo\r\n");
    fixture.options.max_pending = 5000000;
    for (int i = 0; i < 4; i++)
        pause_of_new_publisher(fast, 1, "foo");
    for (int i = 0; i < 200; i++)
        fake_route_sayf(b, "RMSG $G foo 900\r\n%900s\r\n", "");
    cr_expect_eq(pause_of_new_publisher(fast, 1, "foo"), 10);
}
