#include "tests/integration/network/network.h"

#include "tests/support/c/mixed.h"
#include "tests/support/c/node.h"

#include <fcntl.h>
#include <sched.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

enum { COMMAND_BYTES = 1024, CLIENTS_MAX = 64, CLIENT_PORT = 4222 };

static struct {
    int hub_fd;
    int fds[NETWORK_PLACES_MAX]; /* the places' namespaces */
    struct node *nodes[NETWORK_PLACES_MAX];
    size_t count;
    natsConnection *clients[CLIENTS_MAX];
    size_t client_count;
} network;

static void enter_namespace(int fd)
{
    cr_assert_eq(setns(fd, CLONE_NEWNET), 0);
}

void network_enter(size_t at)
{
    cr_assert_lt(at, network.count);
    enter_namespace(network.fds[at]);
}

void network_enter_hub(void)
{
    enter_namespace(network.hub_fd);
}

/* Runs a shell command in the current namespace. */
__attribute__((format(printf, 1, 2))) static void run_command(const char *format, ...)
{
    char line[COMMAND_BYTES];
    va_list args;

    va_start(args, format);
    vsnprintf(line, sizeof line, format, args);
    va_end(args);
    int status = system(line);
    cr_assert(status != -1 && WIFEXITED(status) && WEXITSTATUS(status) == 0, "%s", line);
}

/* Creates a new namespace, enters it and returns it. */
static int enter_new_namespace(void)
{
    cr_assert_eq(unshare(CLONE_NEWNET), 0);
    int fd = open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
    cr_assert_geq(fd, 0);
    run_command("ip link set lo up");
    return fd;
}

static void add_place(size_t at)
{
    network.fds[at] = enter_new_namespace();
    network.count = at + 1;
    network_enter_hub();
    run_command("ip link add line%zu type veth peer name line netns /proc/%d/fd/%d", at,
                (int)getpid(), network.fds[at]);
    run_command("ip link set line%zu master hub && ip link set line%zu up", at, at);
    network_enter(at);
    run_command("ip addr add 10.99.0.%zu/24 dev line && ip link set line up", at + 1);
    run_command("nft 'add table inet cut;"
                "add chain inet cut in { type filter hook input priority 0; };"
                "add chain inet cut out { type filter hook output priority 0; }'");
}

void network_new(size_t places)
{
    cr_assert_leq(places, NETWORK_PLACES_MAX);
    network.hub_fd = enter_new_namespace();
    run_command(
        "ip link add hub type bridge && ip addr add 10.99.0.%d/24 dev hub && ip link set hub up",
        NETWORK_HUB);
    for (size_t at = 0; at < places; at++)
        add_place(at);
}

void network_start(size_t at, const char *seed)
{
    char config[COMMAND_BYTES], routes[128] = "";

    if (seed != NULL)
        snprintf(routes, sizeof routes, "\"nats-route://%s\"", seed);
    snprintf(config, sizeof config,
             "server_name: n%zu\n"
             "cluster { name: test, listen: \"10.99.0.%zu:%d\", routes: [ %s ] }\n",
             at, at + 1, NETWORK_ROUTE_PORT, routes);
    network_start_with(at, config);
}

void network_start_with(size_t at, const char *config)
{
    network_enter(at);
    network.nodes[at] = node_start_with(&(struct node_options){
        .config = config, .port = CLIENT_PORT, .route_port = NETWORK_ROUTE_PORT});
}

void network_readdress(size_t at, const char *ip)
{
    network_enter(at);
    run_command("ip addr flush dev line");
    if (ip != NULL)
        run_command("ip addr add %s/24 dev line", ip);
}

natsConnection *network_client(size_t at)
{
    natsOptions *options;
    natsConnection *nc;

    cr_assert_lt(network.client_count, CLIENTS_MAX);
    network_enter(at);
    OK(natsOptions_Create(&options));
    OK(natsOptions_SetURL(options, NETWORK_URL));
    OK(natsOptions_SetAllowReconnect(options, false));
    OK(natsConnection_Connect(&nc, options));
    natsOptions_Destroy(options);
    network.clients[network.client_count++] = nc;
    return nc;
}

void network_filter(size_t at, const char *rule)
{
    const char *blank = strchr(rule, ' ');
    bool is_in = strncmp(rule, "in ", 3) == 0;

    cr_assert_not_null(blank);
    network_enter(at);
    run_command("nft 'add rule inet cut %s %s != lo %s'", is_in ? "in" : "out",
                is_in ? "iifname" : "oifname", blank);
}

void network_heal(size_t at)
{
    network_enter(at);
    run_command("nft 'flush table inet cut'");
}

uint64_t network_dropped(size_t at)
{
    char line[COMMAND_BYTES];
    uint64_t sum = 0;

    network_enter(at);
    FILE *rules = popen("nft list table inet cut", "re");
    cr_assert_not_null(rules);
    while (fgets(line, sizeof line, rules) != NULL) {
        const char *counter = strstr(line, "counter packets ");
        if (counter != NULL)
            sum += strtoull(counter + strlen("counter packets "), NULL, 10);
    }
    cr_assert_eq(pclose(rules), 0);
    return sum;
}

int network_logged(size_t at, const char *event)
{
    return node_log_count(network.nodes[at], event);
}

void network_end(void)
{
    while (network.client_count > 0)
        mixed_disconnect(network.clients[--network.client_count]);
    for (size_t at = 0; at < network.count; at++) {
        struct node *node = network.nodes[at];
        network.nodes[at] = NULL;
        if (node != NULL)
            cr_assert(node_stop(node));
    }
}

void network_fini(void)
{
    for (size_t at = 0; at < network.count; at++) {
        if (network.nodes[at] != NULL)
            node_abandon(network.nodes[at]);
    }
    nats_Close();
}
