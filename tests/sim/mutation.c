#include "tests/sim/mutation.h"

#include "lookupd/registry/members/mutation.h"
#include "node/broker/shard/mutation.h"

#include <stddef.h>
#include <string.h>

#ifdef NATTER_MUTATIONS

int natter_mutation = MUTATION_NONE;
int natter_registry_mutation = REGISTRY_MUTATION_NONE;

struct mistake {
    const char *name;
    int of_node;
    int of_registry;
};

static const struct mistake mistakes[] = {
    {.name = "none"},
    {.name = "forget-rs-minus", .of_node = MUTATION_FORGET_RS_MINUS},
    {.name = "keep-duplicate-route", .of_node = MUTATION_KEEP_DUPLICATE_ROUTE},
    {.name = "skip-one-hop", .of_node = MUTATION_SKIP_ONE_HOP},
    {.name = "keep-lost-interest", .of_node = MUTATION_KEEP_LOST_INTEREST},
    {.name = "queue-twice", .of_node = MUTATION_QUEUE_TWICE},
    {.name = "lose-rerouted", .of_node = MUTATION_LOSE_REROUTED},
    {.name = "mix-accounts", .of_node = MUTATION_MIX_ACCOUNTS},
    {.name = "forget-route-full", .of_node = MUTATION_FORGET_ROUTE_FULL},
    {.name = "forget-unsent", .of_node = MUTATION_FORGET_UNSENT},
    {.name = "values-overtake-shards", .of_node = MUTATION_VALUES_OVERTAKE_SHARDS},
    {.name = "values-overtake-queue", .of_node = MUTATION_VALUES_OVERTAKE_QUEUE},
    {.name = "values-overtake-origin", .of_node = MUTATION_VALUES_OVERTAKE_ORIGIN},
    {.name = "values-trust-late-copies", .of_node = MUTATION_VALUES_TRUST_LATE_COPIES},
    {.name = "values-ignore-age", .of_node = MUTATION_VALUES_IGNORE_AGE},
    {.name = "values-ignore-delay", .of_node = MUTATION_VALUES_IGNORE_DELAY},
    {.name = "values-ignore-losses", .of_node = MUTATION_VALUES_IGNORE_LOSSES},
    {.name = "values-ignore-lost-nodes", .of_node = MUTATION_VALUES_IGNORE_LOST_NODES},
    {.name = "values-forget-deletions", .of_node = MUTATION_VALUES_FORGET_DELETIONS},
    {.name = "lookupd-keep-unwanted", .of_registry = REGISTRY_MUTATION_KEEP_UNWANTED},
    {.name = "lookupd-keep-silent", .of_registry = REGISTRY_MUTATION_KEEP_SILENT},
    {.name = "lookupd-forget-introduction", .of_registry = REGISTRY_MUTATION_FORGET_INTRODUCTION},
    {.name = "lookupd-mix-accounts", .of_registry = REGISTRY_MUTATION_MIX_ACCOUNTS},
};

static const struct mistake *chosen = &mistakes[0];

bool mutation_choose(const char *name)
{
    for (size_t i = 0; i < sizeof mistakes / sizeof mistakes[0]; i++) {
        if (strcmp(name, mistakes[i].name) != 0)
            continue;
        chosen = &mistakes[i];
        natter_mutation = chosen->of_node;
        natter_registry_mutation = chosen->of_registry;
        return true;
    }
    return false;
}

const char *mutation_chosen(void)
{
    return chosen == &mistakes[0] ? NULL : chosen->name;
}

#else

bool mutation_choose(const char *name)
{
    (void)name;
    return false;
}

const char *mutation_chosen(void)
{
    return NULL;
}

#endif
