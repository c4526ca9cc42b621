/* Leaf nodes and hubs of both kinds. Either side is a cluster of two servers. */
#include "tests/support/c/mixed.h"

#include "tests/integration/interop/operator.h"
#include "tests/support/c/node.h"
#include "tests/unit/support/tls_keys.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { HUB, HUB2, LEAF, SERVERS, EACH = 200 };

TestSuite(leafnodes, .fini = mixed_fini, .timeout = 300);

static char hub_lines[2048];
static char leaf_lines[1024];
static int port_holder, websocket_holder;
static const char *hub2_lines;
static const char *hub_options = "";
static const char *websocket_path = "";
static bool has_tls, by_websocket;

/* <kinds>: of all servers. The first <hubs> belong to the hub, the others are leaf nodes of the first one. */
static struct cluster *begin_with(const char *kinds, size_t hubs)
{
    struct cluster_place places[SERVERS];
    struct cluster *cluster;
    unsigned port = node_hold_port(&port_holder);
    unsigned websocket_port = node_hold_port(&websocket_holder);
    char websocket[640] = "";
    char hub_tls[512] = "";
    char leaf_tls[512] = "";

    cr_assert_eq(mixed_kinds(kinds, places), SERVERS);
    if (has_tls) {
        snprintf(hub_tls, sizeof hub_tls,
                 ", tls { cert_file: \"%s\", key_file: \"%s\", ca_file: \"%s\", verify: true }",
                 key_file("server.pem"), key_file("server.key"), key_file("ca.pem"));
        snprintf(leaf_tls, sizeof leaf_tls,
                 ", tls { cert_file: \"%s\", key_file: \"%s\", ca_file: \"%s\" }",
                 key_file("client.pem"), key_file("client.key"), key_file("ca.pem"));
    }
    if (by_websocket)
        snprintf(websocket, sizeof websocket, "websocket { listen: \"127.0.0.1:%u\" %s }",
                 websocket_port, has_tls ? hub_tls : ", no_tls: true");
    snprintf(hub_lines, sizeof hub_lines,
             "leafnodes { listen: \"127.0.0.1:%u\", authorization { user: site, password: secret } "
             "%s %s }\n%s",
             port, hub_options, hub_tls, websocket);
    snprintf(
        leaf_lines, sizeof leaf_lines,
        "leafnodes { reconnect: 1, remotes: [ { url: \"%s://site:secret@localhost:%u%s\" %s } ] }",
        !by_websocket ? "nats-leaf"
        : has_tls     ? "wss"
                      : "ws",
        by_websocket ? websocket_port : port, websocket_path, leaf_tls);
    for (size_t i = 0; i < SERVERS; i++) {
        bool is_hub = i < hubs;

        places[i].cluster_name = is_hub ? "hub" : "edge";
        places[i].lines = i == HUB ? hub_lines : is_hub ? hub2_lines : leaf_lines;
        places[i].routes = CLUSTER_NONE;
    }
    places[HUB2].routes = hubs > 1 ? CLUSTER_PLACE(HUB) : CLUSTER_PLACE(LEAF);
    cluster = mixed_plan(places, SERVERS);
    cluster_start_all(cluster);
    return cluster;
}

/* Two servers of the hub, and one leaf node. */
static struct cluster *begin(const char *kinds)
{
    return begin_with(kinds, 2);
}

static void end(void)
{
    mixed_end();
    close(port_holder);
    close(websocket_holder);
}

static void settle_all(natsConnection *const subscribers[], natsConnection *const publishers[])
{
    for (size_t i = 0; i < SERVERS; i++) {
        for (size_t j = 0; j < SERVERS; j++)
            mixed_settle(subscribers[i], publishers[j]);
    }
}

static void deliver_each_message_once(const char *kinds)
{
    natsConnection *publishers[SERVERS], *subscribers[SERVERS];
    natsSubscription *subs[SERVERS];

    begin(kinds);
    for (size_t i = 0; i < SERVERS; i++) {
        publishers[i] = mixed_client(i);
        subscribers[i] = mixed_client(i);
        subs[i] = mixed_subscribe(subscribers[i], "news.*");
        mixed_subscribe(subscribers[i],
                        "news.7"); /* two patterns, but one message between servers */
    }
    settle_all(subscribers, publishers);
    for (uint32_t publisher = 0; publisher < SERVERS; publisher++) {
        for (uint32_t number = 0; number < EACH; number++)
            mixed_publish_number(publishers[publisher], "news.7", publisher, number);
        OK(natsConnection_PublishString(publishers[publisher], "news.7", "end"));
        for (size_t i = 0; i < SERVERS; i++) {
            for (uint32_t number = 0; number < EACH; number++) {
                uint32_t from, got = mixed_next_number(subs[i], &from);
                cr_assert(from == publisher && got == number, "n%zu: %u of n%u, not %u of n%u", i,
                          got, from, number, publisher);
            }
            mixed_expect(subs[i], "news.7 end");
        }
    }
    for (size_t i = 0; i < SERVERS; i++)
        cr_assert_eq(mixed_pending(subs[i]), 0);
    end();
}

Test(leafnodes, messages_reach_a_natter_hub_and_its_leaf_node_once)
{
    hub_options = ", no_advertise: true";
    deliver_each_message_once("natter natter nats");
}

Test(leafnodes, messages_reach_a_natter_leaf_node_and_its_hub_once)
{
    hub_options = ", no_advertise: true"; /* as the Helm chart of NATS sets it */
    deliver_each_message_once("nats nats natter");
}

Test(leafnodes, messages_cross_between_natter_nodes_once)
{
    deliver_each_message_once("natter natter natter");
}

static void answer_requests(const char *kinds)
{
    natsConnection *clients[SERVERS];
    char subject[16];

    has_tls = true;
    begin(kinds);
    for (size_t i = 0; i < SERVERS; i++) {
        clients[i] = mixed_client(i);
        snprintf(subject, sizeof subject, "service.%zu", i);
        mixed_responder(clients[i], subject, "responders");
    }
    for (size_t i = 0; i < SERVERS; i++) {
        for (size_t j = 0; j < SERVERS; j++) {
            snprintf(subject, sizeof subject, "service.%zu", j);
            mixed_request_until_answered(clients[i], subject);
        }
    }
    mixed_disconnect(clients[LEAF]);
    mixed_request_until_no_responders(clients[HUB], "service.2");
    mixed_request_until_no_responders(clients[HUB2], "service.2");
    end();
}

Test(leafnodes, requests_to_and_from_a_leaf_node_are_answered_over_tls)
{
    answer_requests("natter natter nats");
}

Test(leafnodes, requests_to_and_from_a_hub_are_answered_over_tls)
{
    answer_requests("nats natter natter");
}

Test(leafnodes, requests_between_natter_nodes_are_answered_over_tls)
{
    answer_requests("natter natter natter");
}

Test(leafnodes, requests_are_answered_over_encrypted_websocket)
{
    by_websocket = true;
    answer_requests(
        "nats natter natter"); /* a hub of version 2.9 accepts no path before /leafnode */
    websocket_path = "/bus";
    answer_requests("natter natter nats");
    answer_requests("natter natter natter");
}

/* Members of the publisher's own cluster come first. The servers are connected by WebSocket. */
static void share_work(const char *kinds)
{
    natsConnection *publishers[SERVERS], *members[SERVERS];
    natsSubscription *subs[SERVERS];

    by_websocket = true;
    begin(kinds);
    for (size_t i = 0; i < SERVERS; i++) {
        publishers[i] = mixed_client(i);
        members[i] = mixed_client(i);
        subs[i] = mixed_subscribe_queue(members[i], "work", "workers");
    }
    settle_all(members, publishers);
    for (uint32_t i = 0; i < EACH; i++)
        mixed_publish_number(publishers[LEAF], "work", LEAF, i);
    mixed_wait_for_pending(&subs[LEAF], 1, EACH);
    cr_expect_eq(mixed_pending(subs[HUB]) + mixed_pending(subs[HUB2]), 0);
    mixed_disconnect(members[LEAF]);
    mixed_settle(members[HUB], publishers[LEAF]);
    for (uint32_t i = 0; i < EACH; i++)
        mixed_publish_number(publishers[LEAF], "work", LEAF, i);
    mixed_wait_for_pending(subs, 2, EACH);
    end();
}

Test(leafnodes, queue_members_of_the_own_cluster_come_first)
{
    share_work("natter natter nats");
}

Test(leafnodes, queue_members_of_a_natter_leaf_node_come_first)
{
    share_work("nats nats natter");
}

/* The publisher's server is alone in its cluster. Members leave on both nodes of the other cluster, while messages are
 * on their way to them. <staying>: 1, or one on each node. */
static void lose_no_work(const char *kinds, size_t hubs, size_t staying)
{
    enum { MEMBERS = 9, BEFORE_LEAVING = 5, MESSAGES = 2000 };
    size_t alone = hubs == 1 ? HUB : LEAF;
    natsSubscription *subs[MEMBERS];
    natsConnection *publisher, *members[2];

    begin_with(kinds, hubs);
    publisher = mixed_client(alone);
    members[0] = mixed_client(hubs == 1 ? LEAF : HUB2);
    members[1] = mixed_client(hubs == 1 ? HUB2 : HUB);
    for (size_t i = 0; i < MEMBERS; i++) {
        subs[i] = mixed_subscribe_queue(members[i % 2], "work", "workers");
        if (i >= staying)
            OK(natsSubscription_AutoUnsubscribe(subs[i], BEFORE_LEAVING));
    }
    for (size_t i = 0; i < 2; i++) {
        mixed_settle(members[i], publisher);
        mixed_settle(members[i], members[1 - i]);
    }
    for (uint32_t i = 0; i < MESSAGES; i++)
        mixed_publish_number(publisher, "work", 0, i);
    mixed_wait_for_pending(subs, MEMBERS, MESSAGES);
    end();
}

Test(leafnodes, queue_group_of_a_hub_loses_nothing_while_members_leave)
{
    lose_no_work("natter natter nats", 2, 1);
    lose_no_work("natter natter natter", 2, 1);
}

Test(leafnodes, queue_group_of_leaf_nodes_loses_nothing_while_members_leave)
{
    /* nats-server can lose a message if the last member behind a connection leaves */
    lose_no_work("nats natter natter", 1, 2);
    lose_no_work("natter natter natter", 1, 1);
}

/* A cluster of two leaf nodes, each with its own connection to the hub, which is a single server. */
static void deliver_to_a_cluster_of_leaf_nodes(const char *kinds)
{
    natsConnection *publishers[SERVERS], *subscribers[SERVERS];
    natsSubscription *subs[SERVERS];

    begin_with(kinds, 1);
    for (size_t i = 0; i < SERVERS; i++) {
        publishers[i] = mixed_client(i);
        subscribers[i] = mixed_client(i);
        subs[i] = mixed_subscribe(subscribers[i], "news");
    }
    settle_all(subscribers, publishers);
    for (uint32_t publisher = 0; publisher < SERVERS; publisher++) {
        for (uint32_t number = 0; number < EACH; number++)
            mixed_publish_number(publishers[publisher], "news", publisher, number);
        for (size_t i = 0; i < SERVERS; i++)
            mixed_wait_for_pending(&subs[i], 1, (uint64_t)EACH * (publisher + 1));
    }
    settle_all(subscribers, publishers); /* second copies would have arrived by now */
    for (size_t i = 0; i < SERVERS; i++)
        cr_expect_eq(mixed_pending(subs[i]), EACH * SERVERS, "n%zu", i);
    end();
}

Test(leafnodes, cluster_of_natter_leaf_nodes_gets_each_message_once)
{
    deliver_to_a_cluster_of_leaf_nodes("nats natter natter");
}

Test(leafnodes, cluster_of_nats_leaf_nodes_gets_each_message_once)
{
    deliver_to_a_cluster_of_leaf_nodes("natter nats nats");
}

Test(leafnodes, cluster_below_a_natter_hub_gets_each_message_once)
{
    deliver_to_a_cluster_of_leaf_nodes("natter natter natter");
}

/* --- clusters on both sides, with a connection between each pair of servers ---------------------- */

enum { HUBS = 2, PAIRED = 4 };

static char paired_lines[PAIRED][192];
static int paired_holders[HUBS];

/* The first two are hubs, the others their leaf nodes. */
static void begin_paired(const char *kinds)
{
    struct cluster_place places[PAIRED];

    cr_assert_eq(mixed_kinds(kinds, places), PAIRED);
    for (size_t i = 0; i < HUBS; i++) {
        unsigned port = node_hold_port(&paired_holders[i]);

        snprintf(paired_lines[i], sizeof *paired_lines, "leafnodes { listen: \"127.0.0.1:%u\" }",
                 port);
        snprintf(paired_lines[HUBS + i], sizeof *paired_lines,
                 "leafnodes { reconnect: 1, remotes: [ { url: \"nats-leaf://127.0.0.1:%u\" } ] }",
                 port);
    }
    for (size_t i = 0; i < PAIRED; i++) {
        places[i].cluster_name = i < HUBS ? "hub" : "edge";
        places[i].lines = paired_lines[i];
        places[i].routes = i % HUBS == 0 ? CLUSTER_NONE : CLUSTER_PLACE(i - 1);
    }
    cluster_start_all(mixed_plan(places, PAIRED));
}

static void end_paired(void)
{
    mixed_end();
    for (size_t i = 0; i < HUBS; i++)
        close(paired_holders[i]);
}

/* Without the origin of messages and interest, the hubs would pass the messages of one leaf node on to the other. */
static void deliver_between_clusters(const char *kinds)
{
    natsConnection *publishers[PAIRED], *subscribers[PAIRED];
    natsSubscription *subs[PAIRED];

    begin_paired(kinds);
    for (size_t i = 0; i < PAIRED; i++) {
        publishers[i] = mixed_client(i);
        subscribers[i] = mixed_client(i);
        subs[i] = mixed_subscribe(subscribers[i], "news.*");
    }
    for (size_t i = 0; i < PAIRED; i++) {
        for (size_t j = 0; j < PAIRED; j++)
            mixed_settle(subscribers[i], publishers[j]);
    }
    for (uint32_t publisher = 0; publisher < PAIRED; publisher++) {
        for (uint32_t number = 0; number < EACH; number++)
            mixed_publish_number(publishers[publisher], "news.7", publisher, number);
        mixed_publish_headers(publishers[publisher], "news.8", "reply");
    }
    for (size_t i = 0; i < PAIRED; i++)
        mixed_wait_for_pending(&subs[i], 1, (EACH + 1) * PAIRED);
    for (size_t i = 0; i < PAIRED; i++) {
        for (size_t j = 0; j < PAIRED; j++)
            mixed_settle(subscribers[i], publishers[j]); /* second copies would have arrived */
    }
    for (size_t i = 0; i < PAIRED; i++)
        cr_expect_eq(mixed_pending(subs[i]), (EACH + 1) * PAIRED, "n%zu: %lu", i,
                     (unsigned long)mixed_pending(subs[i]));
    end_paired();
}

Test(leafnodes, clusters_with_two_connections_get_each_message_once)
{
    deliver_between_clusters("natter natter natter natter");
}

Test(leafnodes, natter_and_nats_hubs_of_one_cluster_know_the_origin_of_messages)
{
    deliver_between_clusters("natter nats nats natter");
}

Test(leafnodes, nats_and_natter_hubs_of_one_cluster_know_the_origin_of_messages)
{
    deliver_between_clusters("nats natter natter nats");
}

Test(leafnodes, clients_of_a_leaf_node_cannot_make_its_hub_close_the_connection)
{
    static const char *const subjects[] = {"$JS.API.INFO", "$KV.prices.tea", "$OBJ.b.C.1", "$JSC.x",
                                           "$LDS.x"};
    struct cluster *cluster;
    natsConnection *at_hub, *at_leaf;

    cluster = begin("nats nats natter");
    at_hub = mixed_client(HUB);
    at_leaf = mixed_client(LEAF);
    mixed_subscribe(at_hub, ">");
    for (size_t i = 0; i < sizeof subjects / sizeof subjects[0]; i++) {
        mixed_subscribe(at_leaf, subjects[i]);
        mixed_subscribe_queue(at_leaf, subjects[i], "workers");
        OK(natsConnection_PublishString(at_leaf, subjects[i], ""));
    }
    mixed_settle(at_leaf, at_hub);
    cr_expect_eq(node_log_count(cluster_node(cluster, HUB), "Violation"), 0);
    end();
}

/* The hub has two servers, each with a leaf node. The first leaf node asks for isolation. */
static void isolate_leaf_node(const char *kinds)
{
    enum { ISOLATED = 2, OTHER, COUNT };
    static char lines[COUNT][192];
    struct cluster_place places[COUNT];
    natsConnection *clients[COUNT];
    struct cluster *cluster;
    natsMsg *answer = NULL;
    int holders[2];

    cr_assert_eq(mixed_kinds(kinds, places), COUNT);
    for (size_t i = 0; i < 2; i++) {
        unsigned port = node_hold_port(&holders[i]);

        snprintf(lines[i], sizeof lines[i], "leafnodes { listen: \"127.0.0.1:%u\" }", port);
        snprintf(lines[2 + i], sizeof lines[i],
                 "leafnodes { remotes: [ { url: \"nats://127.0.0.1:%u\" %s } ] }", port,
                 2 + i == ISOLATED ? ", request_isolation: true" : "");
        places[i].lines = lines[i];
        places[i].routes = CLUSTER_PLACE(1 - i);
        places[2 + i].lines = lines[2 + i];
        places[2 + i].cluster_name = i == 0 ? "west" : "north";
        places[2 + i].routes = CLUSTER_NONE;
    }
    cluster = mixed_plan(places, COUNT);
    cluster_start_all(cluster);
    for (size_t i = 0; i < COUNT; i++)
        clients[i] = mixed_client(i);
    mixed_responder(clients[OTHER], "north", NULL);
    mixed_responder(clients[ISOLATED], "west", NULL);
    mixed_request_until_answered(clients[HUB], "north");
    mixed_request_until_answered(clients[HUB2], "west");
    mixed_settle(clients[HUB], clients[ISOLATED]);
    cr_expect_eq(
        natsConnection_RequestString(&answer, clients[ISOLATED], "north", "", MIXED_TIMEOUT_MS),
        NATS_NO_RESPONDERS);
    natsMsg_Destroy(answer);
    mixed_end();
    close(holders[0]);
    close(holders[1]);
}

static bool nats_server_has_isolation(void)
{
    struct cluster *cluster = mixed_begin_kinds("nats");
    json_t *info = mixed_read_info(cluster_port(cluster, 0));
    long minor =
        strtol(json_string_value(json_object_get(info, "version")) + strlen("2."), NULL, 10);

    json_decref(info);
    mixed_end();
    return minor >= 12;
}

Test(leafnodes, isolated_leaf_node_learns_nothing_of_those_at_other_servers)
{
    if (!nats_server_has_isolation())
        cr_skip_test("nats-server has isolation from 2.12 on");
    isolate_leaf_node("natter nats nats natter");
    isolate_leaf_node("nats natter natter nats");
}

Test(leafnodes, leaf_node_returns_when_its_hub_restarts)
{
    struct cluster *cluster = begin("natter natter natter");
    natsConnection *client = mixed_client(LEAF);

    mixed_settle(client, mixed_client(HUB2));
    mixed_disconnect(mixed_client(HUB));
    cluster_kill(cluster, HUB);
    cluster_start(cluster, HUB);
    mixed_settle(client, mixed_client(HUB2));
    mixed_settle(client, mixed_client(HUB));
    end();
}

/* The hub names the addresses of all its servers. */
static void connect_to_another_server(const char *kinds)
{
    struct cluster *cluster;
    natsConnection *client;

    hub2_lines = "leafnodes { listen: \"127.0.0.1:-1\", authorization { user: site, password: "
                 "secret } }";
    cluster = begin(kinds);
    client = mixed_client(LEAF);
    mixed_settle(client, mixed_client(HUB2));
    mixed_settle(mixed_client(HUB2), client); /* the address has come before this interest */
    cluster_kill(cluster, HUB);
    mixed_settle(client, mixed_client(HUB2));
    end();
}

Test(leafnodes, leaf_node_connects_to_another_server_of_its_hub)
{
    connect_to_another_server("nats natter natter");
}

Test(leafnodes, leaf_node_of_a_natter_hub_connects_to_another_server)
{
    connect_to_another_server("natter nats nats");
}

/* Otherwise the leaf node would wait for an hour. */
Test(leafnodes, hub_node_that_drains_hands_over_its_leaf_node)
{
    static const char hub[] = "leafnodes { listen: \"127.0.0.1:%d\" }\n"
                              "cluster { name: hub, listen: \"127.0.0.1:%d\" %s }";
    int route_holder, port = node_hold_port(&port_holder), route = node_hold_port(&route_holder);
    struct node *first, *second, *leaf;
    char config[256], routes[64];

    if (node_is_reference())
        return; /* it keeps its leaf nodes to the end */
    snprintf(config, sizeof config, hub, port, route, "");
    first = node_start(config);
    snprintf(routes, sizeof routes, ", routes: [ \"nats://127.0.0.1:%d\" ]", route);
    snprintf(config, sizeof config, hub, -1, -1, routes);
    second = node_start(config);
    cr_assert(node_logs(first, "cluster.joined"));
    snprintf(config, sizeof config,
             "leafnodes { reconnect: 3600, remotes: [ { url: \"nats://127.0.0.1:%d\", "
             "dial_timeout: 45, first_info_timeout: 45 } ] }",
             port);
    leaf = node_start(config);
    cr_assert(node_logs(leaf, "leafnode.connected"));
    cr_expect(node_stop(first));
    cr_expect(node_logs(second, "leafnode.connected"));
    cr_expect(node_stop(leaf));
    cr_expect(node_stop(second));
    close(port_holder);
    close(route_holder);
}

/* --- two servers without clusters ------------------------------------------------------------- */

/* Hosted services identify their users like this. */
Test(leafnodes, credentials_file_logs_in_to_a_hub_with_jwts)
{
    const char *nats = getenv("NATTER_NATS_SERVER");
    unsigned port = node_hold_port(&port_holder);
    char *path = key_file("user.creds");
    FILE *file = fopen(path, "w");
    char config[4096];
    struct node *hub, *leaf;

    if (node_is_reference())
        return; /* its log is different */
    cr_assert(file != NULL && fputs(operator_user, file) >= 0 && fclose(file) == 0);
    snprintf(config, sizeof config, "%sleafnodes { listen: \"127.0.0.1:%u\" }\n", operator_lines,
             port);
    hub = node_start_with(&(struct node_options){.program = nats, .config = config});
    snprintf(
        config, sizeof config,
        "leafnodes { remotes: [ { url: \"nats-leaf://127.0.0.1:%u\", credentials: \"%s\" } ] }",
        port, path);
    leaf = node_start(config);
    cr_expect(node_logs(leaf, "leafnode.connected"));
    cr_expect(node_stop(leaf));
    cr_expect(node_stop(hub));
    close(port_holder);
}

/* Waits until the log says <event> this often. */
static void await(struct node *node, const char *event, int count)
{
    cr_assert_geq(node_await_log_count(node, event, count), count, "%s", event);
}

static void reload(struct node *node, const char *config, int reloads)
{
    node_configure(node, config);
    node_signal(node, SIGHUP);
    await(node, "reload.done", reloads);
}

/* Usually localhost is also ::1, where the hub does not listen. */
Test(leafnodes, leaf_node_tries_all_addresses_of_a_name_at_once)
{
    enum { REMOTES = 12 };
    unsigned port = node_hold_port(&port_holder);
    char config[2048], accounts[512] = "", remotes[1024] = "";
    struct node *hub, *leaf;

    if (node_is_reference())
        return; /* its log is different */
    snprintf(config, sizeof config, "leafnodes { listen: \"127.0.0.1:%u\" }", port);
    hub = node_start(config);
    for (int i = 0; i < REMOTES; i++) {
        snprintf(accounts + strlen(accounts), sizeof accounts - strlen(accounts), "A%d {}\n", i);
        snprintf(remotes + strlen(remotes), sizeof remotes - strlen(remotes),
                 "{ url: \"nats://localhost:%u\", account: A%d }\n", port, i);
    }
    snprintf(config, sizeof config, "accounts { %s }\nleafnodes { remotes: [ %s ] }", accounts,
             remotes);
    leaf = node_start(config);
    await(leaf, "leafnode.connected", REMOTES);
    cr_expect_eq(node_log_count(leaf, "leafnode.unreachable"), 0);
    cr_expect(node_stop(leaf));
    cr_expect(node_stop(hub));
    close(port_holder);
}

Test(leafnodes, reload_changes_only_remotes_that_differ)
{
    unsigned port = node_hold_port(&port_holder);
    char config[256], remotes[128];
    struct node *hub, *leaf;

    if (node_is_reference())
        return; /* its log is different */
    snprintf(config, sizeof config, "leafnodes { listen: \"127.0.0.1:%u\" }", port);
    hub = node_start(config);
    snprintf(remotes, sizeof remotes, "leafnodes { remotes: [ { url: \"nats://127.0.0.1:%u\" } ] }",
             port);
    leaf = node_start(remotes);
    cr_assert(node_logs(hub, "leafnode.connected"));
    snprintf(config, sizeof config, "debug: true\n%s", remotes);
    reload(leaf, config, 1);
    cr_expect_eq(node_log_count(leaf, "leafnode.disconnected"), 0);
    reload(leaf, "debug: true", 2);
    cr_expect(node_logs(hub, "leafnode.disconnected"));
    reload(leaf, config, 3);
    await(hub, "leafnode.connected", 2);
    snprintf(remotes, sizeof remotes,
             "leafnodes { remotes: [ { url: \"nats://127.0.0.1:%u\", disabled: true } ] }", port);
    reload(leaf, remotes, 4);
    await(hub, "leafnode.disconnected", 2);
    reload(leaf, config, 5);
    await(hub, "leafnode.connected", 3);
    cr_expect(node_stop(leaf));
    cr_expect(node_stop(hub));
    close(port_holder);
}
