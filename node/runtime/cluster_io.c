#include "node/runtime/cluster_io.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/net/dialler.h"
#include "node/auth/auth.h"
#include "node/broker/cluster/membership.h"
#include "node/broker/session/route_session.h"
#include "node/broker/session/turn.h"
#include "node/broker/shard/broker.h"
#include "node/runtime/loop/connection.h"
#include "node/runtime/loop/handshake.h"
#include "node/runtime/loop/worker.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DIAL_SECONDS 2.0      /* for each address */
#define DIAL_ADDRESSES_MAX 16 /* of one name, in one attempt; the next attempt may try others */

/* A name lookup for a seed, or for a node to dial; in the second case the dial follows. */
struct lookup {
    struct lookup *next;
    struct cluster_io *cluster_io;
    struct seed *seed; /* NULL: dial <dial_target> after the lookup */
    struct dial_target *dial_target;
    char host[ADDRESS_HOST_MAX + 1];  /* a copy: a reload may free the seed's name */
    struct resolver_request *request; /* NULL: it could not be started, or has ended */
    bool has_failed;                  /* report_failed_lookups() will report it */
    struct dialler dialler;
    char addresses[DIAL_ADDRESSES_MAX][ADDRESS_IP_SIZE]; /* still to dial */
    size_t address_count;
};

/* --- lookups ----------------------------------------------------------------------------------- */

static void end_lookup(struct lookup *lookup)
{
    struct lookup **at = &lookup->cluster_io->lookups;

    dialler_cancel(&lookup->dialler);
    if (lookup->request != NULL)
        resolver_cancel(lookup->request);
    while (*at != lookup)
        at = &(*at)->next;
    *at = lookup->next;
    free(lookup);
}

/* Ends the lookup or dial and reports the failure to the cluster. */
static void fail_lookup(struct lookup *lookup, const struct net_error *error)
{
    struct cluster *cluster = &lookup->cluster_io->cluster;
    struct dial_target *dial_target = lookup->dial_target;
    struct seed *seed = lookup->seed;

    if (seed != NULL)
        log_event(seed_has_new_failure(seed, error->text) ? LOG_WARN : LOG_DEBUG, "seed.unknown",
                  "host=%s reason=\"%s\"", lookup->host, error->text);
    end_lookup(lookup);
    if (seed != NULL) {
        seed->is_unknown = error->is_absent;
        membership_resolved(cluster, seed, NULL, 0, clock_now_ns());
    } else {
        membership_dial_failed(cluster, dial_target,
                               error->is_absent ? DIAL_TARGET_ABSENT : DIAL_TARGET_SILENT,
                               error->text, clock_now_ns());
    }
}

static void fail_lookup_here(struct lookup *lookup, const char *reason)
{
    struct net_error error;

    net_error_set(&error, "%s", reason);
    fail_lookup(lookup, &error);
}

static bool has_lookup(const struct cluster_io *cluster_io, const struct seed *seed,
                       const struct dial_target *dial_target)
{
    const struct lookup *lookup = cluster_io->lookups;

    while (lookup != NULL && (lookup->seed != seed || lookup->dial_target != dial_target))
        lookup = lookup->next;
    return lookup != NULL;
}

static bool has_route(const struct cluster_io *cluster_io, const struct dial_target *dial_target)
{
    const struct route *route = cluster_io->cluster.routes;

    while (route != NULL && route->dial_target != dial_target)
        route = route->next;
    return route != NULL;
}

/* Reports a failure for every seed and dial target without a lookup: there was no memory to start one. */
static void fail_unstarted(struct cluster_io *cluster_io)
{
    struct dial_targets *dial_targets = &cluster_io->cluster.dial_targets;
    uint64_t now_ns = clock_now_ns();

    for (struct seed *seed = dial_targets->seeds, *next; seed != NULL; seed = next) {
        next = seed->next;
        if (seed->is_resolving && !has_lookup(cluster_io, seed, NULL))
            membership_resolved(&cluster_io->cluster, seed, NULL, 0, now_ns);
    }
    for (struct dial_target *c = dial_targets->first; c != NULL; c = c->next) {
        if (c->state == DIAL_TARGET_DIALLING && !has_lookup(cluster_io, NULL, c) &&
            !has_route(cluster_io, c))
            membership_dial_failed(&cluster_io->cluster, c, DIAL_TARGET_SILENT, "out of memory",
                                   now_ns);
    }
}

static void report_failed_lookups(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct cluster_io *cluster_io = timer->data;
    struct lookup *next;

    (void)loop;
    (void)events;
    for (struct lookup *lookup = cluster_io->lookups; lookup != NULL; lookup = next) {
        next = lookup->next;
        if (lookup->has_failed)
            fail_lookup_here(lookup, "too many lookups in progress");
    }
    fail_unstarted(cluster_io);
}

/* Looks up <host>, for a seed or for a dial target. The result arrives through <done>. If the lookup cannot be started,
 * report_failed_lookups() reports it later, never before this function returns. */
static void start_lookup(struct cluster_io *cluster_io, const struct lookup *target,
                         const char *host, resolver_done_fn *done)
{
    struct lookup *lookup;
    struct net_error error;

    if (!cluster_io_is_on(cluster_io))
        return; /* the node has already left the cluster */
    lookup = calloc(1, sizeof *lookup);
    if (lookup == NULL) {
        ev_timer_start(cluster_io->home->loop, &cluster_io->failing);
        return;
    }
    *lookup = *target;
    lookup->cluster_io = cluster_io;
    snprintf(lookup->host, sizeof lookup->host, "%s", host);
    lookup->next = cluster_io->lookups;
    cluster_io->lookups = lookup;
    lookup->request =
        resolver_ask(target->seed != NULL ? cluster_io->seeds_resolver : cluster_io->resolver, host,
                     done, lookup, &error);
    if (lookup->request != NULL)
        return;
    lookup->has_failed = true;
    ev_timer_start(cluster_io->home->loop, &cluster_io->failing);
}

/* --- seeds ------------------------------------------------------------------------------------- */

static void on_seed_resolved(void *arg, const char *const *addresses, size_t count,
                             const struct net_error *error)
{
    struct lookup *lookup = arg;
    struct cluster *cluster = &lookup->cluster_io->cluster;
    struct seed *seed = lookup->seed;

    lookup->request = NULL;
    if (count == 0) {
        fail_lookup(lookup, error);
        return;
    }
    end_lookup(lookup);
    membership_resolved(cluster, seed, addresses, count, clock_now_ns());
}

static void resolve_seed(void *arg, struct seed *seed)
{
    start_lookup(arg, &(struct lookup){.seed = seed}, seed->url.host, on_seed_resolved);
}

/* --- TLS --------------------------------------------------------------------------------------- */

/* With TLS, routes send nothing in plaintext: the dialling side starts the handshake, and INFO follows. */
static struct handshake_terms route_handshake_terms(const struct cluster_io *cluster_io,
                                                    enum tls_side side)
{
    return (struct handshake_terms){.context = cluster_io->tls[side], .first_ns = TLS_FIRST_ALWAYS};
}

bool cluster_io_load_tls(struct cluster_io *cluster_io, const struct tls_settings *settings)
{
    return tls_context_load(&cluster_io->tls[TLS_SERVER], TLS_SERVER, settings, "routes") &&
           tls_context_load(&cluster_io->tls[TLS_CLIENT], TLS_CLIENT, settings, "dialling");
}

/* --- dialling ---------------------------------------------------------------------------------- */

static struct peer *make_dialled_route(void *arg, const struct peer_setup *setup)
{
    struct lookup *lookup = arg;
    struct route *route =
        route_session_open(&lookup->cluster_io->cluster, setup, lookup->dial_target);

    return route == NULL ? NULL : &route->peer;
}

static void dial_next_address(struct lookup *lookup);

static void on_dialled(void *arg, const struct dialler_result *result)
{
    struct lookup *lookup = arg;
    struct cluster_io *cluster_io = lookup->cluster_io;
    struct dial_target_names names =
        dial_targets_names_of(&cluster_io->cluster.dial_targets, lookup->dial_target);
    struct handshake_terms terms = route_handshake_terms(cluster_io, TLS_CLIENT);
    struct connection_setup setup = {.fd = result->fd,
                                     .address = &result->peer,
                                     .make = make_dialled_route,
                                     .arg = lookup,
                                     .terms = &terms};

    terms.server_name = names.name;
    terms.server_other_name = names.other_name;
    terms.server_address = names.address;

    if (result->fd < 0 && lookup->address_count > 0)
        dial_next_address(lookup);
    else if (result->fd < 0)
        fail_lookup(lookup, &result->error);
    else if (!connection_open(cluster_io->home, &setup))
        fail_lookup_here(lookup, "out of memory");
    else
        end_lookup(lookup);
}

static void dial_next_address(struct lookup *lookup)
{
    struct address_ip address = {.port = lookup->dial_target->port};

    memcpy(address.ip, lookup->addresses[--lookup->address_count], sizeof address.ip);
    dialler_start(&lookup->dialler, lookup->cluster_io->home->loop, &address, DIAL_SECONDS,
                  on_dialled, lookup);
}

/* Dials the addresses of the name one after another until one accepts. It starts at a random one, so that nodes behind
 * one name share the load. */
static void on_name_resolved(void *arg, const char *const *addresses, size_t count,
                             const struct net_error *error)
{
    struct lookup *lookup = arg;
    size_t first;

    lookup->request = NULL;
    if (count == 0) {
        fail_lookup(lookup, error);
        return;
    }
    first = random_below(&lookup->cluster_io->home->shard.random, (uint32_t)count);
    for (size_t i = 0; i < count && i < DIAL_ADDRESSES_MAX; i++)
        snprintf(lookup->addresses[lookup->address_count++], ADDRESS_IP_SIZE, "%s",
                 addresses[(first + i) % count]);
    dial_next_address(lookup);
}

static void dial_by_name(void *arg, struct dial_target *dial_target)
{
    start_lookup(arg, &(struct lookup){.dial_target = dial_target}, dial_target->host,
                 on_name_resolved);
}

/* --- accepting --------------------------------------------------------------------------------- */

static struct peer *make_accepted_route(void *arg, const struct peer_setup *setup)
{
    struct cluster_io *cluster_io = arg;
    struct route *route = route_session_open(&cluster_io->cluster, setup, NULL);

    return route == NULL ? NULL : &route->peer;
}

static void on_accepted(void *arg, const struct listener_accepted *accepted)
{
    struct cluster_io *cluster_io = arg;
    struct handshake_terms terms = route_handshake_terms(cluster_io, TLS_SERVER);

    connection_open(cluster_io->home, &(struct connection_setup){.fd = accepted->fd,
                                                                 .address = &accepted->peer,
                                                                 .make = make_accepted_route,
                                                                 .arg = cluster_io,
                                                                 .terms = &terms});
}

/* --- start and stop ---------------------------------------------------------------------------- */

static void forward_info_changed(void *arg)
{
    struct cluster_io *cluster_io = arg;

    /* After the node has left the cluster, there are no clients to inform. */
    if (cluster_io_is_on(cluster_io))
        cluster_io->callbacks.info_changed(cluster_io->callbacks.arg);
}

/* The name also selects subject mappings, so it counts on a node without a cluster port. */
static void set_name_without_cluster(struct cluster_io *cluster_io)
{
    const char *name = cluster_io->home->shard.options->cluster_name;
    struct cluster *cluster = &cluster_io->cluster;

    if (name == NULL || name[0] == '\0')
        return;
    snprintf(cluster->name, sizeof cluster->name, "%s", name);
    cluster_io->home->shard.broker->cluster_name = cluster->name;
}

bool cluster_io_init(struct cluster_io *cluster_io, struct worker *home,
                     const struct cluster_io_callbacks *callbacks)
{
    struct cluster_callbacks of_cluster = {.arg = cluster_io,
                                           .resolve = resolve_seed,
                                           .dial = dial_by_name,
                                           .info_changed = forward_info_changed};
    uint64_t seed;

    *cluster_io = (struct cluster_io){.home = home, .callbacks = *callbacks};
    if (!options_have_cluster(home->shard.options)) {
        set_name_without_cluster(cluster_io);
        return true;
    }
    ev_timer_init(&cluster_io->failing, report_failed_lookups, 0, 0);
    cluster_io->failing.data = cluster_io;
    cluster_io->resolver = resolver_new(home->loop);
    cluster_io->seeds_resolver = resolver_new(home->loop);
    return cluster_io->resolver != NULL && cluster_io->seeds_resolver != NULL &&
           random_secure(&seed, sizeof seed) &&
           membership_init(&cluster_io->cluster, &home->shard, &of_cluster, seed);
}

/* A node may publish and receive everything, so an open cluster port bypasses the clients' authentication. */
static void warn_of_open_port(const struct options *options, uint16_t port)
{
    bool nodes_need_auth = options->cluster_user != NULL && options->cluster_user[0] != '\0';
    bool clients_need_auth = options->auth != NULL && auth_asks(options->auth);

    if (clients_need_auth && !nodes_need_auth && !tls_is_configured(&options->cluster_tls)) {
        log_event(LOG_WARN, "cluster.unguarded",
                  "port=%u reason=\"clients must authenticate, but other nodes need not: set "
                  "cluster.authorization or cluster.tls\"",
                  port);
    }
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
        warn_of_open_port(options, port);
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
    for (struct lookup *lookup = cluster_io->lookups, *next; lookup != NULL; lookup = next) {
        next = lookup->next;
        end_lookup(lookup);
    }
    resolver_free(cluster_io->resolver);
    resolver_free(cluster_io->seeds_resolver);
    cluster_io->resolver = cluster_io->seeds_resolver = NULL;
}

void cluster_io_fini(struct cluster_io *cluster_io)
{
    membership_fini(&cluster_io->cluster);
    tls_context_unref(cluster_io->tls[TLS_SERVER]);
    tls_context_unref(cluster_io->tls[TLS_CLIENT]);
}
