/* natter-node and natter-lookupd as services: their messages to systemd, and signals during the start. The test listens
 * in place of systemd. */
#include "tests/support/c/node.h"

#include <criterion/criterion.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

static int manager = -1; /* systemd's end */
static char folder[] = "/tmp/natter-service-XXXXXX";
static struct sockaddr_un address = {.sun_family = AF_UNIX};

static void start_manager(void)
{
    cr_assert_not_null(mkdtemp(folder));
    snprintf(address.sun_path, sizeof address.sun_path, "%s/notify", folder);
    manager = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    cr_assert_geq(manager, 0);
    cr_assert_eq(bind(manager, (struct sockaddr *)&address, sizeof address), 0);
    setenv("NOTIFY_SOCKET", address.sun_path, 1);
}

static void stop_manager(void)
{
    close(manager);
    unlink(address.sun_path);
    rmdir(folder);
}

/* Waits for the next message, adds a line end, and checks that it begins with <expected>. */
static bool manager_hears(const char *expected)
{
    struct pollfd readable = {.fd = manager, .events = POLLIN};
    char text[1024];
    ssize_t len;

    if (poll(&readable, 1, NODE_DEADLINE_MS) != 1)
        return false;
    len = recv(manager, text, sizeof text - 2, 0);
    snprintf(text + (len < 0 ? 0 : len), 2, "\n");
    if (strncmp(text, expected, strlen(expected)) == 0)
        return true;
    fprintf(stderr, "expected \"%s\", but heard \"%s\"\n", expected, text);
    return false;
}

TestSuite(service, .timeout = 300, .init = start_manager, .fini = stop_manager);

Test(service, systemd_learns_of_each_step)
{
    struct node *node;

    if (node_is_reference())
        cr_skip("nats-server says nothing");
    node = node_start("ping_max: 2");
    cr_expect(manager_hears("READY=1\nSTATUS=\n"));

    node_configure(node, "ping_max: 3");
    node_signal(node, SIGHUP);
    cr_expect(manager_hears("RELOADING=1\nMONOTONIC_USEC="));
    cr_expect(manager_hears("READY=1\nSTATUS=\n"));

    node_configure(node, "ping_max: many");
    node_signal(node, SIGHUP);
    cr_expect(manager_hears("RELOADING=1\n"));
    cr_expect(manager_hears("READY=1\nSTATUS=The last reload was refused"));

    node_signal(node, SIGTERM);
    cr_expect(manager_hears("STOPPING=1\nEXTEND_TIMEOUT_USEC="));
    cr_expect_eq(node_wait(node, NODE_DEADLINE_MS), 0);
    cr_expect(node_stop(node));
}

/* The configuration is a pipe, so the server cannot go on before the signals have arrived. */
Test(service, signals_during_the_start_take_effect_afterwards)
{
    static const char *const command = "exec \"$0\" -a 127.0.0.1 -p -1 -c \"$1\" $NATTER_NODE_ARGS";
    struct process *server;
    char path[512];
    FILE *config;

    if (node_is_reference())
        cr_skip("such signals end a nats-server");
    server = process_new("server", "/bin/sh");
    snprintf(path, sizeof path, "%s", process_file(server, "server.conf"));
    cr_assert_eq(mkfifo(path, 0600), 0);
    process_start(server, (const char *[]){"-c", command, node_program_path(), path, NULL});
    config = fopen(path, "we"); /* returns when the server has opened it */
    cr_assert_not_null(config);
    process_signal(server, SIGHUP);
    process_signal(server, SIGUSR1);
    unlink(path);
    process_write(server, "server.conf", "ping_max: 3");
    fputs("ping_max: 2", config);
    fclose(config);
    cr_expect(process_logs(server, "reload.changed option=ping_max", NODE_DEADLINE_MS));
    cr_expect(process_logs(server, "log.reopened", NODE_DEADLINE_MS));
    cr_expect(process_end(server, false));
    cr_expect(process_free(server));
}
