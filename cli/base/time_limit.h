/* time_limit: ends the process if a call takes too long.
 *
 * libnats resolves names and performs TLS handshakes in calls that have no time limit and cannot
 * be cancelled. So a timer ends the whole process.
 *
 * Threads   The main thread sets the limit; the timer's thread ends the process. One limit at a
 *           time. */
#ifndef NATTER_CLI_BASE_TIME_LIMIT_H
#define NATTER_CLI_BASE_TIME_LIMIT_H

#include "cli/base/command.h"

/* After <limit_ms>, calls <report> with <arg> and ends the process with <status>, unless
 * time_limit_clear() is called first. Returns false if the timer cannot be created. */
bool time_limit_set(int64_t limit_ms, enum command_status status, void (*report)(void *arg),
                    void *arg);
void time_limit_clear(void);

#endif
