/* histogram: durations in fixed space, with a known error.
 *
 * Each power of two has HISTOGRAM_STEPS buckets, so results are at most 1/HISTOGRAM_STEPS too high.
 *
 * Threads  One at a time. */
#ifndef NATTER_CLI_LOAD_HISTOGRAM_H
#define NATTER_CLI_LOAD_HISTOGRAM_H

#include <stdint.h>

#define HISTOGRAM_STEPS 64
#define HISTOGRAM_POWERS 42 /* the last one holds 2^47 ns: 39 hours */

struct histogram {
    uint64_t count;
    uint64_t buckets[HISTOGRAM_POWERS * HISTOGRAM_STEPS];
};

void histogram_add(struct histogram *h, uint64_t value_ns);

/* The smallest value that <per_mille>/1000 of all values do not exceed; 0: empty. */
uint64_t histogram_quantile(const struct histogram *h, unsigned per_mille);

#endif
