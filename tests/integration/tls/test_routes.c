/* Routes with TLS: only nodes with a certificate of the same CA may join. All other cluster tests run over TLS
 * too, if NATTER_CLUSTER_KEYS is set. */
#include "tests/support/c/mixed.h"

#include "tests/support/c/node.h"
#include "tests/support/c/numbered.h"
#include "tests/unit/support/tls_keys.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>

enum { MIB = 1024 * 1024 };

/* Debug logging shows every rejected connection. */
static const char all_logged[] = "debug: true\n";

TestSuite(cluster_tls, .fini = mixed_fini, .timeout = 300);

/* A "tls" block with the certificate <name>.pem and the CA certificate <ca>. */
static const char *tls_block(const char *name, const char *ca)
{
    static char texts[4][1024];
    static unsigned next;
    char *text = texts[next++ % 4];
    char cert[64], key[64];

    snprintf(cert, sizeof cert, "%s.pem", name);
    snprintf(key, sizeof key, "%s.key", name);
    snprintf(text, sizeof texts[0], "cert_file: \"%s\", key_file: \"%s\", ca_file: \"%s\"",
             key_file(cert), key_file(key), key_file(ca));
    return text;
}

Test(cluster_tls, large_messages_arrive_whole_over_tls_routes)
{
    static char payload[MIB];
    const char *tls = tls_block("server", "ca.pem");
    struct cluster_place places[3] = {{.tls = tls, .routes = CLUSTER_NONE},
                                      {.tls = tls, .routes = CLUSTER_PLACE(0)},
                                      {.tls = tls, .routes = CLUSTER_PLACE(0)}};
    natsConnection *publisher, *subscriber;
    natsSubscription *sub;

    mixed_begin(places, 3);
    publisher = mixed_client(1);
    subscriber = mixed_client(2);
    sub = mixed_subscribe(subscriber, "bulk");
    mixed_settle(subscriber, publisher);
    for (int i = 0; i < 10; i++) {
        memset(payload, 'a' + i, sizeof payload);
        OK(natsConnection_Publish(publisher, "bulk", payload, MIB - i));
    }
    for (int i = 0; i < 10; i++) {
        natsMsg *msg;

        OK(natsSubscription_NextMsg(&msg, sub, MIXED_TIMEOUT_MS));
        memset(payload, 'a' + i, sizeof payload);
        cr_assert_eq(natsMsg_GetDataLength(msg), MIB - i);
        cr_assert_eq(memcmp(natsMsg_GetData(msg), payload, (size_t)(MIB - i)), 0);
        natsMsg_Destroy(msg);
    }
    mixed_end();
}

Test(cluster_tls, lanes_open_in_both_directions_and_keep_the_order)
{
    struct cluster_place places[2] = {{.routes = CLUSTER_NONE}, {.routes = CLUSTER_PLACE(0)}};
    struct numbered *numbered[6];
    struct cluster *cluster;

    if (node_is_reference())
        return;
    setenv("NATTER_SHARDS", "8", 1); /* so many that not all publishers are on the home shard */
    for (size_t i = 0; i < 2; i++) {
        places[i].tls = tls_block("server", "ca.pem");
        places[i].cluster_lines = "    lanes: always\n";
        places[i].tolerates_silence = true;
    }
    cluster = mixed_begin(places, 2);
    for (size_t i = 0; i < 6; i++) {
        numbered[i] = numbered_start(&(struct numbered_options){
            .from_url = cluster_url(cluster, i % 2), .to_url = cluster_url(cluster, 1 - i % 2)});
    }
    cr_assert(node_logs(cluster_node(cluster, 0), "direction=in"));
    cr_assert(node_logs(cluster_node(cluster, 1), "direction=in"));
    for (size_t i = 0; i < 6; i++)
        cr_assert(numbered_catches_up(numbered[i], MIXED_TIMEOUT_MS));
    for (size_t i = 0; i < 6; i++) {
        struct numbered_report report = numbered_stop(numbered[i]);

        cr_expect_eq(report.lost + report.duplicates + report.late, 0);
    }
    mixed_end();
}

Test(cluster_tls, routes_without_tls_or_with_another_ca_are_rejected)
{
    struct cluster_place places[4] = {
        {.tls = tls_block("server", "ca.pem"), .routes = CLUSTER_NONE, .lines = all_logged},
        {.tls = tls_block("stranger", "ca.pem"), .routes = CLUSTER_PLACE(0), .lines = all_logged},
        {.tls = tls_block("server", "others/ca.pem"),
         .routes = CLUSTER_PLACE(0),
         .lines = all_logged},
        {.tls = "", .routes = CLUSTER_PLACE(0)}};
    struct cluster *cluster = mixed_plan(places, 4);
    struct node *node;

    cluster_start_all(cluster);
    node = cluster_node(cluster, 0);
    cr_expect(node_logs(node, "not correctly signed by the trusted CA"));
    cr_expect(node_logs(node, "the peer rejected the handshake: it does not trust the CA"));
    cr_expect(node_logs(node, "the other side does not encrypt"));
    cr_expect(node_logs(cluster_node(cluster, 2), "not correctly signed by the trusted CA"));
    cr_expect(node_logs(cluster_node(cluster, 3), "Secure Connection - TLS Required"));
    for (size_t i = 1; i < 4; i++)
        mixed_subscribe(mixed_client(i), "secret");
    mixed_request_until_no_responders(mixed_client(0), "secret");
    mixed_end();
}

/* Gossip contains addresses, but these certificates contain only a name. */
Test(cluster_tls, gossiped_address_may_match_the_name_of_a_route)
{
    struct cluster_place places[3] = {
        {.tls = tls_block("localhost", "ca.pem"), .routes = CLUSTER_NONE}};
    struct cluster *cluster;
    char lines[64];

    places[1] = places[2] = places[0];
    cluster = mixed_plan(places, 3);
    snprintf(lines, sizeof lines, "routes: [\"nats-route://localhost:%u\"]",
             (unsigned)cluster_route_port(cluster, 0));
    places[1].cluster_lines = lines;
    for (size_t i = 1; i < 3; i++)
        cluster_change(cluster, i, &places[1]);
    cluster_start_all(cluster);
    cr_expect(cluster_meshed(cluster));
    mixed_end();
}

/* With <rule>, the first node must accept a route with the certificate <welcome>, and reject one with <other>,
 * though both are of the same CA. */
static void expect_cert_authenticated(const char *rule, const char *welcome, const char *other)
{
    char tls[1024];
    struct cluster_place places[3] = {
        {.tls = tls, .routes = CLUSTER_NONE, .user = "client", .password = "not asked for"},
        {.tls = tls_block(welcome, "ca.pem"), .routes = CLUSTER_PLACE(0)},
        {.tls = tls_block(other, "ca.pem"), .routes = CLUSTER_PLACE(0)}};
    struct cluster *cluster;

    places[0].cluster_lines = "routes: [\"nats-route://localhost:1\"]";
    snprintf(tls, sizeof tls, "%s, %s", tls_block("server", "ca.pem"), rule);
    cluster = mixed_plan(places, 3);
    cluster_start_all(cluster);
    cr_expect(cluster_linked(cluster, 0, 1));
    cr_expect(node_logs(cluster_node(cluster, 0), "route.unauthorized"));
    mixed_subscribe(mixed_client(2), "secret");
    mixed_request_until_no_responders(mixed_client(0), "secret");
    mixed_end();
}

Test(cluster_tls, route_certificate_can_be_checked_for_its_name)
{
    expect_cert_authenticated("verify_and_map: true", "client", "server");
    expect_cert_authenticated("verify_cert_and_check_known_urls: true", "server", "client");
}

/* Replaces own.pem by <name>.pem, and makes the node of <at> reload it. */
static void replace_certificate(struct cluster *cluster, size_t at, const char *name)
{
    char command[1024];

    snprintf(command, sizeof command, "cd %s && cp %s.pem own.pem && cp %s.key own.key",
             key_file(""), name, name);
    cr_assert_eq(system(command), 0);
    if (cluster != NULL)
        cluster_signal(cluster, at, SIGHUP);
}

Test(cluster_tls, reload_uses_new_certificates_for_new_routes_only)
{
    struct cluster_place places[3] = {
        {.tls = tls_block("own", "ca.pem"), .routes = CLUSTER_NONE},
        {.tls = tls_block("server", "ca.pem"), .routes = CLUSTER_PLACE(0)},
        {.tls = tls_block("server", "ca.pem"), .routes = CLUSTER_PLACE(0)}};
    struct cluster *cluster = mixed_plan(places, 3);
    struct numbered_report report;
    struct numbered *numbered;

    replace_certificate(NULL, 0, "server");
    cluster_start(cluster, 0);
    cluster_start(cluster, 1);
    cr_assert(cluster_meshed(cluster));
    numbered = numbered_start(&(struct numbered_options){.from_url = cluster_url(cluster, 0),
                                                         .to_url = cluster_url(cluster, 1)});
    replace_certificate(cluster, 0, "stranger");
    cr_assert(node_logs(cluster_node(cluster, 0), "reload.done"));
    cluster_start(cluster, 2);
    cr_expect(node_logs(cluster_node(cluster, 2), "not correctly signed by the trusted CA"));
    cr_expect(cluster_linked(cluster, 0, 1));
    replace_certificate(cluster, 0, "server");
    cr_assert(cluster_meshed(cluster));
    report = numbered_stop(numbered);
    cr_expect_gt(report.published, 0);
    cr_expect_eq(report.lost + report.duplicates + report.late, 0);
    mixed_end();
}
