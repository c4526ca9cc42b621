/* drain_timeout, the request MOVE, the probes of Kubernetes, and reload_on_change. nats-server has none of them. */
#include "tests/support/c/node.h"
#include "tests/support/c/wire.h"

#include <criterion/criterion.h>
#include <dirent.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ptrace.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define CLIENTS 50
#define CONNECT "CONNECT {\"verbose\":false,\"protocol\":1}\r\n"

static uint16_t http_port;

static void skip_reference(void)
{
    if (node_is_reference())
        cr_skip("nats-server has no such option");
}

TestSuite(drain, .init = skip_reference, .timeout = 300);

static struct node *start_node(const char *lines)
{
    char config[512];

    http_port = node_free_port();
    snprintf(config, sizeof config, "http: \"127.0.0.1:%u\"\n%s", (unsigned)http_port, lines);
    return node_start(config);
}

/* Whether the probe succeeds. Anything but 200 and 503 fails the test. */
static bool probe(const char *path)
{
    char *answer = wire_request_page(http_port, path);
    bool is_ok;

    cr_assert_not_null(answer, "%s: nothing listens", path);
    is_ok = strncmp(answer, "HTTP/1.1 200 ", 13) == 0;
    cr_expect(is_ok || strncmp(answer, "HTTP/1.1 503 ", 13) == 0, "%s: %s", path, answer);
    free(answer);
    return is_ok;
}

/* Waits until the probe gives this result. */
static bool probe_becomes(const char *path, bool result)
{
    int64_t deadline = now_ms() + NODE_DEADLINE_MS;

    while (probe(path) != result) {
        if (now_ms() > deadline)
            return false;
    }
    return true;
}

/* Reads until the node closes the connection. Returns when INFO asked the client to leave; 0: it did not. */
static int64_t read_to_end(struct wire *wire)
{
    int64_t asked_ms = 0;

    while (wire_more(wire, now_ms() + 60000) == WIRE_OPEN) {
        if (asked_ms == 0 && memmem(wire->data, wire->len, "\"ldm\":true", 10) != NULL)
            asked_ms = now_ms();
    }
    return asked_ms;
}

/* A process for each client, because all of them are closed within a short time. Reports when it was asked to leave,
 * and when it was closed. */
static void watch_client(uint16_t port, int out)
{
    struct wire wire;
    int64_t times[2];

    if (!wire_join(&wire, port, CONNECT) || write(out, "", 1) != 1)
        _exit(EXIT_FAILURE);
    times[0] = read_to_end(&wire);
    times[1] = now_ms();
    _exit(write(out, times, sizeof times) == sizeof times ? EXIT_SUCCESS : EXIT_FAILURE);
}

static int compare_times(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;

    return (x > y) - (x < y);
}

/* The times of the <n>th of each client, in order. */
static void sort_times(int64_t times[CLIENTS][2], int n, int64_t sorted[CLIENTS])
{
    for (int i = 0; i < CLIENTS; i++)
        sorted[i] = times[i][n];
    qsort(sorted, CLIENTS, sizeof *sorted, compare_times);
}

/* drain_timeout is 10 s: clients are asked from 2 to 6 s, and closed from 6 to 9 s. */
Test(drain, clients_are_asked_to_leave_and_closed_one_after_another)
{
    struct node *node = start_node("drain_timeout: \"10s\"\n");
    int64_t begun_ms, times[CLIENTS][2], asked[CLIENTS], closed[CLIENTS];
    int pipes[CLIENTS][2];
    struct wire late;
    char joined;

    for (int i = 0; i < CLIENTS; i++) {
        cr_assert_eq(pipe(pipes[i]), 0);
        if (fork() == 0)
            watch_client(node_port(node), pipes[i][1]);
        close(pipes[i][1]);
        cr_assert_eq(read(pipes[i][0], &joined, 1), 1);
    }
    cr_expect(probe_becomes("/readyz", true));
    begun_ms = now_ms();
    node_signal(node, SIGTERM);
    cr_expect(probe_becomes("/readyz", false));
    cr_expect(probe("/livez"));
    cr_expect(probe("/startupz"));
    cr_expect(wire_join(&late, node_port(node), CONNECT), "Services still send clients here");
    wire_close(&late);
    cr_expect(node_stops_listening(node));
    cr_expect(probe("/livez"), "it still serves its clients");
    for (int i = 0; i < CLIENTS; i++) {
        cr_assert_eq(read(pipes[i][0], times[i], sizeof times[i]), (ssize_t)sizeof times[i]);
        close(pipes[i][0]);
    }
    cr_expect_eq(node_wait(node, NODE_DEADLINE_MS), 0);
    cr_expect(node_stop(node));
    sort_times(times, 0, asked);
    sort_times(times, 1, closed);
    cr_expect_geq(asked[0], begun_ms + 2000);
    cr_expect_geq(asked[CLIENTS - 1] - asked[0], 2000, "all were asked within %d ms",
                  (int)(asked[CLIENTS - 1] - asked[0]));
    cr_expect_geq(closed[0], asked[CLIENTS / 2]);
    cr_expect_geq(closed[CLIENTS - 1] - closed[0], 1500, "all were closed within %d ms",
                  (int)(closed[CLIENTS - 1] - closed[0]));
}

/* The port closes after five seconds, and the node would ask clients to leave for some minutes. */
Test(drain, node_without_clients_exits_when_its_port_has_closed)
{
    struct node *node = start_node("drain_timeout: \"10m\"\n");
    struct wire wire;

    cr_assert(wire_join(&wire, node_port(node), CONNECT));
    node_signal(node, SIGTERM);
    cr_expect(node_logs(node, "node.draining"));
    wire_close(&wire);
    cr_expect_eq(node_wait(node, NODE_DEADLINE_MS), 0);
    cr_expect(node_stop(node));
}

/* The node would wait for write_deadline until this client reads its messages. */
Test(drain, node_exits_in_time_although_a_client_does_not_read)
{
    static const char payload[1000000];
    struct node *node = start_node("drain_timeout: \"2s\"\nwrite_deadline: \"10m\"\n");
    struct wire wire;

    cr_assert(wire_join(&wire, node_port(node), CONNECT));
    wire_send_text(&wire, "SUB foo 1\r\n");
    for (int i = 0; i < 32; i++) {
        wire_send_text(&wire, "PUB foo 1000000\r\n");
        wire_send(&wire, payload, sizeof payload);
        wire_send_text(&wire, "\r\n");
    }
    node_signal(node, SIGTERM);
    cr_expect_eq(node_wait(node, NODE_DEADLINE_MS), 0);
    cr_expect(node_logs(node, "node.drain_timeout"));
    wire_close(&wire);
    cr_expect(node_stop(node));
}

/* A PONG waits for the other shards, which no longer answer once the node stops. */
Test(drain, node_exits_in_time_although_pongs_wait_for_other_shards)
{
    struct node *node = start_node("drain_timeout: \"1ms\"\nshards: 4\n");
    struct wire wires[8];

    for (int i = 0; i < 8; i++)
        cr_assert(wire_join(&wires[i], node_port(node), CONNECT "SUB foo 1\r\n"));
    node_signal(node, SIGSTOP);
    for (int i = 0; i < 8000; i++)
        wire_send_text(&wires[i % 8], "PUB foo 0\r\n\r\nPING\r\n");
    node_signal(node, SIGTERM);
    node_signal(node, SIGCONT);
    cr_expect_eq(node_wait(node, NODE_DEADLINE_MS), 0);
    for (int i = 0; i < 8; i++)
        wire_close(&wires[i]);
    cr_expect(node_stop(node));
}

Test(drain, second_sigterm_stops_the_node_at_once)
{
    struct node *node = start_node("drain_timeout: \"10m\"\n");
    struct wire wire;

    cr_assert(wire_join(&wire, node_port(node), CONNECT));
    node_signal(node, SIGTERM);
    cr_expect(node_logs(node, "node.draining"));
    do {
        node_signal(node, SIGTERM); /* ignored at first, as a repetition */
    } while (node_wait(node, 100) == NODE_STILL_RUNNING);
    cr_expect(wire_expect_cut_off(&wire));
    wire_close(&wire);
    cr_expect_eq(node_log_count(node, "node.draining"), 1);
    cr_expect(node_stop(node));
}

Test(drain, sigterm_is_ignored_in_lame_duck_mode)
{
    struct node *node = start_node(
        "drain_timeout: \"1s\"\nlame_duck_duration: \"4s\"\nlame_duck_grace_period: \"2s\"\n");
    struct wire wire;

    cr_assert(wire_join(&wire, node_port(node), CONNECT));
    node_signal(node, SIGUSR2);
    cr_expect(wire_await(&wire, "\"ldm\":true"));
    node_signal(node, SIGTERM);
    cr_expect(node_logs(node, "ignored=SIGTERM"));
    cr_expect_eq(node_wait(node, NODE_DEADLINE_MS), 0);
    cr_expect_eq(node_log_count(node, "node.draining"), 0);
    wire_close(&wire);
    cr_expect(node_stop(node));
}

/* --- MOVE --------------------------------------------------------------------------------------- */

#define ADMIN "CONNECT {\"verbose\":false,\"user\":\"sys\",\"pass\":\"sys\"}\r\n"

/* Connects, and copies the node's id from its INFO. */
static void read_server_id(const struct node *node, char id[64])
{
    struct wire wire;

    cr_assert(wire_open(&wire, node_port(node), 0));
    cr_assert(wire_await(&wire, "\"server_id\":\""));
    snprintf(id, 64, "%.*s", (int)strcspn(wire.data, "\""), wire.data);
    wire_close(&wire);
}

static bool is_connected(struct wire *wire)
{
    wire_send_text(wire, "PING\r\n");
    return wire_expect(wire, "PONG\r\n");
}

/* Each lookup daemon sends MOVE. Connections without a login are neither counted nor closed. */
Test(drain, several_daemons_move_no_more_clients_than_one)
{
    struct node *node;
    struct wire admin, older, newer, silent[20];
    char requests[512], id[64];

    setenv("NATTER_SHARDS", "1", 1); /* a shard moves its newest clients first */
    node = start_node("accounts { SYS { users: [ { user: sys, password: sys } ] } }\n"
                      "system_account: SYS\ncluster { name: c, listen: \"127.0.0.1:-1\" }\n");
    read_server_id(node, id);
    cr_assert(wire_join(&admin, node_port(node), ADMIN));
    cr_assert(wire_join(&older, node_port(node), ADMIN));
    cr_assert(wire_join(&newer, node_port(node), ADMIN));
    for (int i = 0; i < 20; i++)
        cr_assert(wire_open(&silent[i], node_port(node), 0) && wire_await(&silent[i], "INFO"));
    snprintf(requests, sizeof requests,
             "PUB $SYS.REQ.SERVER.%s.DRAIN 0\r\n\r\nPUB $SYS.REQ.SERVER.%s.MOVE 0\r\n\r\n"
             "PUB $SYS.REQ.SERVER.%s.MOVE 0\r\n\r\n",
             id, id, id);
    wire_send_text(&admin, requests);
    cr_expect(wire_expect_cut_off(&newer));
    cr_expect(is_connected(&older));
    cr_expect(is_connected(&admin));
    for (int i = 0; i < 20; i++)
        wire_close(&silent[i]);
    wire_close(&newer);
    wire_close(&older);
    wire_close(&admin);
    cr_expect(node_stop(node));
}

/* --- probes ----------------------------------------------------------------------------------- */

Test(drain, node_is_ready_after_it_has_tried_each_route)
{
    int other; /* the kernel accepts the connection, but nobody answers */
    uint16_t port = node_hold_port(&other);
    char lines[256];
    struct node *node;

    cr_assert_eq(listen(other, 1), 0);
    snprintf(lines, sizeof lines,
             "cluster { name: c, listen: \"127.0.0.1:-1\", authorization { timeout: 60 }\n"
             "routes: [\"nats://127.0.0.1:%u\"] }\n",
             (unsigned)port);
    node = start_node(lines);
    cr_expect_not(probe("/startupz"));
    cr_expect_not(probe("/readyz"));
    cr_expect(probe("/livez"));
    close(other);
    cr_expect(probe_becomes("/startupz", true));
    cr_expect(probe_becomes("/readyz", true));
    cr_expect(node_stop(node));
}

static struct node *start_member(uint16_t route_port, const char *password, const char *more)
{
    char lines[256];

    snprintf(lines, sizeof lines,
             "cluster { name: c, listen: \"127.0.0.1:%u\",\n"
             "authorization { user: ruth, password: %s }, %s }\n",
             (unsigned)route_port, password, more);
    return start_node(lines);
}

/* Waits until /readyz fails with this explanation. */
static bool is_unready_because(const char *reason)
{
    int64_t deadline = now_ms() + NODE_DEADLINE_MS;
    bool is_found = false;

    while (!is_found && now_ms() < deadline) {
        char *answer = wire_request_page(http_port, "/readyz");

        cr_assert_not_null(answer);
        is_found = strncmp(answer, "HTTP/1.1 503 ", 13) == 0 && strstr(answer, reason) != NULL;
        free(answer);
    }
    return is_found;
}

/* It would serve its clients alone: nobody else would receive their messages. */
Test(drain, node_that_others_refuse_has_started_but_is_not_ready)
{
    uint16_t port = node_free_port();
    struct node *first = start_member(port, "right", "");
    struct node *second;
    char routes[64];

    cr_expect(probe_becomes("/readyz", true), "the first node needs no other");
    snprintf(routes, sizeof routes, "routes: [\"nats://127.0.0.1:%u\"]", (unsigned)port);
    second = start_member(node_free_port(), "wrong", routes);
    cr_expect(is_unready_because("reject"));
    cr_expect(probe("/startupz"));
    cr_expect(node_stop(second));
    cr_expect(node_stop(first));
}

/* Whether the probe waits while this thread is stopped, and succeeds afterwards. */
static bool livez_needs_thread(pid_t thread)
{
    enum { STOPPED_MS = 300 };
    struct wire wire;
    bool has_waited;

    cr_assert_eq(ptrace(PTRACE_SEIZE, thread, NULL, NULL), 0);
    cr_assert_eq(ptrace(PTRACE_INTERRUPT, thread, NULL, NULL), 0);
    cr_assert_eq(waitpid(thread, NULL, __WALL), thread);
    cr_assert(wire_open(&wire, http_port, 0));
    wire_send_text(&wire, "GET /livez HTTP/1.1\r\nHost: n\r\n\r\n");
    has_waited = wire_more(&wire, now_ms() + STOPPED_MS) == WIRE_LATE;
    cr_assert_eq(ptrace(PTRACE_DETACH, thread, NULL, NULL), 0);
    cr_expect(wire_await(&wire, "HTTP/1.1 200 "));
    wire_close(&wire);
    return has_waited;
}

Test(drain, node_with_a_hanging_thread_is_not_alive)
{
    char path[64];
    struct dirent *entry;
    struct node *node;
    DIR *threads;
    int needed = 0;

    setenv("NATTER_SHARDS", "2", 1);
    node = start_node("");
    snprintf(path, sizeof path, "/proc/%d/task", (int)node_pid(node));
    threads = opendir(path);
    cr_assert_not_null(threads);
    while ((entry = readdir(threads)) != NULL) {
        if (entry->d_name[0] != '.')
            needed += livez_needs_thread((pid_t)strtol(entry->d_name, NULL, 10));
    }
    closedir(threads);
    cr_expect_eq(needed, 2, "both shards");
    cr_expect(node_stop(node));
}

Test(drain, full_node_is_not_ready)
{
    struct node *node = start_node("max_connections: 1\n");
    struct wire wire;

    cr_expect(probe_becomes("/readyz", true));
    cr_assert(wire_join(&wire, node_port(node), CONNECT));
    cr_expect(probe_becomes("/readyz", false));
    cr_expect(probe("/livez"));
    wire_close(&wire);
    cr_expect(probe_becomes("/readyz", true));
    cr_expect(node_stop(node));
}

/* --- reload_on_change ------------------------------------------------------------------------- */

static void write_file(const char *path, const char *text)
{
    FILE *file = fopen(path, "w");

    cr_assert_not_null(file);
    fputs(text, file);
    fclose(file);
}

/* Waits until /metrics contains <line>. */
static bool metrics_show(const char *line)
{
    int64_t deadline = now_ms() + NODE_DEADLINE_MS;
    bool is_shown = false;

    while (!is_shown && now_ms() < deadline) {
        char *answer = wire_request_page(http_port, "/metrics");

        is_shown = answer != NULL && strstr(answer, line) != NULL;
        free(answer);
    }
    return is_shown;
}

Test(drain, changed_include_is_reloaded_and_an_invalid_one_reported)
{
    char config[512], path[256];
    struct node *node = start_node("");

    snprintf(path, sizeof path, "%s", node_file(node, "limits.conf"));
    write_file(path, "max_payload: 1000\n");
    snprintf(config, sizeof config,
             "http: \"127.0.0.1:%u\"\nreload_on_change: true\ninclude \"limits.conf\"\n",
             (unsigned)http_port);
    node_configure(node, config);
    node_signal(node, SIGHUP);
    cr_expect(node_logs(node, "to=\"1000\""));

    write_file(path, "max_payload: 2000\n");
    cr_expect(node_logs(node, "to=\"2000\""));
    write_file(path, "max_payload: none\n");
    cr_expect(node_logs(node, "reload.failed"));
    cr_expect(metrics_show("\nnatter_reload_refused 1\n"));
    write_file(path, "max_payload: 3000\n");
    cr_expect(node_logs(node, "to=\"3000\""));
    cr_expect(metrics_show("\nnatter_reload_refused 0\n"));
    cr_expect(metrics_show("\nnatter_reloads_refused_total 1\n"));
    cr_expect(node_stop(node));
}
