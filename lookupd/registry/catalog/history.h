/* history: the load of each node in the last ten minutes and the last hour, for charts.
 *
 *     samples   | 0 | 1 | 2 | ... | 119 |     a ring with one sample each five seconds; all nodes share the position
 *     hour      |   0   |  ...  | 119 |     another ring; each sample is the mean of six from the first
 *
 * Ownership  The history owns its nodes. One that has left stays until its last sample is too old: for an hour, or for
 *            ten minutes while there are more than HISTORY_GONE_NODES_MAX nodes.
 * Threads    One.
 * Memory     10 KiB for each node. Without memory, or beyond HISTORY_NODES_MAX, a node has no history. */
#ifndef NATTER_LOOKUPD_REGISTRY_CATALOG_HISTORY_H
#define NATTER_LOOKUPD_REGISTRY_CATALOG_HISTORY_H

#include "lib/base/bytes.h"
#include "lib/base/table.h"

#include <stdbool.h>
#include <stdint.h>

#define HISTORY_INTERVAL_NS (UINT64_C(5) * 1000 * 1000 * 1000)
#define HISTORY_SAMPLES 120
#define HISTORY_HOUR_STEP 6 /* intervals in a sample of the hour */
#define HISTORY_NODES_MAX 5000
#define HISTORY_GONE_NODES_MAX 1000
/* Reports come every 5 s from natter nodes, and every 10 or 30 s from nats-servers. After this time without one, the
 * load is unknown. */
#define HISTORY_STALE_NS (UINT64_C(40) * 1000 * 1000 * 1000)

enum history_series {
    HISTORY_CONNECTIONS,
    HISTORY_CPU,            /* percent of one core */
    HISTORY_MEM,            /* bytes */
    HISTORY_SLOW_CONSUMERS, /* since the node started */
    /* Reported as totals, and kept as rates per second. */
    HISTORY_IN_CLIENT_MSGS,
    HISTORY_OUT_CLIENT_MSGS,
    HISTORY_IN_CLIENT_BYTES,
    HISTORY_OUT_CLIENT_BYTES,
    HISTORY_IN_ROUTE_MSGS,
    HISTORY_OUT_ROUTE_MSGS,
    HISTORY_SERIES
};

#define HISTORY_FIRST_RATE HISTORY_IN_CLIENT_MSGS

struct history_report {
    uint64_t at_ns; /* when it arrived; 0: none yet */
    double values[HISTORY_SERIES];
};

struct history_node {
    struct history_node *next;
    struct history_node **back; /* see list.h */
    char *id;
    char *name;
    struct history_report last;
    float current[HISTORY_SERIES]; /* computed from the last two reports; NAN: unknown */
    float samples[HISTORY_SERIES][HISTORY_SAMPLES];
    float hour[HISTORY_SERIES][HISTORY_SAMPLES];
    uint64_t step; /* of its latest sample */
};

struct history {
    struct history_node *nodes;
    struct table by_id;
    uint64_t step;        /* counts samples; the positions in the rings follow from it */
    uint64_t due_ns;      /* of the next sample */
    uint64_t end_wall_ns; /* when the latest sample was taken */
};

/* Takes the first sample after HISTORY_INTERVAL_NS. Call it when the first node registers, while the history is
 * empty. */
void history_start(struct history *history, uint64_t now_ns);
void history_fini(struct history *history);

/* Begins the next sample if it is due: the load of each node is unknown until history_put(). Returns false if it is not
 * due. */
bool history_advance(struct history *history, uint64_t now_ns, uint64_t wall_ns);

/* Stores a node's latest report in the current sample. */
void history_put(struct history *history, const char *id, const char *name,
                 const struct history_report *report, uint64_t now_ns);

/* NULL if there is none. */
struct history_node *history_find(const struct history *history, const char *id);

/* The sample taken <age> intervals before the latest; NAN if unknown. */
float history_sample(const struct history *history, const struct history_node *node,
                     enum history_series series, uint32_t age);

/* The same for the hour, and the time of its latest sample. */
float history_hour_sample(const struct history *history, const struct history_node *node,
                          enum history_series series, uint32_t age);
uint64_t history_hour_end_wall_ns(const struct history *history);

void history_check(const struct history *history);

#endif
