/* value_rules: which last values may cross a link, and how far the node believes their versions.
 *
 * Threads   the home shard's. */
#ifndef NATTER_NODE_BROKER_SESSION_VALUE_RULES_H
#define NATTER_NODE_BROKER_SESSION_VALUE_RULES_H

#include "node/broker/account/last_values.h"
#include "node/broker/link/link.h"

/* Whether the other side has permissions, and so must not learn when other subjects change. */
bool value_rules_hide_digests(struct link *link);

bool value_rules_may_send(struct link *link, struct account *account, struct bytes subject);

/* Reads "time author number". A version that is too far ahead gets the time 0. False if the text is invalid. */
bool value_rules_read_version(struct link *link, struct bytes args, struct value_version *version,
                              uint64_t *number);

/* Merges *value and delivers it, if the other side could publish it. Sets *was_limited if a rate limit drops it. */
enum last_value_merge value_rules_take(struct link *link, struct account *account,
                                       struct last_value *value, bool *was_limited);

#endif
