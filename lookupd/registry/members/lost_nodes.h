/* lost_nodes: how long nodes that are gone are shown, and when they are a problem.
 *
 * A node that left in order has a tombstone for tombstone_for, a lost one for a day. It ends earlier when a node of the
 * same name and cluster registers, or an operator dismisses it. A lost node is *missing*, and so a problem, until its
 * cluster has as many nodes as before: Kubernetes replaces a pod under a new name.
 *
 * A lost leaf node (leaf_watch.h) has a tombstone, too. It is missing until it is back, and no node replaces it.
 *
 * Each step is an incident. After a restart, the other nodes say which nodes are still lost.
 *
 * Threads   The registry's thread.
 * Limits    See tombstones.h. */
#ifndef NATTER_LOOKUPD_REGISTRY_MEMBERS_LOST_NODES_H
#define NATTER_LOOKUPD_REGISTRY_MEMBERS_LOST_NODES_H

#include "lib/json/read.h"
#include "lookupd/registry/members/registry.h"

#define LOST_NODES_SHOWN_NS (CLOCK_NS_PER_SEC * 3600 * 24)
#define LOST_NODES_CRASH_NS (CLOCK_NS_PER_SEC * 600)
#define LOST_NODES_RECALLED_MAX 64 /* from one answer */
#define LOST_NODES_DEPTHS_MAX 64   /* the latest nodes whose depths are kept */

/* The member is registered when these are called. */
void lost_nodes_joined(struct registry *registry, const struct member *member);
void lost_nodes_left(struct registry *registry, const struct member *member, enum departure reason);

/* <incident> is INCIDENT_LOST of a leaf node. Does nothing if that is missing already. */
void lost_nodes_leaf_lost(struct registry *registry, const struct incident *incident);

/* The leaf node with this ID is connected. Does nothing unless it is missing. */
void lost_nodes_leaf_seen(struct registry *registry, const char *id);

/* Whether the node is reported as lost: while it is missing, and for LOST_NODES_CRASH_NS if it has failed silently and
 * a node with another name has replaced it. It may then still be running, so it does not count as a crash. */
bool lost_nodes_is_problem(const struct registry *registry, const struct tombstone *tombstone);

/* Whether the incident at <index> is the loss of a node within LOST_NODES_CRASH_NS, whose place another process has
 * taken. It no longer is if the lost process returns or is dismissed. A silent node counts only if its name is back,
 * and there is evidence that the node failed rather than the daemon's link to it. */
bool lost_nodes_is_crash(const struct registry *registry, size_t index);

/* Frees <tombstone>, and tells the nodes of its cluster, which remember that for later daemons. <user> may be "". */
void lost_nodes_dismiss(struct registry *registry, struct tombstone *tombstone, const char *user);

/* <own> is "natter" in the answer of <witness> to VARZ, or any JSON, or NULL. Notes its outages and the depths of its
 * work queues. Adds the nodes that it had lost before it registered, unless another node has started since. The answer
 * has no IDs of these nodes, so their names serve as IDs. Also adds a sample to each queue's "history" in /queues. */
void lost_nodes_read(struct registry *registry, struct member *witness, const json_t *own);

/* Remembers the depth in <queue>, an entry of the member's /queuez, unless memory runs out. Returns the sum of the last
 * known depths of that queue at lost nodes. A node no longer counts when the same process is back. */
uint64_t lost_nodes_note_depth(struct member *member, const json_t *queue);

/* Removes the tombstones that are due. Called by registry_tick(). */
void lost_nodes_expire(struct registry *registry);

#endif
