/* micro_service: makes a responder a NATS microservice, as described in ADR-32.
 *
 * It answers $SRV.PING, $SRV.INFO and $SRV.STATS, so `natter service`, `nats micro` and others
 * find it. It has one endpoint. */
#ifndef NATTER_CLI_CLIENT_MICRO_SERVICE_H
#define NATTER_CLI_CLIENT_MICRO_SERVICE_H

#include "cli/client/connection.h"
#include "lib/base/clock.h"
#include "lib/nats/micro.h"

#include <jansson.h>
#include <stdint.h>

#define MICRO_SERVICE_QUEUE "q" /* the queue group of services that do not choose one */

struct micro_service_options {
    const char *name; /* letters, digits, '-' and '_' */
    const char *description;
    const char *version;
    json_t *metadata;    /* an object of strings; may be NULL */
    const char *subject; /* NULL: the endpoint only reports a check */
    const char *queue;
};

/* Reports a name that is not allowed and returns false. <what> is the option or operand. */
bool micro_service_check_name(const char *what, const char *name);

/* Whether it is an IP address or a host name. False for "0.0.0.0" and "::", which would send clients to their own
 * machine. */
bool micro_service_is_host(const char *text);

/* Adds "address" (NULL: none), "port" (0: none) and "tags" (an array of strings, or NULL) to an object of strings.
 * Returns false if the result breaks MICRO_SERVICE_METADATA_RULES, or memory runs out. */
#define MICRO_SERVICE_METADATA_RULES                                                               \
    "tags and metadata can have 16384 bytes in all, 64 keys of up to 256 bytes, and no line "      \
    "break in a tag"
bool micro_service_add_metadata(json_t *metadata, const char *address, uint32_t port,
                                const json_t *tags);

/* Set <options>, and leave the rest zero. The texts must outlive the service. */
struct micro_service {
    struct micro_service_options options;
    char id[23]; /* after the first micro_service_start() */
    char started[CLOCK_TEXT_SIZE];
    uint64_t request_count;
    uint64_t error_count;
    uint64_t busy_ns;
    char last_error[128];
    const char *check; /* "passing", "warning" or "failing"; NULL: it has none */
    char failure[320];
    char first_node
        [MICRO_NODE_ID_SIZE]; /* where the connection that is no standby is, or was last */
    char own_address[INET6_ADDRSTRLEN]; /* empty: the daemon derives it from that connection */
};

/* A service on one of its connections. */
struct micro_service_link {
    struct micro_service *service;
    struct connection connection;
    uint64_t failing_sid;
};

/* Subscribes on the link's connection, which need not be open yet. On a later connection, the instance keeps its id.
 * A standby connection subscribes only to $SRV.*.NAME.ID, so broadcasts get one answer. Returns false if memory runs
 * out. */
bool micro_service_start(struct micro_service_link *link, struct micro_service *service);

/* Whether this permissions violation refuses or removes $SRV.PING.NAME.ID. Only a new connection registers the instance
 * then. */
bool micro_service_is_refused(const struct micro_service *service, const char *denial);

/* Sets the result of a health check, which the statistics then contain. <failure> is UTF-8; empty: it has passed.
 * <has_warning> counts only then, and only for Consul's API. */
void micro_service_set_check(struct micro_service *service, const char *failure, bool has_warning);

/* Tells the lookup daemons at once whether the check fails. Call it when that may have changed. */
void micro_service_refresh(struct micro_service_link *link);

/* Notes the node and the address of the first connection, which all connections report. It must be open. */
void micro_service_locate(struct micro_service_link *first);

/* Counts a request that took <ns>. <error>: why it failed; NULL: it did not. */
void micro_service_count(struct micro_service *service, uint64_t ns, const char *error);

#endif
