/* key_workload: one run of the simulation with a rule of queue_groups, determined by its seed.
 *
 * The key is a token or a header, or the group has a single active member. 1 to 5 nodes have 1 to 3 shards each. In
 * each round something changes while clients at all nodes publish, and then they publish while members stay.
 *
 *   - No message ever arrives twice. None is lost, unless a node ends or the network splits.
 *   - While members stay, all messages of a key reach one member, and those of each publisher in order. In a partition
 *     that holds for each side.
 *   - No key moves because of a reload, a silent member, a member that changes its shard, or a partition that is over.
 *   - If the members of one node change, no key moves between the members of other nodes.
 *
 * Threads  One. */
#ifndef NATTER_TESTS_SIM_KEY_WORKLOAD_H
#define NATTER_TESTS_SIM_KEY_WORKLOAD_H

#include "tests/sim/workload.h"

/* Ignores workload->nodes. */
void key_workload_run(const struct workload *workload, struct workload_report *report);

#endif
