#include "lookupd/discovery/directory/reach.h"

#include "lookupd/registry/members/lost_nodes.h"
#include "lookupd/registry/members/member.h"

static bool is_missing_node(const struct tombstone *t)
{
    return tombstone_is_missing(t) && !tombstone_is_leaf(t);
}

/* Whether the last report of <m> lists a missing node as heard, or more nodes than the <heard> ones of the daemon.
 * Nodes that have shut down since that report do not count. */
static bool hears_more(const struct registry *registry, const struct member *m, uint32_t heard)
{
    uint32_t stopped = 0;

    /* A nats-server also lists its routes to daemons, and those that are silent. */
    if (m->routes.heard_count == 0 || !member_is_natter(m))
        return false;
    for (const struct tombstone *t = registry->tombstones.first; t != nullptr; t = t->next) {
        bool has_stopped = !t->is_lost && t->since_wall_ns >= m->load.at_wall_ns;

        if ((!has_stopped && !is_missing_node(t)) || !load_routes_hear(&m->routes, t->name_hash) ||
            strcmp(m->cluster, t->cluster) != 0)
            continue;
        if (!has_stopped)
            return true;
        stopped++;
    }
    return m->routes.heard_count + 1 > heard + stopped;
}

struct reach reach_of_cluster(const struct registry *registry, struct bytes cluster)
{
    uint32_t heard = 0, silent = 0, lost = 0;
    bool is_recent = false, misses_some;

    for (const struct member *m = registry->members; m != nullptr; m = m->next) {
        if (!bytes_equal_str(cluster, m->cluster))
            continue;
        heard += member_is_heard(m);
        silent += !member_is_heard(m);
    }
    for (const struct tombstone *t = registry->tombstones.first; t != nullptr; t = t->next) {
        uint64_t age_ns = registry->now_ns + LOST_NODES_SHOWN_NS - t->until_ns;

        if (is_missing_node(t) && bytes_equal_str(cluster, t->cluster)) {
            lost += age_ns < REACH_DOUBT_NS;
            is_recent |= age_ns < REACH_HALF_DOUBT_NS;
        }
    }
    misses_some = silent > 0;
    for (const struct member *m = registry->members; m != nullptr && !misses_some; m = m->next)
        misses_some = bytes_equal_str(cluster, m->cluster) && hears_more(registry, m, heard);
    return (struct reach){.misses_all = heard == 0,
                          .misses_some = misses_some,
                          .is_in_doubt = silent + lost > heard ||
                                         (silent + lost == heard && (silent > 0 || is_recent))};
}

struct reach reach_of_all(struct registry *registry)
{
    struct reach all = {.misses_all = true, .misses_some = registry->members == nullptr};
    uint64_t mark = ++registry->marks;

    for (struct member *m = registry->members; m != nullptr; m = m->next) {
        struct reach one;

        if (!member_mark(m, mark))
            continue;
        for (struct member *later = m->next; later != nullptr; later = later->next) {
            if (strcmp(later->cluster, m->cluster) == 0)
                member_mark(later, mark);
        }
        one = reach_of_cluster(registry, bytes_of_str(m->cluster));
        all.misses_all &= one.misses_all;
        all.misses_some |= one.misses_some;
        all.is_in_doubt |= one.is_in_doubt;
    }
    return all;
}
