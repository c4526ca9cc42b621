#include "tests/sim/mutation.h"

#include <stddef.h>
#include <string.h>

/* The first name stands for no bug. */
static const char *const names[] = {
    "none",
#ifdef MUTATION_NAMES
    MUTATION_NAMES,
#endif
};

static const char *chosen;

bool mutation_choose(const char *name)
{
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(name, names[i]) == 0) {
            chosen = i == 0 ? NULL : names[i];
            return true;
        }
    }
    return false;
}

const char *mutation_chosen(void)
{
    return chosen;
}

bool mutation_is_on(const char *name)
{
    return chosen != NULL && strcmp(name, chosen) == 0;
}
