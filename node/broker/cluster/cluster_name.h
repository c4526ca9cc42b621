/* cluster_name: the name of the cluster, and how nodes agree on it.
 *
 * The operator configures the name. A node without a configured name generates one, and adopts that of
 * another node: a configured name, or else the greater of two. Its INFO tells the other nodes, which adopt the name,
 * too. A node that cannot adopt the name closes the route.
 *
 * A node keeps an adopted name while it has a route to a node with this name configured. After that it adopts
 * the next one, so it follows a cluster that is renamed node by node. Nodes with different configured names
 * reject each other. (docs/internals/cluster-protocol.md)
 *
 * Threads   the home shard's. */
#ifndef NATTER_NODE_BROKER_CLUSTER_CLUSTER_NAME_H
#define NATTER_NODE_BROKER_CLUSTER_CLUSTER_NAME_H

#include "lib/nats/status.h"

#include <stdbool.h>

struct cluster;
struct route;

/* Sets the cluster's first name. False if the system has no random numbers. */
bool cluster_name_choose(struct cluster *cluster);

/* Whether this node would adopt another name now. CONNECT and INFO say so as "cluster_dynamic". */
bool cluster_name_is_dynamic(const struct cluster *cluster);

/* Compares the cluster name of the node at <route> with ours. Adopts it, or lets that node adopt ours.
 * STATUS_WRONG_CLUSTER: neither is possible; the -ERR is in the route's outbox */
enum status cluster_name_agree(struct cluster *cluster, struct route *route, const char *name,
                               bool is_dynamic);

#endif
