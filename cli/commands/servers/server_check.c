/* natter server check connection, server: for monitoring systems. */
#include "cli/base/quantity.h"
#include "cli/client/answers.h"
#include "cli/commands/servers/check.h"
#include "cli/query/server_source.h"
#include "lib/base/clock.h"
#include "lib/json/read.h"

#include <assert.h>

/* --- check connection ------------------------------------------------------------------------- */

/* Times at which a part of the check becomes a problem. */
struct time_limits {
    int64_t warning_ms;
    int64_t critical_ms;
};

struct connection_options {
    struct command_common common;
    struct time_limits connect;
    struct time_limits rtt;
    struct time_limits request;
    int64_t timeout_ms;
};
static_assert(offsetof(struct connection_options, common) == 0, "common comes first");

static double seconds_since(uint64_t begin_ns)
{
    return (double)(clock_now_ns() - begin_ns) / (double)CLOCK_NS_PER_SEC;
}

/* Publishes a message to ourselves and waits for it. */
static enum connection_result send_to_self(struct connection *c, int64_t timeout_ms)
{
    struct answers a = {.connection = c, .timeout_ms = timeout_ms};

    answers_open(&a, NULL);
    answers_ask(&a, a.inbox, "check");
    answers_next(&a, timeout_ms);
    answers_close(&a);
    return a.status;
}

static void check_time(struct check *check, const char *label, double seconds,
                       const struct time_limits *limits, const char *what)
{
    check_value(check, label, seconds, "s",
                (struct check_limits){.warning = (double)limits->warning_ms / 1000,
                                      .critical = (double)limits->critical_ms / 1000},
                "%s %.2f ms", what, seconds * 1000);
}

static enum command_status run_connection(const void *options)
{
    const struct connection_options *o = options;
    uint64_t begin_ns = clock_now_ns();
    struct connection connection;
    struct check check;
    enum connection_result s;

    check_begin(&check, "CONNECTION");
    if (connection_open(&connection, &o->common, "natter check", CONNECTION_TO_REQUEST,
                        o->timeout_ms) != COMMAND_DONE)
        return COMMAND_CHECK_CRITICAL; /* check.c has reported the error */
    check_time(&check, "connect_time", seconds_since(begin_ns), &o->connect, "connected in");
    begin_ns = clock_now_ns();
    s = connection_flush(&connection, o->timeout_ms);
    if (s == CONNECTION_OK) {
        check_time(&check, "rtt", seconds_since(begin_ns), &o->rtt, "round trip");
        begin_ns = clock_now_ns();
        s = send_to_self(&connection, o->timeout_ms);
    }
    if (s == CONNECTION_OK)
        check_time(&check, "request_time", seconds_since(begin_ns), &o->request, "message");
    else
        connection_failed(&connection, s, "send a message to itself");
    connection_close(&connection);
    return check_end(&check);
}

#define FIELD(name) offsetof(struct connection_options, name)
#define TIME_ROW(name, field, help) {0, name, "DURATION", ARGS_DURATION, 0, FIELD(field), help}

static const struct args_option connection_rows[] = {
    TIME_ROW("connect-warn", connect.warning_ms, "time to connect: WARNING"),
    TIME_ROW("connect-critical", connect.critical_ms, "the same: CRITICAL"),
    TIME_ROW("rtt-warn", rtt.warning_ms, "round trip: WARNING"),
    TIME_ROW("rtt-critical", rtt.critical_ms, "the same: CRITICAL"),
    TIME_ROW("req-warn", request.warning_ms, "message round trip: WARNING"),
    TIME_ROW("req-critical", request.critical_ms, "the same: CRITICAL"),
    {'t', "timeout", "DURATION", ARGS_DURATION, 0, FIELD(timeout_ms), "timeout for each step"},
};
static const struct args_group connection_group = ARGS_GROUP("Limits", connection_rows);

const struct command command_server_check_connection = {
    .name = "server check connection",
    .alias = "conn",
    .peer = COMMAND_OF_SYSTEM,
    .is_check = true,
    .summary = "connect, and check a message round trip",
    .details = "Works for every user that may use _INBOX.>. Prints one line:\n"
               "\n"
               "  CONNECTION OK: connected in 1.40 ms, ... | connect_time=0.0014s;0.5;1 ...\n",
    .examples = "  natter server check connection --server nats.example\n"
                "  natter server check connection --rtt-warn 20ms --rtt-critical 100ms\n",
    .groups = {&connection_group, &command_common_group},
    .defaults =
        &(const struct connection_options){
            .connect = {500, 1000}, .rtt = {500, 1000}, .request = {500, 1000}, .timeout_ms = 5000},
    .options_bytes = sizeof(struct connection_options),
    .run = run_connection,
};

/* --- check server ----------------------------------------------------------------------------- */

struct number_limits {
    uint32_t warning;
    uint32_t critical;
};

struct check_options {
    struct server_options server;
    struct number_limits cpu;
    struct number_limits connections;
    struct number_limits subscriptions;
    struct time_limits uptime;
    struct time_limits certificate;
    bool wants_auth;
    bool wants_tls;
};
static_assert(offsetof(struct check_options, server.common) == 0, "common comes first");

static void check_number(struct check *check, const char *label, const json_t *value,
                         const struct number_limits *limits, const char *what)
{
    double number = json_number_value(value);

    check_value(check, label, number, "",
                (struct check_limits){.warning = limits->warning,
                                      .critical = limits->critical,
                                      .are_minimums = limits->warning > limits->critical &&
                                                      limits->critical > 0},
                "%s %.0f", what, number);
}

/* Checks the time since (<sign> 1) or until (-1) a moment. */
static void check_moment(struct check *check, const char *label, uint64_t moment_ns, int sign,
                         const struct time_limits *limits, const char *what)
{
    int64_t moment_ms = (int64_t)(moment_ns / CLOCK_NS_PER_MS);
    int64_t time_ms = sign * ((int64_t)(clock_wall_ns() / CLOCK_NS_PER_MS) - moment_ms);
    int64_t time_s = time_ms / 1000;

    if (moment_ns == 0)
        return;
    check_value(check, label, (double)time_s, "s",
                (struct check_limits){.warning = (double)limits->warning_ms / 1000,
                                      .critical = (double)limits->critical_ms / 1000,
                                      .are_minimums = true},
                "%s %s", what, quantity_duration(time_ms).text);
}

/* Only for graphs. */
static const struct check_limits no_limits;

static void check_varz(struct check *check, const struct check_options *o, const json_t *varz)
{
    double cpu = json_read_real(varz, "cpu");
    double mem_bytes = json_read_real(varz, "mem");
    double slow_count = json_read_real(varz, "slow_consumers");

    check_value(check, "cpu", cpu, "%",
                (struct check_limits){.warning = o->cpu.warning, .critical = o->cpu.critical},
                "cpu %.1f%%", cpu);
    check_number(check, "connections", json_object_get(varz, "connections"), &o->connections,
                 "clients");
    check_number(check, "subscriptions", json_object_get(varz, "subscriptions"), &o->subscriptions,
                 "subscriptions");
    check_moment(check, "uptime", json_read_time_ns(varz, "start"), 1, &o->uptime, "up");
    check_moment(check, "certificate", json_read_time_ns(varz, "tls_cert_not_after"), -1,
                 &o->certificate, "certificate valid for");
    check_value(check, "slow_consumers", slow_count, "c", no_limits, "slow consumers %.0f",
                slow_count);
    check_value(check, "mem", mem_bytes, "B", no_limits, "memory %.1f MB", mem_bytes / 1e6);
    if (o->wants_auth && !json_is_true(json_object_get(varz, "auth_required")))
        check_add(check, COMMAND_CHECK_CRITICAL, "authentication not required");
    if (o->wants_tls && !json_is_true(json_object_get(varz, "tls_required")))
        check_add(check, COMMAND_CHECK_CRITICAL, "TLS not required");
}

static enum command_status run_server(const void *options)
{
    static const struct server_question varz = {.endpoint = "VARZ", .is_for_one = true};
    const struct check_options *o = options;
    struct check check;
    json_auto_t *answers = NULL;

    check_begin(&check, "SERVER");
    if (server_source_ask_once(&o->server, &varz, &answers) != COMMAND_DONE)
        return COMMAND_CHECK_CRITICAL; /* check.c has reported the error */
    check_varz(&check, o, json_object_get(json_array_get(answers, 0), "data"));
    return check_end(&check);
}

#undef FIELD
#define FIELD(name) offsetof(struct check_options, name)
#define NUMBER_ROW(name, field, help) {0, name, "N", ARGS_NUMBER, 0, FIELD(field), help}

static const struct args_option server_rows[] = {
    {0, "name", "NAME", ARGS_TEXT, 0, FIELD(server.host),
     "the server's name (default: the connected server)"},
    NUMBER_ROW("cpu-warn", cpu.warning, "percent of one CPU core: WARNING"),
    NUMBER_ROW("cpu-critical", cpu.critical, "the same: CRITICAL"),
    NUMBER_ROW("conn-warn", connections.warning, "clients: WARNING"),
    NUMBER_ROW("conn-critical", connections.critical, "the same: CRITICAL"),
    NUMBER_ROW("subs-warn", subscriptions.warning, "subscriptions: WARNING"),
    NUMBER_ROW("subs-critical", subscriptions.critical, "the same: CRITICAL"),
    TIME_ROW("uptime-warn", uptime.warning_ms, "up for less than this: WARNING"),
    TIME_ROW("uptime-critical", uptime.critical_ms, "the same: CRITICAL"),
    TIME_ROW("tls-expire-warn", certificate.warning_ms,
             "certificate valid for less than this: WARNING"),
    TIME_ROW("tls-expire-critical", certificate.critical_ms, "the same: CRITICAL"),
    {0, "auth-required", NULL, ARGS_FLAG, 0, FIELD(wants_auth),
     "CRITICAL if authentication is not required"},
    {0, "tls-required", NULL, ARGS_FLAG, 0, FIELD(wants_tls), "CRITICAL if TLS is not required"},
    {'t', "timeout", "DURATION", ARGS_DURATION, 0, FIELD(server.timeout_ms),
     "timeout for the response"},
    {0, "http", "URL", ARGS_URL, 0, FIELD(server.http),
     "query this monitoring port instead: host, host:port\nor a URL"},
};
static const struct args_group server_group = ARGS_GROUP("Limits", server_rows);

const struct command command_server_check_server = {
    .name = "server check server",
    .peer = COMMAND_OF_SYSTEM,
    .is_check = true,
    .summary = "load, uptime and certificate of a server",
    .details = "Needs a user of the system account, or the server's monitoring port. If\n"
               "--conn-warn or --subs-warn is larger than its critical value, both are treated\n"
               "as lower bounds.\n",
    .examples = "  natter server check server --http 10.0.0.1 --cpu-warn 150 --cpu-critical 190\n"
                "  natter server check server --user admin --name n1 --tls-expire-warn 336h\n",
    .groups = {&server_group, &command_common_group},
    .defaults = &(const struct check_options){.server.timeout_ms = SERVER_SOURCE_TIMEOUT_MS},
    .options_bytes = sizeof(struct check_options),
    .run = run_server,
};
