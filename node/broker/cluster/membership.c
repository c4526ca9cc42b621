#include "node/broker/cluster/membership.h"

#include "lib/base/conf.h"
#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "lib/base/secret.h"
#include "lib/base/text.h"
#include "node/broker/cluster/cluster_name.h"
#include "node/broker/cluster/gossip.h"
#include "node/broker/cluster/interest_sync.h"
#include "node/broker/cluster/lanes.h"
#include "node/broker/cluster/route_cert_auth.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/shard.h"

#include <assert.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const struct options *options_of(const struct cluster *cluster)
{
    return cluster->home->options;
}

static uint64_t now_of(const struct cluster *cluster)
{
    return cluster->home->now_ns;
}

/* --- timer ------------------------------------------------------------------------------------ */

/* Returns when to check whether this route is a duplicate; UINT64_MAX: never. */
static uint64_t route_due(const struct route *r)
{
    return r->is_duplicate && !peer_is_closing(&r->peer) ? r->registered_ns + CLUSTER_DUPLICATE_NS
                                                         : UINT64_MAX;
}

/* Returns the time between two ticks. */
static uint64_t tick_pause_ns(const struct cluster *cluster)
{
    uint64_t count = max_of(cluster->route_count, cluster->dial_targets.count);

    return count <= CLUSTER_SMALL_MAX ? 0 : count * CLUSTER_TICK_NS_PER_NODE;
}

/* Lets the timer fire at <due_ns>, or after the pause. */
static void set_timer(struct cluster *cluster, uint64_t due_ns)
{
    uint64_t pause_ns = tick_pause_ns(cluster);

    if (pause_ns > 0 && due_ns < cluster->ticked_ns + pause_ns)
        due_ns = cluster->ticked_ns + pause_ns;
    timers_set(&cluster->home->timers, &cluster->deadline.timer,
               max_of(due_ns, cluster->home->now_ns));
}

/* Updates the node's readiness, and sets the timer to the earliest time when something is due. */
static void set_deadline(struct cluster *cluster)
{
    uint64_t due = dial_targets_next_due(&cluster->dial_targets);

    if (admission_update(cluster, now_of(cluster))) {
        cluster->info_number++;
        cluster->has_become_ready = true;
    }
    due = cluster->has_become_ready ? 0 : min_of(due, admission_due_ns(cluster));
    if (cluster->registered_count > 1)
        due = min_of(due, cluster->next_gossip_ns);
    due = min_of(due, node_sync_due_ns(&cluster->node_sync));
    for (const struct route *r = cluster->routes; r != NULL; r = r->next)
        due = min_of(due, route_due(r));
    if (due == UINT64_MAX)
        timers_cancel(&cluster->home->timers, &cluster->deadline.timer);
    else
        set_timer(cluster, due);
}

static void review(struct cluster *cluster)
{
    cluster->review_count++;
    gossip_update_client_urls(cluster);
    set_deadline(cluster);
}

void membership_turn_end(struct cluster *cluster)
{
    if (!cluster->has_changed)
        return;
    cluster->has_changed = false;
    if (tick_pause_ns(cluster) == 0)
        review(cluster);
    else
        set_timer(cluster, now_of(cluster));
}

static bool has_duplicate(const struct cluster *cluster, const struct route *route)
{
    const char *id = route->info.server_id;
    const struct route *first = cluster_find(cluster, id);

    return first != route ? first != NULL
                          : cluster_next_route(cluster, ROUTE_BY_ID, id, first) != NULL;
}

void membership_tick(struct cluster *cluster, uint64_t now_ns)
{
    for (struct route *r = cluster->routes; r != NULL; r = r->next) {
        if (now_ns < route_due(r))
            continue;
        r->is_duplicate = false;
        if (has_duplicate(cluster, r))
            peer_close(&r->peer, STATUS_DUPLICATE_ROUTE);
    }
    if (cluster->has_become_ready) {
        cluster->has_become_ready = false;
        gossip_send_changed_info(cluster);
    }
    if (now_ns >= cluster->next_gossip_ns) {
        cluster->next_gossip_ns = now_ns + CLUSTER_GOSSIP_NS;
        gossip_announce_random(cluster);
        gossip_send_changed_info(cluster);
    }
    node_sync_tick(cluster, now_ns);
    dial_targets_tick(&cluster->dial_targets, now_ns);
    cluster->ticked_ns = now_ns;
    review(cluster);
}

static void on_deadline(struct deadline *deadline, uint64_t now_ns)
{
    membership_tick((struct cluster *)((char *)deadline - offsetof(struct cluster, deadline)),
                    now_ns);
}

/* --- start, end, reload ----------------------------------------------------------------------- */

bool membership_init(struct cluster *cluster, struct shard *home,
                     const struct cluster_callbacks *callbacks, uint64_t seed)
{
    struct dial_targets_callbacks outward = {
        .arg = callbacks->arg, .resolve = callbacks->resolve, .dial = callbacks->dial};

    *cluster = (struct cluster){
        .home = home, .callbacks = *callbacks, .interest_lines_max = ROUTE_INTEREST_LINES_MAX};
    cluster->deadline.act = on_deadline;
    if (!dial_targets_init(&cluster->dial_targets, home->options, &outward, seed, home->now_ns))
        return false;
    if (!cluster_name_choose(cluster))
        return false;
    home->broker->cluster = cluster;
    accounts_join_cluster(&home->broker->accounts);
    return true;
}

void membership_fini(struct cluster *cluster)
{
    assert(cluster->routes == NULL);
    if (cluster->home == NULL)
        return;
    timers_cancel(&cluster->home->timers, &cluster->deadline.timer);
    dial_targets_fini(&cluster->dial_targets);
    lanes_fini(cluster);
    for (size_t i = 0; i < CLUSTER_OUTAGES_MAX; i++) {
        free(cluster->outages[i].name);
        cluster->outages[i].name = NULL;
    }
    cluster->home->broker->cluster = NULL;
}

void membership_start(struct cluster *cluster, uint16_t port, uint64_t now_ns)
{
    cluster->port = port;
    cluster->next_gossip_ns = now_ns + CLUSTER_GOSSIP_NS;
    admission_start(cluster, now_ns);
    membership_tick(cluster, now_ns);
}

/* Closes routes to lookup daemons that a reload has removed. Those known from gossip stay. */
static void close_removed_seeds(struct cluster *cluster)
{
    for (struct route *r = cluster->routes; r != NULL; r = r->next) {
        if (!r->was_in_seeds ||
            dial_targets_has_seed_for(&cluster->dial_targets, r->info.server_id))
            continue;
        dial_targets_abandon(&cluster->dial_targets, r->info.server_id);
        peer_close(&r->peer, STATUS_ROUTE_REMOVED);
    }
}

/* A reload may have created accounts in which interest of other nodes was ignored. Asks for it
 * again. */
static void request_refused_interest(struct cluster *cluster)
{
    for (struct route *r = cluster->routes; r != NULL; r = r->next) {
        if (!r->has_refused_accounts || peer_is_closing(&r->peer))
            continue;
        r->has_refused_accounts = false;
        gossip_request_interest(cluster, r);
    }
}

/* No server has shown the new password, and an intruder must not get it. So the cluster forms again from the seeds. */
static void forget_all_members(struct cluster *cluster)
{
    log_event(LOG_WARN, "cluster.reload",
              "reason=\"no earlier password is valid, so all routes close\"");
    for (struct route *r = cluster->routes; r != NULL; r = r->next)
        peer_close(&r->peer, STATUS_ROUTE_REMOVED);
    dial_targets_abandon(&cluster->dial_targets, NULL);
}

void membership_options_changed(struct cluster *cluster, uint64_t now_ns)
{
    bool has_new_password = secret_replaces_all_lines(
        cluster->dial_targets.options->cluster_password, options_of(cluster)->cluster_password);

    cluster->has_new_permissions =
        !conf_is_equal(options_route_permissions(cluster->dial_targets.options),
                       options_route_permissions(options_of(cluster)));
    if (cluster->has_new_permissions)
        interest_sync_permissions(cluster);
    cluster->client_urls_are_old = true;
    for (struct route *r = cluster->routes; r != NULL; r = r->next)
        r->was_in_seeds = r->link.is_registered && r->is_lookupd &&
                          dial_targets_has_seed_for(&cluster->dial_targets, r->info.server_id);
    if (!dial_targets_set_options(&cluster->dial_targets, options_of(cluster), now_ns))
        log_event(LOG_ERROR, "cluster.reload",
                  "reason=\"out of memory: some addresses in routes or lookupd are missing\"");
    close_removed_seeds(cluster);
    if (has_new_password)
        forget_all_members(cluster);
    gossip_send_info_to_all(cluster); /* this node's addresses may have changed */
    request_refused_interest(cluster);
    cluster->callbacks.info_changed(cluster->callbacks.arg);
    set_deadline(cluster);
}

void membership_urls_changed(struct cluster *cluster)
{
    gossip_send_info_to_all(cluster);
    cluster->callbacks.info_changed(cluster->callbacks.arg);
    cluster->has_changed = true; /* for the addresses that leaf nodes know */
}

void membership_begin_lame_duck(struct cluster *cluster)
{
    atomic_store(&cluster->home->broker->is_lame_duck, true);
    membership_urls_changed(cluster);
}

void membership_announce_stop(struct cluster *cluster)
{
    cluster->is_stopping = true;
    for (struct route *r = cluster->routes; r != NULL; r = r->next) {
        if (cluster_has_node(r) && route_is_natter(r))
            gossip_send_info(cluster, r);
    }
}

bool membership_set_drained(struct cluster *cluster, bool is_drained)
{
    struct broker *broker = cluster->home->broker;
    bool was_leaving = broker_is_leaving(broker);

    if (atomic_load(&broker->is_drained) == is_drained)
        return false;
    /* A lookup daemon says when the other nodes have room for the clients: see client_moves.h. */
    atomic_store(&broker->drained_cid,
                 cluster->lookupd_count > 0 ? 0 : atomic_load(&broker->last_cid));
    atomic_store(&broker->is_drained, is_drained);
    if (broker_is_leaving(broker) != was_leaving)
        membership_urls_changed(cluster);
    return true;
}

void membership_set_rebalancing(struct cluster *cluster, bool is_rebalancing)
{
    cluster->is_rebalancing = is_rebalancing;
    gossip_send_info_to_all(cluster);
}

/* --- dialling --------------------------------------------------------------------------------- */

/* Logs a failure at INFO level only if it is the first, or if something answers now that did not
 * before, or the reverse. */
void membership_dial_failed(struct cluster *cluster, struct dial_target *dial_target,
                            enum dial_target_answer answer, const char *reason, uint64_t now_ns)
{
    bool must_log = dial_target->failures == 0 ||
                    (dial_target->answer == DIAL_TARGET_ABSENT && answer == DIAL_TARGET_SILENT) ||
                    (dial_target->answer == DIAL_TARGET_REFUSES) != (answer == DIAL_TARGET_REFUSES);

    log_event(must_log ? LOG_INFO : LOG_DEBUG, "route.unreachable",
              "host=%s port=%u failures=%u reason=\"%s\"", dial_target->host, dial_target->port,
              dial_target->failures + 1, reason);
    dial_targets_failed(&cluster->dial_targets, dial_target, answer, now_ns);
    cluster->has_changed = true;
}

/* Whether the other side has closed or reset the connection. */
static bool was_cut(const struct route *route)
{
    enum status st = route->peer.status;

    return st == STATUS_PEER_CLOSED || st == STATUS_READ_ERROR || st == STATUS_WRITE_ERROR;
}

/* Whether the other side accepted the connection, but said nothing. Its process may be stopped, or it is a proxy that
 * closes because its server is down. A close after a TLS handshake is a refusal. */
static bool is_silent(const struct route *route)
{
    enum status st = route->peer.status;

    return route->info.server_id == NULL && (st == STATUS_AUTH_TIMEOUT || st == STATUS_STALE ||
                                             (was_cut(route) && route->peer.tls_version == NULL));
}

void membership_end_dial(struct route *route, bool was_silent, const char *reason)
{
    struct dial_target *dial_target = route->dial_target;

    route->dial_target = NULL;
    if (dial_target == NULL)
        return;
    dial_target->readiness = admission_readiness_of(route);
    membership_dial_failed(route->cluster, dial_target,
                           was_silent ? DIAL_TARGET_SILENT : DIAL_TARGET_REFUSES, reason,
                           now_of(route->cluster));
}

void membership_dial_without_tls(struct route *route)
{
    struct dial_target *dial_target = route->dial_target;

    route->dial_target = NULL;
    dial_targets_dial_without_tls(&route->cluster->dial_targets, dial_target);
}

void membership_resolved(struct cluster *cluster, struct seed *seed, const char *const *addresses,
                         size_t count, uint64_t now_ns)
{
    dial_targets_resolved(&cluster->dial_targets, seed, addresses, count, now_ns);
    cluster->has_changed = true;
}

/* --- the handshake ---------------------------------------------------------------------------- */

#define PASSWORD_SIZE 1024 /* as the settings allow */

void membership_login_refused(struct route *route)
{
    dial_targets_login_refused(&route->cluster->dial_targets, route->dial_target,
                               route->link.is_registered ? route->info.server_id : "");
}

/* Returns the user for a dialled route, or NULL, and copies its password. They come from the seed's URL, or else from
 * this cluster: the first password that the other side has not refused. */
static const char *choose_credentials(const struct route *route, char password[PASSWORD_SIZE])
{
    const struct options *options = options_of(route->cluster);
    const struct seed *seed = route->dial_target->seed;
    bool has_own = seed != NULL && seed->url.user != NULL;
    const char *user = has_own ? seed->url.user : options->cluster_user;

    (void)secret_copy_line(text_or_empty(has_own ? seed->url.password : options->cluster_password),
                           route->dial_target->refused_logins, password, PASSWORD_SIZE);
    return text_is_set(user) ? user : NULL;
}

static void send_connect(struct route *route, const char *user, const char *password,
                         const char *sig)
{
    const struct cluster *cluster = route->cluster;
    struct route_connect connect = {
        .user = user,
        .pass = user == NULL ? NULL : password,
        .sig = sig,
        .name = cluster->home->broker->server_id,
        .cluster = cluster->name,
        .cluster_dynamic = cluster_name_is_dynamic(cluster),
        .tls_required = options_require_route_tls(options_of(cluster)),
    };
    char line[ROUTE_GREETING_MAX];
    size_t len = connect_write_route(&connect, line, sizeof line);

    if (len == 0)
        peer_close(&route->peer, STATUS_OUT_OF_MEMORY);
    peer_send(&route->peer, bytes_of(line, len));
}

/* Begins the handshake of a dialled route: with the password, or by asking for a challenge. */
static void greet(struct route *route)
{
    char password[PASSWORD_SIZE];
    const char *user = choose_credentials(route, password);

    if (user == NULL || route_proof_is_unnecessary(route)) {
        send_connect(route, user, password, nullptr);
        gossip_send_info(route->cluster, route);
    } else {
        route->proof.stage = PROOF_AWAITS_CHALLENGE;
        peer_send(&route->peer, bytes_of_str("PING\r\n"));
    }
    explicit_bzero(password, sizeof password);
}

/* Handles an INFO of the accepting node while the route is in a handshake with proofs. */
static enum status continue_proof(struct route *route)
{
    char password[PASSWORD_SIZE];
    char sig[ROUTE_SIG_SIZE];
    const char *user;
    bool is_signed;

    if (route->proof.stage == PROOF_AWAITS_ANSWER) {
        if (!secret_is_equal(route->proof.answer, route->info.proof))
            return STATUS_NOT_AUTHORIZED;
        route->proof.stage = PROOF_NOT_AWAITED;
        gossip_send_info(route->cluster, route);
        return STATUS_OK;
    }
    user = choose_credentials(route, password);
    is_signed = user != nullptr && route_proof_sign(route, user, password, sig);
    explicit_bzero(password, sizeof password);
    if (!is_signed)
        return STATUS_AUTH_UNAVAILABLE;
    route->proof.stage = PROOF_AWAITS_ANSWER;
    send_connect(route, user, nullptr, sig);
    return STATUS_MORE;
}

static uint64_t greeting_timeout_ns(const struct route *route)
{
    uint64_t timeout_ns = (uint64_t)options_of(route->cluster)->cluster_auth_timeout_ns;

    return route->link.is_dialled ? CLUSTER_PATIENCE * timeout_ns : timeout_ns;
}

void membership_await_greeting(struct route *route)
{
    if (route->peer.admit_due_ns != 0)
        keepalive_expect(&route->peer, now_of(route->cluster) + greeting_timeout_ns(route));
}

void membership_begin_handshake(struct cluster *cluster, struct route *route)
{
    link_limit_unauthenticated(&route->link, &cluster->unauthenticated);
    LIST_ADD(&cluster->routes, route);
    cluster->route_count++;
    keepalive_expect(&route->peer, route->peer.is_in_handshake
                                       ? KEEPALIVE_LATER
                                       : route->peer.started_ns + greeting_timeout_ns(route));
    if (!route->link.is_dialled) {
        route_proof_offer(route);
        gossip_send_info(cluster, route);
    } else if (route->dial_target->is_abandoned) {
        peer_close(&route->peer, STATUS_ROUTE_REMOVED);
    } else {
        greet(route);
    }
    cluster->has_changed = true;
}

/* The password is compared even if the user is wrong, so the time does not reveal which of them was. */
static bool is_authorized(const struct options *options, struct route *route,
                          const struct connect_options *connect)
{
    bool is_open = !text_is_set(options->cluster_user);
    bool user_is_right = is_open || secret_is_equal(options->cluster_user, connect->user);
    bool is_plain = options->cluster_allow_non_tls && route->peer.tls_version == NULL;
    bool has_proof = connect->sig != nullptr && connect->pass == nullptr;

    if (has_proof && !route_proof_check(route, connect->name, connect->sig))
        return false;
    if (route_cert_auth_is_needed(options) && !is_plain)
        return route->is_cert_authenticated;
    return (is_open || has_proof || secret_is_any_line(options->cluster_password, connect->pass)) &&
           user_is_right;
}

enum status membership_check_connect(struct cluster *cluster, struct route *route,
                                     const struct connect_options *connect)
{
    enum status st = STATUS_OK;

    if (connect->lang != NULL)
        return STATUS_WRONG_PORT; /* it is a client */
    if (!is_authorized(options_of(cluster), route, connect)) {
        log_ratelimited(LOG_WARN, "route.unauthorized", "ip=%s port=%u%s", route->peer.ip,
                        route->peer.port,
                        connect->sig == nullptr ? ""
                                                : " reason=\"its proof is for another password or "
                                                  "address; behind NAT, set cluster.advertise\"");
        return STATUS_NOT_AUTHORIZED;
    }
    if (connect->cluster != NULL) /* old servers send no name */
        st = cluster_name_agree(cluster, route, connect->cluster, connect->cluster_dynamic);
    route->proof.challenge[0] = '\0';
    if (st == STATUS_OK && text_is_set(route->proof.answer))
        gossip_send_info(cluster, route);
    route->proof.answer[0] = '\0';
    return st;
}

/* --- registering routes ----------------------------------------------------------------------- */

static struct route *find_by_name(const struct cluster *cluster, const char *name)
{
    struct route *r = cluster_next_route(cluster, ROUTE_BY_NAME, name, NULL);

    while (r != NULL && r->is_lookupd)
        r = cluster_next_route(cluster, ROUTE_BY_NAME, name, r);
    return r;
}

/* Whether the other side decides which of several routes to keep: a lookup daemon, or of two natter nodes the one
 * with the smaller id. If both sides decided, each could close the route that the other one keeps. */
static bool other_side_decides(const struct cluster *cluster, const struct route *route)
{
    return route->info.lookupd ||
           (route_is_natter(route) &&
            strcmp(cluster->home->broker->server_id, route->info.server_id) > 0);
}

static void record_self_dial(struct cluster *cluster, struct dial_target *dial_target)
{
    if (dial_target->seed != NULL &&
        (dial_target->failures == 0 || dial_target->answer != DIAL_TARGET_IS_SELF)) {
        log_event(
            LOG_INFO, "route.self",
            "host=%s port=%u reason=\"this address leads to this node itself; trying again later\"",
            dial_target->host, dial_target->port);
    }
    dial_targets_found_self(&cluster->dial_targets, dial_target, now_of(cluster));
}

/* Checks whether the node that has sent its INFO may have this route. It must not be this node, and its id and name
 * must be unique. If an older route is in the way, that one may be dead, for example after a restart of the other node.
 * So it is probed: if it does not answer it closes, and the next attempt succeeds. */
static enum status check_node(struct cluster *cluster, struct route *route)
{
    const struct server_info *info = &route->info;
    const struct broker *broker = cluster->home->broker;
    struct route *other;

    if (strcmp(info->server_id, broker->server_id) == 0) {
        if (route->dial_target != NULL)
            record_self_dial(cluster, route->dial_target);
        route->dial_target = NULL;
        return STATUS_SELF_ROUTE;
    }
    other = cluster_find(cluster, info->server_id);
    if (other != NULL && !other_side_decides(cluster, route)) {
        if (route->dial_target != NULL)
            dial_targets_connected(&cluster->dial_targets, route->dial_target, info->server_id,
                                   now_of(cluster));
        route->dial_target = NULL;
        keepalive_probe(&other->peer);
        return STATUS_DUPLICATE_ROUTE;
    }
    route->is_duplicate = other != NULL;
    if (route_name(route)[0] == '\0' || info->lookupd)
        return STATUS_OK; /* names of lookup daemons do not matter */
    if (strcmp(route_name(route), broker->server_name) == 0)
        return STATUS_DUPLICATE_NAME;
    other = find_by_name(cluster, route_name(route));
    if (other != NULL && strcmp(other->info.server_id, info->server_id) != 0) {
        keepalive_probe(&other->peer);
        return STATUS_DUPLICATE_NAME;
    }
    return STATUS_OK;
}

void membership_close_duplicates(struct cluster *cluster, struct route *route)
{
    route->is_duplicate = false;
    /* A closed route keeps its pointer to the next one. */
    for (struct route *r = cluster_find(cluster, route->info.server_id); r != NULL;
         r = cluster_next_route(cluster, ROUTE_BY_ID, route->info.server_id, r)) {
        if (r != route)
            peer_close(&r->peer, STATUS_DUPLICATE_ROUTE);
    }
}

void membership_accepted(struct route *route)
{
    admission_accept(route);
    set_timer(route->cluster, now_of(route->cluster));
}

/* Rejects a route for a single account. Recent nats-servers try to open these and continue
 * without. */
static enum status reject_account_route(struct route *route)
{
    char text[256];

    snprintf(text, sizeof text,
             SERVER_INFO_ACCOUNT_ROUTE_REFUSAL " \"%.64s\" between those servers",
             route->info.route_account);
    peer_send_error(&route->peer, bytes_of_str(text));
    return STATUS_DUPLICATE_ROUTE;
}

/* Returns the counter of nodes or of lookup daemons. */
static uint32_t *registered_count(struct cluster *cluster, const struct route *route)
{
    return route->is_lookupd ? &cluster->lookupd_count : &cluster->registered_count;
}

/* Stores the address where the node at <route> can be dialled. */
static void record_address(struct cluster *cluster, const struct route *route)
{
    struct route_url url;

    if (!route->is_lookupd && gossip_dial_url(route, &url))
        dial_targets_add_from_gossip(&cluster->dial_targets, url.host, url.port,
                                     route->info.server_id, true, now_of(cluster));
}

static void register_route(struct cluster *cluster, struct route *route)
{
    const struct server_info *info = &route->info;
    const char *zone = options_of(cluster)->zone;

    route->link.id = bytes_digest(bytes_of_str(info->server_id), 0);
    link_register(&route->link, NULL, &(struct interest_source){.is_node = true});
    peer_set_flow(&route->peer, FLOW_ROUTES);
    keepalive_expect(&route->peer, 0);
    keepalive_begin_pings(&route->peer, now_of(cluster));
    route->registered_ns = now_of(cluster);
    atomic_store(&route->peer.shard->broker->lacks_jetstream,
                 false); /* the new server may have it */
    route->is_lookupd = info->lookupd;
    if (info->lookupd)
        route->peer.role = ROLE_LOOKUPD;
    route->is_near = text_is_set(zone) && info->zone != NULL && strcmp(zone, info->zone) == 0;
    route->peer.headers = info->headers && !options_of(cluster)->no_header_support;
    (*registered_count(cluster, route))++;
    atomic_store(&cluster->home->broker->has_routes, cluster->registered_count > 0);
    cluster_index_route(cluster, route);
    gossip_update_introducer(cluster, route);
    if (route->dial_target != NULL)
        dial_targets_connected(&cluster->dial_targets, route->dial_target, info->server_id,
                               now_of(cluster));
    route->dial_target = NULL;
    dial_targets_route_opened(&cluster->dial_targets, info->server_id, now_of(cluster));
    admission_hear(route);
    record_address(cluster, route);
    node_sync_changed(&cluster->node_sync, now_of(cluster));
}

enum status membership_register(struct cluster *cluster, struct route *route)
{
    const struct server_info *info = &route->info;
    enum status st = STATUS_OK;

    if (!text_is_set(info->server_id))
        return STATUS_BAD_ARGUMENTS;
    if (info->client_id != 0) /* INFO for clients contains a client id, INFO for routes does not */
        return STATUS_CLIENT_PORT;
    if (route->proof.stage != PROOF_NOT_AWAITED && (st = continue_proof(route)) != STATUS_OK)
        return st;
    if (text_is_set(info->route_account))
        return reject_account_route(route);
    if (text_is_set(info->cluster))
        st = cluster_name_agree(cluster, route, info->cluster, info->cluster_dynamic);
    if (st == STATUS_OK)
        st = check_node(cluster, route);
    if (st != STATUS_OK) {
        cluster->has_changed = true;
        return st;
    }
    interest_sync_changes(cluster); /* for the other routes; this one gets all interest below */
    if (peer_is_closing(&route->peer))
        return STATUS_OUT_OF_MEMORY;
    register_route(cluster, route);
    gossip_send_changed_info(cluster);
    if (route->info_number != cluster->info_number)
        gossip_send_info(cluster, route); /* it has changed during the handshake */
    interest_sync_all(cluster, route);
    if (!cluster->admission.is_ready)
        keepalive_ping(&route->peer); /* the PONG follows all interest, even if there is none */
    if (!route->is_duplicate)
        gossip_announce_node(cluster, route);
    cluster->client_urls_are_old |= gossip_clients_need(cluster, route);
    cluster->has_changed = true;
    return STATUS_OK;
}

/* Tells joining nodes the new number of ready nodes. They would otherwise wait for a route to the one that has left. */
static void report_fewer_ready_nodes(struct cluster *cluster, const struct route *lost)
{
    if (!cluster->admission.is_ready || !lost->is_accepted || lost->is_lookupd)
        return;
    for (struct route *r = cluster->routes; r != NULL; r = r->next) {
        if (cluster_has_node(r) && r->info.unready)
            gossip_send_info(cluster, r);
    }
}

static void unregister_route(struct cluster *cluster, struct route *route)
{
    const char *id = route->info.server_id;

    if (route->info.stopping)
        cluster->home->stopped_node_cid = route->peer.cid;
    route->link.is_registered = false;
    cluster->client_urls_are_old = true;
    (*registered_count(cluster, route))--;
    cluster_unindex_route(cluster, route);
    gossip_update_introducer(cluster, route);
    node_sync_changed(&cluster->node_sync, now_of(cluster));
    if (route->is_accepted) {
        log_event(LOG_INFO, route->is_lookupd ? "lookupd.left" : "cluster.left",
                  "peer=\"%s\" id=%s ip=%s port=%u reason=\"%s\" dropped=%llu routes=%u",
                  route_name(route), id, route->peer.ip, route->peer.port,
                  status_reason(route->peer.status),
                  (unsigned long long)route->link.dropped + lanes_count(route, LANE_DROPPED),
                  *registered_count(cluster, route));
    }
    if (cluster_find(cluster, id) == NULL) {
        dial_targets_route_closed(&cluster->dial_targets, id, now_of(cluster));
        cluster_begin_outage(cluster, route);
        cluster_note_missing_nodes(cluster);
        gossip_node_lost(cluster, route);
        report_fewer_ready_nodes(cluster, route);
    }
    /* Set this after the outage is noted. Otherwise another shard could see neither routes nor missing nodes, and
     * conclude that this node is meant to be alone. */
    atomic_store(&cluster->home->broker->has_routes, cluster->registered_count > 0);
}

/* A nats-server that requires TLS closes an unencrypted connection without an explanation. */
static const char *close_reason(const struct route *route)
{
    enum status st = route->peer.status;

    if (route->info.server_id == NULL && was_cut(route) &&
        !tls_is_configured(&options_of(route->cluster)->cluster_tls))
        return "the other side closed the connection before sending INFO; if it requires TLS, "
               "configure cluster.tls";
    if (route->proof.stage == PROOF_AWAITS_ANSWER && st == STATUS_NOT_AUTHORIZED)
        return "the server at this address does not know the cluster password";
    switch (st) {
    case STATUS_AUTH_UNAVAILABLE:
        return "the address of a lost node gets no password, and this server takes no proof; list "
               "nats-servers in cluster.routes";
    case STATUS_PEER_ERROR:
        return "rejected by the other side: see the route.error line in the log";
    case STATUS_CLIENT_PORT:
        return "this is a port for clients: use the server's cluster port";
    case STATUS_HTTP_PORT:
        return "this is an HTTP port: use the port for nodes, by default 4160 in lookupd and 6222 "
               "in cluster.routes";
    default:
        return status_reason(st);
    }
}

void membership_route_closed(struct cluster *cluster, struct route *route)
{
    /* A server that takes no proof has not seen the password, so it has not refused this node unless it did before. */
    bool is_unasked = route->proof.stage == PROOF_AWAITS_CHALLENGE &&
                      route->dial_target != nullptr &&
                      route->dial_target->answer != DIAL_TARGET_REFUSES;

    if (route->link.is_registered)
        unregister_route(cluster, route);
    membership_end_dial(route, is_silent(route) || is_unasked, close_reason(route));
    cluster->has_changed = true;
}

/* Whether <info> says that the other node accepts interest that it ignored before. */
static bool exports_changed(const struct route *route, const struct server_info *info)
{
    const char *before = text_or_empty(route->info.export);
    const char *now = text_or_empty(info->export);

    return strcmp(before, now) != 0 && strcmp(now, SERVER_INFO_EXPORT_NOTHING) != 0;
}

/* The other node may have adopted another cluster's name. */
static void follow_renamed_node(struct cluster *cluster, struct route *route)
{
    const struct server_info *info = &route->info;

    if (route->is_lookupd || !text_is_set(info->cluster))
        return;
    if (cluster_name_agree(cluster, route, info->cluster, info->cluster_dynamic) == STATUS_OK)
        gossip_send_changed_info(cluster);
    else
        peer_close(&route->peer, STATUS_WRONG_CLUSTER);
}

void membership_info_received(struct cluster *cluster, struct route *route,
                              struct server_info *info)
{
    bool is_own = info->server_id != NULL && strcmp(info->server_id, route->info.server_id) == 0;
    bool is_asked = is_own && exports_changed(route, info);

    gossip_receive(cluster, route, info);
    if (is_own) {
        cluster->client_urls_are_old = true;
        record_address(cluster, route); /* it may have changed */
        follow_renamed_node(cluster, route);
    }
    if (is_asked)
        interest_sync_all(cluster, route);
    cluster->has_changed = true;
}
