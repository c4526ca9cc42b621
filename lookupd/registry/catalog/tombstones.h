/* tombstones: servers that left recently, and why.
 *
 * Ownership  The list owns its texts.
 * Threads    One.
 * Limits     TOMBSTONES_MAX; the oldest are dropped first, but lost nodes after the others, and after leaf nodes.
 *            TOMBSTONES_LEAFS_MAX leaf nodes of each account. */
#ifndef NATTER_LOOKUPD_REGISTRY_CATALOG_TOMBSTONES_H
#define NATTER_LOOKUPD_REGISTRY_CATALOG_TOMBSTONES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define TOMBSTONES_MAX 1000
#define TOMBSTONES_LEAFS_MAX 10

/* Why a node is no longer registered. */
enum departure {
    DEPARTURE_CLOSED, /* its connection has ended without notice */
    DEPARTURE_SILENT,
    DEPARTURE_LEFT,
    DEPARTURE_TOMBSTONED,
    DEPARTURE_STOPPED /* the daemon itself stops */
};

/* For the API and the log: "closed", "silent", "left", "tombstoned" or "stopped". */
const char *departure_name(enum departure reason);

struct tombstone {
    struct tombstone *next; /* the next older one */
    char *id;
    char *name;
    char *cluster; /* for a leaf node, that of its hub */
    char *account; /* of a leaf node, at its hub; "" for a node */
    char zone[64];
    uint32_t name_hash; /* bytes_hash(); set by tombstones_add() */
    enum departure reason;
    bool is_lost;          /* it left without notice */
    uint32_t nodes_before; /* of its cluster, while that has fewer; otherwise 0 */
    uint64_t since_wall_ns;
    uint64_t until_wall_ns;
    uint64_t until_ns;
};

struct tombstones {
    struct tombstone *first; /* the newest */
    size_t count;
};

/* Whether the node is a problem: see lost_nodes.h. */
static inline bool tombstone_is_missing(const struct tombstone *tombstone)
{
    return tombstone->nodes_before > 0;
}

static inline bool tombstone_is_leaf(const struct tombstone *tombstone)
{
    return tombstone->account[0] != '\0';
}

/* NULL if there is none. */
struct tombstone *tombstones_find(const struct tombstones *tombstones, const char *id);

void tombstones_remove(struct tombstones *tombstones, struct tombstone *tombstone); /* frees it */

/* Adds a copy of <template_of>. Does nothing if memory runs out. */
void tombstones_add(struct tombstones *tombstones, const struct tombstone *template_of);
void tombstones_forget(struct tombstones *tombstones, const char *id); /* the server is back */
void tombstones_expire(struct tombstones *tombstones, uint64_t now_ns);
uint64_t tombstones_next_due(const struct tombstones *tombstones); /* UINT64_MAX: never */
void tombstones_fini(struct tombstones *tombstones);

#endif
