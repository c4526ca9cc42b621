/* natter server account: the imports, exports, mappings and limits of an account. */
#include "cli/base/report.h"
#include "cli/print/output.h"
#include "cli/print/rows.h"
#include "cli/print/table.h"
#include "cli/query/server_source.h"

#include <assert.h>
#include <string.h>

struct account_options {
    struct server_options server;
    const char *account;
};
static_assert(offsetof(struct account_options, server.common) == 0, "common comes first");

static const struct table import_columns = {{
    {"TYPE", "type", TABLE_TEXT, 0},
    {"FROM ACCOUNT", "account", TABLE_LONG, 0},
    {"SUBJECT THERE", "subject", TABLE_LONG, 0},
    {"SUBJECT HERE", "local_subject", TABLE_LONG, 0},
}};

static const struct table export_columns = {{
    {"TYPE", "type", TABLE_TEXT, 0},
    {"SUBJECT", "subject", TABLE_LONG, 0},
    {"ONLY FOR", "approved_accounts", TABLE_LIST, 0},
}};

static const struct table mapping_columns = {{
    {"FROM", "key", TABLE_LONG, 0},
    {"TO", "value.subject", TABLE_LONG, 0},
    {"WEIGHT", "value.weight", TABLE_NUMBER, 0},
    {"CLUSTER", "value.cluster", TABLE_LONG, 1},
}};

static const struct table limit_columns = {{
    {"LIMIT", "key", TABLE_TEXT, 0},
    {"VALUE", "value", TABLE_TEXT, 0},
}};

static const struct part {
    const char *title;
    const char *member;
    const struct table *table;
} parts[] = {
    {"Imports", "imports", &import_columns},
    {"Exports", "exports", &export_columns},
    {"Mappings", "mappings", &mapping_columns},
    {"Unrouted messages", "unrouted", &mapping_columns},
    {"Limits (without those of users)", "limits", &limit_columns},
};

#define PART_COUNT (sizeof parts / sizeof parts[0])

static json_t *find_part(const json_t *answer, const struct part *part)
{
    return json_object_get(rows_find(answer, "data.account_detail"), part->member);
}

static bool is_natter(const json_t *answer)
{
    return strstr(rows_text(answer, "server.ver"), "natter") != NULL;
}

/* Returns an array as it is. An object gives a row with "key" and "value" for each member, or for each of its items. */
static json_t *rows_of(json_t *part)
{
    json_t *rows = json_array();
    const char *key;
    json_t *value;

    json_array_extend(rows, part);
    json_object_foreach(part, key, value)
    {
        for (size_t i = 0; i < (json_is_array(value) ? json_array_size(value) : 1); i++) {
            json_array_append_new(
                rows, json_pack("{s:s, s:O}", "key", key, "value",
                                json_is_array(value) ? json_array_get(value, i) : value));
        }
    }
    return rows;
}

static void print_account(const char *name, const json_t *answer)
{
    output_line(0, "Account %s at %s", name, rows_text(answer, "server.name"));
    for (const struct part *part = parts; part < parts + PART_COUNT; part++) {
        json_auto_t *rows = rows_of(find_part(answer, part));
        const char *none =
            part->table != &limit_columns || is_natter(answer) ? ": none" : ": not reported";

        printf("\n%s%s\n", part->title, json_array_size(rows) > 0 ? "" : none);
        table_print(part->table, rows);
    }
}

/* nats-servers list the same things in any order, so only natter-nodes are compared. */
static void report_differences(const json_t *answers)
{
    const json_t *shown = json_array_get(answers, 0);

    for (size_t i = 1; i < json_array_size(answers) && is_natter(shown); i++) {
        const json_t *other = json_array_get(answers, i);

        for (const struct part *part = parts; is_natter(other) && part < parts + PART_COUNT;
             part++) {
            json_t *ours = find_part(shown, part);
            json_t *theirs = find_part(other, part);

            if (ours != theirs && !json_equal(ours, theirs)) {
                report_notice("%s has other %s; --host shows them", rows_text(other, "server.name"),
                              part->member);
            }
        }
    }
}

static enum command_status run_account(const void *options)
{
    const struct account_options *o = options;
    json_auto_t *account = json_pack("{s:s}", "account", o->account);
    const struct server_question question = {.endpoint = "ACCOUNTZ", .options = account};
    json_auto_t *answers = NULL;
    enum command_status status = server_source_ask_once(&o->server, &question, &answers);

    rows_sort(answers, "server.name", false);
    if (status == COMMAND_DONE && !output_if_json(answers)) {
        print_account(o->account, json_array_get(answers, 0));
        report_differences(answers);
    }
    return status;
}

const struct command command_server_account = {
    .name = "server account",
    .peer = COMMAND_OF_SYSTEM,
    .summary = "imports, exports and mappings of an account",
    .details = "A message reaches another account only if its own exports the subject, and the\n"
               "other one imports it. Shows one server, and names the natter-nodes that differ.\n"
               "Limits are those in the account's block; a user may have its own.\n",
    .examples = "  natter server account SHOP --user admin\n"
                "  natter server account SHOP --host n2 --user admin\n",
    .groups = {&server_filter_group, &server_source_group, &command_common_group},
    .operands = {{"ACCOUNT", true, offsetof(struct account_options, account),
                  "its name; in operator mode its key"}},
    .defaults = &(const struct account_options){.server.timeout_ms = SERVER_SOURCE_TIMEOUT_MS},
    .options_bytes = sizeof(struct account_options),
    .run = run_account,
};
