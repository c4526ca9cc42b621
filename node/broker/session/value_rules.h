/* value_rules: which last values and holds (presence.h) may cross a link, and how far the node believes their versions.
 *
 * Threads   the home shard's. */
#ifndef NATTER_NODE_BROKER_SESSION_VALUE_RULES_H
#define NATTER_NODE_BROKER_SESSION_VALUE_RULES_H

#include "node/broker/account/presence.h"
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

/* Applies "HOLD subject" or "FREE subject reason"; <args> follow the first word. A leaf connection holds only subjects
 * that it may publish to. */
void value_rules_take_hold(struct link *link, struct account *account, struct bytes args,
                           bool is_held);

/* Sends these lines for the changes after <cursor>. False if some may be left for lack of time or room. */
bool value_rules_send_holds(struct link *link, struct account *account, struct hold_cursor *cursor);

#endif
