#include "tests/sim/allocations.h"

#include "tests/sim/pick.h"
#include "tests/sim/sim.h"

#include <stdlib.h>

void *__wrap_malloc(size_t size);
void *__wrap_calloc(size_t count, size_t size);
void *__wrap_realloc(void *old, size_t size);
char *__wrap_strdup(const char *text);

static struct failing {
    struct sim_node *node; /* NULL: none */
    uint32_t one_in;
    uint64_t count;
} failing;

static unsigned safe_depth;

void allocations_begin_failing(struct sim_node *node, uint32_t one_in)
{
    sim_log(&node->host.sim->trace, "one of %u allocations of %s fails from now on", one_in,
            node->host.name);
    failing = (struct failing){.node = node, .one_in = one_in};
}

uint64_t allocations_end_failing(void)
{
    sim_log(&failing.node->host.sim->trace, "%s has memory again", failing.node->host.name);
    failing.node = NULL;
    return failing.count;
}

bool allocations_fail_at(const struct sim_node *node)
{
    return node == failing.node;
}

void allocations_begin_safe(void)
{
    safe_depth++;
}

void allocations_end_safe(void)
{
    safe_depth--;
}

static bool should_fail(size_t size)
{
    struct sim_node *node = failing.node;

    if (node == NULL || !node->is_in_turn || safe_depth > 0 ||
        !sim_happens(node->host.sim, failing.one_in))
        return false;
    sim_log(&node->host.sim->trace, "%s cannot allocate %zu bytes", node->host.name, size);
    failing.count++;
    return true;
}

void *__wrap_malloc(size_t size)
{
    return should_fail(size) ? NULL : malloc(size);
}

void *__wrap_calloc(size_t count, size_t size)
{
    return should_fail(count * size) ? NULL : calloc(count, size);
}

void *__wrap_realloc(void *old, size_t size)
{
    return should_fail(size) ? NULL : realloc(old, size);
}

char *__wrap_strdup(const char *text)
{
    return should_fail(strlen(text) + 1) ? NULL : strdup(text);
}
