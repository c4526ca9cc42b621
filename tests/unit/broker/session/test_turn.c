#include "lib/base/clock.h"
#include "node/broker/session/turn.h"
#include "tests/unit/broker/fixture.h"

#include <criterion/criterion.h>

static void begin(void)
{
    fixture_open(1);
}

TestSuite(turn, .init = begin, .fini = fixture_close);

static size_t input(struct client *c, const char *text)
{
    return turn_input(&c->peer, bytes_of_str(text), NULL, fixture.now_ns);
}

Test(turn, input_consumes_complete_operations)
{
    struct client *c = join(0);

    cr_expect_eq(input(c, "PING\r\nPI"), 6);
    cr_expect_eq(input(c, "PI"), 0);
    cr_expect_str_eq(heard(c), "PONG\r\n");
}

Test(turn, messages_are_delivered_when_input_returns)
{
    struct client *c = join(0);

    input(c, "SUB foo 1\r\nPUB foo 2\r\nhi\r\nPUB foo 2\r\nho\r\n");
    cr_expect_str_eq(heard(c), "MSG foo 1 2\r\nhi\r\nMSG foo 1 2\r\nho\r\n");
    cr_expect_eq(fixture.shards[0]->stats.in_msgs, 2);
    cr_expect_eq(fixture.shards[0]->stats.in_bytes, 4);
}

Test(turn, input_updates_the_last_activity)
{
    struct client *c = join(0);

    fixture.now_ns += CLOCK_NS_PER_SEC;
    input(c, "PONG\r\n");
    cr_expect_eq(c->peer.heard_ns, fixture.now_ns);
    cr_expect_eq(fixture.shards[0]->now_ns, fixture.now_ns);
}

Test(turn, input_of_a_closing_client_is_ignored)
{
    struct client *c = join(0);

    peer_close(&c->peer, STATUS_SHUTDOWN);
    cr_expect_eq(input(c, "PING\r\n"), 0);
    cr_expect_str_eq(heard(c), "");
}

Test(turn, tick_runs_only_due_timers)
{
    struct client *c = join(0);
    uint64_t due = turn_next_due(fixture.shards[0]);

    turn_tick(fixture.shards[0], due - 1);
    cr_expect_str_eq(heard(c), "");
    turn_tick(fixture.shards[0], due);
    cr_expect_str_eq(heard(c), "PING\r\n");
    cr_expect_gt(turn_next_due(fixture.shards[0]), due);
}

Test(turn, changed_info_reaches_clients_that_support_it)
{
    struct client *modern = join(0);
    struct client *old = join_saying(0, "{\"verbose\":false,\"protocol\":0}");

    heard(old);
    turn_update_info(fixture.shards[0]);
    cr_expect_eq(count_of(heard(modern), "INFO {"), 1);
    cr_expect_str_eq(heard(old), "");
}

Test(turn, new_options_reach_every_client)
{
    struct client *c = join(0);
    static struct options changed;

    changed = fixture.options;
    changed.max_payload = 4;
    turn_set_options(fixture.shards[0], &changed);
    cr_expect_eq(c->peer.limits.payload_max, 4);
    cr_expect_eq(count_of(heard(c), "\"max_payload\":4"), 1);
    turn_set_options(fixture.shards[0], &fixture.options);
}
