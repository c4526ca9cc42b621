#include "tests/support/c/node.h"
#include "tests/support/c/wire.h"

#include <criterion/criterion.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

/* A stopping node forwards queue messages that other nodes sent before they knew. */

#define CONFIG "cluster { name: east, listen: \"127.0.0.1:%u\" }"

/* The test plays another node with a member of the queue group. */
#define GREETING                                                                                   \
    "CONNECT {\"verbose\":false,\"name\":\"NTEST\",\"cluster\":\"east\"}\r\n"                      \
    "INFO {\"server_id\":\"NTEST\",\"server_name\":\"test\",\"version\":\"2.9.10\",\"proto\":1,"   \
    "\"host\":\"127.0.0.1\",\"port\":1,\"headers\":true,\"cluster\":\"east\"}\r\n"                 \
    "RS+ $G jobs workers 1\r\nPING\r\n"

static int holder;
static struct node *node;
static struct wire route;

static void start_beside_a_node(void)
{
    uint16_t port = node_hold_port(&holder);
    char config[256];

    snprintf(config, sizeof config, CONFIG, (unsigned)port);
    node = node_start_with(&(struct node_options){.config = config, .route_port = port});
    cr_assert(wire_open(&route, port, 0));
    wire_send_text(&route, GREETING);
    cr_assert(wire_await(&route, "PONG\r\n"));
}

Test(leave, queue_message_after_sigterm_is_forwarded)
{
    if (node_is_reference())
        cr_skip("nats-server loses it");
    start_beside_a_node();

    node_signal(node, SIGTERM);
    cr_assert(wire_await(&route, "PING\r\n"));
    wire_send_text(&route, "RMSG $G jobs | workers 2\r\nhi\r\nPONG\r\n");
    cr_expect(wire_await(&route, "RMSG $G jobs | workers 2\r\nhi\r\n"));
    cr_expect(wire_expect_closed(&route));
    wire_close(&route);
    cr_expect_eq(node_wait(node, NODE_DEADLINE_MS), 0);
    cr_expect(node_stop(node));
    close(holder);
}

/* "docker stop" kills the node after ten seconds. */
Test(leave, node_does_not_wait_long_for_a_silent_node)
{
    start_beside_a_node();
    int64_t began = now_ms();
    node_signal(node, SIGTERM);
    cr_expect_eq(node_wait(node, NODE_DEADLINE_MS), 0);
    cr_expect(is_in_time(now_ms() - began, 7000));
    wire_close(&route);
    node_stop(node);
    close(holder);
}
