/* Routes with TLS between both kinds of servers, dialled by either. With NATTER_CLUSTER_KEYS all other tests use
 * TLS too (tests/support/c/cluster.h). */
#include "tests/support/c/mixed.h"

#include "tests/support/c/node.h"
#include "tests/unit/support/tls_keys.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { EACH = 200 };

static void use_keys(void)
{
    cr_assert_eq(setenv("NATTER_CLUSTER_KEYS", key_folder(), 1), 0);
}

TestSuite(mixed_tls, .init = use_keys, .fini = mixed_fini, .timeout = 300);

/* Checks plain subscriptions, a queue group and a request from <from> to <to>. */
static void expect_messages(size_t from, size_t to)
{
    natsConnection *publisher = mixed_client(from), *subscriber = mixed_client(to);
    natsSubscription *plain = mixed_subscribe(subscriber, "news.*");
    natsSubscription *group[2] = {mixed_subscribe_queue(subscriber, "news.now", "group"),
                                  mixed_subscribe_queue(subscriber, "news.>", "group")};

    mixed_responder(subscriber, "echo", NULL);
    mixed_settle(subscriber, publisher);
    for (uint32_t i = 0; i < EACH; i++)
        mixed_publish_number(publisher, "news.now", 0, i);
    OK(natsConnection_Flush(publisher));
    mixed_wait_for_pending(group, 2, EACH);
    for (uint32_t i = 0; i < EACH; i++) {
        uint32_t publisher_number;
        cr_assert_eq(mixed_next_number(plain, &publisher_number), i);
    }
    mixed_request_until_answered(publisher, "echo");
    mixed_disconnect(subscriber);
    mixed_disconnect(publisher);
}

/* The second server dials the first, and the third learns about the second by gossip. */
static void expect_mesh(const char *kinds)
{
    struct cluster_place places[MIXED_PLACES_MAX];
    size_t count = mixed_kinds(kinds, places);

    places[0].routes = CLUSTER_NONE;
    for (size_t i = 1; i < count; i++)
        places[i].routes = CLUSTER_PLACE(0);
    mixed_begin(places, count);
    for (size_t i = 0; i < count; i++)
        expect_messages(i, (i + 1) % count);
    mixed_end();
}

Test(mixed_tls, natter_dials_nats_servers_with_tls)
{
    expect_mesh("nats natter nats");
}

Test(mixed_tls, nats_server_dials_natters_with_tls)
{
    expect_mesh("natter nats natter");
}

/* The second server's certificate is of another CA, so no route may come up. */
static void expect_rejected(const char *kinds)
{
    struct cluster_place places[MIXED_PLACES_MAX];
    size_t count = mixed_kinds(kinds, places);
    char foreign[1024];
    struct cluster *cluster;

    snprintf(foreign, sizeof foreign, "cert_file: \"%s\", key_file: \"%s\", ca_file: \"%s\"",
             key_file("stranger.pem"), key_file("stranger.key"), key_file("ca.pem"));
    places[1].tls = foreign;
    cluster = mixed_plan(places, count);
    cluster_start_all(cluster);
    cr_expect(node_logs(cluster_node(cluster, 0), "andshake"));
    cr_expect(node_logs(cluster_node(cluster, 1), "andshake"));
    mixed_subscribe(mixed_client(1), "secret");
    mixed_request_until_no_responders(mixed_client(0), "secret");
    mixed_end();
}

Test(mixed_tls, certificate_of_another_ca_is_rejected)
{
    expect_rejected("natter nats");
    expect_rejected("nats natter");
}
