/* placement: decides which shard a connection belongs to.
 *
 * Waking a sleeping thread on another CPU costs far more than delivering a message. So a node with little load
 * uses only shard 0. The next shard is used when all active ones are busy and the machine has an idle CPU. At
 * full load every shard works. When the load drops, connections move back to fewer shards.
 *
 *     placement_for_new()   for each new connection: which shard gets it?
 *     placement_update()    for each sample: must a shard give work away, and to which one?
 *     placement_pick()      for that shard: which connections move?
 *
 * A container can have fewer CPUs than shards, and their number can change. Only the first <usable> shards get
 * connections then, and the others give theirs away.
 *
 * Connections do not move back and forth. A shard must be busy for a second before it gives work away. It gives half of
 * the difference, then both shards are left alone for a while. A moved connection stays for at least PLACEMENT_STAY_NS.
 *
 * This module does no I/O: loads (load_sample.h) and the time are arguments.
 *
 * Threads   A struct placement belongs to one thread. Any thread may call placement_pick(). */
#ifndef NATTER_NODE_RUNTIME_PLACEMENT_H
#define NATTER_NODE_RUNTIME_PLACEMENT_H

#include "lib/base/clock.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define PLACEMENT_SHARDS_MAX 128

/* A load is a share of one CPU, 0 to 1: how much of the last interval a shard's thread ran or was ready to
 * run. */
#define PLACEMENT_FULL 0.70  /* new connections go elsewhere if another shard has less */
#define PLACEMENT_HOT 0.85   /* the shard gives connections away if this lasts */
#define PLACEMENT_COOL 0.50  /* below this a shard may receive connections */
#define PLACEMENT_LIGHT 0.35 /* two shards with less than this together are merged */

/* The machine has room for another busy thread if at least this many CPUs are idle, and no thread waits for a
 * CPU longer than this share of the time. */
#define PLACEMENT_ROOM_IDLE 0.40
#define PLACEMENT_ROOM_WAITING 0.20

/* In samples; there are about four per second. */
#define PLACEMENT_HOT_SAMPLES 4 /* a shard must be hot for one second before it gives work away */
#define PLACEMENT_LIGHT_SAMPLES 40 /* and light for ten seconds before it is merged */

#define PLACEMENT_MOVE_INTERVAL_NS (2 * CLOCK_NS_PER_SEC) /* between two moves of a shard */
#define PLACEMENT_STAY_NS (10 * CLOCK_NS_PER_SEC) /* pause for a connection after it moved */
#define PLACEMENT_GROUP_SPLIT_MIN 4               /* smaller groups of connections stay together */
#define PLACEMENT_MOVE_MAX 1024 /* connections in one move: some milliseconds of work */

enum placement_policy {
    PLACEMENT_FILL,  /* fill one shard after another, as described above */
    PLACEMENT_SPREAD /* use all shards from the start: the operator has fixed their number */
};

/* The load of one shard in the last interval. */
struct placement_load {
    double busy;          /* its thread ran */
    double waiting;       /* its thread was ready but had no CPU */
    uint32_t connections; /* the current number */
};

struct placement_sample {
    uint64_t now_ns;
    double idle_cpus;                   /* of those that this process may use, such as 1.5 */
    const struct placement_load *loads; /* one for each shard */
};

struct placement_shard {
    struct placement_load last;
    double load;               /* busy + waiting, at most 1 */
    unsigned hot_samples;      /* consecutive hot samples */
    unsigned light_samples;    /* consecutive samples in which it could be merged into another */
    uint64_t next_move_ns;     /* no moves before this time */
    uint64_t expects_until_ns; /* connections are on their way: it counts as awake until then */
};

struct placement {
    enum placement_policy policy;
    unsigned shard_count;
    unsigned usable; /* 1 to <shard_count> */
    uint64_t now_ns; /* time of the last sample */
    double idle_cpus;
    struct placement_shard shards[PLACEMENT_SHARDS_MAX];
};

/* Shard <from> must give connections that cause <share> of its work to shard <to>. 1: all connections. */
struct placement_move {
    unsigned from;
    unsigned to;
    double share;
};

/* A connection of the shard that gives work away. */
struct placement_candidate {
    void *connection;     /* not used by placement */
    double work;          /* work it caused recently, in any unit */
    uint64_t group;       /* the same for connections that exchange messages; 0: no group */
    uint64_t moved_at_ns; /* time of its last move; 0: never */
    double group_work;    /* out: work of its whole group */
    bool goes;            /* out: it must move */
};

/* <shard_count> is 1 to PLACEMENT_SHARDS_MAX, and all of them are usable. Until the first sample, all shards count as
 * idle and the machine as busy. */
void placement_init(struct placement *placement, unsigned shard_count,
                    enum placement_policy policy);

/* Sets the number of CPUs that the shards may use; at least 1. True if the number of usable shards changed. Only
 * for PLACEMENT_FILL. */
bool placement_limit(struct placement *placement, unsigned cpus);

/* Returns the shard for a newly accepted connection. */
unsigned placement_for_new(struct placement *placement);

/* Processes a sample. True if connections must move; the caller then carries out *move. At most one move a sample. */
bool placement_update(struct placement *placement, const struct placement_sample *sample,
                      struct placement_move *move);

/* True if the shard has connections or expects some. Shard 0 is always awake. */
bool placement_is_awake(const struct placement *placement, unsigned shard);

/* Chooses which of the <count> candidates move: sets <goes> in each and returns how many do.
 * Groups stay together if possible. If only one connection causes work, it stays, because moving it would only move the
 * problem; with a <share> of 1 it moves too. May reorder <candidates>. */
size_t placement_pick(struct placement_candidate *candidates, size_t count, double share,
                      uint64_t now_ns);

/* Asserts that the state is consistent. */
void placement_check(const struct placement *placement);

#endif
