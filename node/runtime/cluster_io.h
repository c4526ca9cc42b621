/* cluster_io: the sockets of the cluster.
 *
 * It accepts routes, resolves host names, dials other nodes, and opens connections for the results. node/broker/cluster
 * decides which nodes to dial and what to send them.
 *
 * A *seed* is a configured URL, from cluster.routes or lookupd. Its host name can resolve to several addresses. A
 * *dial target* is one address that the cluster wants a route to, from a seed or from gossip. The broker asks for a
 * lookup or a dial through struct cluster_callbacks, and this module reports the result to membership.h.
 *
 * Ownership  It owns the cluster, its port, its certificates, its resolvers and the dials in progress.
 * Threads    worker 0's thread */
#ifndef NATTER_NODE_RUNTIME_CLUSTER_IO_H
#define NATTER_NODE_RUNTIME_CLUSTER_IO_H

#include "lib/net/acceptor.h"
#include "lib/net/resolver.h"
#include "lib/net/tls/context.h"
#include "node/broker/cluster/cluster.h"

#include <stdbool.h>

struct attempt;
struct worker;

struct cluster_io {
    struct worker *home; /* worker 0 */
    struct cluster cluster;
    struct acceptor acceptor;
    struct tls_context *tls[2]; /* for new routes, by enum tls_side; NULL: no TLS */
    struct resolver *resolver;  /* NULL: the node has no cluster */
    struct attempt *attempts;   /* name lookups and dials in progress */
    ev_timer failing;           /* reports attempts that could not be started */
    /* Any thread sends this to request stop_the_world(), so that lanes_while_stopped() runs. */
    ev_async stopping;
};

/* Creates the cluster if the options of <home> configure one. Call it before any worker runs. False if memory or file
 * descriptors run out; call cluster_io_fini() even then. */
bool cluster_io_init(struct cluster_io *cluster_io, struct worker *home);

/* Loads the keys and certificates for new routes. If they cannot be used, logs the reason, keeps the previous ones and
 * returns false. */
bool cluster_io_load_tls(struct cluster_io *cluster_io, const struct tls_settings *settings);

/* Listens and starts dialling. False on failure, which is logged. */
bool cluster_io_start(struct cluster_io *cluster_io);

/* Closes the port and cancels dials. Existing routes stay until the worker closes its connections. */
void cluster_io_stop(struct cluster_io *cluster_io);
void cluster_io_fini(struct cluster_io *cluster_io); /* call it after all routes are closed */

static inline bool cluster_io_is_on(const struct cluster_io *cluster_io)
{
    return cluster_io->resolver != NULL;
}

#endif
