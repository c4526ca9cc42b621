/* sidecar: keeps one instance of a service registered, with the result of its health checks.
 *
 * It connects once each check has a result, and starts over whenever its connection ends. Standby connections keep the
 * instance registered at further nodes, so that it survives the failure or isolation of one. They are best effort, and
 * report no errors. They go to distinct nodes, chosen at random among all addresses of the servers that the first
 * connection knows. A single address, such as a load balancer's, gets none.
 *
 * Ownership  A sidecar must not move until sidecar_stop(). Its texts must live as long. */
#ifndef NATTER_CLI_COMMANDS_SERVICES_SIDECAR_H
#define NATTER_CLI_COMMANDS_SERVICES_SIDECAR_H

#include "cli/client/micro_service.h"
#include "cli/commands/services/health_check.h"

constexpr size_t SIDECAR_CONNECTIONS_MAX = 3;

struct sidecar_link {
    struct micro_service_link link;
    struct sidecar *sidecar;
    bool is_started;
    bool is_refused;
    uint64_t retry_ns; /* when to start it again */
    uint64_t retry_ms;
};

/* Set the first members, and leave the others zero. */
struct sidecar {
    const struct command_common *common;
    size_t connection_count; /* from 1 to SIDECAR_CONNECTIONS_MAX */
    struct micro_service service;
    struct health_checks checks; /* its label is that of the instance */
    bool awaits_permission;      /* a refusal is not final. The first registration sets this, too */

    struct sidecar_link links[SIDECAR_CONNECTIONS_MAX]; /* the first, and the standbys */
    char name[100];                                     /* of its connections */
    json_t *node_by_address; /* avoids connecting again only to find a node that is in use */
    uint64_t open_count;     /* of the first connection, when its subscriptions were sent */
    uint64_t ping;           /* whose PONG confirms them */
    uint64_t registered_ns;  /* 0: not yet on this connection */
    bool has_warned;
};

/* Starts the checks. */
void sidecar_start(struct sidecar *s);

/* Call it after each turn of the loop, and at least every INTERRUPT_POLL_MS. Returns COMMAND_DONE, or reports an error
 * that another attempt would hardly cure. The sidecar may still be used then, and tries again with growing delays. */
enum command_status sidecar_advance(struct sidecar *s);

/* Deregisters the instance, and ends its checks. */
void sidecar_stop(struct sidecar *s);

#endif
