#include "tests/support/c/node.h"
#include "tests/support/c/wire.h"

#include <criterion/criterion.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

/* A node writes all pending output before it closes a client. */

#define PAYLOAD_BYTES 1000
#define MESSAGES 8000
#define USERS(names)                                                                               \
    "debug: true\nlame_duck_duration: \"30s\"\nlame_duck_grace_period: \"1s\"\n"                   \
    "authorization { users: [" names "] }"
#define READER "{ user: reader, password: x }"
#define WRITER "{ user: writer, password: x }"
#define CONNECT(name) "CONNECT {\"verbose\":false,\"user\":\"" name "\",\"pass\":\"x\"}\r\n"

static struct node *node;
static struct wire reader;
static struct wire writer;

/* The node has accepted 8 MB for a client that has not read anything yet. */
static void start_with_pending_output_and(const char *config)
{
    static char message[PAYLOAD_BYTES + 64];
    int len = snprintf(message, sizeof message, "PUB foo %d\r\n%0*d\r\n", PAYLOAD_BYTES,
                       PAYLOAD_BYTES, 7);

    node = node_start(config);
    cr_assert(wire_open(&reader, node_port(node), 64 << 10));
    cr_assert(wire_expect_info(&reader));
    wire_send_text(&reader, CONNECT("reader") "SUB foo 1\r\nPING\r\n");
    cr_assert(wire_expect(&reader, "PONG\r\n"));
    cr_assert(wire_join(&writer, node_port(node), CONNECT("writer")));
    for (int i = 0; i < MESSAGES; i++)
        wire_send(&writer, message, (size_t)len);
    wire_send_text(&writer, "PING\r\n");
    cr_assert(wire_expect(&writer, "PONG\r\n"));
}

static void start_with_pending_output(void)
{
    start_with_pending_output_and(USERS(READER ", " WRITER));
}

static void stop_node(void)
{
    wire_close(&reader);
    wire_close(&writer);
    cr_expect(node_stop(node));
}

TestSuite(flush, .init = start_with_pending_output, .fini = stop_node);

static void expect_messages(void)
{
    static char wanted[PAYLOAD_BYTES + 64];

    snprintf(wanted, sizeof wanted, "MSG foo 1 %d\r\n%0*d\r\n", PAYLOAD_BYTES, PAYLOAD_BYTES, 7);
    for (int i = 0; i < MESSAGES; i++)
        cr_assert(wire_expect(&reader, wanted), "message %d of %d", i, MESSAGES);
}

static void expect_all_messages(const char *last_words)
{
    expect_messages();
    cr_expect(wire_expect(&reader, last_words));
    cr_expect(wire_expect_closed(&reader));
}

Test(flush, client_receives_everything_after_sigterm)
{
    node_signal(node, SIGTERM);
    expect_all_messages("");
    cr_expect_eq(node_wait(node, NODE_DEADLINE_MS), 0);
}

/* `timeout` does this: it signals the process, then its group. */
Test(flush, client_receives_everything_after_two_signals_at_once)
{
    node_signal(node, SIGTERM);
    node_signal(node, SIGINT);
    expect_all_messages("");
    cr_expect_eq(node_wait(node, NODE_DEADLINE_MS), 0);
}

Test(flush, client_receives_everything_when_lame_duck_mode_follows_a_sigterm)
{
    node_signal(node, SIGTERM);
    cr_assert(node_is_reference() || node_logs(node, "reason=\"Server Shutdown\""));
    node_signal(node, SIGUSR2);
    expect_all_messages("");
    cr_expect_eq(node_wait(node, NODE_DEADLINE_MS), 0);
}

Test(flush, client_receives_everything_in_lame_duck_mode)
{
    node_signal(node, SIGUSR2);
    cr_assert(node_is_reference() || node_logs(node, "reason=\"Server Shutdown\""));
    expect_all_messages("");
    cr_expect_eq(node_wait(node, NODE_DEADLINE_MS), 0);
}

Test(flush, client_receives_everything_when_a_reload_removes_its_user)
{
    node_configure(node, USERS(WRITER));
    node_signal(node, SIGHUP);
    expect_all_messages("-ERR 'Authorization Violation'\r\n");
}

Test(flush, client_receives_everything_after_a_protocol_error)
{
    wire_send_text(&reader, "RUBBISH\r\n");
    expect_all_messages("-ERR 'Unknown Protocol Operation'\r\n");
}

Test(flush, half_closed_client_receives_everything)
{
    shutdown(reader.fd, SHUT_WR);
    expect_all_messages("");
}

Test(flush, client_that_does_not_read_is_dropped_after_write_deadline)
{
    node_configure(node, "write_deadline: \"1s\"\n" USERS(READER ", " WRITER));
    node_signal(node, SIGHUP);
    cr_assert(node_logs(node, "reload.done"));
    node_signal(node, SIGTERM);
    cr_expect_eq(node_wait(node, NODE_DEADLINE_MS), 0);
}

/* "docker stop" kills the node after ten seconds. */
Test(flush, client_that_does_not_read_delays_the_end_by_few_seconds)
{
    int64_t began = now_ms();

    node_signal(node, SIGTERM);
    cr_expect_eq(node_wait(node, NODE_DEADLINE_MS), 0);
    cr_expect(is_in_time(now_ms() - began, 9000));
}

/* --- a node that is paused --- */

#define STOPPED_MS 3500
#define ANSWER_MS 300 /* time to process input after SIGCONT */
#define HALF_UPGRADE "GET / HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\n"
#define OTHER_HALF                                                                                 \
    "Connection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"                                         \
    "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"

static uint16_t websocket_port;

/* All these deadlines expire while the node is paused. */
static void start_with_short_deadlines(void)
{
    static char config[512];

    websocket_port = node_free_port();
    snprintf(config, sizeof config,
             "debug: true\nwrite_deadline: \"2s\"\n"
             "websocket { port: %u, no_tls: true, handshake_timeout: \"1500ms\" }\n"
             "authorization { timeout: 1.5, users: [" READER ", " WRITER "] }",
             websocket_port);
    start_with_pending_output_and(config);
}

static void wait_ms(int64_t ms)
{
    for (int64_t end = now_ms() + ms; now_ms() < end;)
        sleep_ms(10);
}

static void pause_node(void)
{
    node_signal(node, SIGSTOP);
    wait_ms(STOPPED_MS);
    node_signal(node, SIGCONT);
    wait_ms(ANSWER_MS);
}

TestSuite(flush_paused, .init = start_with_short_deadlines, .fini = stop_node);

Test(flush_paused, paused_node_still_writes_to_closed_client)
{
    if (node_is_reference())
        return;
    shutdown(reader.fd, SHUT_WR);
    cr_assert(node_logs(node, "reason=\"Client Closed\""));
    pause_node();
    expect_all_messages("");
}

Test(flush_paused, paused_node_disconnects_no_client)
{
    struct wire half_logged_in;
    struct wire half_upgraded;

    if (node_is_reference())
        return; /* it closes clients that have not logged in */
    cr_assert(node_logs(node, "node.ready"));
    cr_assert(wire_open(&half_upgraded, websocket_port, 0));
    wire_send_text(&half_upgraded, HALF_UPGRADE);
    cr_assert(wire_open(&half_logged_in, node_port(node), 0));
    cr_assert(wire_expect_info(&half_logged_in));
    pause_node();
    wire_send_text(&half_logged_in, CONNECT("writer") "PING\r\n");
    cr_expect(wire_expect(&half_logged_in, "PONG\r\n"));
    wire_send_text(&half_upgraded, OTHER_HALF);
    cr_expect(wire_expect(&half_upgraded, "HTTP/1.1 101 "));
    expect_messages();
    wire_close(&half_logged_in);
    wire_close(&half_upgraded);
}
