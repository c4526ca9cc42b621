/* Connections to the route port that are no nodes, or broken ones. Each may only harm itself. Meanwhile two
 * clients exchange messages across the cluster and must lose none. */
#include "tests/support/c/mixed.h"
#include "tests/support/c/numbered.h"

#include "tests/support/c/node.h"
#include "tests/support/c/wire.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

enum {
    HALF_OPEN = 1000,
    GREETING_MS = 2000, /* default time for the first CONNECT and INFO */
    SLACK_MS = 3000,
    FILES_SLACK = 8,
    KEPT_KIB_MAX = 8 * 1024,
    SETTLE_DEADLINE_MS = 45000,
    ENDLESS_BYTES = 32 * 1024 * 1024
};

static struct cluster *cluster;
static struct numbered *there, *back;
static struct {
    int files;
    int64_t kib;
} before[2];

/* Starts two nodes, with numbered messages in each direction. */
static void start_cluster(void)
{
    struct rlimit files;

    if (node_is_reference())
        cr_skip("nats-server keeps silent connections unless it has a password");
    getrlimit(RLIMIT_NOFILE, &files);
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
    cluster = mixed_plan((struct cluster_place[3]){{0}}, 3);
    for (size_t i = 0; i < 2; i++)
        cluster_start(cluster, i);
    cr_assert(cluster_meshed(cluster));
    there = numbered_start(&(struct numbered_options){.from_url = cluster_url(cluster, 0),
                                                      .to_url = cluster_url(cluster, 1)});
    back = numbered_start(&(struct numbered_options){.from_url = cluster_url(cluster, 1),
                                                     .to_url = cluster_url(cluster, 0)});
    for (size_t i = 0; i < 2; i++) {
        before[i].files = node_open_files(cluster_node(cluster, i));
        before[i].kib = node_resident_kib(cluster_node(cluster, i));
    }
}

TestSuite(cluster_hostile, .init = start_cluster, .fini = mixed_fini, .timeout = 300);

static void expect_unharmed(void)
{
    struct numbered *pairs[] = {there, back};

    for (size_t i = 0; i < 2; i++) {
        struct numbered_report report = numbered_stop(pairs[i]);
        cr_expect_eq(report.lost, 0, "%d of %d were lost", (int)report.lost, (int)report.published);
        cr_expect_eq(report.duplicates, 0);
        cr_expect_eq(report.late, 0);
        cr_expect_eq(report.disconnects, 0);
    }
    for (size_t i = 0; i < 2; i++) {
        struct node *node = cluster_node(cluster, i);
        for (int64_t end = now_ms() + SETTLE_DEADLINE_MS;
             node_open_files(node) > before[i].files + FILES_SLACK; sleep_ms(5))
            cr_assert_lt(now_ms(), end, "n%zu has %d open files, expected %d", i,
                         node_open_files(node), before[i].files);
        int64_t growth = node_resident_kib(node) - before[i].kib;
        if (node_has_steady_memory())
            cr_expect_lt(growth, KEPT_KIB_MAX, "n%zu keeps %d KiB", i, (int)growth);
    }
    cr_assert(cluster_meshed(cluster));
    mixed_end();
}

static void connect_to_route_port(struct wire *wire)
{
    cr_assert(wire_open(wire, cluster_route_port(cluster, 0), 0));
}

/* Waits until the node closes the connection, and ignores what it sends before. */
static void expect_closed(struct wire *wire, const char *after, int max_ms)
{
    int64_t began = now_ms();
    enum wire_state state;

    while ((state = wire_more(wire, began + NODE_DEADLINE_MS)) == WIRE_OPEN)
        wire_take(wire, wire->len);
    cr_expect_eq(state, WIRE_CLOSED, "still connected after: %s", after);
    cr_expect(is_in_time(now_ms() - began, max_ms), "after: %s", after);
    wire_close(wire);
}

Test(cluster_hostile, garbage_at_route_port_is_disconnected)
{
    static const char *const garbage[] = {
        "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
        "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03 a client of TLS\r\n",
        "EHLO localhost\r\n",
        "CONNECT\r\n",
        "CONNECT {\r\n",
        "CONNECT {\"name\":[{}],\"cluster\":7}\r\nINFO {\"server_id\":[]}\r\n",
        "CONNECT {\"lang\":\"c\",\"version\":\"1\"}\r\n",
        "SUB news 1\r\n",
        "RMSG $G news 2\r\nhi\r\n",
        "RS+ $G news\r\n",
        "\r\n\r\n\r\n\r\n-ERR\r\n",
    };

    for (size_t i = 0; i < sizeof garbage / sizeof garbage[0]; i++) {
        struct wire wire;
        connect_to_route_port(&wire);
        wire_send_text(&wire, garbage[i]);
        expect_closed(&wire, garbage[i], GREETING_MS + SLACK_MS);
    }
    expect_unharmed();
}

Test(cluster_hostile, endless_line_is_disconnected)
{
    enum { PIECE = 64 * 1024 };
    char *piece = malloc(PIECE);
    struct wire wire;

    memset(piece, 'A', PIECE);
    for (int i = 0; i < 2; i++) {
        connect_to_route_port(&wire);
        wire_send_text(&wire, i == 0 ? "" : "CONNECT {\"name\":\"");
        for (int sent = 0; sent < ENDLESS_BYTES && !wire.broken; sent += PIECE)
            wire_send(&wire, piece, PIECE);
        expect_closed(&wire, "a line without an end", SLACK_MS);
    }
    free(piece);
    expect_unharmed();
}

static const char connect_line[] =
    "CONNECT {\"verbose\":false,\"name\":\"NSTRANGER\",\"cluster\":\"test\"}\r\n";
static const char info_line[] = "INFO {\"server_id\":\"NSTRANGER\",\"server_name\":\"stranger\","
                                "\"version\":\"2.9.10\",\"proto\":2,\"host\":\"127.0.0.1\","
                                "\"port\":1,\"headers\":true,\"cluster\":\"test\"}\r\n";

/* A node must send a whole CONNECT line and INFO. Each of these lacks something. */
Test(cluster_hostile, incomplete_greeting_is_disconnected_in_time)
{
    const char *const beginnings[] = {"", "CONN", connect_line, info_line, "PING\r\n"};
    enum { COUNT = sizeof beginnings / sizeof beginnings[0] };
    struct wire wires[COUNT];

    for (size_t i = 0; i < COUNT; i++) {
        connect_to_route_port(&wires[i]);
        wire_send_text(&wires[i], beginnings[i]);
    }
    for (size_t i = 0; i < COUNT; i++)
        expect_closed(&wires[i], beginnings[i], GREETING_MS + SLACK_MS);
    expect_unharmed();
}

/* Each connection first becomes a valid route, and then sends an invalid operation. */
Test(cluster_hostile, invalid_operation_closes_only_its_own_route)
{
    static const char *const nonsense[] = {
        "RS+ $G\r\n",
        "RS+ $G news group 1 2\r\n",
        "RS+ $G news group none\r\n",
        "RMSG $G news\r\n",
        "RMSG $G news many\r\n",
        "RMSG $G news 99999999999999999999\r\n",
        "RMSG $G news reply group 2\r\nhi\r\n",
        "RMSG $G news 2\r\nhello\r\n",
        "HMSG $G news 12 2\r\n",
        "WHAT $G\r\n",
    };

    for (size_t i = 0; i < sizeof nonsense / sizeof nonsense[0]; i++) {
        struct wire wire;
        connect_to_route_port(&wire);
        cr_assert(wire_expect_info(&wire));
        wire_send_text(&wire, connect_line);
        wire_send_text(&wire, info_line);
        wire_send_text(&wire, "PING\r\n");
        int64_t end = now_ms() + NODE_DEADLINE_MS;
        while (wire.len == 0 || memmem(wire.data, wire.len, "PONG\r\n", 6) == NULL)
            cr_assert_eq(wire_more(&wire, end), WIRE_OPEN);
        wire_send_text(&wire, nonsense[i]);
        expect_closed(&wire, nonsense[i], SLACK_MS);
    }
    expect_unharmed();
}

/* Meanwhile a third node joins, and its clients exchange messages with all others. */
Test(cluster_hostile, thousand_silent_connections_disturb_no_client)
{
    static struct wire wires[HALF_OPEN];
    int64_t began = now_ms();

    for (size_t i = 0; i < HALF_OPEN; i++)
        connect_to_route_port(&wires[i]);
    cluster_start(cluster, 2);
    for (size_t i = 0; i < 2; i++) {
        cr_assert(cluster_linked(cluster, i, 2));
        cr_assert(cluster_linked(cluster, 2, i));
    }
    for (size_t i = 0; i < HALF_OPEN; i++)
        expect_closed(&wires[i], "nothing", GREETING_MS + SLACK_MS);
    cr_expect(is_in_time(now_ms() - began, GREETING_MS + SLACK_MS));
    before[0].files += 4; /* the routes to the third node stay open */
    before[1].files += 4;
    expect_unharmed();
}

/* They send nothing or half a greeting, and close in order or with a reset. */
Test(cluster_hostile, thousand_aborted_connections_disturb_no_client)
{
    for (int i = 0; i < HALF_OPEN; i++) {
        struct wire wire;
        connect_to_route_port(&wire);
        if (i % 3 == 0)
            wire_send_text(&wire, connect_line);
        if (i % 3 == 1)
            wire_send_text(&wire, info_line);
        if (i % 2 == 0)
            wire_reset(&wire);
        else
            wire_close(&wire);
    }
    expect_unharmed();
}
