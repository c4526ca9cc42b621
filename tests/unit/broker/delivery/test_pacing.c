/* Slow consumers, and how they slow down publishers. */
#include "tests/unit/broker/fixture.h"

#include <criterion/criterion.h>

static void open_one_shard(void)
{
    fixture_open(1);
}

TestSuite(pacing, .init = open_one_shard, .fini = fixture_close);

static bool is_open(const struct client *c)
{
    return !peer_is_closing(&c->peer);
}

/* ---- slow consumers ---- */

Test(pacing, client_above_max_pending_is_closed)
{
    struct client *slow = join(0);
    struct client *from = join(0);
    const char *one = "PUB foo 10000\r\n";

    fixture.options.max_pending = 100000;
    say(slow, "SUB foo 1\r\n");
    for (int i = 0; i < 9; i++)
        sayf(from, "%s%s\r\n", one, large('x', 10000));
    cr_expect(is_open(slow));
    sayf(from, "%s%s\r\n", one, large('x', 10000));
    cr_expect_not(is_open(slow));
    cr_expect_eq(slow->peer.status, STATUS_SLOW_PENDING);
    cr_expect_eq(slow->peer.outbox.pending, 0, "no -ERR is sent, and pending data is discarded");
    cr_expect_eq(fixture.shards[0]->stats.slow_consumers, 1);
    cr_expect(is_open(from));
}

Test(pacing, unread_replies_count_towards_max_pending)
{
    struct client *c = join_saying(0, "{\"verbose\":true}");

    fixture.options.max_pending = 10000;
    heard(c);
    for (int i = 0; i < 3000 && is_open(c); i++)
        say(c, "PING\r\n");
    cr_expect_not(is_open(c), "%zu bytes are pending", c->peer.outbox.pending);
    cr_expect_eq(c->peer.status, STATUS_SLOW_PENDING);
}

Test(pacing, slow_consumer_does_not_affect_others)
{
    struct client *slow = join(0);
    struct client *fast = join(0);
    struct client *from = join(0);

    fixture.options.max_pending = 50000;
    say(slow, "SUB foo 1\r\n");
    say(fast, "SUB foo 1\r\n");
    for (int i = 0; i < 10; i++) {
        say_large(from, "foo", 'x', 10000);
        cr_expect_eq(strlen(heard(fast)), strlen("MSG foo 1 10000\r\n\r\n") + 10000);
    }
    cr_expect_not(is_open(slow));
    cr_expect_not(from->peer.is_paused);
}

/* ---- pacing ---- */

static void fill(struct client *from, const char *subject)
{
    for (int i = 0; i < 12; i++)
        say_large(from, subject, 'x', 100000);
}

Test(pacing, publisher_is_paused_when_all_consumers_are_behind)
{
    struct client *a = join(0);
    struct client *b = join(0);
    struct client *from = join(0);

    say(a, "SUB foo 1\r\n");
    say(b, "SUB foo 2\r\n");
    say_large(from, "foo", 'x', 100000);
    cr_expect_not(from->peer.is_paused);
    fill(from, "foo");
    cr_expect(from->peer.is_paused);
    cr_expect_not(a->peer.is_paused || b->peer.is_paused);
    heard(a);
    heard(b);
    release(from);
    say_large(from, "foo", 'x', 100000);
    cr_expect_not(from->peer.is_paused);
}

Test(pacing, publisher_continues_while_one_consumer_keeps_up)
{
    struct client *slow = join(0);
    struct client *fast = join(0);
    struct client *from = join(0);

    say(slow, "SUB foo 1\r\n");
    say(fast, "SUB * 1\r\n");
    for (int i = 0; i < 20; i++) {
        say_large(from, "foo", 'x', 100000);
        heard(fast);
        cr_expect_not(from->peer.is_paused);
    }
    cr_expect_gt(slow->peer.outbox.pending, PACE_BEHIND_BYTES);
}

/* Only data that was pending before counts, so a single message may have any size. */
Test(pacing, large_message_does_not_pause_the_publisher)
{
    struct client *a = join(0);
    struct client *from = join(0);

    say(a, "SUB foo 1\r\n");
    for (int i = 0; i < 3; i++) {
        say_large(from, "foo", 'x', (size_t)fixture.options.max_payload);
        cr_expect_not(from->peer.is_paused);
        heard(a);
    }
}

Test(pacing, publisher_is_paused_for_a_slow_queue_group)
{
    struct client *a = join(0);
    struct client *from = join(0);

    say(a, "SUB foo workers 1\r\n");
    fill(from, "foo");
    cr_expect(from->peer.is_paused);
}

Test(pacing, publisher_without_consumers_is_not_paused)
{
    struct client *from = join(0);

    fill(from, "foo");
    cr_expect_not(from->peer.is_paused);
}
