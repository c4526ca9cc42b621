/* lanes: opens and ends the lanes (lane.h) of each route, and keeps their messages in order.
 *
 * While the home shard is busy with the messages of other shards, each of them gets a lane to each node for which it is
 * not idle. Then neither home shard has to handle these messages. The node that has dialled the route dials all its
 * lanes. Until a lane is open, messages keep to the route.
 *
 * A *barrier* orders everything. While all shards of the sender are stopped, it writes a numbered line behind all
 * messages on the route and on each lane. The receiver reads none of them further until all have reached that line, and
 * its shards have delivered what came before. A node sends a barrier when a lane begins or ends, when connections have
 * moved between its shards, and when the other node asks for one. docs/internals/cluster-protocol.md has the lines.
 *
 * A lane that breaks closes its route, and a route that closes ends its lanes.
 *
 * For example, a publisher's first message is still queued on the route when its shard gets a lane. Without a barrier,
 * its second message could arrive first. These are the lines, each of which begins with LANE:
 *
 *   KEY, WANT     The node that has accepted the route gives the secret for lanes, or asks for a lane.
 *   JOIN, READY   The handshake of a lane, with that secret in place of a password.
 *   BARRIER       A barrier. On a lane that ends, it is LAST, and the receiver answers with END.
 *   FENCE         Asks the other node for a barrier.
 *   MARK, AFTER   Keep messages behind the interest of their account: see lane.h.
 *
 * lanes_tick() decides which shards should have a lane. lanes_while_stopped() carries that out, because only then may
 * the home shard touch the connections of other shards.
 *
 * Ownership  The cluster owns a struct lanes for each route that may have lanes. The runtime owns the lanes as peers.
 * Threads    the home shard's.
 * Limits     LANES_MAX. A barrier has LANES_BARRIER_TICKS. */
#ifndef NATTER_NODE_BROKER_CLUSTER_LANES_H
#define NATTER_NODE_BROKER_CLUSTER_LANES_H

#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/lane.h"

#define LANES_MAX 256 /* of a node, in both directions */

/* Times are in calls of lanes_tick(), so a process that was stopped misses no deadline. */
#define LANES_TICK_SECONDS 0.25
#define LANES_IDLE_TICKS 40    /* an idle lane ends after so many */
#define LANES_BARRIER_TICKS 40 /* the route closes if its lanes bring nothing for longer */
#define LANES_RETRY_TICKS 4    /* between two attempts to open a lane; it doubles six times */

/* lane_work() in one tick. The home shard is busy if it forwards 20,000 small messages per second, of all shards to all
 * nodes together. A shard is idle for a node if it sends less than a tenth of that there. */
#define LANES_BUSY_WORK 5000
#define LANES_IDLE_WORK 500

/* With more pending bytes on one connection, a barrier would take long. So optional changes that need one are put
 * off. */
#define LANES_BEHIND_BYTES ((size_t)16 << 20)

/* With more interest waiting for a route, its lanes end: they would hold up all accounts for the sake of one. */
#define LANES_INTEREST_BYTES ((size_t)1 << 20)

/* Whether this node can have lanes. Its INFO says so. */
static inline bool lanes_are_possible(const struct cluster *cluster)
{
    return cluster->callbacks.lanes.dial != NULL && cluster->home->shard_messages.count > 1;
}

/* Any shard: whether messages of <account> may use lanes. Lanes overtake each other, but last values and queue groups
 * with keys need the order between different publishers. All other subjects of such an account stay on the route, too,
 * because the messages of one publisher must stay in order. A reload can change the answer, so it ends all lanes
 * first. */
bool lanes_carry(const struct broker *broker, const struct account *account);

/* Call these when a route has been registered, and when it closes. The first one may close it or let it wait. */
void lanes_route_opened(struct route *route);
void lanes_route_closed(struct route *route);
void lanes_fini(struct cluster *cluster); /* after all routes and lanes have been freed */

/* Counts lane_work() that the shard <sender> has passed to the home shard for this route. False if a lane has
 * broken: drop the messages, since they would overtake those of that lane. The route closes soon. */
bool lanes_note_work(struct route *route, unsigned sender, uint64_t work);

/* Opens and ends lanes by the load. Call it every LANES_TICK_SECONDS. */
void lanes_tick(struct cluster *cluster);

/* Does everything that concerns the lanes of other shards. Call it whenever all shards are stopped, and no records are
 * in the rings; after connections have moved, if any do. */
void lanes_while_stopped(struct cluster *cluster);

/* While all shards are stopped: whether connections should not move now. See LANES_BEHIND_BYTES. */
bool lanes_are_behind(const struct cluster *cluster);

/* The node stops: its outgoing lanes end in the next lanes_while_stopped(), and no others begin. */
void lanes_leave(struct cluster *cluster);

/* The same as keepalive_flush() and keepalive_is_flushed(), for a route together with its lanes in both directions.
 * After lanes_leave(), the outgoing ones must also have closed. */
void lanes_flush(struct route *route);
bool lanes_are_flushed(const struct route *route);

/* Call it behind the lines about an account's interest, with its <interest_count>. False when out of memory. Never
 * closes the route. */
bool lanes_mark_interest(struct route *route, const struct account *account, uint64_t count);

/* Call it before a PING whose PONG must follow all messages that the other node has sent, also those on its lanes. */
void lanes_ask_for_barrier(struct route *route);

/* Handles the words behind LANE on a registered route. May let it wait. Ignores unknown verbs. */
enum status lanes_on_line(struct route *route, struct bytes args);

/* Ends a dial of struct lane_callbacks. Returns its route, or NULL if that has closed. */
struct route *lanes_end_dial(struct cluster *cluster, const struct lane_request *request);

/* Makes the new connection <link> a lane of <route>, and sends JOIN. False if the route takes no such lane now, or
 * memory is out. */
bool lanes_add_dialled(struct route *route, struct route *link, const struct lane_request *request);

/* The same for an accepted connection, with the words behind LANE. If it returns STATUS_OK, <link> is a lane. */
enum status lanes_add_accepted(struct route *link, struct bytes args);

/* Ends the handshake of a lane. */
void lanes_register(struct route *link);

/* The lanes of a route that carry messages, in both directions, and the sum of a counter of all its lanes. */
uint32_t lanes_active(const struct route *route);
uint64_t lanes_count(const struct route *route, enum lane_count count);

/* Returns the route of the incoming lane <cid>, on whichever shard that is, or NULL. */
struct route *lanes_find_route(const struct cluster *cluster, uint64_t cid);

#endif
