/* node: one natter-node with everything that belongs to it.
 *
 * It creates the broker and its workers, listens, and starts and stops everything in order. Worker 0 runs on the
 * calling thread and also does the node's own work: accepting connections, signals, monitoring and the cluster.
 *
 * node/main.c calls node_init(), node_start(), node_run(), node_stop() and node_fini(), in this order. On a signal
 * it calls node_leave(), directly or through lame_duck.h. The node then *leaves*: it closes its connections while
 * the event loops still run, so that pending messages are written. node_stop() ends the threads afterwards.
 *
 * Ownership  It owns all parts of a node except the options.
 * Threads    main thread */
#ifndef NATTER_NODE_RUNTIME_NODE_H
#define NATTER_NODE_RUNTIME_NODE_H

#include "lib/net/interfaces.h"
#include "lib/process/file_watch.h"
#include "lib/settings/reloader.h"
#include "node/broker/shard/broker.h"
#include "node/config/options.h"
#include "node/monitor/monitor.h"
#include "node/monitor/system_account/system_account.h"
#include "node/runtime/balance.h"
#include "node/runtime/client_moves.h"
#include "node/runtime/client_ports.h"
#include "node/runtime/cluster_io.h"
#include "node/runtime/key_sources.h"
#include "node/runtime/leaf_io.h"
#include "node/runtime/loop/password_verifier.h"
#include "node/runtime/loop/pressure.h"
#include "node/runtime/loop/shard_rings.h"
#include "node/runtime/loop/shared_lock.h"
#include "node/runtime/loop/worker.h"
#include "node/runtime/rebalance.h"
#include "node/runtime/stop_the_world.h"
#include "node/runtime/system/meter.h"

#include <ev.h>

struct node {
    struct broker broker;
    const struct options *options; /* a reload replaces and frees them */
    struct settings *settings;     /* owns <options>; NULL: this node cannot reload */
    struct reloader reloader;
    struct shared_locks locks;
    struct shard_rings shard_rings;
    struct stop_the_world stop_the_world;
    struct balance balance;
    struct password_verifier password_verifier;
    struct key_sources key_sources;
    struct worker *workers;
    unsigned worker_count;
    ev_prepare joining; /* see client_ports_open() */
    struct client_port client_ports[PORT_KINDS];
    struct client_moves client_moves;
    struct rebalance rebalance;
    struct file_watch tls_watch;
    struct interfaces_watch addresses;
    struct tls_report certificates;
    struct cluster_io cluster_io;
    struct leaf_io leaf_io;
    struct pressure pressure;
    struct meter meter;
    struct monitor monitor;
    bool is_leaving;
    bool is_flushing;            /* waits for the answers to cluster_flush() */
    bool has_left_cluster;       /* its routes have been closed */
    uint64_t leaves_by_ns;       /* node_run() returns by then, even if output is left */
    ev_timer leave_timer;        /* checks whether everything has been written */
    uint64_t configured_wall_ns; /* when the options were last read */
    bool has_started;            /* for /startupz; once true, it stays true */
    uint64_t reloads_refused;
    bool is_reload_refused; /* the last reload was refused, so the file on disk is invalid */
};

/* False if memory or file descriptors run out; call node_fini() even then. <options> must outlive the node, unless a
 * reload replaces them. */
bool node_init(struct node *node, const struct options *options);
void node_fini(struct node *node);

/* Starts the workers and listens. False on failure, which is logged. */
bool node_start(struct node *node);

/* Runs until worker 0 is stopped. Then call node_stop() to end everything else, also if node_start() has failed. */
void node_run(struct node *node);
void node_stop(struct node *node);

/* Stops the node in order: announces the shutdown to other nodes, closes all clients, passes on queue messages that
 * still arrive for them, then closes all routes. node_run() returns when all pending output is written, or after nine
 * seconds, unless a drain has set a later <leaves_by_ns>. A second call does nothing. */
void node_leave(struct node *node);

/* Makes node_run() return without waiting for pending output. */
void node_leave_at_once(struct node *node);

/* Makes every worker send the new INFO to its clients soon. A worker is skipped if memory runs out. */
void node_update_info(struct node *node);

/* Loads the configured keys and certificates for new connections. The node calls this again whenever the files change.
 * If some cannot be used, logs and counts the failure, keeps the previous ones and returns false. */
bool node_load_tls(struct node *node);

/* Creates the configured accounts and sets the limits of all accounts. Failures are logged. */
void node_make_accounts(struct node *node);

/* Adds up the counters of all shards, as of their last turns, and measures the process. Only for the main thread. */
void node_measure(struct node *node, struct usage *out);

#endif
