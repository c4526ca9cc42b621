/* jetstream: the subjects by which clients use the streams of nats-servers in the same cluster.
 *
 *     $JS.API.>                        requests; nats-servers with JetStream answer them in the system account
 *     $JS.API.CONSUMER.MSG.NEXT.>      fetch messages: answered in the client's account
 *     $JS.API.DIRECT.GET.>
 *     $JS.ACK.<eight tokens>           the reply subject of a stored message, which clients acknowledge there
 *
 * Threads    Any. Allocates nothing. */
#ifndef NATTER_LIB_NATS_JETSTREAM_H
#define NATTER_LIB_NATS_JETSTREAM_H

#include "lib/base/bytes.h"

#include <stdbool.h>

#define JETSTREAM_API_PREFIX "$JS.API."
#define JETSTREAM_API JETSTREAM_API_PREFIX ">"
/* The servers elect leaders and copy streams with these subjects. */
#define JETSTREAM_RAFT_PREFIX "$NRG."
#define JETSTREAM_DOMAIN_MAX 64 /* bytes */

/* Whether nats-servers answer requests to <subject> in the client's own account, not in the system account. */
bool jetstream_answers_in_account(struct bytes subject);

/* Whether the request concerns all accounts: it removes servers, or the streams of any account. Only clients of the
 * system account may send it. nats-server 2.9 does not check this. */
bool jetstream_is_for_operators(struct bytes subject);

/* Whether the subject or pattern belongs to the streams of one domain, and so must not cross a leaf connection:
 * $JS.API.>, $KV.> and $OBJ.>. In the system account also $JSC.> and $NRG.>, which the servers use among themselves. */
bool jetstream_stays_in_domain(struct bytes subject, bool is_system_account);

/* Returns "hub" for "$JS.hub.API.INFO". Empty if the subject names no domain. */
struct bytes jetstream_find_domain(struct bytes subject);

/* Whether this is the reply subject of a stored message. */
bool jetstream_is_ack(struct bytes reply);

/* Whether JetStream names such reply subjects: for acknowledgements, flow control, snapshots, mirrors and sources. */
bool jetstream_is_reply(struct bytes reply);

/* A consumer that pushes messages publishes them to the subject where the client has subscribed. Between servers, the
 * end of the reply names the subject that the message was stored under:
 *
 *     RMSG APP _INBOX.x.1 $JS.ACK.ORDERS.C.1.57.1.1798085167222262077.0@orders.eu.paid 5
 *
 * Clients receive it as "MSG orders.eu.paid <sid> $JS.ACK.ORDERS.C.1.57.1.1798085167222262077.0 5".
 *
 * Returns the stored subject, "orders.eu.paid", which is a part of <reply>; or {NULL, 0}. Streams and consumers may
 * have "@" in their names, so only one that follows eight dots counts. */
struct bytes jetstream_find_stored_subject(struct bytes reply);
static inline struct bytes jetstream_stored_subject(struct bytes reply)
{
    return reply.len > 0 && reply.data[0] == '$' ? jetstream_find_stored_subject(reply)
                                                 : (struct bytes){0};
}

#endif
