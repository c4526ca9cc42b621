/* route_session: what each protocol operation of another node or a lookup daemon does.
 *
 *     bytes --turn_input()--> route_parser --> CONNECT, INFO, RS+, RS-, RMSG, PING ... --> the route's outbox
 *
 * docs/internals/cluster-protocol.md has the rules. RMSG continues in delivery/delivery.h.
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
