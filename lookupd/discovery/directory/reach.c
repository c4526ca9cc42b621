#include "lookupd/discovery/directory/reach.h"

#include "lib/base/minmax.h"
#include "lookupd/registry/members/lost_nodes.h"
#include "lookupd/registry/members/member.h"

/* Whether the last report of <m> says that it hears the node that is gone. */
static bool reports_hearing(const struct member *m, const struct tombstone *gone)
{
    uint32_t name = bytes_hash(bytes_of_str(gone->name));

    if (!member_is_natter(m) || strcmp(m->cluster, gone->cluster) != 0)
        return false;
    for (uint32_t i = 0; i < m->routes.heard_count; i++) {
        if (m->routes.names[i] == name)
            return true;
    }
    return false;
}

static bool is_heard_by_others(const struct registry *registry, const struct tombstone *lost)
{
    const struct member *m = registry->members;

    while (m != NULL && !reports_hearing(m, lost))
        m = m->next;
    return m != NULL;
}

/* The nodes that <m> hears, without those that have shut down since its report. */
static uint64_t count_heard_by(const struct registry *registry, const struct member *m)
{
    uint64_t stopped = 0;

    for (const struct tombstone *t = registry->tombstones.first; t != NULL; t = t->next)
        stopped += !t->is_lost && t->since_wall_ns >= m->load.at_wall_ns && reports_hearing(m, t);
    return subtract_or_zero(m->routes.heard_count, stopped);
}

struct reach reach_of_cluster(const struct registry *registry, struct bytes cluster)
{
    uint32_t heard = 0, silent = 0, lost = 0;
    uint64_t reported = 0; /* the most nodes that one of them hears, with itself */
    bool is_recent = false, is_link_broken = false;

    for (const struct member *m = registry->members; m != NULL; m = m->next) {
        if (!bytes_equal_str(cluster, m->cluster))
            continue;
        heard += member_is_heard(m);
        silent += !member_is_heard(m);
        /* A nats-server also lists its routes to daemons, and those that are silent. */
        if (member_is_natter(m))
            reported = max_of(reported, count_heard_by(registry, m) + 1);
    }
    for (const struct tombstone *t = registry->tombstones.first; t != NULL; t = t->next) {
        uint64_t age_ns = registry->now_ns + LOST_NODES_SHOWN_NS - t->until_ns;

        if (tombstone_is_missing(t) && !tombstone_is_leaf(t) &&
            bytes_equal_str(cluster, t->cluster)) {
            lost += age_ns < REACH_DOUBT_NS;
            is_link_broken = is_link_broken || is_heard_by_others(registry, t);
            is_recent |= age_ns < REACH_HALF_DOUBT_NS;
        }
    }
    return (struct reach){.misses_all = heard == 0,
                          .misses_some = silent > 0 || reported > heard || is_link_broken,
                          .is_in_doubt = silent + lost > heard ||
                                         (silent + lost == heard && (silent > 0 || is_recent))};
}

struct reach reach_of_all(const struct registry *registry)
{
    struct reach all = {.misses_all = true, .misses_some = registry->members == NULL};

    for (const struct member *m = registry->members; m != NULL; m = m->next) {
        if (m->next == NULL || strcmp(m->cluster, m->next->cluster) != 0) {
            struct reach one = reach_of_cluster(registry, bytes_of_str(m->cluster));

            all.misses_all &= one.misses_all;
            all.misses_some |= one.misses_some;
            all.is_in_doubt |= one.is_in_doubt;
        }
    }
    return all;
}
