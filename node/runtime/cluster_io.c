#include "node/runtime/cluster_io.h"

#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/base/text.h"
#include "lib/net/dialler.h"
#include "node/auth/auth.h"
#include "node/broker/cluster/lanes.h"
#include "node/broker/cluster/membership.h"
#include "node/broker/session/route_session.h"
#include "node/runtime/loop/connection.h"
#include "node/runtime/loop/handshake.h"
#include "node/runtime/loop/worker.h"
#include "node/runtime/node.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define DIAL_NS (2 * CLOCK_NS_PER_SEC) /* for each address */

/* A seed that is being resolved, or a dial target or a lane that is being dialled. */
struct attempt {
    struct attempt *next;
    struct attempt **back; /* see list.h */
    struct cluster_io *cluster_io;
    struct seed *seed;
    char host[ADDRESS_HOST_MAX + 1];  /* of <seed>; a copy, since a reload may free its name */
    struct resolver_request *request; /* for <seed>; NULL: it has ended */
    struct dial_target *dial_target;
    struct lane_request lane;
    struct route *route; /* of <lane>, once it is connected */
    struct dialler dialler;
};

/* --- attempts ---------------------------------------------------------------------------------- */

/* Returns NULL if the node has left the cluster, or if memory is out. fail_unstarted() reports the latter. */
static struct attempt *begin_attempt(struct cluster_io *cluster_io)
{
    struct attempt *attempt;

    if (!cluster_io_is_on(cluster_io))
        return NULL;
    attempt = calloc(1, sizeof *attempt);
    if (attempt == NULL) {
        ev_timer_start(cluster_io->home->loop, &cluster_io->failing);
        return NULL;
    }
    attempt->cluster_io = cluster_io;
    LIST_ADD(&cluster_io->attempts, attempt);
    return attempt;
}

static void end_attempt(struct attempt *attempt)
{
    dialler_cancel(&attempt->dialler);
    if (attempt->request != NULL)
        resolver_cancel(attempt->request);
    LIST_REMOVE(attempt);
    free(attempt);
}

static bool has_attempt(const struct cluster_io *cluster_io, const struct seed *seed,
                        const struct dial_target *dial_target)
{
    const struct attempt *attempt = cluster_io->attempts;

    while (attempt != NULL && (attempt->seed != seed || attempt->dial_target != dial_target))
        attempt = attempt->next;
    return attempt != NULL;
}

static bool has_route(const struct cluster_io *cluster_io, const struct dial_target *dial_target)
{
    const struct route *route = cluster_io->cluster.routes;

    while (route != NULL && route->dial_target != dial_target)
        route = route->next;
    return route != NULL;
}

/* Reports a failure for every seed and dial target whose attempt could not be started. This runs from a timer,
 * because the cluster does not expect a result while it is still inside its call of resolve_seed() or dial_node(). */
static void fail_unstarted(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct cluster_io *cluster_io = timer->data;
    struct dial_targets *dial_targets = &cluster_io->cluster.dial_targets;
    uint64_t now_ns = clock_now_ns();

    (void)loop;
    (void)events;
    for (struct seed *seed = dial_targets->seeds, *next; seed != NULL; seed = next) {
        next = seed->next;
        if (seed->is_resolving && !has_attempt(cluster_io, seed, NULL))
            membership_resolved(&cluster_io->cluster, seed, NULL, 0, now_ns);
    }
    for (struct dial_target *c = dial_targets->first; c != NULL; c = c->next) {
        if (dial_target_is_dialling(c) && !has_attempt(cluster_io, NULL, c) &&
            !has_route(cluster_io, c))
            membership_dial_failed(&cluster_io->cluster, c, DIAL_TARGET_SILENT, "out of memory",
                                   now_ns);
    }
}

/* --- seeds ------------------------------------------------------------------------------------- */

static void note_unknown_seed(const struct attempt *attempt, const struct net_error *error)
{
    log_event(seed_has_new_failure(attempt->seed, error->text) ? LOG_WARN : LOG_DEBUG,
              "seed.unknown", "host=%s reason=\"%s\"", attempt->host, error->text);
    attempt->seed->is_unknown = error->is_absent;
}

static void on_seed_resolved(void *arg, const char *const *addresses, size_t count,
                             const struct net_error *error)
{
    struct attempt *attempt = arg;
    struct cluster *cluster = &attempt->cluster_io->cluster;
    struct seed *seed = attempt->seed;

    attempt->request = NULL;
    if (count == 0)
        note_unknown_seed(attempt, error);
    end_attempt(attempt);
    membership_resolved(cluster, seed, addresses, count, clock_now_ns());
}

static void resolve_seed(void *arg, struct seed *seed)
{
    struct cluster_io *cluster_io = arg;
    struct attempt *attempt = begin_attempt(cluster_io);
    struct net_error error;

    if (attempt == NULL)
        return;
    attempt->seed = seed;
    snprintf(attempt->host, sizeof attempt->host, "%s", seed->url.host);
    attempt->request =
        resolver_ask(cluster_io->resolver, attempt->host, on_seed_resolved, attempt, &error);
    if (attempt->request != NULL)
        return;
    note_unknown_seed(attempt, &error);
    end_attempt(attempt);
    ev_timer_start(cluster_io->home->loop, &cluster_io->failing);
}

/* --- TLS --------------------------------------------------------------------------------------- */

/* With TLS, routes send nothing in plaintext: the dialling side starts the handshake, and INFO follows. The dialling
 * side speaks first without TLS, too. So with cluster.allow_non_tls, the accepting side can tell from the first byte
 * whether the route uses TLS. */
static struct handshake_terms route_handshake_terms(const struct cluster_io *cluster_io,
                                                    enum tls_side side)
{
    return (struct handshake_terms){.context = cluster_io->tls[side],
                                    .is_optional =
                                        cluster_io->home->shard.options->cluster_allow_non_tls,
                                    .first_ns = TLS_FIRST_ALWAYS};
}

bool cluster_io_load_tls(struct cluster_io *cluster_io, const struct tls_settings *settings)
{
    return tls_context_load(&cluster_io->tls[TLS_SERVER], TLS_SERVER, settings, "routes") &&
           tls_context_load(&cluster_io->tls[TLS_CLIENT], TLS_CLIENT, settings, "dialling");
}

/* --- dialling ---------------------------------------------------------------------------------- */

/* Remembers the names that the other node's certificate may have, so that open_lane() can expect the same ones. If
 * memory runs out, the route gets no lanes. */
static void keep_tls_names(struct route *route, struct dial_target_names names)
{
    const char *all[] = {names.name, names.other_name, names.address};

    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        route->tls_names[i] = all[i] == NULL ? NULL : strdup(all[i]);
}

static struct peer *make_dialled_route(void *arg, const struct peer_setup *setup)
{
    struct attempt *attempt = arg;
    struct route *route =
        route_session_open(&attempt->cluster_io->cluster, setup, attempt->dial_target);

    if (route != NULL && setup->has_handshake)
        keep_tls_names(route,
                       dial_targets_names_of(&route->cluster->dial_targets, attempt->dial_target));
    return route == NULL ? NULL : &route->peer;
}

static void on_dialled(void *arg, const struct dialler_result *result)
{
    struct attempt *attempt = arg;
    struct cluster_io *cluster_io = attempt->cluster_io;
    struct dial_target_names names =
        dial_targets_names_of(&cluster_io->cluster.dial_targets, attempt->dial_target);
    struct handshake_terms terms = route_handshake_terms(cluster_io, TLS_CLIENT);
    struct connection_setup setup = {.fd = result->fd,
                                     .address = &result->peer,
                                     .make = make_dialled_route,
                                     .arg = attempt,
                                     .terms = &terms};

    terms.server_name = names.name;
    terms.server_other_name = names.other_name;
    terms.server_address = names.address;
    if (attempt->dial_target->skips_tls)
        terms.context = NULL;
    if (result->fd >= 0)
        lost_sockets_reset(&cluster_io->home->lost_sockets, result->peer.ip);

    if (result->fd < 0 || !connection_open(cluster_io->home, &setup)) {
        bool is_absent = result->fd < 0 && result->error.is_absent;

        membership_dial_failed(&cluster_io->cluster, attempt->dial_target,
                               is_absent ? DIAL_TARGET_ABSENT : DIAL_TARGET_SILENT,
                               result->fd < 0 ? result->error.text : "out of memory",
                               clock_now_ns());
    }
    end_attempt(attempt);
}

static void dial_node(void *arg, struct dial_target *dial_target)
{
    struct cluster_io *cluster_io = arg;
    struct attempt *attempt = begin_attempt(cluster_io);

    if (attempt == NULL)
        return;
    attempt->dial_target = dial_target;
    dialler_start(&attempt->dialler,
                  &(struct dialler_request){.loop = cluster_io->home->loop,
                                            .resolver = cluster_io->resolver,
                                            .host = dial_target->host,
                                            .port = dial_target->port,
                                            .timeout_ns = DIAL_NS,
                                            .first = random_next(&cluster_io->home->shard.random),
                                            .done = on_dialled,
                                            .arg = attempt});
}

/* --- lanes ------------------------------------------------------------------------------------- */

static struct peer *make_dialled_lane(void *arg, const struct peer_setup *setup)
{
    struct attempt *attempt = arg;
    struct route *link = route_session_open_lane(attempt->route, setup, &attempt->lane);

    return link == NULL ? NULL : &link->peer;
}

/* A lane uses TLS if its route does. */
static void open_lane(struct attempt *attempt, const struct dialler_result *result)
{
    const struct route *route = attempt->route;
    struct handshake_terms terms = {.context = attempt->cluster_io->tls[TLS_CLIENT],
                                    .first_ns = TLS_FIRST_ALWAYS,
                                    .server_name = route->tls_names[0],
                                    .server_other_name = route->tls_names[1],
                                    .server_address = route->tls_names[2]};
    bool is_encrypted = route->peer.tls_version != NULL;

    if (is_encrypted && (terms.context == NULL || terms.server_name == NULL)) {
        close(result->fd);
        return;
    }
    connection_open(attempt->cluster_io->home,
                    &(struct connection_setup){.fd = result->fd,
                                               .address = &result->peer,
                                               .make = make_dialled_lane,
                                               .arg = attempt,
                                               .terms = is_encrypted ? &terms : NULL});
}

static void on_lane_dialled(void *arg, const struct dialler_result *result)
{
    struct attempt *attempt = arg;

    attempt->route = lanes_end_dial(&attempt->cluster_io->cluster, &attempt->lane);
    if (result->fd < 0) {
        log_ratelimited(LOG_INFO, "lane.unreachable", "ip=%s port=%u reason=\"%s\"",
                        result->peer.ip, result->peer.port, result->error.text);
    } else if (attempt->route == NULL) {
        close(result->fd);
    } else {
        open_lane(attempt, result);
    }
    end_attempt(attempt);
}

static bool dial_lane(void *arg, const struct route *route, const struct lane_request *request)
{
    struct cluster_io *cluster_io = arg;
    struct attempt *attempt = begin_attempt(cluster_io);

    if (attempt == NULL)
        return false;
    attempt->lane = *request;
    dialler_start(&attempt->dialler, &(struct dialler_request){.loop = cluster_io->home->loop,
                                                               .resolver = cluster_io->resolver,
                                                               .host = route->peer.ip,
                                                               .port = route->peer.port,
                                                               .timeout_ns = DIAL_NS,
                                                               .done = on_lane_dialled,
                                                               .arg = attempt});
    return true;
}

static void stop_soon(void *arg)
{
    struct cluster_io *cluster_io = arg;

    ev_async_send(cluster_io->home->loop, &cluster_io->stopping);
}

static void stop_for_lanes(struct ev_loop *loop, ev_async *watcher, int events)
{
    struct cluster_io *cluster_io = watcher->data;

    (void)loop;
    (void)events;
    stop_the_world(cluster_io->home->node, NULL, NULL);
}

static uint64_t usable_shards(void *arg)
{
    struct cluster_io *cluster_io = arg;

    return balance_shards_in_use(&cluster_io->home->node->balance);
}

static bool move_lane(void *arg, struct peer *p, unsigned shard)
{
    struct cluster_io *cluster_io = arg;

    return connection_move(p->owner, &cluster_io->home->node->workers[shard]);
}

/* --- accepting --------------------------------------------------------------------------------- */

struct accepted_route {
    struct cluster *cluster;
    struct address_ip own; /* the address that the other side has reached */
};

static struct peer *make_accepted_route(void *arg, const struct peer_setup *setup)
{
    const struct accepted_route *accepted = arg;
    struct route *route = route_session_open(accepted->cluster, setup, NULL);

    if (route != nullptr)
        (void)text_copy(bytes_of_str(accepted->own.ip), route->own_ip, sizeof route->own_ip);
    return route == NULL ? NULL : &route->peer;
}

static void on_accepted(void *arg, const struct listener_accepted *accepted)
{
    struct cluster_io *cluster_io = arg;
    struct handshake_terms terms = route_handshake_terms(cluster_io, TLS_SERVER);
    struct accepted_route route = {.cluster = &cluster_io->cluster};
    struct sockaddr_storage own;

    if (getsockname(accepted->fd, (struct sockaddr *)&own, &(socklen_t){sizeof own}) == 0)
        address_of_socket((struct sockaddr *)&own, &route.own);
    lost_sockets_reset(&cluster_io->home->lost_sockets, accepted->peer.ip);
    connection_open(cluster_io->home, &(struct connection_setup){.fd = accepted->fd,
                                                                 .address = &accepted->peer,
                                                                 .make = make_accepted_route,
                                                                 .arg = &route,
                                                                 .terms = &terms});
}

/* --- start and stop ---------------------------------------------------------------------------- */

static void forward_info_changed(void *arg)
{
    struct cluster_io *cluster_io = arg;

    /* After the node has left the cluster, there are no clients to inform. */
    if (cluster_io_is_on(cluster_io))
        node_update_info(cluster_io->home->node);
}

/* The name also selects subject mappings, so it counts on a node without a cluster port. */
static void set_name_without_cluster(struct cluster_io *cluster_io)
{
    const char *name = cluster_io->home->shard.options->cluster_name;
    struct cluster *cluster = &cluster_io->cluster;

    if (!text_is_set(name))
        return;
    snprintf(cluster->name, sizeof cluster->name, "%s", name);
    cluster_io->home->shard.broker->cluster_name = cluster->name;
}

bool cluster_io_init(struct cluster_io *cluster_io, struct worker *home)
{
    struct cluster_callbacks of_cluster = {.arg = cluster_io,
                                           .resolve = resolve_seed,
                                           .dial = dial_node,
                                           .info_changed = forward_info_changed,
                                           .lanes = {.arg = cluster_io,
                                                     .dial = dial_lane,
                                                     .stop_soon = stop_soon,
                                                     .usable_shards = usable_shards,
                                                     .move = move_lane}};
    uint64_t seed;

    *cluster_io = (struct cluster_io){.home = home};
    if (!options_have_cluster(home->shard.options)) {
        set_name_without_cluster(cluster_io);
        return true;
    }
    ev_timer_init(&cluster_io->failing, fail_unstarted, 0, 0);
    cluster_io->failing.data = cluster_io;
    ev_async_init(&cluster_io->stopping, stop_for_lanes);
    cluster_io->stopping.data = cluster_io;
    ev_async_start(home->loop, &cluster_io->stopping);
    cluster_io->resolver = resolver_new(home->loop);
    return cluster_io->resolver != NULL && random_secure(&seed, sizeof seed) &&
           membership_init(&cluster_io->cluster, &home->shard, &of_cluster, seed);
}

bool cluster_io_start(struct cluster_io *cluster_io)
{
    const struct options *options = cluster_io->home->shard.options;
    int route_port = (int)options_route_port(options);
    uint16_t port = 0;

    if (!cluster_io_is_on(cluster_io))
        return true;
    if (route_port != 0) {
        if (!acceptor_open(&cluster_io->acceptor, cluster_io->home->loop, options->cluster_host,
                           route_port, "routes"))
            return false;
        acceptor_serve(&cluster_io->acceptor, on_accepted, cluster_io);
        port = (uint16_t)listener_port(cluster_io->acceptor.listener);
    }
    if (options->cluster_allow_non_tls && tls_is_configured(&options->cluster_tls)) {
        log_event(LOG_WARN, "cluster.non_tls_allowed",
                  "reason=\"routes may be unencrypted: remove cluster.allow_non_tls when all "
                  "servers have cluster.tls\"");
    }
    cluster_io->home->shard.now_ns = clock_now_ns();
    membership_start(&cluster_io->cluster, port, clock_now_ns());
    return true;
}

void cluster_io_stop(struct cluster_io *cluster_io)
{
    if (!cluster_io_is_on(cluster_io))
        return;
    acceptor_close(&cluster_io->acceptor);
    ev_timer_stop(cluster_io->home->loop, &cluster_io->failing);
    for (struct attempt *attempt = cluster_io->attempts, *next; attempt != NULL; attempt = next) {
        next = attempt->next;
        end_attempt(attempt);
    }
    resolver_free(cluster_io->resolver);
    cluster_io->resolver = NULL;
}

void cluster_io_fini(struct cluster_io *cluster_io)
{
    membership_fini(&cluster_io->cluster);
    tls_context_unref(cluster_io->tls[TLS_SERVER]);
    tls_context_unref(cluster_io->tls[TLS_CLIENT]);
}
