#include "lookupd/registry/members/lost_nodes.h"

#include "lookupd/registry/members/events.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/server_session.h"

#include <stdio.h>
#include <stdlib.h>

#define KEY_SIZE 2048
#define QUEUE_SAMPLES 26       /* four minutes, at one in ten seconds */
#define SAMPLED_QUEUES_MAX 256 /* of all nodes together; each takes about 10 KiB */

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

static void record_step(struct registry *registry, const struct tombstone *t,
                        enum incident_kind kind, const char *user)
{
    incident_watch_record(registry, (struct incident){.kind = kind,
                                                      .at_ns = registry->wall_ns,
                                                      .texts = {[INCIDENT_CLUSTER] = t->cluster,
                                                                [INCIDENT_NODE] = t->name,
                                                                [INCIDENT_NODE_ID] = t->id,
                                                                [INCIDENT_ACCOUNT] = t->account,
                                                                [INCIDENT_BY] = user}});
}

/* Whether <incident> is about the node with this name and cluster. */
static bool is_about(const struct incident *incident, const char *name, const char *cluster)
{
    return strcmp(incident->texts[INCIDENT_NODE], name) == 0 &&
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

/* Removes the tombstones with the name and cluster of <incident>. */
static void forget_namesakes(struct registry *registry, const struct incident *incident)
{
    struct tombstone *next;

    for (struct tombstone *t = registry->tombstones.first; t != NULL; t = next) {
        next = t->next;
        if (!tombstone_is_leaf(t) && is_about(incident, t->name, t->cluster))
            tombstones_remove(&registry->tombstones, t);
    }
}

/* <duration_ns> counts from the incident, which is not longer ago. */
static void add_tombstone(struct registry *registry, const struct incident *incident,
                          enum departure reason, uint64_t duration_ns)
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
                                   enum departure reason)
{
    const char *cluster = member_cluster(lost);
    uint64_t by_ns = reason == DEPARTURE_SILENT ? lost->session->heard_ns : UINT64_MAX;
    uint32_t count = 1 + count_members(registry, cluster, by_ns, lost);

    for (const struct tombstone *t = registry->tombstones.first; t != NULL; t = t->next)
        count += is_missing_in(t, cluster);
    return count;
}

/* --- jobs that waited at a lost node ---------------------------------------------------------- */

static const char *queue_key(const struct member *member, const json_t *queue, char key[KEY_SIZE])
{
    snprintf(key, KEY_SIZE, "%s %s %s %s", member_cluster(member), json_read_text(queue, "account"),
             json_read_text(queue, "subject"), json_read_text(queue, "group"));
    return key;
}

static void sample_queues(const struct registry *registry, struct member *member,
                          const json_t *queues)
{
    json_t *before = member->queue_samples;
    char key[KEY_SIZE];

    member->queue_samples = json_object();
    for (size_t i = 0;
         i < json_array_size(queues) && i * registry->member_count < SAMPLED_QUEUES_MAX; i++) {
        const json_t *q = json_array_get(queues, i);
        json_t *old = json_object_get(before, queue_key(member, q, key));
        json_t *samples = old != NULL ? json_incref(old) : json_array();

        if (json_array_size(samples) == QUEUE_SAMPLES)
            json_array_remove(samples, 0);
        json_array_append_new(
            samples, json_pack("[IIIIII]", (json_int_t)(registry->wall_ns / CLOCK_NS_PER_MS),
                               json_read_signed(q, "depth"), json_read_signed(q, "in_flight"),
                               json_read_signed(q, "workers"), json_read_signed(q, "received"),
                               json_read_signed(q, "finished")));
        json_object_set_new(member->queue_samples, key, samples);
    }
    json_decref(before);
}

uint64_t lost_nodes_note_depth(struct member *member, const json_t *queue)
{
    json_t *lost = member->session->registry->lost_depths;
    uint64_t sum = 0;
    char key[KEY_SIZE];

    if (member->depths == NULL)
        member->depths = json_object();
    json_object_set(member->depths, queue_key(member, queue, key), json_object_get(queue, "depth"));
    for (void *at = json_object_iter(lost); at != NULL; at = json_object_iter_next(lost, at))
        sum += json_read_number(json_object_iter_value(at), key);
    return sum;
}

static void keep_depths(json_t **lost, const struct member *member)
{
    if (*lost == NULL)
        *lost = json_object();
    if (json_object_size(*lost) == LOST_NODES_DEPTHS_MAX)
        json_object_del(*lost, json_object_iter_key(json_object_iter(*lost)));
    json_object_set(*lost, member->info.server_id, member->depths);
}

/* --- joining and leaving ---------------------------------------------------------------------- */

/* Nodes disconnect from a daemon that is paused, which it notices when it resumes. If the same process then registers
 * again, it was never gone. Returns whether that is the case. */
static bool retract_departure(struct registry *registry, const struct tombstone *t)
{
    struct incidents *incidents = &registry->incidents;

    if (t->since_wall_ns - registry->resumed_wall_ns >
        (uint64_t)registry->options->ping_interval_ns)
        return false;
    for (size_t i = incidents->count; i-- > 0;) {
        const struct incident *incident = incidents->entries[i].incident;
        enum incident_kind kind = incident->kind;

        if (strcmp(incident->texts[INCIDENT_NODE_ID], t->id) != 0)
            continue;
        if (kind == INCIDENT_LOST || kind == INCIDENT_LEFT) {
            incidents_remove(incidents, i);
            return true;
        }
        if (kind == INCIDENT_REPLACED)
            incidents_remove(incidents, i);
    }
    return false;
}

void lost_nodes_joined(struct registry *registry, const struct member *member)
{
    const struct incident returned = incident_watch_about(member, INCIDENT_RETURNED);
    const struct tombstone *own = tombstones_find(&registry->tombstones, member->info.server_id);

    if (own != NULL && !retract_departure(registry, own) && own->is_lost)
        record_step(registry, own, INCIDENT_RETURNED, NULL);
    tombstones_forget(&registry->tombstones, member->info.server_id);
    json_object_del(registry->lost_depths, member->info.server_id);
    forget_namesakes(registry, &returned);
    find_replaced(registry, member_cluster(member), NULL);
}

void lost_nodes_left(struct registry *registry, const struct member *member, enum departure reason)
{
    bool is_tombstoned = member_state(registry, member) == MEMBER_TOMBSTONED;
    bool is_lost = !is_tombstoned && reason != DEPARTURE_LEFT;
    struct incident incident =
        incident_watch_about(member, is_lost ? INCIDENT_LOST : INCIDENT_LEFT);
    bool is_back = has_namesake(registry, &incident, member);

    /* A node that has changed its cluster registers again at once. */
    if (member->session->status == STATUS_WRONG_CLUSTER)
        return;
    incident.texts[INCIDENT_ZONE] = member->zone;
    if (is_lost) {
        incident.texts[INCIDENT_REASON] = departure_name(reason);
        incident.is_silent = reason == DEPARTURE_SILENT;
        incident.nodes = is_back ? 0 : count_nodes_before(registry, member, reason);
        incident.is_hung = member->session->is_hung;
        /* A close shows the end of a process only if that process has used the connection. A natter node without a
         * report may have abandoned its attempt to register, for example while the daemon was suspended. */
        if (member->session->status != STATUS_OK ||
            (member_is_natter(member) && member->load.at_wall_ns == 0))
            incident.heard_ns = registry->wall_ns - (registry->now_ns - member->session->heard_ns);
    }
    if (is_lost && member->depths != NULL)
        keep_depths(&registry->lost_depths, member);
    incident_watch_record(registry, incident);
    if (is_back)
        return;
    add_tombstone(registry, &incident, is_tombstoned ? DEPARTURE_TOMBSTONED : reason,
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
    add_tombstone(registry, incident, incident->is_silent ? DEPARTURE_SILENT : DEPARTURE_CLOSED,
                  LOST_NODES_SHOWN_NS);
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

/* A loss from before this daemon started has the node's name as its ID, so only the time of the start tells. */
static bool has_survived(const struct registry *registry, const struct incident *loss)
{
    const char *id = loss->texts[INCIDENT_NODE_ID];
    const struct member *m = registry->members;

    while (m != NULL && strcmp(m->info.server_id, id) != 0 &&
           (strcmp(member_name(m), id) != 0 || json_parse_time_ns(m->load.started) > loss->at_ns))
        m = m->next;
    return m != NULL;
}

/* Whether <witness> has missed the lost node at some time since the daemon last heard it. */
static bool has_outage(const struct member *witness, const struct incident *loss)
{
    for (size_t i = 0; i < json_array_size(witness->outages); i++) {
        const json_t *outage = json_array_get(witness->outages, i);
        uint64_t end_ns = json_read_time_ns(outage, "start") +
                          json_read_number(outage, "duration_ms") * CLOCK_NS_PER_MS;

        if (end_ns >= loss->heard_ns &&
            strcmp(json_read_text(outage, "node"), loss->texts[INCIDENT_NODE]) == 0)
            return true;
    }
    return false;
}

/* Whether the node has failed, and not the daemon's link to it: either its process hung, or most of its cluster has
 * missed it too. A single node without an outage shows that it went on running, or gave notice. That also counts for
 * a node that seemed to hang, because a TCP proxy acknowledges data in its place. */
static bool has_failed(const struct registry *registry, const struct incident *loss)
{
    uint32_t witnesses = 0;

    for (const struct member *m = registry->members; m != NULL; m = m->next) {
        uint64_t started_ns = json_parse_time_ns(m->load.started);

        if (!member_is_natter(m) || started_ns == 0 || started_ns > loss->heard_ns ||
            strcmp(member_cluster(m), loss->texts[INCIDENT_CLUSTER]) != 0)
            continue;
        if (!has_outage(m, loss))
            return false;
        witnesses++;
    }
    return loss->is_hung || 2 * witnesses > loss->nodes;
}

bool lost_nodes_is_problem(const struct registry *registry, const struct tombstone *tombstone)
{
    const struct incidents *incidents = &registry->incidents;
    size_t first = incidents_find_time(incidents, registry->wall_ns - LOST_NODES_CRASH_NS);

    if (tombstone_is_missing(tombstone) || !tombstone->is_lost)
        return tombstone_is_missing(tombstone);
    for (size_t i = incidents->count; i-- > first;) {
        const struct incident *loss = incidents->entries[i].incident;

        if (loss->kind == INCIDENT_LOST &&
            strcmp(loss->texts[INCIDENT_NODE_ID], tombstone->id) == 0)
            return loss->heard_ns != 0 && has_failed(registry, loss);
    }
    return false;
}

bool lost_nodes_is_crash(const struct registry *registry, size_t index)
{
    const struct incident_entry *entries = registry->incidents.entries;
    const struct incident *loss = entries[index].incident;
    const struct tombstone *own;

    if (loss->kind != INCIDENT_LOST || incident_is_of_leaf(loss) ||
        loss->at_ns + LOST_NODES_CRASH_NS <= registry->wall_ns)
        return false;
    for (const struct incident_entry *e = entries + index + 1;
         e < entries + registry->incidents.count; e++) {
        if (e->node_hash == entries[index].node_hash && !e->is_of_client &&
            e->incident->kind != INCIDENT_REPLACED)
            return false;
    }
    own = tombstones_find(&registry->tombstones, loss->texts[INCIDENT_NODE_ID]);
    /* A silent process is known to have ended only when another one has its name, which removes the tombstone. */
    if (own != NULL)
        return loss->heard_ns == 0 && !tombstone_is_missing(own);
    return !has_survived(registry, loss) && (loss->heard_ns == 0 || has_failed(registry, loss));
}

void lost_nodes_dismiss(struct registry *registry, struct tombstone *tombstone, const char *user)
{
    json_auto_t *request = json_pack("{s:s}", "node", tombstone->name);
    char *text = tombstone_is_leaf(tombstone) ? nullptr : json_dumps(request, JSON_COMPACT);

    for (struct member *m = registry->members; m != nullptr && text != nullptr; m = m->next) {
        if (member_is_natter(m) && strcmp(member_cluster(m), tombstone->cluster) == 0)
            requests_send_to_node(registry, m, "DISMISS", text, nullptr, nullptr, 0);
    }
    free(text);
    record_step(registry, tombstone, INCIDENT_DISMISSED, user);
    tombstones_remove(&registry->tombstones, tombstone);
}

/* --- losses before this daemon started -------------------------------------------------------- */

/* Any node of the cluster that has started after the loss may be the replacement. */
static bool may_be_replaced(const struct registry *registry, const struct incident *loss)
{
    for (const struct member *m = registry->members; m != NULL; m = m->next) {
        uint64_t started_ns = json_parse_time_ns(m->load.started);

        if (strcmp(member_cluster(m), loss->texts[INCIDENT_CLUSTER]) == 0 &&
            (started_ns == 0 || started_ns > loss->at_ns))
            return true;
    }
    return false;
}

/* Whether this daemon has seen the node, or has recorded its loss already. */
static bool has_incident(const struct incidents *incidents, const struct incident *loss)
{
    for (size_t i = 0; i < incidents->count; i++) {
        if (is_about(incidents->entries[i].incident, loss->texts[INCIDENT_NODE],
                     loss->texts[INCIDENT_CLUSTER]))
            return true;
    }
    return false;
}

static void recall_outage(struct registry *registry, const struct member *witness,
                          const json_t *outage)
{
    bool is_silent = strcmp(json_read_text(outage, "cause"), status_reason(STATUS_STALE)) == 0;
    enum departure reason = is_silent ? DEPARTURE_SILENT : DEPARTURE_CLOSED;
    struct incident loss = incident_watch_about(witness, INCIDENT_LOST);

    loss.at_ns = json_read_time_ns(outage, "start");
    loss.heard_ns = is_silent ? loss.at_ns : 0;
    loss.texts[INCIDENT_NODE] = loss.texts[INCIDENT_NODE_ID] = json_read_text(outage, "node");
    loss.texts[INCIDENT_ZONE] = "";
    loss.is_silent = is_silent;
    loss.texts[INCIDENT_REASON] = departure_name(reason);
    if (!json_is_false(json_object_get(outage, "is_back")) ||
        json_is_true(json_object_get(outage, "is_dismissed")) ||
        loss.at_ns >= witness->since_wall_ns ||
        loss.at_ns + LOST_NODES_SHOWN_NS <= registry->wall_ns ||
        strlen(loss.texts[INCIDENT_NODE]) > INCIDENT_TEXT_MAX || may_be_replaced(registry, &loss) ||
        has_namesake(registry, &loss, NULL) || has_incident(&registry->incidents, &loss))
        return;
    loss.nodes = count_nodes_before(registry, witness, DEPARTURE_CLOSED) + 1;
    incident_watch_record(registry, loss);
    add_tombstone(registry, &loss, reason, LOST_NODES_SHOWN_NS);
}

void lost_nodes_read(struct registry *registry, struct member *witness, const json_t *own)
{
    json_t *outages = json_object_get(own, "outages");
    const json_t *queues = json_object_get(own, "queues");

    if (outages != NULL) {
        json_decref(witness->outages);
        witness->outages = json_incref(outages);
    }
    if (queues != NULL) {
        json_object_clear(witness->depths);
        sample_queues(registry, witness, queues);
    }
    for (size_t i = 0; i < json_array_size(queues); i++)
        lost_nodes_note_depth(witness, json_array_get(queues, i));
    /* The replacement may be among the nodes that have not registered yet. */
    if (count_members(registry, member_cluster(witness), UINT64_MAX, witness) >=
        witness->routes.count) {
        for (size_t i = 0; i < json_array_size(outages) && i < LOST_NODES_RECALLED_MAX; i++)
            recall_outage(registry, witness, json_array_get(outages, i));
    }
}
