/* completion: lists the words that can follow on a command line, for shells.
 *
 * The scripts that `natter completion` prints run `natter --complete WORD...` each time the user
 * presses Tab. So they never need an update.
 *
 * Threads   The main thread. */
#ifndef NATTER_CLI_COMMANDS_LOCAL_COMPLETION_H
#define NATTER_CLI_COMMANDS_LOCAL_COMPLETION_H

#include "cli/base/command.h"

/* Prints the candidates for the last word, which may be empty, as "word<Tab>description". <words>
 * are all words after `natter`. <program> describes the options that may come before the command.
 * Returns false if a file name is expected. */
bool completion_print(int count, char **words, const struct args_spec *program);

#endif
