/* A burst of messages must not cost a node its clients, or its speed afterwards. These tests need much CPU time,
 * so test_pressure.c does not have them. */
#include "tests/support/c/tls_node.h"

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

TestSuite(bursts, .fini = tls_node_stop, .timeout = 300);

static void publish(struct wire *publisher, size_t size)
{
    char *message = calloc(1, size + 64);
    size_t len = (size_t)snprintf(message, 64, "PUB news %zu\r\n", size);

    memcpy(message + len + size, "\r\n", 2);
    wire_send(publisher, message, len + size + 2);
    free(message);
}

/* --- TLS subscribers that do not read --- */

enum { SUBSCRIBERS = 2000, MESSAGE_BYTES = 300000, LIMIT_KIB = 64 * 1024 };

static void allow_files(rlim_t count)
{
    struct rlimit files;

    cr_assert_eq(getrlimit(RLIMIT_NOFILE, &files), 0);
    if (files.rlim_max < count)
        cr_skip_test("too few files can be open");
    files.rlim_cur = files.rlim_max;
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &files), 0);
}

/* With the large segments of the loopback interface, the node's socket would accept the whole message. */
static void open_narrow(struct wire *wire, uint16_t port)
{
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int segment_bytes = 536;
    int receive_bytes = 2048;
    int on = 1;

    *wire = (struct wire){.fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
    cr_assert_eq(setsockopt(wire->fd, IPPROTO_TCP, TCP_MAXSEG, &segment_bytes, sizeof(int)), 0);
    cr_assert_eq(setsockopt(wire->fd, SOL_SOCKET, SO_RCVBUF, &receive_bytes, sizeof(int)), 0);
    cr_assert_eq(setsockopt(wire->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on), 0);
    cr_assert_eq(connect(wire->fd, (struct sockaddr *)&address, sizeof address), 0);
}

static struct stream subscribe_with_tls(struct tls_context *context)
{
    struct secure secure;
    struct wire wire;

    open_narrow(&wire, node_port(node));
    cr_assert(wire_expect_info(&wire));
    cr_assert(secure_begin(&secure, &wire, context, "localhost"));
    cr_assert(secure_send(&secure, "CONNECT {\"verbose\":false}\r\nSUB news 1\r\nPING\r\n"));
    cr_assert(secure_expect(&secure, "PONG\r\n"));
    return secure.stream;
}

Test(bursts, one_message_to_many_tls_subscribers_that_do_not_read_closes_nobody)
{
    static struct stream subscribers[SUBSCRIBERS];
    struct tls_context *context;
    struct wire publisher;

    if (!node_has_steady_memory())
        return;
    allow_files(SUBSCRIBERS + 1000);
    tls_node_start("timeout: 45",
                   "max_memory: 64mb, allow_non_tls: true, authorization { timeout: 45 }\n"
                   "write_deadline: \"300s\", ping_interval: \"300s\"");
    context = tls_client_context("ca.pem");
    for (int i = 0; i < SUBSCRIBERS; i++)
        subscribers[i] = subscribe_with_tls(context);
    cr_assert(wire_join(&publisher, node_port(node), "CONNECT {\"verbose\":false}\r\n"));
    publish(&publisher, MESSAGE_BYTES);
    for (int i = 0; i < SUBSCRIBERS; i++) {
        struct pollfd begun = {.fd = subscribers[i].fd, .events = POLLIN};

        cr_assert_eq(poll(&begun, 1, NODE_DEADLINE_MS), 1);
    }
    wire_send_text(&publisher, "PING\r\n");
    cr_expect(wire_expect(&publisher, "PONG\r\n"));
    cr_expect_leq(node_peak_kib(node), LIMIT_KIB, "peak: %lld KiB", (long long)node_peak_kib(node));
    for (int i = 0; i < SUBSCRIBERS; i++)
        stream_close(&subscribers[i]);
    wire_close(&publisher);
    tls_context_unref(context);
    cr_expect(node_end(node)); /* completes the log */
    cr_expect_eq(node_log_count(node, "memory.closed"), 0);
    cr_expect_eq(node_log_count(node, "memory.pressure"), 0);
}

/* --- unauthenticated clients that do not read --- */

enum { UNAUTHENTICATED = 4000 };

/* <block> begins the configuration of a port. */
static void expect_bounded_responses(const char *block, const char *request)
{
    static struct wire wires[UNAUTHENTICATED];
    uint16_t port = node_free_port();
    char config[300];

    if (!node_has_steady_memory())
        return;
    allow_files(UNAUTHENTICATED + 1000);
    snprintf(config, sizeof config,
             "max_memory: 64mb, write_deadline: 300s, authorization { token: x, timeout: 300 }\n"
             "%s port: %u }\n",
             block, port);
    node = node_start(config);
    cr_assert(node_logs(node, "Server is ready"));
    for (int i = 0; i < UNAUTHENTICATED; i++) {
        open_narrow(&wires[i], port);
        wire_send_text(&wires[i], request);
        cr_assert_eq(
            poll(&(struct pollfd){.fd = wires[i].fd, .events = POLLIN}, 1, NODE_DEADLINE_MS), 1);
    }
    cr_expect_leq(node_peak_kib(node), LIMIT_KIB, "peak: %lld KiB", (long long)node_peak_kib(node));
    for (int i = 0; i < UNAUTHENTICATED; i++)
        wire_close(&wires[i]);
}

Test(bursts, unread_downloads_of_the_javascript_client_stay_within_max_memory)
{
    expect_bounded_responses("websocket { no_tls: true, http: true,",
                             "GET /natter.js HTTP/1.1\r\nHost: a\r\n\r\n");
}

Test(bursts, unread_redis_errors_stay_within_max_memory)
{
    char commands[4501] = {0};

    for (size_t i = 0; i < sizeof commands - 1; i++)
        commands[i] = "a\r\n"[i % 3];
    expect_bounded_responses("redis {", commands);
}

/* --- rings between shards --- */

enum { SHARDS = 16, ROUNDS = 2, ROUND_MESSAGES = 80, SMALL_BYTES = 8000, CALM_KIB = 100 * 1024 };

static void receive_round(struct wire *client)
{
    for (int i = 0; i < ROUND_MESSAGES; i++)
        cr_assert(wire_await(client, "MSG news 1 8000\r\n"));
}

/* Each shard has one client, and sends more than 1 MiB through its ring to each other shard. Backpressure starts
 * at 85 % of max_memory. */
Test(bursts, idle_node_with_many_shards_releases_its_memory_after_a_burst)
{
    struct wire clients[SHARDS];
    int64_t deadline;

    if (!node_has_steady_memory())
        return;
    setenv("NATTER_SHARDS", "16", 1);
    node = node_start("max_memory: 200mb, write_deadline: \"300s\"\n");
    for (int i = 0; i < SHARDS; i++)
        cr_assert(wire_join(&clients[i], node_port(node),
                            "CONNECT {\"verbose\":false}\r\nSUB news 1\r\n"));
    for (int turn = 0; turn < ROUNDS * SHARDS; turn++) {
        for (int i = 0; i < ROUND_MESSAGES; i++)
            publish(&clients[turn % SHARDS], SMALL_BYTES);
        for (int i = 0; i < SHARDS; i++)
            receive_round(&clients[i]);
    }
    deadline = now_ms() + NODE_DEADLINE_MS;
    while (node_resident_kib(node) > CALM_KIB && now_ms() < deadline)
        cr_assert_neq(wire_more(&clients[0], now_ms() + 50), WIRE_CLOSED);
    cr_expect_leq(node_resident_kib(node), CALM_KIB, "the idle node keeps %lld KiB",
                  (long long)node_resident_kib(node));
    for (int i = 0; i < SHARDS; i++)
        wire_close(&clients[i]);
}
