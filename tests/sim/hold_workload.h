/* hold_workload: one run of the simulation in which receivers fall behind, determined by its seed.
 *
 * 1 to 3 nodes have 1 to 4 shards each. Their clients publish large messages to each other in a cycle, to a queue group
 * and to everybody, and read in small amounts or not at all. Meanwhile clients leave, drain and change their shard,
 * nodes reload, drain and crash, the network splits, and allocations fail.
 *
 *   - Every hold (node/broker/shard/pace.h) ends, even if nobody reads any more, and all input is then processed.
 *   - No message arrives twice, or before an earlier one of its publisher.
 *
 * Threads  One. */
#ifndef NATTER_TESTS_SIM_HOLD_WORKLOAD_H
#define NATTER_TESTS_SIM_HOLD_WORKLOAD_H

#include "tests/sim/workload.h"

/* Ignores workload->nodes. */
void hold_workload_run(const struct workload *workload, struct workload_report *report);

#endif
