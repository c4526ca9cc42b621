/* sequences: how far a store has the messages of each node.
 *
 * A *sequence* has the messages of one kind that have entered the cluster at one node, since that node's start. Their
 * times grow, and each stamp names the time before it. So a store notices a *hole*, in whatever order messages arrive:
 *
 *     ============ . . . =======|======= . . . ====== . . .
 *            whole       released   passed     early      known
 *
 * Kinds have separate sequences, so a lost price never stops the readers of a chat. A message from a hub or a
 * nats-server enters at each node. It joins a *local* sequence there, which no other node follows.
 *
 * Threads    All needs the store's lock.
 * Limits     SEQUENCES_MAX sequences. Then the one that has been quiet longest is forgotten, and moves the horizon. */
#ifndef NATTER_NODE_FEATURES_VALUES_SEQUENCES_H
#define NATTER_NODE_FEATURES_VALUES_SEQUENCES_H

#include "node/broker/api/store.h"

#define SEQUENCES_MAX 512

struct store;
struct tree_node;

/* The id of a sequence has a digest of node and account, this flag, and the kind. */
enum sequence_kind { SEQUENCE_VALUES = 1, SEQUENCE_KEPT = 2, SEQUENCE_RETAINED = 3 };
#define SEQUENCE_KIND_MASK UINT32_C(3)
#define SEQUENCE_LOCAL UINT32_C(4)
#define SEQUENCE_NODE_MASK (~UINT32_C(7))

static inline bool sequence_is_kept(uint32_t id)
{
    return (id & SEQUENCE_KIND_MASK) == SEQUENCE_KEPT;
}

/* The messages after one time, up to another. */
struct span {
    uint64_t previous_ns;
    uint64_t last_ns;
};

struct sequence {
    uint32_t id;
    bool is_folded;       /* event ids do not list it */
    bool is_requested;    /* all nodes were asked for its hole */
    uint64_t first_ns;    /* nothing of it is earlier; UINT64_MAX: nothing has arrived */
    uint64_t complete_ns; /* nothing is missing up to here */
    uint64_t settled_ns;  /* the same, apart from holes that no node could fill */
    uint64_t skipped_ns;  /* the end of these */
    uint64_t known_ns;    /* some node has it up to here */
    /* Since when that is later than <settled_ns>, which has not moved; monotonic. */
    uint64_t stuck_ns;
    uint64_t released_ns;      /* readers may have it up to here */
    uint64_t unqueued_ns;      /* <queue> may lack messages up to here */
    uint64_t forgotten_ns;     /* messages of unknown subjects are gone up to here */
    uint64_t forgotten_change; /* when the last of these went */
    uint64_t tombstone_ns;     /* none of its tombstones is later */
    uint64_t change;           /* when it last grew */
    struct span *early;        /* behind a hole, in order */
    uint32_t early_count;
    uint32_t early_cap;
    struct tree_node *queue; /* see dispatch.h */
};

struct sequences {
    struct sequence *items; /* in the order of their ids */
    uint32_t count;
    uint32_t cap;
    uint32_t node_id;  /* the node's part of its ids; 0: not chosen yet */
    uint64_t clock_ns; /* hybrid: not before the wall clock, nor before any time that it has seen */
    uint64_t newest_ns;    /* no entry is later */
    uint64_t horizon_ns;   /* all sequences count as whole up to here */
    uint64_t tombstone_ns; /* the latest tombstone whose sequence was unknown when it was made */
};

/* A sequence, as one node describes it to another. */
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

/* Both return NULL if there is no such sequence. The second adds it if memory allows, which moves the others. */
struct sequence *sequences_find(const struct sequences *sequences, uint32_t id);
struct sequence *sequences_get(struct store *store, uint32_t id);

/* Adds the sequence if it is missing, and this time is later than the horizon. False when out of memory. */
bool sequences_reserve(struct store *store, uint32_t id, uint64_t time_ns);

/* Whether the times of this cluster are far ahead of the wall clock, because the clock of a node is or was wrong. */
bool sequences_are_ahead(const struct store *store);

/* Sets the clock, which never goes back, and the node's part of ids. <elapsed_ns> have passed since the last call. */
void sequences_follow_clock(struct store *store, const char *server_id, uint64_t elapsed_ns);

/* Stamps <count> messages for the node's own sequence of this kind, which may have SEQUENCE_LOCAL. Keeps a given
 * version. */
void sequences_stamp(struct store *store, uint32_t kind, uint32_t count, struct stamp *stamp);

/* Notes an entry or a tombstone with this time. Returns its sequence, or NULL. */
struct sequence *sequences_note_time(struct store *store, uint32_t id, uint64_t time_ns);

/* Notes that <count> messages with this stamp have arrived. */
void sequences_note_messages(struct store *store, const struct stamp *stamp, uint32_t count);

/* Another node has the sequence up to this time. */
void sequences_note_known(struct store *store, struct sequence *sequence, uint64_t time_ns);

/* Messages of unknown subjects are gone up to this time, since this <change>. */
void sequences_note_forgotten(struct sequence *sequence, uint64_t time_ns, uint64_t change);

/* Another node has sent all that it has of the sequence, and up to its horizon. */
void sequences_adopt(struct store *store, struct sequence *sequence,
                     const struct progress *progress);
void sequences_adopt_horizon(struct store *store, uint64_t horizon_ns);

/* No node could fill the holes of the sequence. Readers go on behind them, with a gap. */
void sequences_skip_holes(struct store *store, struct sequence *sequence);

/* Whether the sequence has a hole, and has not moved for a while. Shorter waits are usual between shards. */
#define SEQUENCE_STUCK_NS (200 * CLOCK_NS_A_MS)
bool sequence_is_stuck(const struct sequence *sequence, uint64_t now_ns);

/* Appends " id:whole:passed:forgotten", and takes such a word. The second is false at the end, and for other text. */
void progress_write(struct progress progress, struct buffer *out);
bool progress_parse(struct bytes *words, struct progress *progress);

void sequences_free(struct store *store);

/* --- positions -------------------------------------------------------------------------------- */

struct vector_item {
    uint64_t time_ns;
    uint64_t sequence_id;
};

/* The messages that a reader or another node has. It owns its points, and begins as zeros. */
struct version_vector {
    uint64_t default_ns;       /* for sequences without a point */
    struct vector_item *items; /* in the order of their sequences */
    uint32_t count;
};

uint64_t version_vector_time(const struct version_vector *vector, uint32_t sequence_id);

/* Returns how far a reader wants a sequence: up to <end>, or all that was released if that is NULL. */
static inline uint64_t sequence_end_ns(const struct sequence *sequence,
                                       const struct version_vector *end)
{
    return end == NULL ? sequence->released_ns : version_vector_time(end, sequence->id);
}

/* Gives the vector one point for each sequence, at the same index. False when out of memory. */
bool version_vector_align(struct version_vector *vector, const struct sequences *sequences);

/* Returns a time up to which an aligned vector lacks nothing of the kept sequences, or of all. UINT64_MAX: it lacks
 * nothing at all up to sequence_end_ns(), or nothing that is known. */
uint64_t version_vector_start(const struct version_vector *vector,
                              const struct sequences *sequences, bool is_reader,
                              const struct version_vector *end);

void version_vector_clear(struct version_vector *vector);

#endif
