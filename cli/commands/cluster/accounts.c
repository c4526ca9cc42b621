/* natter accounts: lists the accounts with subscriptions. */
#include "cli/query/listing.h"

struct accounts_options {
    struct daemon_list_options list;
    const char *search;
};

static const struct table columns = {{
    {"ACCOUNT", "name", TABLE_TEXT, 0},
    {"NAME", "name_tag", TABLE_TEXT, TABLE_IF_ANY},
    {"SUBJECTS", "subjects", TABLE_NUMBER, 0},
    {"NODES", "nodes", TABLE_NUMBER, 0},
}};

static enum command_status run_accounts(const void *options)
{
    const struct accounts_options *o = options;
    struct listing listing = {
        .request = {"/accounts", .filters = {{"search", o->search}}},
        .list = "accounts",
        .none = o->search == NULL ? "no subscriptions" : "no such account has subscriptions",
        .may_be_long = true,
        .table = &columns,
    };

    return listing_run(&listing, &o->list);
}

const struct command command_accounts = {
    .name = "accounts",
    .peer = COMMAND_OF_LOOKUPD,
    .summary = "list the accounts that have subscriptions",
    .details = "Shows how many subscribed subjects and nodes each account has. $G is the global\n"
               "account, used by clients without an account of their own. In operator mode, an\n"
               "account is a public key, and has a name that need not be unique.\n",
    .examples = "  natter accounts\n"
                "  natter accounts --json | jq -r '.accounts[].name'\n",
    .groups = {&daemon_list_group, &daemon_group},
    .operands = {{"TEXT", false, offsetof(struct accounts_options, search),
                  "part of the name, or a prefix of the key"}},
    .defaults = &(const struct accounts_options){.list = DAEMON_LIST_OPTIONS_DEFAULT},
    .options_bytes = sizeof(struct accounts_options),
    .run = run_accounts,
};
