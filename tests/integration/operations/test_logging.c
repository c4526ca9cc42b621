/* The node's log: input of clients must not forge entries, and an unwritable log must not stop the node. */
#include "tests/support/c/node.h"
#include "tests/support/c/wire.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <jansson.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

static const char quiet[] = "CONNECT {\"verbose\":false,\"protocol\":1}\r\n";

static void skip_reference(void)
{
    if (node_is_reference())
        cr_skip("its log has a format of its own");
}

TestSuite(logging, .init = skip_reference, .timeout = 300);

Test(logging, user_name_cannot_forge_fields_or_control_a_terminal)
{
    struct node *node = node_start("authorization { user: u, password: p }\n");
    struct wire wire;

    cr_assert(wire_open(&wire, node_port(node), 0));
    wire_send_text(&wire,
                   "CONNECT {\"user\":\"x\\\" ip=10.9.8.7 \\u009b2J\\u202e\",\"pass\":\"?\"}\r\n");
    cr_expect(
        node_logs(node, "user=\"x\\\" ip=10.9.8.7 \\xc2\\x9b2J\\xe2\\x80\\xae\" certificate="));
    wire_close(&wire);
    cr_expect(node_stop(node));
}

/* Each PUB is logged by trace. Together they are more than a pipe and the log's buffers hold. */
static void fill_log(struct node *node)
{
    enum { LINES = 20000 };
    static const char line[] = "PUB a 0\r\n\r\n";
    struct wire wire;

    cr_assert(wire_join(&wire, node_port(node), quiet));
    for (int i = 0; i < LINES; i++)
        wire_send(&wire, line, sizeof line - 1);
    wire_send_text(&wire, "PING\r\n");
    cr_expect(wire_expect(&wire, "PONG\r\n"));
    wire_close(&wire);
}

Test(logging, blocked_log_does_not_block_clients)
{
    char path[64], config[128], text[65536];
    struct node *node;
    ssize_t len;
    int reader;
    bool is_reported = false;

    snprintf(path, sizeof path, "/tmp/natter-logging-%d", (int)getpid());
    snprintf(config, sizeof config, "log_file: \"%s\"\ntrace: true\n", path);
    cr_assert_eq(mkfifo(path, 0600), 0);
    reader = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    cr_assert_geq(reader, 0);
    node = node_start(config);
    fill_log(node);
    fcntl(reader, F_SETFL, 0);
    while (!is_reported && (len = read(reader, text, sizeof text)) > 0)
        is_reported = memmem(text, (size_t)len, " log.lost lines=", 16) != NULL;
    cr_expect(is_reported);
    cr_expect(node_stop(node));
    close(reader);
    unlink(path);
}

/* Checks that each line of the log is a JSON object with the usual members. Returns the number of lines with this
 * event. */
static int count_json_events(struct node *node, const char *event)
{
    char line[4096];
    int count = 0;
    FILE *log = fopen(node_file(node, "node.log"), "r");

    cr_assert_not_null(log);
    while (fgets(line, sizeof line, log) != NULL) {
        json_t *object = json_loads(line, JSON_REJECT_DUPLICATES, NULL);
        const char *name = json_string_value(json_object_get(object, "event"));

        cr_assert_not_null(name, "not an event: %s", line);
        cr_assert(json_is_string(json_object_get(object, "time")), "%s", line);
        cr_assert(json_is_string(json_object_get(object, "level")), "%s", line);
        cr_assert_eq(json_integer_value(json_object_get(object, "pid")), node_pid(node), "%s",
                     line);
        count += strcmp(name, event) == 0;
        json_decref(object);
    }
    fclose(log);
    return count;
}

Test(logging, json_log_has_an_object_on_each_line)
{
    struct node *node = node_start("log_format: json\ntrace: true\n");
    struct wire wire;

    cr_assert(wire_join(&wire, node_port(node),
                        "CONNECT {\"verbose\":false,\"name\":\"x\\\"}\\u009b\"}\r\n"));
    wire_send_text(&wire,
                   "SUB {\"a\":1}\\ 1\r\nPUB \xff\xfe\" 0\r\n\r\nPUB {\"a\":1}\\ 2\r\n\"}\r\n");
    cr_assert(wire_expect(&wire, "MSG {\"a\":1}\\ 1 2\r\n\"}\r\n"));
    node_signal(node, SIGHUP);
    cr_expect(node_logs(node, "\"event\":\"reload.done\""));
    wire_send_text(&wire, "no such operation\r\n");
    cr_expect(node_logs(node, "\"event\":\"peer.closed\""));
    wire_close(&wire);

    cr_expect_eq(count_json_events(node, "node.ready"), 1);
    cr_expect_geq(count_json_events(node, "peer.in"), 4);
    cr_expect(node_stop(node));
}

/* Testcontainers and other tools wait for them. */
Test(logging, start_has_the_lines_of_nats_server)
{
    char listening[80];
    struct node *node = node_start("websocket { listen: \"127.0.0.1:-1\", no_tls: true }\n"
                                   "cluster { name: c, listen: \"[::1]:-1\" }\n");

    snprintf(listening, sizeof listening, "] Listening for client connections on 127.0.0.1:%d\n",
             node_port(node));
    cr_expect(node_logs(node, "[INF] Server is ready\n"));
    cr_expect_eq(node_log_count(node, listening), 1);
    cr_expect_eq(
        node_await_log_count(node, "] Listening for websocket clients on ws://127.0.0.1:", 1), 1);
    cr_expect(node_logs(node, "] Listening for route connections on [::1]:"));
    cr_expect(node_stop(node));
}

Test(logging, errors_at_the_start_are_also_on_standard_error)
{
    struct node *node = node_start(NULL);
    struct node_run second;
    char port[16], log[128];

    snprintf(port, sizeof port, "%u", node_port(node));
    snprintf(log, sizeof log, "%s", node_file(node, "second.log"));
    node_run((const char *const[]){"-a", "127.0.0.1", "-p", port, "--log", log, NULL}, &second);
    cr_expect_eq(second.status, 1);
    cr_expect_not_null(strstr(second.output, "in use"), "%s", second.output);
    cr_expect_null(strstr(second.output, "[INF]"), "%s", second.output);
    unlink(log);
    cr_expect(node_stop(node));
}

Test(logging, reload_changes_the_format_of_the_log)
{
    struct node *node = node_start("log_format: text\n");

    cr_expect(node_logs(node, "] node.ready id="));
    node_configure(node, "log_format: json\n");
    node_signal(node, SIGHUP);
    cr_expect(node_logs(node, "\"event\":\"reload.done\",\"shards\":"));
    cr_expect(node_stop(node));
}

Test(logging, node_survives_a_log_at_its_size_limit)
{
    struct node *node = node_start("trace: true\n");
    struct rlimit limit = {.rlim_cur = 4096, .rlim_max = RLIM_INFINITY};

    cr_assert_eq(prlimit(node_pid(node), RLIMIT_FSIZE, &limit, NULL), 0);
    node_signal(node, SIGHUP); /* makes it write the pid file again */
    fill_log(node);
    limit.rlim_cur = RLIM_INFINITY;
    cr_assert_eq(prlimit(node_pid(node), RLIMIT_FSIZE, &limit, NULL), 0);
    fill_log(node);
    cr_expect(node_logs(node, "log.lost lines="));
    cr_expect(node_stop(node));
}
