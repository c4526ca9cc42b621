#include "tests/support/c/node.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { PATH_BYTES = 512, ARGS_MAX = 32, START_TRIES = 5, POLL_INTERVAL_MS = 2 };

struct node {
    struct process *process;
    char url[64];
    char port_text[16];
    bool has_config;
    uint16_t port;
    uint16_t route_port; /* or 0 */
};

const char *node_program_path(void)
{
    const char *path = getenv("NATTER_NODE");

    return path != NULL && path[0] != '\0' ? path : NATTER_NODE_DEFAULT;
}

bool node_is_reference_program(const char *path)
{
    const char *slash = strrchr(path, '/');
    const char *name = slash == NULL ? path : slash + 1;

    return strncmp(name, "nats-server", strlen("nats-server")) == 0;
}

bool node_is_reference(void)
{
    return node_is_reference_program(node_program_path());
}

bool node_has_steady_memory(void)
{
#ifdef NATTER_SANITIZED
    return false;
#else
    const char *sanitized = getenv("NATTER_SANITIZED");

    return !node_is_reference() && (sanitized == NULL || strcmp(sanitized, "1") != 0);
#endif
}

uint16_t node_port(const struct node *node)
{
    return node->port;
}

pid_t node_pid(const struct node *node)
{
    return process_pid(node->process);
}

const char *node_url(const struct node *node)
{
    return node->url;
}

const char *node_file(struct node *node, const char *name)
{
    return process_file(node->process, name);
}

uint16_t node_hold_port(int *holder)
{
    return process_hold_port(holder);
}

uint16_t node_free_port(void)
{
    return process_free_port();
}

bool node_stops_listening(const struct node *node)
{
    int64_t end = now_ms() + NODE_DEADLINE_MS;

    for (; process_listens(node->process, node->port); sleep_ms(POLL_INTERVAL_MS)) {
        if (now_ms() > end)
            return false;
    }
    return true;
}

/* --- starting --- */

/* Appends the space-separated <words> to <argv>. They point into <copy>. */
static size_t add_words(const char *words, char *copy, size_t size, const char *argv[],
                        size_t count)
{
    snprintf(copy, size, "%s", words == NULL ? "" : words);
    for (char *at = copy; count < ARGS_MAX - 1;) {
        at += strspn(at, " ");
        if (*at == '\0')
            break;
        argv[count++] = at;
        at += strcspn(at, " ");
        if (*at != '\0')
            *at++ = '\0';
    }
    return count;
}

static void start_process(struct node *node)
{
    const char *path = process_program(node->process);
    char words[1024], config[PATH_BYTES], pid_file[PATH_BYTES];
    const char *shards = getenv("NATTER_SHARDS");
    const char *args[ARGS_MAX] = {"-a", "127.0.0.1", "-p", node->port_text, "-P", pid_file};
    size_t count = 6;

    snprintf(config, sizeof config, "%s", node_file(node, "node.conf"));
    snprintf(pid_file, sizeof pid_file, "%s", node_file(node, "node.pid"));
    if (node->has_config) {
        args[count++] = "-c";
        args[count++] = config;
    }
    if (shards != NULL && shards[0] != '\0' && !node_is_reference_program(path)) {
        args[count++] = "--shards";
        args[count++] = shards;
    }
    if (strcmp(path, node_program_path()) == 0)
        count = add_words(getenv("NATTER_NODE_ARGS"), words, sizeof words, args, count);
    args[count] = NULL;
    process_start(node->process, args);
}

static void set_port(struct node *node, uint16_t port)
{
    node->port = port;
    snprintf(node->port_text, sizeof node->port_text, "%u", (unsigned)port);
    snprintf(node->url, sizeof node->url, "nats://127.0.0.1:%s", node->port_text);
}

/* On <port>; 0: any free port. */
static void start_or_give_up(struct node *node, uint16_t port)
{
    for (int i = 0; i < START_TRIES; i++) {
        set_port(node, port != 0 ? port : node_free_port());
        start_process(node);
        uint16_t ports[] = {node->port, node->route_port};
        if (process_comes_up(node->process, ports, node->route_port == 0 ? 1 : 2))
            return;
        if (!process_has_ended(node->process)) /* retrying would not help */
            break;
    }
    process_give_up(node->process);
}

struct node *node_start_with(const struct node_options *options)
{
    struct node *node = calloc(1, sizeof *node);

    if (node == NULL)
        abort();
    node->process =
        process_new("node", options->program != NULL ? options->program : node_program_path());
    node->route_port = options->route_port;
    if (options->config != NULL)
        node_configure(node, options->config);
    start_or_give_up(node, options->port);
    return node;
}

struct node *node_start(const char *config)
{
    return node_start_with(&(struct node_options){.config = config});
}

void node_start_again(struct node *node, const struct node_options *options)
{
    if (options->config != NULL)
        node_configure(node, options->config);
    if (options->route_port != 0)
        node->route_port = options->route_port;
    start_or_give_up(node, options->port != 0 ? options->port : node->port);
}

void node_configure(struct node *node, const char *config)
{
    process_write(node->process, "node.conf", config);
    node->has_config = true;
}

/* --- signals, waiting, log --- */

void node_signal(struct node *node, int signal)
{
    process_signal(node->process, signal);
}

int node_wait(struct node *node, int deadline_ms)
{
    return process_wait(node->process, deadline_ms);
}

bool node_kill(struct node *node)
{
    return process_kill(node->process);
}

bool node_logs(struct node *node, const char *wanted)
{
    return process_logs(node->process, wanted, NODE_DEADLINE_MS);
}

int node_log_count(struct node *node, const char *text)
{
    return process_log_count(node->process, text);
}

int node_await_log_count(struct node *node, const char *text, int count)
{
    int64_t end = now_ms() + NODE_DEADLINE_MS;

    while (node_log_count(node, text) < count && now_ms() < end)
        sleep_ms(POLL_INTERVAL_MS);
    return node_log_count(node, text);
}

void node_print_log(struct node *node)
{
    process_print_log(node->process);
}

int64_t node_resident_kib(const struct node *node)
{
    return process_resident_kib(node->process);
}

int64_t node_anonymous_kib(const struct node *node)
{
    return process_anonymous_kib(node->process);
}

int64_t node_peak_kib(const struct node *node)
{
    return process_peak_kib(node->process);
}

int node_open_files(const struct node *node)
{
    return process_open_files(node->process);
}

/* nats-server before 2.14 exits with 1 after SIGTERM. */
bool node_end(struct node *node)
{
    return process_end(node->process, node_is_reference_program(process_program(node->process)));
}

bool node_stop(struct node *node)
{
    bool good = node_end(node);

    good = process_free(node->process) && good;
    free(node);
    return good;
}

void node_abandon(struct node *node)
{
    process_abandon(node->process);
    free(node);
}

void node_run(const char *const args[], struct node_run *run)
{
    run->status = process_run(node_program_path(), args, run->output, sizeof run->output);
}
