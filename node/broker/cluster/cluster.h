/* cluster: the other nodes and lookup daemons, as this node knows them.
 *
 * membership.h decides who belongs to the cluster, gossip.h and interest_sync.h tell the others what they
 * need to know.
 *
 * All routes belong to one shard, the home. Other shards send it what is meant for routes (shard_messages.h),
 * unless they have lanes (lanes.h).
 *
 * Owns      its dial targets. The runtime owns the routes and frees them as peers.
 * Threads   the home shard's. Other shards read a copy of some fields in struct broker, under its lock. */
#ifndef NATTER_NODE_BROKER_CLUSTER_CLUSTER_H
#define NATTER_NODE_BROKER_CLUSTER_CLUSTER_H

#include "node/broker/account/usage.h"
#include "node/broker/api/deadline.h"
#include "node/broker/cluster/admission.h"
#include "node/broker/cluster/dial_targets.h"
#include "node/broker/cluster/node_sync.h"
#include "node/broker/cluster/route.h"

#include <stdbool.h>
#include <stdint.h>

#define CLUSTER_NAME_MAX SERVER_INFO_NAME_MAX

#define CLUSTER_BUCKETS 128

/* A lane to dial. */
struct lane_request {
    uint64_t route_cid;
    bool is_incoming;
    unsigned sender; /* the sending shard */
};

/* The runtime's part in lanes.h. Without these functions, the node has no lanes. */
struct lane_callbacks {
    void *arg;
    /* Connect to the address of the route. Later call lanes_end_dial(), and route_session_open_lane(). False if the
     * attempt cannot begin. */
    bool (*dial)(void *arg, const struct route *route, const struct lane_request *request);
    /* Any shard: stop all shards soon, and call lanes_while_stopped(). */
    void (*stop_soon)(void *arg);
    /* While they are stopped: the shards that should get more work, one bit each. */
    uint64_t (*usable_shards)(void *arg);
    /* While they are stopped: moves a connection to another shard. False if it stays. */
    bool (*move)(void *arg, struct peer *p, unsigned shard);
};

#define CLUSTER_OUTAGES_MAX 64

/* An outage is a time without a route to a node that had not announced its stop. Monitoring shows outages in place of
 * lost messages: those cannot be counted, because the node's interest was unknown. */
struct outage {
    char *name;        /* of the node; NULL: the entry is unused */
    uint64_t id;       /* see struct link */
    uint64_t since_ns; /* for a node that fell silent: when it was last heard */
    uint64_t until_ns; /* 0: it has not come back */
    enum status why;
    bool is_dismissed; /* by an operator, so a lookup daemon that starts does not report the node */
};

struct cluster_callbacks {
    void *arg;
    /* Find all addresses of seed->url.host, then call membership_resolved(). */
    void (*resolve)(void *arg, struct seed *seed);
    /* Connect to dial_target->host and dial_target->port. Then call route_session_open(), or
     * membership_dial_failed(). */
    void (*dial)(void *arg, struct dial_target *dial_target);
    /* The INFO for clients has changed: call turn_update_info() on every shard soon. */
    void (*info_changed)(void *arg);
    struct lane_callbacks lanes; /* constant while the shards run */
};

struct cluster {
    struct shard *home;
    struct cluster_callbacks callbacks;
    struct dial_targets dial_targets;
    struct admission admission;
    struct deadline deadline;
    char name[CLUSTER_NAME_MAX + 1];
    bool is_named;       /* the name is configured, so it never changes */
    bool is_rebalancing; /* see membership_set_rebalancing() */
    uint16_t port;       /* where it accepts routes; 0: it does not */
    struct route *routes;
    struct link *unauthenticated;
    struct route *by[ROUTE_KEYS][CLUSTER_BUCKETS]; /* registered ones, by the hash of each key */
    struct route *introducer;                      /* see gossip.h; NULL: this node */
    uint32_t route_count;
    uint32_t registered_count; /* routes to nodes */
    uint32_t lookupd_count;    /* routes to lookup daemons */
    struct shard_stats past;   /* traffic of closed routes */
    uint32_t info_number;      /* changes of this node's INFO for routes */
    uint32_t sent_info_number; /* the last one that all registered routes know */
    uint32_t review_count;     /* how often it has looked at all routes after changes */
    uint64_t ticked_ns;
    bool is_stopping;                  /* see membership_announce_stop() */
    bool has_become_ready;             /* the others do not know yet */
    bool has_changed;                  /* in this turn: see membership_turn_end() */
    bool client_urls_are_old;          /* nodes have changed that clients know, or should */
    uint32_t client_nodes[PORT_KINDS]; /* how many nodes the INFO for clients lists */
    size_t gone_urls[PORT_KINDS]; /* URLs that clients know, but new ones do not: see gossip.c */
    uint64_t next_gossip_ns;
    struct node_sync node_sync;
    struct outage outages[CLUSTER_OUTAGES_MAX]; /* the latest ones, as a ring */
    uint64_t outage_count;                      /* since the start */
    bool has_new_permissions;  /* the last reload has changed cluster.permissions */
    size_t interest_lines_max; /* ROUTE_INTEREST_LINES_MAX; tests use less */
    struct lanes *lanes;       /* see lanes.h */
    /* lane_work() that the home shard has forwarded for other shards since the last lanes_tick(). */
    uint64_t forwarded_work;
    _Atomic uint32_t lane_count; /* open lanes; any shard */
    bool is_reloading;           /* lanes end meanwhile: see lanes_carry() */
    bool ends_lanes;             /* see lanes_leave() */
};

/* Whether the route leads to a node of the cluster, and not to a lookup daemon. */
static inline bool cluster_has_node(const struct route *route)
{
    return route->link.is_registered && !route->is_lookupd;
}

/* Walk through these routes, the newest first, and return NULL at the end. <cluster> may be NULL. */
struct route *cluster_first_node(const struct cluster *cluster);
struct route *cluster_next_node(const struct route *route);

/* Adds a route to <by> when it is registered, and removes it. */
void cluster_index_route(struct cluster *cluster, struct route *route);
void cluster_unindex_route(struct cluster *cluster, const struct route *route);

/* Returns the registered routes with this server id or name, one after another: begin with <previous> NULL, and stop at
 * NULL. */
struct route *cluster_next_route(const struct cluster *cluster, enum route_key key,
                                 const char *text, const struct route *previous);

/* Returns the registered route to the node or lookup daemon <server_id>, or NULL. */
struct route *cluster_find(const struct cluster *cluster, const char *server_id);

/* Call these when the last route to a node has closed, and when a node has accepted a route. An outage also ends if its
 * node comes back with another id. It is not recorded if memory runs out. */
void cluster_begin_outage(struct cluster *cluster, const struct route *lost);
void cluster_end_outage(struct cluster *cluster, const struct route *route);

/* Sets the broker's <misses_nodes_until_ns>. Call it when an outage begins, and after each decision of admission.h. The
 * node misses a lost node for cluster.forget_after, and beyond that for as long as it is partitioned from all
 * others. */
void cluster_note_missing_nodes(const struct cluster *cluster);

/* cluster_flush() sends the pending changes of interest to the other nodes, followed by a PING. cluster_is_flushed() is
 * true once they have answered, and all that they sent before has arrived. A node that stops uses these after it has
 * closed its clients, so the changes withdraw their interest. Until the flush ends, it can still pass on queue messages
 * that arrive. leaf_handover.c also flushes, while the node has clients. */
void cluster_flush(struct cluster *cluster);
bool cluster_is_flushed(const struct cluster *cluster);

/* Returns the traffic of all routes, closed ones included. That of lanes is in <shards>, the sum of all shards. */
struct shard_stats cluster_traffic(const struct cluster *cluster, const struct shard_stats *shards);

void cluster_check(const struct cluster *cluster);

#endif
