/* job_workload: one run of the simulation with a work queue, determined by its seed. job_oracle.h checks it.
 *
 * 1 to 5 nodes have 1 or 2 shards each. Clients at all nodes publish jobs, at times more than the workers can do. Some
 * workers take only a part of the subjects. Each run has four phases, chosen at random.
 *
 *     calm       Nothing changes. Jobs keep their order.
 *     shifts     Workers come, move to other shards, and leave in order. No job is lost.
 *     failures   Workers also hang, or disconnect in the middle of a job.
 *     away       All workers are away for five seconds, and return one by one. No job is lost or overtaken.
 *     overflow   They stay away until the queue is full and jobs expire. These become dead letters.
 *     restart    All nodes drain and restart, one or two at a time, with or without workers. One node may lack the
 *                rule. No job is lost.
 *     reload     Nodes reload. One of them loses the rule for a while. No job is lost.
 *     kill       Nodes crash or stop at once, and start again.
 *     partition  The network splits, or single lines are cut, or a node is paused.
 *
 * Threads  One. */
#ifndef NATTER_TESTS_SIM_JOB_WORKLOAD_H
#define NATTER_TESTS_SIM_JOB_WORKLOAD_H

#include "tests/sim/workload.h"

/* Ignores workload->nodes. */
void job_workload_run(const struct workload *workload, struct workload_report *report);

#endif
