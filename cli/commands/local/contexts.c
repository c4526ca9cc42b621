/* natter context add, list, info, select, unselect, remove: manages saved contexts. */
#include "cli/base/report.h"
#include "cli/client/context.h"
#include "cli/client/credentials.h"
#include "cli/commands/local/ask.h"
#include "cli/print/table.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct context_options {
    struct command_common common;
    const char *name;
    const char *description;
    const char *account;
    bool is_selected;
    bool is_forced;
};
static_assert(offsetof(struct context_options, common) == 0, "common comes first");

#define FIELD(field) offsetof(struct context_options, field)
#define COMMON(field) offsetof(struct context_options, common.field)

static const struct args_option print_rows[] = {
    {'j', "json", NULL, ARGS_FLAG, 0, COMMON(is_json), "print JSON, without passwords and tokens"},
    {'w', "wide", NULL, ARGS_FLAG, 0, COMMON(is_wide), "do not truncate values"},
    {'h', "help", NULL, ARGS_FLAG, 0, COMMON(wants_help), "print this help"},
};
static const struct args_group print_group = {"Options", print_rows, 3};

/* --- context add ------------------------------------------------------------------------------ */

/* Stores a value that the user has given. */
static void store(json_t *context, const char *member, const char *value)
{
    if (value != NULL)
        json_object_set_new(context, member, json_string(value));
}

/* Stores the absolute path of a file, so that the context works in every directory. */
static bool store_file(json_t *context, const char *member, const char *name)
{
    char *path = name != NULL ? realpath(name, NULL) : NULL;
    bool is_stored = path != NULL && json_object_set_new(context, member, json_string(path)) == 0;

    if (name != NULL && path == NULL)
        report_error("cannot read %s: %s", name, strerror(errno));
    free(path);
    return name == NULL || is_stored;
}

/* New credentials replace all old ones. */
static void forget_credentials(json_t *context)
{
    static const char *const members[] = {"user", "password", "token", "creds", "nkey"};

    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++)
        json_object_del(context, members[i]);
}

static bool fill_context(json_t *context, const struct context_options *o)
{
    const struct command_common *common = &o->common;
    char password[ASK_SECRET_SIZE] = "";

    if (credentials_are_given(common))
        forget_credentials(context);
    store(context, "description", o->description);
    store(context, "url", common->server);
    store(context, "lookupd", common->lookupd);
    store(context, "account", o->account);
    store(context, "user", common->user);
    store(context, "password", common->password);
    store(context, "token", common->token);
    if (common->user != NULL && common->password == NULL &&
        ask_secret("Password (empty: the user is a token)", password) && *password != '\0')
        store(context, "password", password);
    explicit_bzero(password, sizeof password);
    return store_file(context, "creds", common->creds) &&
           store_file(context, "nkey", common->nkey) && store_file(context, "ca", common->tls_ca) &&
           store_file(context, "cert", common->tls_cert) &&
           store_file(context, "key", common->tls_key);
}

static enum command_status run_add(const void *options)
{
    const struct context_options *o = options;
    bool is_new = !context_exists(o->name);
    const char *copied = o->common.context != NULL ? o->common.context : is_new ? NULL : o->name;
    json_t *context;
    bool is_saved;

    if (o->common.creds != NULL &&
        (o->common.user != NULL || o->common.password != NULL || o->common.token != NULL)) {
        report_error(
            "a context has one authentication method; use only one of --user, --token and --creds");
        return COMMAND_USAGE;
    }
    if (o->common.token_file != NULL)
        return report_failure(COMMAND_USAGE,
                              "a context cannot store --token-file; set NATS_TOKEN_FILE instead");
    context = copied != NULL ? context_load(copied) : json_object();
    is_saved = context != NULL && fill_context(context, o) && context_save(o->name, context);
    json_decref(context);
    if (!is_saved || (o->is_selected && !context_select(o->name)))
        return COMMAND_FAILED;
    report_notice("%s the context '%s'%s", is_new ? "saved" : "changed", o->name,
                  o->is_selected ? " and selected it" : "");
    return COMMAND_DONE;
}

static const struct args_option add_rows[] = {
    {0, "description", "TEXT", ARGS_TEXT, 0, FIELD(description), "shown in the list of contexts"},
    {0, "select", NULL, ARGS_FLAG, 0, FIELD(is_selected), "use this context from now on"},
    {'l', "lookupd", "URL", ARGS_URL, 0, COMMON(lookupd), "a lookup daemon of the cluster"},
    {'a', "account", "NAME", ARGS_TEXT, 0, FIELD(account),
     "account for lookup daemon queries (default: the\nuser's account, as reported by the server)"},
};
static const struct args_group add_group = ARGS_GROUP("Options", add_rows);

const struct command command_context_add = {
    .name = "context add",
    .alias = "save, create",
    .peer = COMMAND_OF_USER,
    .summary = "save servers and credentials under a name",
    .details = "If the context exists, only the options that you specify are changed. --context\n"
               "OTHER begins with a copy of another context. On a terminal, natter prompts for\n"
               "the password of --user.\n"
               "\n"
               "The `nats` command and natter share their contexts, in ~/.config/nats/context.\n"
               "Only you can read these files.\n",
    .examples = "  natter context add shop --server nats.example --user ali --select\n"
                "  natter context add admin --context shop --creds admin.creds\n"
                "  natter context add shop --lookupd lookup-1,lookup-2\n",
    .groups = {&add_group, &command_common_group},
    .operands = {{"NAME", true, FIELD(name), "the context's name"}},
    .options_bytes = sizeof(struct context_options),
    .run = run_add,
};

/* --- context list, info ----------------------------------------------------------------------- */

/* {"name": ..., "selected": "*", and the members of the file, without secrets} */
static json_t *describe(const char *name, const char *selected)
{
    json_auto_t *context = context_load(name);
    json_t *shown = context != NULL ? context_without_secrets(context) : json_object();

    json_object_set_new(shown, "name", json_string(name));
    if (selected != NULL && strcmp(selected, name) == 0)
        json_object_set_new(shown, "selected", json_string("*"));
    return shown;
}

static enum command_status run_list(const void *options)
{
    static const struct table columns = {{
        {"", "selected", TABLE_MARK, 0},
        {"NAME", "name", TABLE_TEXT, 0},
        {"SERVER", "url", TABLE_LONG, 0},
        {"LOOKUP DAEMON", "lookupd", TABLE_LONG, 1},
        {"DESCRIPTION", "description", TABLE_LONG, 0},
    }};
    const struct context_options *o = options;
    json_auto_t *names = context_names();
    const char *selected = context_selected();
    json_auto_t *rows = json_array();

    for (size_t i = 0; i < json_array_size(names); i++)
        json_array_append_new(rows,
                              describe(json_string_value(json_array_get(names, i)), selected));
    if (!o->common.is_json && json_array_size(rows) == 0)
        report_notice("no contexts; 'natter context add' saves one");
    table_print(&columns, rows);
    return COMMAND_DONE;
}

const struct command command_context_list = {
    .name = "context list",
    .alias = "ls",
    .peer = COMMAND_OF_USER,
    .summary = "list the saved contexts",
    .details = "'*' marks the selected one. Passwords and tokens are never shown.\n",
    .examples = "  natter context list\n"
                "  natter context list --json | jq -r '.[].name'\n",
    .groups = {&print_group},
    .options_bytes = sizeof(struct context_options),
    .run = run_list,
};

static enum command_status run_info(const void *options)
{
    static const struct table columns = {{
        {"name", "name", TABLE_TEXT, 0},
        {"description", "description", TABLE_TEXT, 0},
        {"server", "url", TABLE_TEXT, 0},
        {"lookup daemon", "lookupd", TABLE_TEXT, 0},
        {"account", "account", TABLE_TEXT, 0},
        {"user", "user", TABLE_TEXT, 0},
        {"saved secrets", "secrets", TABLE_LIST, 0},
        {"credentials file", "creds", TABLE_TEXT, 0},
        {"NKey file", "nkey", TABLE_TEXT, 0},
        {"CA certificates", "ca", TABLE_TEXT, 0},
        {"certificate", "cert", TABLE_TEXT, 0},
        {"private key", "key", TABLE_TEXT, 0},
    }};
    const struct context_options *o = options;
    const char *name = o->name != NULL ? o->name : context_selected();
    json_auto_t *shown = name != NULL ? describe(name, NULL) : NULL;

    if (name == NULL)
        report_error("no context is selected; see 'natter context list'");
    if (json_object_size(shown) <= 1) /* the error has been reported */
        return COMMAND_NOT_FOUND;
    table_print_one(&columns, shown);
    return COMMAND_DONE;
}

const struct command command_context_info = {
    .name = "context info",
    .alias = "show",
    .peer = COMMAND_OF_USER,
    .summary = "show the selected context, or another one",
    .details = "`saved secrets` says whether a password or token is saved, but never shows it.\n"
               "`url` and `lookupd` there mean credentials in the URL of the server or the\n"
               "lookup daemon. `user` means a user without a password, which is a token.\n",
    .examples = "  natter context info\n"
                "  natter context info shop\n",
    .groups = {&print_group},
    .operands = {{"NAME", false, FIELD(name), "without it, the selected context"}},
    .options_bytes = sizeof(struct context_options),
    .run = run_info,
};

/* --- context select, unselect, remove --------------------------------------------------------- */

static enum command_status run_select(const void *options)
{
    const struct context_options *o = options;

    if (!context_select(o->name))
        return context_exists(o->name) ? COMMAND_FAILED : COMMAND_NOT_FOUND;
    report_notice("all commands now use the context '%s'", o->name);
    return COMMAND_DONE;
}

const struct command command_context_select = {
    .name = "context select",
    .alias = "switch, set",
    .peer = COMMAND_OF_USER,
    .summary = "set the default context",
    .details = "All commands of `natter` and `nats` use it, unless an option or NATS_URL names a\n"
               "server. --context NAME uses another one for a single command.\n",
    .examples = "  natter context select shop\n",
    .groups = {&command_help_group},
    .operands = {{"NAME", true, FIELD(name), "the context's name"}},
    .options_bytes = sizeof(struct context_options),
    .run = run_select,
};

static enum command_status run_unselect(const void *options)
{
    (void)options;
    if (!context_select(NULL))
        return COMMAND_FAILED;
    report_notice("no context is selected any more");
    return COMMAND_DONE;
}

const struct command command_context_unselect = {
    .name = "context unselect",
    .peer = COMMAND_OF_USER,
    .summary = "clear the default context",
    .details = "No context is removed; `natter context select` selects one again.\n",
    .examples = "  natter context unselect\n",
    .groups = {&command_help_group},
    .options_bytes = sizeof(struct context_options),
    .run = run_unselect,
};

static enum command_status run_remove(const void *options)
{
    const struct context_options *o = options;
    char question[CONTEXT_NAME_MAX + 64];

    if (!context_exists(o->name)) {
        context_remove(o->name); /* reports the error */
        return COMMAND_NOT_FOUND;
    }
    snprintf(question, sizeof question, "Remove the context '%s' with its credentials?", o->name);
    if (!o->is_forced && !ask_yes(question))
        return report_failure(COMMAND_FAILED,
                              "not removed; --force removes it without confirmation");
    if (!context_remove(o->name))
        return COMMAND_FAILED;
    report_notice("removed the context '%s'", o->name);
    return COMMAND_DONE;
}

static const struct args_option remove_rows[] = {
    {'f', "force", NULL, ARGS_FLAG, 0, FIELD(is_forced), "do not ask for confirmation"},
    {'h', "help", NULL, ARGS_FLAG, 0, COMMON(wants_help), "print this help"},
};
static const struct args_group remove_group = {"Options", remove_rows, 2};

const struct command command_context_remove = {
    .name = "context remove",
    .alias = "rm",
    .peer = COMMAND_OF_USER,
    .summary = "remove a context with its credentials",
    .details = "Files that the context refers to, such as --creds, are not removed.\n",
    .examples = "  natter context remove shop\n",
    .groups = {&remove_group},
    .operands = {{"NAME", true, FIELD(name), "the context's name"}},
    .options_bytes = sizeof(struct context_options),
    .run = run_remove,
};
