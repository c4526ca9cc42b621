/* publish_acks: gives a NATS client with the CONNECT option "publish_acks" the same confirmation as an HTTP POST.
 *
 *     PUB, PUB, PUB  --->
 *                    <---  -NAK 2 429 a rate limit has dropped a message
 *                    <---  +ACK 3       after replication; it covers all messages up to the third that got no -NAK
 *
 * A message's number is the count of the connection's messages, so the node keeps no state per message.
 *
 * A client that has lost its connection can send its unconfirmed messages again, with RETRY_PREFIX before the subject.
 * Such a message is published at most once: if no store can recognize it by its id, it gets -NAK 412.
 *
 * Threads    The client's shard.
 * Limits     The client is not read while it waits. So it has at most one unconfirmed job, and takes part in one
 *            replication check at a time, which it shares with its whole account. */
#ifndef NATTER_NODE_BROKER_SESSION_PUBLISH_ACKS_H
#define NATTER_NODE_BROKER_SESSION_PUBLISH_ACKS_H

#include "node/broker/api/history.h"
#include "node/broker/client/client.h"

/* Whether the client gets +ACK or -NAK for this message. */
static inline bool publish_acks_confirm(const struct client *c, const struct event *e)
{
    return c->connect.publish_acks && e->reply.len == 0 &&
           !bytes_start_with(e->subject, bytes_of_str(HOLD_PREFIX));
}

/* Reports the error, if any, of the client's latest message. */
void publish_acks_send_nak(struct client *c, struct publish_error error);

/* Calls client_session_publish(), and reports a failure if the client has the option. After a job, the client waits.
 * Returns false if a rate limit delays the message, which must then be passed again. */
bool publish_acks_publish(struct client *c, struct event *e, struct block *input_block);

/* Call it after the input of a client that <awaits_ack>. Sends +ACK, or lets the client wait for the other nodes. */
void publish_acks_send(struct client *c);

/* peer_kind.resumed() of a NATS client. */
void publish_acks_resumed(struct peer *p);

#endif
