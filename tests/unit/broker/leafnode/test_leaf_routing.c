#include "lib/base/clock.h"
#include "node/broker/delivery/queue_reroute.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

/* Messages between leaf nodes and hubs that are mapped, reach other accounts, are denied, or find no member of their
 * queue group. Also rings, and the addresses that leaf nodes learn. */

static void one_shard(void)
{
    cluster_open(1);
    fake_leafs_begin();
}

static void two_shards(void)
{
    cluster_open(2);
    fake_leafs_begin();
}

TestSuite(leaf_routing, .init = one_shard, .fini = fixture_close);
TestSuite(leaf_routing_shards, .init = two_shards, .fini = fixture_close);

#define ACCOUNTS                                                                                   \
    "accounts { SHOP { users: [ {user: ali, password: x} ], exports: [ {service: \"stock.*\"} ]\n" \
    "  imports: [ {service: {account: WEB, subject: secret}, to: \"stock.back\"} ] }\n"            \
    "WEB { users: [ {user: eve, password: x, permissions: {publish: {deny: secret}}},\n"           \
    "               {user: bob, password: x} ], exports: [ {service: secret} ]\n"                  \
    "  mappings: { old: new, open: secret }\n"                                                     \
    "  imports: [ {service: {account: SHOP, subject: \"stock.*\"}, to: \"ask.*\"} ] } }"

static struct leaf *leaf_of_user(const char *cluster, const char *user)
{
    struct leaf *leaf = fake_leaf_connects();

    fake_leaf_say(leaf, text_of("CONNECT {\"name\":\"%s\",\"cluster\":\"%s\",\"headers\":true,"
                                "\"user\":\"%s\",\"pass\":\"x\"}\r\n",
                                cluster, cluster, user));
    fake_leaf_heard(leaf);
    return leaf;
}

/* The hub sends the same to every node of this cluster. */
Test(leaf_routing, mapped_messages_and_requests_of_a_hub_stay_on_this_node)
{
    struct fake_route *b = natter_dials_in("b");
    struct client *ali;
    struct leaf *hub;

    configure(ACCOUNTS);
    fake_hub_remote.account = (char *)(uintptr_t)"WEB";
    hub = fake_hub_accepts("");
    fake_route_say(b, "RS+ WEB new q 1\r\nRS+ SHOP stock.* q 1\r\nRS+ SHOP stock.*\r\n");
    fake_route_heard(b);
    fake_leaf_say(hub, "LMSG old 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(b), "");
    fake_leaf_say(hub, "LMSG ask.7 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(b), "");
    ali = join_as(0, "ali");
    say(ali, "SUB stock.* 1\r\nSUB stock.* r 2\r\n");
    fake_route_heard(b);
    fake_leaf_say(hub, "LMSG ask.7 2\r\nhi\r\n");
    cr_expect_eq(count_of(heard(ali), "HMSG stock.7 "), 2);
    cr_expect_str_eq(fake_route_heard(b), "");
}

/* Its interest changes while its request is delivered, and there is no memory to tell it. */
Test(leaf_routing_shards, leaf_node_may_close_during_its_own_request)
{
    struct client *ali;
    struct leaf *west;
    struct leaf *north;

    configure(ACCOUNTS);
    ali = join_as(0, "ali");
    say(ali, "SUB stock.* 1\r\n");
    west = leaf_of_user("west", "eve");
    north = leaf_of_user("north", "eve");
    fake_leaf_say(north, "LS+ ask.7\r\n");
    fixture.is_still = true;
    say(join_as(1, "eve"), "SUB new 1\r\n");
    west->view.has_failed = true;
    fake_leaf_say(west, "LMSG ask.7 2\r\nhi\r\n");
    cr_expect_eq(west->peer.status, STATUS_OUT_OF_MEMORY);
    cr_expect_eq(count_of(heard(ali), "{\"acc\":\"WEB\"}"), 1);
}

/* The leaf node has already served its own member. */
Test(leaf_routing, a_mapped_message_does_not_return_for_a_queue_group)
{
    struct leaf *west;

    configure("mappings { old.x: new.x }");
    west = fake_leaf_joins("west");
    west->is_natter = true;
    fake_leaf_say(west, "LS+ *.x q 1\r\nLMSG old.x 2\r\nhi\r\n");
    cr_expect_str_eq(fake_leaf_heard(west), "");
}

/* The request comes from account WEB of cluster west, which also has members in SHOP. */
Test(leaf_routing, each_request_reaches_one_member_of_its_own_or_another_cluster)
{
    struct leaf *west;
    struct leaf *shop;
    struct leaf *north;
    size_t received;

    configure(ACCOUNTS);
    west = leaf_of_user("west", "eve");
    shop = leaf_of_user("west", "ali");
    north = leaf_of_user("north", "ali");
    fake_leaf_say(shop, "LS+ stock.* q 1\r\n");
    fake_leaf_say(north, "LS+ stock.* q 1\r\n");
    fake_leaf_heard(shop);
    fake_leaf_heard(north);
    for (int i = 0; i < 10; i++)
        fake_leaf_say(west, "LMSG ask.7 2\r\nhi\r\n");
    received = count_of(fake_leaf_heard(shop), "HMSG stock.7 | q ");
    received += count_of(fake_leaf_heard(north), "HMSG stock.7 | q ");
    cr_expect_eq(received, 10);
}

/* The member on the other shard leaves while the message is on its way there. */
Test(leaf_routing_shards, queue_message_from_another_shard_does_not_return_to_its_cluster)
{
    struct leaf *west1 = leaf_of_user("west", "1");
    struct leaf *west2 = leaf_of_user("west", "2");
    struct client *worker = join(1);

    say(worker, "SUB jobs w 1\r\n");
    fake_leaf_say(west2, "LS+ jobs w 1\r\n");
    fake_leaf_heard(west2);
    fixture.is_still = true;
    peer_says(&west1->peer, bytes_of_str("LMSG jobs | w 1\r\nx\r\n"));
    say(worker, "UNSUB 1\r\n");
    fixture_carry();
    cr_expect_str_eq(heard(worker), "");
    cr_expect_eq(count_of(fake_leaf_heard(west2), "LMSG"), 0);
}

Test(leaf_routing, queue_message_returns_to_a_leaf_node_only_once)
{
    struct leaf *west = leaf_of_user("west", "eve");

    west->is_natter = true;
    fake_leaf_say(west, "LS+ > audit 1\r\nLMSG x | audit 1\r\nx\r\n");
    cr_expect_str_eq(fake_leaf_heard(west), "LMSG x | audit audit audit 1\r\nx\r\n");
    fake_leaf_say(west, "LMSG x | audit audit 1\r\nx\r\n"); /* it has been there already */
    cr_expect_str_eq(fake_leaf_heard(west), "");
}

/* Plays two clusters whose members refuse the message, so that each passes it on. Returns how often it arrives. */
static int pass_between(struct leaf *sides[2], const char *line)
{
    int count = 0;

    for (; *line != '\0' && count < 100; count++) {
        fake_leaf_say(sides[count % 2], text_of("%s", line));
        line = fake_leaf_heard(sides[(count + 1) % 2]);
    }
    return count;
}

Test(leaf_routing, queue_message_does_not_go_round_for_ever)
{
    struct leaf *sides[] = {fake_leaf_joins("west"), fake_leaf_joins("north")};

    for (int i = 0; i < 2; i++) {
        sides[i]->is_natter = true;
        fake_leaf_say(sides[i], "LS+ jobs w 1\r\n");
    }
    for (int i = 0; i < 2; i++)
        fake_leaf_heard(sides[i]);
    cr_expect_eq(pass_between(sides, "LMSG jobs | w w 1\r\nx\r\n"),
                 QUEUE_REROUTE_CROSSINGS_MAX + 1);
}

Test(leaf_routing, other_nodes_learn_how_often_a_queue_message_has_crossed)
{
    struct fake_route *b = natter_dials_in("b");
    struct leaf *west = fake_leaf_joins("west");

    fake_route_say(b, "RS+ $G jobs w 1\r\n");
    fake_route_heard(b);
    fake_leaf_say(west, "LMSG jobs | w w w w 1\r\nx\r\n");
    cr_expect_eq(count_of(fake_route_heard(b), " jobs | w w w w "), 1);
}

/* nats-server does the same. For a client, it checks the result of the mapping. */
Test(leaf_routing, permission_is_for_the_subject_before_a_mapping)
{
    struct client *bob;
    struct leaf *leaf;

    configure(ACCOUNTS);
    bob = join_as(0, "bob");
    say(bob, "SUB secret 1\r\n");
    leaf = leaf_of_user("west", "eve");
    fake_leaf_say(leaf, "LMSG open 1\r\nx\r\nLMSG secret 1\r\ny\r\n");
    cr_expect_str_eq(heard(bob), "MSG secret 1 1\r\nx\r\n");
}

Test(leaf_routing, denied_subject_cannot_be_reached_indirectly)
{
    struct client *bob;
    struct client *ali;
    struct leaf *leaf;

    configure(ACCOUNTS);
    bob = join_as(0, "bob");
    ali = join_as(0, "ali");
    say(bob, "SUB secret 1\r\n");
    say(ali, "SUB stock.7 1\r\n");
    leaf = leaf_of_user("west", "eve");
    fake_leaf_say(leaf, "LMSG ask.back 1\r\nx\r\n");
    cr_expect_str_eq(heard(bob), "", "by a chain of imports");
    fake_leaf_say(leaf, "LMSG ask.7 secret 1\r\nx\r\n");
    cr_expect_str_eq(heard(ali), "", "by a response");
    fake_leaf_say(leaf, "LMSG ask.7 in 1\r\nx\r\n");
    cr_expect_eq(count_of(heard(ali), "HMSG stock.7 "), 1);
}

/* --- permissions ------------------------------------------------------------------------------ */

Test(leaf_routing, hub_permissions_are_obeyed)
{
    struct leaf *hub =
        fake_hub_accepts(",\"import\":{\"allow\":[\"down.>\"]},"
                         "\"export\":{\"allow\":[\"up.>\"],\"deny\":[\"up.secret\"]}");
    struct client *a = join(0);

    say(a, "SUB down.1 1\r\nSUB other 2\r\nSUB > 3\r\n");
    cr_expect_str_eq(fake_leaf_heard(hub), "LS+ down.1\r\nLS+ >\r\n");
    fake_leaf_say(hub, "LS+ >\r\n");
    say(a, "PUB up.1 1\r\nx\r\nPUB up.secret 1\r\nx\r\nPUB down.1 1\r\nx\r\n");
    cr_expect_str_eq(fake_leaf_heard(hub), "LMSG up.1 1\r\nx\r\n");
}

Test(leaf_routing, hub_learns_the_interest_that_its_new_permissions_allow)
{
    struct leaf *hub = fake_hub_accepts(",\"import\":{\"allow\":[\"old\",\"both\"]}");

    say(join(0), "SUB old 1\r\nSUB both 2\r\nSUB new q 3\r\nSUB never 4\r\nSUB > 5\r\n");
    cr_expect_str_eq(fake_leaf_heard(hub), "LS+ old\r\nLS+ both\r\nLS+ >\r\n");
    fake_leaf_say(hub, "INFO {\"import\":{\"allow\":[\"both\",\"new\"]}}\r\n");
    cr_expect_str_eq(fake_leaf_heard(hub), "LS- old\r\nLS+ new q 1\r\n");
}

Test(leaf_routing, denied_imports_and_exports_do_not_cross)
{
    struct leaf *hub;
    struct client *a = join(0);

    fake_hub_remote.denied_imports = (char *)(uintptr_t)"in.secret in.x ";
    fake_hub_remote.denied_exports = (char *)(uintptr_t)"out.secret ";
    hub = fake_hub_is_reached();
    fake_leaf_say(hub, fake_hub_info);
    cr_expect_eq(count_of(fake_leaf_heard(hub), "\"deny_pub\":[\"in.secret\",\"in.x\"]"), 1);
    fake_leaf_say(hub, "INFO {\"connect_info\":true}\r\n");
    fake_leaf_heard(hub);
    say(a, "SUB in.* 1\r\nSUB in.secret 2\r\n");
    cr_expect_str_eq(fake_leaf_heard(hub), "LS+ in.*\r\n");
    fake_leaf_say(hub, "LS+ >\r\nLMSG in.secret 1\r\nx\r\nLMSG in.1 1\r\nx\r\n");
    cr_expect_str_eq(heard(a), "MSG in.1 1 1\r\nx\r\n");
    say(a, "PUB out.secret 1\r\nx\r\nPUB out.1 1\r\nx\r\n");
    cr_expect_str_eq(fake_leaf_heard(hub), "LMSG out.1 1\r\nx\r\n");
}

Test(leaf_routing, subjects_that_a_leaf_node_denies_are_not_sent)
{
    struct leaf *leaf = fake_leaf_connects();

    fake_leaf_say(leaf, "CONNECT {\"name\":\"w\",\"deny_pub\":[\"secret.>\",\"x\"]}\r\nLS+ >\r\n");
    fake_leaf_heard(leaf);
    say(join(0), "PUB secret.1 1\r\nx\r\nPUB x 1\r\nx\r\nPUB y 1\r\nx\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "LMSG y 1\r\nx\r\n");
}

Test(leaf_routing, denied_subject_has_no_responders_there)
{
    struct leaf *west = fake_leaf_connects();
    struct leaf *north = fake_leaf_joins("north");
    struct client *a = join_saying(
        0, "{\"verbose\":false,\"headers\":true,\"no_responders\":true,\"protocol\":1}");

    fake_leaf_say(west, "CONNECT {\"name\":\"w\",\"deny_pub\":[\"work\"]}\r\nLS+ * q 1000\r\n");
    fake_leaf_heard(west);
    heard(a);
    say(a, "SUB in 1\r\nPUB work in 0\r\n\r\n");
    cr_expect_eq(count_of(heard(a), "NATS/1.0 503"), 1);
    fake_leaf_say(north, "LS+ work q 1\r\n");
    fake_leaf_heard(north);
    say(a, "PUB work in 0\r\n\r\nPUB work in 0\r\n\r\n");
    cr_expect_eq(count_of(fake_leaf_heard(north), "LMSG work + in q 0\r\n"), 2);
}

/* --- rings ------------------------------------------------------------------------------------ */

Test(leaf_routing, ring_of_connections_is_broken)
{
    struct leaf *hub = fake_hub_accepts("");
    struct leaf *leaf = fake_leaf_connects();
    const char *text;
    char subject[LEAF_LOOP_SUBJECT_LEN + 1] = {0};

    fake_leaf_heard(leaf);
    fake_leaf_say(leaf, "CONNECT {\"name\":\"w\"}\r\n");
    text = fake_leaf_heard(leaf);
    cr_assert_neq(strstr(text, "LS+ $LDS."), NULL);
    memcpy(subject, strstr(text, "$LDS."), LEAF_LOOP_SUBJECT_LEN);
    fake_leaf_say(hub, text_of("LS+ %s\r\n", subject));
    cr_expect_eq(hub->peer.status, STATUS_LEAF_LOOP);
    cr_expect_eq(lost_hubs.pause_ns, 30 * CLOCK_NS_PER_SEC);
    cr_expect_eq(count_of(fake_leaf_heard(hub), "-ERR 'Loop detected for leafnode account=\"$G\"."),
                 1);
}

Test(leaf_routing, hub_that_finds_a_ring_is_left_alone_for_a_while)
{
    struct leaf *hub = fake_hub_accepts("");

    fake_leaf_say(hub, "-ERR 'Loop detected for leafnode account=\"$G\".'\r\n");
    cr_expect(!peer_is_closing(&hub->peer));
    peer_close(&hub->peer, STATUS_PEER_CLOSED);
    cr_expect_eq(lost_hubs.pause_ns, 30 * CLOCK_NS_PER_SEC);
}

/* nats-server 2.9 would pass it to the other nodes of the cluster that it comes from. */
Test(leaf_routing, nats_servers_do_not_learn_ring_subjects)
{
    struct fake_route *natter = natter_dials_in("b");
    struct fake_route *nats = fake_route_dials_in("c");
    struct leaf *hub = fake_hub_accepts("");
    struct leaf *west = fake_leaf_joins("west");
    struct leaf *north = fake_leaf_joins("north");

    fake_leaf_heard(hub);
    fake_leaf_say(west, "LS+ $LDS.natter.0123456789abcdef\r\n");
    cr_expect_eq(count_of(fake_route_heard(natter), "$LDS.natter."), 1);
    cr_expect_eq(count_of(fake_route_heard(nats), "$LDS.natter."), 0);
    cr_expect_str_eq(fake_leaf_heard(hub), "");
    cr_expect_str_eq(fake_leaf_heard(north), "");
}

Test(leaf_routing, hub_whose_cluster_is_also_a_leaf_node_is_a_ring)
{
    fake_leaf_joins("west");
    cr_expect(!peer_is_closing(&fake_hub_accepts(",\"cluster\":\"north\"")->peer));
    fake_hub_accepts(",\"cluster\":\"west\"");
    cr_expect_eq(lost_hubs.pause_ns, 30 * CLOCK_NS_PER_SEC);
}

/* --- addresses -------------------------------------------------------------------------------- */

static struct fake_route *hub_node_joins(const char *name, const char *url)
{
    struct fake_route *n = fake_route_connects(name);

    n->more = text_of(",\"leafnode_urls\":[\"%s\"]", url);
    fake_route_introduces_itself(n);
    return n;
}

Test(leaf_routing, leaf_nodes_learn_the_addresses_of_the_cluster_after_their_login)
{
    struct fake_route *b;
    struct leaf *west;

    fixture.broker.leafnode_url = "m:7422";
    b = hub_node_joins("b", "b:7422");
    cr_expect_eq(count_of(fake_route_heard(b), "\"leafnode_urls\":[\"m:7422\"]") > 0, true);
    west = fake_leaf_connects();
    cr_expect_eq(count_of(fake_leaf_heard(west), "\"leafnode_urls\":[]"), 1);
    fake_leaf_say(west, "CONNECT {\"name\":\"w\"}\r\n");
    cr_expect_eq(count_of(fake_leaf_heard(west), "[\"b:7422\",\"m:7422\"]"), 1);
    fake_route_dials_in("c");
    cr_expect_str_eq(fake_leaf_heard(west), "", "this node has no port for leaf nodes");
    hub_node_joins("d", "127.0.0.1:7422");
    cr_expect_eq(count_of(fake_leaf_heard(west), "127.0.0.1:7422"), 0);
    fake_route_leaves(b);
    cr_expect_eq(count_of(fake_leaf_heard(west), "\"leafnode_urls\":[\"m:7422\"]"), 1);
}

Test(leaf_routing, leaf_nodes_learn_nothing_of_further_nodes_in_a_large_cluster)
{
    static const char names[][2] = {"a", "b", "c", "d", "e", "f", "g", "h", "i",
                                    "j", "k", "l", "n", "o", "p", "q", "r"};
    struct leaf *west;

    fixture.broker.leafnode_url = "m:7422";
    fake_route_dials_in("z");
    west = fake_leaf_joins("west");
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        hub_node_joins(names[i], names[i]);
        cr_expect_eq(count_of(fake_leaf_heard(west), "INFO "), i + 1 < LEAF_URLS_MAX, "%zu", i);
    }
}

#define GATEWAY "_GR_.abcdef.ghijkl."

Test(leaf_routing, reply_keeps_the_prefix_of_a_gateway_only_until_its_interest_is_known)
{
    struct client *service;
    struct client *spy;
    struct leaf *hub;

    configure(
        "authorization { users: [ {user: ali, password: x, permissions: {publish: \"_INBOX.>\"}}\n"
        "{user: eve, password: x, permissions: {subscribe: {deny: \"_INBOX.>\"}}} ] }");
    hub = fake_hub_accepts("");
    service = join_as(0, "ali");
    spy = join_as(0, "eve");
    say(service, "SUB echo 1\r\n");
    say(spy, "SUB _GR_.> 1\r\n");
    fake_leaf_say(hub, "LS+ _GR_.>\r\nLS+ _INBOX.old\r\nLMSG echo " GATEWAY "_INBOX.old 0\r\n\r\n"
                       "LMSG echo " GATEWAY "_INBOX.new 0\r\n\r\n");
    cr_expect_str_eq(heard(service),
                     "MSG echo 1 _INBOX.old 0\r\n\r\nMSG echo 1 " GATEWAY "_INBOX.new 0\r\n\r\n");
    fake_leaf_heard(hub);
    say(service, "PUB " GATEWAY "_INBOX.new 0\r\n\r\nPUB " GATEWAY "secret 0\r\n\r\n");
    cr_expect_str_eq(fake_leaf_heard(hub), "LMSG " GATEWAY "_INBOX.new 0\r\n\r\n");
    cr_expect_eq(count_of(heard(service), "Permissions Violation"), 1);
    cr_expect_str_eq(heard(spy), "");
}

Test(leaf_routing, prefix_of_a_gateway_does_not_allow_a_denied_response)
{
    struct client *service;
    struct leaf *hub;

    configure("authorization { users: [ {user: ali, password: x, permissions: {publish: {deny: "
              "admin}, allow_responses: true}} ] }");
    hub = fake_hub_accepts("");
    say(service = join_as(0, "ali"), "SUB echo 1\r\n");
    fake_leaf_say(hub, "LS+ _GR_.>\r\nLMSG echo " GATEWAY "admin 0\r\n\r\nLMSG echo " GATEWAY
                       "_INBOX.1 0\r\n\r\n");
    fake_leaf_heard(hub);
    say(service, "PUB " GATEWAY "admin 0\r\n\r\nPUB " GATEWAY "_INBOX.1 0\r\n\r\n");
    cr_expect_str_eq(fake_leaf_heard(hub), "LMSG " GATEWAY "_INBOX.1 0\r\n\r\n");
}

Test(leaf_routing_shards, queue_message_reaches_the_hub_while_members_here_come_and_go)
{
    struct leaf *hub = fake_hub_accepts("");
    struct client *publisher = join(0);
    struct client *member = join(1);

    fake_leaf_say(hub, "LS+ jobs q 1\r\n");
    say(member, "SUB jobs q 1\r\n");
    fixture.is_still = true;
    say(publisher, "PUB jobs 0\r\n\r\n");
    say(member, "UNSUB 1\r\n");
    fixture_carry_within_turn(0, 1);
    say(member, "SUB jobs q 2\r\n");
    fixture_carry();
    cr_expect_eq(count_of(fake_leaf_heard(hub), "LMSG jobs ") + count_of(heard(member), "MSG"), 1);
}

Test(leaf_routing, leaf_node_at_the_websocket_port_has_the_ping_interval_of_that_port)
{
    struct leaf *leaf;

    fixture.options.websocket_ping_interval_ns = 20 * (int64_t)CLOCK_NS_PER_SEC;
    fixture.port_kind = PORT_WEBSOCKET;
    leaf = fake_leaf_joins("west");
    pass(3);
    fake_leaf_say(leaf, "PONG\r\n");
    fake_leaf_heard(leaf);
    pass(21);
    cr_expect_not_null(strstr(fake_leaf_heard(leaf), "PING\r\n"));
}

Test(leaf_routing, leaf_node_that_speaks_but_never_reads_is_closed_after_the_write_deadline)
{
    struct leaf *leaf = fake_leaf_joins("west");

    fake_leaf_say(leaf, "LS+ a\r\n");
    say_large(join(0), "a", 'x', 100000);
    peer_takes(&leaf->peer, 10);
    for (int i = 0; i < 11; i++) {
        fake_leaf_say(leaf, "PING\r\n");
        pass(1);
    }
    cr_expect_eq(leaf->peer.status, STATUS_SLOW_DEADLINE);
}
