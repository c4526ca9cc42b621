/* memory_budget: how close the node is to its memory budget.
 *
 * From 85 % of the budget the node applies backpressure, from 95 % it also closes the slowest consumers. Each level
 * ends 5 % below the point where it began, so that the node does not switch back and forth:
 *
 *       0 ................... 80 %      85 %      90 %      95 %      100 %
 *         NORMAL ------------------------>|
 *                              |<---- SHORT ---------------->|
 *                                                 |<--------- CRITICAL
 *
 * This module only computes the level; pressure.h acts on it. Only the last two functions read from the system.
 *
 * Threads   A budget belongs to one thread. */
#ifndef NATTER_NODE_RUNTIME_SYSTEM_MEMORY_BUDGET_H
#define NATTER_NODE_RUNTIME_SYSTEM_MEMORY_BUDGET_H

#include "lib/base/system_file.h"

#include <stdbool.h>
#include <stdint.h>

#define MEMORY_BUDGET_NONE 0

/* The levels begin and end at these percentages of the budget. */
#define MEMORY_HIGH_ENTER 85
#define MEMORY_HIGH_LEAVE 80
#define MEMORY_CRITICAL_ENTER 95
#define MEMORY_CRITICAL_LEAVE 90

enum memory_level {
    MEMORY_NORMAL,
    MEMORY_HIGH,    /* stop reading from publishers for a while */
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

/* Returns the level that applies to publishers and consumers, if waiting messages use <message_bytes>. Pausing or
 * closing clients frees only that memory, so it does not help a node that is full of subscriptions. Therefore nobody
 * is paused while messages use less than 1/12 of the budget, and the level is not critical below 1/6. */
#define MESSAGES_UNSLOWED_PART 12
#define MESSAGES_UNCLOSED_PART 6
enum memory_level memory_budget_level_for_messages(const struct memory_budget *budget,
                                                   uint64_t message_bytes);

/* The bytes that this process has allocated and not freed; 0 with a sanitizer. It visits each hole in the heap, which
 * can take milliseconds. Other threads wait meanwhile if they allocate. */
uint64_t memory_allocated_bytes(void);

/* The resident memory of this process. False if the system does not say. */
bool memory_used_bytes(const struct system_dirs *dirs, uint64_t *out);

#endif
