/* leaf_gaps: tells the stores on both sides of a leaf connection when they may have missed messages.
 *
 * Nothing is fetched across a leaf connection, so the readers of a history get a gap instead, for the subjects that may
 * come in on the connection: see missed() in api/store.h. That happens
 *
 *   - when a connection breaks, because the messages in transit are lost,
 *   - when the next one is in force, because the other side has published in the meantime,
 *   - when the other side has dropped messages because the connection was full,
 *   - when the other side has itself missed history messages that it would have passed on.
 *
 * A connection is in force after a round trip behind its first interest. An earlier gap would be of no use, since the
 * reader could miss further messages after it.
 *
 * Only the side that dials knows whether a connection follows an outage. A handover does not, nor does the first
 * connection of a node that has had no clients yet. So that side decides, and sends LEAF_GAP to the other. A
 * nats-server sends no such line, so each of its connections counts as the end of an outage.
 *
 * Threads   The home shard's. Any function may close the connection. */
#ifndef NATTER_NODE_BROKER_LEAFNODE_LEAF_GAPS_H
#define NATTER_NODE_BROKER_LEAFNODE_LEAF_GAPS_H

#include "node/broker/leafnode/leaf.h"

/* Nobody announces this subject, so older versions ignore its withdrawal. */
#define LEAF_GAP_SUBJECT INTEREST_LOOP_PREFIX "gap"
#define LEAF_GAP "LS- " LEAF_GAP_SUBJECT "\r\n"

/* Begins the round trip if it is due. Call it when interest has been sent, and when a move has ended. */
void leaf_gaps_begin(struct leaf *leaf);

/* Call these after each PONG, and after each LEAF_FENCE of a hub. */
void leaf_gaps_pong(struct leaf *leaf);
void leaf_gaps_fenced(struct leaf *leaf);

/* Tells the other side. Call it when messages have not fitted into the connection's buffer. */
void leaf_gaps_send(struct leaf *leaf);

/* Tells the connections that get the account's messages from <source>; or from other nodes, if that is NULL.
 * <leafnodes> may be NULL. */
void leaf_gaps_pass_on(struct leafnodes *leafnodes, const struct account *account,
                       const struct leaf *source);

/* Tells the stores of this node, and passes the gap on. Call it when the other side has sent LEAF_GAP. */
void leaf_gaps_report(const struct leaf *leaf);

/* Call it when a connection closes, before its move ends and before it leaves its account. */
void leaf_gaps_closed(const struct leaf *leaf);

#endif
