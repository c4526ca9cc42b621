/* A node near its memory limit: it slows down publishers, then disconnects the slowest consumers. Memory must
 * stay within bounds, and other clients must not notice. */
#include "tests/support/c/node.h"
#include "tests/support/c/pair.h"
#include "tests/support/c/wire.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define LIMIT_KIB (64 * 1024)
#define HARD_LIMIT_KIB (LIMIT_KIB + LIMIT_KIB / 8) /* eviction only begins at LIMIT_KIB */
/* Messages from another shard can add two full rings before the shard of their subscribers gets to evict them. */
#define CONTAINER_KIB (LIMIT_KIB / 3 * 4)
#define SLOW_CONSUMERS 4
#define PAYLOAD 65536
#define ROUNDS 480 /* of one message to each consumer: 120 MiB in all */

static struct node *node;
static uint16_t route_port;

static void start_node(void)
{
    node = node_start("max_memory: 64mb\n");
}

static void stop_node(void)
{
    cr_expect(node_stop(node));
}

TestSuite(pressure, .init = start_node, .fini = stop_node, .timeout = 300);

static void add_slow_consumer(struct wire *wire, int number)
{
    char text[64];

    cr_assert(wire_join(wire, node_port(node), "CONNECT {\"verbose\":false}\r\n"));
    snprintf(text, sizeof text, "SUB slow.%d 1\r\nPING\r\n", number);
    wire_send_text(wire, text);
    cr_assert(wire_expect(wire, "PONG\r\n"));
}

/* Waits for the next PONG and discards everything before it. */
static void wait_for_pong(struct wire *wire)
{
    wire_send_text(wire, "PING\r\n");
    while (wire->len == 0 || memmem(wire->data, wire->len, "PONG\r\n", 6) == NULL)
        cr_assert_eq(wire_more(wire, now_ms() + NODE_DEADLINE_MS), WIRE_OPEN);
    wire_take(wire, wire->len);
}

static void publish_rounds(struct wire *publisher)
{
    char *message = malloc(PAYLOAD + 64);

    for (int i = 0; i < ROUNDS * SLOW_CONSUMERS; i++) {
        int len = snprintf(message, 64, "PUB slow.%d %d\r\n", i % SLOW_CONSUMERS, PAYLOAD);

        memset(message + len, 'x', PAYLOAD);
        memcpy(message + len + PAYLOAD, "\r\n", 2);
        wire_send(publisher, message, (size_t)len + PAYLOAD + 2);
    }
    free(message);
}

Test(pressure, memory_stays_below_container_limit_and_slow_consumers_are_dropped)
{
    struct wire slow[SLOW_CONSUMERS];
    struct wire publisher;
    struct pair *pair;
    struct pair_report report;

    if (!node_has_steady_memory())
        return;
    pair = pair_start(node);
    for (int i = 0; i < SLOW_CONSUMERS; i++)
        add_slow_consumer(&slow[i], i);
    cr_assert(wire_join(&publisher, node_port(node), "CONNECT {\"verbose\":false}\r\n"));
    publish_rounds(&publisher);
    wire_send_text(&publisher, "PING\r\n");
    cr_expect(wire_expect(&publisher, "PONG\r\n"), "the publisher stays connected");

    cr_expect(node_logs(node, "memory.pressure"));
    cr_expect(node_logs(node, "memory.closed"));
    cr_expect(node_logs(node, "message.lost reason=out_of_memory"));
    cr_expect_leq(node_peak_kib(node), CONTAINER_KIB, "peak: %lld KiB",
                  (long long)node_peak_kib(node));
    report = pair_stop(pair);
    cr_expect(report.undisturbed, "the pair was disturbed after %d messages", report.exchanged);
    for (int i = 0; i < SLOW_CONSUMERS; i++)
        wire_close(&slow[i]);
    wire_close(&publisher);
}

/* --- unfinished messages --- */

enum { UNFINISHED = 100 };

/* Nobody else is disconnected for messages that never end. */
Test(pressure, clients_with_unfinished_messages_are_closed_first)
{
    static char start[1000016] = "PUB unfinished 1000010\r\n";
    struct wire hogs[UNFINISHED];
    struct wire idle;
    struct pair *pair;
    struct pair_report report;

    if (!node_has_steady_memory())
        return;
    pair = pair_start(node);
    add_slow_consumer(&idle, 0);
    for (int i = 0; i < UNFINISHED; i++) {
        cr_assert(wire_join(&hogs[i], node_port(node), "CONNECT {\"verbose\":false}\r\n"));
        wire_send(&hogs[i], start, sizeof start);
    }
    cr_expect(node_logs(node, "memory.unfinished"));
    cr_expect_leq(node_peak_kib(node), HARD_LIMIT_KIB, "peak: %lld KiB",
                  (long long)node_peak_kib(node));
    wait_for_pong(&idle);
    report = pair_stop(pair);
    cr_expect(report.undisturbed, "the pair was disturbed after %d messages", report.exchanged);
    for (int i = 0; i < UNFINISHED; i++)
        wire_close(&hogs[i]);
    wire_close(&idle);
}

/* The pages of closed clients must not stay resident while the next ones send their messages in small pieces. */
Test(pressure, waves_of_unfinished_messages_do_not_add_up)
{
    enum { WAVES = 20, CLIENTS = 20, PIECES = 10 };
    static struct wire hogs[WAVES][CLIENTS];
    static char piece[100000];

    if (!node_has_steady_memory())
        return;
    for (int wave = 0; wave < WAVES; wave++) {
        for (int i = 0; i < CLIENTS; i++) {
            cr_assert(wire_open(&hogs[wave][i], node_port(node), 0));
            wire_send_text(&hogs[wave][i], "CONNECT {}\r\nPUB unfinished 1000010\r\n");
        }
        for (int i = 0; i < PIECES * CLIENTS; i++)
            wire_send(&hogs[wave][i % CLIENTS], piece, sizeof piece);
    }
    cr_expect(node_logs(node, "memory.unfinished"));
    /* Each shard can read some messages before it notices the shortage. */
    cr_expect_leq(node_peak_kib(node), HARD_LIMIT_KIB, "peak: %lld KiB",
                  (long long)node_peak_kib(node));
    for (int i = 0; i < WAVES * CLIENTS; i++)
        wire_close(&hogs[i / CLIENTS][i % CLIENTS]);
}

/* --- routes --- */

enum { ROUTE_MESSAGES = 1200, ROUTE_PAYLOAD = 4096, ROUTE_MS_MAX = 3000 };

/* Joins the cluster "test" as another node. */
static void join_as_node(struct wire *route, uint16_t port)
{
    cr_assert(wire_open(route, port, 0));
    cr_assert(wire_expect_info(route));
    wire_send_text(route, "CONNECT {\"name\":\"other\",\"cluster\":\"test\"}\r\n"
                          "INFO {\"server_id\":\"other\",\"server_name\":\"other\","
                          "\"version\":\"2.10.0\",\"headers\":true,\"cluster\":\"test\"}\r\n");
}

/* Publishes jobs that find no worker, until the node slows down publishers. */
static void fill_memory(struct wire *publisher)
{
    static char message[PAYLOAD + 64];
    int len = snprintf(message, 64, "PUB jobs %d\r\n", PAYLOAD);

    memcpy(message + len + PAYLOAD, "\r\n", 2);
    for (int i = 0; i < ROUNDS * SLOW_CONSUMERS; i++) {
        if (node_log_count(node, "memory.pressure action=slow_publishers") > 0)
            return;
        wire_send(publisher, message, (size_t)len + PAYLOAD + 2);
        wait_for_pong(publisher);
    }
    cr_assert_fail("the node never ran out of memory");
}

static void start_node_with_routes(void)
{
    char config[512];
    int holder;
    uint16_t port = node_hold_port(&holder);

    snprintf(config, sizeof config,
             "max_memory: 64mb\nwrite_deadline: \"60s\"\n"
             "accounts { A { users: [ { user: a, password: a } ] }\n"
             "JOBS { users: [ { user: jobs, password: a } ], work_queues: [\n"
             "{ subject: jobs, group: workers, max_pending: 1gb, max_wait: 10m } ] } }\n"
             "no_auth_user: a\n"
             "cluster { name: test, listen: \"127.0.0.1:%u\" }\n",
             port);
    node = node_start_with(&(struct node_options){.config = config, .route_port = port});
    close(holder);
    route_port = port;
}

/* A route carries the messages of all publishers on the other node, which drops what the route does not take. */
TestSuite(pressure_with_routes, .init = start_node_with_routes, .fini = stop_node, .timeout = 300);

Test(pressure_with_routes, memory_pressure_of_one_account_does_not_slow_a_route_for_another)
{
    static char message[ROUTE_PAYLOAD + 64];
    struct wire slow, publisher, route;

    if (!node_has_steady_memory())
        return;
    add_slow_consumer(&slow, 0);
    cr_assert(wire_join(&publisher, node_port(node),
                        "CONNECT {\"verbose\":false,\"user\":\"jobs\",\"pass\":\"a\"}\r\n"));
    fill_memory(&publisher); /* takes longer than a node may be silent */
    join_as_node(&route, route_port);
    wait_for_pong(&route);

    int len = snprintf(message, 64, "RMSG A slow.0 %d\r\n", ROUTE_PAYLOAD);
    memcpy(message + len + ROUTE_PAYLOAD, "\r\n", 2);
    int64_t began = now_ms();
    for (int i = 0; i < ROUTE_MESSAGES; i++)
        wire_send(&route, message, (size_t)len + ROUTE_PAYLOAD + 2);
    wait_for_pong(&route);
    cr_expect(is_in_time(now_ms() - began, ROUTE_MS_MAX));
    cr_expect_eq(node_log_count(node, "memory.pressure action=none"), 0, "memory is still short");
    wire_close(&slow);
    wire_close(&publisher);
    wire_close(&route);
}

/* --- leaf nodes --- */

static uint16_t leaf_port;

static void start_hub(void)
{
    char config[128];
    int holder;

    leaf_port = node_hold_port(&holder);
    snprintf(config, sizeof config, "max_memory: 64mb\nleafnodes { listen: \"127.0.0.1:%u\" }\n",
             leaf_port);
    node = node_start_with(&(struct node_options){.config = config, .route_port = leaf_port});
    close(holder);
}

TestSuite(pressure_with_leaf_nodes, .init = start_hub, .fini = stop_node, .timeout = 300);

Test(pressure_with_leaf_nodes, leaf_node_whose_interest_fills_the_memory_is_closed)
{
    static char line[4000];
    struct wire leaf;
    struct wire client;

    if (!node_has_steady_memory())
        return;
    cr_assert(wire_join(&client, node_port(node), "CONNECT {\"verbose\":false}\r\n"));
    cr_assert(wire_open(&leaf, leaf_port, 0));
    wire_send_text(&leaf, "CONNECT {\"name\":\"greedy\"}\r\n");
    for (int i = 0; i < LIMIT_KIB / 2 && !leaf.broken; i++)
        wire_send(&leaf, line, (size_t)snprintf(line, sizeof line, "LS+ %03900d\r\n", i));
    cr_expect(node_logs(node, "memory.subscriptions"));
    cr_expect(node_logs(node, "leafnode.disconnected"));
    wait_for_pong(&client);
    wire_close(&leaf);
    wire_close(&client);
}
