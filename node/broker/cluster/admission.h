/* admission: whether other nodes accept this one, and so whether clients may use it.
 *
 * Clients of a node that cannot join the cluster would miss the messages of all others. So a new node first tries every
 * address that it knows, and then decides whether it is ready:
 *
 *     a node that is ready refuses it                       waits as long as that lasts
 *     more nodes refuse it than accept it                   the same
 *     a lookup daemon refuses it, and no node that is       the same: it may not know the other nodes
 *     ready accepts it
 *     other nodes accept it                                 ready
 *     there is no other node: it is the first one           ready
 *     nobody answers                                        waits for ADMISSION_WAIT_NS, then serves clients alone
 *
 * Only answers to this node's own attempts count. Somebody who connects to it and fails to log in changes nothing.
 *
 * Ready nodes say how many ready nodes their cluster has. A new node that has routes to fewer waits for the others, for
 * up to ADMISSION_MEET_NS: it may not have been introduced yet to one that refuses it. It waits as long for all their
 * interest, without which its first messages would not reach them.
 *
 * A node whose TLS does not fit refuses without INFO. It counts as ready, unless the new node has routes to all ready
 * nodes of the cluster. A close without a byte counts as silence, because a proxy does that if its server is down.
 *
 * One broken node must not block all others for ever. So a single refusal stops counting after ADMISSION_OVERRULE_NS,
 * if another node accepts the new one and no lookup daemon refuses it.
 *
 * An address has no node if nothing listens there, its name does not exist, or it leads to this node. A node that knows
 * only lookup daemons needs one that accepts it to be sure.
 *
 * If all nodes restart with different passwords, each would wait for the others for ever. So after the same time, plus
 * up to ADMISSION_JITTER_NS at random, only nodes that are ready themselves can keep this one from clients. Lookup
 * daemons can only if they are all that it knows.
 *
 * Modules can delay the admission without a time limit: see unready() in api/module.h. Stored messages and work queues
 * do so until the node reaches a *source*, which is a ready natter node, if a lookup daemon lists any, or if none of
 * its daemons has accepted it.
 *
 * NATS clients do not wait for all that. The node greets them once the nodes that answer have sent their interest: when
 * for ADMISSION_GREET_NS no route has opened, and no initial interest has arrived.
 *
 * Once ready, a node stays ready: a broken network must not take away all nodes. But it logs that it is alone, and
 * metrics show it. Until it is ready, no node and no lookup daemon sends clients to it.
 *
 * membership.c calls admission_update() after each change. It has three parts: count_answers() sums up all seeds,
 * addresses and routes, judge() turns that into a state, and may_become_ready() applies the deadlines.
 *
 * Threads   The home shard's. Allocates nothing. */
#ifndef NATTER_NODE_BROKER_CLUSTER_ADMISSION_H
#define NATTER_NODE_BROKER_CLUSTER_ADMISSION_H

#include "node/broker/cluster/dial_target.h"

#include <stdbool.h>
#include <stdint.h>

struct cluster;
struct route;

#define ADMISSION_WAIT_NS (UINT64_C(30) * 1000 * 1000 * 1000)
/* Nodes that refuse each other do not start at the same moment, so that the others notice the first. Longer than the
 * backoff of a dial target. */
#define ADMISSION_JITTER_NS (UINT64_C(10) * 1000 * 1000 * 1000)
/* Longer than the comparison of the lists of nodes can take: see node_sync.h. */
#define ADMISSION_MEET_NS (UINT64_C(12) * 1000 * 1000 * 1000)
/* Much longer than a new password needs to reach all nodes. Kubernetes updates files within about 90 seconds. */
#define ADMISSION_OVERRULE_NS (UINT64_C(300) * 1000 * 1000 * 1000)
/* Shorter than the two seconds that NATS libraries wait for INFO. */
#define ADMISSION_GREET_NS (UINT64_C(1000) * 1000 * 1000)
/* How often the log repeats that the node is alone. */
#define ADMISSION_LOG_NS (UINT64_C(60) * 1000 * 1000 * 1000)

#define ADMISSION_GATEWAY_PROBLEM                                                                  \
    "A nats-server of this cluster has gateways. Messages of this node's clients never reach the " \
    "other clusters. Connect this node as a leaf node instead."

enum admission_state {
    ADMISSION_TRYING,   /* no result yet */
    ADMISSION_ACCEPTED, /* or the first node */
    ADMISSION_REFUSED,  /* by more nodes than accept it; a new node also by a ready one */
    ADMISSION_UNLISTED, /* a lookup daemon refuses it: there may be nodes that only that daemon knows */
    ADMISSION_UNREACHABLE /* no other node answers */
};

struct admission {
    enum admission_state state;
    bool is_ready;          /* stays true */
    bool greets_clients;    /* of the NATS port, even if it is not ready; stays true */
    bool has_met_any;       /* a node or a lookup daemon has accepted it; stays true */
    bool has_source;        /* a ready natter node accepts it */
    bool is_source_listed;  /* a lookup daemon lists a ready natter node */
    bool was_source_listed; /* stays true */
    bool waits_for_nodes;
    bool waits_for_keys;       /* otherwise it would be ready: see key_sharing.h */
    const char *module_reason; /* the same, from unready() of a module; or NULL */
    uint64_t greet_ns; /* when <greets_clients> becomes true, unless other nodes make progress */
    uint64_t wait_until_ns;
    uint64_t ignore_unready_ns; /* when to ignore refusals by nodes that are not ready either */
    uint64_t meet_until_ns;     /* how long to wait for routes to the remaining ready nodes */
    uint64_t overrule_ns;       /* when to ignore the only refusal; UINT64_MAX: never */
    uint64_t misses_sources_until_ns; /* see misses_sources in api/feature.h */
    enum admission_state logged;
    uint64_t log_due_ns; /* while it is alone */
};

void admission_start(struct cluster *cluster, uint64_t now_ns);

/* Decides again. Call it whenever something has changed. True if the node has just become ready. */
bool admission_update(struct cluster *cluster, uint64_t now_ns);

/* Returns when to call admission_update() even if nothing changes; UINT64_MAX: never. */
uint64_t admission_due_ns(const struct cluster *cluster);

/* Returns the number of ready nodes, for INFO to the node at <to>: this one, and those that accept it. 0 if this node
 * is not ready, or if <to> has no use for the number. */
uint32_t admission_count_ready(const struct route *to);

/* Returns what the other side of <route> has said about itself so far. */
enum dial_target_readiness admission_readiness_of(const struct route *route);

/* Stores whether the node at a route that is just registered serves clients itself. If it refuses this one, the route
 * closes. */
void admission_hear(const struct route *route);

/* The other side of a registered route has accepted it, as its interest or a PONG shows. INFO does not prove that: a
 * node sends its own before it checks the password. Logs that the other side has joined. */
void admission_accept(struct route *route);

/* Whether the node has tried to join, and others refuse it or do not answer. */
bool admission_is_alone(const struct admission *admission);

/* Returns a word for why the node is alone, for metrics; "" if it is not. */
const char *admission_reason(enum admission_state state);

/* Returns why the node is not ready, for /readyz. */
const char *admission_explain(const struct admission *admission);

#endif
