/* check: the result of a check, as Nagios, Icinga and others read it.
 *
 *     CONNECTION OK: connected in 1.4 ms | connect_time=0.0014s;0.5;1
 *
 * The line is on standard output. The exit status is one of COMMAND_CHECKS. Errors that other
 * modules report end the process as CRITICAL.
 *
 * Threads   The main thread. */
#ifndef NATTER_CLI_COMMANDS_SERVERS_CHECK_H
#define NATTER_CLI_COMMANDS_SERVERS_CHECK_H

#include "cli/base/command.h"
#include "lib/base/buffer.h"

struct check {
    enum command_status status;
    struct buffer problems;    /* first: monitoring systems show the beginning of the line */
    struct buffer text;        /* of the other values */
    struct buffer performance; /* the part after '|' */
};

/* Limits for a value; 0: none. */
struct check_limits {
    double warning;
    double critical;
    bool are_minimums; /* small values are bad */
};

/* <name> begins the line, such as "CONNECTION". One check in a process. */
void check_begin(struct check *check, const char *name);

/* Adds a value, its explanation, and the state that follows from its limits. <unit> is "s", "B",
 * "%", "c" (a counter) or "". */
__attribute__((format(printf, 6, 7))) void check_value(struct check *check, const char *label,
                                                       double value, const char *unit,
                                                       struct check_limits limits,
                                                       const char *format, ...);

/* Adds a text with its state. */
void check_add(struct check *check, enum command_status status, const char *text);

/* Prints the line, and returns the exit status. */
enum command_status check_end(struct check *check);

#endif
