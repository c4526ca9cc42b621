/* sidecar_pool: runs one sidecar per service, each in a child process.
 *
 * The children are forked without exec, so no option or secret is passed on a command line. A child that ends is
 * started again after a second, and that delay doubles up to 32 s unless the child has lived that long. The kernel
 * kills the children when natter ends.
 *
 *     SIGHUP                     reads the services again, and starts a new child for each that has changed. The old
 *                                child runs until the new one takes over, or ends
 *     SIGTERM, SIGINT, SIGQUIT   kill all children, which deregisters their instances
 *
 * Threads   The main thread, before libnats or libcurl is used. Blocks those signals for good. */
#ifndef NATTER_CLI_COMMANDS_SERVICES_SIDECAR_POOL_H
#define NATTER_CLI_COMMANDS_SERVICES_SIDECAR_POOL_H

#include "cli/base/command.h"

#include <jansson.h>

struct sidecar_pool_options {
    /* Returns a new object that maps ids to services with a "name", or NULL after reporting an error. */
    json_t *(*read)(const void *arg);
    /* Runs in the child, and returns its exit status. The arguments live as long as the child. */
    enum command_status (*run)(const char *id, const json_t *service, const void *arg);
    const void *arg;
};

/* Returns COMMAND_DONE after a stop signal, or COMMAND_USAGE if the first read fails. After a later read has failed,
 * the children keep running. */
enum command_status sidecar_pool_run(const struct sidecar_pool_options *options);

/* Only in a child: kills the child that it replaces, if there is one. */
void sidecar_pool_take_over(void);

#endif
