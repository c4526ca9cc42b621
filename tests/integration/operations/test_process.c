/* Operating a node: flags, configuration files and their errors, signals, reload, pid and log files. */
#include "tests/support/c/node.h"
#include "tests/support/c/wire.h"

#include <criterion/criterion.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum { RUN_TEXT = 512, OWN_PATH = 128 };

static const char quiet[] = "CONNECT {\"verbose\":false,\"protocol\":1}\r\n";

TestSuite(operation, .timeout = 300);

/* The path of a file of this test process. Valid until the next call. */
static const char *own_file(const char *name)
{
    static char path[OWN_PATH];

    snprintf(path, sizeof path, "/tmp/natter-operation-%d-%s", (int)getpid(), name);
    return path;
}

static void write_file(const char *path, const char *text)
{
    FILE *file = fopen(path, "we");

    cr_assert_not_null(file);
    fputs(text, file);
    fclose(file);
}

static bool file_has(const char *path, const char *wanted)
{
    char text[RUN_TEXT * 8] = "";
    FILE *file = fopen(path, "re");

    if (file == NULL)
        return false;
    size_t len = fread(text, 1, sizeof text - 1, file);
    fclose(file);
    text[len] = '\0';
    return strstr(text, wanted) != NULL;
}

static bool wait_for_file(const char *path, const char *wanted)
{
    for (int64_t end = now_ms() + NODE_DEADLINE_MS; now_ms() < end; sleep_ms(2)) {
        if (file_has(path, wanted))
            return true;
    }
    return false;
}

static void run_program(struct node_run *result, const char *first, const char *second,
                        const char *third)
{
    const char *const args[] = {first, second, third, NULL};

    node_run(args, result);
}

static bool is_serving(struct node *node)
{
    struct wire wire;
    bool good = wire_join(&wire, node_port(node), quiet);

    wire_close(&wire);
    return good;
}

Test(operation, version_and_help_exit_with_zero)
{
    static const char *const versions[] = {"--version", "-v", "version"};
    static const char *const helps[] = {"--help", "-h", "help"};
    struct node_run result;

    for (size_t i = 0; i < 3; i++) {
        int major, minor, patch;
        run_program(&result, versions[i], NULL, NULL);
        cr_expect_eq(result.status, 0, "%s: %d", versions[i], result.status);
        const char *number = strstr(result.output, ": v");
        cr_assert_not_null(number, "%s prints %s", versions[i], result.output);
        cr_expect_eq(sscanf(number, ": v%d.%d.%d", &major, &minor, &patch), 3);
    }
    for (size_t i = 0; i < 3; i++) {
        static const char *const flags[] = {"--addr",  "--port",   "--config",
                                            "--pid",   "--signal", "--debug",
                                            "--trace", "--help",   "--version"};
        run_program(&result, helps[i], NULL, NULL);
        cr_expect_eq(result.status, 0, "%s: %d", helps[i], result.status);
        for (size_t j = 0; j < sizeof flags / sizeof flags[0]; j++)
            cr_expect_not_null(strstr(result.output, flags[j]), "%s does not list %s", helps[i],
                               flags[j]);
    }
}

Test(operation, unknown_arguments_are_rejected)
{
    struct node_run result;

    run_program(&result, "dance", NULL, NULL);
    cr_expect_eq(result.status, 1);
    cr_expect_not_null(strstr(result.output, "unrecognized command: \"dance\""), "%s",
                       result.output);
    run_program(&result, "--no-such-flag", NULL, NULL);
    cr_expect_not_null(strstr(result.output, "no-such-flag"), "%s", result.output);
    if (!node_is_reference()) /* it exits with 0 */
        cr_expect_eq(result.status, 1);
    if (!node_is_reference()) { /* it prints its usage and exits with 0 or 2 */
        run_program(&result, "--port", "many", NULL);
        cr_expect_eq(result.status, 1);
    }
    run_program(&result, "-c", "/no/such/file.conf", NULL);
    cr_expect_eq(result.status, 1);
    cr_expect_not_null(strstr(result.output, "/no/such/file.conf"), "%s", result.output);
}

Test(operation, valid_configuration_passes_the_check)
{
    struct node_run result;
    const char *path = own_file("good.conf");

    write_file(path, "# all of it right\n"
                     "port: 4333\n"
                     "max_payload: 64kb\n"
                     "ping_interval: \"30s\"\n"
                     "debug: false\n"
                     "lame_duck_duration = \"1m\"; lame_duck_grace_period = \"5s\"\n");
    run_program(&result, "-t", "-c", path);
    cr_expect_eq(result.status, 0, "%s", result.output);
    cr_expect_not_null(strstr(result.output, "is valid"), "%s", result.output);
    run_program(&result, "-c", path, "-t");
    cr_expect_eq(result.status, 0, "%s", result.output);
    unlink(path);
}

Test(operation, invalid_configuration_is_rejected_with_its_place)
{
    static const struct {
        const char *text;
        const char *place; /* line and column */
        const char *word;  /* must be in the message */
    } bad[] = {
        {"debug: false\nbogus: 1\n", ":2:", "bogus"},
        {"max_payload: \"1mb\"\n", ":1:", "max_payload"},
        {"\n\n  debug: 1\n", ":3:", "debug"},
        {"max_connections: many\n", ":1:", "max_connections"},
        {"port: yes\n", ":1:", "port"},
        {"ping_interval: \"often\"\n", ":1:", "ping_interval"},
        {"server_name: \"a\n", ":1:", ""},
        {"server_tags: [a, b\n", ":", ""},
        {"max_payload: $NO_SUCH_VARIABLE\n", ":1:", "variable"},
        {"include 'no_such_file.conf'\n", ":1:", "no_such_file.conf"},
        {"lame_duck_duration: \"5s\"\n", ":1:", "lame_duck_duration"},
    };
    const char *path = own_file("bad.conf");

    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        struct node_run result;
        char place[RUN_TEXT];
        write_file(path, bad[i].text);
        snprintf(place, sizeof place, "%s%s", path, bad[i].place);
        run_program(&result, "-t", "-c", path);
        cr_expect_eq(result.status, 1, "-t passes: %s: %s", bad[i].text, result.output);
        run_program(&result, "-c", path, "--port=-1");
        cr_expect_eq(result.status, 1, "starts with: %s: %s", bad[i].text, result.output);
        if (node_is_reference()) /* it reports places in several formats */
            continue;
        cr_expect_not_null(strstr(result.output, place), "no %s in: %s", place, result.output);
        cr_expect_not_null(strstr(result.output, bad[i].word), "no %s in: %s", bad[i].word,
                           result.output);
    }
    unlink(path);
}

Test(operation, all_errors_of_a_file_are_reported)
{
    const char *path = own_file("many.conf");
    struct node_run result;

    write_file(path, "bogus: 1\nport: 4222\nhokum: 2\ndebug: 3\n");
    run_program(&result, "-t", "-c", path);
    cr_expect_eq(result.status, 1);
    cr_expect_not_null(strstr(result.output, "many.conf:1:"), "%s", result.output);
    cr_expect_not_null(strstr(result.output, "many.conf:3:"), "%s", result.output);
    cr_expect_not_null(strstr(result.output, "many.conf:4:"), "%s", result.output);
    unlink(path);
}

Test(operation, flags_override_the_file)
{
    struct node *node = node_start("port: 1\nhost: \"192.0.2.1\"\n");

    cr_expect(is_serving(node));
    cr_expect(node_stop(node));
}

/* The node keeps dialling, but reports each route once. */
Test(operation, unreachable_routes_are_reported_once)
{
    char label[65] = "", config[RUN_TEXT], again[RUN_TEXT];
    uint16_t http_port = node_free_port();
    struct node *other, *node;

    if (node_is_reference())
        cr_skip("its log has other words");
    snprintf(config, sizeof config, "http: \"127.0.0.1:%u\"\n", http_port);
    other = node_start(config);
    memset(label, 'x', sizeof label - 1); /* too long for DNS: the lookup fails at once */
    snprintf(config, sizeof config,
             "debug: true\ncluster { name: c, routes: [\"nats-route://127.0.0.1:%u\", "
             "\"nats-route://%s.test:6222\"] }\nlookupd: [\"127.0.0.1:%u\"]\n",
             node_port(other), label, http_port);
    node = node_start(config);
    cr_expect(node_logs(node, "[DBG] seed.unknown"));
    for (int i = 0; i < 2; i++) {
        snprintf(again, sizeof again, "port=%u failures=3", i == 0 ? node_port(other) : http_port);
        cr_expect(node_logs(node, again));
    }
    cr_expect_eq(node_log_count(node, "[WRN] seed.unknown"), 1);
    cr_expect_eq(node_log_count(node, "[INF] route.unreachable"), 2);
    cr_expect_gt(node_log_count(node, "reason=\"this is a port for clients"), 2);
    cr_expect_gt(node_log_count(node, "reason=\"this is an HTTP port"), 2);
    cr_expect_eq(node_log_count(node, "joined"), 0);
    cr_expect(node_stop(node));
    cr_expect(node_stop(other));
}

Test(operation, port_in_use_is_reported)
{
    struct node *node = node_start(NULL);
    struct node_run result;
    char port[16];

    snprintf(port, sizeof port, "--port=%u", node_port(node));
    run_program(&result, "-a", "127.0.0.1", port);
    cr_expect_eq(result.status, 1, "%d: %s", result.status, result.output);
    cr_expect_not_null(strstr(result.output, "in use"), "%s", result.output);
    cr_expect(is_serving(node));
    cr_expect(node_stop(node));
}

Test(operation, pid_file_contains_the_pid)
{
    struct node *node = node_start(NULL);
    char pid[16];

    snprintf(pid, sizeof pid, "%d", (int)node_pid(node));
    cr_expect(wait_for_file(node_file(node, "node.pid"), pid));
    cr_expect(node_stop(node));
}

Test(operation, unwritable_pid_file_prevents_the_start)
{
    struct node_run result;

    run_program(&result, "--port=-1", "--pid", "/nowhere/node.pid");
    if (node_is_reference()) /* it goes on without the file */
        return;
    cr_expect_eq(result.status, 1, "%s", result.output);
    cr_expect_not_null(strstr(result.output, "cannot write /nowhere/node.pid: No such file"), "%s",
                       result.output);
    cr_expect_null(strstr(result.output, "listener.open"), "%s", result.output);
}

Test(operation, unwritable_ports_file_is_logged)
{
    struct node *node = node_start("ports_file_dir: \"/nowhere\"\n");

    cr_expect(node_is_reference() || node_logs(node, "cannot write /nowhere/"));
    cr_expect(is_serving(node));
    cr_expect(node_stop(node));
}

Test(operation, ports_file_lists_all_ports)
{
    char config[RUN_TEXT], path[RUN_TEXT], dir[OWN_PATH];
    struct stat info;

    snprintf(dir, sizeof dir, "%s", own_file("ports"));
    cr_assert_eq(mkdir(dir, 0700), 0);
    snprintf(config, sizeof config, "ports_file_dir: \"%s\"\n", dir);
    struct node *node = node_start(config);
    snprintf(path, sizeof path, "%s/%s_%d.ports", dir,
             node_is_reference() ? "nats-server" : "natter-node", (int)node_pid(node));
    cr_expect(wait_for_file(path, node_url(node)), "%s", path);
    cr_expect(node_stop(node));
    cr_expect_neq(stat(path, &info), 0, "the ports file is still there");
    rmdir(dir);
}

/* Launchers of nats-server wait for a file with this name. */
Test(operation, ports_file_has_the_name_of_the_started_program)
{
    char config[RUN_TEXT], path[RUN_TEXT], dir[OWN_PATH], link[RUN_TEXT], exe[OWN_PATH];
    char program[RUN_TEXT] = "";
    struct node *node = node_start(NULL);

    snprintf(exe, sizeof exe, "/proc/%d/exe", (int)node_pid(node));
    cr_assert_gt(readlink(exe, program, sizeof program - 1), 0);
    cr_expect(node_stop(node));
    snprintf(dir, sizeof dir, "%s", own_file("renamed"));
    cr_assert_eq(mkdir(dir, 0700), 0);
    snprintf(link, sizeof link, "%s/nats-server", dir);
    cr_assert_eq(symlink(program, link), 0);
    snprintf(config, sizeof config, "ports_file_dir: \"%s\"\n", dir);
    node = node_start_with(&(struct node_options){.program = link, .config = config});
    snprintf(path, sizeof path, "%s/nats-server_%d.ports", dir, (int)node_pid(node));
    cr_expect(wait_for_file(path, node_url(node)), "%s", path);
    cr_expect(node_stop(node));
    unlink(link);
    rmdir(dir);
}

/* Requests <path>. The response must begin with <status> and contain <wanted>. */
static void expect_page(uint16_t port, const char *path, const char *status, const char *wanted)
{
    char *answer = wire_request_page(port, path);

    cr_expect_eq(strncmp(answer, status, strlen(status)), 0, "%s: %s", path, answer);
    cr_expect_not_null(strstr(answer, wanted), "%s has no %s: %s", path, wanted, answer);
    free(answer);
}

Test(operation, monitoring_answers_in_lame_duck_mode)
{
    uint16_t port = node_free_port();
    char config[RUN_TEXT];
    struct node *node;
    struct wire client;

    snprintf(config, sizeof config, "http: \"127.0.0.1:%u\"\nlame_duck_duration: \"30s\"\n", port);
    node = node_start(config);
    cr_assert(wire_join(&client, node_port(node), quiet));
    expect_page(port, "/healthz", "HTTP/1.1 200 OK", "{\"status\":\"ok\"}");
    expect_page(port, "/nowhere", "HTTP/1.1 404 Not Found", "404 page not found");
    if (!node_is_reference())
        expect_page(port, "/metrics", "HTTP/1.1 200 OK", "\nnatter_connections 1\n");
    node_signal(node, SIGUSR2);
    cr_assert(node_stops_listening(node));
    expect_page(port, "/healthz", "HTTP/1.1 503", "{\"status\":\"error\"");
    wire_close(&client);
    node_signal(node, SIGINT); /* otherwise it would wait ten seconds for its clients */
    cr_expect_neq(node_wait(node, NODE_DEADLINE_MS), NODE_STILL_RUNNING);
    cr_expect(node_stop(node));
}

Test(operation, log_and_monitoring_show_no_password)
{
    static const char *const pages[] = {"/varz", "/connz?auth=1&state=all", "/routez", "/accountz"};
    const char *config = "http: \"127.0.0.1:%u\"\ndebug: true\ntrace: true\n"
                         "authorization { user: a, password: \"%s\" }\n"
                         "cluster { name: c, listen: \"127.0.0.1:-1\"\n"
                         " authorization { user: u, password: \"%s\" }\n"
                         " routes: [ \"nats://u:%s@127.0.0.1:1\" ] }\n";
    uint16_t port = node_free_port();
    char text[RUN_TEXT];
    struct node *node;
    struct wire client;

    snprintf(text, sizeof text, config, port, "xyzzyq1", "xyzzyq2", "xyzzyq3");
    node = node_start(text);
    cr_assert(wire_join(&client, node_port(node),
                        "CONNECT {\"verbose\":false,\"user\":\"a\",\"pass\":\"xyzzyq1\"}\r\n"));
    for (size_t i = 0; i < sizeof pages / sizeof pages[0]; i++) {
        char *answer = wire_request_page(port, pages[i]);

        cr_expect_eq(strncmp(answer, "HTTP/1.1 200", 12), 0, "%s: %s", pages[i], answer);
        cr_expect_null(strstr(answer, "xyzzyq"), "%s: %s", pages[i], answer);
        free(answer);
    }
    snprintf(text, sizeof text, config, port, "xyzzyq4", "xyzzyq5", "xyzzyq6");
    node_configure(node, text);
    node_signal(node, SIGHUP);
    cr_expect(wire_expect(&client, "-ERR 'Authorization Violation'\r\n"));
    wire_close(&client);
    cr_expect(node_end(node)); /* the log is complete */
    cr_expect_eq(node_log_count(node, "xyzzyq"), 0);
    cr_expect(node_stop(node));
}

Test(operation, reload_applies_and_logs_changed_options)
{
    struct node *node = node_start("max_payload: 1000\nping_interval: \"1m\"\n");
    struct wire before, after;

    cr_assert(wire_join(&before, node_port(node), quiet));
    node_configure(node, "max_payload: 100\nping_interval: \"2m\"\ndebug: true\n");
    node_signal(node, SIGHUP);
    cr_expect(node_logs(node, "max_payload"));
    cr_expect(node_logs(node, "ping_interval"));
    cr_expect(node_logs(node, "debug"));
    if (!node_is_reference()) /* nats-server 2.9 does not send INFO after a reload */
        cr_expect(wire_expect_info(&before));
    wire_send_text(&before, "PUB foo 101\r\n");
    cr_expect(wire_expect(&before, "-ERR 'Maximum Payload Violation'\r\n"));
    cr_expect(wire_expect_closed(&before));
    cr_assert(wire_join(&after, node_port(node), quiet));
    wire_close(&before);
    wire_close(&after);
    node_signal(node, SIGHUP);
    cr_expect(node_is_reference() || node_logs(node, "changed=no"));
    cr_expect(node_stop(node));
}

Test(operation, reload_reports_options_that_need_a_restart)
{
    struct node *node = node_start("max_pending: 2mb\nmax_subscriptions: 1\n");
    struct wire wire;

    cr_assert(wire_join(&wire, node_port(node), quiet));
    node_configure(node, "max_pending: 3mb\nmax_subscriptions: 2\n");
    node_signal(node, SIGHUP);
    if (node_is_reference()) {
        cr_expect(node_logs(node, "config reload not supported"));
    } else {
        cr_expect(node_logs(node, "max_pending"));
        cr_expect(node_logs(node, "max_subscriptions"));
    }
    wire_send_text(&wire, "SUB a 1\r\nSUB b 2\r\nPING\r\n");
    cr_expect(wire_expect(&wire, "-ERR 'maximum subscriptions exceeded'\r\nPONG\r\n"));
    wire_close(&wire);
    cr_expect(node_stop(node));
}

Test(operation, reload_of_invalid_file_changes_nothing)
{
    struct node *node = node_start("max_payload: 1000\n");
    struct wire wire;

    cr_assert(wire_join(&wire, node_port(node), quiet));
    node_configure(node, "max_payload: 100\nbogus: 1\n");
    node_signal(node, SIGHUP);
    cr_expect(node_logs(node, "bogus"));
    cr_expect(node_logs(node, "node.conf:2:"));
    wire_send_text(&wire, "SUB foo 1\r\nPUB foo 101\r\n");
    for (int i = 0; i < 101; i++)
        wire_send_text(&wire, "x");
    wire_send_text(&wire, "\r\n");
    cr_expect(wire_expect(&wire, "MSG foo 1 101\r\nxxx"));
    wire_close(&wire);
    cr_expect(node_stop(node));
}

Test(operation, reload_with_unwritable_log_file_changes_nothing)
{
    if (node_is_reference())
        return; /* it logs this differently */
    struct node *node = node_start("max_payload: 1000\n");

    node_configure(node, "max_payload: 2000\nlog_file: \"/nowhere/node.log\"\n");
    node_signal(node, SIGHUP);
    cr_expect(node_logs(node, "cannot open the log file /nowhere/node.log"));
    cr_expect(node_logs(node, "reload.failed"));
    cr_expect(is_serving(node));
    cr_expect(node_stop(node));
}

Test(operation, reload_without_a_file_keeps_clients)
{
    struct node *node = node_start(NULL);
    struct wire wire;

    cr_assert(wire_join(&wire, node_port(node), quiet));
    node_signal(node, SIGHUP);
    cr_expect(node_logs(node, "reload"));
    wire_send_text(&wire, "PING\r\n");
    cr_expect(wire_expect(&wire, "PONG\r\n"));
    wire_close(&wire);
    cr_expect(node_stop(node));
}

Test(operation, reload_of_max_connections_closes_excess_clients)
{
    struct node *node = node_start("max_connections: 3\n");
    struct wire wires[3];
    int closed = 0;

    for (int i = 0; i < 3; i++)
        cr_assert(wire_join(&wires[i], node_port(node), quiet));
    node_configure(node, "max_connections: 1\n");
    node_signal(node, SIGHUP);
    cr_expect(node_logs(node, "max_connections"));
    for (int64_t end = now_ms() + NODE_DEADLINE_MS; closed < 2 && now_ms() < end;) {
        closed = 0;
        for (int i = 0; i < 3; i++) {
            wire_more(&wires[i], now_ms() + 5);
            closed +=
                memmem(wires[i].data, wires[i].len, "maximum connections exceeded", 28) != NULL;
        }
    }
    cr_expect_eq(closed, 2, "%d were closed", closed);
    for (int i = 0; i < 3; i++)
        wire_close(&wires[i]);
    cr_expect(node_stop(node));
}

Test(operation, reload_of_max_connections_closes_connections_without_a_login_first)
{
    struct node *node = node_start("max_connections: 3\n");
    struct wire silent, first, last;

    cr_assert(wire_open(&silent, node_port(node), 0));
    cr_assert(wire_join(&first, node_port(node), quiet));
    cr_assert(wire_join(&last, node_port(node), quiet));
    node_configure(node, "max_connections: 2\n");
    node_signal(node, SIGHUP);
    cr_expect(wire_await(&silent, "maximum connections exceeded"));
    wire_send_text(&first, "PING\r\n");
    cr_expect(wire_expect(&first, "PONG\r\n"));
    wire_send_text(&last, "PING\r\n");
    cr_expect(wire_expect(&last, "PONG\r\n"));
    wire_close(&silent);
    wire_close(&first);
    wire_close(&last);
    cr_expect(node_stop(node));
}

Test(operation, sigusr1_reopens_the_log)
{
    char config[RUN_TEXT], log[OWN_PATH], old[OWN_PATH + 8];
    struct stat info;

    snprintf(log, sizeof log, "%s", own_file("node.log"));
    snprintf(old, sizeof old, "%s.1", log);
    snprintf(config, sizeof config, "log_file: \"%s\"\n", log);
    struct node *node = node_start(config);
    cr_assert_eq(rename(log, old), 0);
    node_signal(node, SIGUSR1);
    for (int64_t end = now_ms() + NODE_DEADLINE_MS; stat(log, &info) != 0; sleep_ms(2))
        cr_assert_lt(now_ms(), end, "no new log file");
    cr_expect(is_serving(node));
    cr_expect(node_stop(node));
    cr_expect_eq(stat(log, &info), 0);
    cr_expect_gt(info.st_size, 0, "its end is not in the new file");
    unlink(log);
    unlink(old);
}

/* The test's time zone is five hours ahead of UTC. */
Test(operation, logtime_utc_logs_in_utc)
{
    char before[32], after[32];
    time_t now = time(NULL);
    struct node *node;

    if (node_is_reference())
        cr_skip("its log has a format of its own");
    strftime(before, sizeof before, "%Y/%m/%d %H:", gmtime(&now));
    setenv("TZ", "EAST-5", 1);
    node = node_start("logtime_utc: true\n");
    cr_expect(node_logs(node, "Server is ready"));
    now = time(NULL);
    strftime(after, sizeof after, "%Y/%m/%d %H:", gmtime(&now));
    cr_expect_gt(node_log_count(node, before) + node_log_count(node, after), 0);
    cr_expect(node_stop(node));
}

/* The bits of /proc/PID/coredump_filter: which memory a core file contains. */
static unsigned long core_filter(pid_t pid)
{
    char path[OWN_PATH], text[32] = "";
    FILE *file;

    snprintf(path, sizeof path, "/proc/%d/coredump_filter", (int)pid);
    file = fopen(path, "re");
    cr_assert_not_null(file);
    cr_assert_not_null(fgets(text, sizeof text, file));
    fclose(file);
    return strtoul(text, NULL, 16);
}

Test(operation, core_file_has_message_memory_only_with_core_memory)
{
    struct node *node;

    if (node_is_reference())
        cr_skip("it has no such option");
    node = node_start(NULL);
    cr_expect_neq(core_filter(node_pid(node)), core_filter(getpid()));
    cr_expect(node_stop(node));
    node = node_start("core_memory: true\n");
    cr_expect_eq(core_filter(node_pid(node)), core_filter(getpid()));
    cr_expect(node_stop(node));
}

Test(operation, signal_flag_sends_signals_by_name)
{
    struct node *node = node_start("max_payload: 1000\n");
    struct node_run result;
    char signal_text[RUN_TEXT];

    cr_expect(is_serving(node));
    node_configure(node, "max_payload: 2000\n");
    snprintf(signal_text, sizeof signal_text, "reload=%d", (int)node_pid(node));
    run_program(&result, "--signal", signal_text, NULL);
    cr_expect_eq(result.status, 0, "%s", result.output);
    cr_expect(node_logs(node, "max_payload"));
    snprintf(signal_text, sizeof signal_text, "quit=%s", node_file(node, "node.pid"));
    run_program(&result, "--signal", signal_text, NULL);
    cr_expect_eq(result.status, 0, "%s", result.output);
    cr_expect_eq(node_wait(node, NODE_DEADLINE_MS), 0);
    cr_expect(node_stop(node));
}

/* Log rotation and certificate renewal may send signals at any time, and `timeout` sends SIGTERM twice. */
Test(operation, further_signals_do_not_interrupt_the_shutdown)
{
    static const int signals[] = {SIGHUP, SIGUSR1, SIGTERM};
    struct node *node = node_start(NULL);

    if (!node_is_reference()) {
        node_signal(node, SIGTERM);
        for (int i = 0; i < 20000; i++)
            kill((pid_t)node_pid(node), signals[i % 3]);
        cr_expect_eq(node_wait(node, NODE_DEADLINE_MS), 0);
    }
    cr_expect(node_stop(node));
}

Test(operation, accepted_messages_are_delivered_before_exit)
{
    struct node *node = node_start(NULL);
    struct wire from, to;
    char wanted[64];

    cr_assert(wire_join(&from, node_port(node), quiet));
    cr_assert(wire_join(&to, node_port(node), quiet));
    wire_send_text(&to, "SUB foo 1\r\nPING\r\n");
    cr_expect(wire_expect(&to, "PONG\r\n"));
    for (int i = 1000; i < 2000; i++) {
        snprintf(wanted, sizeof wanted, "PUB foo 4\r\n%d\r\n", i);
        wire_send_text(&from, wanted);
    }
    wire_send_text(&from, "PING\r\n");
    cr_expect(wire_expect(&from, "PONG\r\n"));
    node_signal(node, SIGINT);
    for (int i = 1000; i < 2000; i++) {
        snprintf(wanted, sizeof wanted, "MSG foo 1 4\r\n%d\r\n", i);
        cr_assert(wire_expect(&to, wanted));
    }
    cr_expect(wire_expect_closed(&to));
    cr_expect_eq(node_wait(node, NODE_DEADLINE_MS), 0);
    wire_close(&from);
    wire_close(&to);
    cr_expect(node_stop(node));
}
