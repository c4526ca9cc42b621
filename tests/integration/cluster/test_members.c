/* Nodes that join, leave, freeze and return. Clients on other nodes must not be disturbed. */
#include "tests/support/c/mixed.h"
#include "tests/support/c/numbered.h"

#include "tests/support/c/node.h"
#include "tests/support/c/wire.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    NODES_MAX = 5,
    NOTICED_MS = 10000, /* a dead node is noticed within this time */
    SLACK_MS = 1000,
    POLL_INTERVAL_MS = 10,
    CATCH_UP_MS = 45000,
    CONFIG_BYTES = 4096
};

TestSuite(cluster_members, .fini = mixed_fini, .timeout = 300);

/* How often <event> is in the log of <at>. */
static int logged(struct cluster *cluster, size_t at, const char *event)
{
    return node_log_count(cluster_node(cluster, at), event);
}

static struct numbered *start_numbered(struct cluster *cluster, size_t from, size_t to)
{
    return numbered_start(&(struct numbered_options){.from_url = cluster_url(cluster, from),
                                                     .to_url = cluster_url(cluster, to)});
}

static void expect_undisturbed(struct numbered *numbered)
{
    struct numbered_report report = numbered_stop(numbered);

    cr_expect_eq(report.lost, 0, "%d of %d were lost", (int)report.lost, (int)report.published);
    cr_expect_eq(report.duplicates, 0, "%d came again", (int)report.duplicates);
    cr_expect_eq(report.late, 0, "%d came late", (int)report.late);
    cr_expect_eq(report.disconnects, 0);
}

/* Requests from <from> to <at> must be answered, and fail once the responder has disconnected. */
static void expect_requests(size_t from, size_t at)
{
    natsConnection *client = mixed_client(from), *server = mixed_client(at);

    mixed_responder(server, "alive", NULL);
    mixed_settle(server, client);
    mixed_request_until_answered(client, "alive");
    mixed_disconnect(server);
    mixed_request_until_no_responders(client, "alive");
    mixed_disconnect(client);
}

/* --- forming a cluster --- */

Test(cluster_members, mesh_forms_from_one_seed_and_survives_it)
{
    struct cluster_place places[NODES_MAX] = {{.routes = CLUSTER_NONE}};

    for (size_t i = 1; i < NODES_MAX; i++)
        places[i].routes = CLUSTER_PLACE(0);
    struct cluster *cluster = mixed_begin(places, NODES_MAX);
    cluster_kill(cluster, 0);
    cr_assert(cluster_meshed(cluster));
    for (size_t i = 1; i < NODES_MAX; i++)
        cr_assert(cluster_advertises(cluster, i, CLUSTER_PLACE(NODES_MAX) - 2));
    cluster_start(cluster, 0); /* it has no configured routes; the others dial it */
    cr_assert(cluster_meshed(cluster));
    mixed_end();
}

Test(cluster_members, chain_of_five_nodes_becomes_full_mesh)
{
    struct cluster_place places[NODES_MAX] = {{.routes = CLUSTER_NONE}};

    for (size_t i = 1; i < NODES_MAX; i++)
        places[i].routes = CLUSTER_PLACE(i - 1);
    mixed_begin(places, NODES_MAX);
    mixed_end();
}

/* All nodes have the same list of routes. For the first node it leads to the node itself. */
Test(cluster_members, route_may_be_a_host_name)
{
    static char routes[128];
    struct cluster_place places[3] = {{0}};
    struct cluster *cluster = mixed_plan(places, 3);

    snprintf(routes, sizeof routes, "    routes: [ \"nats-route://localhost:%u\" ]\n",
             (unsigned)cluster_route_port(cluster, 0));
    for (size_t i = 0; i < 3; i++) {
        places[i].routes = CLUSTER_NONE;
        places[i].cluster_lines = routes;
        cluster_change(cluster, i, &places[i]);
    }
    cluster_start_all(cluster);
    cr_assert(cluster_meshed(cluster));
    cr_expect(cluster_is_reference(cluster, 0) ||
              node_logs(cluster_node(cluster, 0), "route.self"));
    mixed_end();
}

/* Adds routes to the configuration of a running node. */
static void add_routes(struct cluster *cluster, size_t at, const char *routes)
{
    static const char block[] = "cluster {\n";
    char old[CONFIG_BYTES] = "", config[2 * CONFIG_BYTES];
    FILE *file = fopen(node_file(cluster_node(cluster, at), "node.conf"), "re");

    cr_assert_not_null(file);
    size_t len = fread(old, 1, sizeof old - 1, file);
    fclose(file);
    old[len] = '\0';
    char *inside = strstr(old, block);
    cr_assert_not_null(inside);
    inside += strlen(block);
    snprintf(config, sizeof config, "%.*s    routes: [ %s ]\n%s", (int)(inside - old), old, routes,
             inside);
    node_configure(cluster_node(cluster, at), config);
}

Test(cluster_members, route_added_by_reload_is_dialled)
{
    struct cluster_place places[3] = {
        {.routes = CLUSTER_NONE}, {.routes = CLUSTER_PLACE(0)}, {.routes = CLUSTER_NONE}};
    struct cluster *cluster = mixed_plan(places, 3);
    char routes[128];

    cluster_start_all(cluster);
    cr_assert(cluster_linked(cluster, 0, 1));
    struct numbered *pair = start_numbered(cluster, 0, 1);
    natsConnection *alone = mixed_client(2);
    mixed_responder(mixed_client(0), "alive", NULL);
    mixed_request_until_no_responders(alone, "alive");
    snprintf(routes, sizeof routes, "\"nats-route://127.0.0.1:%u\"",
             (unsigned)cluster_route_port(cluster, 1));
    add_routes(cluster, 2, routes);
    cluster_signal(cluster, 2, SIGHUP);
    cr_assert(cluster_meshed(cluster));
    mixed_request_until_answered(alone, "alive");
    expect_undisturbed(pair);
    mixed_end();
}

/* --- rejected routes --- */

/* n1 dials n0, which must not form a cluster, and n<who> must log <event>. */
static void expect_rejected(struct cluster_place places[2], size_t who, const char *event)
{
    natsMsg *reply = NULL;

    places[0].routes = CLUSTER_NONE;
    places[1].routes = CLUSTER_PLACE(0);
    struct cluster *cluster = mixed_plan(places, 2);
    cluster_start_all(cluster);
    cr_assert(node_logs(cluster_node(cluster, who), event));
    mixed_responder(mixed_client(0), "secret", NULL);
    cr_assert_eq(
        natsConnection_RequestString(&reply, mixed_client(1), "secret", "?", MIXED_TIMEOUT_MS),
        NATS_NO_RESPONDERS);
    for (size_t i = 0; i < 2; i++)
        cr_assert(cluster_advertises(cluster, i, 0));
    mixed_end();
}

Test(cluster_members, wrong_password_is_rejected_and_logged)
{
    for (size_t who = 0; who < 2; who++) { /* the rejecting node, and the rejected one */
        struct cluster_place places[2] = {{.user = "router", .password = "s3cret"},
                                          {.user = "router", .password = "guess"}};
        if (!node_is_reference()) {
            expect_rejected(places, who,
                            who == 0 ? "route.unauthorized" : "Authorization Violation");
        } else if (who == 1) {
            expect_rejected(places, who, "Authorization Violation");
        }
    }
}

Test(cluster_members, wrong_cluster_name_is_rejected_and_logged)
{
    for (size_t who = 0; who < 2; who++) {
        struct cluster_place places[2] = {{.cluster_name = "east"}, {.cluster_name = "west"}};
        expect_rejected(places, who,
                        node_is_reference() ? "does not match" : "route.wrong_cluster");
    }
}

/* --- addresses in INFO --- */

/* Waits until libnats knows exactly the servers at <places>. */
static void expect_known_servers(natsConnection *nc, struct cluster *cluster, unsigned places)
{
    unsigned known = 0;

    for (int64_t end = now_ms() + MIXED_TIMEOUT_MS; now_ms() < end; sleep_ms(POLL_INTERVAL_MS)) {
        char **urls = NULL;
        int count = 0;
        known = 0;
        OK(natsConnection_GetServers(nc, &urls, &count));
        for (int i = 0; i < count; i++) {
            const char *colon = strrchr(urls[i], ':');
            for (size_t at = 0; colon != NULL && at < cluster_count(cluster); at++) {
                if (strtoul(colon + 1, NULL, 10) == cluster_port(cluster, at))
                    known |= CLUSTER_PLACE(at);
            }
            free(urls[i]);
        }
        free((void *)urls);
        if (known == places)
            return;
    }
    cr_assert_fail("the client knows the places 0x%x, expected 0x%x", known, places);
}

Test(cluster_members, clients_follow_joining_and_leaving_servers)
{
    struct cluster *cluster = mixed_plan((struct cluster_place[NODES_MAX]){{0}}, NODES_MAX);

    cluster_start(cluster, 0);
    natsConnection *client = mixed_client(0);
    for (size_t i = 1; i < NODES_MAX; i++) {
        cluster_start(cluster, i);
        expect_known_servers(client, cluster, CLUSTER_PLACE(i + 1) - 1);
    }
    for (size_t i = NODES_MAX; i-- > 1;) {
        if (i % 2 == 0)
            cluster_kill(cluster, i);
        else
            cr_assert(cluster_stop(cluster, i));
        expect_known_servers(client, cluster, CLUSTER_PLACE(i) - 1);
    }
    mixed_end();
}

Test(cluster_members, clients_forget_a_lame_duck_before_it_ends)
{
    struct cluster_place places[3] = {{0}};

    places[1].lines = "lame_duck_duration: \"30s\"\nlame_duck_grace_period: \"10s\"\n";
    struct cluster *cluster = mixed_begin(places, 3);
    natsConnection *client = mixed_client(0), *server = mixed_client(1);
    mixed_responder(server, "alive", NULL);
    mixed_settle(server, client);
    expect_known_servers(client, cluster, CLUSTER_PLACE(3) - 1);
    cluster_signal(cluster, 1, SIGUSR2);
    expect_known_servers(client, cluster, CLUSTER_PLACE(0) | CLUSTER_PLACE(2));
    cr_assert(cluster_advertises(cluster, 2, CLUSTER_PLACE(0) | CLUSTER_PLACE(2)));
    mixed_request_until_answered(client, "alive");
    cluster_kill(cluster, 1);
    mixed_request_until_no_responders(client, "alive");
    mixed_end();
}

Test(cluster_members, lame_duck_ends_despite_open_routes)
{
    struct cluster_place places[4] = {{0}};

    for (size_t i = 0; i < 4 && !node_is_reference(); i++)
        places[i].cluster_lines = "    lanes: always\n"; /* they must not count as clients */
    places[0].lines = "lame_duck_duration: \"30s\"\nlame_duck_grace_period: \"10ms\"\n";
    struct cluster *cluster = mixed_begin(places, 4);
    mixed_client(0);
    cluster_signal(cluster, 0, SIGUSR2);
    cr_expect_eq(node_wait(cluster_node(cluster, 0), NODE_DEADLINE_MS), 0);
    mixed_end();
}

/* --- nodes that end and return --- */

Test(cluster_members, killed_node_disturbs_no_other_clients)
{
    enum { GONE = 2 };
    struct cluster *cluster = mixed_begin((struct cluster_place[NODES_MAX]){{0}}, NODES_MAX);
    struct numbered *pairs[NODES_MAX] = {0};
    unsigned all = CLUSTER_PLACE(NODES_MAX) - 1;

    for (size_t i = 0; i < NODES_MAX; i++) { /* each to the next node that stays up */
        size_t next = (i + 1) % NODES_MAX == GONE ? (i + 2) % NODES_MAX : (i + 1) % NODES_MAX;
        if (i != GONE)
            pairs[i] = start_numbered(cluster, i, next);
    }
    cluster_kill(cluster, GONE);
    for (size_t i = 0; i < NODES_MAX; i++) {
        if (i != GONE)
            cr_assert(cluster_advertises(cluster, i, all & ~CLUSTER_PLACE(GONE)));
    }
    cluster_start(cluster, GONE);
    cr_assert(cluster_meshed(cluster));
    for (size_t i = 0; i < NODES_MAX; i++) {
        cr_assert(cluster_advertises(cluster, i, all));
        if (i == GONE)
            continue;
        expect_requests(i, GONE);
        expect_requests(GONE, i);
        cr_assert(numbered_catches_up(pairs[i], CATCH_UP_MS));
        expect_undisturbed(pairs[i]);
    }
    mixed_end();
}

Test(cluster_members, node_returns_with_its_name_on_another_port)
{
    struct cluster *cluster = mixed_begin_kinds("natter natter natter");
    struct numbered *pair = start_numbered(cluster, 0, 1);

    for (int i = 0; i < 2; i++) {
        if (i == 0)
            cluster_kill(cluster, 2);
        else
            cr_assert(cluster_stop(cluster, 2));
        cluster_move(cluster, 2);
        cluster_start(cluster, 2);
        cr_assert(cluster_meshed(cluster));
        for (size_t at = 0; at < 3; at++)
            cr_assert(cluster_advertises(cluster, at, CLUSTER_PLACE(3) - 1));
        expect_requests(0, 2);
        expect_requests(2, 1);
    }
    expect_undisturbed(pair);
    mixed_end();
}

/* --- frozen nodes --- */

Test(cluster_members, frozen_node_is_dropped_in_time_and_rejoins)
{
    if (node_is_reference())
        return; /* it needs minutes for this */
    struct cluster *cluster = mixed_begin_kinds("natter natter natter");
    struct numbered *healthy = start_numbered(cluster, 0, 1);
    struct numbered *from_it = start_numbered(cluster, 2, 0),
                    *to_it = start_numbered(cluster, 1, 2);
    natsConnection *server = mixed_client(2);
    natsConnection *clients[] = {mixed_client(0), mixed_client(1)};
    mixed_responder(server, "alive", NULL);
    for (size_t i = 0; i < 2; i++) {
        mixed_settle(server, clients[i]);
        mixed_request_until_answered(clients[i], "alive");
    }
    int left = logged(cluster, 0, "cluster.left peer=\"n1\"");
    int64_t began = now_ms();
    cluster_freeze(cluster, 2);
    for (size_t i = 0; i < 2; i++)
        mixed_request_until_no_responders(clients[i], "alive");
    cr_expect(is_in_time(now_ms() - began, NOTICED_MS + SLACK_MS));
    for (size_t i = 0; i < 2; i++)
        cr_assert(cluster_advertises(cluster, i, CLUSTER_PLACE(0) | CLUSTER_PLACE(1)));
    cr_expect_eq(logged(cluster, 0, "cluster.left peer=\"n1\""), left);
    cluster_thaw(cluster, 2);
    cr_assert(cluster_meshed(cluster));
    for (size_t i = 0; i < 2; i++) /* its clients are still connected */
        mixed_request_until_answered(clients[i], "alive");
    numbered_reset_losses(from_it);
    numbered_reset_losses(to_it);
    cr_assert(numbered_catches_up(from_it, CATCH_UP_MS));
    cr_assert(numbered_catches_up(to_it, CATCH_UP_MS));
    expect_undisturbed(from_it);
    expect_undisturbed(to_it);
    expect_undisturbed(healthy);
    mixed_end();
}

/* Waits while nodes are frozen. Nothing can be observed meanwhile. */
static void wait_ms(int64_t ms)
{
    for (int64_t end = now_ms() + ms; now_ms() < end;)
        sleep_ms(POLL_INTERVAL_MS);
}

/* n0 expects a PONG within 600 ms; the others wait longer for n0. */
Test(cluster_members, thawed_node_keeps_its_routes)
{
    enum { STILL_MS = 2500 };
    struct cluster_place places[3] = {{0}};
    int left[3];

    if (node_is_reference())
        return;
    places[0].cluster_lines = "    ping_interval: \"200ms\"\n    ping_max: 2\n";
    struct cluster *cluster = mixed_begin(places, 3);
    struct numbered *to_it = start_numbered(cluster, 1, 0),
                    *from_it = start_numbered(cluster, 0, 2);
    for (size_t i = 0; i < 3; i++)
        left[i] = logged(cluster, i, "cluster.left");
    cluster_freeze(cluster, 0);
    wait_ms(STILL_MS);
    cluster_thaw(cluster, 0);
    cr_assert(numbered_catches_up(to_it, CATCH_UP_MS));
    cr_assert(numbered_catches_up(from_it, CATCH_UP_MS));
    expect_undisturbed(to_it); /* even messages sent while it was frozen arrive */
    expect_undisturbed(from_it);
    for (size_t i = 0; i < 3; i++)
        cr_expect_eq(logged(cluster, i, "cluster.left"), left[i], "n%zu has lost a route", i);
    mixed_end();
}

/* Like a machine that is suspended and resumed: all nodes are silent, but none is dead. */
Test(cluster_members, freezing_all_nodes_keeps_all_routes)
{
    enum { STILL_MS = 2500 };
    struct cluster_place places[3] = {{0}};
    int left[3];

    if (node_is_reference())
        return;
    for (size_t i = 0; i < 3; i++)
        places[i].cluster_lines = "    ping_interval: \"200ms\"\n    ping_max: 2\n";
    struct cluster *cluster = mixed_begin(places, 3);
    struct numbered *pair = start_numbered(cluster, 0, 1);
    for (size_t i = 0; i < 3; i++)
        left[i] = logged(cluster, i, "cluster.left");
    for (size_t i = 0; i < 3; i++)
        cluster_freeze(cluster, i);
    wait_ms(STILL_MS);
    for (size_t i = 0; i < 3; i++)
        cluster_thaw(cluster, i);
    cr_assert(cluster_meshed(cluster));
    expect_undisturbed(pair);
    for (size_t i = 0; i < 3; i++)
        cr_expect_eq(logged(cluster, i, "cluster.left"), left[i], "n%zu has lost a route", i);
    mixed_end();
}

/* --- rolling restarts under load --- */

enum {
    ROLLING = 3,
    PAIRS = ROLLING * ROLLING,
#ifdef NATTER_SANITIZED
    LOAD_MESSAGES = 50
#else
    LOAD_MESSAGES = 250
#endif
};

static struct numbered *start_reconnecting(struct cluster *cluster, size_t from, size_t to)
{
    return numbered_start(&(struct numbered_options){
        .from_url = cluster_url(cluster, from), .to_url = cluster_url(cluster, to), .moves = true});
}

/* Both clients have found a server again and exchange messages. */
static void expect_reconnected(struct numbered *numbered)
{
    struct numbered_report report;

    cr_assert(numbered_catches_up(numbered, CATCH_UP_MS));
    report = numbered_stop(numbered);
    cr_expect_eq(report.duplicates, 0, "%d came again", (int)report.duplicates);
    cr_expect_gt(report.disconnects, 0);
}

static bool is_affected(size_t pair, size_t who)
{
    return pair / ROLLING == who || pair % ROLLING == who;
}

/* Waits until each pair on running nodes has received LOAD_MESSAGES more. */
static void wait_for_messages(struct numbered *const pairs[PAIRS], size_t who)
{
    uint64_t wanted[PAIRS];
    int64_t end = now_ms() + MIXED_TIMEOUT_MS;

    for (size_t i = 0; i < PAIRS; i++)
        wanted[i] = numbered_report(pairs[i]).received + LOAD_MESSAGES;
    for (size_t i = 0; i < PAIRS; i++) {
        while (!is_affected(i, who) && numbered_report(pairs[i]).received < wanted[i]) {
            cr_assert_lt(now_ms(), end, "few messages from n%zu reach n%zu", i / ROLLING,
                         i % ROLLING);
            sleep_ms(POLL_INTERVAL_MS);
        }
    }
}

/* Restarts <who> while clients of all nodes publish to clients of all nodes. */
static void restart_under_load(struct cluster *cluster, size_t who, bool kills)
{
    struct numbered *pairs[PAIRS];

    for (size_t i = 0; i < PAIRS; i++)
        pairs[i] = start_reconnecting(cluster, i / ROLLING, i % ROLLING);
    wait_for_messages(pairs, who);
    if (kills)
        cluster_kill(cluster, who);
    else
        cr_assert(cluster_stop(cluster, who));
    wait_for_messages(pairs, who);
    cluster_start(cluster, who);
    cr_assert(cluster_meshed(cluster));
    wait_for_messages(pairs, who);
    for (size_t i = 0; i < PAIRS; i++) {
        if (is_affected(i, who))
            expect_reconnected(pairs[i]);
        else
            expect_undisturbed(pairs[i]);
    }
}

static void restart_all(bool kills)
{
    struct cluster *cluster = mixed_begin_kinds("natter natter natter");
    struct numbered *reconnecting[ROLLING];

    for (size_t i = 0; i < ROLLING; i++)
        reconnecting[i] = start_reconnecting(cluster, i, (i + 1) % ROLLING);
    for (size_t who = 0; who < ROLLING; who++) {
        restart_under_load(cluster, who, kills);
        for (size_t i = 0; i < ROLLING; i++) /* reconnected, before the next restart */
            cr_assert(numbered_catches_up(reconnecting[i], CATCH_UP_MS));
    }
    for (size_t i = 0; i < ROLLING; i++)
        expect_reconnected(reconnecting[i]);
    mixed_end();
}

Test(cluster_members, rolling_restart_disturbs_only_clients_of_each_node)
{
    restart_all(false);
}

Test(cluster_members, rolling_kill_disturbs_only_clients_of_each_node)
{
    restart_all(true);
}
