/* storable: which messages become last values, and with which headers.
 *
 * This file stands between delivery and the store (api/store.h), in both directions. receivers.c passes incoming
 * batches to storable_store_batch(). The store sends its own messages through delivery_publish_stored(). A message
 * with an empty body is a *deletion*: it removes the value of its subject.
 *
 * Only somebody who may publish to a subject changes its value. So these messages are delivered, but never stored:
 *
 *   - requests, which are all messages with a reply subject,
 *   - messages to inboxes: see subject_is_inbox(),
 *   - answers. An answer is a message that a node publishes to a subject that a client has chosen, without checking
 *     the client's permission: a response of the node or of an imported service, a trace event, an unrouted copy.
 *
 * An answer has the flag MESSAGE_ANSWER. On a link it becomes a mark before the queue groups, which nats-servers take
 * for a group without members. On leaf connections only natter gets it. MESSAGE_RETAINED has a mark, too:
 *
 *     RMSG SHOP prices.tea | _sys_. 2             LMSG prices.tea | _sys_.* 2
 *
 * The response of a client is a plain publish, and is stored. Its requester needs the permission to publish there too:
 * see session/reply_rule.h.
 *
 * A retained message has a plan of its own, which also lists the servers with interest in INTEREST_RETAINED. So it
 * travels once, under its own subject and with the permissions for that. It loses the flag when it goes to a service of
 * another account.
 *
 * Threads   the shard's.
 * Costs     only messages to subjects with last values pay for the search in their headers. */
#ifndef NATTER_NODE_BROKER_DELIVERY_STORABLE_H
#define NATTER_NODE_BROKER_DELIVERY_STORABLE_H

#include "lib/base/bytes.h"
#include "node/broker/delivery/service_import.h"

#include <stdbool.h>

struct client;

#define STORABLE_MARK_ROOM 8 /* bytes, with a blank */

/* Returns the flags of an answer to <subject>: MESSAGE_ANSWER, or none if the subject is an inbox. */
uint8_t storable_answer_flags(struct bytes subject);

/* Whether <account> stores the messages to <subject> that have no reply subject. Takes the lock of the store. */
bool storable_has_rule(const struct account *account, struct bytes subject);

/* False if the client is an end user, and <account> stores <subject>. Other end users do not see reply subjects, so
 * they would take a request for a message that the store then lacks. Takes the lock of the store. */
bool storable_may_request(const struct client *c, const struct account *account,
                          struct bytes subject);

/* Returns the mark that stands for <flags> on a link. It is empty if they need none. */
struct bytes storable_mark_of(unsigned flags);

/* Removes a mark from the front of the names in a message from a link. Returns its flag, or 0. */
uint8_t storable_take_mark(struct bytes *queues);

/* Gives the store (api/store.h) the shard's batch, which has just entered this node, and has either only requests or
 * none. Sets its number, stamp and flags. Reports the messages that the store does not accept, and removes them,
 * which can leave the batch empty.
 *
 * First removes LAST_VALUE_AGE_HEADER and LAST_VALUE_DELETED_HEADER, so that no live message looks like a stored one or
 * a notice, and marks the deletions. Without memory for that, the messages stay as they are. */
void storable_store_batch(struct shard *shard);

#endif
