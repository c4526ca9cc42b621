/* sidecar_pool: runs one sidecar for each service in a directory of Consul's files.
 *
 * SIGHUP reads the files again, and starts a new sidecar for each service that has changed. The old one runs until
 * lookup daemons have had time to list the new one, or until a check of the new one fails. */
#ifndef NATTER_CLI_COMMANDS_SERVICES_SIDECAR_POOL_H
#define NATTER_CLI_COMMANDS_SERVICES_SIDECAR_POOL_H

#include "cli/commands/services/sidecar.h"

struct sidecar_pool_options {
    const char *dir;
    const char *address; /* for services that have none; may be nullptr */
    const char *ca_file; /* for all checks; may be nullptr */
    /* The options that all sidecars have: the connections, the version and the description. */
    const struct sidecar *model;
};

/* Reads the files, and reports the number of services. Returns the result of consul_files_read(). */
json_t *sidecar_pool_read(const struct sidecar_pool_options *options);

/* Returns only if the first read fails. After a later read has failed, the sidecars keep running. */
enum command_status sidecar_pool_run(const struct sidecar_pool_options *options);

#endif
