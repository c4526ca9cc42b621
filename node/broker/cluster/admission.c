#include "node/broker/cluster/admission.h"

#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "lib/base/secret.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/gossip.h"
#include "node/broker/cluster/key_sharing.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/shard.h"

#include <string.h>

#define REFUSED_REASON                                                                             \
    "other nodes reject this one: compare user, password, certificates and cluster name, and "     \
    "reload; see route.error and route.unreachable"
#define UNLISTED_REASON                                                                            \
    "a lookup daemon rejects this node, so it may not know all others: compare user, password, "   \
    "certificates and cluster name with the daemon's, and reload"
#define UNREACHABLE_REASON                                                                         \
    "no other node responds: check the addresses in routes and lookupd, DNS and the network"

/* The answers of all addresses so far. */
struct tally {
    bool is_pending;            /* some have not answered yet */
    uint32_t accepted;          /* nodes that accept this one */
    uint32_t accepted_by_ready; /* those of them that serve clients */
    int64_t ready_nodes;        /* the highest number that these have reported; 0: none has */
    uint64_t meet_until_ns; /* how long to wait for routes to that many, and for their interest */
    /* One of these has not sent all its interest yet, which its first PONG would show. */
    bool lacks_interest;
    uint64_t progress_ns;        /* when a route last opened, or sent a part of its interest */
    uint32_t refused;            /* nodes that refuse it */
    uint32_t refused_by_ready;   /* those of them that serve clients */
    uint32_t refused_by_unknown; /* those of them that have not said whether they do */
    bool is_silent;              /* there may be nodes that do not answer */
    bool is_unresolved;          /* the name service has failed for a name in `routes` */
    bool has_node_seed;          /* `routes` says where other nodes would be */
    bool has_lookupd_seed;
    bool is_accepted_by_lookupd;
    bool is_refused_by_lookupd;
    bool has_source; /* see struct admission */
    bool is_source_listed;
};

/* --- counting answers ------------------------------------------------------------------------- */

/* Whether an earlier target has already counted this refusal. A node may have several addresses. */
static bool is_counted(const struct dial_targets *targets, const struct dial_target *target)
{
    const struct dial_target *t = targets->first;

    while (t != target && (t->answer != DIAL_TARGET_REFUSES || target->server_id[0] == '\0' ||
                           strcmp(t->server_id, target->server_id) != 0))
        t = t->next;
    return t != target;
}

/* Whether silence at this address counts as a node that does not answer. An address from gossip counts only while it is
 * recent, since its node may have stopped. */
static bool should_answer(const struct dial_target *target, uint64_t now_ns)
{
    return target->seed != NULL || now_ns < target->last_seen_ns + DIAL_TARGET_GONE_NS;
}

/* Whether the node has refused one of several passwords, and the next attempt uses another. */
static bool has_more_passwords(const struct dial_targets *targets, const struct dial_target *target)
{
    const char *passwords = targets->options->cluster_password;
    bool has_own = target->seed != NULL && target->seed->url.user != NULL;

    return !has_own && passwords != NULL && target->refused_logins > 0 &&
           target->refused_logins < secret_count_lines(passwords);
}

/* Returns when a node that is being dialled counts as silent. It may only be slow, so the attempt goes on. */
static uint64_t silent_from_ns(const struct dial_targets *targets, const struct dial_target *target)
{
    if (!dial_target_is_dialling(target) || target->answer != DIAL_TARGET_UNTRIED)
        return UINT64_MAX;
    return target->dialled_ns + (uint64_t)targets->options->cluster_auth_timeout_ns;
}

/* The node at this address may have refused our attempt, and then opened a route itself. */
static bool has_accepted_route(const struct cluster *cluster, const struct dial_target *target)
{
    const struct route *route = cluster_find(cluster, target->server_id);

    return route != NULL && route->is_accepted;
}

static void count_target(struct tally *tally, const struct cluster *cluster,
                         const struct dial_target *target, uint64_t now_ns)
{
    const struct dial_targets *targets = &cluster->dial_targets;
    bool is_silent = now_ns >= silent_from_ns(targets, target);

    switch (is_silent ? DIAL_TARGET_SILENT : target->answer) {
    case DIAL_TARGET_UNTRIED:
        tally->is_pending |= !dial_target_has_route(target) && !target->is_abandoned;
        break;
    case DIAL_TARGET_REFUSES:
        if (has_accepted_route(cluster, target))
            break;
        if (has_more_passwords(targets, target)) {
            tally->is_pending = true;
            break;
        }
        if (dial_target_is_lookupd(target))
            tally->is_refused_by_lookupd = true;
        if (dial_target_is_lookupd(target) || is_counted(targets, target))
            break;
        tally->refused++;
        tally->refused_by_ready += target->readiness == DIAL_TARGET_READY;
        tally->refused_by_unknown += target->readiness == DIAL_TARGET_READINESS_UNKNOWN;
        break;
    case DIAL_TARGET_SILENT:
        tally->is_silent |= !dial_target_is_lookupd(target) && should_answer(target, now_ns);
        break;
    case DIAL_TARGET_ACCEPTS:
    case DIAL_TARGET_ABSENT:
    case DIAL_TARGET_IS_SELF:
        break;
    }
}

static void count_seed(struct tally *tally, const struct seed *seed)
{
    if (seed->is_gone)
        return;
    tally->has_lookupd_seed |= seed->is_lookupd;
    tally->has_node_seed |= !seed->is_lookupd;
    if (seed->named_count > 0)
        return;
    tally->is_pending |= seed->failures == 0;
    tally->is_unresolved |= seed->failures > 0 && !seed->is_unknown && !seed->is_lookupd;
}

/* Whether this is the first accepted route to its node. For a moment there may be two, which must count once. */
static bool is_first_route(const struct route *route)
{
    const struct route *first = NULL;

    do
        first = cluster_next_route(route->cluster, ROUTE_BY_ID, route->info.server_id, first);
    while (first != route && !first->is_accepted);
    return first == route;
}

static void count_route(struct tally *tally, const struct route *route)
{
    if (!route->link.is_registered)
        return;
    tally->progress_ns = max_of(tally->progress_ns, route->link.pongs == 0 ? route->peer.heard_ns
                                                                           : route->registered_ns);
    tally->is_pending |= !route->is_accepted;
    tally->is_source_listed |= route->is_lookupd && route->info.lists_ready;
    if (route->is_accepted && route->is_lookupd)
        tally->is_accepted_by_lookupd = true;
    if (!route->is_accepted || route->is_lookupd)
        return;
    tally->accepted += !route->is_duplicate;
    if (route->info.unready)
        return;
    tally->accepted_by_ready += is_first_route(route);
    tally->has_source |= route->info.natter_proto != 0;
    tally->lacks_interest |= route->link.pongs == 0;
    if (route->info.ready_nodes > tally->ready_nodes)
        tally->ready_nodes = route->info.ready_nodes;
    tally->meet_until_ns = max_of(tally->meet_until_ns, route->registered_ns + ADMISSION_MEET_NS);
}

static struct tally count_answers(const struct cluster *cluster, uint64_t now_ns)
{
    const struct dial_targets *targets = &cluster->dial_targets;
    struct tally tally = {.is_pending = false};

    for (const struct seed *seed = targets->seeds; seed != NULL; seed = seed->next)
        count_seed(&tally, seed);
    for (const struct dial_target *t = targets->first; t != NULL; t = t->next)
        count_target(&tally, cluster, t, now_ns);
    for (const struct route *r = cluster->routes; r != NULL; r = r->next)
        count_route(&tally, r);
    return tally;
}

/* --- the decision ----------------------------------------------------------------------------- */

static bool lacks_ready_nodes(const struct tally *tally)
{
    return tally->accepted_by_ready < tally->ready_nodes;
}

/* Returns the number of *vetoes*: refusals by nodes that may be serving clients. A node that has not said whether it is
 * ready counts, too, unless all ready nodes are known to accept this one. */
static uint32_t count_vetoes(const struct tally *tally)
{
    bool has_all_ready_nodes = tally->ready_nodes > 0 && !lacks_ready_nodes(tally);

    return tally->refused_by_ready + (has_all_ready_nodes ? 0 : tally->refused_by_unknown);
}

/* Returns the state that follows from the answers. One veto is enough to refuse a new node. A node that <is_ready>
 * counts as refused only if more nodes refuse it than accept it, so only the minority of a split cluster raises the
 * alarm. */
static enum admission_state judge(const struct tally *tally, bool is_ready)
{
    if ((!is_ready && count_vetoes(tally) > 0) || tally->refused > tally->accepted)
        return ADMISSION_REFUSED;
    if (tally->is_refused_by_lookupd)
        return ADMISSION_UNLISTED;
    if (tally->is_unresolved && !is_ready && tally->accepted_by_ready == 0)
        /* The unresolved name may hide ready nodes that would refuse this one. */
        return ADMISSION_UNREACHABLE;
    if (tally->accepted > 0)
        return ADMISSION_ACCEPTED;
    if (tally->is_silent || tally->is_unresolved)
        return ADMISSION_UNREACHABLE;
    if (tally->has_lookupd_seed && !tally->has_node_seed && !tally->is_accepted_by_lookupd)
        return ADMISSION_UNREACHABLE;
    return ADMISSION_ACCEPTED;
}

static bool may_become_ready(const struct admission *admission, const struct tally *tally,
                             uint64_t now_ns)
{
    bool ignores_unready = now_ns >= admission->ignore_unready_ns;

    if (now_ns < admission->meet_until_ns)
        return false;
    switch (admission->state) {
    case ADMISSION_TRYING:
        return false;
    case ADMISSION_ACCEPTED:
        return true;
    case ADMISSION_REFUSED:
        if (count_vetoes(tally) > 0)
            return now_ns >= admission->overrule_ns;
        return ignores_unready && (!tally->is_refused_by_lookupd || tally->has_node_seed);
    case ADMISSION_UNLISTED:
        return tally->accepted_by_ready > 0 ||
               (ignores_unready && (tally->accepted > 0 || tally->has_node_seed));
    case ADMISSION_UNREACHABLE:
        return !admission->waits_for_nodes;
    }
    return false;
}

/* --- time and the log ------------------------------------------------------------------------- */

static void begin_wait(struct cluster *cluster, uint64_t now_ns)
{
    struct admission *admission = &cluster->admission;

    admission->waits_for_nodes = true;
    admission->greet_ns = now_ns + ADMISSION_GREET_NS;
    admission->wait_until_ns = now_ns + ADMISSION_WAIT_NS;
    admission->ignore_unready_ns =
        admission->wait_until_ns + random_next(&cluster->dial_targets.random) % ADMISSION_JITTER_NS;
}

void admission_start(struct cluster *cluster, uint64_t now_ns)
{
    cluster->admission = (struct admission){.state = ADMISSION_TRYING, .overrule_ns = UINT64_MAX};
    begin_wait(cluster, now_ns);
}

/* Ends the wait for other nodes at its deadline. If this process was suspended, it could not read their answers, so the
 * wait starts again. */
static void check_wait(struct cluster *cluster, uint64_t now_ns)
{
    struct admission *admission = &cluster->admission;

    if (!admission->waits_for_nodes || now_ns < admission->wait_until_ns)
        return;
    /* The deadline does not count if this process was suspended. */
    if (keepalive_was_stopped(cluster->home, admission->wait_until_ns, now_ns))
        begin_wait(cluster, now_ns);
    else
        admission->waits_for_nodes = false;
}

static void set_deadlines(struct admission *admission, const struct tally *tally, uint64_t now_ns)
{
    admission->greet_ns = max_of(admission->greet_ns, tally->progress_ns + ADMISSION_GREET_NS);
    admission->greets_clients |= now_ns >= admission->greet_ns;
    admission->meet_until_ns =
        lacks_ready_nodes(tally) || tally->lacks_interest ? tally->meet_until_ns : 0;
    if (count_vetoes(tally) != 1 || tally->accepted == 0 || tally->is_refused_by_lookupd)
        admission->overrule_ns = UINT64_MAX;
    else if (admission->overrule_ns == UINT64_MAX)
        admission->overrule_ns = now_ns + ADMISSION_OVERRULE_NS;
}

/* Whether only a lookup daemon can rule out that there are sources. Nodes that start together need none if they find
 * each other through `routes`, and no address is silent. */
static bool needs_lookupd(const struct admission *admission, const struct tally *tally)
{
    bool has_all_routes =
        tally->has_node_seed && tally->accepted > 0 && !tally->is_silent && !tally->is_unresolved;

    return tally->has_lookupd_seed && !tally->has_source &&
           (admission->was_source_listed || !has_all_routes);
}

/* Decides whether there may be sources although the node reaches none. A daemon that the node has just reached may have
 * restarted, so the sources get ADMISSION_MEET_NS to register with it. */
static void track_sources(struct admission *admission, const struct tally *tally, uint64_t now_ns)
{
    admission->was_source_listed |= tally->is_source_listed;
    if (!needs_lookupd(admission, tally))
        admission->misses_sources_until_ns = 0;
    else if (tally->is_source_listed)
        admission->misses_sources_until_ns = UINT64_MAX;
    else if (tally->is_accepted_by_lookupd && admission->misses_sources_until_ns == UINT64_MAX)
        admission->misses_sources_until_ns =
            admission->is_source_listed ? 0 : now_ns + ADMISSION_MEET_NS;
    /* The last source was lost during a transfer, so it gets time to reconnect. */
    if (admission->has_source && !tally->has_source && admission->module_reason != NULL) {
        admission->waits_for_nodes = true;
        admission->wait_until_ns = now_ns + ADMISSION_WAIT_NS;
    }
    admission->has_source = tally->has_source;
    admission->is_source_listed = tally->is_source_listed;
}

bool admission_is_alone(const struct admission *admission)
{
    return admission->state != ADMISSION_TRYING && admission->state != ADMISSION_ACCEPTED;
}

/* Logs that the node is alone, or no longer is. A new node logs that at once. A ready node first waits until
 * <log_due_ns>, because a lookup daemon may just be restarting. */
static void log_state(struct admission *admission, const struct tally *tally, uint64_t now_ns)
{
    static const char *const reasons[] = {[ADMISSION_REFUSED] = REFUSED_REASON,
                                          [ADMISSION_UNLISTED] = UNLISTED_REASON,
                                          [ADMISSION_UNREACHABLE] = UNREACHABLE_REASON};

    if (admission_is_alone(admission) && now_ns >= admission->log_due_ns) {
        log_event(LOG_WARN, "cluster.alone",
                  "gets_clients=%s accepted_by=%u refused_by=%u reason=\"%s\"",
                  admission->is_ready ? "yes" : "no", tally->accepted, tally->refused,
                  reasons[admission->state]);
        admission->logged = admission->state;
        admission->log_due_ns = now_ns + ADMISSION_LOG_NS;
    } else if (!admission_is_alone(admission) && admission->logged != ADMISSION_TRYING) {
        log_event(LOG_INFO, "cluster.alone_over", "accepted_by=%u", tally->accepted);
        admission->logged = ADMISSION_TRYING;
    }
}

bool admission_update(struct cluster *cluster, uint64_t now_ns)
{
    struct admission *admission = &cluster->admission;
    bool was_ready = admission->is_ready;
    struct tally tally;

    tally = count_answers(cluster, now_ns);
    check_wait(cluster, now_ns);
    set_deadlines(admission, &tally, now_ns);
    track_sources(admission, &tally, now_ns);
    /* The missing answers may change everything. Until they come, the last state holds. */
    if (!tally.is_pending || (!was_ready && !admission->waits_for_nodes)) {
        enum admission_state state = judge(&tally, was_ready);

        if (state != admission->state)
            admission->log_due_ns = now_ns + (was_ready ? DIAL_TARGET_GONE_NS : 0);
        admission->state = state;
        admission->is_ready = was_ready || may_become_ready(admission, &tally, now_ns);
    }
    if (admission->is_ready && !was_ready) {
        admission->is_ready = false; /* modules must still see that the node joins */
        /* Only now, so that a node whose daemon answers in time does not wait for ADMISSION_MEET_NS. */
        if (needs_lookupd(admission, &tally) && !tally.is_accepted_by_lookupd)
            admission->misses_sources_until_ns = UINT64_MAX;
        admission->waits_for_keys = key_sharing_holds_back(cluster);
        admission->module_reason = broker_find_unready_module(cluster->home);
        admission->is_ready = admission->module_reason == NULL && !admission->waits_for_keys;
    }
    if (admission->is_ready && !was_ready)
        admission->log_due_ns = now_ns; /* if it is alone, it serves clients now */
    log_state(admission, &tally, now_ns);
    cluster_note_missing_nodes(cluster);
    return admission->is_ready && !was_ready;
}

uint64_t admission_due_ns(const struct cluster *cluster)
{
    const struct admission *admission = &cluster->admission;
    uint64_t due = UINT64_MAX;

    if (admission->waits_for_nodes && !admission->is_ready)
        due = admission->wait_until_ns;
    else if (!admission->is_ready && cluster->home->now_ns < admission->ignore_unready_ns)
        due = admission->ignore_unready_ns;
    if (!admission->is_ready && cluster->home->now_ns < admission->meet_until_ns)
        due = min_of(due, admission->meet_until_ns);
    if (!admission->is_ready && cluster->home->now_ns < admission->overrule_ns)
        due = min_of(due, admission->overrule_ns);
    if (admission->waits_for_keys || admission->module_reason != NULL)
        due = min_of(due, cluster->home->now_ns + 20 * CLOCK_NS_PER_MS);
    if (admission_is_alone(admission))
        due = min_of(due, admission->log_due_ns);
    if (!admission->is_ready && !admission->greets_clients)
        due = min_of(due, admission->greet_ns);
    for (const struct dial_target *t = cluster->dial_targets.first; t != NULL; t = t->next) {
        if (silent_from_ns(&cluster->dial_targets, t) > cluster->home->now_ns)
            due = min_of(due, silent_from_ns(&cluster->dial_targets, t));
    }
    return due;
}

uint32_t admission_count_ready(const struct route *to)
{
    uint32_t count = 1;

    if (!to->cluster->admission.is_ready || (to->link.is_registered && !to->info.unready))
        return 0;
    for (const struct route *r = to->cluster->routes; r != NULL; r = r->next)
        count += cluster_has_node(r) && r->is_accepted && !r->info.unready && is_first_route(r);
    return count;
}

enum dial_target_readiness admission_readiness_of(const struct route *route)
{
    if (route->info.server_id == NULL || route->info.client_id != 0)
        return DIAL_TARGET_READINESS_UNKNOWN;
    return route->info.unready ? DIAL_TARGET_UNREADY : DIAL_TARGET_READY;
}

void admission_hear(const struct route *route)
{
    struct dial_targets *targets = &route->cluster->dial_targets;
    struct dial_target *t = NULL;

    while ((t = dial_targets_next_to(targets, route->info.server_id, t)) != NULL)
        t->readiness = admission_readiness_of(route);
}

void admission_accept(struct route *route)
{
    struct dial_targets *targets = &route->cluster->dial_targets;
    struct dial_target *t = NULL;

    route->is_accepted = route->cluster->admission.has_met_any = true;
    (void)link_check_protocol(&route->link, route->info.natter_proto);
    if (route->info.gateway_url != NULL)
        log_ratelimited(LOG_WARN, "cluster.gateways", "reason=\"%s\"", ADMISSION_GATEWAY_PROBLEM);
    cluster_end_outage(route->cluster, route);
    route->cluster->client_urls_are_old |=
        route->link.is_dialled && gossip_clients_need(route->cluster, route);
    route->cluster->has_changed = true;
    log_event(LOG_INFO, route->is_lookupd ? "lookupd.joined" : "cluster.joined",
              "peer=\"%s\" id=%s ip=%s port=%u version=%s dialled=%s routes=%u", route_name(route),
              route->info.server_id, route->peer.ip, route->peer.port,
              route->info.version == NULL ? "" : route->info.version,
              route->link.is_dialled ? "yes" : "no",
              route->is_lookupd ? route->cluster->lookupd_count : route->cluster->registered_count);
    while ((t = dial_targets_next_to(targets, route->info.server_id, t)) != NULL)
        t->answer = DIAL_TARGET_ACCEPTS;
}

const char *admission_reason(enum admission_state state)
{
    static const char *const names[] = {[ADMISSION_REFUSED] = "refused",
                                        [ADMISSION_UNLISTED] = "refused_by_lookupd",
                                        [ADMISSION_UNREACHABLE] = "unreachable"};

    return names[state] == NULL ? "" : names[state];
}

const char *admission_explain(const struct admission *admission)
{
    switch (admission->state) {
    case ADMISSION_REFUSED:
        return "other nodes reject this one: compare password, TLS and cluster name, and see "
               "cluster.alone in its log";
    case ADMISSION_UNLISTED:
        return "a lookup daemon rejects the node: compare password, TLS and cluster name, and see "
               "cluster.alone in its log";
    case ADMISSION_UNREACHABLE:
        return "no other node or lookup daemon responds: see cluster.alone in the node's log";
    default:
        if (admission->waits_for_keys)
            return "jwks_url has changed, and returned no keys: see token_keys.failed in the "
                   "node's log";
        if (admission->module_reason != NULL)
            return admission->module_reason;
        if (admission->meet_until_ns != 0)
            return "the node is starting: it has no routes yet to some nodes that serve clients";
        return "the node is starting: it has not yet tried to reach every node and lookup daemon";
    }
}
