/* The invariants of dial_targets.h. The tests and the simulator check them through cluster_check(). */
#include "node/broker/cluster/dial_targets.h"

#include <assert.h>

/* Also asserts that the addresses of one node agree on whether there is a route to it. */
static bool is_found_by_id(const struct dial_targets *targets, const struct dial_target *target)
{
    const struct dial_target *t = NULL;

    while ((t = dial_targets_next_to(targets, target->server_id, t)) != NULL && t != target)
        assert(dial_target_has_route(t) == dial_target_has_route(target));
    return t != NULL;
}

/* Returns how many of its addresses belong to this seed. */
static uint32_t check_seed(const struct seed *seed)
{
    uint32_t own = 0;

    assert(!seed->is_gone || (seed->is_resolving && seed->named_count == 0));
    assert(seed->is_gone == (seed->url.host == NULL));
    for (uint32_t i = 0; i < seed->named_count; i++) {
        assert(seed->named[i]->seed != NULL);
        if (seed->named[i]->seed == seed)
            own++;
    }
    return own;
}

void dial_targets_check(const struct dial_targets *targets)
{
    uint32_t count = 0;
    uint32_t of_seeds = 0;

    for (const struct dial_target *target = targets->first; target != NULL; target = target->next) {
        assert(target->host[0] != '\0' && target->port != 0);
        assert(!target->is_marked);
        assert(target->state != DIAL_TARGET_SELF || target->server_id[0] == '\0');
        assert(!dial_target_has_route(target) || target->server_id[0] != '\0');
        assert(!dial_target_has_route(target) || target->failures == 0);
        assert(!target->is_abandoned || (target->seed == NULL && !dial_target_has_route(target)));
        assert(dial_targets_find(targets, target->host, target->port) == target);
        assert(target->server_id[0] == '\0' || is_found_by_id(targets, target));
        count++;
        of_seeds += target->seed != NULL;
    }
    assert(count == targets->count && count <= DIAL_TARGETS_MAX);
    assert(count == table_count(&targets->by_address));
    table_check(&targets->by_address);
    for (const struct seed *seed = targets->seeds; seed != NULL; seed = seed->next)
        of_seeds -= check_seed(seed);
    assert(of_seeds == 0); /* the seed of each target exists, and has its address */
}
