/* confirm: lets a publisher wait until the other nodes have its messages, as before HTTP's 204 or the PUBACK for a
 * retained message.
 *
 * One round of these lines is a *check*:
 *
 *     this node                             each other node
 *     CHECK number progress...  ------->    waits until it has this node's sequences that far,
 *                                           and until its shards have delivered the messages
 *                               <-------    GOT number
 *
 * The number is the time of the store's clock when the check begins, so the check confirms all of this node's
 * messages up to that time. A message that enters one of these nodes afterwards gets a later time, and reaches each
 * subscriber later.
 *
 * All clients of an account share one check, and those that begin to wait meanwhile share the next. A node that has
 * not answered within CONFIRM_NS gets no further check until it has. So a hung node delays publishers only once.
 *
 * Threads    The home shard, except for the functions with a client or a note. Call them without the store's lock. */
#ifndef NATTER_NODE_FEATURES_VALUES_CONFIRM_H
#define NATTER_NODE_FEATURES_VALUES_CONFIRM_H

#include "node/features/values/exchange.h"

#define CONFIRM_NS CLOCK_NS_PER_SEC

/* Implements client_await_stored() of api/history.h. */
enum confirmation confirm_await(struct client *client, struct buffer *id);

/* Call it when the client has moved to another shard, which then has to wake it. */
struct store_client;
void confirm_follow_client(struct store_client *sc);

/* Handles CHECK and GOT, and ignores other lines. */
enum status confirm_on_line(struct exchange *x, struct bytes words);

/* Sends the check that the partner has yet to answer, if there is one. Call it again after a greeting, which makes
 * the partner forget the check. */
void confirm_repeat_check(struct exchange *x);

/* Handles NOTE_FLUSH, NOTE_FLUSHED and NOTE_CONFIRMED. */
void confirm_on_note(struct store *store, struct shard *shard, const struct note *note);

/* Ends and begins this node's check, and answers those of the others. */
void confirm_maintain(struct store *store, struct shard *home);

#endif
