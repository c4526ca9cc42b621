/* micro_service: makes a responder a NATS microservice, as described in ADR-32.
 *
 * It answers $SRV.PING, $SRV.INFO and $SRV.STATS, so `natter service`, `nats micro` and others
 * find it. It has one endpoint.
 *
 * Threads   A connection's owner calls these functions. A thread of libnats answers, even while the main
 *           thread is busy. One service in a process: libnats may still call it after the
 *           connection has been closed. */
#ifndef NATTER_CLI_CLIENT_MICRO_SERVICE_H
#define NATTER_CLI_CLIENT_MICRO_SERVICE_H

#include "cli/client/connection.h"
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

/* Subscribes. The texts must live as long as the process. On a later connection, the instance keeps its id.
 * A standby connection ignores <options>, and subscribes only to $SRV.*.NAME.ID, so broadcasts get one answer. */
natsStatus micro_service_start(struct connection *c, const struct micro_service_options *options);

/* Whether the server has refused $SRV.PING.NAME.ID on <c>, or has removed it in a reload. Only a new connection
 * registers the instance then. *seen is 0 for a new connection, and belongs to this function. After a reload has
 * removed subscriptions, it waits for the server. */
bool micro_service_is_refused(struct connection *c, uint64_t *seen);

/* Valid after micro_service_start(). */
const char *micro_service_id(void);

/* Sets the result of a health check, which the statistics then contain. <failure> is UTF-8; empty: it has passed.
 * <has_warning> counts only then, and only for Consul's API. Any thread may call it. */
void micro_service_set_check(const char *failure, bool has_warning);

/* Tells the lookup daemons at once whether the check fails, unless the connection is lost. Of the first
 * connection, it also notes the node and the address, which all connections report. Call it regularly. */
void micro_service_refresh(struct connection *c);

/* Whether the first connection is, or was last, at the server with this ID. Any thread may call it. */
bool micro_service_is_first_node(const char *id);

/* Counts a request that took <ns>. <error>: why it failed; NULL: it did not. */
void micro_service_count(uint64_t ns, const char *error);

#endif
