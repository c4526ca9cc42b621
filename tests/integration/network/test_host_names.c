/* Host names with several addresses: servers listen on all of them, and nodes dial all of them.
 *
 * `with_hosts` provides the names: localhost is 127.0.0.1 and ::1, many.test is 127.0.0.1 and 15 others. */
#include "tests/support/c/node.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { PORTS = 4, TEXT_SIZE = 512 };

/* Whether the server answers there: every port sends something after an HTTP request. */
static bool answers(const struct sockaddr *address, socklen_t len)
{
    static const char request[] = "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n";
    int fd = socket(address->sa_family, SOCK_STREAM, 0);
    struct pollfd readable = {.fd = fd, .events = POLLIN};
    char byte;
    bool is_answered = connect(fd, address, len) == 0 &&
                       send(fd, request, strlen(request), MSG_NOSIGNAL) > 0 &&
                       poll(&readable, 1, NODE_DEADLINE_MS) == 1 && recv(fd, &byte, 1, 0) == 1;

    close(fd);
    return is_answered;
}

/* Starts <program> with <config>, and expects an answer on each port, over IPv4 and IPv6. */
static void expect_answers(const char *program, const char *config, const uint16_t *ports,
                           unsigned count)
{
    struct process *process = process_new("server", program);
    char path[TEXT_SIZE];

    process_write(process, "server.conf", config);
    snprintf(path, sizeof path, "%s", process_file(process, "server.conf"));
    process_start(process, (const char *const[]){"-a", "localhost", "-c", path, NULL});
    if (!process_comes_up(process, ports, count))
        process_give_up(process);
    for (unsigned i = 0; i < count; i++) {
        struct sockaddr_in v4 = {.sin_family = AF_INET,
                                 .sin_port = htons(ports[i]),
                                 .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
        struct sockaddr_in6 v6 = {.sin6_family = AF_INET6,
                                  .sin6_port = htons(ports[i]),
                                  .sin6_addr = IN6ADDR_LOOPBACK_INIT};

        cr_expect(answers((struct sockaddr *)&v4, sizeof v4), "port %u of 127.0.0.1", i);
        cr_expect(answers((struct sockaddr *)&v6, sizeof v6), "port %u of ::1", i);
    }
    cr_expect(process_end(process, false));
    cr_expect(process_free(process));
}

TestSuite(host_names, .timeout = 300);

Test(host_names, node_listens_on_all_addresses_with_every_port)
{
    const uint16_t ports[PORTS] = {node_free_port(), node_free_port(), node_free_port(),
                                   node_free_port()};
    char config[TEXT_SIZE];

    snprintf(config, sizeof config,
             "port: %u\nhttp_port: %u\ncluster { name: test, listen: \"localhost:%u\" }\n"
             "websocket { listen: \"localhost:%u\", no_tls: true }\n",
             ports[0], ports[1], ports[2], ports[3]);
    expect_answers(getenv("NATTER_NODE"), config, ports, PORTS);
}

Test(host_names, lookupd_listens_on_all_addresses_with_every_port)
{
    const uint16_t ports[] = {node_free_port(), node_free_port()};
    char config[TEXT_SIZE];

    snprintf(config, sizeof config, "port: %u\nhttp { listen: \"localhost:%u\" }\n", ports[0],
             ports[1]);
    expect_answers(getenv("NATTER_LOOKUPD_PROGRAM"), config, ports, 2);
}

static struct node *start_node(const char *name, uint16_t route_port, const char *cluster_lines)
{
    char config[2 * TEXT_SIZE];

    snprintf(config, sizeof config, "server_name: %s\ncluster { name: test, %s }\n", name,
             cluster_lines);
    return node_start_with(&(struct node_options){.config = config, .route_port = route_port});
}

/* The hub tells the dialler about the advertiser, but not vice versa: the dialler has no route port. */
Test(host_names, node_dials_all_addresses_of_an_advertised_name)
{
    uint16_t hub_port = node_free_port();
    uint16_t port = node_free_port();
    struct node *nodes[3];
    char lines[TEXT_SIZE];

    snprintf(lines, sizeof lines, "listen: \"127.0.0.1:%u\"", hub_port);
    nodes[0] = start_node("hub", hub_port, lines);
    snprintf(lines, sizeof lines, "routes: [\"nats-route://127.0.0.1:%u\"]", hub_port);
    nodes[1] = start_node("dialler", 0, lines);
    cr_expect(node_logs(nodes[0], "cluster.joined peer=\"dialler\""));
    snprintf(lines, sizeof lines,
             "listen: \"127.0.0.1:%u\", advertise: \"many.test:%u\", "
             "routes: [\"nats-route://127.0.0.1:%u\"]",
             port, port, hub_port);
    nodes[2] = start_node("advertiser", port, lines);
    cr_expect(node_logs(nodes[1], "cluster.joined peer=\"advertiser\""));
    cr_expect_eq(node_log_count(nodes[1], "route.unreachable"), 0);
    for (int i = 0; i < 3; i++)
        cr_expect(node_stop(nodes[i]));
}
