/* runs: how far a store has the messages of each node.
 *
 * A *run* has the messages of one kind that have entered the cluster at one node, since that node's start. Their times
 * grow, and each stamp names the time before it. So a store notices a *hole*, in whatever order messages arrive:
 *
 *     ============ . . . =======|======= . . . ====== . . .
 *            whole       released   passed     early      known
 *
 * Kinds have separate runs, so a lost price never stops the readers of a chat. A message from a hub or a nats-server
 * enters at each node. It joins a *local* run there, which no other node follows.
 *
 * Threads    All needs the store's lock.
 * Limits     RUNS_MAX runs. Then the one that has been quiet longest is forgotten, and moves the horizon. */
#ifndef NATTER_NODE_FEATURES_VALUES_RUNS_H
#define NATTER_NODE_FEATURES_VALUES_RUNS_H

#include "node/broker/api/store.h"

#define RUNS_MAX 512

struct store;
struct tree_node;

/* The id of a run has a digest of node and account, this flag, and the kind. */
enum run_kind { RUN_VALUES = 1, RUN_KEPT = 2, RUN_RETAINED = 3 };
#define RUN_KIND_MASK UINT32_C(3)
#define RUN_LOCAL UINT32_C(4)
#define RUN_NODE_MASK (~UINT32_C(7))

static inline bool run_is_kept(uint32_t id)
{
    return (id & RUN_KIND_MASK) == RUN_KEPT;
}

/* The messages after one time, up to another. */
struct span {
    uint64_t previous_ns;
    uint64_t last_ns;
};

struct run {
    uint32_t id;
    bool is_folded;      /* event ids do not list it */
    bool is_sought;      /* all nodes were asked for its hole */
    uint64_t first_ns;   /* nothing of it is earlier; UINT64_MAX: nothing has arrived */
    uint64_t whole_ns;   /* nothing is missing up to here */
    uint64_t passed_ns;  /* the same, apart from holes that no node could fill */
    uint64_t skipped_ns; /* the end of these */
    uint64_t known_ns;   /* some node has it up to here */
    /* Since when that is later than <passed_ns>, which has not moved; monotonic. */
    uint64_t stuck_ns;
    uint64_t released_ns;      /* readers may have it up to here */
    uint64_t unlisted_ns;      /* <news> may lack messages up to here */
    uint64_t forgotten_ns;     /* messages of unknown subjects are gone up to here */
    uint64_t forgotten_change; /* when the last of these went */
    uint64_t marked_ns;        /* none of its marks is later */
    uint64_t change;           /* when it last grew */
    struct span *early;        /* behind a hole, in order */
    uint32_t early_count;
    uint32_t early_cap;
    struct tree_node *news; /* see news.h */
};

struct runs {
    struct run *items; /* in the order of their ids */
    uint32_t count;
    uint32_t cap;
    uint32_t own;      /* the node's part of its ids; 0: not chosen yet */
    uint64_t clock_ns; /* hybrid: not before the wall clock, nor before any time that it has seen */
    uint64_t newest_ns;  /* no entry is later */
    uint64_t horizon_ns; /* all runs count as whole up to here */
    uint64_t marked_ns;  /* the latest mark whose run was unknown when it was made */
};

/* A run, as one node describes it to another. */
struct row {
    uint64_t id;
    uint64_t whole_ns;
    uint64_t passed_ns;
    uint64_t forgotten_ns;
};

static inline struct row row_of(const struct run *run)
{
    return (struct row){run->id, run->whole_ns, run->passed_ns, run->forgotten_ns};
}

/* Both return NULL if there is no such run. The second adds it if memory allows, which moves the others. */
struct run *runs_find(const struct runs *runs, uint32_t id);
struct run *runs_get(struct store *store, uint32_t id);

/* Adds the run if it is missing, and this time is later than the horizon. False when out of memory. */
bool runs_reserve(struct store *store, uint32_t id, uint64_t time_ns);

/* Whether the times of this cluster are far ahead of the wall clock, because the clock of a node is or was wrong. */
bool runs_are_ahead(const struct store *store);

/* Sets the clock, which never goes back, and the node's part of ids. <elapsed_ns> have passed since the last call. */
void runs_follow_clock(struct store *store, const char *server_id, uint64_t elapsed_ns);

/* Stamps <count> messages for the node's own run of this kind, which may have RUN_LOCAL. Keeps a given version. */
void runs_stamp(struct store *store, uint32_t kind, uint32_t count, struct stamp *stamp);

/* Notes an entry or a mark with this time. Returns its run, or NULL. */
struct run *runs_note_time(struct store *store, uint32_t id, uint64_t time_ns);

/* Notes that <count> messages with this stamp have arrived. */
void runs_note_messages(struct store *store, const struct stamp *stamp, uint32_t count);

/* Another node has the run up to this time. */
void runs_note_known(struct store *store, struct run *run, uint64_t time_ns);

/* Messages of unknown subjects are gone up to this time, since this <change>. */
void runs_note_forgotten(struct run *run, uint64_t time_ns, uint64_t change);

/* Another node has sent all that it has of the run, and up to its horizon. */
void runs_adopt(struct store *store, struct run *run, const struct row *row);
void runs_adopt_horizon(struct store *store, uint64_t horizon_ns);

/* No node could fill the holes of the run. Readers go on behind them, with a gap. */
void runs_skip_holes(struct store *store, struct run *run);

/* Whether the run has a hole, and has not moved for a while. Shorter waits are usual between shards. */
#define RUN_STUCK_NS (200 * CLOCK_NS_A_MS)
bool run_is_stuck(const struct run *run, uint64_t now_ns);

/* Appends " id:whole:passed:forgotten", and takes such a word. The second is false at the end, and for other text. */
void row_write(struct row row, struct buffer *out);
bool row_take(struct bytes *words, struct row *row);

void runs_free(struct store *store);

/* --- positions -------------------------------------------------------------------------------- */

struct point {
    uint64_t time_ns;
    uint64_t run;
};

/* The messages that a reader or another node has. It owns its points, and begins as zeros. */
struct position {
    uint64_t all_ns;      /* for runs without a point */
    struct point *points; /* in the order of their runs */
    uint32_t count;
};

uint64_t position_time(const struct position *position, uint32_t run);

/* Returns how far a reader wants a run: up to <end>, or all that was released if that is NULL. */
static inline uint64_t run_end_ns(const struct run *run, const struct position *end)
{
    return end == NULL ? run->released_ns : position_time(end, run->id);
}

/* Gives the position one point for each run, at the same index. False when out of memory. */
bool position_align(struct position *position, const struct runs *runs);

/* Returns a time up to which an aligned position lacks nothing of the kept runs, or of all. UINT64_MAX: it lacks
 * nothing at all up to run_end_ns(), or nothing that is known. */
uint64_t position_start(const struct position *position, const struct runs *runs, bool is_reader,
                        const struct position *end);

void position_clear(struct position *position);

#endif
