/* memory_budget: how close the node is to its memory budget.
 *
 * From 85 % of the budget the node slows publishers down, from 95 % it also closes the slowest consumers. Each level
 * ends 5 % below the point where it began, so that the node does not switch back and forth:
 *
 *       0 ................... 80 %      85 %      90 %      95 %      100 %
 *         NORMAL ------------------------>|
 *                              |<---- SHORT ---------------->|
 *                                                 |<--------- CRITICAL
 *
 * This module only computes the level; pressure.h acts on it. Only memory_used_bytes() reads from the system.
 *
 * Threads   A budget belongs to one thread. */
#ifndef NATTER_NODE_RUNTIME_SYSTEM_MEMORY_BUDGET_H
#define NATTER_NODE_RUNTIME_SYSTEM_MEMORY_BUDGET_H

#include "lib/base/system_file.h"

#include <stdbool.h>
#include <stdint.h>

#define MEMORY_BUDGET_NONE 0

/* The levels begin and end at these percentages of the budget. */
#define MEMORY_SHORT_ENTER 85
#define MEMORY_SHORT_LEAVE 80
#define MEMORY_CRITICAL_ENTER 95
#define MEMORY_CRITICAL_LEAVE 90

enum memory_level {
    MEMORY_NORMAL,
    MEMORY_SHORT,   /* stop reading from publishers for a while */
    MEMORY_CRITICAL /* close the slowest consumers as well */
};

struct memory_budget {
    uint64_t bytes; /* MEMORY_BUDGET_NONE: the level is always MEMORY_NORMAL */
    enum memory_level level;
};

/* The default budget: three quarters of the control group's limit, because the kernel counts socket buffers against
 * that limit too. MEMORY_BUDGET_NONE if there is no limit. */
uint64_t memory_budget_default(uint64_t cgroup_limit_bytes);

/* Returns the level for <used_bytes>. */
enum memory_level memory_budget_update(struct memory_budget *budget, uint64_t used_bytes);

/* The resident memory of this process. False if the system does not say. */
bool memory_used_bytes(const struct system_folders *folders, uint64_t *out);

#endif
