/* natter-lookupd as a process: ports, files, signals, and one conversation with each kind of client.
 * tests/unit/lookupd tests its decisions.
 *
 * NATTER_NODE is the path of natter-lookupd, so "the node" of node.h is the lookup daemon here. */
#include "tests/support/c/node.h"
#include "tests/support/c/wire.h"

#include <criterion/criterion.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

enum {
    TEXT_SIZE = 1024,
    EVENTS = 9000,
    BURST = 4900,
    LONG_LINE = 4000,
    SMALL = 4096,
    BATCH = 2000,
    BATCHES = 800
};

static struct node *lookupd;
static uint16_t http_port;

/* Starts it with <more> at the end of its configuration. */
static void start_lookupd(const char *more)
{
    char config[TEXT_SIZE];

    http_port = node_free_port();
    snprintf(config, sizeof config, "http { listen: \"127.0.0.1:%u\" }\n%s\n", http_port, more);
    lookupd = node_start_with(
        &(struct node_options){.config = config, .route_port = http_port}); /* opened last */
}

static void stop_lookupd(void)
{
    if (lookupd == NULL)
        return;
    cr_expect(node_stop(lookupd));
    lookupd = NULL;
}

TestSuite(lookupd, .timeout = 300, .fini = stop_lookupd);

/* --- servers and HTTP clients --- */

/* Registers a server whose clients connect to <client_port>. */
static void register_server(struct wire *wire, const char *id, unsigned client_port)
{
    char text[TEXT_SIZE];

    cr_assert(wire_open(wire, node_port(lookupd), 0));
    snprintf(text, sizeof text,
             "CONNECT {\"verbose\":false,\"name\":\"%s\",\"cluster\":\"shop\"}\r\n"
             "INFO {\"server_id\":\"%s\",\"server_name\":\"%s\",\"version\":\"2.9.10\","
             "\"host\":\"127.0.0.1\",\"port\":7,\"headers\":true,\"max_payload\":1048576,"
             "\"proto\":1,\"cluster\":\"shop\","
             "\"connect_urls\":[\"127.0.0.1:%u\"]}\r\nPING\r\n",
             id, id, id, client_port);
    wire_send_text(wire, text);
    cr_assert(wire_expect_info(wire));
    cr_assert(wire_await(wire, "PONG\r\n")); /* now it is registered */
}

/* Sends a request. <receive_bytes>: size of the kernel's receive buffer; 0: the default. */
static void request_with_buffer(struct wire *wire, const char *path, int receive_bytes)
{
    char text[TEXT_SIZE];

    cr_assert(wire_open(wire, http_port, receive_bytes));
    snprintf(text, sizeof text, "GET %s HTTP/1.1\r\nHost: here\r\nConnection: close\r\n\r\n", path);
    wire_send_text(wire, text);
}

static void request_page(struct wire *wire, const char *path)
{
    request_with_buffer(wire, path, 0);
}

/* Whether the response to GET <path> contains <wanted>. */
static bool response_contains(const char *path, const char *wanted)
{
    struct wire wire;
    bool is_there;

    request_page(&wire, path);
    is_there = wire_await(&wire, wanted);
    wire_close(&wire);
    return is_there;
}

/* --- ports, files and signals --- */

Test(lookupd, answers_at_each_of_its_ports)
{
    struct wire wire;

    start_lookupd("");
    cr_expect(response_contains("/ping", "HTTP/1.1 200 OK"));
    cr_expect(response_contains("/no/such/path", "404 Not Found"));
    register_server(&wire, "NA", 1);
    wire_close(&wire);
}

Test(lookupd, port_in_use_ends_it_with_an_error)
{
    struct node_run result;
    char port[16];

    start_lookupd("");
    snprintf(port, sizeof port, "%u", node_port(lookupd));
    node_run((const char *const[]){"-a", "127.0.0.1", "-p", port, NULL}, &result);
    cr_expect_eq(result.status, 1);
    cr_expect_not_null(strstr(result.output, "listener.failed for=servers"), "%s", result.output);
    cr_expect_not_null(strstr(result.output, port), "%s", result.output);
    snprintf(port, sizeof port, ":%u", http_port);
    node_run((const char *const[]){"-p", "-1", "--http", port, NULL}, &result);
    cr_expect_eq(result.status, 1);
    cr_expect_not_null(strstr(result.output, "listener.failed for=http"), "%s", result.output);
}

Test(lookupd, ports_file_lists_all_ports)
{
    char dir[] = "/tmp/natter-ports-XXXXXX";
    char config[TEXT_SIZE];
    char path[128];
    char text[TEXT_SIZE] = "";
    char wanted[TEXT_SIZE];
    FILE *file;

    cr_assert_not_null(mkdtemp(dir));
    snprintf(config, sizeof config, "ports_file_dir: \"%s\"", dir);
    start_lookupd(config);
    cr_expect(node_logs(lookupd, "lookupd.ready"));
    snprintf(path, sizeof path, "%s/natter-lookupd_%d.ports", dir, (int)node_pid(lookupd));
    for (int64_t end = now_ms() + NODE_DEADLINE_MS; now_ms() < end && access(path, R_OK) != 0;)
        sleep_ms(2);
    cr_expect(
        response_contains("/ping", "200")); /* the file is written before the event loop starts */
    file = fopen(path, "re");
    cr_assert_not_null(file);
    cr_assert_not_null(fgets(text, sizeof text, file));
    fclose(file);
    snprintf(wanted, sizeof wanted,
             "{\"cluster\":[\"nats://127.0.0.1:%u\"],"
             "\"monitoring\":[\"http://127.0.0.1:%u\"]}",
             node_port(lookupd), http_port);
    cr_expect_str_eq(text, wanted);
    stop_lookupd();
    cr_expect_eq(rmdir(dir), 0, "the ports file is removed on exit");
}

Test(lookupd, reload_applies_options_that_can_change)
{
    char config[TEXT_SIZE];

    start_lookupd("zones { \"127.0.0.0/8\": a }");
    snprintf(config, sizeof config,
             "http { listen: \"127.0.0.1:%u\" }\n"
             "zones { \"127.0.0.0/8\": b }\ncluster { name: other }\n",
             http_port);
    node_configure(lookupd, config);
    node_signal(lookupd, SIGHUP);
    cr_expect(node_logs(lookupd, "reload.changed option=zones"));
    cr_expect(node_logs(lookupd, "reload.needs_restart option=cluster.name"));
    cr_expect(node_logs(lookupd, "reload.done"));
    node_configure(lookupd, "zones { nowhere: b }\n");
    node_signal(lookupd, SIGHUP);
    cr_expect(node_logs(lookupd, "reload.warning"));
    cr_expect(node_logs(lookupd, "reload.failed reason=\"nothing was changed\""));
    cr_expect(response_contains("/ping", "200 OK"));
}

Test(lookupd, reload_changes_zones_of_new_servers)
{
    char config[TEXT_SIZE];
    struct wire server;

    start_lookupd("zones { \"127.0.0.0/8\": before }");
    register_server(&server, "NA", 1);
    cr_expect(response_contains("/nodes", "\"zone\":\"before\""));
    wire_close(&server);
    snprintf(config, sizeof config,
             "http { listen: \"127.0.0.1:%u\" }\n"
             "zones { \"127.0.0.0/8\": after }\n",
             http_port);
    node_configure(lookupd, config);
    node_signal(lookupd, SIGHUP);
    cr_assert(node_logs(lookupd, "reload.done"));
    register_server(&server, "NB", 1);
    cr_expect(response_contains("/nodes/NB", "\"zone\":\"after\""));
    wire_close(&server);
}

Test(lookupd, warns_when_other_machines_can_register_without_a_login)
{
    start_lookupd("");
    cr_expect(node_logs(lookupd, "lookupd.ready"));
    cr_expect_eq(node_log_count(lookupd, "lookupd.unauthenticated"), 0);
    stop_lookupd();
    setenv("NATTER_NODE_ARGS", "-a 0.0.0.0", 1);
    start_lookupd("");
    cr_expect(node_logs(lookupd, "lookupd.unauthenticated"));
    stop_lookupd();
    start_lookupd("cluster { authorization { user: a, password: sesame } }");
    cr_expect(node_logs(lookupd, "lookupd.ready"));
    cr_expect_eq(node_log_count(lookupd, "lookupd.unauthenticated"), 0);
}

Test(lookupd, sigusr1_reopens_the_log)
{
    char log[] = "/tmp/natter-lookupd-log-XXXXXX";
    char config[TEXT_SIZE];

    close(mkstemp(log));
    snprintf(config, sizeof config, "log_file: \"%s\"", log);
    start_lookupd(config);
    cr_expect_eq(unlink(log), 0);
    node_signal(lookupd, SIGUSR1);
    for (int64_t end = now_ms() + NODE_DEADLINE_MS; now_ms() < end && access(log, R_OK) != 0;)
        sleep_ms(2);
    cr_expect_eq(unlink(log), 0, "the log file exists again");
}

Test(lookupd, signals_for_nodes_do_not_end_it)
{
    static const int signals[] = {SIGUSR2, SIGHUP, SIGINT};

    start_lookupd("");
    node_signal(lookupd, SIGUSR2);
    cr_expect(node_logs(lookupd, "lookupd.signal ignored="));
    cr_expect(response_contains("/ping", "200 OK"));
    node_signal(lookupd, SIGINT);
    for (int i = 0; i < 20000; i++) /* nor while it stops */
        kill((pid_t)node_pid(lookupd), signals[i % 3]);
    cr_expect_eq(node_wait(lookupd, NODE_DEADLINE_MS), 0);
}

Test(lookupd, trace_contains_no_password)
{
    struct wire wire;
    char command[256];

    start_lookupd("trace: true, cluster { authorization { user: a, password: sesame } }");
    cr_assert(wire_open(&wire, node_port(lookupd), 0));
    wire_send_text(&wire, "CONNECT {\"user\":\"a\",\"pass\":\"sesame\",\"cluster\":\"shop\"}\r\n");
    cr_expect(wire_expect_info(&wire));
    wire_close(&wire);
    cr_expect(node_logs(lookupd, "in=\"CONNECT ...\""));
    cr_expect(node_logs(lookupd, "out=\"INFO {"));
    cr_expect(node_logs(lookupd, "route.closed"));
    snprintf(command, sizeof command, "grep -q sesame '%s'", node_file(lookupd, "node.log"));
    cr_expect_neq(system(command), 0, "the log contains the password");
}

/* --- sessions --- */

/* The answers to BATCHES * BATCH PINGs are more than the kernel buffers for a client that does not read, but only
 * two thirds of what a registered server may have pending. After the answer to /ping, the lookup daemon has also
 * processed the batch before it. */
Test(lookupd, unregistered_peer_that_does_not_read_is_disconnected_early)
{
    static char pings[BATCH * (sizeof "PING\r\n" - 1)];
    struct wire peer;

    start_lookupd("cluster { authorization { timeout: 60 } }");
    for (size_t i = 0; i < sizeof pings; i++)
        pings[i] = "PING\r\n"[i % (sizeof "PING\r\n" - 1)];
    cr_assert(wire_open(&peer, node_port(lookupd), SMALL));
    for (int i = 0; i < BATCHES && !peer.broken; i++) {
        wire_send(&peer, pings, sizeof pings);
        cr_assert(response_contains("/ping", "200 OK"));
    }
    cr_expect(peer.broken, "it is still connected");
    wire_close(&peer);
}

/* Otherwise they would use up all file descriptors, and no server could register. */
Test(lookupd, silent_peers_make_room_for_servers)
{
    static struct wire silent_peers[1030];
    struct wire server;
    struct rlimit files;

    getrlimit(RLIMIT_NOFILE, &files);
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
    start_lookupd("cluster { authorization { timeout: 60 } }");
    for (size_t i = 0; i < sizeof silent_peers / sizeof silent_peers[0]; i++)
        cr_assert(wire_open(&silent_peers[i], node_port(lookupd), 0));
    cr_expect(wire_expect_closed(&silent_peers[0]));
    register_server(&server, "a", 4222);
    wire_close(&server);
    for (size_t i = 0; i < sizeof silent_peers / sizeof silent_peers[0]; i++)
        wire_close(&silent_peers[i]);
}

Test(lookupd, event_stream_reports_joining_and_leaving_servers)
{
    struct wire reader;
    struct wire server;

    start_lookupd("");
    request_page(&reader, "/events");
    cr_expect(wire_await(&reader, "text/event-stream"));
    register_server(&server, "NA", 1);
    cr_expect(wire_await(&reader, "event: node.joined"));
    wire_send_text(&server, "RS+ $G orders.paid\r\n");
    cr_expect(wire_await(&reader, "event: subject.added"));
    cr_expect(wire_await(&reader, "orders.paid"));
    wire_close(&server);
    cr_expect(wire_await(&reader, "event: node.left"));
    wire_close(&reader);
}

/* Subjects with <count> different ends and a first token of <len> digits. */
static void announce_subjects(struct wire *server, int count, int len)
{
    char line[LONG_LINE];

    for (int i = 0; i < count; i++) {
        snprintf(line, sizeof line, "RS+ $G %0*d.%d\r\n", len, 0, i);
        wire_send_text(server, line);
    }
    wire_send_text(server, "PING\r\n");
    cr_assert(wire_await(server, "PONG\r\n"));
}

/* When a server leaves, all its subjects are removed in one turn. Their events exceed the megabyte that may be
 * pending for one reader plus the kernel's buffers. */
Test(lookupd, event_stream_reports_a_large_burst)
{
    struct wire server;
    struct wire reader;

    start_lookupd("");
    register_server(&server, "NA", 1);
    announce_subjects(&server, BURST, 3000);
    request_with_buffer(&reader, "/events", 16 * SMALL);
    cr_assert(wire_await(&reader, "text/event-stream"));
    wire_close(&server);
    cr_assert(node_logs(lookupd, "node.left"));
    cr_assert(response_contains("/ping", "200 OK")); /* the turn is over */
    for (int i = 0; i < BURST; i++)
        cr_assert(wire_await(&reader, "event: subject.removed"));
    cr_expect(wire_await(&reader, "event: node.left"));
    wire_close(&reader);
}

/* More than the megabyte that may be pending for one reader, plus the kernel's buffers. */
Test(lookupd, event_stream_resumes_with_all_missed_events)
{
    struct wire server;
    struct wire reader;
    char line[TEXT_SIZE];

    start_lookupd("");
    register_server(&server, "NA", 1);
    announce_subjects(&server, EVENTS, 450);
    cr_assert(response_contains("/subjects?limit=1", "\"total\":9000"));

    request_page(&reader, "/events");
    cr_assert(wire_await(&reader, "text/event-stream"));
    wire_send_text(&server, "RS+ $G last.of.all\r\n");
    cr_assert(wire_await(&reader, "id: "));
    while (reader.len < 8)
        cr_assert_eq(wire_more(&reader, now_ms() + NODE_DEADLINE_MS), WIRE_OPEN);
    snprintf(line, sizeof line, "/events?since=%.8s-1", reader.data);
    wire_close(&reader);

    request_with_buffer(&reader, line, SMALL);
    for (int i = 0; i < EVENTS; i += EVENTS / 9) {
        snprintf(line, sizeof line, ".%d\"", i);
        cr_assert(wire_await(&reader, line));
    }
    cr_expect(wire_await(&reader, "last.of.all"));
    wire_close(&reader);
    wire_close(&server);
}
