/* leaf_handover: what a hub does when a leaf node moves from one of its nodes to another.
 *
 * A node that drains hands over its leaf nodes, one in each millisecond:
 *
 *     leaf node                            hub node
 *               <--------------------  INFO with "ldm": the leaf node opens a second connection (session/leaf_move.h)
 *          INFO -------------------->  it has switched; the node reads what its routes still have for the leaf node
 *               <--------------------  LS- for everything; the node also forgets the leaf node's interest
 *               <--------------------  PING
 *          PONG -------------------->  both sides have read all messages; the node closes the connection
 *
 * leaf->handover has the stage of each connection. A timer, hand_over_next(), advances it:
 *
 *     TO_ASK -> ASKED -> MOVED -> FLUSHING -> TO_WITHDRAW -> WITHDRAWN -> closed
 *
 * A nats-server begins at TO_WITHDRAW, and a leaf node that does not answer in time skips from ASKED to there.
 *
 * Only natter's leaf nodes take the first two steps, and they have LEAF_HANDOVER_MOVE_NS for them. With
 * others the old connection ends before the new one begins, or subscribers would receive messages twice. No message is
 * lost on the connection, and queue groups use their other members meanwhile.
 *
 * A leaf node that moves gets messages on both connections, and must know when all copies have arrived. So it sends
 * LEAF_FENCE. The hub node makes a round trip to all other nodes (a *fence*: cluster/fence.h), and then sends the same
 * line back. All that these nodes had sent before has been passed on by then.
 *
 * If the network fails silently instead, and the leaf node connects to another node, the old node still has the
 * interest of the leaf node, and chooses it for queue messages. But a leaf node announces its loop subject (leaf.h) on
 * each new connection, and other nodes learn that with the name of its cluster. They then probe their own connections
 * to that cluster. A leaf node that is alive answers and stays, so nobody can cut it off by using its name.
 *
 * Threads   the home shard's. */
#ifndef NATTER_NODE_BROKER_LEAFNODE_LEAF_HANDOVER_H
#define NATTER_NODE_BROKER_LEAFNODE_LEAF_HANDOVER_H

#include "lib/base/clock.h"
#include "node/broker/leafnode/leaf.h"

#define LEAF_HANDOVER_MOVE_NS (4 * CLOCK_NS_PER_SEC)

#define LEAF_FENCE_JSON "{\"fence\":true}"
#define LEAF_FENCE "INFO " LEAF_FENCE_JSON "\r\n"
#define LEAF_FENCES_MAX 1000 /* on one connection; a hub ignores further ones */

/* Begins to hand over the leaf nodes that are connected now. They stay if no other node could take them. So do hubs,
 * and leaf nodes that this node has dialled. <leafnodes> may be NULL. */
void leaf_handover_begin(struct leafnodes *leafnodes);

/* Whether all of them are closed. */
bool leaf_handover_is_done(const struct leafnodes *leafnodes);

/* For a leaf node that stops, or no longer has this hub: sends INFO with "ldm", so that the hub does not report it as
 * lost. Does nothing for other connections, and if the hub is a nats-server. */
void leaf_handover_give_notice(struct leaf *leaf);

/* Whether a closed connection was that of a leaf node which has stopped answering, or has disconnected without notice.
 * nats-servers never give notice, so only their silence counts. */
bool leaf_handover_is_lost(const struct leaf *leaf);

/* Call it when a leaf node has sent LEAF_FENCE. Ignored before its login, and while its last fence is unanswered. */
void leaf_handover_fence(struct leaf *leaf);

/* Call these after each other INFO of a leaf node, and after each PONG. */
void leaf_handover_info(struct leaf *leaf);
void leaf_handover_pong(struct leaf *leaf);

/* Call it when <from> has announced interest. If that shows a new connection from a cluster of leaf nodes, probes the
 * other connections of the account to that cluster: see keepalive_probe(). */
void leaf_handover_note_interest(const struct link *from, const struct account *account,
                                 const struct interest_change *change);

#endif
