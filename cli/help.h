/* help: prints --help, using the same tables as the parser.
 *
 * Threads   One. Prints to standard output. */
#ifndef NATTER_CLI_HELP_H
#define NATTER_CLI_HELP_H

#include "cli/base/command.h"

#define HELP_SUMMARY "publish and subscribe on natter or any NATS server, and manage a cluster"
#define HELP_OPTION_SIZE 512

struct help_variable {
    const char *name; /* of an environment variable; NULL ends the table */
    const char *help;
};
extern const struct help_variable help_variables[];

/* Writes the explanation of an option with its default. <defaults> may be NULL. */
void help_write_option(char out[HELP_OPTION_SIZE], const struct args_option *row,
                       const void *defaults);

/* Top-level help: commands, common options, environment, exit statuses. */
void help_print_program(const struct args_spec *spec);

/* Help for a group: its commands. */
void help_print_group(const struct command_group *group);

/* Help for one command: usage, operands, options with defaults, examples, exit statuses. */
void help_print_command(const struct command *command);

#endif
