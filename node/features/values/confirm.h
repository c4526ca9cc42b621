/* confirm: lets a publisher wait until the other nodes have its messages.
 *
 *     this node                      each other node
 *     CHECK number rows  ------->    waits until it has these sequences, and until its shards have delivered them
 *                        <-------    GOT number
 *
 * A message that enters any of them afterwards gets a later time, and follows at each subscriber. All clients of an
 * account share one check, and those that begin to wait meanwhile share the next. A node that has not answered within
 * CONFIRM_NS is skipped until it has.
 *
 * Threads    The home shard, except for the functions with a client or a note. All take the store's lock. */
#ifndef NATTER_NODE_FEATURES_VALUES_CONFIRM_H
#define NATTER_NODE_FEATURES_VALUES_CONFIRM_H

#include "node/features/values/exchange.h"

#define CONFIRM_NS CLOCK_NS_A_SECOND

/* For struct store_callbacks. */
enum confirmation confirm_await(struct client *client, struct buffer *id);
const char *confirm_take_refusal(struct client *client);

/* Handles CHECK and GOT, and ignores other lines. */
enum status confirm_on_line(struct exchange *x, struct bytes words);

/* Call it after a greeting: the other node may just have loaded the account. */
void confirm_repeat_check(struct exchange *x);

/* Handles NOTE_FLUSH, NOTE_FLUSHED and NOTE_CONFIRMED. */
void confirm_on_note(struct store *store, struct shard *shard, const struct note *note);

/* Ends and begins this node's check, and answers those of the others. */
void confirm_maintain(struct store *store, struct shard *home);

#endif
