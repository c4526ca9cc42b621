/* unrouted: publishes a message without subscribers again, to the subject that the option "unrouted" of its account
 * names.
 *
 *     PUB orders.paid inbox --> HMSG dead.orders     Nats-Unrouted-Subject: orders.paid
 *                                                    Nats-Unrouted-Reason: no_subscriber
 *
 * Only what a client of this node has published comes here: never the copy, nor a message from another server. So each
 * message has at most one copy, whatever the configurations of the servers are. The copy is not mapped, and needs no
 * permission of the sender.
 *
 * unrouted.c also publishes the *dead letters* of work queues, with the same headers: copies of jobs that a queue
 * has given up. A message that already has these headers gets no dead letter, so that copies cannot circle.
 *
 * Threads   the shard's.
 * Costs     messages without subscribers: one branch. With the option, a search as in mappings.h and two copies of the
 *           payload.
 * Limits    A copy has at most max_payload bytes, since a leaf node or hub would close its connection. If the headers
 *           do not fit, it has Nats-Unrouted-Size instead of the payload and the sender's headers. If that is too much,
 *           too, there is no copy. */
#ifndef NATTER_NODE_BROKER_DELIVERY_UNROUTED_H
#define NATTER_NODE_BROKER_DELIVERY_UNROUTED_H

#include "node/broker/account/account.h"
#include "node/broker/client/client.h"

#define UNROUTED_HEADER_PREFIX "Nats-Unrouted-"

static inline bool unrouted_is_configured(const struct client *c)
{
    return atomic_load(&c->account->unrouted) != NULL;
}

/* Publishes the copy of a message that nobody has received, if the account wants one and it is not only a trace. That
 * delivers the current batch. False if the step is over. */
bool unrouted_publish(struct client *c, const struct event *e);

#endif
