/* sequences: tracks which messages of each publishing node a store has.
 *
 * The *publishing node* of a message is the node where it enters the cluster. That node appends the message to a
 * *sequence*, and gives it a time that serves as its sequence number. Times grow, but are not consecutive, so each
 * stamp also names the time before it. If a store has a sequence up to 10 and gets "time 30, previous 20", it knows
 * that it has a *hole*.
 *
 * Each sequence has these watermarks, where "=" stands for messages that have arrived:
 *
 *                  skipped hole                    hole   early    hole
 *     ============ . . . . . . ================== . . . . ======= . . . .
 *                |                    |         |                       |
 *            complete             released   settled                  known
 *
 * Without holes, complete, settled and known are equal. exchange.c asks other nodes for a hole, and *skips* it if
 * none has the messages.
 *
 * A node begins new sequences when it restarts. It has one for each kind of message, so a lost price never stops the
 * readers of a chat.
 *
 * Threads    All functions with a store or its sequences need the store's lock.
 * Limits     SEQUENCES_MAX. Then the store forgets the sequence that has been quiet longest. The last time of that
 *            sequence becomes the *horizon*, up to which all sequences count as complete. */
#ifndef NATTER_NODE_FEATURES_VALUES_SEQUENCES_H
#define NATTER_NODE_FEATURES_VALUES_SEQUENCES_H

#include "node/broker/api/store.h"

#define SEQUENCES_MAX 512

struct store;
struct tree_node;

/* The id of a sequence has 30 bits that identify the publishing node, and two bits for the kind. */
enum sequence_kind { SEQUENCE_VALUES = 1, SEQUENCE_HISTORY = 2, SEQUENCE_RETAINED = 3 };
#define SEQUENCE_KIND_MASK UINT32_C(3)
#define SEQUENCE_NODE_MASK (~SEQUENCE_KIND_MASK)

static inline bool sequence_is_history(uint32_t id)
{
    return (id & SEQUENCE_KIND_MASK) == SEQUENCE_HISTORY;
}

/* Whether another node can have made this stamp. */
static inline bool stamp_is_valid(const struct stamp *stamp)
{
    return stamp->sequence_id != 0 && stamp->version_ns != 0 && stamp->version_ns <= stamp->time_ns;
}

/* The messages after one time, up to another. */
struct span {
    uint64_t previous_ns;
    uint64_t last_ns;
};

struct sequence {
    uint32_t id;
    bool is_folded;       /* event ids no longer list it: see event_id.h */
    bool is_requested;    /* all nodes were asked for its hole */
    uint64_t first_ns;    /* its earliest known time; UINT64_MAX: nothing has arrived */
    uint64_t complete_ns; /* nothing is missing up to here */
    uint64_t settled_ns;  /* each message up to here has arrived, or was skipped */
    uint64_t skipped_ns;  /* the end of the last skipped hole */
    uint64_t known_ns;    /* some node has it up to here */
    /* Since when <settled_ns> has stood still before a hole, on the monotonic clock. */
    uint64_t stuck_ns;
    uint64_t released_ns; /* readers may have it up to here */
    uint64_t unqueued_ns; /* <queue> may lack messages up to here */
    /* Messages up to here may be gone without a tombstone, so their subjects are unknown. */
    uint64_t forgotten_ns;
    uint64_t forgotten_change; /* the change number of the last such loss */
    uint64_t tombstone_ns;     /* none of its tombstones is later */
    uint64_t released_change; /* its tombstones up to this change number are of released messages */
    uint64_t repeated_ns; /* the store's clock when a publisher last repeated one of its messages */
    uint64_t change;      /* the change number of its last progress */
    struct span *early;   /* messages that have arrived beyond a hole, sorted */
    uint32_t early_count;
    uint32_t early_cap;
    struct tree_node *queue; /* copies that wait for their release: see dispatch.h */
};

struct sequences {
    struct sequence *items; /* in the order of their ids */
    uint32_t count;
    uint32_t cap;
    uint32_t node_id; /* this node's part of the ids of its sequences; 0: not chosen yet */
    /* A hybrid logical clock: never behind the wall clock, nor behind any time that the store has seen. */
    uint64_t clock_ns;
    uint64_t newest_ns;    /* no entry is later */
    uint64_t horizon_ns;   /* all sequences count as complete up to here */
    uint64_t tombstone_ns; /* the latest tombstone whose sequence was unknown when it was made */
};

/* How far a node has one sequence, as it tells other nodes. The fields are those of struct sequence. */
struct progress {
    uint64_t id;
    uint64_t complete_ns;
    uint64_t settled_ns;
    uint64_t forgotten_ns;
};

static inline struct progress progress_of(const struct sequence *sequence)
{
    return (struct progress){sequence->id, sequence->complete_ns, sequence->settled_ns,
                             sequence->forgotten_ns};
}

/* Returns NULL if there is no such sequence. */
struct sequence *sequences_find(const struct sequences *sequences, uint32_t id);

/* Adds the sequence if it is missing, and this time is later than the horizon. False when out of memory. Adding one
 * invalidates all pointers to sequences, and so may each function below that takes an id, a stamp or a horizon. */
bool sequences_reserve(struct store *store, uint32_t id, uint64_t time_ns);

/* Sets the clock, which never goes back, and the node's part of ids. <elapsed_ns> have passed since the last call. */
void sequences_follow_clock(struct store *store, const char *server_id, uint64_t elapsed_ns);

/* Fills in the stamp of the first of <count> messages that this node publishes.
 * Keeps stamp->version_ns unless it is 0. Call sequences_note_messages() afterwards. */
void sequences_stamp(struct store *store, enum sequence_kind kind, uint32_t count,
                     struct stamp *stamp);

/* Notes that a sequence has a message with this time, and advances the clock to it. Closes no hole. Returns the
 * sequence, or NULL if the time is not after the horizon or memory runs out. */
struct sequence *sequences_note_time(struct store *store, uint32_t id, uint64_t time_ns);

/* Notes that <count> messages with this stamp have arrived. */
void sequences_note_messages(struct store *store, const struct stamp *stamp, uint32_t count);

/* Notes that messages up to this time are gone without a tombstone, so that each reader before it gets a gap, whatever
 * its subjects. <change> is the change number of their removal. Accepts NULL. */
void sequences_note_forgotten(struct sequence *sequence, uint64_t time_ns, uint64_t change);

/* Takes over the progress of another node, after that node has sent all that it has of the sequence. */
void sequences_adopt(struct store *store, struct sequence *sequence,
                     const struct progress *progress);

/* Raises the horizon, and forgets the sequences that have nothing after it. */
void sequences_adopt_horizon(struct store *store, uint64_t horizon_ns);

/* No node could fill the holes of the sequence. Readers go on after them, with a gap. */
void sequences_skip_holes(struct store *store, struct sequence *sequence);

/* Whether the sequence has a hole, and has not moved for a while. Shorter waits are usual between shards. */
#define SEQUENCE_STUCK_NS (200 * CLOCK_NS_PER_MS)
bool sequence_is_stuck(const struct sequence *sequence, uint64_t now_ns);

/* Appends " id:complete:settled:forgotten". */
void progress_write(struct progress progress, struct buffer *out);

/* Takes such a word from the front of *words. False at the end, or if the word has another form. */
bool progress_parse(struct bytes *words, struct progress *progress);

/* Reads the number after <name>, such as " repaired=", if that begins the last word of a line with progress. */
bool progress_parse_suffix(struct bytes line, const char *name, uint64_t max, uint64_t *number);

void sequences_free(struct store *store);

/* --- version vectors -------------------------------------------------------------------------- */

struct vector_item {
    uint64_t time_ns;
    uint64_t sequence_id;
};

/* Says which messages a reader or another node has: for each sequence, all up to a time. The items are times of
 * sequences, and have nothing to do with the version that decides between two values. A vector begins as zeros, and
 * holds a reference to its items until version_vector_clear(). */
struct version_vector {
    uint64_t default_ns;       /* the time of sequences without an item */
    struct vector_item *items; /* in the order of their sequences */
    uint32_t count;
};

/* Allocates <count> items, which the caller fills in. Returns false, without a change, when out of memory. */
bool version_vector_init(struct version_vector *vector, uint64_t default_ns, uint32_t count);

/* Returns a copy-on-write copy of a vector that has items. Neither vector may be modified before
 * version_vector_align() has given it items of its own. Different threads may use the two. */
struct version_vector version_vector_share(const struct version_vector *vector);

/* Returns the memory of the items, divided by the number of vectors that share them. */
size_t version_vector_bytes(const struct version_vector *vector);

uint64_t version_vector_time(const struct version_vector *vector, uint32_t sequence_id);

/* Returns how far a reader wants a sequence: up to <end>, or all that was released if that is NULL. */
static inline uint64_t sequence_end_ns(const struct sequence *sequence,
                                       const struct version_vector *end)
{
    return end == NULL ? sequence->released_ns : version_vector_time(end, sequence->id);
}

/* *Aligns* the vector: afterwards vector->items[i] belongs to sequences->items[i]. That lasts only while the store
 * stays locked and gets no new sequence. False when out of memory. */
bool version_vector_align(struct version_vector *vector, const struct sequences *sequences);

/* Returns the time after which a scan must begin to find all that an aligned vector lacks, or UINT64_MAX if it lacks
 * nothing. A reader wants only history sequences, up to sequence_end_ns(). Another node wants all that is known. */
uint64_t version_vector_start(const struct version_vector *vector,
                              const struct sequences *sequences, bool is_reader,
                              const struct version_vector *end);

void version_vector_clear(struct version_vector *vector);

#endif
