/* gossip: tells nodes about other nodes, and clients where they can connect.
 *
 * All messages are INFO. A node's own INFO contains its id, the address for routes, and the URLs for clients.
 * A node also sends on the INFO of others: the receiver dials the nodes that it does not know.
 *
 * If each node announced each new route to all others, the messages would grow with the cube of the number of nodes. So
 * only one does: the *introducer*, the natter node with the smallest id. The others announce new routes to it alone.
 * Nodes that do not know it yet take the smallest that they know. Two nodes A and B with a common neighbour C still
 * find each other:
 *
 *   - C is smaller than all of its neighbours: it introduces A and B.
 *   - Otherwise C makes sure that its smallest neighbour knows both, and the same holds for that one.
 *
 * nats-servers announce new routes to all.
 *
 * Lookup daemons receive the INFO of this node and send it that of others, so nodes that have one announce no natter
 * nodes to each other. Lookup daemons are told of no others, and nodes and clients are not told of lookup daemons.
 *
 * Threads   the home shard's. */
#ifndef NATTER_NODE_BROKER_CLUSTER_GOSSIP_H
#define NATTER_NODE_BROKER_CLUSTER_GOSSIP_H

#include "lib/nats/route_url.h"

#include <stdbool.h>

struct cluster;
struct route;
struct server_info;

/* Nodes that clients know besides their own. If clients knew all nodes of a large cluster, each node that joins or
 * leaves would cost a line to every client of every node. */
#define GOSSIP_CLIENT_NODES_MAX 16

/* Maximum length of a line that we write on a route. */
#define ROUTE_GREETING_MAX 32768

/* Send this node's INFO: to one route, to all registered ones, or to those that do not know the last change
 * (cluster->info_number). */
void gossip_send_info(struct cluster *cluster, struct route *route);
void gossip_send_info_to_all(struct cluster *cluster);
void gossip_send_changed_info(struct cluster *cluster);

/* Asks the node at <route> to announce all its interest again. Interest that is already known
 * stays. */
void gossip_request_interest(struct cluster *cluster, struct route *route);

/* Makes sure that all other nodes learn of the new node at <route>: tells the introducer, or all if this node is the
 * introducer. A node that cannot dial the new one is announced to that one instead. Does nothing for lookup daemons,
 * nor for a natter node while this one is registered with a lookup daemon: that tells the others, and node_sync.h finds
 * what it cannot know. */
void gossip_announce_node(struct cluster *cluster, struct route *route);

/* Tells the node at <to> about the one at <node>, so that it dials it; or the reverse, if it could not. */
void gossip_introduce(struct route *node, struct route *to);

/* Returns the natter node with the smallest id, as far as this node knows. NULL: it is this node. <except>, which may
 * be NULL, does not count. */
struct route *gossip_find_introducer(const struct cluster *cluster, const struct route *except);

/* Call it when a route has been registered, or is no longer. */
void gossip_update_introducer(struct cluster *cluster, const struct route *changed);

/* Sends an INFO that is not about this node. False if the line is too long, or when out of memory. */
bool gossip_write_info(struct route *to, const struct server_info *info);

/* There is no route to this node any more. If it was the introducer, it may have left before it had announced the
 * newest nodes, so its successor is told. */
void gossip_node_lost(struct cluster *cluster, const struct route *lost);

/* Tells a random node about another random one. This repairs missing routes. */
void gossip_announce_random(struct cluster *cluster);

/* Handles INFO on a registered route: of that node itself, or of another one. Swaps out of <info> what it
 * keeps; the caller calls server_info_fini(). */
void gossip_receive(struct cluster *cluster, struct route *route, struct server_info *info);

/* Returns the address where the node at <route> can be dialled. False if there is none. */
bool gossip_dial_url(const struct route *route, struct route_url *out);

/* Whether clients must learn of the new node at <route>. If they know enough nodes, they need not. */
bool gossip_clients_need(const struct cluster *cluster, const struct route *route);

/* Updates the URLs of other nodes in the INFO for clients, and tells the shards if their clients must learn them now.
 * Clients know a few nodes only, and of these always more than half. */
void gossip_update_client_urls(struct cluster *cluster);

#endif
