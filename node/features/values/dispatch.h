/* dispatch: what a store tells the subscribers that exist already.
 *
 * Readers must get kept messages in an order that an id can describe. So the home shard *releases* them, once no hole
 * precedes them in their sequence. All readers get the same id with a message, and so share its text. A copy waits for
 * that, because `keep` may push the entry out first. Messages without a copy, such as fetched ones, cause a *rewind*:
 * each reader goes on from the store, and finds out there whether it has a gap.
 *
 * Threads    The first four functions need the store's lock, and the others take it.
 * Limits     DISPATCH_BYTES_MAX for each account. Beyond that, readers rewind, and notices are logged and dropped. */
#ifndef NATTER_NODE_FEATURES_VALUES_DISPATCH_H
#define NATTER_NODE_FEATURES_VALUES_DISPATCH_H

#include "node/features/values/store.h"

#define DISPATCH_BYTES_MAX (UINT64_C(32) << 20)

/* Each second, one of so many readers gets a newer id, if it has had no message. A connection can have hundreds of
 * readers of single subscriptions, so these wait longer. */
#define DISPATCH_REFRESH_TURNS 30
#define DISPATCH_CONNECTION_TURNS 5 /* a divisor of that */

/* The payload of NOTE_REWIND: the version vector of all that was released before. Only the used items are sent. */
struct rewind {
    uint64_t horizon_ns;
    struct vector_item items[SEQUENCES_MAX];
};

/* The name of each enum value_end, as notices and HOLD lines have it. */
extern const char *const value_end_names[];

void dispatch_queue_notice(struct store *store, struct bytes subject, enum value_end why);

/* Call it for each message of a kept sequence, before sequences_note_messages(). <message> NULL: it is not live. */
void dispatch_queue_message(struct store *store, const struct event *message,
                            const struct stamp *stamp);

/* Frees the copies of a sequence up to this time. */
void dispatch_drop(struct store *store, struct sequence *sequence, uint64_t time_ns);

/* Releases all that may be, without telling anybody. For a store without readers. */
void dispatch_release_all(struct store *store);

/* Publishes kept messages and then notices, until the step is over. The home shard. */
void dispatch_publish(struct store *store, struct shard *home, bool with_notices);

/* Lets the ids of idle readers cover the messages of other subjects, whose removal the store may forget. */
void dispatch_refresh_ids(struct store *store, struct shard *home);

/* Publishes the value of a subject, marked as stored, if it has one. <flags>: 0, or STORED_ON_THIS_SHARD, which
 * publishes a notice if it has none. */
void dispatch_publish_value(struct store *store, struct shard *shard, struct bytes subject,
                            unsigned flags);

void dispatch_free(struct queued_message *first);

#endif
