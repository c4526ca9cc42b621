/* signal_command: sends a signal to a running program.
 *
 *     natter-node --signal reload                     to the only running natter-node
 *     natter-node --signal reload=4711                to this process
 *     natter-node --signal reload=/run/natter.pid     to the process whose ID is in this file
 *
 *     stop SIGKILL   quit SIGINT   term SIGTERM   reopen SIGUSR1   reload SIGHUP   ldm SIGUSR2
 *
 * <signals> in struct settings_program lists those that a program accepts.
 *
 * Threads   any. Allocates nothing. */
#ifndef NATTER_LIB_SETTINGS_SIGNAL_COMMAND_H
#define NATTER_LIB_SETTINGS_SIGNAL_COMMAND_H

#include "lib/settings/program.h"

#include <stdbool.h>
#include <sys/types.h>

struct signal_command {
    int signal;
    pid_t pid;
};

#define SIGNAL_COMMAND_PROBLEM_SIZE 512

/* Parses the value of --signal and finds the process. Without a process in <text>, it looks for the one that has the
 * program's name, or the name that this process was started with. Zombies and this process do not count.
 * Returns false, with a message in <problem>, if the signal is unknown or there is not exactly one such process. */
bool signal_command_read(const struct settings_program *program, const char *text,
                         struct signal_command *out, char problem[SIGNAL_COMMAND_PROBLEM_SIZE]);

/* Sends the signal. Returns false with errno set if that fails; ESRCH also if the process is a zombie.
 *
 * SIGHUP, SIGUSR1 and SIGUSR2 would end a server that the system is still loading. So this first waits up to five
 * seconds until the process blocks or handles the signal. */
bool signal_command_send(const struct signal_command *command);

#endif
