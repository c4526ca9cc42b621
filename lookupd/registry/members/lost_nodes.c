#include "lookupd/registry/members/lost_nodes.h"

#include "lookupd/registry/members/events.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/server_session.h"

#include <stdio.h>

/* If the timer cannot be set, the tombstone expires together with the next one. */
static void rearm_tombstones(struct registry *registry)
{
    uint64_t due = tombstones_next_due(&registry->tombstones);

    if (due == UINT64_MAX)
        timers_cancel(&registry->timers, &registry->tombstones_end);
    else
        timers_set(&registry->timers, &registry->tombstones_end, due);
}

void lost_nodes_expire(struct registry *registry)
{
    tombstones_expire(&registry->tombstones, registry->now_ns);
    rearm_tombstones(registry);
}

/* The time of a step that follows <t>. lost_nodes_restore() needs them in order, also if the clock has gone back, or is
 * behind that of the daemon that saw the loss. */
static uint64_t time_after(const struct registry *registry, const struct tombstone *t)
{
    return registry->wall_ns > t->since_wall_ns ? registry->wall_ns : t->since_wall_ns;
}

static void record_step(struct registry *registry, const struct tombstone *t,
                        enum incident_kind kind, const char *user)
{
    incident_watch_record(registry, (struct incident){.kind = kind,
                                                      .at_ns = time_after(registry, t),
                                                      .texts = {[INCIDENT_CLUSTER] = t->cluster,
                                                                [INCIDENT_NODE] = t->name,
                                                                [INCIDENT_NODE_ID] = t->id,
                                                                [INCIDENT_ACCOUNT] = t->account,
                                                                [INCIDENT_BY] = user}});
}

/* Whether <incident> is about the node with this name and cluster. */
static bool is_about(const struct incident *incident, const char *name, const char *cluster)
{
    return !incident_is_of_leaf(incident) && strcmp(incident->texts[INCIDENT_NODE], name) == 0 &&
           strcmp(incident->texts[INCIDENT_CLUSTER], cluster) == 0;
}

/* Whether a node with the name and cluster of <incident> is registered, other than <except>. */
static bool has_namesake(const struct registry *registry, const struct incident *incident,
                         const struct member *except)
{
    const struct member *m = registry->members;

    while (m != NULL && (m == except || !is_about(incident, member_name(m), member_cluster(m))))
        m = m->next;
    return m != NULL;
}

/* Removes the tombstones with the name and cluster of <incident> that are not later than <wall_ns>. The ID of a leaf
 * node stands for both. */
static void forget_namesakes(struct registry *registry, const struct incident *incident,
                             uint64_t wall_ns)
{
    struct tombstone *next;

    for (struct tombstone *t = registry->tombstones.first; t != NULL; t = next) {
        next = t->next;
        if (t->since_wall_ns <= wall_ns &&
            (tombstone_is_leaf(t) ? strcmp(t->id, incident->texts[INCIDENT_NODE_ID]) == 0
                                  : is_about(incident, t->name, t->cluster)))
            tombstones_remove(&registry->tombstones, t);
    }
}

/* <duration_ns> counts from the incident, which is not longer ago. */
static void add_tombstone(struct registry *registry, const struct incident *incident,
                          const char *reason, uint64_t duration_ns)
{
    struct tombstone tombstone = {
        .id = (char *)(uintptr_t)incident->texts[INCIDENT_NODE_ID],
        .name = (char *)(uintptr_t)incident->texts[INCIDENT_NODE],
        .cluster = (char *)(uintptr_t)incident->texts[INCIDENT_CLUSTER],
        .account = (char *)(uintptr_t)incident->texts[INCIDENT_ACCOUNT],
        .reason = reason,
        .is_lost = incident->kind == INCIDENT_LOST,
        .nodes_before = incident_is_of_leaf(incident) ? 1 : incident->nodes,
        .since_wall_ns = incident->at_ns,
        .until_wall_ns = incident->at_ns + duration_ns,
        .until_ns = registry->now_ns + (incident->at_ns + duration_ns - registry->wall_ns),
    };

    snprintf(tombstone.zone, sizeof tombstone.zone, "%s", incident->texts[INCIDENT_ZONE]);
    tombstones_add(&registry->tombstones, &tombstone);
    rearm_tombstones(registry);
}

/* --- the size of a cluster -------------------------------------------------------------------- */

/* Counts the members of <cluster> that had connected by <by_ns>, other than <except>. */
static uint32_t count_members(const struct registry *registry, const char *cluster, uint64_t by_ns,
                              const struct member *except)
{
    uint32_t count = 0;

    for (const struct member *m = registry->members; m != NULL; m = m->next)
        count += m != except && m->session->opened_ns <= by_ns &&
                 strcmp(member_cluster(m), cluster) == 0;
    return count;
}

static bool is_missing_in(const struct tombstone *t, const char *cluster)
{
    return tombstone_is_missing(t) && !tombstone_is_leaf(t) && strcmp(t->cluster, cluster) == 0;
}

/* Leaves as many nodes missing as the cluster lacks: the latest. <leaving> does not count. */
static void find_replaced(struct registry *registry, const char *cluster,
                          const struct member *leaving)
{
    uint32_t expected = 0;
    uint32_t count;

    for (const struct tombstone *t = registry->tombstones.first; t != NULL; t = t->next) {
        if (t->nodes_before > expected && is_missing_in(t, cluster))
            expected = t->nodes_before;
    }
    if (expected == 0)
        return;
    count = count_members(registry, cluster, UINT64_MAX, leaving);
    for (struct tombstone *t = registry->tombstones.first; t != NULL; t = t->next) {
        if (!is_missing_in(t, cluster) || count++ < expected)
            continue;
        t->nodes_before = 0;
        record_step(registry, t, INCIDENT_REPLACED, NULL);
    }
}

/* Includes <lost> and the nodes that are missing already. It takes seconds to notice that a node is silent, and its
 * replacement may have registered by then. */
static uint32_t count_nodes_before(const struct registry *registry, const struct member *lost,
                                   const char *reason)
{
    const char *cluster = member_cluster(lost);
    uint64_t by_ns = strcmp(reason, "silent") == 0 ? lost->session->heard_ns : UINT64_MAX;
    uint32_t count = 1 + count_members(registry, cluster, by_ns, lost);

    for (const struct tombstone *t = registry->tombstones.first; t != NULL; t = t->next)
        count += is_missing_in(t, cluster);
    return count;
}

/* --- what this daemon sees -------------------------------------------------------------------- */

void lost_nodes_joined(struct registry *registry, const struct member *member)
{
    const struct incident returned = incident_watch_about(member, INCIDENT_RETURNED);
    const struct tombstone *own = tombstones_find(&registry->tombstones, member->info.server_id);

    if (own != NULL && own->is_lost)
        record_step(registry, own, INCIDENT_RETURNED, NULL);
    tombstones_forget(&registry->tombstones, member->info.server_id);
    forget_namesakes(registry, &returned, UINT64_MAX);
    find_replaced(registry, member_cluster(member), NULL);
}

void lost_nodes_left(struct registry *registry, const struct member *member, const char *reason)
{
    bool is_tombstoned = member_state(registry, member) == MEMBER_TOMBSTONED;
    bool is_lost = !is_tombstoned && strcmp(reason, "left") != 0;
    struct incident incident =
        incident_watch_about(member, is_lost ? INCIDENT_LOST : INCIDENT_LEFT);
    bool is_back = has_namesake(registry, &incident, member);

    /* A node that has changed its cluster registers again at once. */
    if (registry->is_closing || member->session->status == STATUS_WRONG_CLUSTER)
        return;
    incident.texts[INCIDENT_ZONE] = member->zone;
    if (is_lost) {
        incident.texts[INCIDENT_REASON] = reason;
        incident.nodes = is_back ? 0 : count_nodes_before(registry, member, reason);
    }
    incident_watch_record(registry, incident);
    if (is_back)
        return;
    add_tombstone(registry, &incident, is_tombstoned ? "tombstoned" : reason,
                  is_lost ? LOST_NODES_SHOWN_NS : (uint64_t)registry->options->tombstone_for_ns);
    if (is_lost)
        find_replaced(registry, member_cluster(member), member);
}

void lost_nodes_leaf_lost(struct registry *registry, const struct incident *incident)
{
    const char *id = incident->texts[INCIDENT_NODE_ID];
    const struct tombstone *own;

    if (tombstones_find(&registry->tombstones, id) != NULL)
        return;
    incident_watch_record(registry, *incident);
    add_tombstone(registry, incident, incident->texts[INCIDENT_REASON], LOST_NODES_SHOWN_NS);
    own = tombstones_find(&registry->tombstones, id);
    if (own != NULL)
        events_leaf(registry, own, "leafnode.lost");
}

void lost_nodes_leaf_seen(struct registry *registry, const char *id)
{
    struct tombstone *own = tombstones_find(&registry->tombstones, id);

    if (own == NULL)
        return;
    record_step(registry, own, INCIDENT_RETURNED, NULL);
    events_leaf(registry, own, "leafnode.returned");
    tombstones_remove(&registry->tombstones, own);
}

void lost_nodes_dismiss(struct registry *registry, struct tombstone *tombstone, const char *user)
{
    record_step(registry, tombstone, INCIDENT_DISMISSED, user);
    tombstones_remove(&registry->tombstones, tombstone);
}

/* --- incidents from the file and from other daemons ------------------------------------------- */

static void replay_incident(struct registry *registry, const struct incident *incident)
{
    struct tombstone *own =
        tombstones_find(&registry->tombstones, incident->texts[INCIDENT_NODE_ID]);
    enum incident_kind kind = incident->kind;
    uint64_t end_ns = incident->at_ns + CLOCK_NS_A_MS - 1; /* tombstones have exact times */

    if (kind == INCIDENT_REPLACED) {
        if (own != NULL && own->since_wall_ns <= end_ns)
            own->nodes_before = 0;
        return;
    }
    if (own != NULL && (kind == INCIDENT_LOST || kind == INCIDENT_JOINED ||
                        (kind == INCIDENT_LEFT && !own->is_lost)))
        return;
    forget_namesakes(registry, incident, end_ns);
    if (kind == INCIDENT_LOST && (incident->nodes > 0 || incident_is_of_leaf(incident)) &&
        !has_namesake(registry, incident, NULL) &&
        registry_find_id(registry, bytes_of_str(incident->texts[INCIDENT_NODE_ID])) == NULL) {
        add_tombstone(registry, incident,
                      strcmp(incident->texts[INCIDENT_REASON], "silent") == 0 ? "silent" : "closed",
                      LOST_NODES_SHOWN_NS);
    }
}

void lost_nodes_restore(struct registry *registry)
{
    const struct incidents *incidents = &registry->incidents;
    uint64_t wall_ns = registry->wall_ns;
    uint64_t since_ns = wall_ns > LOST_NODES_SHOWN_NS ? wall_ns - LOST_NODES_SHOWN_NS : 0;

    for (size_t i = incidents_find_time(incidents, since_ns); i < incidents->count; i++) {
        const struct incident *incident = incidents->entries[i].incident;

        if (incident_is_of_node(incident) && incident->kind != INCIDENT_DRAINED &&
            incident->kind != INCIDENT_UNDRAINED)
            replay_incident(registry, incident);
    }
    for (const struct tombstone *t = registry->tombstones.first; t != NULL; t = t->next) {
        if (tombstone_is_missing(t))
            find_replaced(registry, t->cluster, NULL);
    }
}
