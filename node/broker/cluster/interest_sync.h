/* interest_sync: announces this node's interest to the other nodes.
 *
 *     RS+ account subject                  there are plain subscriptions
 *     RS+ account subject queue weight     a queue group with <weight> members
 *     RS- account subject [queue]          there are none any more
 *     LS+ and LS- cluster account ...      the same for the subscriptions behind leaf nodes of this cluster
 *
 * The interest is that of all clients in each account, and the node's own in the system account. Changes are
 * sent at the end of a turn, and before a message that may be answered. All routes get the same lines,
 * rendered once. Only slow routes get fewer lines, and later: see route_queue.h.
 *
 * When out of memory, we close the routes: otherwise they would miss a change for good. They reconnect and get
 * everything.
 *
 * account/local_interest.h collects the changes. Each has the new <weight>, and as <told> the weight that was announced
 * before. A line is only needed if the two differ.
 *
 * Not all servers understand the same lines, so there is one buffer for each kind of receiver. For example, a queue
 * group has two members here and three behind a leaf node. A server that knows origins gets an RS+ with weight 2, and
 * an LS+ with weight 3. An old nats-server gets one RS+ with the <total> of 5.
 *
 * Only nats-servers learn of interest that a last_value rule covers, because their permissions may reject the rule's
 * wider pattern.
 *
 * Threads   the home shard's. */
#ifndef NATTER_NODE_BROKER_CLUSTER_INTEREST_SYNC_H
#define NATTER_NODE_BROKER_CLUSTER_INTEREST_SYNC_H

struct cluster;
struct route;

/* Sends all changes since the last call to all registered routes. */
void interest_sync_changes(struct cluster *cluster);

/* Sends all interest to a route that has just been registered, or that asks for it again.
 *
 * Much interest takes several steps (step.h). Until the last one, the route has a <synced_account> and is waiting. So
 * a new route learns all interest before it gets a PONG, or a message that may be answered. Call
 * interest_sync_continue() whenever the route is resumed, and interest_sync_stop() when it closes. */
void interest_sync_all(struct cluster *cluster, struct route *route);
void interest_sync_continue(struct cluster *cluster, struct route *route);
void interest_sync_stop(struct route *route);

/* Call this when cluster.permissions have changed. Announces all interest again that they allow, and withdraws the
 * rest. */
void interest_sync_permissions(struct cluster *cluster);

#endif
