/* losses: compares what the nodes have counted as lost with what subscribers miss. README.md defines the sum.
 *
 * Threads  One. */
#ifndef NATTER_TESTS_SIM_LOSSES_H
#define NATTER_TESTS_SIM_LOSSES_H

#include <stdint.h>

struct sim;

/* The counters of all running nodes, for the accounts of clients. */
struct sim_losses {
    uint64_t lost;
    uint64_t refused; /* the part of <lost> that no member of a queue group could take */
    uint64_t perhaps; /* with those of routes, which belong to no account */
};

struct sim_losses sim_losses_counted(struct sim *sim);

/* Publishes while some things break, and checks the sum. All nodes must know each other, and have no clients.
 * Afterwards the caller disconnects the clients, and waits until the cluster has healed. */
void sim_losses_run(struct sim *sim);

#endif
