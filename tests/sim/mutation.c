#include "tests/sim/mutation.h"

#include <stddef.h>

bool mutation_choose(const char *name)
{
    (void)name;
    return false;
}

const char *mutation_chosen(void)
{
    return NULL;
}
