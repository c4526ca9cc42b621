/* leaf_events: tells the system account about connections to leaf nodes and hubs.
 *
 *     $SYS.ACCOUNT.<account>.CONNECT             one is connected
 *     $SYS.ACCOUNT.<account>.LEAFNODE.CONNECT    the same, for subscribers that do not want the events of clients
 *     $SYS.ACCOUNT.<account>.DISCONNECT          it is closed, with its traffic and the reason
 *     $SYS.SERVER.<id>.CLIENT.AUTH.ERR           the login of a leaf node has failed
 *     $SYS.SERVER.<id>.LEAFNODE.JOINED, .LOST    for lookup daemons: see leaf_handover_is_lost()
 *
 * The content is that of client_events.h, with the kind "Leafnode". nats-server 2.15 has only the first, third and
 * fourth.
 *
 * Threads   the home shard's.
 * Costs     one look at a plan for each event without subscribers. */
#ifndef NATTER_NODE_BROKER_SYSTEM_ACCOUNT_LEAF_EVENTS_H
#define NATTER_NODE_BROKER_SYSTEM_ACCOUNT_LEAF_EVENTS_H

struct leaf;

/* Call it when the leaf is registered. */
void leaf_events_begin(struct leaf *leaf);

/* Call it before the leaf is freed. */
void leaf_events_end(struct leaf *leaf);

#endif
