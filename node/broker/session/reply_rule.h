/* reply_rule: which reply subjects a sender may name.
 *
 * A responder, or the node itself, publishes to a reply subject without regard to the requester's permissions. So they
 * are checked when the request enters, for every protocol and for leaf nodes that have logged in here:
 *
 *     A reply subject must be an inbox that the sender may subscribe to, a subject that it may publish to, or one that
 *     it may currently answer. An end user may only name such an inbox.
 *
 * subject_is_inbox() defines inboxes. Leaf nodes may also name JetStream's reply subjects. A sender has no permissions
 * in the accounts that import its message as a stream, so there the message keeps only these two kinds of reply
 * subject: see delivery_has_ordinary_reply().
 *
 * Threads   The sender's shard.
 * Cost      A search of the sender's permissions, and of the account's mappings. Senders without permissions need no
 *           call. */
#ifndef NATTER_NODE_BROKER_SESSION_REPLY_RULE_H
#define NATTER_NODE_BROKER_SESSION_REPLY_RULE_H

#include "lib/base/bytes.h"

struct peer;

/* Returns NULL if <sender>, a client or leaf node with permissions, may name <reply>, which is not empty. Otherwise
 * logs the refusal, and returns the end of the permissions violation, a constant text. */
const char *reply_rule_check(struct peer *sender, struct bytes reply);

/* Whether only servers may name <reply>. This also applies to clients without permissions. */
bool reply_rule_is_reserved(struct bytes reply);

#endif
