/* route_session: what each protocol operation of another node or a lookup daemon does.
 *
 *     bytes --turn_input()--> route_parser --> CONNECT, INFO, RS+, RS-, RMSG, PING ... --> the route's outbox
 *
 * docs/internals/cluster-protocol.md has the rules. RMSG continues in delivery/delivery.h.
 *
 * link_session.c parses the input, and calls the handlers in one of two tables. route_kind is for routes. lane_kind is
 * for lanes: further connections to the same node, which carry only messages, in one direction. Both use struct route.
 *
 * The dialling side sends CONNECT and INFO, and the other side only INFO. The first INFO *registers* the route
 * (cluster/membership.h). A node sends its INFO before it checks our password, so the route counts as *accepted* only
 * when interest or a PONG arrives. If two nodes dial each other at once, the second route is a *duplicate*. When the
 * other node uses that one, this node closes the first.
 *
 * natter adds these operations: KEYS (cluster/key_sharing.h), LANE (cluster/lanes.h), MOD and MMSG (lines and
 * messages of modules), and LVER, LVAL and LVSYNC (stored messages).
 *
 * Threads   the home shard's. A lane (cluster/lane.h) has its own kind of peer, which runs on any shard. */
#ifndef NATTER_NODE_BROKER_SESSION_ROUTE_SESSION_H
#define NATTER_NODE_BROKER_SESSION_ROUTE_SESSION_H

struct cluster;
struct dial_target;
struct lane_request;
struct peer_setup;
struct route;

/* Creates a route, with its greeting in the outbox and its timers set. <dial_target>: the address that was
 * dialled; NULL for a connection that was accepted. NULL when out of memory. */
struct route *route_session_open(struct cluster *cluster, const struct peer_setup *setup,
                                 struct dial_target *dial_target);

/* The same for a connection that was dialled as a lane of <route>: see lanes_end_dial(). Also NULL if the route takes
 * no such lane now. */
struct route *route_session_open_lane(struct route *route, const struct peer_setup *setup,
                                      const struct lane_request *request);

#endif
