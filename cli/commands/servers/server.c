/* natter server list, info: the servers of a cluster. */
#include "cli/print/rows.h"
#include "cli/print/table.h"
#include "cli/query/server_source.h"

#include <assert.h>

struct list_options {
    struct server_options server;
    const char *sort;
    bool is_reversed;
};
static_assert(offsetof(struct list_options, server.common) == 0, "common comes first");

/* --- server list ------------------------------------------------------------------------------ */

static const struct table list_columns = {{
    {"NAME", "server.name", TABLE_ID, 0},
    {"STATE", "data.natter.state", TABLE_STATE, TABLE_IF_ANY},
    {"CLUSTER", "server.cluster", TABLE_LONG, 2},
    {"UP", "data.start", TABLE_AGE, 0},
    {"CLIENTS", "data.connections", TABLE_NUMBER, 0},
    {"SUBS", "data.subscriptions", TABLE_NUMBER, 0},
    {"ROUTES", "data.routes", TABLE_NUMBER, 0},
    {"CPU", "data.cpu", TABLE_PERCENT, 0},
    {"MEMORY", "data.mem", TABLE_BYTES, 0},
    {"SLOW", "data.slow_consumers", TABLE_ALARM, 0},
    {"RTT", "rtt_ms", TABLE_MS, 3},
    {"VERSION", "data.version", TABLE_TEXT, 5},
    {"ADDRESS", "data.connect_urls", TABLE_FIRST, 4},
    {"ID", "server.id", TABLE_ID, 1},
}};

static const struct rows_key list_keys[] = {
    {"name", "server.name"},
    {"cluster", "server.cluster"},
    {"conns", "data.connections"},
    {"subs", "data.subscriptions"},
    {"routes", "data.routes"},
    {"mem", "data.mem"},
    {"cpu", "data.cpu"},
    {"slow", "data.slow_consumers"},
    {"uptime", "data.start"},
    {"rtt", "rtt_ms"},
    {NULL, NULL},
};

static enum command_status run_list(const void *options)
{
    const struct list_options *o = options;
    const struct rows_key *key = rows_find_key(list_keys, o->sort);
    enum command_status status;
    json_auto_t *answers = NULL;

    if (key == NULL)
        return COMMAND_USAGE;
    status =
        server_source_ask_once(&o->server, &(struct server_question){.endpoint = "VARZ"}, &answers);
    if (status != COMMAND_DONE)
        return status;
    rows_sort(answers, key->path, o->is_reversed);
    table_print(&list_columns, answers);
    return status;
}

static const struct args_option list_rows[] = {
    {0, "sort", "KEY", ARGS_TEXT, 0, offsetof(struct list_options, sort),
     "name (default), cluster, conns, subs, routes, mem,\ncpu, slow, uptime or rtt"},
    {'R', "reverse", NULL, ARGS_FLAG, 0, offsetof(struct list_options, is_reversed),
     "reverse the order"},
};
static const struct args_group list_group = {"Order", list_rows, 2};

const struct command command_server_list = {
    .name = "server list",
    .alias = "ls, ping",
    .peer = COMMAND_OF_SYSTEM,
    .summary = "list the servers with their load",
    .details = "A user of the system account sees the whole cluster, any other user only the\n"
               "server that it is connected to, through its monitoring port. SLOW counts the\n"
               "clients and routes that were disconnected as slow consumers.\n",
    .examples = "  natter server list --user admin\n"
                "  natter server list --sort cpu\n"
                "  natter server list --http 10.0.0.1,10.0.0.2:8222\n"
                "  natter server list --json | jq -r '.[].server.name'\n",
    .groups = {&list_group, &server_filter_group, &server_source_group, &command_common_group},
    .defaults =
        &(const struct list_options){.server.timeout_ms = SERVER_SOURCE_TIMEOUT_MS, .sort = "name"},
    .options_bytes = sizeof(struct list_options),
    .run = run_list,
};

/* --- server info ------------------------------------------------------------------------------ */

static const struct table info_columns = {{
    {"name", "server.name", TABLE_TEXT, 0},
    {"id", "server.id", TABLE_TEXT, 0},
    {"cluster", "server.cluster", TABLE_TEXT, 0},
    {"version", "data.version", TABLE_TEXT, 0},
    {"up", "data.start", TABLE_AGE, 0},
    {"configuration loaded", "data.config_load_time", TABLE_AGE, 0},
    {"client urls", "data.connect_urls", TABLE_LIST, 0},
    {"port", "data.port", TABLE_NUMBER, 0},
    {"requires a login", "data.auth_required", TABLE_FLAG, 0},
    {"requires TLS", "data.tls_required", TABLE_FLAG, 0},
    {"certificate valid for", "data.tls_cert_not_after", TABLE_LEFT, 0},
    {"clients", "data.connections", TABLE_NUMBER, 0},
    {"max clients", "data.max_connections", TABLE_NUMBER, 0},
    {"subscriptions", "data.subscriptions", TABLE_NUMBER, 0},
    {"routes", "data.routes", TABLE_NUMBER, 0},
    {"largest payload", "data.max_payload", TABLE_BYTES, 0},
    {"max pending", "data.max_pending", TABLE_BYTES, 0},
    {"slow consumers", "data.slow_consumers", TABLE_ALARM, 0},
    {"cpu", "data.cpu", TABLE_PERCENT, 0},
    {"memory", "data.mem", TABLE_BYTES, 0},
    {"messages in", "data.in_msgs", TABLE_NUMBER, 0},
    {"messages out", "data.out_msgs", TABLE_NUMBER, 0},
    {"bytes in", "data.in_bytes", TABLE_BYTES, 0},
    {"bytes out", "data.out_bytes", TABLE_BYTES, 0},
}};

static enum command_status run_info(const void *options)
{
    static const struct server_question varz = {.endpoint = "VARZ", .is_for_one = true};
    json_auto_t *answers = NULL;
    enum command_status status = server_source_ask_once(options, &varz, &answers);

    if (status == COMMAND_DONE)
        table_print_one(&info_columns, json_array_get(answers, 0));
    return status;
}

const struct command command_server_info = {
    .name = "server info",
    .peer = COMMAND_OF_SYSTEM,
    .summary = "show one server in detail",
    .details = "--json prints everything that the server reports about itself.\n",
    .examples = "  natter server info\n"
                "  natter server info n2 --user admin\n"
                "  natter server info --http 10.0.0.1 --json | jq .data.connect_urls\n",
    .groups = {&server_source_group, &command_common_group},
    .operands = {{"SERVER", false, offsetof(struct server_options, host),
                  "a name or id (default: the connected server)"}},
    .defaults = &(const struct server_options){.timeout_ms = SERVER_SOURCE_TIMEOUT_MS},
    .options_bytes = sizeof(struct server_options),
    .run = run_info,
};
