/* allocations: makes allocations fail at random during the turns of one node.
 *
 * The linker redirects the product's malloc(), calloc(), realloc() and strdup() to this module (--wrap). The
 * simulator's own files bypass it: see CMakeLists.txt.
 *
 * Threads  One. */
#ifndef NATTER_TESTS_SIM_ALLOCATIONS_H
#define NATTER_TESTS_SIM_ALLOCATIONS_H

#include <stdbool.h>
#include <stdint.h>

struct sim_node;

/* From now on, one of <one_in> allocations of the node fails. */
void allocations_begin_failing(struct sim_node *node, uint32_t one_in);

/* Returns how many allocations have failed. */
uint64_t allocations_end_failing(void);

bool allocations_fail_at(const struct sim_node *node);

/* No allocation fails between these calls. They enclose product code that the simulator itself needs, and may nest. */
void allocations_begin_safe(void);
void allocations_end_safe(void);

#endif
