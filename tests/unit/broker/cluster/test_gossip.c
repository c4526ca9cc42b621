#include "node/broker/cluster/gossip.h"
#include "node/broker/cluster/membership.h"

#include "tests/unit/broker/fake_route.h"
#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>
#include <stdio.h>

/* INFO between nodes, and the URLs that clients receive. */

static void one_shard(void)
{
    cluster_open(1);
}

TestSuite(gossip, .init = one_shard, .fini = fixture_close);

static const char *own_info(void)
{
    return fake_route_heard(fake_route_connects("q"));
}

/* Whether the client's last INFO contains it. */
static bool receives_url(struct client *c, const char *url)
{
    const char *text = heard(c);

    return count_of(text, text_of("\"%s\"", url)) > 0;
}

/* --- INFO of this node ------------------------------------------------------------------------ */

Test(gossip, info_contains_what_other_nodes_need)
{
    const char *text = own_info();

    cr_expect_eq(count_of(text, "\"server_id\":\"id-m\""), 1);
    cr_expect_eq(count_of(text, "\"server_name\":\"world\""), 1);
    cr_expect_eq(count_of(text, "\"version\":\"" NATTER_VERSION "\""), 1);
    cr_expect_eq(count_of(text, "\"port\":6222"), 1);
    cr_expect_eq(count_of(text, "\"headers\":true"), 1);
    cr_expect_eq(count_of(text, "\"max_payload\":1048576"), 1);
    cr_expect_eq(count_of(text, "\"cluster\":\"east\""), 1);
    cr_expect_eq(count_of(text, "\"connect_urls\":[\"10.0.0.13:4222\"]"), 1);
}

Test(gossip, clients_receive_urls_for_their_own_kind_of_port)
{
    static const char *const own_url[] = {"10.0.0.13:8080"};
    struct client *plain = join(0);
    struct client *by_websocket = join(0);
    const char *text;

    by_websocket->port_kind = PORT_WEBSOCKET;
    broker_set_urls(&fixture.broker.own_urls[PORT_WEBSOCKET], own_url, 1);
    fake_route_say(fake_route_dials_in("b"),
                   "INFO {\"server_id\":\"id-b\",\"port\":6222,\"connect_urls\":[\"b:4222\"],"
                   "\"ws_connect_urls\":[\"b:8080\"]}\r\n");
    text = heard(by_websocket);
    cr_expect_eq(count_of(text, "\"connect_urls\":[\"10.0.0.13:8080\",\"b:8080\"]"), 1, "%s", text);
    text = heard(plain);
    cr_expect_eq(count_of(text, "\"connect_urls\":[\"10.0.0.13:4222\",\"b:4222\"]"), 1, "%s", text);
    cr_expect_eq(count_of(own_info(), "\"ws_connect_urls\":[\"10.0.0.13:8080\"]"), 1);
}

/* A nats-server closes a route on which it receives another cluster name. */
Test(gossip, gossip_about_a_node_contains_our_cluster_name)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct fake_route *c = fake_route_connects("c");

    fake_route_say(c, connect_of(c));
    fake_route_say(c, "INFO {\"server_id\":\"id-c\",\"port\":6222,\"cluster\":\"made-up\","
                      "\"cluster_dynamic\":true}\r\n");
    cr_expect_eq(count_of(fake_route_heard(b), "\"cluster\":\"east\""), 1);
}

Test(gossip, info_offers_only_supported_features)
{
    const char *text = own_info();

    cr_expect_eq(count_of(text, "\"lnoc\":true,\"lnocu\":true"), 1);
    cr_expect_eq(count_of(text, "compression"), 0);
    cr_expect_eq(count_of(text, "route_pool"), 0);
    cr_expect_eq(count_of(text, "cluster_dynamic"), 0);
    cr_expect_eq(count_of(text, "auth_required"), 0);
}

Test(gossip, cluster_advertise_is_the_address_to_dial)
{
    const char *text;

    fixture.options.cluster_advertise = (char *)(uintptr_t)"outside.example:7222";
    text = own_info();
    cr_expect_eq(count_of(text, "\"host\":\"outside.example\",\"port\":7222"), 1, "%s", text);
    cr_expect_eq(count_of(text, "\"ip\":\"nats-route://outside.example:7222/\""), 1);
    fixture.options.cluster_advertise = (char *)(uintptr_t)"outside.example";
    cr_expect_eq(count_of(own_info(), "\"ip\":\"nats-route://outside.example:6222/\""), 1);
}

Test(gossip, no_advertise_sends_no_client_urls_to_other_nodes)
{
    fixture.options.no_advertise = true;
    cr_expect_eq(count_of(own_info(), "connect_urls"), 0);
}

Test(gossip, lame_duck_is_sent_in_info)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct fake_route *half = fake_route_connects("c");
    const char *text;

    fake_route_heard(half);
    membership_begin_lame_duck(&test_cluster);
    text = fake_route_heard(b);
    cr_expect_eq(count_of(text, "INFO {\"server_id\":\"id-m\""), 1);
    cr_expect_eq(count_of(text, "\"ldm\":true"), 1);
    cr_expect_eq(count_of(text, "connect_urls"), 0);
    cr_expect_str_eq(fake_route_heard(half), "", "no INFO between CONNECT and INFO");
}

/* --- INFO about other nodes ------------------------------------------------------------------- */

Test(gossip, new_node_is_announced_to_the_others)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct fake_route *c = fake_route_dials_in("c");
    const char *text = fake_route_heard(b);

    cr_expect_eq(count_of(text, "INFO {\"server_id\":\"id-c\""), 1);
    cr_expect_eq(count_of(text, "\"ip\":\"nats-route://10.0.0.3:6222/\""), 1);
    cr_expect_eq(count_of(text, "nonce"), 0);
    cr_expect_eq(count_of(text, "\"connect_urls\":[\"10.0.0.3:4222\"]"), 1);
    cr_expect_str_eq(fake_route_heard(c), "", "only the others receive gossip");
}

/* Otherwise the messages of a cluster that starts would grow with the cube of its nodes. */
Test(gossip, new_node_is_announced_to_the_introducer_only)
{
    struct fake_route *b = natter_dials_in("b");
    struct fake_route *c = natter_dials_in("c");
    struct fake_route *d = fake_route_dials_in("d");

    cr_expect_eq(count_of(fake_route_heard(b), "INFO {\"server_id\":\"id-"), 2);
    natter_dials_in("e");
    cr_expect_eq(count_of(fake_route_heard(b), "INFO {\"server_id\":\"id-e\""), 1);
    cr_expect_eq(count_of(fake_route_heard(c), "INFO {"), 0);
    cr_expect_eq(count_of(fake_route_heard(d), "INFO {"), 0);
    natter_dials_in("a");
    cr_expect_eq(count_of(fake_route_heard(b), "INFO {\"server_id\":\"id-a\""), 1,
                 "the last introducer announces the next one");
}

Test(gossip, node_with_the_smallest_id_introduces_all_others)
{
    struct fake_route *n = natter_dials_in("n");
    struct fake_route *o = fake_route_dials_in("o");

    fake_route_heard(n);
    natter_dials_in("p");
    cr_expect_eq(count_of(fake_route_heard(n), "INFO {\"server_id\":\"id-p\""), 1);
    cr_expect_eq(count_of(fake_route_heard(o), "INFO {\"server_id\":\"id-p\""), 1);
}

Test(gossip, next_introducer_learns_of_the_newest_nodes)
{
    struct fake_route *b = natter_dials_in("b");
    struct fake_route *c = natter_dials_in("c");
    struct fake_route *d = natter_dials_in("d");

    natter_dials_in("e");
    fake_route_heard(c);
    fake_route_leaves(d);
    cr_expect_eq(count_of(fake_route_heard(c), "INFO {"), 0, "it was not the introducer");
    fake_route_leaves(b);
    cr_expect_eq(count_of(fake_route_heard(c), "INFO {\"server_id\":\"id-e\""), 1);
}

Test(gossip, advertised_address_wins_over_the_connection_address)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct fake_route *c = fake_route_connects("c");

    c->more = ",\"ip\":\"nats-route://c.example:7/\"";
    fake_route_introduces_itself(c);
    cr_expect_eq(count_of(fake_route_heard(b), "\"ip\":\"nats-route://c.example:7/\""), 1);
}

Test(gossip, node_is_dialled_at_its_last_advertised_address)
{
    struct fake_route *b = fake_route_dials_in("b");

    fake_route_say(b, "INFO {\"server_id\":\"id-b\",\"ip\":\"nats-route://10.0.0.50:6222/\"}\r\n");
    pass(1);
    cr_expect_str_eq(asked_to_dial(), "");
    fake_route_leaves(b);
    pass(1);
    cr_expect_eq(count_of(asked_to_dial(), "10.0.0.50:6222"), 1);
}

Test(gossip, node_without_a_route_port_is_not_announced)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct fake_route *c = fake_route_connects("c");

    fake_route_say(c, connect_of(c));
    fake_route_say(c,
                   "INFO {\"server_id\":\"id-c\",\"server_name\":\"c\",\"cluster\":\"east\"}\r\n");
    cr_expect(c->route->link.is_registered);
    cr_expect_str_eq(fake_route_heard(b), "");
    fake_route_leaves(c);
    pass(1);
    cr_expect_str_eq(asked_to_dial(), "");
}

Test(gossip, unknown_node_is_dialled_once)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct fake_route *c;

    fake_route_say(b, gossip_about("c"));
    cr_expect_str_eq(asked_to_dial(), "", "after a random delay, so that not both nodes dial");
    pass(0.11);
    cr_expect_str_eq(asked_to_dial(), "10.0.0.3:6222");
    fake_route_say(b, gossip_about("c"));
    pass(0.5);
    cr_expect_str_eq(asked_to_dial(), "10.0.0.3:6222");
    c = fake_route_answers("c");
    cr_expect(c->route->link.is_registered);
    fake_route_say(b, gossip_about("c"));
    pass(0.5);
    cr_expect_str_eq(asked_to_dial(), "");
}

Test(gossip, known_nodes_and_this_node_are_not_dialled)
{
    struct fake_route *b = fake_route_dials_in("b");

    fake_route_dials_in("c");
    fake_route_say(b, gossip_about("c"));
    fake_route_say(b, gossip_about("b"));
    fake_route_say(b, gossip_about("m"));
    pass(1);
    cr_expect_str_eq(asked_to_dial(), "");
}

Test(gossip, gossip_without_a_valid_address_is_ignored)
{
    struct fake_route *b = fake_route_dials_in("b");
    const char *ips[] = {"",
                         ",\"ip\":\"\"",
                         ",\"ip\":\"x\"",
                         ",\"ip\":\"nats-route://:1/\"",
                         ",\"ip\":\"nats-route://x:0/\"",
                         ",\"ip\":\"nats-route://x:99999/\""};

    for (size_t i = 0; i < sizeof ips / sizeof ips[0]; i++)
        fake_route_sayf(b, "INFO {\"server_id\":\"id-%zu\"%s}\r\n", i, ips[i]);
    fake_route_sayf(b, "INFO {\"server_id\":\"id-x\",\"ip\":\"nats-route://%s:1/\"}\r\n",
                    large('x', 300));
    fake_route_say(b, "INFO {\"ip\":\"nats-route://10.9.9.9:1/\"}\r\n");
    pass(1);
    cr_expect_str_eq(asked_to_dial(), "");
    cr_expect_eq(fake_route_status(b), STATUS_OK);
}

/* Random gossip repairs missing routes. */
Test(gossip, random_gossip_repeats_now_and_then)
{
    struct fake_route *n[3] = {fake_route_dials_in("b"), fake_route_dials_in("c"),
                               fake_route_dials_in("d")};
    unsigned heard_of[3] = {0};

    for (int i = 0; i < 3; i++)
        fake_route_heard(n[i]);
    for (int second = 0; second < 300; second++) {
        pass(1);
        for (int i = 0; i < 3; i++) {
            const char *text = fake_route_heard(n[i]);

            heard_of[i] += count_of(text, "INFO {");
            cr_expect_eq(count_of(text, text_of("\"server_id\":\"%s\"", n[i]->id)), 0,
                         "no node receives gossip about itself");
            fake_route_say(n[i], "PONG\r\n");
        }
    }
    for (int i = 0; i < 3; i++)
        cr_expect(heard_of[i] > 5 && heard_of[i] < 30, "%u", heard_of[i]);
}

/* --- URLs of this node ------------------------------------------------------------------------ */

static const char *info_sent_for_new_node(void)
{
    return heard(join_saying(0, NULL));
}

/* The address that a client has used works for it; another address of the node may not. */
Test(gossip, clients_of_a_single_node_receive_no_urls)
{
    struct client *a = join(0);
    struct fake_route *b;

    cr_expect_eq(count_of(info_sent_for_new_node(), "connect_urls"), 0);
    b = fake_route_dials_in("b");
    cr_expect_eq(count_of(heard(a), "\"connect_urls\":[\"10.0.0.13:4222\",\"10.0.0.2:4222\"]"), 1);
    cr_expect_eq(count_of(info_sent_for_new_node(), "\"connect_urls\":[\"10.0.0.13:4222\""), 1);
    fake_route_leaves(b);
    cr_expect_eq(count_of(heard(a), "\"connect_urls\":[\"10.0.0.13:4222\"]"), 1,
                 "clients ignore an empty list and would keep the old address");
    cr_expect_eq(count_of(info_sent_for_new_node(), "connect_urls"), 0);
}

Test(gossip, no_advertise_sends_no_urls_to_clients)
{
    fixture.options.no_advertise = true;
    fake_route_dials_in("b");
    cr_expect_eq(count_of(info_sent_for_new_node(), "connect_urls"), 0);
}

/* --- loopback addresses ----------------------------------------------------------------------- */

/* It comes from 127.0.0.1, so it is on this machine. */
static struct fake_route *local_node_dials_in(const char *name)
{
    struct fake_route *n = fake_route_connects(name);

    snprintf(n->route->peer.ip, sizeof n->route->peer.ip, "127.0.0.1");
    fake_route_introduces_itself(n);
    return n;
}

Test(gossip, loopback_urls_are_sent_only_to_peers_on_this_machine)
{
    static const char *const urls[] = {"127.0.0.1:4222", "[::1]:4222"};
    struct fake_route *near = local_node_dials_in("b");
    struct fake_route *far = fake_route_dials_in("c");
    struct client *near_client = join(0);
    struct client *far_client = join(0);

    snprintf(near_client->peer.ip, sizeof near_client->peer.ip, "::1");
    snprintf(far_client->peer.ip, sizeof far_client->peer.ip, "10.0.0.77");
    fake_route_heard(near);
    fake_route_heard(far);
    heard(near_client);
    heard(far_client);
    broker_set_urls(&fixture.broker.own_urls[PORT_NATS], urls, 2);
    fixture.broker.own_urls[PORT_NATS].are_local = true;
    membership_urls_changed(&test_cluster);
    pass(0.001);
    cr_expect_eq(count_of(fake_route_heard(near), "[\"127.0.0.1:4222\",\"[::1]:4222\"]"), 1);
    cr_expect_eq(count_of(fake_route_heard(far), "127.0.0.1"), 0);
    cr_expect(receives_url(near_client, "127.0.0.1:4222"));
    cr_expect_not(receives_url(far_client, "127.0.0.1:4222"));
}

Test(gossip, changed_urls_are_sent_to_nodes_and_clients)
{
    static const char *const url[] = {"10.0.0.99:4222"};
    struct fake_route *b = fake_route_dials_in("b");
    struct client *a = join(0);

    fake_route_heard(b);
    heard(a);
    broker_set_urls(&fixture.broker.own_urls[PORT_NATS], url, 1);
    membership_urls_changed(&test_cluster);
    pass(0.001);
    cr_expect_eq(count_of(fake_route_heard(b), "\"connect_urls\":[\"10.0.0.99:4222\"]"), 1);
    cr_expect(receives_url(a, "10.0.0.99:4222"));
}

/* The remote node would dial itself. */
Test(gossip, node_with_a_loopback_address_dials_remote_nodes_itself)
{
    struct fake_route *far = fake_route_dials_in("b");
    struct fake_route *near = local_node_dials_in("c");

    cr_expect_str_eq(fake_route_heard(far), "");
    cr_expect_eq(count_of(fake_route_heard(near), "\"ip\":\"nats-route://10.0.0.2:6222/\""), 1);
    local_node_dials_in("d");
    cr_expect_eq(count_of(fake_route_heard(near), "\"ip\":\"nats-route://127.0.0.1:6222/\""), 1);
}

/* --- unusual INFO ----------------------------------------------------------------------------- */

/* INFO that is too long is sent on without its URLs, so that no other node suffers. */
Test(gossip, node_with_very_many_urls_does_not_affect_others)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct fake_route *c = fake_route_connects("c");
    char *urls = (char *)(uintptr_t)large('\0', 60000);
    size_t len = 0;
    const char *text;

    for (int i = 0; len < 50000; i++)
        len += (size_t)snprintf(urls + len, 60000 - len, "%s\"host-%d.example:4222\"",
                                i > 0 ? "," : "", i);
    c->more = text_of(",\"ws_connect_urls\":[%s]", urls);
    fake_route_introduces_itself(c);
    cr_expect(c->route->link.is_registered);
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    text = fake_route_heard(b);
    cr_expect_eq(count_of(text, "INFO {\"server_id\":\"id-c\""), 1);
    cr_expect_eq(count_of(text, "\"ip\":\"nats-route://10.0.0.3:6222/\""), 1);
    cr_expect_eq(count_of(text, "connect_urls"), 0);
}

Test(gossip, node_with_a_too_long_name_is_rejected)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct fake_route *c = fake_route_connects("c");

    c->server_name = large('n', SERVER_INFO_NAME_MAX + 1);
    fake_route_introduces_itself(c);
    cr_expect_eq(fake_route_status(c), STATUS_NAME_TOO_LONG);
    cr_expect_eq(count_of(fake_route_heard(c), "-ERR 'names in INFO have at most 255 bytes"), 1);
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    cr_expect_str_eq(fake_route_heard(b), "");
}

/* --- URLs of other nodes ---------------------------------------------------------------------- */

Test(gossip, clients_receive_the_urls_of_other_nodes)
{
    struct client *a = join(0);
    struct client *old = join_saying(0, "{\"verbose\":false,\"protocol\":0}");
    struct fake_route *b;

    say(old, "PING\r\n");
    heard(old);
    b = fake_route_dials_in("b");
    cr_expect(receives_url(a, "10.0.0.2:4222"));
    cr_expect_str_eq(heard(old), "", "it supports no updates");
    cr_expect(receives_url(join_saying(0, NULL), "10.0.0.2:4222"));
    fake_route_leaves(b);
    cr_expect_eq(count_of(heard(a), "INFO {"), 1);
    cr_expect_not(receives_url(join_saying(0, NULL), "10.0.0.2:4222"));
}

/* Without memory, the node tries again in the next turn. */
Test(gossip, clients_receive_urls_later_if_memory_runs_out)
{
    struct client *a = join(0);
    struct fake_route *b = fake_route_dials_in("b");

    b->route->info.ldm = true;
    test_cluster.client_urls_are_old = true;
    gossip_update_client_urls(&test_cluster);
    b->route->info.ldm = false;
    test_cluster.client_urls_are_old = true;
    heard(a);
    out_of_memory_begin(1, true);
    gossip_update_client_urls(&test_cluster);
    cr_expect(out_of_memory_end());
    say(a, "PING\r\n");
    cr_expect(receives_url(a, "10.0.0.2:4222"));
}

/* Each change is a line to every client of every node. */
Test(gossip, clients_of_a_large_cluster_know_some_nodes_and_receive_few_updates)
{
    static const char *const names[] = {"a", "b", "c", "d", "e", "f", "g", "h", "i",
                                        "j", "k", "l", "n", "o", "p", "q", "r", "s",
                                        "t", "u", "v", "w", "x", "y", "z"};
    struct fake_route *nodes[25];
    struct client *a = join(0);

    for (int i = 0; i < 25; i++)
        nodes[i] = fake_route_dials_in(names[i]);
    cr_expect_eq(count_of(heard(a), "INFO {"), 16, "it knows the first 16");
    for (int i = 0; i < 7; i++) {
        fake_route_leaves(nodes[i]);
        cr_expect_str_eq(heard(a), "", "it knows enough others");
        cr_expect_eq(count_of(heard(join_saying(0, NULL)), ":4222\""), 17);
    }
    fake_route_leaves(nodes[7]);
    cr_expect_eq(count_of(heard(a), ":4222\""), 17, "half of them have gone");
}

Test(gossip, node_in_its_handshake_receives_changed_urls_afterwards)
{
    const char *const url = "10.0.0.99:4222";
    struct fake_route *b = fake_route_connects("b");

    cr_expect_eq(count_of(fake_route_heard(b), "INFO {"), 1);
    broker_set_urls(&fixture.broker.own_urls[PORT_NATS], &url, 1);
    membership_urls_changed(&test_cluster);
    cr_expect_eq(count_of(fake_route_heard(b), "INFO {"), 0);
    fake_route_introduces_itself(b);
    cr_expect_eq(count_of(fake_route_heard(b), "\"connect_urls\":[\"10.0.0.99:4222\"]"), 1);
    b = fake_route_connects("c");
    fake_route_heard(b);
    fake_route_introduces_itself(b);
    cr_expect_eq(count_of(fake_route_heard(b), "10.0.0.99:4222"), 0, "it has them already");
}

Test(gossip, clients_receive_urls_that_changed_before_their_connect)
{
    struct client *a = join_saying(0, NULL);
    struct client *old = join_saying(0, NULL);

    heard(a);
    fake_route_dials_in("b");
    cr_expect_str_eq(heard(a), "", "not yet");
    say(a, "CONNECT {\"verbose\":false,\"protocol\":1}\r\nPING\r\n");
    cr_expect_eq(count_of(heard(a), "\"10.0.0.2:4222\""), 1);
    heard(old);
    say(old, "CONNECT {\"verbose\":false}\r\nPING\r\n");
    cr_expect_str_eq(heard(old), "PONG\r\n");
}

Test(gossip, clients_receive_no_unchanged_info)
{
    struct client *a;

    fake_route_dials_in("b");
    a = join(0);
    fake_route_introduces_itself(fake_route_connects("b"));
    cr_expect_str_eq(heard(a), "", "duplicates are not announced");
}

Test(gossip, no_advertise_sends_no_urls_of_other_nodes)
{
    struct client *a = join(0);

    fixture.options.no_advertise = true;
    fake_route_dials_in("b");
    cr_expect_str_eq(heard(a), "");
}

Test(gossip, urls_of_a_lame_duck_are_removed)
{
    struct client *a = join(0);
    struct fake_route *b = fake_route_dials_in("b");

    cr_expect(receives_url(a, "10.0.0.2:4222"));
    b->more = ",\"ldm\":true";
    fake_route_say(b, info_of(b));
    cr_expect_eq(fake_route_status(b), STATUS_OK, "the route stays up");
    cr_expect_not(receives_url(a, "10.0.0.2:4222"));
    cr_expect_not(receives_url(join_saying(0, NULL), "10.0.0.2:4222"));
}

Test(gossip, changed_urls_of_a_node_reach_clients)
{
    struct client *a = join(0);
    struct fake_route *b = fake_route_dials_in("b");

    heard(a);
    fake_route_say(b, "INFO {\"server_id\":\"id-b\",\"server_name\":\"b\",\"port\":6222,"
                      "\"connect_urls\":[\"b.example:1\",\"b.example:1\",\"b.example:2\"]}\r\n");
    cr_expect_eq(count_of(heard(a), "\"10.0.0.13:4222\",\"b.example:1\",\"b.example:2\"]"), 1);
}

Test(gossip, unreadable_urls_are_left_out)
{
    struct client *a = join(0);
    struct fake_route *b = fake_route_dials_in("b");
    const char *text;

    heard(a);
    fake_route_say(b, "INFO {\"server_id\":\"id-b\",\"port\":6222,\"connect_urls\":[\"\",\"a b:1\","
                      "\"a\\u0001:1\",\"a\\\"b:1\",\"a\\\\b:1\",\"good:1\"]}\r\n");
    text = heard(a);
    cr_expect_eq(count_of(text, "\"connect_urls\":[\"10.0.0.13:4222\",\"good:1\"]"), 1, "%s", text);
}

/* INFO must not be longer than clients can read: a node with too many URLs must not disconnect
 * them. */
Test(gossip, list_of_urls_is_limited_to_what_clients_can_read)
{
    struct client *a = join(0);
    struct fake_route *b = fake_route_connects("b");
    char *urls = (char *)(uintptr_t)large('\0', 60000);
    size_t len = 0;
    const char *text;

    for (int i = 0; len < 50000; i++)
        len += (size_t)snprintf(urls + len, 60000 - len, "%s\"%s-host-%d.example:4222\"",
                                i > 0 ? "," : "", large('x', 100), i);
    fake_route_say(b, connect_of(b));
    fake_route_sayf(b, "INFO {\"server_id\":\"id-b\",\"port\":6222,\"connect_urls\":[%s]}\r\n",
                    urls);
    cr_expect_not(peer_is_closing(&a->peer));
    text = heard(a);
    cr_expect_gt(count_of(text, "-host-"), 50);
    cr_expect_lt(strlen(text), SERVER_INFO_LINE_MAX);
    cr_expect_not(peer_is_closing(&join(0)->peer));
}
