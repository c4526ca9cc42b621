/* leaf_io: the sockets of leaf nodes and hubs.
 *
 * It accepts leaf nodes, and connects to the hubs in leafnodes.remotes, for ever. For each hub it tries the URLs one
 * after the other, usually in random order, and through an HTTP proxy if the remote names one.
 * node/broker/session/leaf_session.h does the rest.
 *
 * After a reload, connections to hubs whose configuration has not changed stay open.
 *
 * A *remote* is one entry of leafnodes.remotes. Besides its configured URLs, the node tries *learned* ones, which
 * the hub has named in its INFO. In a *handover*, a node of the hub's cluster is about to stop, and asks its leaf
 * nodes to move to another one. They then reconnect without the usual pause.
 *
 * Ownership  It owns its port, its resolver and its TLS contexts.
 * Threads    worker 0's thread. */
#ifndef NATTER_NODE_RUNTIME_LEAF_IO_H
#define NATTER_NODE_RUNTIME_LEAF_IO_H

#include "lib/net/acceptor.h"
#include "lib/net/address.h"
#include "lib/net/resolver.h"
#include "lib/net/tls/context.h"
#include "node/broker/leafnode/leaf_handover.h"

#include <stdbool.h>

struct leaf_dial;
struct worker;

struct leaf_io {
    struct worker *home; /* worker 0 */
    struct leafnodes leafnodes;
    struct acceptor acceptor;
    struct tls_context *tls; /* for leaf nodes; NULL: not encrypted */
    struct resolver *resolver;
    struct leaf_dial *dials;    /* one for each hub */
    char url[ADDRESS_URL_SIZE]; /* for broker.leafnode_url */
    bool is_stopped;
};

/* Call it before any worker runs. False if memory runs out; call leaf_io_fini() even then. */
bool leaf_io_init(struct leaf_io *leaf_io, struct worker *home);

/* Loads the certificates for new connections. If some cannot be used, logs the reason, keeps the previous ones and
 * returns false. */
bool leaf_io_load_tls(struct leaf_io *leaf_io, const struct options *options);

/* Call it when all shards have new options, before the old ones are freed. Connects to new hubs, and disconnects from
 * others. */
void leaf_io_reload(struct leaf_io *leaf_io);

/* Listens and starts connecting. False on failure, which is logged. */
bool leaf_io_start(struct leaf_io *leaf_io);

/* Starts to accept leaf nodes, if the port is open. Call it once clients may log in. Further calls do nothing. */
void leaf_io_accept(struct leaf_io *leaf_io);

/* Returns which of <count> URLs follows the one at <index>, in a circle whose order depends on <seed>. Otherwise all
 * leaf nodes of a hub that fails would go to the same next one. */
size_t leaf_io_next_url(uint64_t seed, size_t index, size_t count);

/* Closes the port, and sends the leaf nodes to other nodes of the cluster: see leaf_handover_begin(). */
void leaf_io_hand_over(struct leaf_io *leaf_io);

/* Tells the hubs that this node stops in order. */
void leaf_io_give_notice(struct leaf_io *leaf_io);

/* Closes the port and stops connecting. Existing connections stay until the worker closes them. */
void leaf_io_stop(struct leaf_io *leaf_io);
void leaf_io_fini(struct leaf_io *leaf_io); /* call it after all connections are closed */

#endif
