/* --healthcheck of both servers: it asks the running server with the same flags. nats-server has no such flag. */
#include "tests/support/c/node.h"
#include "tests/support/c/wire.h"
#include "tests/unit/support/tls_keys.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { CONFIG_SIZE = 1024 };

static const char *program;
static struct node *server;
static char output[4096]; /* of the last check */

static void set_up(void)
{
    program = getenv("NATTER_NODE_PROGRAM");
    cr_assert_not_null(program);
}

static void tear_down(void)
{
    if (server != NULL)
        cr_expect(node_stop(server));
}

TestSuite(healthcheck, .init = set_up, .fini = tear_down, .timeout = 300);

static void start_server(const char *config)
{
    server = node_start_with(&(struct node_options){.program = program, .config = config});
}

/* Runs the check with the server's configuration file. Returns its exit status. */
static int check_health(void)
{
    const char *const args[] = {"--healthcheck", "-c", node_file(server, "node.conf"), NULL};

    return process_run(program, args, output, sizeof output);
}

static bool becomes_healthy(void)
{
    int64_t deadline = now_ms() + NODE_DEADLINE_MS;

    while (check_health() != EXIT_SUCCESS) {
        if (now_ms() > deadline)
            return false;
    }
    return true;
}

static void expect_healthy(const char *config)
{
    start_server(config);
    cr_expect(becomes_healthy(), "%s: %s", config, output);
    cr_expect_not_null(strstr(output, ": ready\n"), "%s", output);
    cr_expect(node_stop(server));
    server = NULL;
}

Test(healthcheck, finds_the_port_wherever_the_node_listens)
{
    static const char *const hosts[] = {"0.0.0.0", "127.0.0.1", "[::]", "[::1]", "localhost"};
    char config[CONFIG_SIZE];

    for (size_t i = 0; i < sizeof hosts / sizeof hosts[0]; i++) {
        snprintf(config, sizeof config, "http: \"%s:%u\"\nhttp_base_path: /natter/\n", hosts[i],
                 (unsigned)node_free_port());
        expect_healthy(config);
    }
}

Test(healthcheck, uses_https_as_the_node_does)
{
    char config[CONFIG_SIZE];

    snprintf(config, sizeof config,
             "https: \"127.0.0.1:%u\"\n"
             "tls { cert_file: \"%s\", key_file: \"%s\", ca_file: \"%s\", verify: true }\n",
             (unsigned)node_free_port(), key_file("server.pem"), key_file("server.key"),
             key_file("ca.pem"));
    expect_healthy(config);
}

/* A lookup daemon without nodes is not ready for its first seconds. */
static void expect_answer(const char *config)
{
    start_server(config);
    while (check_health() != EXIT_SUCCESS && strstr(output, "{\"status\":\"starting\"}") == NULL)
        cr_assert_not_null(strstr(output, "nothing listens"), "%s: %s", config, output);
    cr_expect(node_stop(server));
    server = NULL;
}

Test(healthcheck, asks_a_lookup_daemon)
{
    char config[CONFIG_SIZE];

    program = getenv("NATTER_LOOKUPD_PROGRAM");
    cr_assert_not_null(program);
    snprintf(config, sizeof config, "http { listen: \"127.0.0.1:%u\" }\n",
             (unsigned)node_free_port());
    expect_answer(config);
    snprintf(config, sizeof config,
             "http { listen: \"127.0.0.1:%u\" }\n"
             "tls { cert_file: \"%s\", key_file: \"%s\", ca_file: \"%s\", verify: true }\n",
             (unsigned)node_free_port(), key_file("server.pem"), key_file("server.key"),
             key_file("ca.pem"));
    expect_answer(config);
}

Test(healthcheck, says_why_a_lookup_daemon_has_not_started)
{
    char config[CONFIG_SIZE];

    program = getenv("NATTER_LOOKUPD_PROGRAM");
    cr_assert_not_null(program);
    snprintf(config, sizeof config, "http { listen: \"127.0.0.1:%u\" }\n",
             (unsigned)node_free_port());
    start_server(config);
    cr_expect_eq(check_health(), EXIT_FAILURE, "it waits for nodes");
    cr_expect_not_null(strstr(output, "/startupz: status 503: {\"status\":\"starting\"}"), "%s",
                       output);
}

Test(healthcheck, full_node_is_healthy)
{
    struct wire client;
    char config[CONFIG_SIZE];

    snprintf(config, sizeof config, "http: \"127.0.0.1:%u\"\nmax_connections: 1\n",
             (unsigned)node_free_port());
    start_server(config);
    cr_assert(becomes_healthy(), "%s", output);
    cr_assert(wire_join(&client, node_port(server), "CONNECT {\"verbose\":false}\r\n"));
    cr_expect_eq(check_health(), EXIT_SUCCESS, "%s", output);
    wire_close(&client);
}

Test(healthcheck, fails_without_a_server)
{
    char port[16];

    snprintf(port, sizeof port, "%u", (unsigned)node_free_port());
    cr_expect_eq(process_run(program, (const char *const[]){"--healthcheck", "-m", port, NULL},
                             output, sizeof output),
                 EXIT_FAILURE);
    cr_expect_not_null(strstr(output, "nothing listens"), "%s", output);
    cr_expect_eq(
        process_run(program, (const char *const[]){"--healthcheck", NULL}, output, sizeof output),
        EXIT_FAILURE);
    cr_expect_not_null(strstr(output, "no HTTP port"), "%s", output);
}

/* Accepts connections, as the kernel does for a process that hangs, and never answers. */
Test(healthcheck, gives_up_on_a_server_that_hangs)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    char port[16];

    cr_assert_eq(bind(fd, (struct sockaddr *)&address, size), 0);
    cr_assert_eq(listen(fd, 5), 0);
    cr_assert_eq(getsockname(fd, (struct sockaddr *)&address, &size), 0);
    snprintf(port, sizeof port, "%u", (unsigned)ntohs(address.sin_port));
    cr_expect_eq(process_run(program, (const char *const[]){"--healthcheck", "-m", port, NULL},
                             output, sizeof output),
                 EXIT_FAILURE);
    cr_expect_not_null(strstr(output, "no complete response in time"), "%s", output);
    close(fd);
}
