/* natter service list, info, stats: asks microservices with the $SRV requests of ADR-32. */
#include "cli/base/report.h"
#include "cli/client/answers.h"
#include "cli/client/outgoing.h"
#include "cli/commands/services/service_health.h"
#include "cli/print/output.h"
#include "cli/print/rows.h"
#include "cli/print/table.h"
#include "lib/base/clock.h"
#include "lib/json/read.h"

#include <assert.h>
#include <stdio.h>

static_assert(offsetof(struct service_options, list.daemon.common) == 0, "common comes first");

/* --- tables ----------------------------------------------------------------------------------- */

static void print_list(const json_t *answers)
{
    static const struct table columns = {{
        {"NAME", "name", TABLE_TEXT, 0},
        {"VERSION", "version", TABLE_TEXT, 0},
        {"INSTANCE", "id", TABLE_TEXT, 0},
        {"RTT", "rtt_ms", TABLE_MS, 1},
        {"DESCRIPTION", "description", TABLE_LONG, 0},
    }};

    table_print(&columns, answers);
}

/* Describes the first instance, and names all. */
static void print_info(const json_t *answers)
{
    static const struct table columns = {{
        {"name", "first.name", TABLE_TEXT, 0},
        {"description", "first.description", TABLE_TEXT, 0},
        {"version", "first.version", TABLE_TEXT, 0},
        {"metadata", "metadata", TABLE_LIST, 0},
        {"instances", "ids", TABLE_LIST, 0},
    }};
    static const struct table endpoint_columns = {{
        {"ENDPOINT", "name", TABLE_TEXT, 0},
        {"SUBJECT", "subject", TABLE_TEXT, 0},
        {"QUEUE", "queue_group", TABLE_TEXT, 0},
    }};
    json_t *first = json_array_get(answers, 0);
    json_auto_t *shown = json_pack("{s:O, s:[], s:[]}", "first", first, "metadata", "ids");
    const char *key;
    json_t *value;

    json_object_foreach(json_object_get(first, "metadata"), key, value)
    {
        json_array_append_new(
            json_object_get(shown, "metadata"),
            json_sprintf("%s=%s", key, json_is_string(value) ? json_string_value(value) : ""));
    }
    for (size_t i = 0; i < json_array_size(answers); i++)
        json_array_append(json_object_get(shown, "ids"),
                          json_object_get(json_array_get(answers, i), "id"));
    table_print_one(&columns, shown);
    putchar('\n');
    table_print(&endpoint_columns, json_object_get(first, "endpoints"));
}

/* A row for each endpoint of each instance. */
static void print_stats(const json_t *answers)
{
    static const struct table columns = {{
        {"NAME", "instance.name", TABLE_TEXT, 3},
        {"INSTANCE", "instance.id", TABLE_TEXT, 0},
        {"ENDPOINT", "endpoint.name", TABLE_TEXT, 0},
        {"REQUESTS", "endpoint.num_requests", TABLE_COUNT, 0},
        {"ERRORS", "endpoint.num_errors", TABLE_ALARM, 0},
        {"TIME", "average_ms", TABLE_MS, 0},
        {"UP", "instance.started", TABLE_AGE, 2},
        {"LAST ERROR", "endpoint.last_error", TABLE_LONG, 1},
    }};
    json_auto_t *rows = json_array();

    for (size_t i = 0; i < json_array_size(answers); i++) {
        json_t *instance = json_array_get(answers, i);
        const json_t *endpoints = json_object_get(instance, "endpoints");

        for (size_t j = 0; j < json_array_size(endpoints); j++) {
            json_t *endpoint = json_array_get(endpoints, j);
            double ns = json_read_real(endpoint, "average_processing_time");

            json_array_append_new(rows,
                                  json_pack("{s:O, s:O, s:f}", "instance", instance, "endpoint",
                                            endpoint, "average_ms", ns / (double)CLOCK_NS_PER_MS));
        }
    }
    table_print(&columns, rows);
}

/* --- asking ----------------------------------------------------------------------------------- */

static enum command_status report_nobody(const struct service_options *o,
                                         enum command_status status)
{
    if (status == COMMAND_TIMED_OUT) {
        report_error("no service answers; --timeout waits longer");
        return status;
    }
    if (o->name != NULL) {
        report_error("no service '%s'%s%s is running in this user's account", o->name,
                     o->id != NULL ? " with the instance " : "", o->id != NULL ? o->id : "");
        return COMMAND_NOT_FOUND;
    }
    report_notice("no services are running in this user's account");
    return COMMAND_DONE;
}

static enum command_status ask_services(const struct service_options *o, const char *verb,
                                        void (*print)(const json_t *answers))
{
    int64_t timeout_ms = o->list.daemon.timeout_ms;
    char subject[512];
    const struct answers_request request = {
        .subject = subject, .payload = "", .timeout_ms = timeout_ms, .wants_all = o->id == NULL};
    struct connection connection;
    enum command_status status;
    json_auto_t *answers = NULL;

    snprintf(subject, sizeof subject, "$SRV.%s%s%.240s%s%.240s", verb, o->name != NULL ? "." : "",
             o->name != NULL ? o->name : "", o->id != NULL ? "." : "", o->id != NULL ? o->id : "");
    if (!outgoing_check_subject("subject", subject, OUTGOING_TO_PUBLISH))
        return COMMAND_USAGE;
    status = connection_open(&connection, &o->list.daemon.common, "natter service",
                             CONNECTION_TO_REQUEST, timeout_ms);
    if (status != COMMAND_DONE)
        return status;
    status = answers_collect(&connection, &request, &answers);
    if (status == COMMAND_FAILED && connection.is_pod)
        report_error("a pod may ask only its own services, by NAME; 'natter service list --health' "
                     "gets all from a lookup daemon");
    connection_close(&connection);
    if (status == COMMAND_NO_RESPONDERS || status == COMMAND_TIMED_OUT)
        status = report_nobody(o, status);
    if (status != COMMAND_DONE)
        return status;
    rows_sort(answers, "id", false);
    rows_sort(answers, "name", false);
    if (!output_if_json(answers))
        print(answers);
    return status;
}

static bool asks_lookupd(const void *options)
{
    const struct service_options *o = options;

    return o->list.daemon.common.lookupd != NULL || o->wants_health || o->wants_addresses ||
           o->watches || o->waits || o->tag != NULL || o->zone != NULL || o->list.account != NULL ||
           o->list.cluster != NULL || o->list.limit > 0 || o->list.offset > 0;
}

static enum command_status run_list(const void *options)
{
    return asks_lookupd(options) ? service_health_list(options)
                                 : ask_services(options, "INFO", print_list);
}

static enum command_status run_info(const void *options)
{
    return ask_services(options, "INFO", print_info);
}

static enum command_status run_stats(const void *options)
{
    return ask_services(options, "STATS", print_stats);
}

/* --- commands --------------------------------------------------------------------------------- */

#define FIELD(field) offsetof(struct service_options, field)
#define DETAILS                                                                                    \
    "Queries the services in your account, until no reply arrives for 0.3 seconds.\n"              \
    "Exits with status 6 if NAME has no instances.\n"

static const struct service_options defaults = {.list = DAEMON_LIST_OPTIONS_DEFAULT,
                                                .wait_timeout_ms = 60000};

static const struct args_option own_options[] = {
    {'j', "json", NULL, ARGS_FLAG, 0, FIELD(list.daemon.common.is_json),
     "print the replies as JSON"},
    {'w', "wide", NULL, ARGS_FLAG, 0, FIELD(list.daemon.common.is_wide),
     "show all columns, and do not truncate values"},
    {'t', "timeout", "DURATION", ARGS_DURATION, 0, FIELD(list.daemon.timeout_ms),
     "timeout to connect and for replies"},
};

static const struct args_option health_options[] = {
    {0, "health", NULL, ARGS_FLAG, 0, FIELD(wants_health),
     "show the status of each service or instance"},
    {0, "addresses", NULL, ARGS_FLAG, 0, FIELD(wants_addresses),
     "print only HOST:PORT of the passing instances, one\non each line"},
    {0, "tag", "TAG", ARGS_TEXT, 0, FIELD(tag), "only instances with this tag"},
    {0, "zone", "ZONE", ARGS_TEXT, 0, FIELD(zone), "only instances in this zone"},
    {0, "watch", NULL, ARGS_FLAG, 0, FIELD(watches),
     "print again after each change, until Ctrl-C; with\n--addresses, one line with all of them"},
    {0, "wait", NULL, ARGS_FLAG, 0, FIELD(waits), "first wait until an instance is healthy"},
    {0, "wait-timeout", "DURATION", ARGS_DURATION, 0, FIELD(wait_timeout_ms), "timeout for --wait"},
    DAEMON_LOOKUPD_ROW,
};

static const struct args_group health_group = ARGS_GROUP("With a lookup daemon", health_options);
static const struct args_group own_group = ARGS_GROUP("Options", own_options);

const struct command command_service_list = {
    .name = "service list",
    .alias = "ls, l, ping",
    .summary = "list services, their health and addresses",
    .details =
        DETAILS "\n"
                "With --health, another option of its group or a filter, it queries a lookup\n"
                "daemon instead, and --user applies to the daemon. An instance has one of these\n"
                "statuses:\n"
                "\n"
                "  ok        it responds and works\n"
                "  moving    its node is gone or draining; it may come back elsewhere\n"
                "  failing   its check fails\n"
                "  silent    it does not respond\n"
                "  new       it has not responded yet\n"
                "\n"
                "The first two are healthy, and passing. TIME is the average for one request.\n"
                "\n"
                "--watch and --wait keep trying while no lookup daemon answers. The exit status\n"
                "is 1 if --addresses finds no passing instance, and 5 after --wait-timeout.\n",
    .examples = "  natter service list\n"
                "  natter micro ls billing --json\n"
                "  natter service list billing --health --account SHOP\n"
                "  natter service list postgres --tag primary --addresses --wait\n"
                "  natter service list web --addresses --watch | while read -r all; do ...; done\n",
    .groups = {&own_group, &health_group, &daemon_subjects_group, &command_common_group},
    .operands = {{"NAME", false, FIELD(name), "only this service"},
                 {"ID", false, FIELD(id), "only this instance"}},
    .defaults = &defaults,
    .options_bytes = sizeof(struct service_options),
    .run = run_list,
    .asks_lookupd = asks_lookupd,
};

const struct command command_service_info = {
    .name = "service info",
    .alias = "i",
    .summary = "show a service with its endpoints",
    .details = DETAILS,
    .examples = "  natter service info billing\n",
    .groups = {&own_group, &command_common_group},
    .operands = {{"NAME", true, FIELD(name), "the service"},
                 {"ID", false, FIELD(id), "this instance, instead of the first"}},
    .defaults = &defaults,
    .options_bytes = sizeof(struct service_options),
    .run = run_info,
};

const struct command command_service_stats = {
    .name = "service stats",
    .summary = "requests, errors and times of each endpoint",
    .details = "TIME is the average for one request.\n\n" DETAILS,
    .examples = "  natter service stats billing\n",
    .groups = {&own_group, &command_common_group},
    .operands = {{"NAME", false, FIELD(name), "only this service"},
                 {"ID", false, FIELD(id), "only this instance"}},
    .defaults = &defaults,
    .options_bytes = sizeof(struct service_options),
    .run = run_stats,
};
