/* service_checks: what a lookup daemon may do in the accounts of clients, and what it learns about microservices.
 *
 *     RS+ $G _INBOX.<daemon's id>.lookupd.*                                       once for each account
 *     RMSG $G $SRV.STATS.adder.42 _INBOX.<daemon's id>.lookupd.<token> 0          or $SRV.INFO
 *
 * Before it delivers such a request, the node tells the daemon which client runs the instance, and whether permissions
 * keep it from answering. In that case the node drops the request, so the client gets no errors. See
 * docs/internals/cluster-protocol.md.
 *
 * An *instance* is one running copy of a NATS microservice. It is recognized by its subscription to
 * $SRV.PING.<name>.<id>. Daemons poll the instances for service discovery, and may send nothing else in the accounts of
 * clients. route_session.c and leaf_session.c call this file for these requests.
 *
 * When an instance unsubscribes or disconnects, client_session.c lets the node send the daemons a *deregistration*. It
 * names the instance, and the seconds for which the daemons should still wait for it.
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

/* For a message from a hub. If it is such a request, and permissions keep the instance from answering, answers
 * "denied" in its place and returns true. The caller then drops the message. */
bool service_checks_refuse(struct leaf *hub, const struct event *message);

/* These send a deregistration for one instance, or for all of a client. Call them on the client's shard, before the
 * subscriptions end. Without a deregistration, a daemon gives the instance time to connect to another node. So there is
 * none if the node has closed the client to move it, or because its token has expired. A client that was asked to move,
 * and closes by itself, gets one second. Nothing is sent without memory, or to a daemon that lags. */
void service_checks_unsubscribed(struct client *c, const struct subscription *sub);
void service_checks_closed(struct client *c); /* further calls do nothing */

#endif
