/* markers: give readers a gap for messages that never became part of a history.
 *
 * Such a message has no stamp, so neither a hole nor a tombstone can reveal it. The node that notices it therefore
 * stamps a time of its own history sequence without a message. This is a *marker*. A reader gets a gap if the marker
 * is later than its event id, and one of its subscriptions overlaps the marker's *scope*.
 *
 * A scope is a list of patterns, less the ones with a minus sign:
 *
 *     +chat.a                           a message that was delivered, but not stored
 *     +chat.* +news.eu.> -chat.local    all that a broken leaf connection may have lost
 *
 * A marker for one subject is kept as a tombstone, and any other as a struct marker. The other nodes get a new marker
 * at once, because its time would otherwise be a hole that delays the node's next messages. Transfers have them too:
 *
 *     LVSYNC account GAP sequence previous time scope
 *
 * Ownership  The store owns its markers.
 * Threads    Any shard, with the store's lock, unless a function says otherwise.
 * Limits     A store keeps MARKERS_MAX markers, each for a day. It then forgets the scope, as with a tombstone. */
#ifndef NATTER_NODE_FEATURES_VALUES_MARKERS_H
#define NATTER_NODE_FEATURES_VALUES_MARKERS_H

#include "node/features/values/exchange.h"

#define MARKERS_MAX 256

/* A later marker with the same sequence and scope replaces it. */
struct marker {
    struct marker *next; /* one with a lower change number */
    uint64_t change;
    uint64_t time_ns;
    uint32_t sequence_id;
    uint32_t scope_len;
    char scope[];
};

/* Adds a marker for one subject. The pinned subject must be that one, or NULL if the store cannot have it. A node that
 * is stopping adds none: other nodes might learn of the new time too late to fetch it, and would have a hole. */
void markers_add(struct store *store, struct bytes subject);

/* This is missed() of struct store_callbacks. Takes the lock itself. */
bool markers_note_missed(struct shard *shard, struct account *account, struct bytes pattern,
                         const struct permissions *publisher);

/* Whether the scope of the marker overlaps <pattern>. */
bool marker_concerns(const struct marker *marker, struct bytes pattern);

/* Whether the next rewind releases a struct marker, which no probe can represent: see dispatch.h. */
bool markers_await_release(const struct store *store);

/* Gives each exchange the GAP lines of this node's new markers, and forgets old markers. The home shard. */
void markers_maintain(struct store *store);

/* Appends the GAP line of a marker for a transfer. */
void marker_write(const struct store *store, const struct marker *marker, struct buffer *out);

/* Handles the words of GAP. Takes the lock itself. The home shard. */
enum status markers_on_line(struct exchange *x, struct bytes words);

void markers_free(struct store *store);

#endif
