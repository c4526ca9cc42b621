/* Lanes, as the other node sees them. Clients on shard 1 publish to "out", and one on shard 0 subscribes to "in". */
#include "node/broker/cluster/lanes.h"
#include "node/broker/delivery/delivery.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>
#include <string.h>

static struct fake_route *b;
static struct client *publisher;
static struct client *subscriber;

static void set_up(void)
{
    cluster_open(4);
    cluster_allow_lanes();
    fixture.options.cluster_lanes = LANES_ALWAYS;
    publisher = join(1);
    subscriber = join_saying(0, "{\"verbose\":false}"); /* it gets no further INFO */
    say(subscriber, "SUB in 1\r\n");
    heard(subscriber);
    b = fake_route_with_lanes("b");
    fake_route_say(b, "RS+ $G out\r\n");
}

TestSuite(lanes, .init = set_up, .fini = fixture_close);

static void tick(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        lanes_tick(&test_cluster);
        cluster_stop_shards(false);
    }
}

static uint64_t lost(enum loss reason)
{
    return fixture.broker.losses.by_reason[reason];
}

/* Returns the lane of shard 1, after its first barrier. */
static struct fake_route *open_outgoing(void)
{
    struct fake_route *lane;

    say(publisher, "PUB out 0\r\n\r\n");
    lane = fake_lane_joins(b, "IN 1");
    cluster_stop_shards(false);
    fake_route_heard(b);
    cr_assert_str_eq(fake_route_heard(lane), "LANE READY\r\nLANE BARRIER 1\r\n");
    return lane;
}

static struct fake_route *open_incoming(void)
{
    struct fake_route *lane = fake_lane_joins(b, "OUT 5");

    fake_route_say(lane, "LANE BARRIER 1\r\n");
    fake_route_say(b, "LANE BARRIER 1 1\r\n");
    cluster_stop_shards(false);
    cr_assert_str_eq(fake_route_heard(lane), "LANE READY\r\n");
    return lane;
}

/* --- opening --- */

Test(lanes, messages_keep_to_the_route_until_the_first_barrier_of_their_lane)
{
    struct fake_route *lane;

    say(publisher, "PUB out 1\r\n1\r\n");
    lane = fake_lane_joins(b, "IN 1");
    fixture.is_still = true;
    say(publisher, "PUB out 1\r\n2\r\n");
    cluster_stop_shards(false);
    say(publisher, "PUB out 1\r\n3\r\n");
    cr_assert_str_eq(fake_route_heard(b), "LANE WANT 1\r\nRMSG $G out 1\r\n1\r\n"
                                          "RMSG $G out 1\r\n2\r\nLANE BARRIER 1 1\r\n");
    cr_assert_str_eq(fake_route_heard(lane),
                     "LANE READY\r\nLANE BARRIER 1\r\nRMSG $G out 1\r\n3\r\n");
    cr_assert_eq(lanes_active(b->route), 1);
    cr_assert_eq(lanes_count(b->route, LANE_OUT_MSGS), 1);
    cr_assert_eq(cluster_traffic(&test_cluster, &fixture.shards[1]->stats).out_msgs, 3);
}

Test(lanes, node_that_has_dialled_the_route_dials_its_lanes_with_the_key)
{
    const char *key = "0123456789abcdef0123456789abcdef";
    struct fake_route *c;
    struct fake_route *lane;

    fake_route_say(b, gossip_about("c"));
    pass(1);
    c = fake_route_is_reached("c");
    c->version = NATTER_VERSION;
    c->more = ",\"lanes\":true";
    fake_route_introduces_itself(c);
    fake_route_sayf(c, "LANE KEY %s\r\nRS+ $G far\r\nLANE WANT 7\r\n", key);
    cr_assert_str_eq(fake_route_heard(fake_lane_is_reached()),
                     text_of("LANE JOIN %s IN 7\r\n", key));
    say(publisher, "PUB far 0\r\n\r\n");
    lane = fake_lane_is_reached();
    fake_route_say(lane, "INFO {}\r\nLANE READY\r\n");
    cluster_stop_shards(false);
    cr_assert_str_eq(fake_route_heard(lane),
                     text_of("LANE JOIN %s OUT 1\r\nLANE BARRIER 1\r\n", key));
}

Test(lanes, connection_with_another_key_or_less_protection_is_refused)
{
    const char *key = b->key;

    b->key = "0123456789abcdef0123456789abcdef";
    cr_assert_eq(fake_route_status(fake_lane_joins(b, "OUT 1")), STATUS_NOT_AUTHORIZED);
    b->key = "";
    cr_assert_eq(fake_route_status(fake_lane_joins(b, "OUT 1")), STATUS_NOT_AUTHORIZED);
    b->key = key;
    b->route->peer.tls_version = "1.3";
    cr_assert_eq(fake_route_status(fake_lane_joins(b, "OUT 1")), STATUS_NOT_AUTHORIZED);
    cr_assert_not(fake_route_is_cut(b));
}

Test(lanes, shard_has_one_lane_and_never_refuses_all)
{
    cr_assert_not(fake_route_is_cut(fake_lane_joins(b, "OUT 1")));
    cr_assert(fake_route_is_cut(fake_lane_joins(b, "OUT 1")));
    cr_assert(fake_route_is_cut(fake_lane_joins(b, "OUT 64")));
    fixture.options.cluster_lanes = LANES_NEVER;
    cr_assert(fake_route_is_cut(fake_lane_joins(b, "OUT 2")));
    say(publisher, "PUB out 0\r\n\r\n");
    cr_assert_str_eq(fake_route_heard(b), "RMSG $G out 0\r\n\r\n");
}

Test(lanes, node_that_does_not_know_lanes_gets_no_line_about_them)
{
    struct fake_route *old = natter_dials_in("c");

    open_outgoing();
    fake_route_say(old, "RS+ $G out\r\n");
    say(publisher, "SUB new 1\r\nPUB out 0\r\n\r\n");
    cluster_flush(&test_cluster);
    cr_assert_str_eq(fake_route_heard(old), "RS+ $G new\r\nRMSG $G out 0\r\n\r\nPING\r\n");
}

Test(lanes, lane_that_does_not_open_is_asked_for_less_and_less_often)
{
    say(publisher, "PUB out 0\r\n\r\n");
    fake_route_leaves(fake_lane_joins(b, "IN 1"));
    fake_route_heard(b);
    for (unsigned pause = LANES_RETRY_TICKS; pause <= 4 * LANES_RETRY_TICKS; pause *= 2) {
        tick(pause - 1);
        cr_assert_str_eq(fake_route_heard(b), "");
        tick(1);
        cr_assert_str_eq(fake_route_heard(b), "LANE WANT 1\r\n");
    }
}

Test(lanes, only_load_opens_a_lane_and_it_ends_when_the_load_has_gone)
{
    struct fake_route *lane;

    fixture.options.cluster_lanes = LANES_AUTO;
    say(publisher, "PUB out 0\r\n\r\n");
    tick(1);
    cr_assert_null(strstr(fake_route_heard(b), "LANE"));
    for (size_t bytes = 0; bytes < (size_t)LANES_BUSY_WORK * 256; bytes += 500000) {
        say_large(publisher, "out", 'x', 500000);
        fake_route_takes(b, SIZE_MAX);
    }
    tick(1);
    cr_assert_str_eq(fake_route_heard(b), "LANE WANT 1\r\n");
    lane = open_outgoing();
    say(publisher, "PUB out 1\r\n1\r\n");
    tick(LANES_IDLE_TICKS - 1);
    cr_assert_str_eq(fake_route_heard(b), "");
    tick(1);
    say(publisher, "PUB out 1\r\n2\r\n");
    cr_assert_str_eq(fake_route_heard(lane), "RMSG $G out 1\r\n1\r\nLANE LAST 2\r\n");
    cr_assert_str_eq(fake_route_heard(b), "LANE BARRIER 2 1\r\nRMSG $G out 1\r\n2\r\n");
    fake_route_say(lane, "LANE END\r\n");
    cr_assert(fake_route_is_cut(lane));
    fake_route_leaves(lane);
    cluster_stop_shards(false);
    cr_assert_not(fake_route_is_cut(b));
    cr_assert_eq(fixture.broker.losses.perhaps, 0);
}

static void send_work(struct client *from, const char *subject, struct fake_route *to, size_t work)
{
    say_large(from, subject, 'x', work * 256);
    fake_route_takes(to, SIZE_MAX);
}

Test(lanes, busy_home_shard_opens_lanes_for_all_shards_that_are_not_idle)
{
    struct client *second = join(2);
    struct client *third = join(3);
    struct fake_route *c = fake_route_with_lanes("c");

    fixture.options.cluster_lanes = LANES_AUTO;
    fake_route_say(c, "RS+ $G far\r\n");
    for (int i = 0; i < 3; i++) {
        send_work(publisher, "out", b, LANES_BUSY_WORK / 2);
        tick(1);
        cr_assert_str_eq(fake_route_heard(b), "");
    }
    send_work(publisher, "out", b, LANES_BUSY_WORK / 2);
    send_work(second, "far", c, LANES_BUSY_WORK / 2);
    send_work(third, "out", b, LANES_IDLE_WORK / 2);
    tick(1);
    cr_assert_str_eq(fake_route_heard(b), "LANE WANT 1\r\n");
    cr_assert_str_eq(fake_route_heard(c), "LANE WANT 2\r\n");
}

/* --- order --- */

Test(lanes, barrier_separates_the_messages_of_a_publisher_that_moves)
{
    struct fake_route *lane = open_outgoing();

    say(publisher, "PUB out 1\r\n1\r\n");
    cluster_stop_shards(true); /* nothing has moved */
    cr_assert(peer_move(&publisher->peer, fixture.shards[0]));
    cluster_stop_shards(true);
    say(publisher, "PUB out 1\r\n2\r\n");
    cr_assert_str_eq(fake_route_heard(lane), "RMSG $G out 1\r\n1\r\nLANE BARRIER 2\r\n");
    cr_assert_str_eq(fake_route_heard(b), "LANE BARRIER 2 1\r\nRMSG $G out 1\r\n2\r\n");
}

Test(lanes, nothing_behind_a_barrier_is_delivered_until_all_connections_have_reached_it)
{
    struct fake_route *first = open_incoming();
    struct fake_route *later = fake_lane_joins(b, "OUT 6");

    fake_route_say(later, "LANE BARRIER 3\r\nRMSG $G in 1\r\n3\r\n");
    fake_route_say(b, "LANE BARRIER 2 1\r\nRMSG $G in 1\r\n2\r\nLANE BARRIER 3 2\r\n");
    cluster_stop_shards(true);
    cr_assert_str_eq(heard(subscriber), "");
    fixture.is_still = true;
    fake_route_say(first, "RMSG $G in 1\r\n1\r\nLANE BARRIER 2\r\nLANE LAST 3\r\n");
    cluster_stop_shards(false);
    fixture_carry();
    cr_assert_str_eq(heard(subscriber),
                     "MSG in 1 1\r\n1\r\nMSG in 1 1\r\n2\r\nMSG in 1 1\r\n3\r\n");
    cr_assert_str_eq(fake_route_heard(first), "LANE END\r\n");
    fake_route_leaves(first);
    cluster_stop_shards(false);
    cr_assert_not(fake_route_is_cut(b));
}

Test(lanes, incoming_lanes_spread_over_the_other_shards)
{
    struct fake_route *lanes[3];
    unsigned shards = 0;

    for (unsigned i = 0; i < 3; i++) {
        lanes[i] = fake_lane_joins(b, text_of("OUT %u", i + 1));
        fake_route_say(lanes[i], "LANE BARRIER 1\r\n");
    }
    fake_route_say(b, "LANE BARRIER 1 3\r\n");
    cluster_stop_shards(false);
    for (unsigned i = 0; i < 3; i++)
        shards |= 1u << lanes[i]->route->peer.shard->index;
    cr_assert_eq(shards, 14);
}

Test(lanes, request_names_the_mark_behind_the_interest_in_its_reply)
{
    struct fake_route *lane = open_outgoing();
    unsigned long long mark;

    say(publisher, "SUB reply 1\r\nPUB out reply 0\r\n\r\n");
    say(publisher, "PUB out 0\r\n\r\n");
    mark = fixture.broker.global.interest_count;
    cr_assert_str_eq(fake_route_heard(b), text_of("RS+ $G reply\r\nLANE MARK 0 %llu\r\n", mark));
    cr_assert_str_eq(
        fake_route_heard(lane),
        text_of("LANE AFTER 0 %llu\r\nRMSG $G out reply 0\r\n\r\nRMSG $G out 0\r\n\r\n", mark));
}

Test(lanes, message_waits_for_the_mark_of_its_account)
{
    struct fake_route *lane = open_incoming();

    fake_route_say(lane, "LANE AFTER 9 2\r\nRMSG $G in reply 0\r\n\r\n");
    fake_route_say(b, "LANE MARK 9 1\r\nLANE MARK 8 2\r\n");
    cr_assert(peer_is_waiting(&lane->route->peer));
    fake_route_say(b, "RS+ $G reply\r\nLANE MARK 9 2\r\n");
    cr_assert_not(peer_is_waiting(&lane->route->peer));
    fake_route_say(lane, "");
    cr_assert_str_eq(heard(subscriber), "MSG in 1 reply 0\r\n\r\n");
}

Test(lanes, marks_work_for_accounts_with_high_numbers)
{
    struct fake_route *out = open_outgoing();
    struct account *account;
    struct client *c = join(publisher->peer.shard->index);

    do
        account = broker_account(&fixture.broker,
                                 bytes_of_str(text_of("a%u", fixture.broker.accounts.count)));
    while (account->index < 4096);
    cr_assert_eq(client_join(c, account), STATUS_OK);
    fake_route_say(b, "RS+ a4096 out\r\n");
    say(c, "SUB reply 1\r\nPUB out 0\r\n\r\n");
    cr_assert_str_eq(fake_route_heard(b), "RS+ a4096 reply\r\nLANE MARK 4096 1\r\n");
    cr_assert_str_eq(fake_route_heard(out), "LANE AFTER 4096 1\r\nRMSG a4096 out 0\r\n\r\n");
}

Test(lanes, message_waits_for_the_mark_of_an_account_with_a_high_number)
{
    struct fake_route *lane = open_incoming();

    fake_route_say(lane, "LANE AFTER 262143 1\r\n");
    cr_assert(peer_is_waiting(&lane->route->peer));
    fake_route_say(b, "LANE MARK 262143 1\r\n");
    cr_assert_not(peer_is_waiting(&lane->route->peer));
}

Test(lanes, flood_of_interest_ends_the_lanes)
{
    struct fake_route *lane = open_outgoing();

    for (unsigned i = 0; lanes_active(b->route) > 0 && lane->route->lane->is_listed; i++) {
        cr_assert_lt(i, 1000);
        sayf(subscriber, "SUB %s.%u %u\r\n", large('x', 4000), i, i + 2);
        cluster_stop_shards(false);
        pass(0.001);
    }
    cr_assert_str_eq(fake_route_heard(lane), "LANE LAST 2\r\n");
}

Test(lanes, pong_behind_a_fence_follows_a_barrier)
{
    struct fake_route *lane = open_outgoing();

    fake_route_say(b, "PING\r\nLANE FENCE\r\nPING\r\n");
    cluster_stop_shards(false);
    cr_assert_str_eq(fake_route_heard(b), "PONG\r\nLANE BARRIER 2 1\r\nPONG\r\n");
    cr_assert_str_eq(fake_route_heard(lane), "LANE BARRIER 2\r\n");
}

/* A hub needs this before a leaf node may send by another node. */
Test(lanes, flush_follows_the_messages_on_lanes_which_stay_open)
{
    struct fake_route *lane = open_outgoing();

    cluster_flush(&test_cluster);
    cr_assert_not(cluster_is_flushed(&test_cluster));
    cluster_stop_shards(false);
    cr_assert_str_eq(fake_route_heard(lane), "LANE BARRIER 2\r\n");
    cr_assert_str_eq(fake_route_heard(b), "LANE BARRIER 2 1\r\nLANE FENCE\r\nPING\r\n");
    cr_assert_not(cluster_is_flushed(&test_cluster));
    fake_route_say(b, "PONG\r\n");
    cr_assert(cluster_is_flushed(&test_cluster));
}

Test(lanes, node_that_stops_ends_its_lanes_and_waits_for_those_of_others)
{
    struct fake_route *lane = open_outgoing();

    lanes_leave(&test_cluster);
    cluster_stop_shards(true);
    cluster_flush(&test_cluster);
    cr_assert_str_eq(fake_route_heard(b), "LANE BARRIER 2 1\r\nLANE FENCE\r\nPING\r\n");
    fake_route_say(b, "PONG\r\n");
    cr_assert_not(cluster_is_flushed(&test_cluster));
    fake_route_say(lane, "LANE END\r\n");
    cr_assert(cluster_is_flushed(&test_cluster));
}

Test(lanes, account_with_last_values_keeps_to_the_route)
{
    struct fake_route *lane = open_outgoing();

    configure("last_value: [ {subject: out, history: 2} ]");
    pass(0.01);
    say(publisher, "PUB out 1\r\n1\r\n");
    cr_assert_not_null(strstr(fake_route_heard(b), "LVER 1 "));
    cr_assert_str_eq(fake_route_heard(lane), "");
}

/* The sending node has its own connection to the hub, whose plain subscribers would get the message twice. */
Test(lanes, queue_message_without_a_member_does_not_go_on_to_a_hub_that_is_a_nats_server)
{
    struct fake_route *lane = open_incoming();
    struct leaf *hub;

    fake_leafs_begin();
    hub = fake_hub_accepts("");
    hub->is_natter = false;
    fake_leaf_say(hub, "LS+ jobs q 1\r\n");
    fake_leaf_heard(hub);
    fake_route_say(lane, "RMSG $G jobs | q 0\r\n\r\n");
    cr_assert_str_eq(fake_leaf_heard(hub), "");
    cr_assert_eq(lost(LOSS_NO_QUEUE_MEMBER), 1);
}

/* --- failures --- */

Test(lanes, later_messages_do_not_overtake_those_of_a_broken_lane)
{
    struct fake_route *lane = open_outgoing();

    say(publisher, "PUB out 1\r\n1\r\n");
    fake_route_leaves(lane);
    say(publisher, "PUB out 1\r\n2\r\n");
    cluster_stop_shards(false);
    cr_assert_eq(fake_route_status(b), STATUS_LANE_BROKEN);
    cr_assert_str_eq(fake_route_heard(b), "");
    cr_assert_eq(lost(LOSS_ROUTE_CLOSED), 2);
}

Test(lanes, broken_incoming_lane_closes_the_route_and_the_other_lanes)
{
    struct fake_route *outgoing = open_outgoing();

    fake_route_leaves(open_incoming());
    cluster_stop_shards(false);
    cr_assert_eq(fake_route_status(b), STATUS_LANE_BROKEN);
    cr_assert(fake_route_is_cut(outgoing));
}

Test(lanes, full_lane_drops_and_counts_messages_for_its_route)
{
    open_outgoing();
    fixture.options.cluster_max_pending = 300000;
    for (unsigned i = 0; i < 5; i++)
        say_large(publisher, "out", 'x', 100000);
    cr_assert_eq(lost(LOSS_ROUTE_FULL), 3);
    cr_assert_eq(lanes_count(b->route, LANE_DROPPED), 3);
    cr_assert_not(fake_route_is_cut(b));
}

Test(lanes, silent_lane_counts_as_one_stale_route)
{
    struct fake_route *lane = open_outgoing();

    for (unsigned i = 0; i < 20 && !fake_route_is_cut(lane); i++) {
        fake_route_say(b, "PONG\r\n");
        pass(1);
    }
    cluster_stop_shards(false);
    cr_assert_eq(fake_route_status(b), STATUS_STALE);
    cr_assert_eq(fixture.shards[0]->stats.stale_routes + fixture.shards[1]->stats.stale_routes, 1);
}

Test(lanes, barrier_that_takes_too_long_closes_the_route)
{
    open_incoming();
    fake_route_say(b, "LANE BARRIER 2 1\r\n");
    tick(2);
    cr_assert_str_eq(fake_route_heard(b), "PING\r\n", "it shows that it is alive");
    tick(LANES_BARRIER_TICKS - 2);
    cr_assert_not(fake_route_is_cut(b));
    tick(1);
    cr_assert_eq(fake_route_status(b), STATUS_LANE_BROKEN);
}

Test(lanes, route_waits_at_a_barrier_for_as_long_as_a_slow_lane_brings_messages)
{
    struct fake_route *lane = open_incoming();

    fake_route_say(b, "LANE BARRIER 2 1\r\n");
    for (int i = 0; i < 4; i++) {
        tick(LANES_BARRIER_TICKS / 2);
        fake_route_say(lane, "RMSG $G in 0\r\n\r\n");
    }
    cr_assert_not(fake_route_is_cut(b));
    tick(LANES_BARRIER_TICKS + 1);
    cr_assert_eq(fake_route_status(b), STATUS_LANE_BROKEN);
}

Test(lanes, lane_that_waits_at_a_barrier_shows_that_it_is_alive)
{
    struct fake_route *lane = open_incoming();

    fake_route_say(lane, "LANE BARRIER 2\r\n");
    for (int i = 0; i < 40; i++) {
        fake_route_say(b, "PONG\r\n");
        pass((double)fixture.options.cluster_ping_interval_ns / 4e9);
        if (i % 8 == 7)
            cr_assert_not_null(strstr(fake_route_heard(lane), "PING\r\n"));
    }
    cr_assert_not(fake_route_is_cut(lane));
}

Test(lanes, new_route_delivers_nothing_before_the_lanes_of_the_old_one_have_closed)
{
    struct fake_route *lane = open_incoming();

    fake_route_leaves(b);
    b = fake_route_with_lanes("b");
    fake_route_say(b, "RMSG $G in 1\r\n2\r\n");
    fake_route_say(lane, "RMSG $G in 1\r\n1\r\n");
    cluster_stop_shards(false);
    cr_assert(fake_route_is_cut(lane));
    cr_assert_str_eq(heard(subscriber), "MSG in 1 1\r\n1\r\nMSG in 1 1\r\n2\r\n");
}

Test(lanes, lane_carries_no_interest_and_no_message_before_its_barrier)
{
    struct fake_route *early = fake_lane_joins(b, "OUT 1");
    struct fake_route *wrong = fake_lane_joins(b, "OUT 2");

    fake_route_say(early, "RMSG $G in 0\r\n\r\n");
    fake_route_say(wrong, "RS+ $G foo\r\n");
    cr_assert_eq(fake_route_status(early), STATUS_PROTOCOL_ORDER);
    cr_assert_eq(fake_route_status(wrong), STATUS_PROTOCOL_ORDER);
    cr_assert_str_eq(heard(subscriber), "");
}

/* --- pauses --- */

Test(lanes, lane_is_held_for_a_subscriber_that_is_behind)
{
    struct fake_route *lane = open_incoming();

    fixture.options.max_pending = 2 << 20;
    for (int i = 0; i < 7; i++)
        fake_route_sayf(lane, "RMSG $G in 290000\r\n%s\r\n", large('x', 290000));
    take(subscriber, 1);
    fixture.keeps_holds = true;
    for (int i = 0; i < 4; i++)
        fake_route_sayf(lane, "RMSG $G in 290000\r\n%s\r\n", large('x', 290000));
    cr_expect_eq(held_ms(&lane->route->peer), 2);
}
