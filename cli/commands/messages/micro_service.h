/* micro_service: makes a responder a NATS micro-service, as described in ADR-32.
 *
 * It answers $SRV.PING, $SRV.INFO and $SRV.STATS, so `natter services`, `nats micro` and others
 * find it. It has one endpoint.
 *
 * Threads   The main thread calls these functions. A thread of libnats answers, even while the main
 *           thread is busy. One service in a process: libnats may still call it after the
 *           connection has been closed. */
#ifndef NATTER_CLI_COMMANDS_MESSAGES_MICRO_SERVICE_H
#define NATTER_CLI_COMMANDS_MESSAGES_MICRO_SERVICE_H

#include "cli/client/connection.h"

#include <stdint.h>

#define MICRO_SERVICE_QUEUE "q" /* the queue group of services that do not choose one */

struct micro_service_options {
    const char *name; /* letters, digits, '-' and '_'; NULL: made from <subject> */
    const char *description;
    const char *subject;
    const char *queue;
};

/* Reports a name that is not allowed and returns false. */
bool micro_service_check_name(const char *name);

/* Subscribes. The texts must live as long as the process. */
natsStatus micro_service_start(struct connection *c, const struct micro_service_options *options);

/* Counts a request that took <ns>. <error>: why it failed; NULL: it did not. */
void micro_service_count(uint64_t ns, const char *error);

#endif
