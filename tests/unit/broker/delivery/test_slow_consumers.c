/* Clients that exceed max_pending. */
#include "tests/unit/broker/fixture.h"

#include <criterion/criterion.h>

static void open_one_shard(void)
{
    fixture_open(1);
}

TestSuite(slow_consumers, .init = open_one_shard, .fini = fixture_close);

static bool is_open(const struct client *c)
{
    return !peer_is_closing(&c->peer);
}

Test(slow_consumers, stopped_client_above_max_pending_is_closed_and_loses_its_output)
{
    struct client *slow = join(0);
    struct client *from = join(0);
    const char *one = "PUB foo 10000\r\n";

    fixture.options.max_pending = 100000;
    say(slow, "SUB foo 1\r\n");
    for (int i = 0; i < 9; i++)
        sayf(from, "%s%s\r\n", one, large('x', 10000));
    take(slow, 0);
    pass(2);
    cr_expect(is_open(slow));
    sayf(from, "%s%s\r\n", one, large('x', 10000));
    cr_expect_not(is_open(slow));
    cr_expect_eq(slow->peer.status, STATUS_SLOW_PENDING);
    cr_expect_eq(slow->peer.outbox.pending, 0, "no -ERR is sent, and pending data is discarded");
    cr_expect_eq(fixture.shards[0]->stats.slow_consumers, 1);
    cr_expect(is_open(from));
}

Test(slow_consumers, backend_above_max_pending_that_still_reads_gets_its_pending_messages)
{
    struct client *slow = join(0);
    struct client *from = join(0);

    fixture.options.max_pending = 100000;
    say(slow, "SUB foo 1\r\n");
    for (int i = 0; i < 9; i++) {
        say_large(from, "foo", 'x', 10000);
        take(slow, 0); /* its socket is full, so the node is not late */
    }
    pass(1.5);
    take(slow, 1);
    pass(1.5);
    say_large(from, "foo", 'x', 10000);
    cr_expect(is_open(slow), "the latest message does not count");
    pass(0.1);
    say_large(from, "foo", 'x', 10000);
    cr_expect_eq(slow->peer.status, STATUS_SLOW_PENDING);
    cr_expect_eq(count_of(heard(slow), "SG foo 1 10000\r\n"), 11);
    cr_expect_eq(usage_lost_total(&fixture.broker.losses), 0);
}

Test(slow_consumers, unread_replies_count_towards_max_pending)
{
    struct client *c = join_saying(0, "{\"verbose\":true}");

    fixture.options.max_pending = 10000;
    heard(c);
    for (int i = 0; i < 3000 && is_open(c); i++)
        say(c, "PING\r\n");
    cr_expect_not(is_open(c), "%zu bytes are pending", c->peer.outbox.pending);
    cr_expect_eq(c->peer.status, STATUS_SLOW_PENDING);
}

Test(slow_consumers, slow_consumer_does_not_affect_others)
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
}
