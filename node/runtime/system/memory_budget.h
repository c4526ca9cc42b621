/* memory_budget: how close the node is to its memory budget.
 *
 * The memory is *high* from 85 % of the budget. That ends at 80 %, so that the node does not switch back and forth.
 *
 * This module only computes; pressure.h acts on it. Only the last three functions read from the system.
 *
 * Threads   A budget belongs to one thread. */
#ifndef NATTER_NODE_RUNTIME_SYSTEM_MEMORY_BUDGET_H
#define NATTER_NODE_RUNTIME_SYSTEM_MEMORY_BUDGET_H

#include "lib/base/cgroup.h"

#include <stdbool.h>
#include <stdint.h>

#define MEMORY_HIGH_ENTER 85 /* percent of the budget */
#define MEMORY_HIGH_LEAVE 80

struct memory_budget {
    uint64_t bytes;
    bool is_high;
};

/* The memory that the system lets this process use. */
struct memory_limit {
    uint64_t bytes;    /* never 0 */
    bool is_of_cgroup; /* otherwise it is all memory of the machine */
};

/* The default budget: three quarters of the limit. The rest is for the kernel, and for the node's overshoot. */
uint64_t memory_budget_default(uint64_t limit_bytes);

/* Returns the part of a control group's <kernel> memory that counts against <budget_bytes>.
 *
 * If the budget is below the default for <limit_bytes>, the kernel has the difference to itself. Objects count only as
 * far as <sockets> explain them, because the rest are caches, or belong to other processes. */
struct cgroup_kernel_memory memory_budget_count_kernel(struct cgroup_kernel_memory kernel,
                                                       uint64_t sockets, uint64_t budget_bytes,
                                                       uint64_t limit_bytes);

/* Sets <is_high> for <used_bytes>. */
void memory_budget_update(struct memory_budget *budget, uint64_t used_bytes);

/* Whether the memory is high, and waiting messages use at least 1/12 of the budget. Backpressure frees only their
 * memory, so it does not help a node that is full of subscriptions. */
bool memory_budget_is_under_pressure(const struct memory_budget *budget, uint64_t message_bytes);

/* Returns the limit of the control group, or the machine's memory if that is less. */
struct memory_limit memory_limit_read(const struct system_dirs *dirs);

/* The bytes that this process has allocated and not freed; 0 with a sanitizer. It visits each hole in the heap, which
 * can take milliseconds. Other threads wait meanwhile if they allocate. */
uint64_t memory_allocated_bytes(void);

/* The resident memory of this process. False if the system does not say. */
bool memory_used_bytes(const struct system_dirs *dirs, uint64_t *out);

#endif
