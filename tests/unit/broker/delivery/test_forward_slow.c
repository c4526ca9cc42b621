#include "node/broker/session/turn.h"
#include "node/broker/shard/keepalive.h"
#include "tests/unit/broker/beside_b.h"

#include <criterion/criterion.h>

/* A slow route loses messages, but no protocol lines. */

/* --- slow routes ------------------------------------------------------------------------------ */

static void with_small_outboxes(void)
{
    fixture_open(2);
    cluster_options(&fixture.options);
    fixture.options.cluster_max_pending = 10000;
    cluster_begin();
    b = fake_route_dials_in("b");
}

TestSuite(forward_to_slow, .init = with_small_outboxes, .fini = fixture_close);

static void publish_more_than_fits(struct client *a)
{
    for (int i = 0; i < 30; i++)
        say_large(a, "foo", 'x', 1000);
}

Test(forward_to_slow, slow_route_loses_messages_and_counts_them)
{
    unsigned got;

    fake_route_say(b, "RS+ $G foo\r\n");
    publish_more_than_fits(join(0));
    cr_expect_leq(b->route->peer.outbox.pending, 10000);
    got = count_of(fake_route_heard(b), "RMSG $G foo 1000\r\n");
    cr_expect_eq(got, 9);
    cr_expect_eq(b->route->link.dropped, 21);
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    publish_more_than_fits(join(1));
    cr_expect_eq(b->route->link.dropped, 42, "from another shard as well");
}

Test(forward_to_slow, closed_route_counts_the_messages_in_its_outbox)
{
    struct client *a = join(0);

    fake_route_say(b, "RS+ $G foo\r\nPING\r\n");
    say_large(a, "foo", 'x', 5000);
    say(a, "PUB foo 12\r\nRMSG $G x 0\n\r\nHPUB foo 12 14\r\nNATS/1.0\r\n\r\nhi\r\n");
    fake_route_say(b, "PING\r\n");
    say_large(a, "foo", 'x', 100);
    fake_route_leaves(b);
    cr_expect_eq(fixture.broker.losses.by_reason[LOSS_ROUTE_CLOSED], 4);
}

Test(forward_to_slow, slow_route_still_receives_protocol_lines)
{
    const char *text;

    fake_route_say(b, "RS+ $G foo\r\n");
    publish_more_than_fits(join(0));
    for (int i = 0; i < 200; i++)
        say(join(0), text_of("SUB some.subject.%d 1\r\n", i));
    for (int i = 0; i < 200; i++)
        fake_route_say(b, "PING\r\n");
    pass(2.5);
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    text = fake_route_heard(b);
    cr_expect_eq(count_of(text, "RS+ $G some.subject."), 200);
    cr_expect_eq(count_of(text, "PONG\r\n"), 200);
    cr_expect_eq(count_of(text, "PING\r\n"), 1);
    say(join(0), "PUB foo 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RMSG $G foo 2\r\nhi\r\n", "the route works again");
}

Test(forward_to_slow, slow_route_does_not_affect_other_routes)
{
    struct fake_route *c = another("c");
    struct client *a = subscriber(1, "SUB foo 1\r\n");
    struct client *from = join(0);

    fake_route_heard(c);
    fake_route_say(b, "RS+ $G foo\r\n");
    fake_route_say(c, "RS+ $G foo\r\n");
    for (int i = 0; i < 50; i++) {
        say_large(from, "foo", 'x', 1000);
        cr_assert_eq(count_of(fake_route_heard(c), "RMSG $G foo 1000\r\n"), 1);
        cr_assert_eq(count_of(heard(a), "MSG foo 1 1000\r\n"), 1);
    }
    cr_expect_gt(b->route->link.dropped, 0);
    cr_expect_eq(c->route->link.dropped, 0);
}

Test(forward_to_slow, endless_pings_do_not_fill_memory)
{
    struct bytes pings;
    size_t many = 100000;
    char *text = (char *)(uintptr_t)large(' ', 6 * many);

    for (size_t i = 0; i < many; i++)
        memcpy(text + 6 * i, "PING\r\n", 6);
    pings = bytes_of(text, 6 * many);
    for (int i = 0; i < 40 && !fake_route_is_cut(b); i++)
        fake_route_say_bytes(b, pings);
    cr_expect_eq(fake_route_status(b), STATUS_SLOW_PENDING);
}

/* --- several accounts ------------------------------------------------------------------------- */

static void two_shards(void)
{
    cluster_open(2);
    b = fake_route_dials_in("b");
}

TestSuite(forward_shared, .init = two_shards, .fini = fixture_close);

/* Returns how many bytes the route sends before it sends <text>. */
static size_t bytes_before(const char *text)
{
    const char *all = fake_route_heard(b);
    const char *at = strstr(all, text);

    cr_assert_not_null(at);
    return (size_t)(at - all);
}

Test(forward_shared, account_that_floods_a_route_hardly_delays_others)
{
    struct client *flood = join(0);
    struct client *other = join(0);

    cr_assert_eq(client_join(other, broker_account(&fixture.broker, bytes_of_str("OTHER"))),
                 STATUS_OK);
    fake_route_say(b, "RS+ $G foo\r\nRS+ OTHER bar\r\n");
    for (int i = 0; i < 2000; i++)
        say_large(flood, "foo", 'x', 1000);
    say(other, "PUB bar 5\r\nfirst\r\n");
    say(other, "PUB bar 6\r\nsecond\r\n");
    cr_expect_lt(bytes_before("RMSG OTHER bar 5\r\nfirst\r\nRMSG OTHER bar 6\r\nsecond\r\n"),
                 LINK_READY_BYTES + 2 * ROUTE_QUANTUM_BYTES);
}

/* The route must not go on holding a whole block for each message when the local subscribers have been written. */
Test(forward_shared, backlog_frees_the_blocks_that_it_has_shared_with_subscribers)
{
    struct client *from = join(0);
    struct client *local[8];
    struct route_queue *queue = &b->route->queue;

    for (int i = 0; i < 8; i++)
        local[i] = subscriber(0, "SUB foo 1\r\n");
    fake_route_say(b, "RS+ $G foo\r\n");
    for (int sent = 0; sent < 200; sent++) {
        struct block *input = block_take(&from->peer.shard->blocks, BLOCK_BYTES);
        int len =
            snprintf(input->data, input->capacity, "PUB foo 20000\r\n%s\r\n", large('x', 20000));

        turn_input(&from->peer, bytes_of(input->data, (size_t)len), input,
                   from->peer.shard->now_ns);
        block_unref(input);
        for (int i = 0; i < 8; i++)
            heard(local[i]);
    }
    cr_expect_gt(queue->pending, 3000000);
    cr_expect_lt(from->peer.shard->blocks.bytes_in_use, 2 * queue->pending);
}

Test(forward_shared, full_route_has_room_for_other_accounts)
{
    struct client *flood = join(0);
    struct client *other = join(0);

    fixture.options.cluster_max_pending = 1 << 20;
    cr_assert_eq(client_join(other, broker_account(&fixture.broker, bytes_of_str("OTHER"))),
                 STATUS_OK);
    fake_route_say(b, "RS+ $G foo\r\nRS+ OTHER bar\r\n");
    for (int i = 0; i < 2000; i++) {
        say_large(flood, "foo", 'x', 1000);
        release(flood);
    }
    cr_expect_gt(b->route->link.dropped, 0);
    say(other, "PUB bar 5\r\nfirst\r\n");
    cr_expect_gt(bytes_before("RMSG OTHER bar 5\r\nfirst\r\n"), 0);
}

/* Each publisher has its own account, A0, A1, ..., and the other node has subscribers in all of them. */
static void join_accounts(struct client **publishers, int count)
{
    for (int i = 0; i < count; i++) {
        publishers[i] = join(0);
        cr_assert_eq(client_join(publishers[i],
                                 broker_account(&fixture.broker, bytes_of_str(text_of("A%d", i)))),
                     STATUS_OK);
        fake_route_sayf(b, "RS+ A%d >\r\n", i);
    }
}

/* Two accounts fill the queue to a node that reads nothing. Returns the publisher of a third one. */
static struct client *fill_with_two_accounts(struct client *publishers[3])
{
    fixture.options.cluster_max_pending = 8 << 20;
    join_accounts(publishers, 3);
    for (int i = 0; i < 2; i++) {
        for (int n = 0; n < 400; n++) {
            release(publishers[i]);
            say_large(publishers[i], "foo", 'x', 30000);
        }
    }
    cr_expect_gt(b->route->link.dropped, 0);
    return publishers[2];
}

Test(forward_shared, two_busy_accounts_leave_room_for_a_third)
{
    struct client *publishers[3];
    struct client *quiet = fill_with_two_accounts(publishers);
    uint64_t dropped = b->route->link.dropped;
    const char *all;
    unsigned of_first;

    for (int n = 0; n < 10; n++)
        say(quiet, text_of("PUB small 1\r\n%d\r\n", n));
    cr_expect_leq(b->route->peer.outbox.pending + b->route->queue.pending,
                  (8u << 20) + ROUTE_SHARE_BYTES / 8);
    all = fake_route_heard(b);
    cr_expect_eq(count_of(all, "RMSG A2 small 1\r\n"), 10);
    of_first = count_of(all, "RMSG A0 foo 30000\r\n");
    cr_expect_gt(of_first, 70, "the first account keeps its share");
    cr_expect_gt(count_of(all, "RMSG A1 foo 30000\r\n"), 70);
    cr_expect_eq(of_first + count_of(all, "RMSG A1 foo 30000\r\n"), 800 - b->route->link.dropped,
                 "each lost message is counted");
    cr_expect_geq(b->route->link.dropped, dropped);
}

Test(forward_shared, ping_does_not_cancel_the_shares)
{
    struct client *publishers[3];
    struct client *quiet;

    b = natter_dials_in("c");
    quiet = fill_with_two_accounts(publishers);
    fake_route_say(b, "PING\r\n");
    say(quiet, "PUB small 1\r\n1\r\n");
    cr_expect_lt(bytes_before("RMSG A2 small 1\r\n"), LINK_READY_BYTES + 6 * ROUTE_QUANTUM_BYTES);
}

/* One message may be as large as all messages that may wait. */
Test(forward_shared, largest_message_leaves_room_for_other_accounts)
{
    struct client *publishers[2];
    const char *all;

    fixture.options.cluster_max_pending = fixture.options.max_payload;
    join_accounts(publishers, 2);
    say_large(publishers[0], "foo", 'x', (size_t)fixture.options.max_payload);
    say(publishers[1], "PUB small 1\r\n1\r\n");
    all = fake_route_heard(b);
    cr_expect_eq(count_of(all, "RMSG A0 foo "), 1);
    cr_expect_eq(count_of(all, "RMSG A1 small "), 1);
}

/* Everything that waits moves to the outbox when the node stops. That must not make the route a slow consumer. */
Test(forward_shared, all_waiting_messages_fit_into_the_outbox)
{
    struct client *publishers[5];

    fixture.options.cluster_max_pending = 24 << 20;
    join_accounts(publishers, 5);
    for (int n = 0; n < 250; n++) {
        for (int i = 4; i >= 0; i--) {
            if (i > 0 && n < 50)
                continue; /* the first account fills the route */
            release(publishers[i]);
            say_large(publishers[i], "foo", 'x', 500000);
        }
    }
    keepalive_flush(&b->route->peer);
    cr_expect_not(peer_is_closing(&b->route->peer));
    cr_expect_leq(b->route->peer.outbox.pending, (24u << 20) + ROUTE_SHARE_BYTES + 100);
}

/* Messages of one account stay in order, whole, and none is lost. Large ones consist of two slices. */
Test(forward_shared, waiting_messages_stay_in_order)
{
    struct client *publishers[3];
    const char *all;

    join_accounts(publishers, 3);
    for (int n = 0; n < 300; n++) {
        for (int i = 0; i < 3; i++)
            say_large(publishers[i], text_of("n.%04d", n), 'x', 6000);
    }
    all = fake_route_heard(b);
    for (int i = 0; i < 3; i++) {
        const char *at = all;

        for (int n = 0; n < 300 && at != NULL; n++)
            at = strstr(at,
                        text_of("RMSG A%d n.%04d 6000\r\n%.*s\r\n", i, n, 6000, large('x', 6000)));
        cr_expect_not_null(at, "account A%d", i);
    }
}

/* A node that stops sends PING, and closes the route when the PONG has arrived. */
Test(forward_shared, pong_follows_all_messages)
{
    struct client *a = join(0);
    const char *all;

    b = natter_dials_in("c");
    fake_route_say(b, "RS+ $G foo\r\n");
    for (int i = 0; i < 1000; i++)
        say_large(a, "foo", 'x', 1000);
    fake_route_say(b, "PING\r\n");
    all = fake_route_heard(b);
    cr_expect_eq(count_of(all, "RMSG $G foo 1000\r\n"), 1000);
    cr_expect_str_eq(all + strlen(all) - strlen("PONG\r\n"), "PONG\r\n");
}

Test(forward_shared, dropping_the_queue_counts_its_messages_and_keeps_interest_and_pongs)
{
    struct client *a = join(0);
    const char *all;
    unsigned got;

    b = natter_dials_in("c");
    fake_route_say(b, "RS+ $G foo\r\n");
    for (int i = 0; i < 1000; i++)
        say_large(a, "foo", 'x', 1000);
    say(a, "SUB bar 1\r\n");
    fake_route_say(b, "PING\r\n");
    route_drop_queued(b->route);
    all = fake_route_heard(b);
    got = count_of(all, "RMSG $G foo 1000\r\n");
    cr_expect_lt(got, 500);
    cr_expect_eq(b->route->link.dropped, 1000 - got);
    cr_expect_eq(fixture.broker.global.losses.by_reason[LOSS_ROUTE_FULL], 1000 - got);
    cr_expect_eq(count_of(all, "RS+ $G bar\r\n"), 1);
    cr_expect_eq(count_of(all, "PONG\r\n"), 1);
    say(a, "PUB foo 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RMSG $G foo 2\r\nhi\r\n");
}

Test(forward_shared, each_ping_is_answered_once)
{
    struct client *a = join(0);
    const char *all;

    b = natter_dials_in("c");
    fake_route_say(b, "RS+ $G foo\r\n");
    for (int i = 0; i < 1000; i++) {
        say_large(a, "foo", 'x', 1000);
        if (i % 300 == 299)
            fake_route_say(b, "PING\r\n");
    }
    all = fake_route_heard(b);
    cr_expect_eq(count_of(all, "PONG\r\n"), 3);
    cr_expect_eq(count_of(all, "RMSG $G foo 1000\r\n"), 1000);
    fake_route_say(b, "PING\r\n");
    cr_expect_str_eq(fake_route_heard(b), "PONG\r\n");
}
