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

#include "lookupd/registry/members/registry.h"

#define LOST_NODES_SHOWN_NS (CLOCK_NS_A_SECOND * 3600 * 24)
#define LOST_NODES_RECALLED_MAX 64 /* from one answer */

/* The member is registered when these are called. <reason> is that of struct tombstone. */
void lost_nodes_joined(struct registry *registry, const struct member *member);
void lost_nodes_left(struct registry *registry, const struct member *member, const char *reason);

/* <incident> is INCIDENT_LOST of a leaf node. Its reason is a constant. Does nothing if that is missing already. */
void lost_nodes_leaf_lost(struct registry *registry, const struct incident *incident);

/* The leaf node with this ID is connected. Does nothing unless it is missing. */
void lost_nodes_leaf_seen(struct registry *registry, const char *id);

/* Frees <tombstone>. <user> may be "". */
void lost_nodes_dismiss(struct registry *registry, struct tombstone *tombstone, const char *user);

/* Adds the nodes that <witness> had lost before it registered, unless another node has started since. <varz> is its
 * answer to VARZ, or any bytes. The answer has no IDs of these nodes, so their names serve as IDs. */
void lost_nodes_recall(struct registry *registry, const struct member *witness, struct bytes varz);

/* Removes the tombstones that are due. Called by registry_tick(). */
void lost_nodes_expire(struct registry *registry);

#endif
