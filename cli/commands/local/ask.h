/* ask: asks the user on the terminal.
 *
 * Questions go to standard error, answers come from standard input. If that is not a terminal,
 * nothing is asked.
 *
 * Threads   The main thread. */
#ifndef NATTER_CLI_COMMANDS_LOCAL_ASK_H
#define NATTER_CLI_COMMANDS_LOCAL_ASK_H

#include <stdbool.h>
#include <stddef.h>

#define ASK_SECRET_SIZE 1024

/* True if the answer begins with 'y'. False without a terminal. */
bool ask_yes(const char *question);

/* Reads a password without showing it. Returns false and leaves *out unchanged without a
 * terminal. Overwrite *out after use. */
bool ask_secret(const char *question, char out[ASK_SECRET_SIZE]);

/* Reads a line of standard input, also without a terminal, and drops its line break and a byte order mark. Does not
 * buffer, so that no copy stays in memory. If the line does not fit or is not text, reports that, leaves <out> empty
 * and returns false. */
bool ask_read_line(char *out, size_t size);

#endif
