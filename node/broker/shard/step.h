/* step: ends the work of a shard at a deadline, so that other connections get their turn.
 *
 * A step is work during which the shard serves nobody else: one input, one write, the records from other shards, the
 * timers that are due, or the end of a turn. session/turn.c ends each of them with step_end().
 *
 * A loop over something that a peer can enlarge asks step_is_over(), and goes on in a later step:
 *
 *     do
 *         handle(next_item());
 *     while (has_items() && !step_is_over(shard, 1));
 *
 * It handles at least one item, because another loop may have used up the step. The loop counts its *visits*: items,
 * nodes of a tree, or other things that take less than a microsecond. They only tell the shard when it is worth reading
 * the clock. The inline functions are in shard.h.
 *
 * Threads   The shard's.
 * Cost      step_start() reads the clock once. Otherwise it is read every STEP_VISITS_PER_CLOCK_CHECK. */
#ifndef NATTER_NODE_BROKER_SHARD_STEP_H
#define NATTER_NODE_BROKER_SHARD_STEP_H

#include <stdbool.h>
#include <stdint.h>

struct peer;
struct shard;

#define STEP_NS UINT64_C(500000) /* the deadline */
#define STEP_VISITS_PER_CLOCK_CHECK 256

/* Further writes that a step causes yield to other clients: see peer_mark_unwritten(). */
#define STEP_WRITES_MAX 128

/* Provided by the runtime, or by tests. Only differences between readings matter. */
struct step_clock {
    uint64_t (*now_ns)(const struct shard *shard); /* monotonic */
    /* The thread's CPU time, which takes a system call to read. */
    uint64_t (*thread_ns)(const struct shard *shard);
};

struct shard_step {
    bool is_over;              /* at the last reading of the clock */
    bool is_timed;             /* it has read the clock */
    bool is_renewed;           /* see step_count_and_renew() */
    uint32_t writes;           /* connections that have got output */
    int64_t visits_left;       /* until the next reading */
    uint64_t visits;           /* of the shard, up to the last reading */
    const struct peer *sender; /* of the input, or NULL */
    uint64_t begun_ns;
    struct step_clock clock;
};

/* Returns all visits that have been counted on the shard. */
static inline uint64_t step_visits(const struct shard_step *step)
{
    return step->visits + (uint64_t)(STEP_VISITS_PER_CLOCK_CHECK - step->visits_left);
}

/* Reads the clock, and finds out whether the step is over. The first reading in a step starts its time. */
void step_read_clock(struct shard *shard);

/* Counts <visits>. The first call in a step also moves its deadline to STEP_NS from now, unless the step is over
 * already. */
void step_count_and_renew(struct shard *shard, uint64_t visits);

#endif
