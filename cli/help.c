#include "cli/help.h"

#include "cli/base/quantity.h"
#include "cli/client/connection.h"
#include "cli/query/daemon.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define HELP_COLUMN 28 /* of the explanations */

const struct help_variable help_variables[] = {
    {"NATS_URL", "default of --server; otherwise " CONNECTION_DEFAULT_URL},
    {"NATS_CONTEXT", "default of --context; otherwise the selected one"},
    {"NATS_USER, NATS_PASSWORD", "defaults of --user and --password"},
    {"NATS_TOKEN", "default of --token"},
    {"NATS_TOKEN_FILE", "default of --token-file"},
    {"NATS_NKEY, NATS_CREDS", "defaults of --nkey and --creds"},
    {"NATS_CA", "default of --tlsca"},
    {"NATS_CERT, NATS_KEY", "defaults of --tlscert and --tlskey"},
    {DAEMON_URL_VARIABLE, "default of --lookupd; otherwise\n" DAEMON_URL_DEFAULT},
    {DAEMON_USER_VARIABLE, "default of --user for lookup daemons"},
    {DAEMON_PASSWORD_VARIABLE, "default of --password for lookup daemons"},
    {DAEMON_TOKEN_VARIABLE, "default of --token for lookup daemons"},
    {"NO_COLOR", "if set, no colour on terminals"},
    {NULL, NULL},
};

/* Prints "  <left>    <text>". Further lines of <text> are aligned with its first. */
static void print_entry(const char *left, const char *text)
{

    printf("  %-*s", HELP_COLUMN - 2, left);
    if (strlen(left) > HELP_COLUMN - 4)
        printf("\n%*s", HELP_COLUMN, "");
    for (; *text != '\0'; text++)
        printf("%c%*s", *text, *text == '\n' ? HELP_COLUMN : 0, "");
    putchar('\n');
}

void help_write_option(char out[HELP_OPTION_SIZE], const struct args_option *row,
                       const void *defaults)
{
    const void *field = defaults != NULL ? (const char *)defaults + row->offset : NULL;
    const uint32_t *number = row->kind == ARGS_NUMBER || row->kind == ARGS_SIZE ? field : NULL;
    const int64_t *ms = row->kind == ARGS_DURATION ? field : NULL;

    if (number != NULL && *number > 0)
        snprintf(out, HELP_OPTION_SIZE, "%s (default %" PRIu32 ")", row->help, *number);
    else if (ms != NULL && *ms > 0)
        snprintf(out, HELP_OPTION_SIZE, "%s (default %s)", row->help, quantity_duration(*ms).text);
    else
        snprintf(out, HELP_OPTION_SIZE, "%s", row->help);
}

static void print_option(const struct args_option *row, const void *defaults)
{
    char left[80];
    char text[HELP_OPTION_SIZE];
    char letter[8] = "    ";

    if (row->letter != '\0')
        snprintf(letter, sizeof letter, "-%c, ", row->letter);
    snprintf(left, sizeof left, "%s--%s%s%s", letter, row->name, row->value != NULL ? " " : "",
             row->value != NULL ? row->value : "");
    help_write_option(text, row, defaults);
    print_entry(left, text);
}

static void print_groups(const struct args_group *const *group, const void *defaults)
{
    for (; *group != NULL; group++) {
        printf("\n%s\n", (*group)->title);
        for (size_t i = 0; i < (*group)->option_count; i++)
            print_option(&(*group)->options[i], defaults);
    }
}

static void print_statuses(bool is_check)
{
    puts("\nExit status");
#define PRINT_STATUS(name, number, meaning) print_entry(#number, meaning);
    if (is_check) {
        COMMAND_CHECKS(PRINT_STATUS)
    } else {
        COMMAND_STATUSES(PRINT_STATUS)
    }
#undef PRINT_STATUS
}

/* <word>: the command's name, or the rest of it in a group. */
static void print_command(const struct command *command, const char *word)
{
    char names[80];

    snprintf(names, sizeof names, "%s%s%s", word, command->alias != NULL ? ", " : "",
             command->alias != NULL ? command->alias : "");
    print_entry(names, command->summary);
}

/* The commands of a peer. Commands of groups are listed by `natter GROUP --help`. */
static void print_commands(enum command_peer peer, const char *title)
{
    printf("\n%s\n", title);
    for (const struct command *const *row = command_all; *row != NULL; row++) {
        if ((*row)->peer == peer && strchr((*row)->name, ' ') == NULL)
            print_command(*row, (*row)->name);
    }
    for (const struct command_group *group = command_groups; group->name != NULL; group++) {
        char name[HELP_COLUMN];

        snprintf(name, sizeof name, "%s ...", group->name);
        if (group->peer == peer)
            print_entry(name, group->summary);
    }
}

void help_print_group(const struct command_group *group)
{
    printf("natter %s: %s\n\nUsage: natter %s COMMAND [ARGUMENTS] [OPTIONS]\n"
           "       natter %s COMMAND --help\n\nCommands\n",
           group->name, group->summary, group->name, group->name);
    for (const struct command *const *row = command_all; *row != NULL; row++) {
        const char *word = command_word_in_group(*row, group);

        if (word != NULL)
            print_command(*row, word);
    }
}

void help_print_program(const struct args_spec *spec)
{
    puts("natter: " HELP_SUMMARY "\n"
         "\n"
         "Usage: natter COMMAND [ARGUMENTS] [OPTIONS]\n"
         "       natter COMMAND --help");
#define PRINT_COMMANDS(peer, title) print_commands(peer, title);
    COMMAND_PEERS(PRINT_COMMANDS)
#undef PRINT_COMMANDS
    print_groups(spec->groups, NULL);
    puts("\nEnvironment");
    for (const struct help_variable *row = help_variables; row->name != NULL; row++)
        print_entry(row->name, row->help);
    print_statuses(false);
}

void help_print_command(const struct command *command)
{
    const struct args_operand *operand;

    printf("natter %s: %s\n\nUsage: natter %s", command->name, command->summary, command->name);
    for (operand = command->operands; operand->name != NULL && *operand->name != '-'; operand++)
        printf(operand->is_required ? " %s" : " [%s]", operand->name);
    printf(" [OPTIONS]");
    if (operand->name != NULL)
        printf(" [%s]", operand->name);
    putchar('\n');
    for (operand = command->operands; operand->name != NULL; operand++) {
        if (operand == command->operands)
            putchar('\n');
        print_entry(operand->name, operand->help);
    }
    printf("\n%s", command->details);
    print_groups(command->groups, command->defaults);
    printf("\nExamples\n%s", command->examples);
    print_statuses(command->is_check);
}
