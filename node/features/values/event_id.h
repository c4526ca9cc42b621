/* event_id: encodes a reader's version vector (sequences.h) as a short text that every node of the cluster
 * understands.
 *
 * A reader gets an id with each history message, and presents the last one when it reconnects. The id's numbers
 * have fixed widths, in the digits of base64url:
 *
 *     account count [default floor digest] (sequence time)...
 *
 * The pairs list the time up to which the reader has each history sequence. Each restart of a node adds one, so
 * this list would grow for ever. Sequences that have ended are therefore *folded*: the id only says that the reader
 * has all sequences that end by the time *floor*, and has a digest of their ends. If a node knows other such
 * sequences than the id's author did, its digest differs, and the reader gets a gap.
 *
 * The id of a message also says which of its pairs is that message, so that a page of history can end just before it.
 * If the id does not list the message, or too many pairs are later, a second id follows with only that pair.
 *
 * Threads    The store must be locked.
 * Limits     EVENT_ID_SEQUENCES_MAX listed sequences. An id that would need more causes a gap. */
#ifndef NATTER_NODE_FEATURES_VALUES_EVENT_ID_H
#define NATTER_NODE_FEATURES_VALUES_EVENT_ID_H

#include "node/features/values/store.h"

#define EVENT_ID_SEQUENCES_MAX 32

/* With ID_IS_KNOWN, the reader can resume. With ID_IS_EARLY, reader.c waits and reads the id again. It does the same
 * with ID_IS_AHEAD, but reports a gap after a deadline. The other results mean a gap at once. */
enum id_result {
    ID_IS_KNOWN,
    ID_IS_EARLY,   /* it names messages that this node is about to release */
    ID_IS_AHEAD,   /* it names messages that this node lacks */
    ID_IS_FOREIGN, /* it is invalid, or is for another account */
    ID_WAS_TOO_LONG
};

/* Appends an id, or nothing if it does not fit. <position> must be *aligned* by
 * version_vector_align(), so that its item i belongs to the store's sequence i. NULL stands for all that was
 * released. <message_sequence_id> is the sequence of the message that gets this id, or 0. */
void event_id_write(const struct store *store, const struct version_vector *position,
                    uint32_t message_sequence_id, struct buffer *out);

/* Accepts any bytes. Sets the times of an aligned position, also if the result means a gap. The text may have
 * several ids, as after publishes to the histories of imported services. If none is valid and for the store's account,
 * this returns ID_IS_FOREIGN and leaves the position unchanged. With <ends_page>, the position is the end of the
 * page before this id, and lacks the message that has the id. */
enum id_result event_id_read(const struct store *store, struct bytes text, bool ends_page,
                             struct version_vector *position);

/* False if event_id_read() would return ID_IS_FOREIGN. The account needs no store, and this needs no lock. */
bool event_id_is_valid(const struct account *account, struct bytes text);

/* Folds quiet sequences whose node is gone, and the quietest if there are too many. The home
 * shard. */
void event_id_fold_sequences(struct store *store);

#endif
