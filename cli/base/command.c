#include "cli/base/command.h"

#include "cli/base/report.h"
#include "lib/base/bytes.h"

#include <string.h>

const struct command *const command_all[] = {
#define COMMAND_ROW(name) &command_##name,
    COMMANDS(COMMAND_ROW)
#undef COMMAND_ROW
        NULL,
};

const struct command_group command_groups[] = {
    {"service", "micro", COMMAND_OF_SERVER, "list services with their health, and inspect them"},
    {"bench", NULL, COMMAND_OF_SERVER, "benchmark a server"},
    {"server", "srv", COMMAND_OF_SYSTEM, "list, check, report on and reload servers"},
    {"server report", "rep", COMMAND_OF_SYSTEM, "connections, accounts, routes, traffic, lost ..."},
    {"server check", NULL, COMMAND_OF_SYSTEM, "health of a server, for Nagios, Icinga and others"},
    {"account", NULL, COMMAND_OF_SYSTEM, "your user and permissions; disconnect a user"},
    {"context", "ctx", COMMAND_OF_USER, "save servers and credentials, and select them"},
    {"nkey", "nk", COMMAND_OF_USER, "generate a user NKey, or show its public key"},
    {"token", NULL, COMMAND_OF_USER, "sign a JWT for testing, or inspect one"},
    {.name = NULL},
};

/* The names that these commands have in `nats`. */
static const struct other_name {
    const char *words;
    const struct command *command;
} other_names[] = {
    {"server request kick", &command_server_kick},
    {"server req kick", &command_server_kick},
    {"server config reload", &command_server_reload},
    {"server passwd", &command_passwd},
    {"auth nkey gen", &command_nkey_gen},
    {"auth nkey show", &command_nkey_show},
};

/* Commands of `nats` that natter does not have. */
static const struct missing_command {
    const char *name;
    const char *alias;
    const char *advice; /* NULL: it is about JetStream */
} missing_commands[] = {
    {"stream", "str, st, s, streams", NULL},
    {"consumer", "con, cons, obs, c", NULL},
    {"kv", NULL, NULL},
    {"object", "obj", NULL},
    {"counter", NULL, NULL},
    {"backup", NULL, NULL},
    {"restore", NULL, NULL},
    {"account backup", "snapshot", NULL},
    {"account restore", NULL, NULL},
    {"bench js", NULL, NULL},
    {"bench kv", NULL, NULL},
    {"server report jetstream", "js, jsz", NULL},
    {"server check jetstream", "js", NULL},
    {"server check stream", NULL, NULL},
    {"server check consumer", NULL, NULL},
    {"server check kv", NULL, NULL},
    {"server check meta", NULL, NULL},
    {"account report", "rep",
     "'natter server report connections' or 'natter server report accounts'"},
    {"context edit", "vi", "'natter context add', which also changes a context"},
    {"service serve", NULL, "'natter reply SUBJECT --echo --service NAME'"},
    {"auth", NULL, "'natter nkey', 'natter passwd' or, for operator mode, 'nats auth'"},
    {"latency", "lat", "'natter bench request' or 'natter rtt'"},
};

/* Whether <word> is in <list>, such as "list" or "save, create". */
static bool is_listed(const char *word, const char *list)
{
    for (struct bytes rest = bytes_of_str(list != NULL ? list : ""); rest.len > 0;) {
        if (bytes_equal_str(bytes_trim(bytes_take_until(&rest, ',')), word))
            return true;
    }
    return false;
}

/* Whether <word> is the word of <name> that ends at <end>, or an alias of the group that ends
 * there. */
static bool is_group_word(const char *word, const char *name, size_t begin, size_t end)
{
    if (strlen(word) == end - begin && strncmp(word, name + begin, end - begin) == 0)
        return true;
    for (const struct command_group *group = command_groups; group->name != NULL; group++) {
        if (strlen(group->name) == end && strncmp(group->name, name, end) == 0)
            return is_listed(word, group->alias);
    }
    return false;
}

/* Returns the number of words of <name> if argv begins with them, otherwise 0. <alias> replaces
 * the last word. */
static int match_words(const char *name, const char *alias, int argc, char **argv)
{
    size_t begin = 0;

    for (int i = 0; i < argc; i++) {
        size_t end = begin + strcspn(name + begin, " ");

        if (name[end] == '\0')
            return strcmp(argv[i], name + begin) == 0 || is_listed(argv[i], alias) ? i + 1 : 0;
        if (!is_group_word(argv[i], name, begin, end))
            return 0;
        begin = end + 1;
    }
    return 0;
}

const struct command *command_find(int argc, char **argv, int *word_count)
{
    for (const struct command *const *row = command_all; *row != NULL; row++) {
        *word_count = match_words((*row)->name, (*row)->alias, argc, argv);
        if (*word_count > 0)
            return *row;
    }
    for (size_t i = 0; i < sizeof other_names / sizeof other_names[0]; i++) {
        *word_count = match_words(other_names[i].words, NULL, argc, argv);
        if (*word_count > 0)
            return other_names[i].command;
    }
    return NULL;
}

bool command_report_substitute(int argc, char **argv)
{
    for (size_t i = 0; i < sizeof missing_commands / sizeof missing_commands[0]; i++) {
        const struct missing_command *row = &missing_commands[i];

        if (match_words(row->name, row->alias, argc, argv) == 0)
            continue;
        if (row->advice != NULL) {
            report_error("there is no command '%s'; use %s", row->name, row->advice);
            return true;
        }
        report_error(
            "there are no commands for JetStream; use 'nats %s', which has the same contexts",
            row->name);
        report_error("natter-nodes store no streams, but forward requests to nats-servers with "
                     "JetStream in their cluster; see docs/reference/differences.md");
        return true;
    }
    return false;
}

const struct command_group *command_find_group(int argc, char **argv, int *word_count)
{
    const struct command_group *found = NULL;

    *word_count = 0;
    for (const struct command_group *group = command_groups; group->name != NULL; group++) {
        int count = match_words(group->name, group->alias, argc, argv);

        if (count > *word_count) {
            *word_count = count;
            found = group;
        }
    }
    return found;
}

const char *command_word_in_group(const struct command *command, const struct command_group *group)
{
    size_t len = group != NULL ? strlen(group->name) : 0;

    if (len == 0)
        return command->name;
    return strncmp(command->name, group->name, len) == 0 && command->name[len] == ' '
               ? command->name + len + 1
               : NULL;
}
