/* service_health: `natter service list` with a lookup daemon, which knows the health and address of each instance.
 *
 * Threads   The main thread. */
#ifndef NATTER_CLI_COMMANDS_SERVICES_SERVICE_HEALTH_H
#define NATTER_CLI_COMMANDS_SERVICES_SERVICE_HEALTH_H

#include "cli/query/daemon.h"

struct service_options {
    struct daemon_list_options list;
    const char *name; /* NULL: all services */
    const char *id;   /* NULL: all instances */
    const char *tag;
    const char *zone;
    bool wants_health;
    bool wants_addresses;
    bool watches;
    bool waits;
    int64_t wait_timeout_ms;
};

/* Lists the services, or the instances of one; once, or whenever they change. Reports errors itself. */
enum command_status service_health_list(const struct service_options *o);

#endif
