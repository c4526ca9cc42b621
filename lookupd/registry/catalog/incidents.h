/* incidents: what has happened to nodes, clients and services in the last days, in the order of time.
 *
 * The list is only in memory, and each lookup daemon has its own.
 *
 * Ownership  The list owns its incidents. A pointer to one is valid until the next change.
 * Threads    One.
 * Limits     Incidents of nodes and those of clients have INCIDENTS_MAX and INCIDENTS_BYTES_MAX each, so neither can
 *            push out the other. At a limit, the account with the most incidents loses its oldest. For nodes, the most
 *            frequent kind does.
 *            Those of services and leaf nodes count as those of clients.
 * Cost       Adding looks at each entry once. */
#ifndef NATTER_LOOKUPD_REGISTRY_CATALOG_INCIDENTS_H
#define NATTER_LOOKUPD_REGISTRY_CATALOG_INCIDENTS_H

#include "lib/base/clock.h"
#include "lib/base/text.h"

#include <stdbool.h>
#include <stddef.h>

#define INCIDENTS_MAX 5000
#define INCIDENTS_BYTES_MAX ((size_t)1 << 20) /* of their texts */
#define INCIDENTS_KEPT_NS (CLOCK_NS_PER_SEC * 3600 * 24 * 7)
#define INCIDENTS_SHARES 1024 /* accounts with the same hash count as one */
#define INCIDENT_TEXT_MAX 255 /* bytes; longer texts are cut */

enum incident_kind {
    INCIDENT_JOINED,
    INCIDENT_LEFT,
    INCIDENT_LOST,
    INCIDENT_RETURNED, /* the same process as the lost one */
    INCIDENT_REPLACED, /* the cluster has as many nodes as before it was lost */
    INCIDENT_DISMISSED,
    INCIDENT_DRAINED,
    INCIDENT_UNDRAINED,
    INCIDENT_REBALANCING,
    INCIDENT_REBALANCED,   /* whatever the result is */
    INCIDENT_CUT_OFF,      /* a client */
    INCIDENT_SERVICE_DOWN, /* it has no healthy instance */
    INCIDENT_SERVICE_UP,
    INCIDENT_INSTANCE_BROKEN, /* silent or failing */
    INCIDENT_INSTANCE_RECOVERED,
    INCIDENT_KINDS
};

enum incident_text {
    INCIDENT_CLUSTER,
    INCIDENT_NODE,
    INCIDENT_NODE_ID,
    INCIDENT_ZONE, /* of a node that is gone */
    INCIDENT_REASON,
    INCIDENT_BY, /* a user of the HTTP API */
    INCIDENT_CLIENT,
    INCIDENT_USER,
    INCIDENT_ACCOUNT,
    INCIDENT_IP,
    INCIDENT_SERVICE,
    INCIDENT_INSTANCE, /* its ID */
    INCIDENT_TEXTS
};

struct incident {
    enum incident_kind kind;
    uint64_t at_ns; /* wall clock, in whole milliseconds */
    uint64_t cid;   /* INCIDENT_CUT_OFF */
    uint32_t nodes; /* INCIDENT_LOST: the size of the cluster before; 0: no node is missing */
    bool is_silent; /* INCIDENT_LOST: it has stopped responding, and not closed its connection */
    bool is_hung;   /* INCIDENT_LOST: as in struct server_session */
    /* INCIDENT_LOST: when the node was last heard, by the wall clock. 0 if a connection that was in use ended without
     * an error or a timeout, as it does when a process ends. */
    uint64_t heard_ns;
    const char *texts[INCIDENT_TEXTS]; /* in the list never NULL, and printable UTF-8 */
};

/* Whether a leaf node was lost, is back or was dismissed. Then the cluster is that of its hub. */
static inline bool incident_is_of_leaf(const struct incident *incident)
{
    return incident->kind <= INCIDENT_DISMISSED && text_is_set(incident->texts[INCIDENT_ACCOUNT]);
}

struct incident_entry {
    struct incident *incident;
    uint32_t node_hash; /* of the node's ID */
    uint16_t share;
    bool is_of_client;
};

struct incident_budget {
    size_t count;
    size_t bytes;
    uint16_t shares[INCIDENTS_SHARES]; /* incidents of each account, or kind */
};

/* All zero: empty. */
struct incidents {
    struct incident_entry *entries; /* the oldest first */
    size_t count;
    uint32_t cap;
    struct incident_budget budgets[2]; /* by is_of_client */
};

/* Adds a copy of <incident>, whose texts may be NULL. Does nothing if it is known already, too old, or if memory runs
 * out. */
void incidents_add(struct incidents *incidents, const struct incident *incident, uint64_t wall_ns);

void incidents_remove(struct incidents *incidents, size_t index);

/* Removes those that are older than INCIDENTS_KEPT_NS. */
void incidents_expire(struct incidents *incidents, uint64_t wall_ns);

/* The index of the first incident at or after this time. <count> if there is none. */
size_t incidents_find_time(const struct incidents *incidents, uint64_t wall_ns);

const char *incident_kind_name(enum incident_kind kind); /* such as "node.lost" */

void incidents_fini(struct incidents *incidents);

#endif
