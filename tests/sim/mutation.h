/* mutation: a deliberate bug in the node or registry, to show that the simulation finds it.
 *
 * Only natter-sim-mutated has them: see mutations.txt.
 *
 * Threads  One. */
#ifndef NATTER_TESTS_SIM_MUTATION_H
#define NATTER_TESTS_SIM_MUTATION_H

#include <stdbool.h>

/* Turns on the bug with this name. False: there is none, or this build has no mutations. */
bool mutation_choose(const char *name);

/* Its name; NULL: none was chosen. */
const char *mutation_chosen(void);

/* Whether the bug with this name was chosen. BUG in mutations.txt becomes a call of this function. */
bool mutation_is_on(const char *name);

#endif
