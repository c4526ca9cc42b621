/* traffic_sum: adds up the answers of several nodes to TRAFFICZ (docs/reference/monitoring.md).
 *
 * Rows of accounts and subjects are added up. Rows of clients stay apart, and get the name of their "node", and its
 * "node_id".
 *
 * Ownership  Owns its rows until traffic_sum_fini().
 * Threads    One for each sum.
 * Limits     Keeps the TRAFFIC_SUM_ROWS_MAX busiest rows of each list. If memory runs out, rows are missing. */
#ifndef NATTER_LIB_NATS_TRAFFIC_SUM_H
#define NATTER_LIB_NATS_TRAFFIC_SUM_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>

#define TRAFFIC_SUM_ROWS_MAX 1024
#define TRAFFIC_SUM_LISTS 5

/* Begins as zeros, except <is_by_bytes>. */
struct traffic_sum {
    bool is_by_bytes;                 /* the order; otherwise by messages */
    json_t *lists[TRAFFIC_SUM_LISTS]; /* rows by their keys */
    double seconds;                   /* the longest window */
    size_t disabled;                  /* nodes with no_traffic_stats */
};

/* How many rows to request from each node to show <limit>. A subject can be busy in the cluster, but not among the
 * first on each node. */
static inline size_t traffic_sum_node_limit(size_t limit)
{
    return limit < TRAFFIC_SUM_ROWS_MAX - 100 ? limit + 100 : TRAFFIC_SUM_ROWS_MAX;
}

/* Adds a node's traffic report. False if it is not one. Unknown members are ignored, and invalid values count as 0 or
 * "". <answer> is {"server":{"id"},"data":REPORT}. */
bool traffic_sum_add(struct traffic_sum *sum, const json_t *answer, const char *node);

/* Returns {"seconds","disabled_nodes","accounts","subjects","clients","no_subscribers","lost"} with at most <limit>
 * rows in each list, the busiest first. The caller frees it. NULL when out of memory. */
json_t *traffic_sum_result(const struct traffic_sum *sum, size_t limit);

void traffic_sum_fini(struct traffic_sum *sum);

#endif
