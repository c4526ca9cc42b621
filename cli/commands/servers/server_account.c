/* natter server account: the imports, exports, mappings and limits of an account. */
#include "cli/base/report.h"
#include "cli/print/output.h"
#include "cli/print/rows.h"
#include "cli/print/table.h"
#include "cli/query/server_source.h"
#include "lib/json/read.h"

#include <assert.h>
#include <string.h>

struct account_options {
    struct server_options server;
    const char *account;
};
static_assert(offsetof(struct account_options, server.common) == 0, "common comes first");

static const struct table_column import_columns[] = {
    {"TYPE", "type", TABLE_TEXT, 0},
    {"FROM ACCOUNT", "account", TABLE_LONG, 0},
    {"SUBJECT THERE", "subject", TABLE_LONG, 0},
    {"SUBJECT HERE", "local_subject", TABLE_LONG, 0},
};

static const struct table_column export_columns[] = {
    {"TYPE", "type", TABLE_TEXT, 0},
    {"SUBJECT", "subject", TABLE_LONG, 0},
    {"ONLY FOR", "approved_accounts", TABLE_LIST, 0},
};

static const struct table_column mapping_columns[] = {
    {"FROM", "key", TABLE_LONG, 0},
    {"TO", "value.subject", TABLE_LONG, 0},
    {"WEIGHT", "value.weight", TABLE_NUMBER, 0},
    {"CLUSTER", "value.cluster", TABLE_LONG, 1},
};

static const struct table_column limit_columns[] = {
    {"LIMIT", "key", TABLE_TEXT, 0},
    {"VALUE", "value", TABLE_TEXT, 0},
};

#define COLUMNS(columns) (columns), sizeof(columns) / sizeof((columns)[0])

static const struct part {
    const char *title;
    const char *member;
    const struct table_column *columns;
    size_t column_count;
} parts[] = {
    {"Imports", "imports", COLUMNS(import_columns)},
    {"Exports", "exports", COLUMNS(export_columns)},
    {"Mappings", "mappings", COLUMNS(mapping_columns)},
    {"Limits (without those of users)", "limits", COLUMNS(limit_columns)},
};

#define PART_COUNT (sizeof parts / sizeof parts[0])

static json_t *find_part(const json_t *answer, const struct part *part)
{
    return json_object_get(rows_find(answer, "data.account_detail"), part->member);
}

static bool is_natter(const json_t *answer)
{
    return strstr(json_read_text(json_object_get(answer, "server"), "ver"), "natter") != NULL;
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

static bool print_account(const char *name, const json_t *answer)
{
    bool is_printed = output_line(0, "Account %s at %s", name,
                                  json_read_text(json_object_get(answer, "server"), "name"));

    for (const struct part *part = parts; is_printed && part < parts + PART_COUNT; part++) {
        json_t *rows = rows_of(find_part(answer, part));
        bool is_known = part->columns != limit_columns || is_natter(answer);

        output_line(0, "%s", "");
        output_line(0, "%s%s", part->title,
                    json_array_size(rows) > 0 ? ""
                    : is_known                ? ": none"
                                              : ": not reported");
        is_printed = output_flush() && table_print(part->columns, part->column_count, rows);
        json_decref(rows);
    }
    return is_printed;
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
                report_notice("%s has other %s; --host shows them",
                              json_read_text(json_object_get(other, "server"), "name"),
                              part->member);
            }
        }
    }
}

static enum command_status run_account(const void *options)
{
    static const struct rows_key by_name = {"name", "server.name"};
    const struct account_options *o = options;
    enum command_status status;
    json_t *question_options;
    json_t *answers;
    bool is_printed;

    question_options = json_pack("{s:s}", "account", o->account);
    status = server_source_ask_once(
        &o->server, &(struct server_question){.page = "ACCOUNTZ", .options = question_options},
        &answers);
    json_decref(question_options);
    if (status != COMMAND_DONE)
        return status;
    rows_sort(answers, &by_name, false, 0);
    is_printed = o->server.common.is_json ? output_document(answers)
                                          : print_account(o->account, json_array_get(answers, 0));
    if (is_printed && !o->server.common.is_json)
        report_differences(answers);
    json_decref(answers);
    return is_printed ? COMMAND_DONE : COMMAND_FAILED;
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
    .groups = (const struct args_group *const[]){&server_filter_group, &server_source_group,
                                                 &command_common_group, NULL},
    .operands =
        (const struct args_operand[]){{"ACCOUNT", true, offsetof(struct account_options, account),
                                       "its name; in operator mode its key"},
                                      {.name = NULL}},
    .defaults = &(const struct account_options){.server.timeout_ms = SERVER_SOURCE_TIMEOUT_MS},
    .options_bytes = sizeof(struct account_options),
    .run = run_account,
};
