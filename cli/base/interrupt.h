/* interrupt: handles Ctrl-C and SIGTERM for commands that need to finish cleanly.
 *
 * The first signal sets a flag that the command checks. The second one ends the process.
 *
 * Threads   The main thread. Affects the whole process. */
#ifndef NATTER_CLI_BASE_INTERRUPT_H
#define NATTER_CLI_BASE_INTERRUPT_H

#include "cli/base/command.h"

/* Longest wait before checking for signals and for a closed output. */
#define INTERRUPT_POLL_MS 100

/* Installs the handlers. */
void interrupt_catch(void);
bool interrupt_received(void);

/* The exit status for an unfinished command: it depends on the signal. */
enum command_status interrupt_status(void);

#endif
