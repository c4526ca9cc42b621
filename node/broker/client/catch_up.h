/* catch_up: sends a client the kept messages (history.h) that it has missed, and gives each message an id.
 *
 *     SUB $SYS.CATCH_UP.<id> 0     the client is a *reader* from now on
 *     SUB chat.> 1
 *     PING                         MSG $SYS.CATCH_UP 0 $SYS.CATCH_UP.<id> 3 "gap"    if messages may be missing
 *                                  HMSG chat.a 1 $SYS.CATCH_UP.<id> ...              from the history
 *                                  MSG $SYS.CATCH_UP 0 $SYS.CATCH_UP.<id> 4 "live"
 *                                  MSG chat.a 1 $SYS.CATCH_UP.<id> ...               as they arrive
 *
 * One id covers all plain subscriptions of the client. Until a reader is live, it ignores live messages to kept
 * subjects, since it will find them in the history. So they never wait (waiting.h). docs/reference/protocol.md has the
 * rules.
 *
 * Ownership  The client's struct waiting owns the reader. It is freed at "live" if no subject can have a history.
 * Threads    The client's shard.
 * Limits     CATCH_UP_ACCOUNTS_MAX accounts with kept messages, and CATCH_UP_SUBSCRIPTIONS_MAX subscriptions, imported
 *            ones included. With more, each start is a gap. The client's account pays for looking at messages. */
#ifndef NATTER_NODE_BROKER_CLIENT_CATCH_UP_H
#define NATTER_NODE_BROKER_CLIENT_CATCH_UP_H

#include "node/broker/account/history.h"
#include "node/broker/client/client.h"
#include "node/broker/client/waiting.h"

#define CATCH_UP_ACCOUNTS_MAX 8
#define CATCH_UP_SUBSCRIPTIONS_MAX 1000
#define CATCH_UP_REPLY_MAX (sizeof CATCH_UP_PREFIX + EVENT_ID_TEXT_MAX)

/* Handles a SUB to such a subject. It replaces the client's former one. The id may be any bytes. False when out of
 * memory. */
bool catch_up_begin(struct client *c, struct bytes subject, struct bytes sid);

/* Whether the client gets the kept messages of <account> as a reader. */
bool catch_up_reads(const struct client *c, const struct account *account);

/* Call it before such a client gets a live message. Returns false if it must not get it now. Otherwise sets the
 * message's *id. With <has_rule> (slow_rules.h), a slow reader goes back to the history. May send "gap". */
bool catch_up_advance(struct client *c, struct position position,
                      const struct history_progress *progress, bool has_rule, struct event_id *id);

/* Writes the reply subject for an id, and returns its length. */
size_t catch_up_write_reply(const struct event_id *id, char out[CATCH_UP_REPLY_MAX]);

/* The functions below need c->waiting, and do nothing for a client that is no reader. */

/* The first PING completes a reader's subscriptions. Call catch_up_start() before its PONG. */
bool catch_up_is_subscribing(const struct client *c);
void catch_up_start(struct client *c);

/* Sends the next messages, as replay_refill() does. */
void catch_up_refill(struct client *c);

/* Only for callbacks of last_values_read(): whether the history stands in for this last value. */
bool catch_up_replaces_value(const struct client *c, const struct account *account,
                             struct bytes subject);

/* Frees the reader if it has this <sid>; NULL: in any case. */
void catch_up_end(struct client *c, const struct bytes *sid);

/* Call this when the client may have moved to another shard. */
void catch_up_follow_client(struct client *c);

size_t catch_up_bytes(const struct client *c);

#endif
