/* natter accounts: lists the accounts with subscriptions. */
#include "cli/print/output.h"
#include "cli/query/listing.h"

static const struct table_column columns[] = {
    {"ACCOUNT", "name", TABLE_TEXT, 0},
    {"SUBJECTS", "subjects", TABLE_NUMBER, 0},
    {"NODES", "nodes", TABLE_NUMBER, 0},
};

static enum command_status run_accounts(const void *options)
{
    const struct daemon_list_options *o = options;
    struct listing listing = {
        .list = "accounts",
        .none = "no subscriptions",
        .may_be_long = true,
        .columns = columns,
        .column_count = sizeof columns / sizeof columns[0],
    };

    if (!output_open(&o->daemon.common))
        return COMMAND_USAGE;
    listing.path = listing_path("/accounts?");
    return listing_run(&listing, o);
}

const struct command command_accounts = {
    .name = "accounts",
    .peer = COMMAND_OF_LOOKUPD,
    .summary = "list the accounts that have subscriptions",
    .details = "Shows how many subscribed subjects and nodes each account has. $G is the global\n"
               "account, used by clients without an account of their own.\n",
    .examples = "  natter accounts\n"
                "  natter accounts --json | jq -r '.accounts[].name'\n",
    .groups = (const struct args_group *const[]){&daemon_list_group, &daemon_group, NULL},
    .operands = (const struct args_operand[]){{.name = NULL}},
    .defaults = &(const struct daemon_list_options)DAEMON_LIST_OPTIONS_DEFAULT,
    .options_bytes = sizeof(struct daemon_list_options),
    .run = run_accounts,
};
