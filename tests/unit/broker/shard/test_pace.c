/* The rules of backpressure (docs/internals/overload.md), wherever the source and its receivers are. */
#include "node/broker/shard/keepalive.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

#define SHARDS 3
#define MB 1000000

static struct fake_route *b;

/* Receivers are behind from 6 MB. */
static void open_node(void)
{
    cluster_open(SHARDS);
    fixture.options.max_pending = 8 * MB;
    b = fake_route_dials_in("b");
    fake_route_say(b, "RS+ $G far\r\nRS+ OTHER far\r\n");
    fake_leafs_begin();
    fixture.keeps_holds = true;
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

    fixture.keeps_holds = false;
    for (int i = 0; i < megabytes; i++)
        say_large(from, subject, 'x', MB);
    leave(from);
    fixture.keeps_holds = true;
}

static void set_memory(struct shard_memory memory)
{
    for (unsigned i = 0; i < SHARDS; i++)
        fixture.shards[i]->memory = memory;
}

/* Returns a subscriber that is behind, and whose socket is full. */
static struct client *slow_consumer(unsigned shard, const char *subject)
{
    struct client *c = consumer(shard, subject);

    fill(subject, 6);
    take(c, 1);
    return c;
}

/* A message of this size takes 20 ms at a client's rate, and a source may be 10 ms ahead. */
#define SIZE 130000
#define WAIT_MS 11

/* Returns how long a new client is held for one message. */
static unsigned wait_ms(unsigned shard, const char *subject)
{
    struct client *from = join(shard);
    unsigned ms;

    say_large(from, subject, 'x', SIZE);
    ms = held_ms(&from->peer);
    leave(from);
    return ms;
}

static void expect_wait_on_each_shard(const char *subject, unsigned ms)
{
    for (unsigned shard = 0; shard < SHARDS; shard++) {
        unsigned actual = wait_ms(shard, subject);

        cr_expect_eq(actual, ms, "shard %u: %u ms", shard, actual);
    }
}

static void route_sends(const char *subject, size_t size)
{
    fake_route_sayf(b, "RMSG $G %s %zu\r\n%s\r\n", subject, size, large('x', size));
}

/* Lets time pass without serving any peer, so that late clients stay late. */
static void pass_late(double seconds)
{
    pass(seconds);
    fixture_carry();
}

/* --- who is behind ---------------------------------------------------------------------------- */

Test(pace, subscriber_is_behind_from_three_quarters_of_max_pending)
{
    struct client *slow = consumer(1, "foo");

    fill("foo", 5);
    take(slow, 1);
    expect_wait_on_each_shard("foo", 0);
    fill("foo", 1);
    expect_wait_on_each_shard("foo", WAIT_MS);
    take(slow, 2 * MB);
    expect_wait_on_each_shard("foo", 0);
}

Test(pace, subscriber_is_behind_from_an_eighth_of_the_memory)
{
    struct client *slow = consumer(1, "foo");

    set_memory((struct shard_memory){.limit_bytes = 16 * MB});
    fill("foo", 1);
    take(slow, 1);
    expect_wait_on_each_shard("foo", 0);
    fill("foo", 1);
    expect_wait_on_each_shard("foo", WAIT_MS);
}

Test(pace, under_memory_pressure_a_subscriber_is_behind_from_64_kib)
{
    struct client *slow = consumer(1, "foo");

    say_large(join(0), "foo", 'x', 70000);
    take(slow, 1);
    expect_wait_on_each_shard("foo", 0);
    set_memory((struct shard_memory){.limit_bytes = 64 * MB, .is_under_pressure = true});
    expect_wait_on_each_shard("foo", WAIT_MS);
}

Test(pace, links_are_behind_like_subscribers)
{
    leaf_consumer("foo");
    fill("far", 6);
    fill("foo", 6);
    expect_wait_on_each_shard("far", WAIT_MS);
    expect_wait_on_each_shard("foo", WAIT_MS);
}

Test(pace, route_is_only_behind_for_the_account_that_has_filled_it)
{
    struct client *from = join(1);

    client_join(from, broker_account(&fixture.broker, bytes_of_str("OTHER")));
    for (int i = 0; i < 7; i++)
        say_large(from, "far", 'x', MB);
    cr_expect(peer_is_held(&from->peer));
    expect_wait_on_each_shard("far", 0);
    cr_expect(peer_is_held(&from->peer));
    fake_route_takes(b, SIZE_MAX);
    cr_expect_leq(held_ms(&from->peer), 1);
}

/* --- slow receivers --------------------------------------------------------------------------- */

Test(pace, receiver_that_keeps_up_does_not_end_the_backpressure)
{
    slow_consumer(1, "foo");
    for (unsigned shard = 0; shard < SHARDS; shard++)
        consumer(shard, "foo");
    expect_wait_on_each_shard("foo", WAIT_MS);
}

Test(pace, other_messages_are_free)
{
    slow_consumer(1, "foo");
    consumer(1, "bar");
    expect_wait_on_each_shard("bar", 0);
}

Test(pace, waits_for_several_receivers_and_shards_do_not_add_up)
{
    struct client *slow[2 * SHARDS];

    for (unsigned shard = 0; shard < SHARDS; shard++) {
        slow[shard] = consumer(shard, "far");
        slow[SHARDS + shard] = join(shard);
        sayf(slow[SHARDS + shard], "SUB far group%u 1\r\n", shard);
    }
    leaf_consumer("far");
    fill("far", 6);
    for (unsigned i = 0; i < 2 * SHARDS; i++)
        take(slow[i], 1);
    expect_wait_on_each_shard("far", WAIT_MS);
}

Test(pace, source_waits_only_for_the_messages_of_the_slow_member_of_a_queue_group)
{
    struct client *from = join(0);
    struct client *slow = join(0);
    unsigned ms;

    say(slow, "SUB foo workers 1\r\n");
    fill("foo", 6);
    take(slow, 1);
    say(join(0), "SUB foo workers 1\r\n");
    for (int i = 0; i < 200; i++)
        say_large(from, "foo", 'x', 2000);
    ms = held_ms(&from->peer);
    cr_expect(ms > 10 && ms < 32, "%u ms; all messages would take 52", ms);
}

/* Returns the wait for one write of 50 short messages to 200 slow members, under memory pressure. */
static unsigned wait_for_short_messages_ms(const char *subject, unsigned members_per_group)
{
    struct client *members[200];
    struct client *from = join(1);
    const char *burst = "";

    set_memory((struct shard_memory){});
    for (unsigned i = 0; i < 200; i++) {
        members[i] = consumer(1, "backlog");
        sayf(members[i], "SUB %s g%u 2\r\n", subject, i / members_per_group);
    }
    say_large(from, "backlog", 'x', 70000);
    for (unsigned i = 0; i < 200; i++)
        take(members[i], 1);
    set_memory((struct shard_memory){.limit_bytes = 64 * MB, .is_under_pressure = true});
    for (unsigned i = 0; i < 50; i++)
        burst = text_of("%sPUB %s 200\r\n%s\r\n", burst, subject, large('x', 200));
    say(from, burst);
    return held_ms(&from->peer);
}

Test(pace, under_memory_pressure_a_source_waits_for_the_copies_that_are_not_shared)
{
    cr_expect_leq(wait_for_short_messages_ms("shared", 1), 5);
    cr_expect_geq(wait_for_short_messages_ms("copied", 2), 50, "they take 1 MB");
}

Test(pace, large_message_takes_as_long_as_its_bytes)
{
    struct client *from = join(0);

    slow_consumer(1, "foo");
    say_large(from, "foo", 'x', MB);
    cr_expect_eq(held_ms(&from->peer), 145);
}

Test(pace, client_below_the_rate_is_never_held)
{
    struct client *slow = slow_consumer(1, "foo");
    struct client *from = join(0);

    for (int i = 0; i < 200; i++) {
        say_large(from, "foo", 'x', 30000);
        cr_assert_not(peer_is_held(&from->peer));
        take(slow, 30000);
        pass(0.005);
    }
}

Test(pace, source_goes_on_when_its_receiver_catches_up_or_leaves)
{
    for (unsigned shard = 0; shard < SHARDS; shard++) {
        struct client *slow = slow_consumer(1, "foo");
        struct client *from = join(shard);

        say_large(from, "foo", 'x', MB);
        take(slow, MB / 2);
        pass_late(0.05);
        cr_assert(peer_is_held(&from->peer));
        take(slow, MB);
        cr_expect_leq(held_ms(&from->peer), 1);
        say_large(from, "foo", 'x', MB);
        cr_assert(peer_is_held(&from->peer));
        leave(slow);
        cr_expect_leq(held_ms(&from->peer), 1);
    }
}

Test(pace, input_that_was_already_read_waits_too)
{
    struct client *other = consumer(0, "bar");
    struct client *from = join(0);

    slow_consumer(0, "foo");
    sayf(from, "PUB foo %d\r\n%s\r\nPUB bar 0\r\n\r\nPUB foo 0\r\n\r\nPUB bar 4\r\nlast\r\n", SIZE,
         large('x', SIZE));
    pass(0.005);
    cr_expect_null(strstr(heard(other), "last"));
    held_ms(&from->peer);
    pass(0.002);
    cr_expect_not_null(strstr(heard(other), "last"));
}

Test(pace, slowed_client_does_not_run_ahead_of_another_shard_but_a_link_does)
{
    struct client *from = join(0);

    slow_consumer(1, "foo");
    say_large(from, "foo", 'x', SIZE);
    route_sends("foo", 600000);
    route_sends("foo", 600000);
    cr_assert(peer_is_held(&from->peer) && peer_is_held(&b->route->peer));
    pass_late(0.1);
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
    struct client *slow = slow_consumer(1, "foo");

    route_sends("foo", 750000);
    route_sends("foo", 750000);
    cr_expect_eq(held_ms(&b->route->peer), 6);
    take(slow, MB);
    for (int i = 0; i < 2; i++) {
        fake_leaf_say(leaf, "LMSG foo 750000\r\n");
        fake_leaf_say(leaf, large('x', 750000));
        fake_leaf_say(leaf, "\r\n");
    }
    cr_expect_eq(held_ms(&leaf->peer), 6);
}

Test(pace, rate_of_a_link_is_divided_by_the_slow_copies_down_to_that_of_a_client)
{
    struct client *slow[40];

    for (int i = 0; i < 40; i++)
        slow[i] = consumer(1, i < 4 ? "few" : "many");
    fill("few", 6);
    fill("many", 6);
    for (int i = 0; i < 40; i++)
        take(slow[i], 1);
    route_sends("few", 500000);
    cr_expect_eq(held_ms(&b->route->peer), 11);
    pass(0.1);
    route_sends("many", SIZE);
    cr_expect_eq(held_ms(&b->route->peer), WAIT_MS);
}

Test(pace, one_slow_receiver_of_a_large_fan_out_holds_a_route_like_a_client)
{
    slow_consumer(1, "foo");
    for (unsigned i = 0; i < 16; i++)
        consumer(i % SHARDS, "foo");
    route_sends("foo", SIZE);
    cr_expect_eq(held_ms(&b->route->peer), WAIT_MS);
}

Test(pace, node_that_is_stopping_is_not_held)
{
    struct client *slow = slow_consumer(1, "foo");

    fake_route_say(
        b, text_of("INFO {\"server_id\":\"%s\",\"stopping\":true}\r\n", b->route->info.server_id));
    for (int i = 0; i < 4; i++) {
        route_sends("foo", 900000);
        cr_assert_not(peer_is_held(&b->route->peer));
    }
    cr_expect_not(peer_is_closing(&slow->peer));
}

Test(pace, link_does_not_wait_for_another_link)
{
    leaf_consumer("foo");
    fill("foo", 6);
    route_sends("foo", 900000);
    route_sends("foo", 900000);
    cr_expect_not(peer_is_held(&b->route->peer));
}

Test(pace, receiver_that_accepts_nothing_for_two_seconds_holds_nobody)
{
    struct client *stalled = slow_consumer(1, "far");
    struct client *from = join(0);

    fake_route_takes(b, 1);
    pass(1.9);
    say_large(from, "far", 'x', MB);
    cr_expect_lt(held_ms(&from->peer), 115, "the hold ends when both have stopped");
    pass(0.1);
    expect_wait_on_each_shard("far", 0);
    take(stalled, 1);
    expect_wait_on_each_shard("far", WAIT_MS);
}

Test(pace, slow_end_user_holds_nobody)
{
    struct client *browser = slow_consumer(1, "foo");

    browser->peer.is_end_user = true;
    set_memory((struct shard_memory){.limit_bytes = 64 * MB, .is_under_pressure = true});
    expect_wait_on_each_shard("foo", 0);
    browser->peer.is_end_user = false;
}

Test(pace, held_route_keeps_speaking_so_that_it_passes_a_probe)
{
    struct client *slow[20];

    fixture.options.max_pending = 1 * MB;
    for (int i = 0; i < 20; i++)
        slow[i] = consumer(1, "foo");
    for (int i = 0; i < 20; i++) /* they are on their way when the hold begins */
        route_sends("foo", 900000);
    fake_route_heard(b);
    for (int second = 0; second < 2; second++) {
        for (int i = 0; i < 20; i++)
            take(slow[i], 1);
        pass_late(1.01);
        cr_assert(peer_is_held(&b->route->peer));
        cr_expect_not_null(strstr(fake_route_heard(b), "PING"));
    }
}

/* --- a late node ------------------------------------------------------------------------------ */

Test(pace, source_waits_until_no_client_of_the_account_is_late)
{
    for (unsigned shard = 0; shard < SHARDS; shard++) {
        struct client *late[] = {consumer(1, "foo"), consumer(1, "foo")};
        struct client *from = join(shard);

        late[0]->peer.is_end_user = late[1]->peer.is_end_user = true;
        fill("foo", 6);
        say_large(from, "foo", 'x', 40000); /* within its own rate */
        pass_late(5);
        cr_assert(peer_is_held(&from->peer));
        keepalive_written(&late[0]->peer, MB, false, fixture.now_ns);
        pass_late(5);
        cr_assert(peer_is_held(&from->peer));
        keepalive_written(&late[1]->peer, MB, false, fixture.now_ns);
        pass_late(0.01);
        cr_expect_not(peer_is_held(&from->peer));
        late[0]->peer.is_end_user = late[1]->peer.is_end_user = false;
        leave(late[0]);
        leave(late[1]);
    }
}

Test(pace, full_socket_that_has_room_again_makes_the_node_late)
{
    struct client *c = slow_consumer(1, "foo");
    struct client *from = join(0);

    peer_set_output(&c->peer, OUTPUT_AWAITS_TURN);
    say_large(from, "foo", 'x', SIZE);
    pass_late(1);
    cr_expect(peer_is_held(&from->peer));
    take(c, 1);
    cr_expect_leq(held_ms(&from->peer), 1);
}

Test(pace, service_may_reply_to_a_late_client_which_does_not_pay_for_that)
{
    struct client *caller = consumer(1, "foo");
    struct client *service = join(0);

    fill("foo", 7);
    for (int i = 0; i < 200; i++) {
        say_large(service, "foo", 'x', 20000);
        cr_assert_not(peer_is_held(&service->peer));
        pass_late(0.01);
    }
    cr_expect_not(peer_is_closing(&caller->peer));
}

Test(pace, sources_that_together_send_much_to_a_late_client_are_held)
{
    unsigned held = 0;

    consumer(1, "foo");
    fill("foo", 6);
    for (unsigned i = 0; i < 20; i++) {
        struct client *from = join(i % SHARDS);

        say_large(from, "foo", 'x', 20000);
        held += peer_is_held(&from->peer);
    }
    cr_expect_geq(held, 15);
}

Test(pace, late_client_of_another_account_holds_nobody)
{
    struct client *from = join(1);
    struct client *other = join(1);

    consumer(1, "foo");
    client_join(from, broker_account(&fixture.broker, bytes_of_str("OTHER")));
    client_join(other, from->account);
    say(other, "SUB foo 1\r\n");
    fill("foo", 7);
    say_large(from, "foo", 'x', MB);
    cr_expect_not(peer_is_held(&from->peer));
}

Test(pace, route_keeps_the_rate_of_a_client_while_the_node_is_late)
{
    for (int i = 0; i < 40; i++)
        consumer(1, "foo");
    fill("foo", 6);
    route_sends("foo", SIZE);
    pass_late(0.009);
    cr_expect(peer_is_held(&b->route->peer));
    pass_late(0.002);
    cr_expect_not(peer_is_held(&b->route->peer));
}

Test(pace, under_memory_pressure_a_route_waits_for_a_late_node)
{
    struct client *late = consumer(1, "foo");

    set_memory((struct shard_memory){.limit_bytes = 64 * MB, .is_under_pressure = true});
    route_sends("foo", SIZE);
    pass_late(1);
    cr_expect(peer_is_held(&b->route->peer));
    take(late, SIZE_MAX);
    cr_expect_leq(held_ms(&b->route->peer), 1);
}

/* Its output may await a PONG of another node, and the route's input may be held. */
Test(pace, client_whose_output_is_paused_is_not_late)
{
    struct client *c = consumer(1, "foo");
    struct client *from = join(0);

    fill("foo", 6);
    c->peer.is_output_paused = true;
    say_large(from, "foo", 'x', SIZE);
    pass_late(0.012);
    cr_expect_not(peer_is_held(&from->peer));
    c->peer.is_output_paused = false;
}

/* --- max_pending ------------------------------------------------------------------------------ */

Test(pace, bytes_of_held_sources_do_not_count_towards_max_pending)
{
    struct client *slow = slow_consumer(1, "foo");
    struct client *from[12];

    for (unsigned i = 0; i < 12; i++)
        from[i] = join(i % SHARDS);
    for (int round = 0; round < 5; round++) { /* it reads as fast as they may send together */
        for (unsigned i = 0; i < 12; i++)
            say_large(from[i], "foo", 'x', MB);
        say(slow, "PING\r\n");
        cr_assert_not(peer_is_closing(&slow->peer));
        take(slow, 12 * MB);
        held_ms(&from[11]->peer);
    }
}

/* Sends messages at the rate that a route keeps, without serving any subscriber. */
static void route_streams(const char *subject, int megabytes)
{
    for (int i = 0; i < megabytes; i++) {
        route_sends(subject, MB);
        pass_late(0.16);
    }
}

Test(pace, messages_that_arrive_while_the_node_is_late_do_not_count_towards_max_pending)
{
    struct client *c = consumer(1, "foo");

    route_streams("foo", 20);
    cr_assert_not(peer_is_closing(&c->peer));
    cr_expect_geq(c->peer.outbox.pending, 20 * MB);

    take(c, 1); /* from now on, the subscriber is at fault */
    route_streams("foo", 4);
    cr_expect_eq(c->peer.status, STATUS_SLOW_PENDING);
}

Test(pace, subscriber_whose_socket_has_room_again_has_not_stopped)
{
    struct client *c = slow_consumer(1, "foo");

    peer_set_output(&c->peer, OUTPUT_AWAITS_TURN);
    route_streams("foo", 20); /* over three seconds */
    cr_expect_not(peer_is_closing(&c->peer));
}

Test(pace, subscriber_below_the_guaranteed_rate_is_closed)
{
    struct client *slow = slow_consumer(1, "foo");
    struct client *from = join(0);
    int sent = 0;

    for (; sent < 20 && !peer_is_closing(&slow->peer); sent++) {
        say_large(from, "foo", 'x', MB);
        take(slow, MB / 2);
        held_ms(&from->peer);
    }
    cr_expect_eq(slow->peer.status, STATUS_SLOW_PENDING);
    cr_expect_leq(sent, 6);
}

/* --- the limit of a link ---------------------------------------------------------------------- */

static void expect_drops(const struct leaf *leaf, uint64_t count)
{
    cr_expect_eq(b->route->link.dropped, count);
    cr_expect_eq(leaf->link.dropped, count);
    cr_expect_not(peer_is_closing(&b->route->peer) || peer_is_closing(&leaf->peer));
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
    expect_wait_on_each_shard("far", 0);
}
