/* supervisor: runs a program, and an assistant that lives as long as the program is meant to work.
 *
 * The assistant is a function in a process of its own, so nothing that happens to it affects the program. If it ends,
 * it starts again after SUPERVISOR_RESTART_MS.
 *
 *     SIGTERM, SIGINT, SIGQUIT             kill the assistant, and reach only the program, after a delay;
 *                                          a second one ends the delay
 *     SIGHUP, SIGUSR1, SIGUSR2, SIGWINCH   reach the program at once
 *
 * The program has a session of its own, so that Ctrl-C takes the same way. Its process group is killed when it ends,
 * and when natter is killed.
 *
 * Threads   The main thread, before the loop is used. Blocks those signals for good. */
#ifndef NATTER_CLI_BASE_SUPERVISOR_H
#define NATTER_CLI_BASE_SUPERVISOR_H

#include "cli/base/command.h"

#include <sys/types.h>

#define SUPERVISOR_RESTART_MS 10000

struct supervisor_options {
    const struct args_list *program; /* its name, which is searched in PATH, and its arguments */
    int64_t stop_delay_ms;
    enum command_status (*assist)(const void *arg);
    const void *arg;
};

/* Returns the program's exit status, like a shell: 128 plus the number of a signal that ended it, 127 if it does not
 * exist, 126 if it cannot be run. Reports errors. */
int supervisor_run(const struct supervisor_options *options);

/* Like fork(). The child has its own session, and gets <death_signal> when natter ends. */
pid_t supervisor_fork(int death_signal);

#endif
