/* The rules that routes and leaf connections share. */
#include "lib/base/clock.h"
#include "node/broker/session/turn.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

static void two_shards(void)
{
    cluster_open(2);
    fake_leafs_begin();
}

TestSuite(link, .init = two_shards, .fini = fixture_close);

static uint64_t lost_as_too_large(void)
{
    return fixture.broker.global.losses.by_reason[LOSS_TOO_LARGE];
}

/* --- input that is too large ------------------------------------------------------------------ */

static void expect_that_large_input_is_skipped(struct leaf *other)
{
    size_t size = (size_t)fixture.options.max_payload + 1;
    struct client *reader = join(0);

    say(reader, "SUB > 1\r\n");
    fake_leaf_say(other, text_of("LMSG big %zu\r\n", size));
    fake_leaf_say(other, large('x', size));
    fake_leaf_say(other, "\r\nLMSG ");
    fake_leaf_say(other, large('s', LINK_LINE_MAX));
    fake_leaf_say(other, " 2\r\nhi\r\nLMSG word ");
    fake_leaf_say(other, large('r', CONTROL_LINE_BYTES_MAX + 1));
    fake_leaf_say(other, " 2\r\nhi\r\nLS+ ");
    fake_leaf_say(other, large('s', LINK_LINE_MAX));
    fake_leaf_say(other, "\r\nLMSG small 2\r\nok\r\n");
    cr_expect_str_eq(heard(reader), "MSG small 1 2\r\nok\r\n");
    cr_expect_eq(lost_as_too_large(), 3);
}

Test(link, hub_skips_what_is_too_large)
{
    expect_that_large_input_is_skipped(fake_leaf_joins("west"));
}

Test(link, leaf_node_skips_what_is_too_large)
{
    expect_that_large_input_is_skipped(fake_hub_accepts(""));
}

Test(link, nothing_is_skipped_before_the_login)
{
    struct leaf *leaf = fake_leaf_connects();

    fake_leaf_say(leaf, "LMSG big 100000\r\n");
    cr_expect_eq(leaf->peer.status, STATUS_PAYLOAD_TOO_LARGE);
}

/* --- output that is too large ----------------------------------------------------------------- */

Test(link, leaf_node_drops_only_the_messages_that_exceed_the_max_payload_of_its_hub)
{
    struct leaf *hub = fake_hub_accepts(",\"max_payload\":4");
    struct leaf *other = fake_leaf_joins("west");

    fake_leaf_say(hub, "LS+ a\r\n");
    fake_leaf_say(other, "LS+ a\r\n");
    fake_leaf_heard(hub);
    fake_leaf_heard(other);
    for (unsigned shard = 0; shard < 2; shard++) {
        say(join(shard), "PUB a 4\r\nfour\r\nPUB a 5\r\nfive!\r\nPUB a 3\r\nend\r\n");
        cr_expect_str_eq(fake_leaf_heard(hub), "LMSG a 4\r\nfour\r\nLMSG a 3\r\nend\r\n");
        cr_expect_eq(count_of(fake_leaf_heard(other), "LMSG a "), 3);
        cr_expect_eq(lost_as_too_large(), shard + 1);
    }
    fake_leaf_say(hub, "INFO {\"max_payload\":5}\r\n");
    say(join(0), "PUB a 5\r\nfive!\r\n");
    cr_expect_str_eq(fake_leaf_heard(hub), "LMSG a 5\r\nfive!\r\n");
}

Test(link, hub_tells_its_leaf_nodes_when_its_max_payload_changes)
{
    struct leaf *leaf = fake_leaf_joins("west");

    turn_set_options(fixture.shards[0], &fixture.options);
    cr_expect_str_empty(fake_leaf_heard(leaf));
    fixture.options.max_payload = 12345;
    turn_set_options(fixture.shards[0], &fixture.options);
    cr_expect_eq(count_of(fake_leaf_heard(leaf), "\"max_payload\":12345"), 1);
}

/* Other servers may send longer reply subjects than the clients of this node. */
Test(link, message_with_a_line_that_is_too_long_is_not_passed_on)
{
    struct fake_route *node = fake_route_dials_in("b");
    struct leaf *from = fake_leaf_joins("north");
    struct leaf *leaf = fake_leaf_joins("west");

    fake_leaf_say(leaf, "LS+ orders\r\n");
    fake_route_say(node, "RS+ $G orders\r\n");
    fake_leaf_heard(leaf);
    fake_route_heard(node);
    fake_leaf_say(from, text_of("LMSG orders %s 2\r\nhi\r\nLMSG orders 2\r\nok\r\n",
                                large('r', CONTROL_LINE_BYTES_MAX)));
    cr_expect(is_text(fake_leaf_heard(leaf), "LMSG orders 2\r\nok\r\n"));
    cr_expect(is_text(fake_route_heard(node), "RMSG $G orders 2\r\nok\r\n"));
    cr_expect_eq(lost_as_too_large(), 2);
}

Test(link, interest_with_a_line_that_is_too_long_is_not_passed_on)
{
    struct leaf *from = fake_leaf_joins("north");
    struct leaf *leaf = fake_leaf_joins("west");

    fake_leaf_say(from, text_of("LS+ %s %s 1\r\nLS+ ok\r\n", large('s', 40000), large('q', 40000)));
    cr_expect(is_text(fake_leaf_heard(leaf), "LS+ ok\r\n"));
}

/* --- the size of a queue group ---------------------------------------------------------------- */

static struct client *publisher;
static unsigned published;
static void (*unlock)(struct account_lock *lock);

/* Another shard may publish whenever the lock is free. */
static void unlock_and_publish(struct account_lock *lock)
{
    unlock(lock);
    if (lock != &fixture.broker.global.lock)
        return;
    turn_input(&publisher->peer, bytes_of_str("PUB jobs 2\r\nhi\r\n"), NULL, fixture.now_ns);
    published++;
}

static void say_while_another_shard_publishes(struct peer *p, const char *line)
{
    struct lock_callbacks *lock =
        (struct lock_callbacks *)(uintptr_t)fixture.broker.global.lock.callbacks;

    publisher = join(1);
    unlock = lock->write_end;
    lock->write_end = unlock_and_publish;
    turn_input(p, bytes_of_str(line), NULL, fixture.now_ns);
    lock->write_end = unlock;
    fixture_carry();
    cr_assert_gt(published, 0);
}

Test(link, no_message_is_lost_while_the_group_of_a_leaf_node_changes_its_size)
{
    struct fake_route *node = fake_route_dials_in("b");
    struct leaf *other = fake_leaf_joins("north");
    struct leaf *leaf = fake_leaf_joins("west");

    fake_leaf_say(leaf, "LS+ jobs w 2\r\n");
    fake_route_heard(node);
    fake_leaf_heard(other);
    say_while_another_shard_publishes(&leaf->peer, "LS+ jobs w 3\r\n");
    cr_expect_eq(count_of(fake_leaf_heard(leaf), "LMSG jobs | w 2\r\n"), published);
    cr_expect_str_eq(fake_route_heard(node), "RS+ $G jobs w 3\r\n");
    cr_expect_str_eq(fake_leaf_heard(other), "LS+ jobs w 3\r\n");
}

Test(link, no_message_is_lost_while_the_group_of_another_node_changes_its_size)
{
    struct fake_route *node = fake_route_dials_in("b");

    fake_route_say(node, "RS+ $G jobs w 2\r\n");
    say_while_another_shard_publishes(&node->route->peer, "RS+ $G jobs w 1\r\n");
    cr_expect_eq(count_of(fake_route_heard(node), "RMSG $G jobs | w 2\r\n"), published);
}
