/* near_misses: looks for the subscriber that a message without subscribers was meant for.
 *
 * Asks all servers for the clients of the user's own account. Prints subscriptions with similar subjects, clients that a server has
 * disconnected, the servers that answered, and what to try next. If the user may not ask, it prints only the last.
 *
 * Threads   The main thread.
 * Limits    Waits NEAR_MISSES_WAIT_MS at most. Sees the first 1024 clients of each server. */
#ifndef NATTER_CLI_NEAR_MISSES_H
#define NATTER_CLI_NEAR_MISSES_H

#include "cli/tracer.h"

#define NEAR_MISSES_WAIT_MS 2000

/* <published>: the subject that was sent; <subject>: the same after mappings. */
void near_misses_print(const struct tracer *t, const char *account, const char *published,
                       const char *subject);

#endif
