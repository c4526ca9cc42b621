/* leaf_handover: what a hub does when a leaf node moves from one of its nodes to another.
 *
 * A node that drains hands over its leaf nodes, one in each millisecond:
 *
 *     leaf node                            hub node
 *               <--------------------  LS- for everything; the node also forgets the leaf node's interest
 *               <--------------------  INFO with "ldm": natter connects to another node as soon as this one closes
 *               <--------------------  PING
 *          PONG -------------------->  both sides have read all messages; the node closes the connection
 *
 * So no message is lost on the connection, and queue groups use their other members meanwhile. The old connection ends
 * before the new one begins. With both at once, subscribers would receive messages twice.
 *
 * If the line fails silently instead, the old node still has the interest of the leaf node, and chooses it for queue
 * messages. But a leaf node announces its loop subject (leaf.h) on each new connection, and other nodes learn that with
 * the name of its cluster. They then probe their own connections to that cluster. A leaf node that is alive answers and
 * stays, so nobody can cut it off by using its name.
 *
 * Threads   the home shard's. */
#ifndef NATTER_NODE_BROKER_LEAFNODE_LEAF_HANDOVER_H
#define NATTER_NODE_BROKER_LEAFNODE_LEAF_HANDOVER_H

#include "node/broker/leafnode/leaf.h"

/* Begins to hand over the leaf nodes that are connected now. They stay if no other node could take them. So do hubs,
 * and leaf nodes that this node has dialled. <leafnodes> may be NULL. */
void leaf_handover_begin(struct leafnodes *leafnodes);

/* Whether all of them are closed. */
bool leaf_handover_is_done(const struct leafnodes *leafnodes);

/* Call it after each PONG. */
void leaf_handover_pong(struct leaf *leaf);

/* Call it when <from> has announced interest. If that shows a new connection from a cluster of leaf nodes, probes the
 * other connections of the account to that cluster: see keepalive_probe(). */
void leaf_handover_note_interest(const struct link *from, const struct account *account,
                                 const struct interest_change *change);

#endif
