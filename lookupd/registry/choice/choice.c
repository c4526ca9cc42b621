#include "lookupd/registry/choice/choice.h"

#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "lookupd/registry/choice/client_url.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/server_session.h"
#include "lookupd/registry/members/split.h"

#include <assert.h>

/* Clusters compared when looking for the largest one. Nodes of further clusters are not counted. */
#define CLUSTERS_MAX 64

struct cluster {
    const struct member *first; /* any of its nodes */
    uint32_t count;
};

/* --- which cluster ---------------------------------------------------------------------------- */

static void count_cluster_node(struct cluster clusters[CLUSTERS_MAX], size_t *count,
                               const struct member *m)
{
    size_t i = 0;

    while (i < *count && !member_may_meet(clusters[i].first, m))
        i++;
    if (i == CLUSTERS_MAX)
        return;
    if (i == *count)
        clusters[(*count)++] = (struct cluster){.first = m};
    clusters[i].count++;
}

static bool is_larger(const struct cluster *a, const struct cluster *b)
{
    if (a->count != b->count)
        return a->count > b->count;
    return strcmp(member_cluster(a->first), member_cluster(b->first)) < 0;
}

/* A node of the largest cluster, or NULL if there are no nodes. Draining nodes count, too. */
static const struct member *find_largest_cluster(const struct registry *registry)
{
    struct cluster clusters[CLUSTERS_MAX];
    size_t count = 0;
    size_t largest = 0;

    for (const struct member *m = registry->members; m != NULL; m = m->next)
        count_cluster_node(clusters, &count, m);
    for (size_t i = 1; i < count; i++) {
        if (is_larger(&clusters[i], &clusters[largest]))
            largest = i;
    }
    return count == 0 ? NULL : clusters[largest].first;
}

/* --- which nodes ------------------------------------------------------------------------------ */

/* Clients get only the nodes of the first kind that has any. */
enum availability { AVAILABLE, DRAINED, PARTITIONED, UNAVAILABLE };

/* Whether the other nodes have accepted a namesake of <m> in its place, as when a node resumes after it was replaced.
 * split_mark() cannot see that, because their reports list routes by name. */
static bool has_lost_its_name(const struct registry *registry, const struct member *m)
{
    if (!m->had_namesake)
        return false;
    for (const struct member *other = registry->members; other != nullptr; other = other->next) {
        if (other->routes.heard_count > m->routes.heard_count && member_is_namesake(other, m) &&
            member_is_heard(other))
            return true;
    }
    return false;
}

static enum availability availability_of(const struct registry *registry, const struct member *m)
{
    enum member_state state = member_state(registry, m);
    bool is_only_drained = state == MEMBER_DRAINING && m->is_drained && !m->is_shutting_down;

    if (m->session->is_closing || m->info.unready || (state != MEMBER_UP && !is_only_drained))
        return UNAVAILABLE;
    if (m->is_split_off || !member_is_heard(m) || has_lost_its_name(registry, m))
        return PARTITIONED;
    return is_only_drained ? DRAINED : AVAILABLE;
}

bool choice_is_available(const struct registry *registry, const struct member *member)
{
    return availability_of(registry, member) == AVAILABLE;
}

/* Returns how many further clients the node can take. */
static uint64_t room_of(const struct member *m)
{
    uint64_t max = m->condition.max_connections == 0 ? UINT32_MAX : m->condition.max_connections;

    return m->condition.is_full ? 0 : max - min_of(max, member_expected_connections(m));
}

struct candidate {
    struct member *member;
    enum availability availability;
    bool is_full;
    bool is_near;
    uint64_t load;
    uint64_t chance;
};

static bool is_better(const struct candidate *a, const struct candidate *b)
{
    if (a->availability != b->availability)
        return a->availability < b->availability;
    if (a->is_full != b->is_full)
        return b->is_full;
    if (a->is_near != b->is_near)
        return a->is_near;
    if (a->load != b->load)
        return a->load < b->load;
    return a->chance < b->chance;
}

static bool is_reachable(const struct member *member)
{
    const char *one;

    return client_url_gather(&member->info.connect_urls, &one, 1) == 1;
}

/* <like> is a node of the wanted cluster, or NULL if <wish> names the cluster. */
static bool is_eligible(const struct choice_request *wish, const struct member *like,
                        const struct member *member)
{
    if (like != NULL ? !member_may_meet(like, member)
                     : !bytes_equal_str(wish->cluster, member_cluster(member)))
        return false;
    return is_reachable(member);
}

/* Inserts <added> into the sorted array <best> of at most <max> nodes. Returns the new count. */
static size_t insert_candidate(struct candidate best[CHOICE_MAX], size_t count, size_t max,
                               const struct candidate *added)
{
    size_t at;

    if (count == max && !is_better(added, &best[max - 1]))
        return count;
    at = count < max ? count++ : max - 1;
    for (; at > 0 && is_better(added, &best[at - 1]); at--)
        best[at] = best[at - 1];
    best[at] = *added;
    return count;
}

size_t choice_make(struct registry *registry, const struct choice_request *wish, bool is_taken,
                   struct member *best[CHOICE_MAX])
{
    const struct member *like = wish->cluster.len == 0 ? find_largest_cluster(registry) : NULL;
    const size_t count_max = wish->count;
    struct candidate candidates[CHOICE_MAX];
    size_t count = 0;

    assert(count_max > 0 && count_max <= CHOICE_MAX);
    split_mark(registry);
    for (struct member *m = registry->members; m != NULL; m = m->next) {
        struct candidate candidate = {
            .member = m,
            .availability = availability_of(registry, m),
            .is_full = room_of(m) == 0,
            .is_near = wish->zone.len > 0 && bytes_equal_str(wish->zone, m->zone),
            .load = member_expected_connections(m),
            .chance = random_next(&registry->random),
        };

        if (candidate.availability != UNAVAILABLE && is_eligible(wish, like, m))
            count = insert_candidate(candidates, count, count_max, &candidate);
    }
    while (count > 0 && candidates[count - 1].availability != candidates[0].availability)
        count--;
    for (size_t i = 0; i < count; i++)
        best[i] = candidates[i].member;
    if (is_taken && count > 0)
        best[0]->sent_clients++;
    return count;
}

/* --- drained nodes ---------------------------------------------------------------------------- */

/* With room for only some clients, the others would be locked out, and the node would close them again and again. */
bool choice_has_room_elsewhere(const struct registry *registry, const struct member *member)
{
    uint64_t room = 0;

    for (const struct member *m = registry->members; m != NULL; m = m->next) {
        if (m->knows_condition && availability_of(registry, m) == AVAILABLE &&
            member_may_meet(m, member) && is_reachable(m))
            room += room_of(m);
    }
    return room > 0 && room >= member->load.connections;
}

static void move_clients_of(const struct registry *registry, struct member *member)
{
    if (member->is_drained && member_is_natter(member) && member->load.at_wall_ns != 0 &&
        choice_has_room_elsewhere(registry, member))
        registry_move_clients(member);
}

void choice_drain(struct registry *registry, struct member *member)
{
    registry_drain(registry, member);
    move_clients_of(registry, member);
    registry_ask_conditions(registry);
}

void choice_move_clients(struct registry *registry, uint64_t *due_ns)
{
    if (registry->now_ns < *due_ns)
        return;
    *due_ns = registry->now_ns + CLOCK_NS_PER_SEC;
    split_mark(registry);
    for (struct member *m = registry->members; m != NULL; m = m->next)
        move_clients_of(registry, m);
}
