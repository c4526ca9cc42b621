/* Machines that get or change their address while a node runs, and programs that wait for DNS. */
#include "tests/integration/network/network.h"
#include "tests/support/c/mixed.h"
#include "tests/support/c/node.h"
#include "tests/support/c/wire.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <unistd.h>

TestSuite(addresses, .fini = network_fini, .timeout = 300);

/* --- clients that read INFO --- */

enum { CLIENT_PORT = 4222 };

#define LOOPBACK_URL "\"127.0.0.1:4222\""

/* Clients of the node whose address changes, and of the other one. Their INFO does not contain a loopback address. */
static struct wire near, far;

static void connect_client(struct wire *client, size_t at)
{
    network_enter(at);
    cr_assert(wire_open(client, CLIENT_PORT, 0));
    wire_send_text(client, "CONNECT {\"protocol\":1,\"verbose\":false}\r\nPING\r\n");
}

/* Reads lines up to an INFO that contains <url>. */
static void wait_for_url(struct wire *client, const char *url)
{
    int64_t deadline = now_ms() + MIXED_TIMEOUT_MS;

    for (;;) {
        char *end = client->len == 0 ? NULL : memchr(client->data, '\n', client->len);
        if (end == NULL) {
            cr_assert_eq(wire_more(client, deadline), WIRE_OPEN, "no INFO contains %s", url);
            continue;
        }
        *end = '\0';
        bool is_named = strstr(client->data, url) != NULL;
        /* A node that has no other address yet may send it to clients on its own machine. */
        cr_assert(strstr(client->data, LOOPBACK_URL) == NULL || (client == &near && !is_named),
                  "%s", client->data);
        if (strncmp(client->data, "PING", 4) == 0)
            wire_send_text(client, "PONG\r\n");
        wire_take(client, (size_t)(end - client->data) + 1);
        if (is_named)
            return;
    }
}

/* --- new and changed addresses --- */

#define CLUSTER "cluster { name: test, listen: \"0.0.0.0:6222\", ping_interval: \"200ms\""

Test(addresses, new_address_reaches_clients_and_nodes)
{
    if (node_is_reference())
        cr_skip("nats-server reads its addresses once");
    setenv("NATTER_NODE_ARGS", "-a 0.0.0.0", 1);
    network_new(2);
    network_readdress(1, NULL);
    network_start_with(0, CLUSTER " }");
    network_start_with(1, CLUSTER ", routes: [\"nats-route://10.99.0.1:6222\"] }");
    connect_client(&near, 1);
    connect_client(&far, 0); /* INFO has no addresses while a node is alone */

    network_readdress(1, "10.99.0.2");
    wait_for_url(&near, "\"10.99.0.2:4222\"");
    wait_for_url(&far, "\"10.99.0.2:4222\"");

    network_readdress(1, "10.99.0.22");
    wait_for_url(&near, "\"10.99.0.22:4222\"");
    wait_for_url(&far, "\"10.99.0.22:4222\"");
    wire_close(&near);
    wire_close(&far);
    network_end();
}

Test(addresses, hub_with_only_ipv6_advertises_that_address_to_leaf_nodes)
{
    struct wire leaf;

    network_new(1);
    network_readdress(0, "fd00::1");
    network_start_with(0, CLUSTER " }, leafnodes { listen: \"0.0.0.0:7422\" }");
    connect_client(&near, 0);
    cr_assert(wire_await(&near, "PONG")); /* the node has opened all its ports */
    wire_close(&near);
    cr_assert(wire_open(&leaf, 7422, 0));
    wire_send_text(&leaf, "CONNECT {\"name\":\"edge\"}\r\n");
    wait_for_url(&leaf, "\"[fd00::1]:7422\"");
    wire_close(&leaf);
    network_end();
}

/* --- DNS without an answer --- */

static void write_file(const char *path, const char *text)
{
    FILE *file = fopen(path, "we");

    cr_assert(file != NULL && fputs(text, file) >= 0 && fclose(file) == 0, "%s", path);
}

/* Makes programs started from now on use a DNS server that never answers. Returns its socket. */
static int use_silent_dns(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(53)};
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);

    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    cr_assert_eq(bind(fd, (struct sockaddr *)&address, sizeof address), 0);
    cr_assert_eq(unshare(CLONE_NEWNS), 0);
    cr_assert_eq(mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL), 0);
    cr_assert_eq(mount("none", "/etc", "tmpfs", 0, NULL), 0);
    write_file("/etc/nsswitch.conf", "hosts: dns\n");
    write_file("/etc/resolv.conf", "nameserver 127.0.0.1\noptions timeout:30 attempts:1\n");
    return fd;
}

/* Starts the program, sends SIGTERM after its DNS query, and expects a quick exit. */
static void expect_prompt_end(int dns, const char *program, const char *const args[])
{
    enum { PROMPT_MS = 5000 }; /* on a busy machine */
    struct process *process = process_new("program", program);
    struct pollfd asked = {.fd = dns, .events = POLLIN};
    char question[512];

    process_start(process, args);
    cr_assert_eq(poll(&asked, 1, MIXED_TIMEOUT_MS), 1, "%s makes no DNS query", program);
    while (recv(dns, question, sizeof question, MSG_DONTWAIT) > 0)
        continue;
    process_signal(process, SIGTERM);
    cr_expect_eq(process_wait(process, PROMPT_MS), 0, "%s", program);
    process_kill(process);
    while (recv(dns, question, sizeof question, MSG_DONTWAIT) > 0)
        continue;
    cr_expect(process_free(process));
}

Test(addresses, signal_ends_program_that_waits_for_dns)
{
    static const char *const node[] = {"--addr", "node.example", NULL};
    static const char *const routes[] = {"--cluster", "nats://node.example:6222", NULL};

    network_new(1);
    network_enter(0);
    int dns = use_silent_dns();
    expect_prompt_end(dns, NATTER_NODE_PROGRAM, node);
    expect_prompt_end(dns, NATTER_NODE_PROGRAM, routes);
    expect_prompt_end(dns, NATTER_LOOKUPD_PROGRAM, node);
    close(dns);
}
