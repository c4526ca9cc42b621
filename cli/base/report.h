/* report: prints errors and notices on standard error.
 *
 * --quiet suppresses notices, such as "listening on orders.>". Each text is one line that begins
 * with the program's name. On a terminal, errors are red and notices are dim.
 *
 * Threads   Any, after report_open(). Each line is written at once. */
#ifndef NATTER_CLI_BASE_REPORT_H
#define NATTER_CLI_BASE_REPORT_H

#include "cli/base/command.h"

#include <unistd.h>

#define REPORT_LINE_MAX 1024 /* bytes; longer lines are cut */

#define RED "\033[31m"
#define GREEN "\033[32m"
#define YELLOW "\033[1;33m"
#define DIM "\033[2m"
#define PLAIN "\033[0m"

/* Call once before reporting anything. */
void report_open(bool is_quiet);

/* For errors that end a function: the first returns false, and the second returns <status>. */
__attribute__((format(printf, 1, 2))) bool report_error(const char *format, ...);
__attribute__((format(printf, 2, 3))) enum command_status report_failure(enum command_status status,
                                                                         const char *format, ...);

/* Ends the process unless <has_memory>. */
static inline void report_need_memory(bool has_memory)
{
    if (!has_memory)
        _exit((int)report_failure(COMMAND_FAILED, "out of memory"));
}

__attribute__((format(printf, 1, 2))) void report_notice(const char *format, ...);

/* While this is on, an error is not printed if it equals the one before. */
void report_skip_repeats(bool is_on);

/* From now on, calls <fn> for an error instead of printing it. NULL ends that. */
void report_errors_to(void (*fn)(const char *text));

/* True if colour may be written to <fd>: it is a terminal that supports colour, and NO_COLOR is
 * not set. */
bool report_colour_suits(int fd);

/* "s" unless <count> is 1: "1 message", "2 messages". */
#define REPORT_PLURAL(count) ((count) == 1 ? "" : "s")

#endif
