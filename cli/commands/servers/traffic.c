#include "cli/commands/servers/traffic.h"

#include "cli/base/report.h"
#include "cli/print/output.h"
#include "cli/print/rows.h"
#include "lib/json/read.h"
#include "lib/nats/traffic_sum.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

/* --- tables ----------------------------------------------------------------------------------- */

static const struct table account_columns = {{
    {"ACCOUNT", "account", TABLE_LONG, 0},
    {"MSGS/S", "msgs_rate", TABLE_RATE, 0},
    {"BYTES/S", "bytes_rate", TABLE_BYTES, 0},
    {"MSGS", "msgs", TABLE_COUNT, 1},
    {"NO SUBS", "no_subscribers", TABLE_COUNT, 0},
}};

static const struct table subject_columns = {{
    {"SUBJECT", "subject", TABLE_TEXT, 0},
    {"ACCOUNT", "account", TABLE_LONG, 0},
    {"MSGS/S", "msgs_rate", TABLE_RATE, 0},
    {"BYTES/S", "bytes_rate", TABLE_BYTES, 0},
    {"MSGS", "msgs", TABLE_COUNT, 2},
    {"NO SUBS", "no_subscribers", TABLE_COUNT, 0},
    {"MARGIN", "margin", TABLE_PERCENT, 1},
}};

static const struct table client_columns = {{
    {"CLIENT", "client", TABLE_LONG, 0},
    {"CID", "cid", TABLE_NUMBER, 0},
    {"SERVER", "node", TABLE_ID, 0},
    {"ACCOUNT", "account", TABLE_LONG, 1},
    {"USER", "user", TABLE_LONG, 3},
    {"ADDRESS", "ip", TABLE_TEXT, 4},
    {"MSGS/S", "msgs_rate", TABLE_RATE, 0},
    {"BYTES/S", "bytes_rate", TABLE_BYTES, 0},
    {"MSGS", "msgs", TABLE_COUNT, 5},
    {"NO SUBS", "no_subscribers", TABLE_COUNT, 2},
}};

static const struct table no_subscriber_columns = {{
    {"SUBJECT", "subject", TABLE_TEXT, 0},
    {"ACCOUNT", "account", TABLE_LONG, 0},
    {"MSGS/S", "msgs_rate", TABLE_RATE, 0},
    {"MSGS", "msgs", TABLE_COUNT, 0},
    {"CLIENT", "client", TABLE_LONG, 0},
    {"CID", "cid", TABLE_NUMBER, 1},
    {"SERVER", "node", TABLE_ID, 1},
    {"USER", "user", TABLE_LONG, 2},
    {"ADDRESS", "ip", TABLE_TEXT, 3},
}};

static const struct traffic_table traffic_accounts = {"accounts", "Accounts", &account_columns};
const struct traffic_table traffic_subjects = {"subjects", "Subjects", &subject_columns};
const struct traffic_table traffic_clients = {"clients", "Publishers", &client_columns};
const struct traffic_table traffic_no_subscribers = {
    "no_subscribers", "Messages without subscribers", &no_subscriber_columns};

const struct rows_key traffic_keys[] = {
    {"msgs", "msgs_rate"}, {"bytes", "bytes_rate"}, {NULL, NULL}};

json_t *traffic_rows(const json_t *sum, const struct traffic_table *table)
{
    json_t *rows = json_object_get(sum, table->list);

    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i);
        json_t *name = json_object_get(row, "name");
        double margin = json_read_real(row, "msgs_margin");
        double msgs = json_read_real(row, "msgs");

        if (name != NULL)
            json_object_set(row, "client",
                            json_string_length(name) > 0 ? name : json_object_get(row, "ip"));
        if (margin > 0 && msgs > 0)
            json_object_set_new(row, "margin", json_real(100 * margin / msgs));
    }
    return rows;
}

/* --- asking ----------------------------------------------------------------------------------- */

enum command_status traffic_ask_servers(struct server_source *source,
                                        const struct traffic_question *q, json_t **out)
{
    json_auto_t *options =
        json_pack("{s:s*, s:s, s:b, s:i}", "acc", q->account, "sort", q->sort, "recent",
                  q->is_recent, "limit", (int)traffic_sum_node_limit(q->limit));
    const struct server_question question = {
        .endpoint = "TRAFFICZ", .options = options, .is_hurried = q->is_hurried};
    struct traffic_sum sum = {.is_by_bytes = strcmp(q->sort, "bytes") == 0};
    json_auto_t *answers = NULL;
    enum command_status status = server_source_ask(source, &question, &answers);

    if (status != COMMAND_DONE)
        return status;
    for (size_t i = 0; i < json_array_size(answers); i++) {
        const json_t *answer = json_array_get(answers, i);

        traffic_sum_add(&sum, answer, rows_text(answer, "server.name"));
    }
    *out = traffic_sum_result(&sum, q->limit);
    traffic_sum_fini(&sum);
    return *out != NULL ? COMMAND_DONE : report_failure(COMMAND_FAILED, "out of memory");
}

/* --- natter server report traffic ------------------------------------------------------------- */

struct traffic_options {
    struct server_options server;
    struct traffic_question question;
};
static_assert(offsetof(struct traffic_options, server.common) == 0, "common comes first");

static void print_tables(const json_t *sum)
{
    const struct traffic_table *const tables[] = {&traffic_accounts, &traffic_subjects,
                                                  &traffic_clients, &traffic_no_subscribers};
    double seconds = json_read_real(sum, "seconds");

    if (json_array_size(traffic_rows(sum, &traffic_accounts)) == 0) {
        report_notice("no messages in the last %.0f s", seconds);
        return;
    }
    printf("Published in the last %.0f s\n", seconds);
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++) {
        json_t *rows = traffic_rows(sum, tables[i]);

        printf(output_is_coloured() ? "\n\033[1m%s\033[0m%s\n" : "\n%s%s\n", tables[i]->title,
               json_array_size(rows) == 0 ? ": none" : "");
        table_print(tables[i]->table, rows);
    }
}

static enum command_status run_traffic(const void *options)
{
    const struct traffic_options *o = options;
    struct traffic_question question = o->question;
    struct server_source source;
    enum command_status status;
    json_int_t disabled;
    json_auto_t *sum = NULL;

    if (rows_find_key(traffic_keys, question.sort) == NULL)
        return COMMAND_USAGE;
    if (question.limit > TRAFFIC_LIMIT_MAX)
        question.limit = TRAFFIC_LIMIT_MAX;
    status = server_source_open(&source, &o->server);
    if (status != COMMAND_DONE)
        return status;
    status = traffic_ask_servers(&source, &question, &sum);
    server_source_close(&source);
    if (status != COMMAND_DONE)
        return status;
    disabled = json_read_signed(sum, "disabled_nodes");
    if (disabled > 0)
        report_notice("no_traffic_stats is set on %lld server%s", (long long)disabled,
                      REPORT_PLURAL(disabled));
    if (!output_if_json(sum))
        print_tables(sum);
    return status;
}

#define FIELD(name) offsetof(struct traffic_options, question.name)

static const struct args_option own_rows[] = {
    {0, "sort", "KEY", ARGS_TEXT, 0, FIELD(sort), "msgs (default) or bytes"},
    {0, "top", "N", ARGS_NUMBER, 1, FIELD(limit), "rows per list, up to 1000"},
    {0, "recent", NULL, ARGS_FLAG, 0, FIELD(is_recent),
     "the last 5 to 10 seconds, not 1 to 2 minutes"},
};
static const struct args_group own_group = ARGS_GROUP("Order and time", own_rows);

const struct command command_server_report_traffic = {
    .name = "server report traffic",
    .peer = COMMAND_OF_SYSTEM,
    .summary = "the busiest subjects and publishers",
    .details = "Shows totals across all natter-nodes; nats-servers do not count subjects. NO\n"
               "SUBS is the number of messages without subscribers. Busy nodes sample their\n"
               "traffic, and MARGIN is the margin of error. Any user sees its own account.\n",
    .examples = "  natter server report traffic\n"
                "  natter server report traffic SHOP --user admin --sort bytes\n"
                "  natter server report traffic --json | jq .no_subscribers\n",
    .groups = {&own_group, &server_filter_group, &server_source_group, &command_common_group},
    .operands = {{"ACCOUNT", false, FIELD(account), "only this account"}},
    .defaults = &(const struct traffic_options){.server.timeout_ms = SERVER_SOURCE_TIMEOUT_MS,
                                                .question = {.sort = "msgs", .limit = 10}},
    .options_bytes = sizeof(struct traffic_options),
    .run = run_traffic,
};
