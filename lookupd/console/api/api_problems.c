/* /problems: everything that needs an operator, the most urgent first. */
#include "lib/base/clock.h"
#include "lib/json/put.h"
#include "lib/nats/version.h"
#include "lookupd/console/api/endpoints.h"
#include "lookupd/http/call.h"
#include "lookupd/http/problems.h"
#include "lookupd/registry/choice/choice.h"
#include "lookupd/registry/members/lost_nodes.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/split.h"

#include <math.h>
#include <stdio.h>

#define MEMORY_CRITICAL_PERCENT 95        /* the node disconnects clients */
#define UNREADY_NS (5 * CLOCK_NS_PER_SEC) /* a node needs a moment to join */
#define PART_NODES_MAX 5                  /* named for each part of a split cluster */
/* slow consumers and lost jobs are a problem for this long */
#define RECENT_NS (600 * CLOCK_NS_PER_SEC)
#define CERTIFICATE_SECONDS (UINT64_C(7) * 24 * 3600) /* before it expires */

/* The ending of a noun after this number. */
static const char *plural_s(uint64_t count)
{
    return count == 1 ? "" : "s";
}

/* --- nodes that are gone ---------------------------------------------------------------------- */

static void check_any_node(struct problems *problems)
{
    const struct registry *registry = problems->registry;
    const struct tombstone *last = registry->tombstones.first;
    const struct problem problem = {.severity = CRITICAL,
                                    .kind = "no_nodes",
                                    .since_wall_ns = last != NULL ? last->since_wall_ns
                                                                  : registry->started_wall_ns};

    if (registry->member_count == 0)
        problems_add(problems, problem, "No node is registered.");
}

static void find_lost_nodes(struct problems *problems, bool wants_leafs)
{
    for (const struct tombstone *t = problems->registry->tombstones.first; t != NULL; t = t->next) {
        bool is_silent = t->reason == DEPARTURE_SILENT;
        bool is_leaf = tombstone_is_leaf(t);
        const struct problem problem = {.severity = is_leaf || !tombstone_is_missing(t) ? WARNING
                                                                                        : CRITICAL,
                                        .kind = is_leaf ? "leafnode_lost" : "node_lost",
                                        .node = t->name,
                                        .node_id = t->id,
                                        .cluster = bytes_of_str(t->cluster),
                                        .since_wall_ns = t->since_wall_ns};

        if (is_leaf != wants_leafs || !lost_nodes_is_problem(problems->registry, t))
            continue;
        problems_add(problems, problem, "The %s %s. Check its machine and its log.",
                     is_leaf ? "leaf node" : "node",
                     is_silent ? "no longer responds" : "disconnected without notice");
    }
}

/* <depths>: as in struct member. */
static void report_lost_jobs(struct problems *problems, struct problem problem, json_t *depths)
{
    problem.kind = "jobs_lost";
    for (void *at = json_object_iter(depths); at != NULL; at = json_object_iter_next(depths, at)) {
        uint64_t depth = json_read_number(depths, json_object_iter_key(at));
        struct bytes rest = bytes_of_str(json_object_iter_key(at));
        struct bytes words[3]; /* cluster, account and subject; the group follows */

        for (size_t i = 0; i < 3; i++)
            words[i] = bytes_take_until(&rest, ' ');
        if (depth > 0) {
            problems_add(
                problems, problem,
                "The queue '%.*s' (group %.*s, account %.*s) has lost about %llu job%s with this "
                "node. Publish them again, unless the node is only unresponsive.",
                BYTES_ARG(words[2]), BYTES_ARG(rest), BYTES_ARG(words[1]),
                (unsigned long long)depth, plural_s(depth));
        }
    }
}

struct node_key {
    char text[2 * INCIDENT_TEXT_MAX + 2];
};

static struct node_key key_of(const struct incident *incident)
{
    struct node_key key;

    snprintf(key.text, sizeof key.text, "%s %s", incident->texts[INCIDENT_CLUSTER],
             incident->texts[INCIDENT_NODE]);
    return key;
}

/* Returns the number of recent crashes for each key_of() a node, or NULL. <first> is the first recent incident. */
static json_t *count_crashes(const struct registry *registry, size_t first)
{
    json_t *counts = json_object();

    for (size_t i = first; i < registry->incidents.count; i++) {
        if (lost_nodes_is_crash(registry, i)) {
            struct node_key key = key_of(registry->incidents.entries[i].incident);

            json_object_set_new(counts, key.text,
                                json_integer((json_int_t)json_read_number(counts, key.text) + 1));
        }
    }
    return counts;
}

/* A node that keeps crashing is one problem, which must not displace the others. */
static void report_crashes(struct problems *problems, struct problem problem, uint64_t count)
{
    char times[64] = "";

    if (count > 1)
        snprintf(times, sizeof times, " %llu times in ten minutes", (unsigned long long)count);
    if (count > 0) {
        problems_add(problems, problem,
                     "The node stopped unexpectedly%s, and was restarted or replaced. Messages "
                     "that only this node held are lost. Check its previous log.",
                     times);
    }
}

/* A crash and its lost jobs stay problems after the node has been replaced, which takes Kubernetes only seconds. */
static void find_recent_losses(struct problems *problems)
{
    const struct incidents *incidents = &problems->registry->incidents;
    size_t first = incidents_find_time(incidents, problems->registry->wall_ns - RECENT_NS);
    json_t *left = json_copy(problems->registry->lost_depths); /* a node can be lost twice */
    json_t *crashes = count_crashes(problems->registry, first);

    for (size_t i = incidents->count; i-- > first;) {
        const struct incident *incident = incidents->entries[i].incident;
        const struct problem problem = {.severity = WARNING,
                                        .kind = "node_crashed",
                                        .node = incident->texts[INCIDENT_NODE],
                                        .node_id = incident->texts[INCIDENT_NODE_ID],
                                        .cluster = bytes_of_str(incident->texts[INCIDENT_CLUSTER]),
                                        .since_wall_ns = incident->at_ns};

        if (incident->kind != INCIDENT_LOST)
            continue;
        if (lost_nodes_is_crash(problems->registry, i)) {
            report_crashes(problems, problem, json_read_number(crashes, key_of(incident).text));
            json_object_del(crashes, key_of(incident).text);
        }
        report_lost_jobs(problems, problem, json_object_get(left, problem.node_id));
        json_object_del(left, problem.node_id);
    }
    json_decref(crashes);
    json_decref(left);
}

/* --- registered nodes ------------------------------------------------------------------------- */

static struct problem node_problem(const struct member *m, const char *kind, uint64_t since_wall_ns)
{
    return (struct problem){.severity = WARNING,
                            .kind = kind,
                            .node = member_name(m),
                            .node_id = m->info.server_id,
                            .cluster = bytes_of_str(member_cluster(m)),
                            .since_wall_ns = since_wall_ns};
}

static void check_state(struct problems *problems, const struct member *m)
{
    uint64_t since_ns = m->state_since_wall_ns != 0 ? m->state_since_wall_ns : m->since_wall_ns;

    if (member_state(problems->registry, m) == MEMBER_DRAINING) {
        problems_add(
            problems, node_problem(m, "node_draining", since_ns), "The node is draining%s%s",
            m->is_drained && !choice_has_room_elsewhere(problems->registry, m)
                ? ", but keeps its clients, because the other nodes have no room for them."
                : ": no new clients are sent to it.",
            m->condition.lost_on_stop > 0
                ? " Stopping it would lose jobs or stored messages that no node in service has."
                : "");
    }
    if (member_lacks_load(m)) {
        problems_add(problems, node_problem(m, "no_load", m->since_wall_ns),
                     "The node does not report its clients, routes and load. Give it the same "
                     "system_account as this lookup daemon, which has \"%s\".",
                     member_system_account(m));
    }
}

/* Finds the node's slow consumers among the incidents. Returns their number. */
static unsigned find_slow_clients(const struct registry *registry, struct problem *problem)
{
    const struct incidents *incidents = &registry->incidents;
    size_t first = incidents_find_time(incidents, registry->wall_ns - RECENT_NS);
    uint32_t node_hash = bytes_hash(bytes_of_str(problem->node_id));
    unsigned count = 0;

    for (size_t i = incidents->count; i-- > first;) {
        const struct incident *incident = incidents->entries[i].incident;

        if (incidents->entries[i].node_hash != node_hash || incident->kind != INCIDENT_CUT_OFF ||
            !bytes_start_with(bytes_of_str(incident->texts[INCIDENT_REASON]),
                              bytes_of_str("Slow Consumer")) ||
            strcmp(incident->texts[INCIDENT_NODE_ID], problem->node_id) != 0)
            continue;
        if (count < PROBLEM_CLIENTS_MAX)
            problem->clients[count] = incident;
        problem->since_wall_ns = incident->at_ns;
        count++;
    }
    return count;
}

/* Incidents have the names, but may not have all. So it also compares the samples of the history. */
static void check_slow_consumers(struct problems *problems, const struct member *m)
{
    const struct history *history = &problems->registry->history;
    const struct history_node *node = history_find(history, m->info.server_id);
    struct problem problem = node_problem(m, "slow_consumers", 0);
    double count = find_slow_clients(problems->registry, &problem);
    float first = NAN;
    float last = NAN;

    for (uint32_t age = HISTORY_SAMPLES; node != NULL && age-- > 0;) {
        float value = history_sample(history, node, HISTORY_SLOW_CONSUMERS, age);

        if (isnan(value))
            continue;
        if (isnan(first))
            first = value;
        if (value > first && problem.since_wall_ns == 0)
            problem.since_wall_ns = history->end_wall_ns - age * HISTORY_INTERVAL_NS;
        last = value;
    }
    if ((double)(last - first) > count)
        count = (double)(last - first);
    if (problem.since_wall_ns == 0 || count == 0)
        return;
    problems_add(problems, problem,
                 "The node has disconnected %.0f slow consumer%s in the last ten minutes.", count,
                 plural_s((uint64_t)count));
}

/* <certificate> is the beginning of the text. */
static void check_expiry(struct problems *problems, struct problem problem, const char *certificate,
                         uint64_t expires_s)
{
    uint64_t now_s = problems->registry->wall_ns / CLOCK_NS_PER_SEC;

    if (expires_s == 0 || expires_s > now_s + CERTIFICATE_SECONDS)
        return;
    if (expires_s <= now_s) {
        problem.severity = CRITICAL;
        problem.since_wall_ns = expires_s * CLOCK_NS_PER_SEC;
        problems_add(problems, problem, "%s has expired.", certificate);
    } else {
        unsigned hours = (unsigned)((expires_s - now_s) / 3600);

        problem.since_wall_ns = (expires_s - CERTIFICATE_SECONDS) * CLOCK_NS_PER_SEC;
        if (hours == 0) {
            problems_add(problems, problem, "%s expires within an hour.", certificate);
        } else if (hours < 48) {
            problems_add(problems, problem, "%s expires in %u hour%s.", certificate, hours,
                         plural_s(hours));
        } else {
            problems_add(problems, problem, "%s expires in %u days.", certificate, hours / 24);
        }
    }
}

static void check_memory(struct problems *problems, const struct member *m)
{
    unsigned percent = m->condition.memory_percent;
    struct problem problem = node_problem(m, "memory", m->condition.memory_pressure_since_ns);

    if (problem.since_wall_ns == 0)
        return;
    if (percent >= MEMORY_CRITICAL_PERCENT)
        problem.severity = CRITICAL;
    if (m->condition.is_memory_full) {
        problems_add(problems, problem,
                     "Connections and subscriptions fill the node's memory, so it rejects new "
                     "clients: add nodes or memory.");
    } else {
        problems_add(problems, problem,
                     "The node uses %u%% of its memory. It applies backpressure to publishers "
                     "whose messages have to be queued.",
                     percent);
    }
}

static void check_reported(struct problems *problems, const struct member *m)
{
    for (size_t i = 0; i < CONDITION_PROBLEMS_MAX; i++) {
        const struct reported_problem *reported = &m->condition.problems[i];
        struct problem problem = node_problem(m, reported->kind, reported->since_ns);

        if (strcmp(reported->kind, "no_keys") == 0)
            problem.severity = CRITICAL;
        if (problem.since_wall_ns != 0)
            problems_add(problems, problem, "%s", reported->text);
    }
}

static void check_node(struct problems *problems, const struct member *m)
{
    const struct condition *c = &m->condition;

    check_state(problems, m);
    check_slow_consumers(problems, m);
    if (c->losing_since_ns != 0) {
        problems_add(problems, node_problem(m, "lost_messages", c->losing_since_ns),
                     "The node is losing messages. It drops a message when %s (%s). %s",
                     loss_text(c->loss), loss_name(c->loss), loss_advice(c->loss));
    }
    check_expiry(problems, node_problem(m, "certificate", 0), "A certificate of the node",
                 c->cert_expires_s);
    if (m->ignored.since_wall_ns != 0 && !m->ignored.lacks_memory) {
        problems_add(problems, node_problem(m, "too_many_subjects", m->ignored.since_wall_ns),
                     "The node has more subjects than this lookup daemon accepts, so subject "
                     "lookups are incomplete. Raise max_subjects.");
    }
    if (version_is_mismatch(m->info.natter_proto)) {
        problems_add(problems, node_problem(m, "protocol_mismatch", m->since_wall_ns),
                     "The node has a different protocol version than this lookup daemon. Nodes of "
                     "different versions exchange only plain messages. Complete the upgrade.");
    }
    if (c->reload_refused_since_ns != 0)
        problems_add(problems, node_problem(m, "reload_refused", c->reload_refused_since_ns),
                     "The node's configuration file is invalid. It keeps its old configuration.");
    check_reported(problems, m);
    if (m->info.unready && problems->registry->wall_ns >= m->since_wall_ns + UNREADY_NS) {
        problems_add(problems, node_problem(m, "not_ready", m->since_wall_ns),
                     "The node gets no clients, because it is fetching stored messages, the ready "
                     "nodes reject it or are unreachable, or a changed jwks_url fails. Its /readyz "
                     "gives the reason.");
    }
    if (c->no_route_since_ns != 0) {
        problems_add(problems, node_problem(m, "no_route", c->no_route_since_ns),
                     "The node cannot reach %llu other node%s of its cluster.",
                     (unsigned long long)c->unreachable, plural_s(c->unreachable));
    }
    if (c->no_hub_since_ns != 0) {
        problems_add(
            problems, node_problem(m, "no_hub", c->no_hub_since_ns),
            "The leaf node is not connected to %llu of its hubs. Search its log for \"leafnode\".",
            (unsigned long long)c->hubs_down);
    }
    check_memory(problems, m);
}

/* --- split clusters --------------------------------------------------------------------------- */

/* Appends the names of the nodes in a part: "n1, n2 and 3 more". */
static void name_part(struct buffer *out, const struct registry *registry,
                      const struct member *part)
{
    unsigned count = 0;

    for (const struct member *m = registry->members; m != NULL; m = m->next) {
        if (m->part == part && count++ < PART_NODES_MAX)
            buffer_printf(out, "%s%s", count > 1 ? ", " : "", member_name(m));
    }
    if (count > PART_NODES_MAX)
        buffer_printf(out, " and %u more", count - PART_NODES_MAX);
}

/* Whether <m> stands for its part, and for no smaller one than <other> does. */
static bool is_smaller_part(const struct registry *registry, const struct member *m,
                            const struct member *other)
{
    int more = 0;

    for (const struct member *each = registry->members; each != NULL; each = each->next)
        more += (each->part == other) - (each->part == m);
    return more > 0;
}

/* Reports the cluster of <first>, which stands for one of its parts. Names a node of the smallest part as the
 * problem's. */
static void report_split(struct problems *problems, const struct member *first)
{
    const struct registry *registry = problems->registry;
    const struct member *smallest = first;
    struct problem problem;
    struct buffer text;
    uint64_t since = registry->wall_ns;

    buffer_init(&text, API_ANSWER_MAX);
    buffer_put_str(&text,
                   "The cluster is split. Messages do not pass between these groups of nodes: ");
    name_part(&text, registry, first);
    for (const struct member *m = registry->members; m != NULL; m = m->next) {
        if (m->part == NULL || !member_may_meet(m, first))
            continue;
        if (m->apart_since_wall_ns != 0 && m->apart_since_wall_ns < since)
            since = m->apart_since_wall_ns;
        if (m->part != m || m == first)
            continue;
        buffer_put_str(&text, "; ");
        name_part(&text, registry, m);
        if (is_smaller_part(registry, m, smallest))
            smallest = m;
    }
    problem = node_problem(smallest, "split", since);
    problem.severity = CRITICAL;
    if (!text.has_failed)
        problems_add(problems, problem, "%.*s.", BYTES_ARG(buffer_bytes(&text)));
    buffer_fini(&text);
}

/* Reports each cluster once. */
static void check_splits(struct problems *problems, struct registry *registry)
{
    if (!split_find(registry))
        return;
    for (const struct member *m = registry->members; m != NULL; m = m->next) {
        const struct member *first = registry->members;
        unsigned parts = 0;

        if (m->part != m)
            continue;
        while (first->part != first || !member_may_meet(first, m))
            first = first->next;
        for (const struct member *each = registry->members; each != NULL; each = each->next)
            parts += each->part == each && member_may_meet(each, m);
        if (first == m && parts > 1)
            report_split(problems, m);
    }
}

/* --- this daemon ------------------------------------------------------------------------------ */

static void check_logins(struct problems *problems, struct problem problem)
{
    const struct refused_logins *refused = &problems->registry->refused_logins;

    if (!registry_refuses_logins(problems->registry))
        return;
    problem.kind = "login_refused";
    problem.since_wall_ns = refused->since_wall_ns;
    problems_add(
        problems, problem,
        "This lookup daemon has rejected %llu authentication attempt%s from nodes, most recently "
        "from %s. Check that cluster.authorization matches on the nodes and the daemon.",
        (unsigned long long)refused->count, plural_s(refused->count), refused->last_ip);
}

static void check_daemon(struct problems *problems, const struct api_facts *facts)
{
    struct problem problem = {.severity = WARNING,
                              .kind = "certificate",
                              .node = problems->registry->name,
                              .node_id = problems->registry->server_id};
    char certificate[96];

    for (size_t i = 0; i < facts->certificates.count; i++) {
        snprintf(certificate, sizeof certificate, "The certificate for %s of this lookup daemon",
                 facts->certificates.certificates[i].port);
        check_expiry(problems, problem, certificate, facts->certificates.certificates[i].expires_s);
    }
    check_logins(problems, problem);
    if (ignored_interest_lacks_memory(problems->registry, &problem.since_wall_ns)) {
        problem.kind = "subject_memory";
        problems_add(problems, problem,
                     "This lookup daemon has too little memory for all subjects, so subject "
                     "lookups are incomplete. Raise its memory limit or max_memory.");
    }
    if (facts->process.is_reload_refused) {
        problem.kind = "reload_refused";
        problem.since_wall_ns = facts->process.reload_refused_wall_ns;
        problems_add(problems, problem,
                     "The configuration file of this lookup daemon is invalid. It keeps its old "
                     "configuration.");
    }
}

void api_problems(struct api_call *call)
{
    struct problems problems = {.registry = call->registry};
    struct buffer *out = &call->reply->body;

    for (unsigned i = 0; i < SEVERITIES; i++)
        buffer_init(&problems.texts[i], API_ANSWER_MAX);
    check_any_node(&problems);
    find_lost_nodes(&problems, false);
    check_splits(&problems, call->registry);
    check_daemon(&problems, call->facts);
    for (const struct member *m = call->registry->members; m != NULL; m = m->next)
        check_node(&problems, m);
    for (const struct api_module *const *m = call->facts->modules; *m != NULL; m++) {
        if ((*m)->find_problems != NULL)
            (*m)->find_problems(&problems);
    }
    find_recent_losses(&problems);
    find_lost_nodes(&problems, true); /* last, because the list has a limit */
    json_put_open(out, NULL, '{');
    json_put_open(out, "problems", '[');
    for (unsigned i = 0; i < SEVERITIES; i++) {
        struct buffer *text = &problems.texts[i];

        json_put_raw(out, NULL, buffer_bytes(text));
        out->has_failed |= text->has_failed;
        buffer_fini(text);
    }
    json_put_close(out, ']');
    json_put_close(out, '}');
}
