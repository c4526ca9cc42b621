/* A leaf node moves from this node to node "b" of the same hub. */
#include "node/broker/cluster/membership.h"
#include "node/broker/leafnode/leaf_handover.h"
#include "node/broker/session/turn.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define LOOP_SUBJECT "$LDS.0123456789012345678901"

static struct fake_route *other_node;

static void hub_of_two_nodes(void)
{
    cluster_open(1);
    fake_leafs_begin();
    fixture.options.cluster_ping_interval_ns = fixture.options.ping_interval_ns;
    fixture.broker.leafnode_url = "10.0.0.13:7422";
    other_node = fake_route_connects("b");
    other_node->more = ",\"lnoc\":true,\"lnocu\":true,\"leafnode_urls\":[\"10.0.0.2:7422\"]";
    fake_route_introduces_itself(other_node);
    fake_route_heard(other_node);
}

TestSuite(leaf_handover, .init = hub_of_two_nodes, .fini = fixture_close);

/* It has a member of a queue group, and has answered its first PING. */
static struct leaf *site_joins(const char *name)
{
    struct leaf *leaf = fake_leaf_connects();

    fake_leaf_say(leaf, text_of("CONNECT {\"name\":\"%s\"}\r\nLS+ jobs w 1\r\n", name));
    pass(2.5);
    fake_leaf_say(leaf, "PONG\r\n");
    pass(1);
    fake_leaf_heard(leaf);
    fake_route_heard(other_node);
    return leaf;
}

/* --- dead connections ------------------------------------------------------------------------- */

Test(leaf_handover, other_nodes_learn_that_a_leaf_node_has_connected)
{
    fake_leaf_say(site_joins("west"), "LS+ " LOOP_SUBJECT "\r\n");
    cr_expect_str_eq(fake_route_heard(other_node), "LS+ west $G " LOOP_SUBJECT "\r\n");
}

Test(leaf_handover, dead_connection_gets_no_queue_messages_after_the_leaf_node_has_moved)
{
    struct client *publisher;

    site_joins("west");
    fake_route_say(other_node, "LS+ west $G " LOOP_SUBJECT "\r\nLS+ west $G jobs w 1\r\n");
    pass(5);
    publisher = join(0);
    for (int i = 0; i < 50; i++)
        say(publisher, "PUB jobs 2\r\nhi\r\n");
    cr_expect_eq(count_of(fake_route_heard(other_node), "RMSG $G jobs | w 2\r\n"), 50);
}

Test(leaf_handover, leaf_node_that_answers_stays_when_another_uses_its_name)
{
    struct leaf *leaf = site_joins("west");
    struct leaf *stranger = site_joins("north");

    fake_route_say(other_node, "LS+ west $G " LOOP_SUBJECT "\r\n");
    cr_expect_eq(count_of(fake_leaf_heard(leaf), "PING\r\n"), 1);
    cr_expect_eq(count_of(fake_leaf_heard(stranger), "PING\r\n"), 0);
    pass(1);
    fake_leaf_say(leaf, "PONG\r\n");
    pass(5);
    cr_expect_eq(leafnodes_count(fixture.broker.leafnodes), 2);
}

Test(leaf_handover, dead_connection_to_this_node_ends_when_its_cluster_connects_again)
{
    struct leaf *dead = site_joins("west");

    fake_leaf_say(fake_leaf_joins("west"), "LS+ " LOOP_SUBJECT "\r\n");
    pass(5);
    cr_expect_eq(dead->peer.status, STATUS_STALE);
}

/* --- drain ------------------------------------------------------------------------------------ */

static void drain(void)
{
    membership_begin_lame_duck(&test_cluster);
    leaf_handover_begin(fixture.broker.leafnodes);
    turn_end(fixture.shards[0]);
    pass(0.1);
}

Test(leaf_handover, messages_on_their_way_arrive_before_the_connection_closes)
{
    struct leaf *leaf = site_joins("west");
    struct client *client = join(0);
    const char *text;

    say(client, "SUB news 1\r\nPUB jobs 2\r\nhi\r\n");
    drain();
    heard(client);
    text = fake_leaf_heard(leaf);
    cr_expect_eq(count_of(text, "LMSG jobs | w 2\r\n"), 1);
    cr_expect_eq(count_of(text, "\"leafnode_urls\":[\"10.0.0.2:7422\"]"), 1, "%s", text);
    cr_expect_eq(count_of(text, "LS- news\r\n"), 1);
    cr_expect_str_eq(text + strlen(text) - 6, "PING\r\n");
    cr_expect_eq(count_of(fake_route_heard(other_node), "LS- west $G jobs w\r\n"), 1);

    fake_leaf_say(leaf, "LS+ late\r\nLMSG news 2\r\nhi\r\n");
    say(client, "SUB more 2\r\nPUB late 2\r\nhi\r\n");
    cr_expect_str_eq(heard(client), "MSG news 1 2\r\nhi\r\n");
    cr_expect_str_empty(fake_leaf_heard(leaf));
    cr_expect_not(leaf_handover_is_done(fixture.broker.leafnodes));
    fake_leaf_say(leaf, "PONG\r\n");
    cr_expect_eq(leaf->peer.status, STATUS_SHUTDOWN);
    cr_expect(leaf_handover_is_done(fixture.broker.leafnodes));
}

Test(leaf_handover, silent_leaf_nodes_do_not_hold_up_the_node)
{
    site_joins("west");
    site_joins("north");
    drain();
    pass(5);
    cr_expect(leaf_handover_is_done(fixture.broker.leafnodes));
    cr_expect_eq(leafnodes_count(fixture.broker.leafnodes), 0);
}

Test(leaf_handover, last_node_of_a_hub_keeps_its_leaf_nodes)
{
    struct leaf *leaf = site_joins("west");

    fake_route_leaves(other_node);
    drain();
    say(join(0), "PUB jobs 2\r\nhi\r\n");
    cr_expect_eq(count_of(fake_leaf_heard(leaf), "LMSG jobs"), 1);
    cr_expect(leaf_handover_is_done(fixture.broker.leafnodes));
}

/* Drains a node with no_advertise, whose only peer has <more> in its INFO. Returns whether its leaf node stays. */
static bool leaf_node_stays_beside(const char *more)
{
    struct leaf *leaf = site_joins("west");

    fixture.broker.leafnode_url = NULL;
    fake_route_leaves(other_node);
    other_node = fake_route_connects("c");
    other_node->more = more;
    fake_route_introduces_itself(other_node);
    drain();
    say(join(0), "PUB jobs 2\r\nhi\r\n");
    return count_of(fake_leaf_heard(leaf), "LMSG jobs") == 1;
}

Test(leaf_handover, leaf_nodes_stay_if_no_other_node_has_a_leaf_port)
{
    cr_expect(leaf_node_stays_beside(""));
}

Test(leaf_handover, leaf_nodes_move_if_another_node_has_a_leaf_port_that_it_does_not_advertise)
{
    cr_expect_not(leaf_node_stays_beside(",\"leafnode_urls\":[]"));
}

Test(leaf_handover, node_that_drains_keeps_its_own_hub)
{
    struct leaf *hub = fake_hub_accepts("");

    drain();
    cr_expect_str_empty(fake_leaf_heard(hub));
}

Test(leaf_handover, leaf_node_connects_again_at_once_only_if_it_was_handed_over)
{
    struct leaf *hub = fake_hub_accepts("");

    peer_close(&hub->peer, STATUS_PEER_CLOSED);
    cr_expect_not(lost_hubs.is_handed_over);
    hub = fake_hub_accepts("");
    fake_leaf_say(hub, "INFO {\"ldm\":true}\r\n");
    peer_close(&hub->peer, STATUS_PEER_CLOSED);
    cr_expect(lost_hubs.is_handed_over);
}

/* --- a leaf node that moves, as its hub sees it ----------------------------------------------- */

Test(leaf_handover, leaf_node_cannot_move_to_the_node_that_hands_it_over)
{
    const char *connect =
        "CONNECT {\"name\":\"west\",\"remote_account\":\"$G\",\"natter_proto\":1}\r\n";
    struct leaf *first = fake_leaf_connects();
    struct leaf *second;

    fake_leaf_say(first, connect);
    leaf_handover_begin(fixture.broker.leafnodes);
    pass(0.1);
    second = fake_leaf_connects();
    fake_leaf_say(second, connect);
    cr_expect_eq(first->peer.status, STATUS_OK);
    cr_expect_eq(second->peer.status, STATUS_SHUTDOWN);
}

static struct leaf *moving_site_is_asked(void)
{
    struct leaf *leaf = fake_leaf_connects();

    fake_leaf_say(leaf, "CONNECT {\"name\":\"west\",\"natter_proto\":1}\r\nLS+ news\r\n");
    drain();
    cr_expect_eq(count_of(fake_leaf_heard(leaf), "\"ldm\":true"), 1);
    fake_route_heard(other_node);
    return leaf;
}

Test(leaf_handover, interest_ends_only_when_the_leaf_node_has_moved_and_the_routes_are_read)
{
    struct leaf *leaf = moving_site_is_asked();

    fake_leaf_say(leaf, "INFO {\"ldm\":true}\r\n");
    pass(0.1);
    cr_expect_str_eq(fake_route_heard(other_node), "PING\r\n");
    fake_route_say(other_node, "RMSG $G news 2\r\nhi\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "LMSG news 2\r\nhi\r\n");
    fake_route_say(other_node, "PONG\r\nPONG\r\n");
    pass(0.1);
    cr_expect_eq(count_of(fake_route_heard(other_node), "LS- west $G news"), 1);
}

Test(leaf_handover, leaf_node_that_does_not_move_is_closed)
{
    moving_site_is_asked();
    pass(10);
    cr_expect(leaf_handover_is_done(fixture.broker.leafnodes));
}

Test(leaf_handover, fence_returns_behind_the_messages_that_are_on_the_routes)
{
    struct leaf *leaf = fake_leaf_connects();

    fake_leaf_say(leaf, "CONNECT {\"name\":\"west\",\"natter_proto\":1}\r\nLS+ news\r\n");
    fake_leaf_heard(leaf);
    fake_route_heard(other_node);
    fake_leaf_say(leaf, LEAF_FENCE LEAF_FENCE);
    pass(0.2);
    cr_expect_str_eq(fake_route_heard(other_node), "PING\r\n");
    cr_expect_str_empty(fake_leaf_heard(leaf));
    fake_route_say(other_node, "RMSG $G news 2\r\nhi\r\nPONG\r\nPONG\r\n");
    pass(0.2);
    cr_expect_str_eq(fake_leaf_heard(leaf), "LMSG news 2\r\nhi\r\n" LEAF_FENCE);
}

/* The leaf node stops dropping copies when the fence returns. */
Test(leaf_handover, fence_waits_for_a_late_node)
{
    struct leaf *leaf = site_joins("west");

    fake_leaf_say(leaf, LEAF_FENCE);
    pass(1.5);
    cr_expect_null(strstr(fake_leaf_heard(leaf), LEAF_FENCE));
    fake_route_leaves(other_node);
    pass(0.01);
    cr_expect_not_null(strstr(fake_leaf_heard(leaf), LEAF_FENCE));
}

Test(leaf_handover, fences_before_the_login_or_beyond_the_limit_are_ignored)
{
    struct leaf *leaf = site_joins("west");
    size_t answers = 0;

    fake_leaf_say(fake_leaf_connects(), LEAF_FENCE);
    pass(0.1);
    cr_expect_str_empty(fake_route_heard(other_node));
    for (int i = 0; i < LEAF_FENCES_MAX + 10; i++) {
        fake_route_say(other_node, "PONG\r\n");
        fake_leaf_say(leaf, LEAF_FENCE);
        pass(0.002);
        fake_route_say(other_node, "PONG\r\n");
        pass(0.002);
        answers += count_of(fake_leaf_heard(leaf), LEAF_FENCE);
    }
    cr_expect_eq(answers, LEAF_FENCES_MAX);
}

/* --- this node moves -------------------------------------------------------------------------- */

static struct leaf *old_hub;
static struct leaf *new_hub;

static struct client *begin_moving(void)
{
    struct client *client = join(0);

    say(client, "SUB news 1\r\n");
    old_hub = fake_hub_accepts("");
    fake_leaf_say(old_hub, "LS+ up\r\nINFO {\"ldm\":true}\r\n");
    cr_expect_eq(lost_hubs.count, 1);
    new_hub = fake_hub_accepts("");
    fake_leaf_say(new_hub, "LS+ up\r\n");
    return client;
}

static void switch_hubs(void)
{
    pass(0.15);
    fake_leaf_say(new_hub, "PONG\r\n");
    pass(0.3);
    cr_expect_eq(count_of(fake_leaf_heard(old_hub), "\"ldm\":true"), 1);
}

Test(leaf_handover, messages_for_the_hub_take_one_connection_at_any_time)
{
    struct client *client = begin_moving();

    say(client, "PUB up 1\r\na\r\n");
    cr_expect_str_eq(fake_leaf_heard(old_hub), "LMSG up 1\r\na\r\n");
    cr_expect_str_empty(fake_leaf_heard(new_hub));
    switch_hubs();
    say(client, "PUB up 1\r\nb\r\n");
    cr_expect_str_empty(fake_leaf_heard(old_hub));
    peer_close(&old_hub->peer, STATUS_PEER_CLOSED);
    cr_expect_eq(count_of(fake_leaf_heard(new_hub), "LMSG up 1\r\nb"), 1);
    cr_expect_eq(lost_hubs.count, 1);
}

Test(leaf_handover, messages_of_the_hub_do_not_return_to_it_on_the_other_connection)
{
    begin_moving();
    switch_hubs();
    fake_leaf_say(old_hub, "LMSG up 1\r\na\r\n");
    peer_close(&old_hub->peer, STATUS_PEER_CLOSED);
    cr_expect_eq(count_of(fake_leaf_heard(new_hub), "LMSG"), 0);
}

Test(leaf_handover, messages_on_both_connections_are_delivered_once_and_in_order)
{
    struct client *client = begin_moving();

    fake_leaf_say(new_hub, "LMSG news 1\r\nb\r\n");
    fake_leaf_say(old_hub, "LMSG news 1\r\na\r\nLMSG news 1\r\nb\r\n");
    switch_hubs();
    fake_leaf_say(old_hub, "LMSG news 1\r\nb\r\n");
    peer_close(&old_hub->peer, STATUS_PEER_CLOSED);
    fake_leaf_say(new_hub, "LMSG news 1\r\nb\r\nLMSG news 1\r\nb\r\nLMSG news 1\r\nc\r\n");
    cr_expect_str_eq(heard(client),
                     "MSG news 1 1\r\na\r\nMSG news 1 1\r\nb\r\nMSG news 1 1\r\nb\r\n"
                     "MSG news 1 1\r\nb\r\nMSG news 1 1\r\nc\r\n");
}

Test(leaf_handover, copy_that_names_a_queue_group_reaches_only_that_group)
{
    struct client *client = begin_moving();

    say(client, "SUB news w 2\r\n");
    fake_leaf_say(old_hub, "LMSG news 1\r\na\r\n");
    fake_leaf_say(new_hub, "LMSG news | w 1\r\na\r\n");
    cr_expect_str_eq(heard(client), "MSG news 1 1\r\na\r\nMSG news 2 1\r\na\r\n");
}

Test(leaf_handover, old_connection_goes_on_if_the_new_one_fails)
{
    struct client *client = begin_moving();

    peer_close(&new_hub->peer, STATUS_PEER_CLOSED);
    cr_expect_eq(lost_hubs.count, 2);
    say(client, "PUB up 1\r\na\r\n");
    cr_expect_str_eq(fake_leaf_heard(old_hub), "LMSG up 1\r\na\r\n");
}

Test(leaf_handover, new_connection_takes_over_if_the_old_one_fails)
{
    struct client *client = begin_moving();

    peer_close(&old_hub->peer, STATUS_PEER_CLOSED);
    say(client, "PUB up 1\r\na\r\n");
    cr_expect_str_eq(fake_leaf_heard(new_hub), "LMSG up 1\r\na\r\n");
}

Test(leaf_handover, connections_do_not_overlap_if_only_one_carries_headers)
{
    old_hub = fake_hub_accepts("");
    fake_leaf_say(old_hub, "INFO {\"ldm\":true}\r\n");
    new_hub = fake_hub_is_reached();
    fake_leaf_say(new_hub,
                  "INFO {\"server_id\":\"N\",\"client_id\":3,\"info_on_connect\":true}\r\n");
    cr_expect_eq(old_hub->peer.status, STATUS_SHUTDOWN);
    cr_expect_not(peer_is_closing(&new_hub->peer));
}

Test(leaf_handover, hub_that_never_closes_the_old_connection_does_not_hold_up_the_new_one)
{
    begin_moving();
    switch_hubs();
    pass(3.5);
    cr_expect_eq(leafnodes_count(fixture.broker.leafnodes), 1);
    cr_expect_not(new_hub->peer.is_output_paused || peer_is_waiting(&new_hub->peer));
}

Test(leaf_handover, too_many_messages_on_one_connection_end_the_move)
{
    begin_moving();
    for (int i = 0; i < 300000 && lost_hubs.count == 1; i++) {
        char text[64];

        snprintf(text, sizeof text, "LMSG other 6\r\n%06d\r\n", i);
        fake_leaf_say(old_hub, text);
    }
    cr_expect_eq(lost_hubs.count, 2);
    cr_expect_not(peer_is_closing(&old_hub->peer));
}

/* --- equal messages --------------------------------------------------------------------------- */

#define BEAT "LMSG news 1\r\nb\r\n"

static uint64_t lost_in_move(void)
{
    return fixture.broker.losses.by_reason[LOSS_ROUTE_CLOSED];
}

/* Two beats come before the hub knows the new connection. With <is_busy>, one more comes on both in each round. */
static struct client *switch_with_fences(bool is_busy)
{
    struct client *client = begin_moving();
    const char *text;

    old_hub->is_natter = new_hub->is_natter = true;
    fake_leaf_say(old_hub, BEAT BEAT);
    pass(0.15);
    fake_leaf_say(new_hub, "PONG\r\n");
    for (int i = 0; count_of(text = fake_leaf_heard(old_hub), "\"ldm\":true") == 0; i++) {
        cr_assert_lt(i, 1000);
        if (count_of(text, LEAF_FENCE) > 0) {
            cr_assert_eq(count_of(fake_leaf_heard(new_hub), LEAF_FENCE), 1);
            fake_leaf_say(new_hub, is_busy ? BEAT LEAF_FENCE : LEAF_FENCE);
            fake_leaf_say(old_hub, is_busy ? BEAT LEAF_FENCE : LEAF_FENCE);
        }
        pass(0.005);
    }
    heard(client);
    return client;
}

Test(leaf_handover, message_that_equals_an_early_one_is_not_taken_for_its_copy)
{
    struct client *client = switch_with_fences(false);

    fake_leaf_say(old_hub, BEAT);
    peer_close(&old_hub->peer, STATUS_PEER_CLOSED);
    fake_leaf_say(new_hub, BEAT BEAT BEAT);
    cr_expect_eq(count_of(heard(client), "MSG news"), 3);
    cr_expect_eq(lost_in_move(), 0);
}

Test(leaf_handover, equal_messages_without_a_pause_are_counted_if_they_are_dropped)
{
    struct client *client = switch_with_fences(true);

    peer_close(&old_hub->peer, STATUS_PEER_CLOSED);
    fake_leaf_say(new_hub, BEAT BEAT BEAT);
    cr_expect_eq(count_of(heard(client), "MSG news"), 2, "one early beat is in doubt");
    cr_expect_eq(lost_in_move(), 1);
}

Test(leaf_handover, copy_is_dropped_however_late_it_comes_before_the_last_fence)
{
    struct client *client = switch_with_fences(false);

    fake_leaf_say(old_hub, BEAT);
    peer_close(&old_hub->peer, STATUS_PEER_CLOSED);
    for (int i = 0; i < 10; i++) {
        pass(0.5);
        fake_leaf_say(new_hub, "PONG\r\n");
    }
    fake_leaf_say(new_hub, BEAT LEAF_FENCE);
    cr_expect_eq(count_of(heard(client), "MSG news"), 1);
    cr_expect_eq(lost_in_move(), 0);
    fake_leaf_say(new_hub, "INFO {\"ldm\":true}\r\n");
    cr_expect_eq(lost_hubs.count, 2, "the move has ended, so the next one can begin");
}

Test(leaf_handover, dropped_copy_is_counted_if_the_old_connection_never_brings_the_message)
{
    begin_moving();
    fake_leaf_say(new_hub, BEAT BEAT "LMSG jobs | w 1\r\na\r\n");
    fake_leaf_say(old_hub, BEAT);
    peer_close(&old_hub->peer, STATUS_READ_ERROR);
    cr_expect_eq(lost_in_move(), 1);
}

Test(leaf_handover, either_connection_may_close_at_any_time_of_a_move)
{
    for (int steps = 0; steps < 24; steps++) {
        begin_moving();
        old_hub->is_natter = new_hub->is_natter = true;
        fake_leaf_say(old_hub, BEAT);
        for (int i = 0; i < steps / 2; i++) {
            pass(i < 3 ? 0.1 : 0.003);
            fake_leaf_say(old_hub, LEAF_FENCE);
            if (!peer_is_waiting(&new_hub->peer))
                fake_leaf_say(new_hub, "PONG\r\n" LEAF_FENCE);
        }
        peer_close(steps % 2 == 0 ? &old_hub->peer : &new_hub->peer, STATUS_READ_ERROR);
        cr_expect_not(new_hub->peer.is_output_paused);
        peer_close(steps % 2 == 0 ? &new_hub->peer : &old_hub->peer, STATUS_READ_ERROR);
        cr_expect_eq(lost_hubs.count, 2);
        pass(2);
        lost_hubs.count = 0;
    }
}
