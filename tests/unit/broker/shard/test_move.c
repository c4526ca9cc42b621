/* Moving a client to another shard: peer_move() in peer.h. */
#include "lib/base/clock.h"
#include "tests/unit/broker/fixture.h"
#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>
#include <stdio.h>

static void open_three_shards(void)
{
    fixture_open(3);
}

TestSuite(move, .init = open_three_shards, .fini = fixture_close);

static void move(struct client *c, unsigned to)
{
    cr_assert(peer_move(&c->peer, fixture.shards[to]));
    fixture_check();
}

Test(move, client_is_found_on_its_new_shard)
{
    struct client *c = join(0);

    move(c, 1);
    cr_expect_eq(c->peer.shard, fixture.shards[1]);
    cr_expect_null(shard_find(fixture.shards[0], c->peer.cid));
    cr_expect_eq(shard_find(fixture.shards[1], c->peer.cid), &c->peer);
    cr_expect_eq(table_count(&fixture.shards[0]->by_cid), 0);
    cr_expect_eq(table_count(&fixture.shards[1]->by_cid), 1);
}

Test(move, subscriptions_move_along)
{
    struct client *c = join(0);
    struct client *from[3];

    say(c, "SUB foo 1\r\nSUB bar workers 2\r\n");
    for (unsigned i = 0; i < 3; i++)
        say(from[i] = join(i), "PUB foo 1\r\nx\r\nPUB bar 1\r\ny\r\n");
    heard(c);
    for (unsigned to = 1; to < 4; to++) {
        move(c, to % 3);
        for (unsigned i = 0; i < 3; i++) {
            say(from[i], "PUB foo 1\r\nx\r\nPUB bar 1\r\ny\r\n");
            cr_expect_str_eq(heard(c), "MSG foo 1 1\r\nx\r\nMSG bar 2 1\r\ny\r\n");
        }
    }
    say(c, "UNSUB 1\r\nUNSUB 2\r\n");
    cr_expect_eq(fixture.broker.global.interest.entry_count, 0);
}

Test(move, pending_output_moves_along_in_order)
{
    struct client *c = join(0);
    const char *big = large('x', 50000);

    say(c, "SUB foo 1\r\nPUB foo 1\r\n1\r\n");
    say_large(c, "foo", 'x', 50000);
    say(c, "PUB foo 1\r\n2\r\n");
    move(c, 2);
    cr_expect_eq(fixture.shards[0]->blocks.bytes_in_use, 0);
    cr_expect_eq(flows_next(&fixture.shards[2]->ready), &c->peer,
                 "the new shard must write the output");
    say(c, "PUB foo 1\r\n3\r\n");
    cr_expect(is_text(heard(c), text_of("MSG foo 1 1\r\n1\r\nMSG foo 1 50000\r\n%s\r\n"
                                        "MSG foo 1 1\r\n2\r\nMSG foo 1 1\r\n3\r\n",
                                        big)));
}

Test(move, partial_operation_continues_after_the_move)
{
    struct client *c = join(0);

    say(c, "SUB foo 1\r\nPUB foo 5\r\nhe");
    move(c, 1);
    say(c, "llo\r\nPI");
    move(c, 2);
    say(c, "NG\r\n");
    cr_expect_str_eq(heard(c), "MSG foo 1 5\r\nhello\r\nPONG\r\n");
}

Test(move, delivery_counts_and_maxima_move_along)
{
    struct client *c = join(0);
    struct client *from = join(1);

    say(c, "SUB foo 1\r\nUNSUB 1 3\r\n");
    say(from, "PUB foo 1\r\n1\r\n");
    move(c, 1);
    say(from, "PUB foo 1\r\n2\r\nPUB foo 1\r\n3\r\nPUB foo 1\r\n4\r\n");
    cr_expect_str_eq(heard(c), "MSG foo 1 1\r\n1\r\nMSG foo 1 1\r\n2\r\nMSG foo 1 1\r\n3\r\n");
}

Test(move, keepalive_continues_on_the_new_shard)
{
    struct client *c;

    fixture.options.ping_interval_ns = 10 * (int64_t)CLOCK_NS_PER_SEC;
    c = join(0);
    pass(1);
    move(c, 1);
    cr_expect_eq(timers_next_due(&fixture.shards[0]->timers), TIMERS_NEVER);
    pass(1.5);
    cr_expect_str_eq(heard(c), "PING\r\n");
    move(c, 2);
    say(c, "PONG\r\n");
    cr_expect_gt(c->peer.rtt_ns, 0);
}

Test(move, write_deadline_continues_on_the_new_shard)
{
    struct client *c = join(0);

    say(c, "SUB foo 1\r\n");
    say_large(c, "foo", 'x', 100000);
    take(c, 10);
    pass(6);
    move(c, 1);
    pass(3);
    cr_expect_not(peer_is_closing(&c->peer));
    pass(1.5);
    cr_expect_eq(c->peer.status, STATUS_SLOW_DEADLINE);
}

Test(move, queue_group_keeps_all_members)
{
    struct client *member[3];
    struct client *from = join(0);
    unsigned total = 0;

    for (unsigned i = 0; i < 3; i++)
        say(member[i] = join(i), "SUB foo workers 1\r\n");
    for (unsigned step = 0; step < 60; step++) {
        move(member[step % 3], (step * 7 + 1) % 3);
        say(from, "PUB foo 1\r\nx\r\nPUB foo 1\r\ny\r\n");
    }
    for (unsigned i = 0; i < 3; i++) {
        unsigned count = count_of(heard(member[i]), "MSG");

        cr_expect_gt(count, 15);
        total += count;
    }
    cr_expect_eq(total, 120);
}

Test(move, held_publisher_is_held_again_on_the_new_shard)
{
    struct client *slow = join(1);
    struct client *from = join(0);

    fixture.options.max_pending = 2000000;
    say(slow, "SUB foo 1\r\n");
    for (int i = 0; i < 16; i++)
        say_large(from, "foo", 'x', 100000);
    take(slow, 1);
    fixture.keeps_holds = true;
    say_large(from, "foo", 'x', 130000);
    cr_assert(peer_is_held(&from->peer));
    move(from, 1);
    cr_assert_not(peer_is_held(&from->peer));
    say_large(from, "foo", 'x', 130000);
    cr_expect_eq(held_ms(&from->peer), 31, "it waits for both messages");
}

/* If any allocation fails, the client must stay completely on its shard. */
Test(move, out_of_memory_leaves_the_client_on_its_shard)
{
    struct client *c = join(0);
    bool has_moved = false;

    fixture.options.ping_interval_ns = 10 * (int64_t)CLOCK_NS_PER_SEC;
    say(c, "SUB foo 1\r\nPUB foo 2\r\nhi\r\n");
    for (uint32_t nth = 1; !has_moved; nth++) {
        out_of_memory_begin(nth, true);
        has_moved = peer_move(&c->peer, fixture.shards[1]);
        out_of_memory_end();
        fixture_check();
        cr_expect_eq(c->peer.shard, fixture.shards[has_moved ? 1 : 0]);
        cr_expect(timer_is_set(&c->peer.deadline.timer), "no timer is set (allocation %u)", nth);
    }
    cr_expect_str_eq(heard(c), "MSG foo 1 2\r\nhi\r\n");
}

Test(move, random_moves_lose_and_reorder_nothing)
{
    struct random r;
    struct client *c[6];
    unsigned sent = 0;

    random_init(&r, 5);
    for (unsigned i = 0; i < 6; i++)
        say(c[i] = join(i % 3), i < 4 ? "SUB n.* 1\r\n" : "SUB n.> workers 1\r\n");
    for (unsigned step = 0; step < 400; step++) {
        move(c[random_below(&r, 6)], random_below(&r, 3) % 3);
        sayf(c[5], "PUB n.%u 4\r\n%04u\r\n", random_below(&r, 3), sent++);
    }
    for (unsigned i = 0; i < 4; i++) {
        const char *at = heard(c[i]);

        for (unsigned n = 0; n < sent; n++) {
            at = strstr(at, " 4\r\n");
            cr_assert_not_null(at);
            cr_assert_eq(strncmp(at + 4, text_of("%04u", n), 4), 0, "client %u message %u", i, n);
            at += 4;
        }
    }
    cr_expect_eq(count_of(heard(c[4]), "MSG") + count_of(heard(c[5]), "MSG"), sent);
}
