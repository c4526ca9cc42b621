/* client_events: tells the system account about clients, leaf nodes and hubs that come and go.
 *
 *     $SYS.ACCOUNT.<account>.CONNECT       a client has logged in
 *     $SYS.ACCOUNT.<account>.DISCONNECT    it has disconnected, with its traffic and the reason
 *     $SYS.SERVER.<id>.CLIENT.AUTH.ERR     it was refused; for a client, a DISCONNECT in "$G" follows
 *
 * Leaf nodes and hubs have the kind "Leafnode", and further events, which nats-server 2.15 lacks:
 *
 *     $SYS.ACCOUNT.<account>.LEAFNODE.CONNECT    for subscribers that do not want the events of clients
 *     $SYS.SERVER.<id>.LEAFNODE.JOINED, .LOST    for lookup daemons: see leaf_handover_is_lost()
 *
 * Connections that send no CONNECT, such as health checks, cause no events.
 *
 * Threads   the client's shard.
 * Costs     one look at a plan for each event without subscribers; otherwise some microseconds. */
#ifndef NATTER_NODE_MONITOR_SYSTEM_ACCOUNT_CLIENT_EVENTS_H
#define NATTER_NODE_MONITOR_SYSTEM_ACCOUNT_CLIENT_EVENTS_H

#include "node/broker/api/module.h"

/* These are peer_joined() and peer_left() of struct event_callbacks. */
void client_events_begin(struct peer *p);
void client_events_end(struct peer *p);

#endif
