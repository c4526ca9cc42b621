/* dispatch: sends history messages, values and notices from a store to the subscriptions that already exist.
 *
 * History messages. An event id says "all of this sequence up to this time", so a reader must not get message 3 while
 * message 2 is missing. Each sequence therefore has a queue, from which the home shard *releases* a message once no
 * hole precedes it. All live readers get the same id with it, so the broker renders it only once. The queue has
 * copies, because a burst beyond `history` can remove an entry before its release.
 *
 * Some messages have no copy, such as those fetched from another node. They cause a *rewind*: live readers go
 * back to reading from the store, where they find the messages or a reason for a gap. While a link is broken, that
 * happens every second, so it must not involve every reader. The home shard therefore first publishes a *probe*, an
 * empty message without an id, to each affected subject. Only the readers that a probe reaches rewind.
 *
 * Values. Subscribers get the stored value if it was fetched, or if they have just received a live message that lost
 * against it. So the last message that they see is the value. Two kinds of rule repeat nothing:
 * - Each message of a history counts, so the value does not follow a loser. A fetched value is published only if the
 *   message has not arrived live, and no longer can.
 * - Under a versioned rule, a loser is not delivered. Neither is an update that a later one has overtaken on its way
 *   between shards.
 *
 * Notices. Here a notice is an empty message whose header says why a value has ended. Values end under the store's
 * lock, where nothing may be published, so notices wait in a list.
 *
 * Bulk notices. Thousands of an end user's values can end at once, by a disconnect, expiry or eviction, and each notice
 * goes to all subscribers. Beyond a small burst, that user's notices therefore wait in a second list. It is published
 * in rounds with a limited number of deliveries, which share their writes.
 *
 * Threads    The first seven functions need the store's lock. The next three take it themselves.
 * Limits     DISPATCH_BYTES_MAX for each account. Beyond half of that, readers rewind. Beyond all of it, notices are
 *            logged and dropped. Bulk notices may use a further quarter, and then count as ordinary ones. */
#ifndef NATTER_NODE_FEATURES_VALUES_DISPATCH_H
#define NATTER_NODE_FEATURES_VALUES_DISPATCH_H

#include "node/features/values/store.h"

#define DISPATCH_BYTES_MAX (UINT64_C(32) << 20)

/* Idle readers take turns to get a newer id, one turn per second. The reader of a connection gets one every 5 turns.
 * A reader of a single subscription gets one every 30, because a connection can have hundreds of these. */
#define DISPATCH_REFRESH_TURNS 30
#define DISPATCH_CONNECTION_TURNS 5 /* must divide DISPATCH_REFRESH_TURNS */

/* The payload of NOTE_REWIND: the version vector of all that was released before. Only the used items are sent. */
struct rewind {
    uint64_t horizon_ns;
    struct vector_item items[SEQUENCES_MAX];
};

/* The detail of NOTE_REWIND. */
enum rewind_scope { REWIND_ALL, REWIND_PROBED };

/* The name of each enum value_end, as notices and HOLD lines have it. */
extern const char *const value_end_names[];

/* Whether removals have to pause, because so many notices are queued that further ones might be dropped. */
static inline bool dispatch_is_congested(const struct store *store)
{
    return store->notices != nullptr && store->queued_bytes > DISPATCH_BYTES_MAX / 2;
}

/* The update <number> has become the value of <s>, and the shard with this index delivers it before anything else. */
void dispatch_note_update(struct store *store, struct subject *s, unsigned index, uint64_t number);

/* Whether the shard with this index may deliver the update <number> of <s>, which may be NULL. False if the rule is
 * versioned, and the shard may have delivered a later update. A read lock is enough. */
bool dispatch_admit_update(struct store *store, const struct subject *s, unsigned index,
                           uint64_t number);

/* Queues the notice that the value of <subject> has ended. <share> is that of its end user, or NULL. */
void dispatch_queue_notice(struct store *store, struct bytes subject, enum value_end why,
                           struct share *share);

/* Queues a copy of a history message, if the store has readers. Call it before sequences_note_messages(). If <message>
 * is NULL, there is nothing to copy, and readers will rewind at this stamp. */
void dispatch_queue_message(struct store *store, const struct event *message,
                            const struct stamp *stamp);

/* Frees the copies of a sequence up to this time. */
void dispatch_drop(struct store *store, struct sequence *sequence, uint64_t time_ns);

/* Counts all settled messages as released, but sends nothing. The store must have no live readers, or these must
 * rewind. */
void dispatch_release_all(struct store *store);

/* Publishes history messages and then notices, until the step is over. The home shard. */
void dispatch_publish(struct store *store, struct shard *home, bool with_notices);

/* Sends a newer id to the idle readers whose turn it is. Otherwise the id of a reader in a quiet room would grow
 * old, and would cause a needless gap once the store forgets the tombstones of busy rooms. The home shard. */
void dispatch_refresh_ids(struct store *store, struct shard *home);

/* Publishes the value of a subject, marked as stored, unless its rule forbids that. With <flags> 0, the home shard has
 * just fetched it, and it goes to the subscribers on all shards. With STORED_ON_THIS_SHARD, it goes only to those on
 * <shard>, which get a notice if the subject has no value. */
void dispatch_publish_value(struct store *store, struct shard *shard, struct bytes subject,
                            unsigned flags);

/* Frees a list of notices. */
void dispatch_free(struct queued_message *first);

#endif
