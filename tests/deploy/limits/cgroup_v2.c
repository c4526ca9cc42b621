/* cgroup_v2: nodes in real control groups of version 2, which also charge the buffers of sockets.
 *
 *     cgroup_v2 [CASE]        the exit status is 1 if a case fails
 *
 * It needs a machine to itself: see in-vm. This process stays in the root group, so a node pays only for its own end of
 * each connection. */
#include "tests/support/c/node.h"
#include "tests/support/c/wire.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

constexpr int64_t MIB = 1 << 20;
constexpr int64_t CONTAINER_BYTES = 128 * MIB;
constexpr int PAYLOAD_BYTES = 100'000;
constexpr int PEERS = 30;
constexpr char CONNECT[] = "CONNECT {\"verbose\":false}\r\n";

static char group[128];
static struct node *node;
static struct wire peers[PEERS];
static char message[PAYLOAD_BYTES + 64];
static size_t message_len;

static FILE *open_group_file(const char *dir, const char *name, const char *mode)
{
    char path[256];
    FILE *file;

    snprintf(path, sizeof path, "%s/%s", dir, name);
    file = fopen(path, mode);
    if (file == nullptr) {
        perror(path);
        exit(EXIT_FAILURE);
    }
    return file;
}

static void write_number(const char *dir, const char *name, int64_t number)
{
    FILE *file = open_group_file(dir, name, "w");

    fprintf(file, "%lld", (long long)number);
    fclose(file);
}

/* Returns the number after <key> in a file of the node's group. */
static int64_t read_key(const char *name, const char *key)
{
    FILE *file = open_group_file(group, name, "r");
    char line[128];
    int64_t number = -1;

    while (number < 0 && fgets(line, sizeof line, file) != nullptr) {
        if (strncmp(line, key, strlen(key)) == 0)
            number = strtoll(line + strlen(key), nullptr, 10);
    }
    fclose(file);
    return number;
}

static void enter(const char *dir)
{
    write_number(dir, "cgroup.procs", getpid());
}

static void start(const char *limit_file, int64_t bytes, const char *config)
{
    write_number(group, limit_file, bytes);
    enter(group);
    node = node_start(config);
    enter("/sys/fs/cgroup");
}

static void make_message(const char *operation)
{
    message_len =
        (size_t)snprintf(message, 64, "%s %d\r\n", operation, PAYLOAD_BYTES) + PAYLOAD_BYTES + 2;
    memcpy(message + message_len - 2, "\r\n", sizeof "\r\n");
}

static bool pings(struct wire *wire)
{
    wire_send_text(wire, "PING\r\n");
    return wire_await(wire, "PONG\r\n");
}

static bool has_few_socket_buffers(void)
{
    int64_t bytes = read_key("memory.stat", "sock ");

    printf("    sockets hold %lld MiB\n", (long long)(bytes / MIB));
    return bytes < CONTAINER_BYTES / 4;
}

static bool max_memory_leaves_send_buffers_limited(void)
{
    struct wire publisher;
    bool is_ok = true;

    start("memory.max", CONTAINER_BYTES, "max_memory: 96mb, write_deadline: \"10m\"");
    for (int i = 0; i < PEERS; i++) {
        is_ok = is_ok && wire_join(&peers[i], node_port(node), CONNECT);
        wire_send_text(&peers[i], "SUB feed 1\r\n");
        is_ok = is_ok && pings(&peers[i]);
    }
    is_ok = is_ok && wire_join(&publisher, node_port(node), CONNECT);
    make_message("PUB feed");
    for (int i = 0; is_ok && i < 60; i++) {
        wire_send(&publisher, message, message_len);
        is_ok = pings(&publisher);
    }
    return is_ok && has_few_socket_buffers() && node_log_count(node, "memory.closed") == 0;
}

/* Each peer first sends fast, so that the kernel would enlarge its receive buffer. Then the node stops reading. */
static bool limits_unread_input(void)
{
    struct pollfd polled[PEERS];

    for (int i = 0; i < PEERS; i++) {
        for (int sent = 0; sent < 80; sent++)
            wire_send(&peers[i], message, message_len);
        if (!pings(&peers[i]))
            return false;
        polled[i] = (struct pollfd){.fd = peers[i].fd, .events = POLLOUT};
    }
    node_signal(node, SIGSTOP);
    do {
        for (int i = 0; i < PEERS; i++) {
            while (send(peers[i].fd, message, message_len, MSG_DONTWAIT | MSG_NOSIGNAL) > 0)
                continue;
        }
    } while (poll(polled, PEERS, 1000) > 0);
    return has_few_socket_buffers();
}

static bool receive_buffers_of_clients_are_limited(void)
{
    start("memory.max", CONTAINER_BYTES, nullptr);
    for (int i = 0; i < PEERS; i++) {
        if (!wire_join(&peers[i], node_port(node), CONNECT))
            return false;
    }
    make_message("PUB feed");
    return limits_unread_input();
}

static bool receive_buffers_of_routes_are_limited(void)
{
    char text[256];

    start("memory.max", CONTAINER_BYTES,
          "ping_interval: \"10m\", cluster { name: east, listen: \"127.0.0.1:6222\", "
          "ping_interval: \"10m\" }");
    if (!node_logs(node, "node.ready"))
        return false;
    for (int i = 0; i < PEERS; i++) {
        snprintf(text, sizeof text,
                 "CONNECT {\"name\":\"N%d\",\"cluster\":\"east\"}\r\nINFO "
                 "{\"server_id\":\"N%d\",\"cluster\":\"east\"}\r\n",
                 i, i);
        if (!wire_open(&peers[i], 6222, 0))
            return false;
        wire_send_text(&peers[i], text);
    }
    make_message("RMSG $G feed");
    return limits_unread_input();
}

/* The kernel remembers each name that it did not find, until it needs the memory. */
static bool caches_of_the_kernel_refuse_no_client(void)
{
    char path[64];

    enter(group);
    for (int i = 0; i % 1000 != 0 || read_key("memory.stat", "slab_reclaimable ") < 20 * MIB; i++) {
        snprintf(path, sizeof path, "/sys/kernel/%d", i);
        if (access(path, F_OK) == 0 || i == 1'000'000)
            return false;
    }
    start("memory.max", 32 * MIB, nullptr);
    for (int i = 0; i < PEERS; i++) {
        if (!wire_join(&peers[i], node_port(node), CONNECT))
            return false;
    }
    return true;
}

static bool memory_high_sets_the_budget(void)
{
    start("memory.high", CONTAINER_BYTES, nullptr);
    return node_logs(node, "node.ready") &&
           node_log_count(node, "memory.limit cgroup=134217728 budget=100663296") == 1;
}

static bool machine_limits_a_larger_group(void)
{
    start("memory.max", 8192 * MIB, nullptr);
    return node_logs(node, "node.ready") && node_log_count(node, "memory.limit machine=") == 1;
}

int main(int argc, char **argv)
{
#define CASE(run)                                                                                  \
    {                                                                                              \
        #run, run                                                                                  \
    }
    static const struct {
        const char *name;
        bool (*run)(void);
    } cases[] = {CASE(max_memory_leaves_send_buffers_limited),
                 CASE(receive_buffers_of_clients_are_limited),
                 CASE(receive_buffers_of_routes_are_limited),
                 CASE(caches_of_the_kernel_refuse_no_client),
                 CASE(memory_high_sets_the_budget),
                 CASE(machine_limits_a_larger_group)};
    int status = EXIT_SUCCESS;

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        bool is_ok;

        if (argc > 1 && strcmp(argv[1], cases[i].name) != 0)
            continue;
        snprintf(group, sizeof group, "/sys/fs/cgroup/%s", cases[i].name);
        mkdir(group, 0755);
        node = nullptr;
        for (int k = 0; k < PEERS; k++)
            peers[k] = (struct wire){.fd = -1};
        is_ok = cases[i].run() && read_key("memory.events", "oom_kill ") == 0;
        printf("%s: %s\n", is_ok ? "ok" : "FAILED", cases[i].name);
        if (!is_ok)
            status = EXIT_FAILURE;
        if (node != nullptr && is_ok)
            node_kill(node);
        else if (node != nullptr)
            node_abandon(node);
        for (int k = 0; k < PEERS; k++)
            wire_close(&peers[k]);
    }
    return status;
}
