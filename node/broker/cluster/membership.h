/* membership: which nodes belong to the cluster.
 *
 * Every pair of nodes has one route. A node that registers a new route makes sure that the other nodes learn of it
 * (gossip.h), and they dial the new node. It also tells a random node about another one from time to time,
 * which closes gaps. A new node gets all interest of this node's clients, then each change.
 *
 *     dial_targets --dial--> runtime --route_session_open()--> handshake
 *                  --membership_register()--> interest and messages
 *
 * If two nodes dial each other at the same time, they must keep the same route. Between two natter nodes the
 * one with the smaller id decides: it keeps the first route that it registers and closes the others. The
 * other node accepts several until then. Messages only go to nodes that have sent their interest.
 * (docs/internals/cluster-protocol.md)
 *
 * A peer with "lookupd" in its INFO is a lookup daemon, not a member. It exchanges INFO with this node and
 * gets its interest. It may have any name, and no node is told about it.
 *
 * Most events only set cluster->has_changed. A *review* then updates everything that depends on all routes: the URLs
 * for clients, the node's readiness (admission.h), and the cluster's one timer. That timer runs a *tick*, which dials,
 * gossips, and closes duplicate routes.
 *
 * Threads   the home shard's. */
#ifndef NATTER_NODE_BROKER_CLUSTER_MEMBERSHIP_H
#define NATTER_NODE_BROKER_CLUSTER_MEMBERSHIP_H

#include "lib/nats/connect.h"
#include "node/broker/cluster/cluster.h"

/* Maximum time with two routes to the same node. */
#define CLUSTER_DUPLICATE_NS (UINT64_C(5) * 1000 * 1000 * 1000)

/* A node that this one has dialled gets this multiple of cluster.authorization.timeout for its INFO. When hundreds of
 * nodes start together, some wait for a CPU for seconds. Closing their connections would only add to their
 * work. */
#define CLUSTER_PATIENCE 10

/* A tick looks at all routes and dial targets. With more than CLUSTER_SMALL_MAX of them, changes wait for the next
 * tick, and the pause between ticks is CLUSTER_TICK_NS_PER_NODE for each: 40 ms with 200 nodes. Otherwise the work of
 * forming a cluster would grow with the cube of its nodes. */
#define CLUSTER_SMALL_MAX 40
#define CLUSTER_TICK_NS_PER_NODE (UINT64_C(200) * 1000)

/* Interval between random gossip messages. */
#define CLUSTER_GOSSIP_NS (UINT64_C(5) * 1000 * 1000 * 1000)

/* Initialises the cluster of the node that <home> belongs to, with the options of that shard. Does nothing
 * until membership_start(). False when out of memory or random numbers; call membership_fini() all the same. */
bool membership_init(struct cluster *cluster, struct shard *home,
                     const struct cluster_callbacks *callbacks, uint64_t seed);
void membership_fini(struct cluster *cluster); /* after all routes have been freed */

/* Begins to dial. <port>: where the node accepts routes; 0: it does not. */
void membership_start(struct cluster *cluster, uint16_t port, uint64_t now_ns);

/* Does what is due. A timer of the home shard calls it. */
void membership_tick(struct cluster *cluster, uint64_t now_ns);

/* Call it at the end of each turn. Some consequences of a change need a look at all routes and addresses, so this does
 * them once for all changes in a turn, or leaves them to the next tick: see CLUSTER_SMALL_MAX. */
void membership_turn_end(struct cluster *cluster);

/* Reports that a dial, which callbacks.dial() started, has failed. <answer>: DIAL_TARGET_ABSENT if nothing listens
 * there, otherwise DIAL_TARGET_SILENT. */
void membership_dial_failed(struct cluster *cluster, struct dial_target *dial_target,
                            enum dial_target_answer answer, const char *reason, uint64_t now_ns);

/* The same if there was a connection, <route>, which is about to be closed. A server that <was_silent> may hang,
 * or be down behind a proxy, so it does not count as refusing this node. */
void membership_end_dial(struct route *route, bool was_silent, const char *reason);

/* The other side of <route>, which this node has dialled and is about to close, does not speak TLS. Dials it again at
 * once, without TLS. Call it only with cluster.allow_non_tls, and only while the dial has no result. */
void membership_dial_without_tls(struct route *route);

/* The other side has refused the password of <route>, which this node has dialled. The next attempt uses the next
 * one. */
void membership_login_refused(struct route *route);

/* Reports the addresses of a seed. <count> 0: resolving has failed, and seed->is_unknown says whether the name
 * exists. */
void membership_resolved(struct cluster *cluster, struct seed *seed, const char *const *addresses,
                         size_t count, uint64_t now_ns);

/* Applies new options of the home shard. */
void membership_options_changed(struct cluster *cluster, uint64_t now_ns);

/* Sends the broker's new own_urls to nodes, lookup daemons and clients. */
void membership_urls_changed(struct cluster *cluster);

/* Announces that this node will stop. Nodes and lookup daemons send no more clients here, and clients are
 * asked to leave. This cannot be undone. */
void membership_begin_lame_duck(struct cluster *cluster);

/* Tells the other natter nodes that this node ends in good order, so that they record no outage. */
void membership_announce_stop(struct cluster *cluster);

/* Like membership_begin_lame_duck(), but the node keeps running, and it can be undone. Announces nothing while the node
 * is in lame duck mode. Returns false if there is no change. */
bool membership_set_drained(struct cluster *cluster, bool is_drained);

/* Tells the lookup daemons whether this node is moving its excess clients, so that DNS names other nodes. */
void membership_set_rebalancing(struct cluster *cluster, bool is_rebalancing);

/* --- for route_session.c ---------------------------------------------------------------------- */

/* Adds a new route to the cluster and sends INFO, and CONNECT if this node has dialled. */
void membership_begin_handshake(struct cluster *cluster, struct route *route);

/* TLS is established: starts the time limit for the other node's greeting. */
void membership_await_greeting(struct route *route);

/* Handles route->info before the route is registered: registers it, or returns why not. STATUS_MORE: the INFO had a
 * challenge (route_proof.h), and the next one decides. */
enum status membership_register(struct cluster *cluster, struct route *route);

/* Call it at the first interest or PONG on a registered route. Both show that the other side has accepted this node. */
void membership_accepted(struct route *route);

/* Handles CONNECT on an accepted route: checks credentials and the cluster's name. */
enum status membership_check_connect(struct cluster *cluster, struct route *route,
                                     const struct connect_options *connect);

/* Handles INFO on a registered route: an update from that node, or gossip about another. The
 * caller frees <info>. */
void membership_info_received(struct cluster *cluster, struct route *route,
                              struct server_info *info);

/* Call it when a route closes, after its interest has been removed. */
void membership_route_closed(struct cluster *cluster, struct route *route);

/* The other node uses this route, so closes older routes to it: messages that still arrive there
 * would be out of order. */
void membership_close_duplicates(struct cluster *cluster, struct route *route);

#endif
