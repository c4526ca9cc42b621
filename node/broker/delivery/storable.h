/* storable: which messages become last values, and with which headers.
 *
 * Only somebody who may publish to a subject changes its value. So these messages are delivered, but never stored:
 *
 *   - requests, which are all messages with a reply subject,
 *   - messages to inboxes: subjects that begin with "_INBOX." or SERVICE_REPLY_PREFIX,
 *   - answers. An answer is a message that a node publishes to a subject that a client has chosen, without checking
 *     the client's permission: a response of the node or of an imported service, a trace event, an unrouted copy.
 *
 * An answer begins its left accounts (service_import.h) with ANSWER_MARK, which names no account. So the mark travels
 * to other shards and nodes, and nats-servers ignore it. On leaf connections only natter gets it:
 *
 *     RMSG SHOP prices.tea | _sys_. 2             LMSG prices.tea | _sys_. 2
 *
 * The response of a client is a plain publish. So the requester needs the permission: see storable_allows_reply().
 *
 * A message with the retain flag of MQTT has RETAIN_MARK in the same place, and nothing else. It has a plan of its own,
 * which also lists the servers with interest in INTEREST_RETAINED. So it travels once, under its own subject and with
 * the permissions for that. It loses the mark when it goes to a service of another account.
 *
 * Threads   the shard's.
 * Costs     only messages to subjects with last values pay for the search in their headers. */
#ifndef NATTER_NODE_BROKER_DELIVERY_STORABLE_H
#define NATTER_NODE_BROKER_DELIVERY_STORABLE_H

#include "lib/base/bytes.h"
#include "node/broker/delivery/service_import.h"

#include <stdbool.h>

#define ANSWER_MARK LEFT_ACCOUNT_PREFIX
#define RETAIN_MARK LEFT_ACCOUNT_PREFIX "*"

struct last_value;
struct permissions;
struct source;

/* False if a response to <reply> could change a value, and the requester with <permissions> may not. A subject that the
 * account maps could lead to any value. Call it only if the account keeps values, or for a person with a
 * token. A person cannot make a service publish anywhere else than to its inbox, or to where it may publish itself. */
bool storable_allows_reply(struct shard *shard, const struct account *account,
                           const struct permissions *permissions, struct bytes reply);

/* Returns the left accounts for an answer to <subject>: ANSWER_MARK, or nothing if the subject is an inbox. */
struct bytes storable_mark_for(struct bytes subject);

/* Whether a message with these left accounts is an answer. */
bool storable_is_answer(struct bytes left_accounts);

/* Whether it has the retain flag. */
static inline bool storable_is_retained(struct bytes left_accounts)
{
    return bytes_equal(left_accounts, bytes_of(RETAIN_MARK, sizeof RETAIN_MARK - 1));
}

/* Removes either mark from the front of the names in a message from a leaf node or hub, and returns it, or nothing. */
struct bytes storable_take_mark(struct bytes *queues);

/* Removes LAST_VALUE_AGE_HEADER and LAST_VALUE_DELETED_HEADER from the messages of the shard's batch, so that no live
 * message looks like a stored one or a notice. Then marks the deletions; no other message gets longer. Without memory
 * for that, the messages stay as they are. */
void storable_clean_batch(struct shard *shard);

/* Makes the headers of *value well-formed, and removes those that replay.h adds: see headers_clean(). The payload is
 * valid until the shard's writer is used again. Without memory for that, the value has no headers. False if its subject
 * is an inbox. */
bool storable_clean_value(struct shard *shard, struct last_value *value);

/* Whether a value has overtaken the first message of the batch that a link has just begun. That message must then stay
 * alone, because storable_store_batch() judges a batch by its last message. */
bool storable_batch_is_late(struct shard *shard);

/* Stores the last message of the shard's batch that may be stored. The batch must have just entered this node. Sets its
 * number and version. Returns false if subscriptions must not get it: an exchange has brought it, or a later message
 * of its author, already. Only some subscriptions get a retained value. So for such a message it returns true, and sets
 * STORABLE_OVERTAKEN in the number, which travels to the other shards. */
bool storable_store_batch(struct shard *shard);

#define STORABLE_OVERTAKEN (UINT64_C(1) << 62)

/* A notice (presence.h) has this author in a version without a time. */
#define STORABLE_NOTICE UINT64_MAX
#define STORABLE_VALUE (UINT64_MAX - 1) /* the same for a value from an exchange */

/* Whether the message is such a value, and not live. */
bool storable_is_value(const struct source *from);

/* Whether the message is a notice or a value from an exchange, and its subject has a later value. <number> is that of
 * its change. Each shard asks just before it delivers one, so it never follows the message of a later value. */
bool storable_is_outdated(struct shard *shard, const struct source *from, struct bytes subject,
                          uint64_t number);

#endif
