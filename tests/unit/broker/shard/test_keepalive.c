#include "node/broker/shard/keepalive.h"

#include "lib/base/clock.h"
#include "tests/unit/broker/fixture.h"

#include <criterion/criterion.h>

/* The tests control the time: pass(2.5) runs all timers of the next 2.5 seconds. */

#define MINUTE 60.0
#define HOUR 3600.0
#define SHORT 10.0 /* ping_interval in most tests, in seconds */

static void open_one_shard(void)
{
    fixture_open(1);
    fixture.options.ping_interval_ns = (int64_t)(SHORT * (double)CLOCK_NS_PER_SEC);
}

TestSuite(keepalive, .init = open_one_shard, .fini = fixture_close);

static bool receives_ping(struct client *c)
{
    const char *text = heard(c);

    cr_expect_leq(count_of(text, "PING"), 1);
    return count_of(text, "PING") == 1;
}

static struct client *join_and_answer_ping(void)
{
    struct client *c = join(0);

    pass(2.5);
    cr_expect(receives_ping(c));
    say(c, "PONG\r\n");
    return c;
}

Test(keepalive, first_ping_comes_after_two_seconds)
{
    struct client *c = join(0);

    pass(1.99);
    cr_expect_not(receives_ping(c));
    pass(0.42);
    cr_expect(receives_ping(c), "two seconds and at most a fifth more");
}

Test(keepalive, first_pings_are_spread_out)
{
    unsigned at_once = 0;

    for (int i = 0; i < 20; i++)
        join(0);
    pass(2.2);
    for (struct peer *p = fixture.shards[0]->peers; p != NULL; p = p->next)
        at_once += receives_ping(client_of(p)) ? 1 : 0;
    cr_expect_gt(at_once, 2);
    cr_expect_lt(at_once, 18);
}

Test(keepalive, first_ping_is_sent_to_active_clients_too)
{
    struct client *c = join(0);

    pass(1.9);
    say(c, "SUB foo 1\r\n");
    pass(0.6);
    cr_expect(receives_ping(c), "to measure the round trip time");
}

Test(keepalive, first_ping_waits_up_to_two_seconds_for_the_first_pong)
{
    struct client *c;

    fixture.options.ping_interval_ns = (int64_t)CLOCK_NS_PER_SEC;
    c = join_saying(0, "{\"verbose\":false}");
    heard(c);
    pass(1.9);
    cr_expect_not(receives_ping(c));
    pass(0.6);
    cr_expect(receives_ping(c));
}

/* On a slow line, CONNECT can arrive after more than two seconds. */
Test(keepalive, first_ping_counts_from_connect)
{
    struct client *c;

    fixture.options.ping_interval_ns = (int64_t)CLOCK_NS_PER_SEC;
    c = join_saying(0, NULL);
    pass(2.7);
    say(c, "CONNECT {\"verbose\":false}\r\n");
    pass(1.9);
    say(c, "PING\r\n");
    cr_expect_str_eq(strstr(heard(c), "\r\n"), "\r\nPONG\r\n", "only INFO and PONG");
    pass(1.25);
    cr_expect(receives_ping(c));
}

Test(keepalive, client_gets_no_ping_during_its_handshake)
{
    struct client *c;

    fixture.has_handshake = true;
    c = join_saying(0, NULL);
    pass(10 * SHORT);
    cr_expect_not(receives_ping(c));
    keepalive_end_handshake(&c->peer, fixture.now_ns);
    pass(SHORT);
    cr_expect_not(receives_ping(c));
    say(c, "CONNECT {\"verbose\":false}\r\n");
    pass(2.5);
    cr_expect(receives_ping(c));
}

Test(keepalive, silent_client_without_connect_is_stale)
{
    struct client *c = join_saying(0, NULL);

    pass(2 * SHORT);
    cr_expect(receives_ping(c));
    pass(2 * SHORT);
    cr_expect_eq(c->peer.status, STATUS_STALE);
}

Test(keepalive, short_interval_makes_the_first_ping_earlier)
{
    struct client *c;

    fixture.options.ping_interval_ns = (int64_t)CLOCK_NS_PER_SEC;
    c = join(0);
    pass(1.25);
    cr_expect(receives_ping(c));
}

Test(keepalive, silent_client_is_pinged_after_an_interval)
{
    struct client *c = join_and_answer_ping();

    for (int i = 0; i < 5; i++) {
        pass(SHORT - 0.1);
        cr_expect_not(receives_ping(c), "in interval %d", i);
        pass(0.2);
        cr_expect(receives_ping(c), "after interval %d", i);
        say(c, "PONG\r\n");
    }
    cr_expect_not(peer_is_closing(&c->peer));
}

Test(keepalive, websocket_clients_can_have_their_own_interval)
{
    struct client *c = join_and_answer_ping();
    struct client *browser = join_and_answer_ping();

    browser->port_kind = PORT_WEBSOCKET;
    fixture.options.websocket_ping_interval_ns = (int64_t)(3 * CLOCK_NS_PER_SEC);
    pass(SHORT + 0.1);
    cr_expect(receives_ping(c));
    cr_expect(receives_ping(browser));
    say(c, "PONG\r\n");
    say(browser, "PONG\r\n");
    pass(3.1);
    cr_expect_not(receives_ping(c));
    cr_expect(receives_ping(browser));
}

/* The node would not see its PONG. */
Test(keepalive, paused_client_is_not_stale)
{
    struct client *c = join_and_answer_ping();

    peer_pause(&c->peer);
    pass(10 * SHORT);
    cr_expect_not(peer_is_closing(&c->peer));
    release(c);
    pass(4 * SHORT);
    cr_expect(peer_is_closing(&c->peer));
}

/* Its PONG waits behind data that it has not read yet. */
Test(keepalive, slow_reader_is_not_stale)
{
    struct client *c = join_and_answer_ping();
    struct client *from = join(0);

    say(c, "SUB foo 1\r\n");
    say_large(from, "foo", 'x', 100000);
    for (int i = 0; i < 10; i++) {
        take(c, 1000);
        pass(SHORT / 2);
        cr_expect_not(peer_is_closing(&c->peer), "after %d halves", i);
    }
}

/* The kernel of a hung process accepts data until its buffers are full. */
Test(keepalive, filling_the_socket_is_no_sign_of_life)
{
    struct client *c = join_and_answer_ping();

    say(c, "SUB foo 1\r\n");
    pass(2.5 * SHORT);
    cr_assert_eq(count_of(heard(c), "PING"), 2);
    say_large(join(0), "foo", 'x', 100000);
    take(c, 1000);
    cr_assert_neq(c->peer.blocked_ns, 0);
    pass(0.6 * SHORT);
    cr_expect_eq(c->peer.status, STATUS_STALE);
}

/* A socket that makes progress every 100 ms. Reports each step once. */
static bool takes_slowly(struct peer *p)
{
    static uint64_t told_ns;
    uint64_t last_ns = p->shard->now_ns - p->shard->now_ns % (100 * CLOCK_NS_PER_MS);
    bool has_taken = last_ns != told_ns;

    told_ns = last_ns;
    return has_taken;
}

/* Its PONG waits behind data in the kernel's send queue. */
Test(keepalive, peer_reading_a_backlog_is_not_stale)
{
    struct client *c = join_and_answer_ping();

    fixture.shards[0]->has_write_progress = takes_slowly;
    pass(20 * SHORT);
    cr_expect_not(peer_is_closing(&c->peer));
    fixture.shards[0]->has_write_progress = NULL;
    pass(4 * SHORT);
    cr_expect_eq(c->peer.status, STATUS_STALE);
}

Test(keepalive, peer_reading_a_backlog_meets_write_deadline_and_ping_max)
{
    struct client *c;

    fixture.options.ping_max = 1;
    fixture.options.write_deadline_ns = fixture.options.ping_interval_ns;
    c = join_and_answer_ping();
    say(c, "SUB foo 1\r\n");
    say_large(c, "foo", 'x', 100000);
    take(c, 1000);
    fixture.shards[0]->has_write_progress = takes_slowly;
    pass(20 * SHORT);
    cr_expect_not(peer_is_closing(&c->peer));
}

/* The process was stopped, and could not read anything. */
Test(keepalive, stopped_process_closes_no_connections)
{
    struct client *c = join_and_answer_ping();

    pass(SHORT + 0.1);
    cr_expect(receives_ping(c));
    fixture.now_ns += 100 * (uint64_t)(SHORT * (double)CLOCK_NS_PER_SEC);
    pass(SHORT - 1);
    cr_expect_not(peer_is_closing(&c->peer));
    pass(3 * SHORT);
    cr_expect(peer_is_closing(&c->peer));
}

Test(keepalive, active_client_is_not_pinged)
{
    struct client *c = join_and_answer_ping();

    for (int i = 0; i < 20; i++) {
        pass(SHORT / 2);
        say(c, "PUB foo 0\r\n\r\n");
    }
    cr_expect_not(receives_ping(c));
}

Test(keepalive, delivered_messages_do_not_count_as_activity)
{
    struct client *c = join_and_answer_ping();
    struct client *from = join(0);

    say(c, "SUB foo 1\r\n");
    for (int i = 0; i < 5; i++) {
        pass(SHORT / 2);
        say(from, "PUB foo 0\r\n\r\n");
    }
    cr_expect_gt(count_of(heard(c), "PING\r\n"), 0);
}

Test(keepalive, active_client_is_pinged_once_an_hour)
{
    struct client *c = join_and_answer_ping();
    unsigned pings = 0;

    for (int i = 0; i < 2 * HOUR / (SHORT / 2) + 10; i++) {
        pass(SHORT / 2);
        say(c, "PUB foo 0\r\n\r\n");
        if (receives_ping(c)) {
            pings++;
            say(c, "PONG\r\n");
        }
    }
    cr_expect_eq(pings, 2);
}

Test(keepalive, round_trip_time_is_measured)
{
    struct client *c = join(0);

    cr_expect_eq(c->peer.rtt_ns, 0);
    pass(2.5);
    heard(c);
    say(c, "PONG\r\n");
    cr_expect_gt(c->peer.rtt_ns, 0);
    cr_expect_leq(c->peer.rtt_ns, CLOCK_NS_PER_SEC / 2);
}

/* Many clients leave before their first PING. */
Test(keepalive, round_trip_time_is_first_estimated_from_connect)
{
    struct client *c = join_saying(0, NULL);

    pass(0.5);
    say(c, "CONNECT {\"verbose\":false}\r\n");
    cr_expect_eq(c->peer.rtt_ns, CLOCK_NS_PER_SEC / 2);
    pass(1);
    say(c, "CONNECT {\"verbose\":false}\r\n");
    cr_expect_eq(c->peer.rtt_ns, CLOCK_NS_PER_SEC / 2);
    heard(c);
    pass(3);
    cr_expect(receives_ping(c));
    say(c, "PONG\r\n");
    cr_expect_neq(c->peer.rtt_ns, CLOCK_NS_PER_SEC / 2);
}

Test(keepalive, unsolicited_pong_is_ignored)
{
    struct client *c = join(0);

    say(c, "PONG\r\n");
    pass(1);
    say(c, "PONG\r\n");
    cr_expect_eq(c->peer.rtt_ns, 0);
}

Test(keepalive, unresponsive_client_is_stale_after_ping_max)
{
    struct client *c = join(0);

    pass(2.5);
    cr_expect(receives_ping(c));
    pass(SHORT);
    cr_expect(receives_ping(c));
    cr_expect_not(peer_is_closing(&c->peer));
    pass(SHORT);
    cr_expect(peer_is_closing(&c->peer));
    cr_expect_eq(c->peer.status, STATUS_STALE);
    cr_expect_str_eq(heard(c), "-ERR 'Stale Connection'\r\n");
}

Test(keepalive, one_pong_answers_all_pings)
{
    struct client *c = join(0);

    pass(2.5);
    pass(SHORT);
    cr_expect_eq(count_of(heard(c), "PING"), 2);
    say(c, "PONG\r\n");
    pass(SHORT + 0.1);
    cr_expect_not(peer_is_closing(&c->peer));
    cr_expect(receives_ping(c));
}

Test(keepalive, active_client_without_pong_is_not_stale)
{
    struct client *c = join(0);

    pass(2.5);
    heard(c);
    for (int i = 0; i < 20; i++) {
        pass(SHORT / 2);
        say(c, "PUB foo 0\r\n\r\n");
    }
    cr_expect_not(peer_is_closing(&c->peer));
}

Test(keepalive, ping_max_counts_unanswered_pings)
{
    struct client *c;

    fixture.options.ping_max = 4;
    c = join(0);
    pass(2.5 + 3 * SHORT);
    cr_expect_not(peer_is_closing(&c->peer));
    cr_expect_eq(count_of(heard(c), "PING"), 4);
    pass(SHORT);
    cr_expect(peer_is_closing(&c->peer));
}

Test(keepalive, default_interval_detects_a_dead_peer_within_minutes)
{
    struct client *c;

    fixture.options.ping_interval_ns = 120 * (int64_t)CLOCK_NS_PER_SEC;
    c = join(0);
    pass(4 * MINUTE);
    cr_expect_not(peer_is_closing(&c->peer));
    pass(MINUTE);
    cr_expect(peer_is_closing(&c->peer));
}

/* ---- write_deadline ---- */

static struct client *join_and_block(void)
{
    struct client *c = join(0);

    say(c, "SUB foo 1\r\n");
    say_large(c, "foo", 'x', 100000);
    take(c, 1000);
    return c;
}

Test(keepalive, blocked_client_is_closed_after_write_deadline)
{
    struct client *c;

    fixture.options.write_deadline_ns = 3 * (int64_t)CLOCK_NS_PER_SEC;
    c = join_and_block();
    pass(2.9);
    cr_expect_not(peer_is_closing(&c->peer));
    pass(0.2);
    cr_expect(peer_is_closing(&c->peer));
    cr_expect_eq(c->peer.status, STATUS_SLOW_DEADLINE);
    cr_expect_eq(c->peer.outbox.pending, 0, "no -ERR is sent");
    cr_expect_eq(fixture.shards[0]->stats.slow_consumers, 1);
}

Test(keepalive, blocked_client_with_heartbeats_stays_until_they_end)
{
    struct client *c = join_and_block();

    say(c, "CONNECT {\"heartbeats\":true}\r\n");
    for (int i = 0; i < 8; i++) {
        pass(15);
        cr_assert_not(peer_is_closing(&c->peer));
        say(c, "PING\r\n");
    }
    for (int i = 0; i < 45; i++)
        pass(1);
    cr_expect(peer_is_closing(&c->peer));
}

Test(keepalive, progress_extends_write_deadline)
{
    struct client *c;

    fixture.options.write_deadline_ns = 3 * (int64_t)CLOCK_NS_PER_SEC;
    c = join_and_block();
    for (int i = 0; i < 5; i++) {
        pass(2);
        take(c, 10);
        cr_expect_not(peer_is_closing(&c->peer));
    }
    pass(2);
    take(c, 0);
    pass(1.1);
    cr_expect(peer_is_closing(&c->peer), "a write without progress does not count");
}

Test(keepalive, reading_everything_ends_write_deadline)
{
    struct client *c;

    fixture.options.write_deadline_ns = 3 * (int64_t)CLOCK_NS_PER_SEC;
    c = join_and_block();
    pass(2);
    take(c, SIZE_MAX);
    say(c, "PONG\r\n");
    pass(5);
    cr_expect_not(peer_is_closing(&c->peer));
}

Test(keepalive, write_deadline_longer_than_ping_interval_is_enforced)
{
    struct client *c;

    fixture.options.write_deadline_ns = 15 * (int64_t)CLOCK_NS_PER_SEC;
    c = join_and_block();
    pass(14.9);
    cr_expect_not(peer_is_closing(&c->peer));
    pass(0.2);
    cr_expect_eq(c->peer.status, STATUS_SLOW_DEADLINE);
}

/* ---- a late node ---- */

static bool has_input(const struct peer *)
{
    return true;
}

Test(keepalive, client_whose_socket_has_room_meets_every_deadline)
{
    struct client *c = join_and_block();

    peer_set_output(&c->peer, OUTPUT_AWAITS_TURN);
    pass(10 * SHORT);
    cr_assert_not(peer_is_closing(&c->peer));
    take(c, 1);
    pass(1.1 * SHORT);
    cr_expect_eq(c->peer.status, STATUS_SLOW_DEADLINE);
}

Test(keepalive, client_with_unread_input_is_not_stale)
{
    struct client *c = join(0);

    pass(2.5);
    fixture.shards[0]->has_unread_input = has_input;
    pass(10 * SHORT);
    cr_assert_not(peer_is_closing(&c->peer));
    fixture.shards[0]->has_unread_input = nullptr;
    pass(4 * SHORT);
    cr_expect_eq(c->peer.status, STATUS_STALE);
}

Test(keepalive, time_for_a_pong_begins_when_the_ping_is_written)
{
    struct client *c = join(0);

    fixture.options.ping_max = 1;
    fixture.writes_late = true;
    pass(10 * SHORT);
    cr_assert(receives_ping(c));
    pass(SHORT - 0.1);
    cr_assert_not(peer_is_closing(&c->peer));
    pass(0.3);
    cr_expect_eq(c->peer.status, STATUS_STALE);
}

Test(keepalive, overdue_login_with_unread_input_gets_one_turn_however_late)
{
    struct client *c = join_saying(0, nullptr);

    keepalive_expect(&c->peer, fixture.now_ns + CLOCK_NS_PER_SEC);
    fixture.shards[0]->has_unread_input = has_input;
    pass(MINUTE);
    cr_assert_not(peer_is_closing(&c->peer));
    fixture_serve();
    pass(0.1);
    cr_expect_eq(c->peer.status, STATUS_AUTH_TIMEOUT);
}
