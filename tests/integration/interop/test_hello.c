/* The handshake of a route, with a peer played by the test, and what the server tells others about this peer.
 * Every test runs with natter-node and nats-server. */
#include "tests/integration/interop/fake_peer.h"
#include "tests/support/c/mixed.h"

#include "tests/support/c/node.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

TestSuite(hello, .fini = mixed_fini, .timeout = 300);

enum { KINDS = 2 };

static const char *const kinds[KINDS] = {"natter", "nats"};
static const char refusal[] =
    "-ERR 'Not possible to have a dedicated route for account \"$SYS\" between those servers'";

/* --- handshake --- */

static void expect_hello(const json_t *info, struct cluster *cluster)
{
    const char *id = json_string_value(json_object_get(info, "server_id"));

    cr_assert(id != NULL && strlen(id) == 56 && strpbrk(id, " \t\r\n") == NULL);
    cr_assert_str_eq(json_string_value(json_object_get(info, "server_name")), "n0");
    cr_assert_str_eq(json_string_value(json_object_get(info, "cluster")), "test");
    cr_assert_not_null(json_string_value(json_object_get(info, "version")));
    cr_assert_str_eq(json_string_value(json_object_get(info, "host")), "127.0.0.1");
    cr_assert_eq(json_integer_value(json_object_get(info, "port")), cluster_route_port(cluster, 0));
    cr_assert_geq(json_integer_value(json_object_get(info, "proto")), 1);
    cr_assert_eq(json_integer_value(json_object_get(info, "max_payload")), 1048576);
    cr_assert(json_is_true(json_object_get(info, "headers")));
    const json_t *urls = json_object_get(info, "connect_urls");
    cr_assert_eq(json_array_size(urls), 1);
    cr_assert(strstr(cluster_url(cluster, 0), json_string_value(json_array_get(urls, 0))));
    if (cluster_is_reference(cluster, 0))
        return;
    static const char *const not_ours[] = {"route_pool_size", "compression", "gossip_mode"};
    for (size_t i = 0; i < sizeof not_ours / sizeof not_ours[0]; i++)
        cr_assert_null(json_object_get(info, not_ours[i]), "%s", not_ours[i]);
}

Test(hello, accepting_server_sends_info_first)
{
    for (size_t i = 0; i < KINDS; i++) {
        struct fake_peer peer = {.name = "east", .letter = 'E'};
        struct cluster *cluster = mixed_begin_kinds(kinds[i]);
        fake_peer_dial(&peer, cluster_route_port(cluster, 0)); /* the peer has sent nothing yet */
        expect_hello(peer.info, cluster);
        fake_peer_close(&peer);
        mixed_end();
    }
}

/* Starts a server that dials the test. */
static struct cluster *start_dialling_server(const char *kind, uint16_t port)
{
    static char routes[128];
    struct cluster_place places[1];

    snprintf(routes, sizeof routes, "routes: [\"nats-route://127.0.0.1:%u\"]", (unsigned)port);
    mixed_kinds(kind, places);
    places[0].routes = CLUSTER_NONE;
    places[0].cluster_lines = routes;
    return mixed_begin(places, 1);
}

static void expect_connect(struct fake_peer *peer)
{
    const char *line = fake_peer_next_line(peer);

    cr_assert(strncmp(line, "CONNECT {", strlen("CONNECT {")) == 0, "%s", line);
    json_t *connect = json_loads(line + strlen("CONNECT "), JSON_DISABLE_EOF_CHECK, NULL);
    const char *lang = json_string_value(json_object_get(connect, "lang"));
    cr_assert(lang == NULL || lang[0] == '\0', "peers take CONNECT with lang for a client's");
    cr_assert_str_eq(json_string_value(json_object_get(connect, "cluster")), "test");
    cr_assert(json_is_true(json_object_get(connect, "headers")));
    cr_assert(!json_is_true(json_object_get(connect, "verbose")));
    cr_assert(!json_is_true(json_object_get(connect, "tls_required")));
    json_decref(connect);
}

/* Accepts the server's next connection and checks its CONNECT and INFO. Newer nats-servers also open a route for
 * the system account alone, perhaps first, until they see that the peer does not support that. */
static void accept_server(struct fake_peer *peer, int listener, struct cluster *cluster)
{
    for (;;) {
        fake_peer_accept(peer, listener);
        fake_peer_send_info(peer);
        expect_connect(peer);
        peer->info = fake_peer_next_info(peer);
        bool is_for_all = json_object_get(peer->info, "route_account") == NULL;
        if (peer->info != NULL && is_for_all)
            break;
        cr_assert(cluster_is_reference(cluster, 0) &&
                      (!is_for_all || strcmp(peer->line, refusal) == 0),
                  "%s", peer->line);
        fake_peer_close(peer);
    }
    expect_hello(peer->info, cluster);
}

Test(hello, dialling_server_sends_connect_and_reconnects)
{
    for (size_t i = 0; i < KINDS; i++) {
        uint16_t port = node_free_port();
        int listener = fake_peer_listen(port);
        struct cluster *cluster = start_dialling_server(kinds[i], port);
        natsConnection *client = mixed_client(0);
        for (int times = 0; times < 3; times++) {
            struct fake_peer peer = {.name = "east", .letter = 'E', .port = port};
            accept_server(&peer, listener, cluster);
            fake_peer_settle(&peer, client);
            fake_peer_close(&peer);
        }
        close(listener);
        mixed_end();
    }
}

Test(hello, ping_is_answered_during_the_handshake)
{
    for (size_t i = 0; i < KINDS; i++) {
        struct fake_peer peer = {.name = "east", .letter = 'E'};
        struct cluster *cluster = mixed_begin_kinds(kinds[i]);
        fake_peer_dial(&peer, cluster_route_port(cluster, 0));
        fake_peer_send_connect(&peer);
        fake_peer_flush(&peer);
        fake_peer_send_info(&peer);
        fake_peer_flush(&peer);
        fake_peer_close(&peer);
        mixed_end();
    }
}

/* --- several peers --- */

Test(hello, second_route_of_a_peer_is_closed)
{
    for (size_t i = 0; i < KINDS; i++) {
        struct fake_peer first = {.name = "east", .letter = 'E'}, second = first;
        struct cluster *cluster = mixed_begin_kinds(kinds[i]);
        natsConnection *client = mixed_client(0);
        fake_peer_join(&first, cluster_route_port(cluster, 0));
        fake_peer_send(&first, "RS+ $G kept\r\n");
        fake_peer_settle(&first, client);
        mixed_subscribe(client, "wanted");
        fake_peer_join(&second, cluster_route_port(cluster, 0));
        cr_assert_not(fake_peer_expect_closed(&second, "RS+ $G wanted"),
                      "it was accepted as a route");
        fake_peer_expect(&first, "RS+ $G wanted");
        OK(natsConnection_PublishString(client, "kept", "hi"));
        fake_peer_expect_hi(&first, "RMSG $G kept 2");
        fake_peer_close(&first);
        fake_peer_close(&second);
        mixed_end();
    }
}

Test(hello, peer_with_the_servers_own_name_is_rejected)
{
    for (size_t i = 0; i < KINDS; i++) {
        struct fake_peer peer = {.name = "n0", .letter = 'E'};
        struct cluster *cluster = mixed_begin_kinds(kinds[i]);
        fake_peer_join(&peer, cluster_route_port(cluster, 0));
        fake_peer_expect_closed(&peer, NULL);
        fake_peer_close(&peer);
        mixed_end();
    }
}

Test(hello, route_for_one_account_is_rejected)
{
    for (size_t i = 0; i < KINDS; i++) {
        struct fake_peer peer = {.name = "east", .letter = 'E'}, account = peer;
        struct cluster *cluster = mixed_begin_kinds(kinds[i]);
        natsConnection *client = mixed_client(0);
        fake_peer_join(&peer, cluster_route_port(cluster, 0));
        fake_peer_settle(&peer, client);
        account.more = ",\"route_account\":\"$SYS\"";
        fake_peer_join(&account, cluster_route_port(cluster, 0));
        bool refused = fake_peer_expect_closed(&account, refusal);
        cr_assert(refused ||
                  cluster_is_reference(cluster, 0)); /* nats-server before 2.10 sends no error */
        fake_peer_settle(&peer, client);
        fake_peer_close(&peer);
        fake_peer_close(&account);
        mixed_end();
    }
}

static const char *id_of(const json_t *info)
{
    return json_string_value(json_object_get(info, "server_id"));
}

/* Reads INFOs until one describes the peer whose id begins with <start>. */
static json_t *wait_for_info_of(struct fake_peer *peer, const char *start)
{
    json_t *info = fake_peer_next_info(peer);

    while (info != NULL && strncmp(id_of(info), start, strlen(start)) != 0) {
        json_decref(info);
        info = fake_peer_next_info(peer);
    }
    cr_assert_not_null(info, "the server closed the connection of %s; last line: %s", peer->name,
                       peer->line);
    return info;
}

Test(hello, peers_are_introduced_to_each_other)
{
    for (size_t i = 0; i < KINDS; i++) {
        struct fake_peer east = {.name = "east", .letter = 'E', .port = 4001};
        struct fake_peer west = {.name = "west", .letter = 'W', .port = 4002};
        struct cluster *cluster = mixed_begin_kinds(kinds[i]);
        natsConnection *client = mixed_client(0);
        fake_peer_join(&east, cluster_route_port(cluster, 0));
        fake_peer_settle(&east, client);
        west.more = ",\"nonce\":\"once\",\"connect_urls_of_tomorrow\":[1,{\"a\":null}]";
        fake_peer_join(&west, cluster_route_port(cluster, 0));
        json_t *info = wait_for_info_of(&east, "NWWWWWWWW");
        cr_assert_str_eq(json_string_value(json_object_get(info, "ip")),
                         "nats-route://127.0.0.1:4002/");
        cr_assert_str_eq(json_string_value(json_object_get(info, "server_name")), "west");
        cr_assert_eq(json_integer_value(json_object_get(info, "port")), 4002);
        json_decref(info);
        fake_peer_close(&east);
        fake_peer_close(&west);
        mixed_end();
    }
}

Test(hello, server_dials_a_gossiped_peer)
{
    for (size_t i = 0; i < KINDS; i++) {
        uint16_t port = node_free_port();
        int listener = fake_peer_listen(port);
        struct fake_peer east = {.name = "east", .letter = 'E', .port = 4001};
        struct fake_peer west = {.name = "west", .letter = 'W', .port = port};
        struct cluster *cluster = mixed_begin_kinds(kinds[i]);
        natsConnection *client = mixed_client(0);
        char text[512], id[FAKE_PEER_ID_BYTES];
        fake_peer_join(&east, cluster_route_port(cluster, 0));
        fake_peer_settle(&east, client);
        fake_peer_id(&west, id);
        snprintf(text, sizeof text,
                 "INFO {\"server_id\":\"%s\",\"server_name\":\"west\",\"version\":\"2.9.10\","
                 "\"proto\":2,\"host\":\"127.0.0.1\",\"port\":%u,\"headers\":true,"
                 "\"max_payload\":1048576,\"cluster\":\"test\","
                 "\"ip\":\"nats-route://127.0.0.1:%u/\"}\r\n",
                 id, (unsigned)port, (unsigned)port);
        fake_peer_send(&east, text);
        accept_server(&west, listener, cluster);
        fake_peer_settle(&west, client);
        fake_peer_settle(&east, client);
        fake_peer_close(&east);
        fake_peer_close(&west);
        close(listener);
        mixed_end();
    }
}

Test(hello, info_lists_peer_until_lame_duck_mode)
{
    for (size_t i = 0; i < KINDS; i++) {
        struct fake_peer peer = {.name = "east", .letter = 'E'};
        struct cluster *cluster = mixed_begin_kinds(kinds[i]);
        natsConnection *client = mixed_client(0);
        peer.connect_urls = "\"10.9.8.7:4222\"";
        fake_peer_join(&peer, cluster_route_port(cluster, 0));
        fake_peer_send(&peer, "RS+ $G still.here\r\n");
        fake_peer_settle(&peer, client);
        cr_assert(cluster_advertises(cluster, 0, CLUSTER_NONE)); /* the peer's */
        peer.connect_urls = NULL;
        peer.more = ",\"ldm\":true";
        fake_peer_send_info(&peer);
        cr_assert(cluster_advertises(cluster, 0, CLUSTER_PLACE(0)));
        OK(natsConnection_PublishString(client, "still.here", "hi"));
        fake_peer_expect_hi(&peer, "RMSG $G still.here 2");
        fake_peer_close(&peer);
        mixed_end();
    }
}
