/* Clients and routes that fail to authenticate with a node that requires TLS and a login. They must cost little
 * memory, be disconnected in time, and leave one line in the log, however often they try. An authenticated client
 * must not notice. */
#include "lib/net/tls/records.h"
#include "tests/support/c/node.h"
#include "tests/support/c/secure.h"
#include "tests/unit/support/tls_keys.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    FILES_SLACK = 200,
    ANSWER_MAX_MS = 500,
    TIMES = 5,
#ifdef NATTER_SANITIZED
    SILENT = 1000,
    SILENT_KIB_MAX = 1000, /* memory figures mean nothing here */
#else
    SILENT = 10000,
    SILENT_KIB_MAX = 3,
#endif
};

#define CONNECT(user, password)                                                                    \
    "CONNECT {\"verbose\":false,\"user\":\"" user "\",\"pass\":\"" password "\"}\r\nPING\r\n"

static struct node *node;
static uint16_t route_port, http_port;
static struct secure member;

/* --- an authenticated client --- */

static void connect_with_tls(struct secure *secure)
{
    struct tls_settings settings = {.ca_file = key_file("ca.pem"),
                                    .cert_file = key_file("client.pem"),
                                    .key_file = key_file("client.key")};
    struct net_error error;
    struct tls_context *context = tls_context_new(TLS_CLIENT, &settings, &error);
    struct wire wire;

    cr_assert_not_null(context, "%s", error.text);
    cr_assert(wire_open(&wire, node_port(node), 0));
    cr_assert(wire_expect_info(&wire));
    cr_assert(secure_begin(secure, &wire, context, "localhost"));
    tls_context_unref(context);
}

/* Time until its PING is answered. */
static int64_t answer_ms(void)
{
    int64_t began = now_ms();

    cr_assert(secure_send(&member, "PING\r\n"));
    cr_assert(secure_expect(&member, "PONG\r\n"));
    return now_ms() - began;
}

/* --- the node --- */

static const char *config_with(const char *timeout, const char *more)
{
    static char text[2048];

    snprintf(
        text, sizeof text,
        "tls { cert_file: \"%s\", key_file: \"%s\", ca_file: \"%s\", verify: true, timeout: %s }\n"
        "authorization { timeout: %s, users: [ { user: ali, password: sesame } ] }\n"
        "cluster { name: east, listen: \"127.0.0.1:%u\"\n"
        "  authorization { user: router, password: simsim, timeout: %s } }\n"
        "http: \"127.0.0.1:%u\"\n%s\n",
        key_file("server.pem"), key_file("server.key"), key_file("ca.pem"), timeout, timeout,
        route_port, timeout, http_port, more);
    return text;
}

/* No timeout of this node expires during a test, however slow the machine is. */
static void start_node(const char *more)
{
    int holders[2];

    if (node_is_reference())
        cr_skip("nats-server has other limits");
    route_port = node_hold_port(&holders[0]);
    http_port = node_hold_port(&holders[1]);
    node = node_start_with(
        &(struct node_options){.config = config_with("600", more), .route_port = route_port});
    close(holders[0]);
    close(holders[1]);
    connect_with_tls(&member);
    cr_assert(secure_send(&member, CONNECT("ali", "sesame")));
    cr_assert(secure_expect(&member, "PONG\r\n"));
}

/* Applies to new connections. */
static void shorten_timeouts(void)
{
    node_configure(node, config_with("0.5", ""));
    node_signal(node, SIGHUP);
    cr_assert(node_logs(node, "reload.done"));
}

static void stop_node(void)
{
    if (node == NULL)
        return;
    secure_close(&member);
    cr_expect(node_stop(node));
}

TestSuite(unauthenticated, .fini = stop_node, .timeout = 300);

/* The counter of a log event in /metrics. */
static int count_in_metrics(const char *event)
{
    struct wire wire;
    char line[128];
    const char *at;
    int count = 0;

    cr_assert(wire_open(&wire, http_port, 0));
    wire_send_text(&wire, "GET /metrics HTTP/1.0\r\n\r\n");
    while (wire_more(&wire, now_ms() + NODE_DEADLINE_MS) == WIRE_OPEN)
        continue;
    snprintf(line, sizeof line, "natter_log_events_total{event=\"%s\"} ", event);
    at = memmem(wire.data, wire.len, line, strlen(line));
    if (at != NULL)
        count = (int)strtol(at + strlen(line), NULL, 10);
    wire_close(&wire);
    return count;
}

/* Waits until the node closes the connection, and ignores what it sends before. */
static void expect_closed(struct wire *wire, const char *after)
{
    int64_t end = now_ms() + NODE_DEADLINE_MS;
    enum wire_state state;

    while ((state = wire_more(wire, end)) == WIRE_OPEN)
        wire_take(wire, wire->len);
    cr_expect_eq(state, WIRE_CLOSED, "it is still open after %s", after);
    wire_close(wire);
}

/* --- silent connections --- */

static bool may_open(rlim_t files)
{
    struct rlimit limit;

    getrlimit(RLIMIT_NOFILE, &limit);
    limit.rlim_cur = limit.rlim_max < files ? limit.rlim_max : files;
    return setrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur == files;
}

/* Half of them begin a TLS handshake. */
static int64_t open_silent(struct wire wires[], int count)
{
    int64_t slowest_ms = 0;

    for (int i = 0; i < count; i++) {
        cr_assert(wire_open(&wires[i], node_port(node), 0));
        if (i % 2 == 0)
            wire_send(&wires[i], "\x16\x03\x01\x02\x00\x01", 6);
        if (i % 50 == 0) {
            int64_t ms = answer_ms();
            slowest_ms = ms > slowest_ms ? ms : slowest_ms;
        }
    }
    return slowest_ms;
}

/* Waits until the node has at least, or at most, <more> open files above <before>. */
static bool wait_for_open_files(int before, int more, bool is_least)
{
    int64_t end = now_ms() + NODE_DEADLINE_MS;
    int now = node_open_files(node) - before;

    while ((is_least ? now < more : now > more) && now_ms() < end) {
        sleep_ms(5);
        now = node_open_files(node) - before;
    }
    return is_least ? now >= more : now <= more;
}

Test(unauthenticated, ten_thousand_silent_connections_cost_little)
{
    static struct wire wires[SILENT];
    struct wire late[2];
    int64_t slowest_ms, kib;
    int files;

    if (!may_open(SILENT + FILES_SLACK))
        cr_skip("too few open files allowed: raise the hard limit (ulimit -Hn)");
    start_node("");
    files = node_open_files(node);
    kib = node_resident_kib(node);
    slowest_ms = open_silent(wires, SILENT);
    cr_expect(wait_for_open_files(files, SILENT, true),
              "some were closed before the last connected");
    kib = node_resident_kib(node) - kib;
    fprintf(stderr, "%d silent sockets: %.2f KiB each; the slowest answer beside them took %d ms\n",
            SILENT, (double)kib / (double)SILENT, (int)slowest_ms);
    cr_expect_lt(kib, SILENT_KIB_MAX * SILENT);
    cr_expect(is_in_time(slowest_ms, ANSWER_MAX_MS));
    shorten_timeouts();
    open_silent(late, 2);
    expect_closed(&late[0], "half a ClientHello");
    expect_closed(&late[1], "nothing");
    cr_expect_eq(node_await_log_count(node, "client.handshake_failed", 1), 1);
    for (int i = 0; i < SILENT; i++)
        wire_close(&wires[i]);
    cr_expect(wait_for_open_files(files, 0, false), "they are still connected");
    cr_expect(is_in_time(answer_ms(), ANSWER_MAX_MS));
}

/* --- invalid input --- */

/* Returns a valid ClientHello. */
static struct bytes make_hello(void)
{
    static char hello[1024];
    struct tls_settings settings = {.insecure = true};
    struct net_error error;
    struct tls_context *context = tls_context_new(TLS_CLIENT, &settings, &error);
    struct stream stream;
    int ends[2];
    ssize_t len;

    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
    stream_init(&stream, ends[0]);
    cr_assert(tls_stream_begin(&stream, context, NULL));
    tls_context_unref(context);
    cr_expect_eq(tls_stream_handshake(&stream), STREAM_AGAIN);
    len = read(ends[1], hello, sizeof hello);
    cr_assert_gt(len, 0);
    stream_close(&stream);
    close(ends[1]);
    return bytes_of(hello, (size_t)len);
}

static void send_hello(struct wire *wire)
{
    struct bytes hello = make_hello();

    wire_send(wire, hello.data, hello.len);
}

static void send_only_hello(struct wire *wire)
{
    send_hello(wire);
}

static void send_half_hello(struct wire *wire)
{
    wire_send(wire, "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", 11);
}

/* Announces a certificate of 1 MiB, but sends only the first record. */
static void send_huge_certificate(struct wire *wire)
{
    static char record[5 + 16384] = {0x16, 3, 3, 0x40, 0,          11,
                                     0x10, 0, 0, 0x0f, (char)0xff, (char)0xfd};

    send_hello(wire);
    wire_send(wire, record, sizeof record);
}

static void send_without_tls(struct wire *wire)
{
    wire_send_text(wire, CONNECT("ali", "sesame"));
}

static void send_wrong_password(struct wire *wire)
{
    wire_send_text(wire,
                   "CONNECT {\"user\":\"router\",\"pass\":\"sesame\",\"cluster\":\"east\"}\r\n");
}

#define ROUTER(cluster)                                                                            \
    "CONNECT {\"user\":\"router\",\"pass\":\"simsim\",\"cluster\":\"" cluster "\"}\r\n"

static void send_wrong_cluster(struct wire *wire)
{
    wire_send_text(wire, ROUTER("west"));
}

static void send_info_without_connect(struct wire *wire)
{
    wire_send_text(wire,
                   "INFO {\"server_id\":\"NX\",\"server_name\":\"x\",\"cluster\":\"east\"}\r\n");
}

static void send_endless_payload(struct wire *wire)
{
    wire_send_text(wire, "RMSG $G news 60000000\r\n");
}

static void send_nothing(struct wire *wire)
{
    (void)wire;
}

enum ending {
    REFUSED,   /* at once */
    TIMED_OUT, /* at the latest */
};

static const struct {
    const char *name;
    void (*send)(struct wire *wire);
    bool is_at_route_port;
    enum ending ending;
} attempts[] = {
    {"a ClientHello and nothing more", send_only_hello, false, TIMED_OUT},
    {"half a ClientHello", send_half_hello, false, TIMED_OUT},
    {"a huge certificate", send_huge_certificate, false, TIMED_OUT},
    {"no TLS", send_without_tls, false, REFUSED},
    {"a wrong key of the cluster", send_wrong_password, true, REFUSED},
    {"another cluster's name", send_wrong_cluster, true, REFUSED},
    {"a forged INFO", send_info_without_connect, true, TIMED_OUT},
    {"a payload without end", send_endless_payload, true, TIMED_OUT},
    {"nothing", send_nothing, true, TIMED_OUT},
};

enum { ATTEMPTS = sizeof attempts / sizeof attempts[0] };

/* Makes each attempt with this ending several times, and waits until the node has closed them. */
static void make_attempts(enum ending ending)
{
    static struct wire wires[ATTEMPTS * TIMES];
    const char *names[ATTEMPTS * TIMES];
    int count = 0;

    for (size_t j = 0; j < ATTEMPTS; j++) {
        if (attempts[j].ending != ending)
            continue;
        for (int i = 0; i < TIMES; i++) {
            cr_assert(wire_open(&wires[count],
                                attempts[j].is_at_route_port ? route_port : node_port(node), 0));
            attempts[j].send(&wires[count]);
            names[count++] = attempts[j].name;
        }
        cr_expect(is_in_time(answer_ms(), ANSWER_MAX_MS));
    }
    for (int i = 0; i < count; i++)
        expect_closed(&wires[i], names[i]);
}

/* Starts another handshake, again and again. */
static void ask_for_handshakes(struct secure *secure)
{
    static const unsigned char hello[] = {1, 0, 0, 0};
    struct tls_records *records = secure->stream.state; /* its first member */
    struct iovec piece = {(void *)hello, sizeof hello};
    unsigned char record[sizeof hello + TLS_RECORD_EXTRA_BYTES];

    for (int i = 0; i < 100; i++) {
        size_t len = tls_records_seal(records, TLS_HANDSHAKE, &piece, 1, record);

        (void)send(secure->stream.fd, record, len, MSG_NOSIGNAL);
    }
}

/* Errors after a successful handshake, before authentication. */
static void fail_after_handshake(void)
{
    struct secure secure;

    connect_with_tls(&secure);
    cr_expect(secure_send(&secure, CONNECT("ali", "simsim")));
    cr_expect(secure_expect(&secure, "-ERR 'Authorization Violation'\r\n"));
    secure_close(&secure);
    connect_with_tls(&secure);
    ask_for_handshakes(&secure);
    cr_expect(secure_expect_closed(&secure) || secure.stream.error != 0);
    secure_close(&secure);
}

Test(unauthenticated, failed_logins_are_disconnected_in_time_and_logged_once)
{
    static const struct {
        const char *name;
        int count;
    } events[] = {{"client.handshake_failed", 4 * TIMES},
                  {"client.unauthorized", 2},
                  {"peer.turned_away", 3 * TIMES + 2},
                  {"route.unauthorized", TIMES},
                  {"route.wrong_cluster", TIMES}};

    start_node("");
    make_attempts(REFUSED);
    fail_after_handshake();
    fail_after_handshake();
    shorten_timeouts();
    make_attempts(TIMED_OUT);
    for (size_t i = 0; i < sizeof events / sizeof events[0]; i++) {
        cr_expect_eq(node_await_log_count(node, events[i].name, 1), 1, "%s was logged %d times",
                     events[i].name, node_log_count(node, events[i].name));
        cr_expect_eq(count_in_metrics(events[i].name), events[i].count, "%s was counted %d times",
                     events[i].name, count_in_metrics(events[i].name));
    }
}

/* The node needs longer for all of them than the timeout of one. */
Test(unauthenticated, timeout_does_not_count_while_the_node_is_busy_with_other_handshakes)
{
    enum { CROWD = 1000 };
    static struct wire wires[CROWD];
    struct bytes hello = make_hello();
    int answers = 0;

    start_node("");
    shorten_timeouts();
    for (int i = 0; i < CROWD; i++) {
        cr_assert(wire_open(&wires[i], node_port(node), 0));
        wire_send(&wires[i], hello.data, hello.len);
    }
    for (int i = 0; i < CROWD; i++) {
        cr_assert(wire_expect_info(&wires[i]));
        answers +=
            wires[i].len > 0 || wire_more(&wires[i], now_ms() + NODE_DEADLINE_MS) == WIRE_OPEN;
        wire_close(&wires[i]);
    }
    cr_expect_gt(answers, CROWD * 9 / 10, "%d of %d", answers, CROWD);
}

/* mbedTLS skips warnings as long as they arrive. */
Test(unauthenticated, endless_tls_warnings_delay_no_client)
{
    static const char warning[] = {0x15, 3, 3, 0, 2, 1, 90};
    static char warnings[sizeof warning * 4096];
    struct wire wire;
    int64_t end;

    for (size_t i = 0; i < sizeof warnings; i++)
        warnings[i] = warning[i % sizeof warning];
    start_node("");
    shorten_timeouts();
    cr_assert(wire_open(&wire, node_port(node), 0));
    cr_assert(wire_expect_info(&wire));
    send_hello(&wire);
    wire_more(&wire, now_ms() + NODE_DEADLINE_MS);
    end = now_ms() + NODE_DEADLINE_MS;
    cr_assert_eq(fcntl(wire.fd, F_SETFL, O_NONBLOCK), 0);
    while (send(wire.fd, warnings, sizeof warnings, MSG_NOSIGNAL) >= 0 || errno == EAGAIN) {
        cr_assert_lt(now_ms(), end, "the node reads warnings without end");
        cr_assert(is_in_time(answer_ms(), ANSWER_MAX_MS));
    }
    wire_close(&wire);
}

/* --- secrets --- */

Test(unauthenticated, trace_contains_no_secrets)
{
    struct wire wire;

    start_node("debug: true, trace: true\n");
    fail_after_handshake();
    cr_assert(wire_open(&wire, route_port, 0));
    wire_send_text(&wire, ROUTER("west"));
    expect_closed(&wire, "another cluster's name");
    cr_expect(node_logs(node, "route.wrong_cluster")); /* the last event */
    cr_expect_gt(node_log_count(node, "op=CONNECT"), 0);
    cr_expect_eq(node_log_count(node, "sesame"), 0);
    cr_expect_eq(node_log_count(node, "simsim"), 0);
}
