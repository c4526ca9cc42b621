/* natter account info: the user, account and permissions of a connection. */
#include "cli/base/report.h"
#include "cli/client/answers.h"
#include "cli/print/rows.h"
#include "cli/print/table.h"

#include <assert.h>

struct account_info_options {
    struct command_common common;
    int64_t timeout_ms;
};
static_assert(offsetof(struct account_info_options, common) == 0, "common comes first");

/* Lines without a value are left out: "may publish to -" would look like a ban. */
static const struct table columns = {{
    {"user", "data.user", TABLE_TEXT, TABLE_IF_ANY},
    {"user name", "data.user_name", TABLE_TEXT, TABLE_IF_ANY},
    {"account", "data.account", TABLE_TEXT, TABLE_IF_ANY},
    {"account name", "data.account_name", TABLE_TEXT, TABLE_IF_ANY},
    {"may publish to", "data.permissions.publish.allow", TABLE_LIST, TABLE_IF_ANY},
    {"may not publish to", "data.permissions.publish.deny", TABLE_LIST, TABLE_IF_ANY},
    {"may subscribe to", "data.permissions.subscribe.allow", TABLE_LIST, TABLE_IF_ANY},
    {"may not subscribe to", "data.permissions.subscribe.deny", TABLE_LIST, TABLE_IF_ANY},
    {"replies to a request", "data.permissions.responses.max", TABLE_NUMBER, TABLE_IF_ANY},
    {"client id", "client.id", TABLE_NUMBER, TABLE_IF_ANY},
    {"client address", "client.ip", TABLE_TEXT, TABLE_IF_ANY},
    {"largest payload", "client.max_payload", TABLE_BYTES, TABLE_IF_ANY},
    {"round trip", "rtt_ms", TABLE_MS, TABLE_IF_ANY},
    {"server", "server.name", TABLE_TEXT, TABLE_IF_ANY},
    {"server id", "server.id", TABLE_TEXT, TABLE_IF_ANY},
    {"version", "server.ver", TABLE_TEXT, TABLE_IF_ANY},
    {"cluster", "server.cluster", TABLE_TEXT, TABLE_IF_ANY},
}};

/* Adds what the server has said in its INFO. */
static void add_connection(json_t *info, const struct server_info *said)
{
    json_object_set_new(info, "client",
                        json_pack("{s:I, s:s*, s:I}", "id", (json_int_t)said->client_id, "ip",
                                  said->client_ip, "max_payload", (json_int_t)said->max_payload));
    if (json_object_get(info, "server") == NULL)
        json_object_set_new(info, "server", json_pack("{s:s*}", "id", said->server_id));
}

static enum command_status run_account_info(const void *options)
{
    const struct account_info_options *o = options;
    struct connection connection;
    enum command_status status;
    json_auto_t *answers = NULL;
    json_auto_t *info = NULL;

    status = connection_open(&connection, &o->common, "natter account", CONNECTION_TO_REQUEST,
                             o->timeout_ms);
    if (status != COMMAND_DONE)
        return status;
    status = answers_about_user(&connection, o->timeout_ms, &answers);
    if (status == COMMAND_NO_RESPONDERS || status == COMMAND_TIMED_OUT)
        report_error("the server does not name the user and account; nats-server does since 2.10");
    info = status == COMMAND_DONE ? json_incref(json_array_get(answers, 0)) : json_object();
    add_connection(info, &connection.client.info);
    connection_close(&connection);
    if (!o->common.is_json &&
        rows_name_tag(rows_find(info, "data"), "account", "account_name") == NULL)
        json_object_del(rows_find(info, "data"), "account_name");
    table_print_one(&columns, info);
    return status;
}

#define FIELD(name) offsetof(struct account_info_options, name)

static const struct args_option own_options[] = {
    {'j', "json", NULL, ARGS_FLAG, 0, FIELD(common.is_json), "print JSON"},
    {'t', "timeout", "DURATION", ARGS_DURATION, 0, FIELD(timeout_ms),
     "timeout to connect and for the reply"},
};

static const struct args_group own_group = ARGS_GROUP("Options", own_options);

const struct command command_account_info = {
    .name = "account info",
    .alias = "nfo",
    .peer = COMMAND_OF_SYSTEM,
    .summary = "show your user, account and permissions",
    .details = "Also shows the server that you are connected to. Every user may ask, unless its\n"
               "permissions forbid publishing to $SYS.REQ.USER.INFO. A user without permissions\n"
               "may do everything. 'natter server account' shows imports, exports and limits.\n",
    .examples = "  natter account info\n"
                "  natter account info --context shop --json | jq -r .data.account\n",
    .groups = {&own_group, &command_common_group},
    .defaults = &(const struct account_info_options){.timeout_ms = CONNECTION_TIMEOUT_MS},
    .options_bytes = sizeof(struct account_info_options),
    .run = run_account_info,
};
