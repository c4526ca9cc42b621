/* workload: one run of the simulation, determined by its seed.
 *
 *     form    2 to 12 nodes find each other. Half of the runs have 1 to 3 lookup daemons, and in most of those the
 *             nodes know nothing else.
 *     settle  Clients subscribe; interest becomes exact.
 *     exact   Every message must arrive; sometimes once more without any lookup daemon.
 *     leave   Members join and leave queue groups while messages are in flight. No message is lost.
 *     slow    Sometimes the subscriptions on one node change while its lines are slow and full.
 *     faults  Hosts crash, stop, move and pause; wires are cut or slow; clients come, go and stop reading. No message
 *             may arrive twice, out of order or without a subscription.
 *     heal    Within a bounded time all nodes and daemons know everything again, and nothing else.
 *     exact   As above.
 *     rename  Sometimes the nodes restart with another cluster name, one after another, and find each other again.
 *     end     The clients leave; nothing of them is left.
 *     count   Sometimes new clients lose messages. The nodes must count them: see losses.h.
 *
 * Threads  One. */
#ifndef NATTER_TESTS_SIM_WORKLOAD_H
#define NATTER_TESTS_SIM_WORKLOAD_H

#include <stdbool.h>
#include <stdint.h>

struct workload {
    uint64_t seed;
    unsigned nodes;     /* 0: 2 to 12, by the seed */
    bool is_live;       /* see sim.h */
    const char *replay; /* see trace.h */
};

/* The results of a run. */
struct workload_report {
    unsigned nodes;
    double formed_seconds; /* all times are virtual */
    double healed_seconds;
    double virtual_seconds;
    uint64_t steps;
    uint64_t published;
    uint64_t received;
    uint64_t lost;
    uint64_t evicted; /* by full stores */
    uint64_t failed_allocations;
};

/* Runs the workload. Any error ends the process: see trace.h. */
void workload_run(const struct workload *workload, struct workload_report *report);

#endif
