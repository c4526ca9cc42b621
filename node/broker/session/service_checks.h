/* service_checks: what a lookup daemon may do in the accounts of clients, and what it learns about micro-services.
 *
 *     RS+ $G _INBOX.<daemon's id>.lookupd.*                                       once for each account
 *     RMSG $G $SRV.STATS.adder.42 _INBOX.<daemon's id>.lookupd.<token> 0          or $SRV.INFO
 *
 * Before it delivers such a request, the node tells the daemon which client runs the instance, and whether permissions
 * keep it from answering. In that case the node drops the request, so the client gets no errors. See
 * docs/internals/lookupd-protocol.md.
 *
 * Threads    The link's shard. It locks the account to read a client of another shard.
 * Cost       One table lookup for each request, and one comparison for each entry in a subscriber's permissions. */
#ifndef NATTER_NODE_BROKER_SESSION_SERVICE_CHECKS_H
#define NATTER_NODE_BROKER_SESSION_SERVICE_CHECKS_H

#include <stdbool.h>

struct account;
struct client;
struct event;
struct leaf;
struct route;
struct route_event;
struct subscription;

/* Whether a line of the daemon at <route> is one of those above, or withdraws such interest. */
bool service_checks_allow(const struct route *route, const struct route_event *e);

/* Tells the daemon about the instance that an allowed <request> is for. False if the request must be dropped. */
bool service_checks_introduce(struct route *route, struct account *account,
                              const struct event *request);

/* If the inbox of <request> has this node's id, the daemon cannot reach the node of the instance. This node then
 * publishes the request as its own, passes the answers on to its daemons, and returns true. It stays subscribed to
 * that inbox until service_checks_end_relays(), when the route is freed. */
bool service_checks_relay(struct route *route, struct account *account,
                          const struct event *request);
void service_checks_end_relays(struct route *route);

/* For a message from a hub. If it is such a request, and permissions keep the instance from answering, answers
 * "denied" in its place and returns true. The caller then drops the message. */
bool service_checks_refuse(struct leaf *hub, const struct event *message);

/* A daemon gives an instance time to connect elsewhere, unless it gets a goodbye. These send one, on the shard of the
 * client, before the subscriptions end. A client that the node has closed to move it, or for its expired token, sends
 * none. One that closes after it was asked to move gets a second. Without memory, or to a daemon that lags, nothing is
 * sent. */
void service_checks_unsubscribed(struct client *c, const struct subscription *sub);
void service_checks_closed(struct client *c); /* further calls do nothing */

#endif
