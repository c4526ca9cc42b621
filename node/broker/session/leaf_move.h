/* leaf_move: a leaf node moves to another node of its hub, without losing or repeating messages. leaf_session.c calls
 * these functions on the leaf node. leafnode/leaf_handover.h has the hub's part.
 *
 * When the hub's node enters lame duck mode, the leaf node opens a second connection before it gives up the first:
 *
 *                 old connection                      new connection
 *   exchanging    carries all messages                both sides send their interest; this node sends no messages
 *   comparing     carries all messages; fences        fences
 *   switching     INFO with "ldm"; no more messages   neither read nor written, so that messages stay in order
 *   ending        closed by the hub                   carries all messages; a last fence ends the move
 *
 * While both connections have interest, the hub's cluster sends each message for plain subscriptions twice. Until the
 * switch, the node delivers from the old connection, and drops the *copies* on the new one. Messages have no ids, so it
 * counts them by a digest of their content. For example, "tick" has come three times on the old connection and twice on
 * the new one. Its *surplus* is 1, so the node drops one more "tick" after the switch. A message for a queue group
 * names that group on only one connection, so it is always delivered to the group.
 *
 * An *early* message was published before the hub's cluster knew the new connection. It has no copy, so its surplus
 * would make the node drop a later message with the same content. To expire such a surplus, the node works in *rounds*.
 * In a round it sends a fence on both connections, which the hub answers behind all earlier messages. A copy that has
 * not come by then never will. If equal messages keep arriving in every round, their surplus stays *in doubt*.
 *
 * The node switches after a round without doubt, or after a second. If it then drops a message in doubt, it counts a
 * loss. It also counts the messages that it has dropped on the new connection if they never come on the old one.
 *
 * If the new connection fails, the old one goes on. If the old one fails, the new one takes over at once.
 *
 * Ownership  A move belongs to its two connections, and ends with them or soon after the switch.
 * Threads    The home shard's.
 * Limits     A move takes up to 4 MiB. If about 50,000 different messages have come on only one connection, the node
 *            closes the new one, and tries again. */
#ifndef NATTER_NODE_BROKER_SESSION_LEAF_MOVE_H
#define NATTER_NODE_BROKER_SESSION_LEAF_MOVE_H

#include "lib/nats/route_parser.h"
#include "node/broker/leafnode/leaf.h"

/* Call it when the hub has sent INFO with "ldm". Asks the runtime for a new connection, by leaf_callbacks.closed(). */
void leaf_move_ask(struct leaf *hub);

/* Call it for each new connection to a hub. Begins a move if the connection replaces one that is still open. Closes
 * that one if memory runs out. */
void leaf_move_begin(struct leaf *hub);

/* Call it after the first INFO of a hub. If only one of the two connections carries headers, copies would differ. Then
 * it closes the old one. */
void leaf_move_check_headers(struct leaf *hub);

/* Decides about a message on a connection with a <move>. False: drop it. Sets *kind to SOURCE_LEAF_REROUTED if it is
 * only for the queue groups that it names. */
bool leaf_move_admits(struct leaf *hub, const struct route_event *e, enum source_kind *kind);

/* Call it when a hub has sent LEAF_FENCE. */
void leaf_move_fenced(struct leaf *hub);

/* Call it when any leaf connection closes. */
void leaf_move_closed(struct leaf *leaf);

#endif
