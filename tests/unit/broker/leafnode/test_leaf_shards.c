/* Leaf connections on other shards than the home shard. */
#include "node/broker/leafnode/leaf_shards.h"

#include "node/broker/leafnode/leaf_handover.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

#define LOOP_SUBJECT "$LDS.0123456789012345678901"

static struct fake_route *other_node;

static void node_of_four_shards(void)
{
    cluster_open(4);
    fake_leafs_begin();
    fixture.options.cluster_ping_interval_ns = fixture.options.ping_interval_ns;
    fixture.broker.leafnode_url = "10.0.0.13:7422";
    other_node = natter_dials_in("b");
}

TestSuite(leaf_shards, .init = node_of_four_shards, .fini = fixture_close);

static struct leaf *natter_joins(const char *name, unsigned shard)
{
    struct leaf *leaf = fake_leaf_connects();

    fake_leaf_say(leaf, text_of("CONNECT {\"name\":\"%s\",\"version\":\"2.10.0-natter\","
                                "\"remote_account\":\"A\",\"value_versions\":true}\r\n",
                                name));
    fake_leaf_heard(leaf);
    return shard == SHARD_HOME ? leaf : fake_leaf_moves(leaf, shard);
}

static bool may_move(const struct leaf *leaf)
{
    return leaf_shards_may_move(leaf, fixture.now_ns);
}

/* --- messages and interest -------------------------------------------------------------------- */

Test(leaf_shards, message_reaches_each_connection_once_wherever_it_is)
{
    struct leaf *leafs[] = {natter_joins("a", 1), natter_joins("b", 2), natter_joins("c", 0),
                            natter_joins("d", 2), natter_joins("e", 1)};
    struct client *client = join(3);

    say(client, "SUB news 1\r\n");
    fake_route_say(other_node, "RS+ $G news\r\n");
    for (size_t i = 0; i < 5; i++)
        fake_leaf_say(leafs[i], "LS+ news\r\n");
    fake_leaf_say(leafs[0], "LMSG news 2\r\nhi\r\n");
    for (size_t i = 0; i < 5; i++)
        cr_expect_eq(count_of(fake_leaf_heard(leafs[i]), "LMSG news 2\r\nhi\r\n"), i > 0);
    cr_expect_str_eq(heard(client), "MSG news 1 2\r\nhi\r\n");
    cr_expect_eq(count_of(fake_route_heard(other_node), "news 2\r\nhi\r\n"), 1);
}

static struct leaf *node_of_west_joins(const char *name, unsigned shard)
{
    struct leaf *leaf = fake_leaf_connects();

    fake_leaf_say(leaf, text_of("CONNECT {\"name\":\"%s\",\"version\":\"2.10.0-natter\","
                                "\"cluster\":\"west\",\"remote_account\":\"A\"}\r\n",
                                name));
    fake_leaf_heard(leaf);
    return fake_leaf_moves(leaf, shard);
}

/* The sender's cluster has already served its own member. */
Test(leaf_shards, mapped_message_does_not_return_for_a_queue_group)
{
    struct leaf *sender, *neighbour;

    configure("mappings { old.x: new.x }");
    sender = node_of_west_joins("west-1", 1);
    neighbour = node_of_west_joins("west-2", 2);
    fake_leaf_say(neighbour, "LS+ *.x q 1\r\n");
    fake_leaf_say(sender, "LMSG old.x 2\r\nhi\r\n");
    cr_expect_eq(count_of(fake_leaf_heard(sender), "LMSG"), 0);
    cr_expect_eq(count_of(fake_leaf_heard(neighbour), "LMSG"), 0);
}

Test(leaf_shards, messages_between_other_shards_leave_the_home_shard_alone)
{
    struct leaf *west = natter_joins("west", 1);
    struct leaf *north = natter_joins("north", 2);

    fake_leaf_say(north, "LS+ news\r\n");
    fixture.is_still = true;
    peer_says(&west->peer, bytes_of_str("LMSG news 2\r\nhi\r\n"));
    cr_expect_null(fixture.rings[1][SHARD_HOME].first);
    fixture_carry();
    cr_expect_str_eq(fake_leaf_heard(north), "LMSG news 2\r\nhi\r\n");
    cr_expect_eq(fixture.shards[1]->stats.leaf_in_msgs, 1);
    cr_expect_eq(fixture.shards[2]->stats.leaf_out_bytes, 2);
}

Test(leaf_shards, interest_from_any_shard_wakes_the_shard_of_the_connection)
{
    struct leaf *west = natter_joins("west", 1);

    say(join(0), "SUB a 1\r\n");
    cr_expect_str_eq(fake_leaf_heard(west), "LS+ a\r\n");
    say(join(2), "SUB b 1\r\n");
    cr_expect_str_eq(fake_leaf_heard(west), "LS+ b\r\n");
    fake_route_say(other_node, "RS+ $G c\r\n");
    cr_expect_str_eq(fake_leaf_heard(west), "LS+ c\r\n");
    fake_leaf_say(natter_joins("north", 3), "LS+ d\r\n");
    cr_expect_str_eq(fake_leaf_heard(west), "LS+ d\r\n");
}

Test(leaf_shards, request_follows_the_interest_in_its_reply_subject)
{
    struct leaf *west = natter_joins("west", 1);
    struct leaf *north = natter_joins("north", 3);

    fake_leaf_say(west, "LS+ ask\r\n");
    say(join(2), "SUB r1 1\r\nPUB ask r1 0\r\n\r\n");
    cr_expect_str_eq(fake_leaf_heard(west), "LS+ r1\r\nLMSG ask r1 0\r\n\r\n");
    fake_leaf_say(north, "LS+ r2\r\nLMSG ask r2 0\r\n\r\n");
    cr_expect_str_eq(fake_leaf_heard(west), "LS+ r2\r\nLMSG ask r2 0\r\n\r\n");
}

Test(leaf_shards, messages_stay_in_order_while_the_connection_moves)
{
    struct leaf *west = natter_joins("west", 0);
    struct client *publisher = join(2);

    fake_leaf_say(west, "LS+ n\r\n");
    for (unsigned i = 1; i <= 4; i++) {
        sayf(publisher, "PUB n 1\r\n%u\r\n", i);
        fake_leaf_moves(west, i % 4);
    }
    say(publisher, "PUB n 1\r\n5\r\n");
    cr_expect_str_eq(fake_leaf_heard(west), "LMSG n 1\r\n1\r\nLMSG n 1\r\n2\r\nLMSG n 1\r\n3\r\n"
                                            "LMSG n 1\r\n4\r\nLMSG n 1\r\n5\r\n");
}

/* --- queue groups ----------------------------------------------------------------------------- */

Test(leaf_shards, rerouted_message_stays_one_for_its_queue_group_on_another_shard)
{
    struct leaf *west = natter_joins("west", 1);
    struct leaf *north = natter_joins("north", 2);

    fake_leaf_say(north, "LS+ jobs w 1\r\nLS+ jobs\r\n");
    fake_leaf_say(west, "LMSG jobs | w w w 2\r\nhi\r\n");
    cr_expect_str_eq(fake_leaf_heard(north), "LMSG jobs | w w w w 2\r\nhi\r\n");
}

Test(leaf_shards, message_without_a_member_returns_to_its_sender_only_once)
{
    struct leaf *west = natter_joins("west", 1);

    fake_leaf_say(west, "LS+ jobs w 1\r\nLMSG jobs | w 2\r\nhi\r\n");
    cr_expect_str_eq(fake_leaf_heard(west), "LMSG jobs | w w w 2\r\nhi\r\n");
    fake_leaf_say(west, "LMSG jobs | w w w w 2\r\nhi\r\n");
    cr_expect_str_empty(fake_leaf_heard(west));
}

Test(leaf_shards, rerouted_messages_of_a_leaf_node_may_go_to_any_node)
{
    struct leaf *west = natter_joins("west", 1);

    fake_route_say(other_node, "RS+ $G jobs w 1\r\n");
    for (unsigned i = 10; i < 30; i++)
        fake_leaf_say(west, text_of("LMSG jobs | w w w 2\r\n%u\r\n", i));
    cr_expect_eq(count_of(fake_route_heard(other_node), "jobs | w w w 2\r\n"), 20);
}

/* --- visits of the home shard ----------------------------------------------------------------- */

Test(leaf_shards, leaf_node_that_connects_again_replaces_its_connection)
{
    struct leaf *earlier = natter_joins("west", 2);
    struct leaf *other = natter_joins("north", 2);

    cr_expect(!natter_joins("west", 0)->peer.is_closing);
    cr_expect_eq(earlier->peer.status, STATUS_DUPLICATE_LEAF);
    cr_expect(!other->peer.is_closing);
    cr_expect_eq(leafnodes_count(fixture.broker.leafnodes), 2);
}

Test(leaf_shards, hub_whose_cluster_is_also_a_leaf_node_is_a_ring)
{
    natter_joins("west", 3);
    cr_expect_eq(fake_hub_accepts(",\"cluster\":\"west\"")->peer.status, STATUS_LEAF_LOOP);
}

Test(leaf_shards, leaf_node_learns_new_addresses)
{
    struct leaf *west = natter_joins("west", 1);
    struct fake_route *n = fake_route_connects("c");

    n->more = ",\"leafnode_urls\":[\"10.0.0.3:7422\"]";
    fake_route_introduces_itself(n);
    cr_expect_eq(count_of(fake_leaf_heard(west), "\"10.0.0.3:7422\""), 1);
}

Test(leaf_shards, connection_is_probed_when_its_cluster_connects_again)
{
    struct leaf *west = fake_leaf_moves(fake_leaf_joins("west"), 2);
    struct leaf *again = fake_leaf_connects();

    fake_leaf_say(again, "CONNECT {\"name\":\"w2\",\"cluster\":\"west\"}\r\n");
    fake_leaf_say(again, "LS+ " LOOP_SUBJECT "\r\n");
    cr_expect_str_eq(fake_leaf_heard(west), "PING\r\n");
}

Test(leaf_shards, hub_is_known_until_it_closes_on_another_shard)
{
    struct leaf *hub = fake_leaf_moves(fake_hub_accepts(""), 1);

    cr_expect(leafnodes_find_hub(fixture.broker.leafnodes, &fake_hub_remote, NULL));
    peer_close(&hub->peer, STATUS_PEER_CLOSED);
    cr_expect(lost_hubs.count == 1 && lost_hubs.is_away);
    cr_expect(!leafnodes_find_hub(fixture.broker.leafnodes, &fake_hub_remote, NULL));
}

/* --- coming home ------------------------------------------------------------------------------ */

Test(leaf_shards, connection_comes_home_for_info_and_goes_on_in_order)
{
    struct leaf *hub = fake_leaf_moves(fake_hub_accepts(""), 1);
    struct client *client = join(2);

    say(client, "SUB n 1\r\n");
    fake_leaf_say(hub, "LMSG n 1\r\n1\r\nINFO {\"leafnode_urls\":[\"10.0.0.8:7422\"]}\r\n"
                       "LMSG n 1\r\n2\r\n");
    cr_expect_eq(lost_hubs.learned, 0);
    cr_expect_eq(fake_leafs_fetch(), 1);
    cr_expect_eq(lost_hubs.learned, 1);
    cr_expect_str_eq(heard(client), "MSG n 1 1\r\n1\r\nMSG n 1 1\r\n2\r\n");
    cr_expect(!may_move(hub));
    pass(1.1);
    cr_expect(may_move(hub));
}

Test(leaf_shards, ring_through_two_shards_is_found)
{
    struct leaf *west = natter_joins("west", 1);
    struct leaf *north = natter_joins("north", 2);

    fake_leaf_say(west, "LS+ " LOOP_SUBJECT "\r\n");
    fake_leaf_say(north, "LS+ " LOOP_SUBJECT "\r\n");
    cr_expect_eq(fake_leafs_fetch(), 2);
    cr_expect(!west->peer.is_closing);
    cr_expect_eq(north->peer.status, STATUS_LEAF_LOOP);
}

Test(leaf_shards, hub_stays_away_when_other_leaf_nodes_join_it)
{
    fake_leaf_say(fake_leaf_moves(fake_hub_accepts(""), 1), "LS+ " LOOP_SUBJECT "\r\n");
    cr_expect_eq(fake_leafs_fetch(), 0);
}

Test(leaf_shards, connection_stays_home_until_its_fence_has_returned)
{
    struct leaf *west = natter_joins("west", 1);

    fake_leaf_say(west, LEAF_FENCE);
    fake_leafs_fetch();
    pass(1.1);
    cr_expect(!may_move(west));
    fake_route_say(other_node, "PONG\r\nPONG\r\n");
    pass(0.01);
    cr_expect_eq(count_of(fake_leaf_heard(west), LEAF_FENCE), 1);
    cr_expect(may_move(west));
}

Test(leaf_shards, drained_node_hands_over_the_leaf_nodes_of_all_shards)
{
    struct fake_route *n = fake_route_connects("c");
    struct leaf *west = natter_joins("west", 1);

    n->more = ",\"leafnode_urls\":[\"10.0.0.3:7422\"]";
    fake_route_introduces_itself(n);
    fake_leaf_heard(west);
    leaf_handover_begin(fixture.broker.leafnodes);
    pass(0.01);
    cr_expect_eq(fake_leafs_fetch(), 1);
    pass(1.1);
    cr_expect(!may_move(west));
    cr_expect_eq(count_of(fake_leaf_heard(west), "INFO {\"ldm\":true}\r\nPING\r\n"), 1);
    fake_leaf_say(west, "PONG\r\n");
    cr_expect_eq(west->peer.status, STATUS_SHUTDOWN);
}

Test(leaf_shards, both_connections_of_a_move_to_another_hub_node_stay_home)
{
    struct leaf *old_hub = fake_leaf_moves(fake_hub_accepts(""), 1);
    struct leaf *new_hub;

    fake_leaf_say(old_hub, "INFO {\"ldm\":true}\r\n");
    fake_leafs_fetch();
    cr_expect(lost_hubs.is_handed_over && !lost_hubs.is_away);
    pass(1.1);
    cr_expect(!may_move(old_hub));
    new_hub = fake_hub_accepts("");
    cr_expect(!may_move(new_hub));
}

Test(leaf_shards, connection_comes_home_for_good_when_its_account_gets_last_values)
{
    struct leaf *west = natter_joins("west", 1);

    fake_leaf_say(west, "LVSYNC - ASK\r\n");
    cr_expect_str_eq(fake_leaf_heard(west), "LVSYNC - NONE\r\n");
    configure("last_value: \"p.>\"\n");
    cr_expect_eq(fake_leafs_fetch(), 1);
    for (int i = 0; i < 4; i++) {
        pass(0.3);
        fixture_carry();
        fake_route_say(other_node, "PONG\r\n");
    }
    cr_expect_eq(count_of(fake_leaf_heard(west), "LVSYNC - ASK\r\n"), 1);
    cr_expect(!may_move(west));
}
