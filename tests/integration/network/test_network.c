/* A cluster on a network that loses packets, splits, passes packets in only one direction, or is slow. */
#include "tests/integration/network/delay.h"
#include "tests/integration/network/network.h"
#include "tests/support/c/mixed.h"
#include "tests/support/c/numbered.h"

#include "tests/support/c/node.h"

#include <arpa/inet.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    NOTICED_MS = 10000, /* an unreachable node is noticed within this time */
    HEALED_MS = 8000,   /* the cluster has recovered within this time */
    SLACK_MS = 1500,
    CATCH_UP_MS = 45000
};

TestSuite(network, .fini = network_fini, .timeout = 300);

/* n0 is the seed of all others. */
static void start_cluster(size_t count)
{
    network_new(count);
    for (size_t at = 0; at < count; at++)
        network_start(at, at == 0 ? NULL : "10.99.0.1:6222");
}

static struct numbered *start_numbered_with(size_t from, size_t to, size_t payload_bytes,
                                            int pause_us)
{
    return numbered_start(&(struct numbered_options){.from_url = NETWORK_URL,
                                                     .to_url = NETWORK_URL,
                                                     .payload_bytes = payload_bytes,
                                                     .pause_us = pause_us,
                                                     .enter = network_enter,
                                                     .from_at = from,
                                                     .to_at = to});
}

static struct numbered *start_numbered(size_t from, size_t to)
{
    return start_numbered_with(from, to, 0, 0);
}

static void expect_undisturbed(struct numbered *numbered)
{
    struct numbered_report report = numbered_stop(numbered);

    cr_expect_eq(report.lost, 0, "%d of %d were lost", (int)report.lost, (int)report.published);
    cr_expect_eq(report.duplicates, 0, "%d came again or late", (int)report.duplicates);
    cr_expect_eq(report.disconnects, 0);
}

/* Waits while a line is cut. */
static void wait_ms(int64_t ms)
{
    for (int64_t end = now_ms() + ms; now_ms() < end;)
        sleep_ms(10);
}

/* --- packet loss --- */

/* Waits until each of <pairs> has received <count> messages. */
static void wait_for_messages(struct numbered *const pairs[], size_t pair_count, uint64_t count)
{
    int64_t end = now_ms() + 2 * CATCH_UP_MS;

    for (size_t i = 0; i < pair_count; i++) {
        while (numbered_report(pairs[i]).received < count) {
            cr_assert_lt(now_ms(), end, "pair %zu received only %d", i,
                         (int)numbered_report(pairs[i]).received);
            sleep_ms(5);
        }
    }
}

Test(network, one_percent_packet_loss_loses_no_message)
{
    enum {
        NODES = 3,
        PAYLOAD = 4000,
        EACH = 5000,
        PAUSE_US = 200,
        REQUESTS = 200,
        LOST_LEAST = 50
    };
    struct numbered *pairs[NODES];
    uint64_t dropped = 0;
    natsMsg *reply;

    start_cluster(NODES);
    for (size_t at = 0; at < NODES; at++)
        network_filter(at, "in numgen random mod 100 < 1 counter drop");
    natsConnection *server = network_client(1), *client = network_client(2);
    mixed_responder(server, "echo", NULL);
    mixed_settle(server, client);
    for (size_t at = 0; at < NODES; at++)
        pairs[at] = start_numbered_with(at, (at + 1) % NODES, PAYLOAD, PAUSE_US);
    for (int i = 0; i < REQUESTS; i++) {
        OK(natsConnection_RequestString(&reply, client, "echo", "?", MIXED_TIMEOUT_MS));
        natsMsg_Destroy(reply);
    }
    wait_for_messages(pairs, NODES, EACH);
    for (size_t at = 0; at < NODES; at++) {
        dropped += network_dropped(at);
        expect_undisturbed(pairs[at]);
        cr_expect_eq(network_logged(at, "cluster.left"), 0, "n%zu has lost a route", at);
    }
    cr_expect_gt(dropped, LOST_LEAST, "only %d packets were lost", (int)dropped);
    network_end();
}

/* --- cuts */

/* nats-server takes minutes to close a silent route. */
static void start_natter_cluster(size_t count)
{
    if (node_is_reference())
        cr_skip("nats-server waits for minutes");
    start_cluster(count);
}

/* A client and a responder at each node. */
static natsConnection *clients[NETWORK_PLACES_MAX], *servers[NETWORK_PLACES_MAX];

static const char *subject_of(size_t at)
{
    static const char *const subjects[] = {"at.0", "at.1", "at.2", "at.3"};

    return subjects[at];
}

static void start_responders(size_t count)
{
    for (size_t at = 0; at < count; at++) {
        clients[at] = network_client(at);
        servers[at] = network_client(at);
        mixed_responder(servers[at], subject_of(at), NULL);
    }
    for (size_t from = 0; from < count; from++) {
        for (size_t at = 0; at < count; at++) {
            mixed_settle(servers[at], clients[from]);
            mixed_request_until_answered(clients[from], subject_of(at));
        }
    }
}

/* Checks that requests between <at> and each of <others> fail in time with "no responders". */
static void expect_disconnected(size_t at, const size_t others[], size_t count, int64_t since)
{
    for (size_t i = 0; i < count; i++) {
        mixed_request_until_no_responders(clients[others[i]], subject_of(at));
        mixed_request_until_no_responders(clients[at], subject_of(others[i]));
    }
    cr_expect(is_in_time(now_ms() - since, NOTICED_MS + SLACK_MS));
}

static void expect_connected(size_t count, int64_t since)
{
    for (size_t from = 0; from < count; from++) {
        for (size_t at = 0; at < count; at++)
            mixed_request_until_answered(clients[from], subject_of(at));
    }
    cr_expect(is_in_time(now_ms() - since, HEALED_MS + SLACK_MS));
}

Test(network, isolated_node_is_dropped_and_rejoins)
{
    enum { NODES = 3, CUT = 2 };
    static const size_t others[] = {0, 1};

    start_natter_cluster(NODES);
    start_responders(NODES);
    struct numbered *healthy = start_numbered(0, 1);
    natsSubscription *old = mixed_responder(servers[CUT], "old", NULL);
    mixed_settle(servers[CUT], clients[0]);
    mixed_request_until_answered(clients[0], "old");
    int64_t began = now_ms();
    network_filter(CUT, "in drop");
    network_filter(CUT, "out drop");
    expect_disconnected(CUT, others, 2, began);
    cr_expect_eq(network_logged(0, "cluster.left peer=\"n1\""), 0);
    mixed_unsubscribe(old); /* changes during the cut must be known afterwards */
    mixed_responder(servers[CUT], "new", NULL);
    int64_t healed = now_ms();
    network_heal(CUT);
    expect_connected(NODES, healed);
    for (size_t i = 0; i < 2; i++) {
        mixed_settle(servers[CUT], clients[others[i]]);
        mixed_request_until_answered(clients[others[i]], "new");
        mixed_request_until_no_responders(clients[others[i]], "old");
    }
    struct numbered *again[] = {start_numbered(CUT, 0), start_numbered(1, CUT)};
    wait_for_messages(again, 2, 200);
    expect_undisturbed(again[0]);
    expect_undisturbed(again[1]);
    expect_undisturbed(healthy);
    network_end();
}

Test(network, partitioned_halves_keep_working_and_merge_again)
{
    enum { NODES = 4 };
    static const size_t left[] = {0, 1}, right[] = {2, 3};

    start_natter_cluster(NODES);
    start_responders(NODES);
    struct numbered *halves[] = {start_numbered(0, 1), start_numbered(2, 3)};
    int64_t began = now_ms();
    for (size_t i = 0; i < 2; i++)
        network_filter(left[i], "in ip saddr { 10.99.0.3, 10.99.0.4 } drop");
    for (size_t i = 0; i < 2; i++)
        network_filter(right[i], "in ip saddr { 10.99.0.1, 10.99.0.2 } drop");
    for (size_t i = 0; i < 2; i++)
        expect_disconnected(right[i], left, 2, began);
    mixed_request_until_answered(clients[0], subject_of(1));
    mixed_request_until_answered(clients[3], subject_of(2));
    int64_t healed = now_ms();
    for (size_t at = 0; at < NODES; at++)
        network_heal(at);
    expect_connected(NODES, healed);
    for (size_t i = 0; i < 2; i++)
        expect_undisturbed(halves[i]);
    network_end();
}

/* n2 receives nothing from n0, but n0 receives everything from n2. Both reach n1. */
Test(network, one_way_cut_closes_route_at_both_ends)
{
    enum { NODES = 3, DEAF = 2 };
    static const size_t unheard[] = {0};

    start_natter_cluster(NODES);
    start_responders(NODES);
    struct numbered *healthy[] = {start_numbered(0, 1), start_numbered(1, DEAF),
                                  start_numbered(DEAF, 1)};
    int64_t began = now_ms();
    network_filter(DEAF, "in ip saddr 10.99.0.1 drop");
    expect_disconnected(DEAF, unheard, 1, began);
    mixed_request_until_answered(clients[1], subject_of(DEAF));
    mixed_request_until_answered(clients[DEAF], subject_of(1));
    int64_t healed = now_ms();
    network_heal(DEAF);
    expect_connected(NODES, healed);
    for (size_t i = 0; i < 3; i++)
        expect_undisturbed(healthy[i]);
    network_end();
}

Test(network, short_cut_loses_no_message)
{
    enum { NODES = 2, CUT_MS = 1500 };

    start_cluster(NODES);
    struct numbered *pairs[] = {start_numbered(0, 1), start_numbered(1, 0)};
    network_filter(1, "in counter drop");
    network_filter(1, "out counter drop");
    wait_ms(CUT_MS);
    cr_expect_gt(network_dropped(1), 0);
    network_heal(1);
    for (size_t i = 0; i < 2; i++) {
        cr_assert(numbered_catches_up(pairs[i], CATCH_UP_MS));
        expect_undisturbed(pairs[i]);
        cr_expect_eq(network_logged(i, "cluster.left"), 0);
    }
    network_end();
}

/* --- delay */

enum { ONE_WAY_MS = 50, BULK = 30000, BULK_BYTES = 1024, BULK_MS_MAX = 6000 };

/* Time to publish and receive many messages. */
static int64_t time_bulk(natsConnection *publisher, natsSubscription *sub)
{
    static char payload[BULK_BYTES];
    int64_t began = now_ms();

    for (uint32_t number = 0; number < BULK; number++) {
        memcpy(payload, &number, sizeof number);
        OK(natsConnection_Publish(publisher, "bulk", payload, sizeof payload));
    }
    for (uint32_t number = 0; number < BULK; number++) {
        uint32_t got;
        natsMsg *msg;
        OK(natsSubscription_NextMsg(&msg, sub, MIXED_TIMEOUT_MS));
        memcpy(&got, natsMsg_GetData(msg), sizeof got);
        natsMsg_Destroy(msg);
        cr_assert_eq(got, number);
    }
    return now_ms() - began;
}

/* Lets new sockets of <at> accept a whole burst at once. */
static void enlarge_send_buffers(size_t at)
{
    network_enter(at);
    FILE *setting = fopen("/proc/sys/net/ipv4/tcp_wmem", "we");
    cr_assert_not_null(setting);
    fprintf(setting, "4096 4194304 4194304\n");
    cr_assert_eq(fclose(setting), 0);
}

/* The sender receives nothing for many ping intervals, because PONGs wait behind the messages. With two shards, one of
 * the publishers opens a lane, which has to wait as long at its barrier. */
Test(network, burst_over_slow_line_keeps_the_route)
{
    enum { BYTES_PER_SECOND = 700000, SIZE = 50000, COUNT = 70, BURST_MS = 30000 };
    static const char config[] = "server_name: n%d\ncluster { name: test, listen: "
                                 "\"10.99.0.%d:6222\", ping_interval: \"700ms\"\n"
                                 "lanes: auto, routes: [ %s ] }\n";
    static char payload[SIZE];
    char text[512];

    if (node_is_reference())
        cr_skip("nats-server has other limits for ping_interval");
    network_new(2);
    network_enter_hub();
    struct delay *delay =
        delay_start(&(struct delay_options){.port = NETWORK_ROUTE_PORT,
                                            .target = "10.99.0.1",
                                            .target_port = NETWORK_ROUTE_PORT,
                                            .bytes_per_second = BYTES_PER_SECOND});
    network_filter(0, "in ip saddr 10.99.0.2 drop");
    enlarge_send_buffers(0);
    snprintf(text, sizeof text, config, 0, 1, "");
    network_start_with(0, text);
    snprintf(text, sizeof text, config, 1, 2, "\"nats-route://10.99.0.254:6222\"");
    network_start_with(1, text);
    natsConnection *publishers[] = {network_client(0), network_client(0)};
    natsConnection *subscriber = network_client(1);
    natsSubscription *sub = mixed_subscribe(subscriber, "burst");
    mixed_settle(subscriber, publishers[0]);
    int left = network_logged(0, "cluster.left") + network_logged(1, "cluster.left");
    for (int i = 0; i < COUNT; i++)
        OK(natsConnection_Publish(publishers[i % 2], "burst", payload, sizeof payload));
    for (int i = 0; i < COUNT; i++) {
        natsMsg *msg;
        cr_assert_eq(natsSubscription_NextMsg(&msg, sub, BURST_MS), NATS_OK, "%d came", i);
        natsMsg_Destroy(msg);
    }
    cr_expect_eq(network_logged(0, "cluster.left") + network_logged(1, "cluster.left"), left);
    network_end();
    delay_stop(delay);
}

static struct delay *slow_line(uint16_t port, const char *target, int one_way_ms)
{
    network_enter_hub();
    return delay_start(&(struct delay_options){.port = port,
                                               .target = target,
                                               .target_port = NETWORK_ROUTE_PORT,
                                               .one_way_ms = one_way_ms});
}

/* n1 knows the slow line as its seed, and has no other way to n0. */
Test(network, high_latency_costs_one_round_trip_and_no_throughput)
{
    natsMsg *reply;

    network_new(2);
    struct delay *delay = slow_line(NETWORK_ROUTE_PORT, "10.99.0.1", ONE_WAY_MS);
    network_filter(0, "in ip saddr 10.99.0.2 drop");
    network_start(0, NULL);
    network_start(1, "10.99.0.254:6222");
    natsConnection *server = network_client(0), *client = network_client(1);
    natsSubscription *sub = mixed_subscribe(client, "bulk");
    mixed_responder(server, "echo", NULL);
    mixed_settle(server, client);
    mixed_settle(client, server);
    for (int i = 0; i < 5; i++) {
        int64_t began = now_ms();
        OK(natsConnection_RequestString(&reply, client, "echo", "?", MIXED_TIMEOUT_MS));
        natsMsg_Destroy(reply);
        int64_t took = now_ms() - began;
        cr_expect_geq(took, 2 * ONE_WAY_MS, "%d ms", (int)took);
        cr_expect(is_in_time(took, 2 * ONE_WAY_MS + SLACK_MS));
    }
    cr_expect(is_in_time(time_bulk(server, sub), BULK_MS_MAX));
    network_end();
    delay_stop(delay);
}

/* Both dial each other over lines so slow that neither knows of the other's attempt. There are two connections
 * for a while, and one in the end. */
Test(network, simultaneous_dials_leave_one_connection)
{
    enum { SLOW_MS = 300, SEEN = 1500 };

    network_new(2);
    network_filter(0, "in ip saddr 10.99.0.2 drop");
    struct delay *lines[] = {slow_line(7001, "10.99.0.1", SLOW_MS),
                             slow_line(7002, "10.99.0.2", SLOW_MS)};
    network_start(0, "10.99.0.254:7002");
    network_start(1, "10.99.0.254:7001");
    struct numbered *pairs[] = {start_numbered(0, 1), start_numbered(1, 0)};
    wait_for_messages(pairs, 2, SEEN);
    for (size_t i = 0; i < 2; i++)
        expect_undisturbed(pairs[i]);
    for (size_t i = 0; i < 2 && !node_is_reference(); i++) /* nats-server logs this differently */
        cr_expect_eq(network_logged(i, "cluster.joined") - network_logged(i, "cluster.left"), 1);
    network_end();
    for (size_t i = 0; i < 2; i++)
        delay_stop(lines[i]);
}

/* --- a nats-server behind a partition --- */

static int dial_cluster_port(void)
{
    struct sockaddr_in to = {.sin_family = AF_INET,
                             .sin_port = htons(NETWORK_ROUTE_PORT),
                             .sin_addr.s_addr = inet_addr("10.99.0.1")};
    int fd;

    network_enter_hub();
    fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    cr_assert_eq(connect(fd, (struct sockaddr *)&to, sizeof to), 0);
    return fd;
}

static void await_event(size_t at, const char *event)
{
    for (int64_t end = now_ms() + CATCH_UP_MS; network_logged(at, event) == 0; sleep_ms(10))
        cr_assert_lt(now_ms(), end, "%s is missing", event);
}

/* A nats-server rejects a new route for as long as it has the old one. */
Test(network, lost_route_of_a_nats_server_is_reset_when_it_is_reachable_again)
{
    struct pollfd old = {0};

    start_cluster(1);
    old.fd = dial_cluster_port();
    dprintf(old.fd,
            "CONNECT {\"name\":\"NTEST\",\"cluster\":\"test\"}\r\n"
            "INFO {\"server_id\":\"NTEST\",\"server_name\":\"other\",\"proto\":1,"
            "\"host\":\"10.99.0.254\",\"port\":1,\"cluster\":\"test\"}\r\nPING\r\nPONG\r\n");
    await_event(0, "cluster.joined");
    network_filter(0, "out ip daddr 10.99.0.254 drop");
    await_event(0, "cluster.left");
    wait_ms(SLACK_MS); /* whatever the node sends when it closes the route is lost too */
    network_heal(0);
    close(dial_cluster_port());
    cr_expect_eq(poll(&old, 1, HEALED_MS), 1, "the connection is still open");
    close(old.fd);
    network_end();
}
