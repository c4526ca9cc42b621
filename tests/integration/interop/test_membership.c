/* Clusters of both kinds of servers: discovery, restarts, silent servers, cluster names and passwords. */
#include "tests/support/c/mixed.h"

#include "tests/support/c/node.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

enum { REDIAL_MS = 1200 };

TestSuite(membership, .fini = mixed_fini, .timeout = 300);

/* --- discovery --- */

static void expect_requests_both_ways(size_t first, size_t second)
{
    for (int i = 0; i < 2; i++) {
        natsConnection *server = mixed_client(i == 0 ? first : second);
        natsConnection *client = mixed_client(i == 0 ? second : first);
        mixed_responder(server, "alive", NULL);
        mixed_settle(server, client);
        mixed_request_until_answered(client, "alive");
        mixed_disconnect(server);
        mixed_request_until_no_responders(client, "alive");
        mixed_disconnect(client);
    }
}

/* The seed dials nobody, so the others must find it again after a restart. */
static void expect_mesh_from_one_seed(const char *kinds)
{
    struct cluster_place places[MIXED_PLACES_MAX];
    size_t count = mixed_kinds(kinds, places);

    places[0].routes = CLUSTER_NONE;
    for (size_t i = 1; i < count; i++)
        places[i].routes = CLUSTER_PLACE(0);
    struct cluster *cluster = mixed_begin(places, count);
    cluster_kill(cluster, 0);
    cr_assert(cluster_meshed(cluster)); /* they do not need the first one any more */
    cr_assert(cluster_advertises(cluster, 1, CLUSTER_PLACE(1) | CLUSTER_PLACE(2)));
    cluster_start(cluster, 0);
    cr_assert(cluster_meshed(cluster));
    expect_requests_both_ways(0, 1);
    expect_requests_both_ways(0, 2);
    mixed_end();
}

Test(membership, natter_seed_connects_the_others_and_returns)
{
    expect_mesh_from_one_seed("natter natter nats");
    expect_mesh_from_one_seed("natter nats natter");
    expect_mesh_from_one_seed("natter nats nats");
}

Test(membership, nats_server_seed_connects_the_others_and_returns)
{
    expect_mesh_from_one_seed("nats natter nats");
    expect_mesh_from_one_seed("nats nats natter");
    expect_mesh_from_one_seed("nats natter natter");
}

Test(membership, chain_of_six_servers_becomes_full_mesh)
{
    struct cluster_place places[MIXED_PLACES_MAX];
    size_t count = mixed_kinds("natter nats natter nats natter nats", places);

    places[0].routes = CLUSTER_NONE;
    for (size_t i = 1; i < count; i++)
        places[i].routes = CLUSTER_PLACE(i - 1);
    mixed_begin(places, count);
    mixed_end();
}

Test(membership, route_to_itself_is_harmless)
{
    struct cluster_place places[2];

    mixed_kinds("natter nats", places);
    places[0].routes = places[1].routes = CLUSTER_PLACE(0) | CLUSTER_PLACE(1);
    struct cluster *cluster = mixed_begin(places, 2);
    cr_assert(cluster_advertises(cluster, 0, CLUSTER_PLACE(0) | CLUSTER_PLACE(1)));
    mixed_end();
}

/* Publishes numbers, and waits until every subscriber has each. It takes long enough that servers dial again
 * after a failure and notice that they are already connected. */
static void publish_while_servers_dial(natsConnection *const publishers[],
                                       natsSubscription *const subs[], size_t count)
{
    int64_t end = now_ms() + 2 * REDIAL_MS;

    for (uint32_t number = 0; now_ms() < end; number++) {
        for (uint32_t publisher = 0; publisher < count; publisher++) {
            mixed_publish_number(publishers[publisher], "talk", publisher, number);
            OK(natsConnection_Flush(publishers[publisher]));
            for (size_t i = 0; i < count; i++) {
                uint32_t from, got = mixed_next_number(subs[i], &from);
                cr_assert(got == number && from == publisher, "n%zu: %u of n%u, not %u of n%u", i,
                          got, from, number, publisher);
            }
        }
    }
}

Test(membership, simultaneous_dials_lose_no_message)
{
    enum { COUNT = 4 };
    natsConnection *publishers[COUNT], *subscribers[COUNT];
    natsSubscription *subs[COUNT];

    mixed_begin_kinds("natter nats natter nats");
    for (size_t i = 0; i < COUNT; i++) {
        publishers[i] = mixed_client(i);
        subscribers[i] = mixed_client(i);
        subs[i] = mixed_subscribe(subscribers[i], "talk");
    }
    for (size_t i = 0; i < COUNT; i++) {
        for (size_t j = 0; j < COUNT; j++)
            mixed_settle(subscribers[i], publishers[j]);
    }
    publish_while_servers_dial(publishers, subs, COUNT);
    mixed_end();
}

/* --- restarts --- */

enum restart { KILLED, ENDED, MOVED };

static void expect_return(const char *kinds, size_t who, enum restart how)
{
    struct cluster *cluster = mixed_begin_kinds(kinds);
    unsigned all = CLUSTER_PLACE(cluster_count(cluster)) - 1;

    if (how == ENDED)
        cr_assert(cluster_stop(cluster, who));
    else
        cluster_kill(cluster, who);
    for (size_t i = 0; i < cluster_count(cluster); i++) {
        if (i != who)
            cr_assert(cluster_advertises(cluster, i, all & ~CLUSTER_PLACE(who)));
    }
    if (how == MOVED)
        cluster_move(cluster, who);
    cluster_start(cluster, who);
    cr_assert(cluster_meshed(cluster));
    for (size_t i = 0; i < cluster_count(cluster); i++) {
        cr_assert(cluster_advertises(cluster, i, all));
        if (i != who)
            expect_requests_both_ways(i, who);
    }
    mixed_end();
}

Test(membership, killed_natter_rejoins)
{
    expect_return("natter nats natter", 0, KILLED);
}

Test(membership, killed_nats_server_rejoins)
{
    expect_return("natter nats natter", 1, KILLED);
}

Test(membership, stopped_natter_rejoins)
{
    expect_return("nats natter nats", 1, ENDED);
}

Test(membership, stopped_nats_server_rejoins)
{
    expect_return("natter nats natter", 1, ENDED);
}

Test(membership, natter_rejoins_from_another_address)
{
    expect_return("nats natter nats", 1, MOVED);
}

Test(membership, nats_server_rejoins_from_another_address)
{
    expect_return("natter nats natter", 1, MOVED);
}

Test(membership, rolling_restart_rebuilds_the_mesh)
{
    struct cluster *cluster = mixed_begin_kinds("natter nats natter");

    for (size_t i = 0; i < 3; i++) {
        cr_assert(cluster_stop(cluster, i));
        cluster_start(cluster, i);
        cr_assert(cluster_meshed(cluster));
    }
    mixed_end();
}

/* One server keeps its connections open but is silent. */
static void expect_silent_server_dropped(const char *kinds)
{
    struct cluster_place places[MIXED_PLACES_MAX];
    size_t count = mixed_kinds(kinds, places);
    bool is_dropped = false;

    for (size_t i = 0; i < count; i++) {
        if (places[i].program != NULL || node_is_reference()) /* otherwise it waits for minutes */
            places[i].lines = "ping_interval: \"2s\"\n";
    }
    struct cluster *cluster = mixed_begin(places, count);
    natsConnection *server = mixed_client(1), *client = mixed_client(0), *other = mixed_client(2);
    mixed_responder(server, "awake", NULL);
    mixed_settle(server, client);
    mixed_request_until_answered(client, "awake");
    cluster_freeze(cluster, 1);
    /* Send nothing to it meanwhile: nats-server 2.9 takes its own messages for activity, and sends no PING. */
    for (int i = 0; i < 4 && !is_dropped; i++)
        is_dropped = node_logs(cluster_node(cluster, 0), "Stale Connection");
    cr_assert(is_dropped);
    mixed_request_until_no_responders(client, "awake");
    cr_assert(cluster_meshed(cluster)); /* the remaining servers */
    natsSubscription *sub = mixed_subscribe(other, "rest");
    mixed_settle(other, client);
    mixed_expect_nothing_from(sub, client, "rest");
    cluster_thaw(cluster, 1);
    cr_assert(cluster_meshed(cluster));
    expect_requests_both_ways(0, 1);
    expect_requests_both_ways(2, 1);
    mixed_end();
}

Test(membership, silent_nats_server_is_dropped_and_rejoins)
{
    expect_silent_server_dropped("natter nats natter");
}

Test(membership, silent_natter_is_dropped_and_rejoins)
{
    expect_silent_server_dropped("nats natter natter");
}

/* --- cluster names --- */

/* The cluster name in the INFO for clients of <at>. The caller frees it. */
static char *read_cluster_name(struct cluster *cluster, size_t at)
{
    json_t *info = mixed_read_info(cluster_port(cluster, at));
    const char *name = json_string_value(json_object_get(info, "cluster"));
    char *copy = strdup(name == NULL ? "" : name);

    json_decref(info);
    return copy;
}

/* Waits until all servers have the same cluster name: <name>, or any if NULL. */
static void wait_for_cluster_name(struct cluster *cluster, const char *name)
{
    bool agreed = false;

    for (int64_t end = now_ms() + MIXED_TIMEOUT_MS; !agreed; sleep_ms(10)) {
        char *first = name == NULL ? read_cluster_name(cluster, 0) : strdup(name);
        cr_assert_lt(now_ms(), end, "not all servers use the cluster name %s", first);
        agreed = first[0] != '\0';
        for (size_t i = 0; i < cluster_count(cluster); i++) {
            char *other = read_cluster_name(cluster, i);
            agreed = agreed && strcmp(first, other) == 0;
            free(other);
        }
        free(first);
    }
}

/* The first server has the name <configured>, the others none; NULL: none has. */
static void expect_common_name(const char *kinds, const char *configured)
{
    struct cluster_place places[MIXED_PLACES_MAX];
    size_t count = mixed_kinds(kinds, places);

    for (size_t i = 0; i < count; i++)
        places[i].cluster_name = i == 0 && configured != NULL ? configured : "";
    struct cluster *cluster = mixed_begin(places, count);
    wait_for_cluster_name(cluster, configured);
    cr_assert(cluster_meshed(cluster));
    mixed_end();
}

Test(membership, servers_agree_on_a_generated_cluster_name)
{
    expect_common_name("natter nats", NULL);
    expect_common_name("natter nats natter nats", NULL);
}

Test(membership, configured_cluster_name_replaces_generated_ones)
{
    expect_common_name("natter nats natter", "the-given-one");
    expect_common_name("nats natter natter", "the-given-one");
}

/* One server dials the other and must be rejected. The second place is a nats-server, which logs every closed
 * route: that shows the attempt. */
static void expect_rejected(struct cluster_place places[2], size_t dialler)
{
    places[dialler].routes = CLUSTER_PLACE(1 - dialler);
    places[1 - dialler].routes = CLUSTER_NONE;
    struct cluster *cluster = mixed_plan(places, 2);
    cluster_start(cluster, 1 - dialler);
    natsConnection *early = mixed_client(1 - dialler);
    mixed_responder(early, "secret", NULL);
    cluster_start(cluster, dialler);
    cr_assert(node_logs(cluster_node(cluster, 1), "connection closed"));
    natsConnection *client = mixed_client(dialler);
    natsMsg *reply = NULL;
    cr_assert_eq(natsConnection_RequestString(&reply, client, "secret", "?", MIXED_TIMEOUT_MS),
                 NATS_NO_RESPONDERS);
    for (size_t i = 0; i < 2; i++)
        cr_assert(cluster_advertises(cluster, i, 0));
}

Test(membership, different_cluster_names_are_rejected)
{
    for (size_t dialler = 0; dialler < 2; dialler++) {
        struct cluster_place places[2];
        mixed_kinds("natter nats", places);
        places[1].cluster_name = "another";
        expect_rejected(places, dialler);
        mixed_end();
    }
}

/* --- passwords */

Test(membership, right_password_joins)
{
    struct cluster_place places[3];

    mixed_kinds("natter nats natter", places);
    for (size_t i = 0; i < 3; i++) {
        places[i].user = "router";
        places[i].password = "s3cret";
    }
    places[0].routes = CLUSTER_NONE; /* gossip needs the password too */
    places[1].routes = places[2].routes = CLUSTER_PLACE(0);
    mixed_begin(places, 3);
    mixed_end();
    places[0] = places[1];
    places[1] = places[2];
    places[0].routes = CLUSTER_NONE;
    places[1].routes = CLUSTER_PLACE(0);
    mixed_begin(places, 2);
    mixed_end();
}

static void expect_wrong_password_rejected(size_t dialler)
{
    struct cluster_place places[2];

    mixed_kinds("natter nats", places);
    for (size_t i = 0; i < 2; i++) {
        places[i].user = "router";
        places[i].password = i == dialler ? "guess" : "s3cret";
    }
    expect_rejected(places, dialler);
    mixed_end();
}

Test(membership, natter_rejects_wrong_password)
{
    expect_wrong_password_rejected(1);
}

Test(membership, nats_server_rejects_wrong_password)
{
    expect_wrong_password_rejected(0);
}
