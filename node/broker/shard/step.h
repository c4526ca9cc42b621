/* step: measures the work of a shard, ends it at a deadline, and charges it to the account that caused it.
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
 * nodes of a tree, or other things that take less than a microsecond. Visits are no price. They only tell the shard
 * when it is worth reading the clock.
 *
 * The *payer* is the account whose client has sent the input, or has published the message. The time between two
 * readings of the clock is *heavy* if it is much longer than its messages and operations ordinarily take. The payer is
 * charged for heavy time (account/work_budget.h), except for the part in which the thread did not run. An account that
 * is alone on the node is not charged. Work without a payer, such as the interest of a link, only has to wait for its
 * next step. An end user (node/config/tokens.h) is charged for its input in place of its account, even if that account
 * is alone.
 *
 * For example, a client publishes to ever new subjects that match thousands of wildcards. Each message takes far longer
 * than STEP_ORDINARY_NS_PER_OPERATION, so its account is charged. Once the account has used up its budget it is
 * *throttled*: its clients are not read for a while, and other accounts get the time.
 *
 * Threads   The shard's.
 * Cost      A step with a payer reads the monotonic clock twice, and the thread's clock at most once a millisecond or
 *           after heavy work. A step without a payer reads no clock until it counts STEP_VISITS_PER_CLOCK_CHECK. */
#ifndef NATTER_NODE_BROKER_SHARD_STEP_H
#define NATTER_NODE_BROKER_SHARD_STEP_H

#include "node/broker/api/deadline.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct account;
struct peer;
struct end_user_usage;
struct shard;

#define STEP_NS UINT64_C(500000) /* the deadline */
#define STEP_VISITS_PER_CLOCK_CHECK 256
#define STEP_NS_PER_WRITE UINT64_C(10000) /* estimated, for one socket */

/* Work is ordinary if it takes no longer than this. Each limit is many times the usual duration. */
#define STEP_ORDINARY_NS_PER_OPERATION UINT64_C(20000) /* or a message */
#define STEP_ORDINARY_NS_PER_DELIVERY UINT64_C(2000)
#define STEP_ORDINARY_NS_PER_BYTE UINT64_C(2)

/* So many visits at once are never ordinary. Otherwise a client could hide them among many cheap messages. */
#define STEP_ORDINARY_VISITS_MAX 1000

/* Provided by the runtime, or by tests. Only differences between readings matter. */
struct step_clock {
    uint64_t (*now_ns)(const struct shard *shard); /* monotonic */
    /* Stands still while the thread does not run. */
    uint64_t (*thread_ns)(const struct shard *shard);
};

struct shard_step {
    bool is_over;        /* at the last reading of the clock */
    bool is_timed;       /* it has read the clock */
    bool blocks_others;  /* messages of other accounts may wait behind it, in a route or a ring */
    int64_t visits_left; /* until the next reading */
    struct account *payer;
    struct end_user_usage *end_user; /* whose input or stored messages these are; or NULL */
    struct {
        uint64_t writes;
        uint64_t work_ns;
    } output;                  /* that its messages will cause */
    const struct peer *sender; /* of the input, or NULL */
    uint64_t begun_ns;
    uint64_t added_ns;        /* extends the deadline */
    uint64_t ordinary_ns;     /* for all operations so far that no other counter shows */
    uint64_t ordinary_visits; /* since the last reading: see step_excuse_matches() */

    struct { /* at the last reading */
        uint64_t ns;
        uint64_t ordinary_ns; /* with the messages of <sender>, and all deliveries */
        uint64_t visits;
    } last;
    struct { /* both clocks at the last reading of the thread's */
        uint64_t ns;
        uint64_t thread_ns;
    } sample;

    struct step_clock clock;
    struct deadline log_timer; /* set while pauses wait for their line in the log */
};

/* Returns all visits that have been counted on the shard. */
static inline uint64_t step_visits(const struct shard_step *step)
{
    return step->last.visits + (uint64_t)(STEP_VISITS_PER_CLOCK_CHECK - step->visits_left);
}

static inline uint64_t step_ordinary_ns(uint64_t operations, uint64_t bytes)
{
    return operations * STEP_ORDINARY_NS_PER_OPERATION + bytes * STEP_ORDINARY_NS_PER_BYTE;
}

/* Declares <count> of the next visits to be matches of ordinary subscribers. */
static inline void step_excuse_matches(struct shard_step *step, uint64_t count)
{
    step->ordinary_visits += count;
    step->ordinary_ns += count * STEP_ORDINARY_NS_PER_DELIVERY;
}

/* Reads the clock: charges the payer, and finds out whether the step is over. See also step_is_over() and the other
 * inline functions in shard.h. */
void step_read_clock(struct shard *shard);

/* Counts <visits>, and charges the payer as usual. The first call in a step also moves its deadline to STEP_NS from
 * now, unless the step is over already. */
void step_count_and_renew(struct shard *shard, uint64_t visits);

/* Use step_set_payer(). */
void step_change_payer(struct shard *shard, struct account *account);

/* Call it after parsing a line of <bytes> that does not belong to the payer, such as an RS+ behind a message on a
 * route. If the line was long, nobody is charged for the time since the last reading of the clock. */
void step_excuse_parsing(struct shard *shard, size_t bytes);

/* Charges <account> for heavy work, and logs if that throttles it. Other modules call this only for work that they
 * cannot measure, because other shards or nodes will do it. */
void step_charge(struct shard *shard, struct account *account, uint64_t work_ns);

/* Charges an end user for work that has ended at <now_ns>. The runtime calls it for all input, even if it is not heavy,
 * because a flood of cheap operations can keep a shard just as busy. */
void step_charge_end_user(struct end_user_usage *end_user, uint64_t now_ns, uint64_t work_ns);

/* Makes <end_user>, which may be NULL, pay for the work that follows. Returns the previous one, after charging it for
 * its <output>. The messages of one step share their writes, so a throttled publisher catches up in batches. */
struct end_user_usage *step_set_end_user(struct shard *shard, struct end_user_usage *end_user);

/* Returns how long the input of an end user has to wait; usually 0. */
uint64_t step_end_user_wait_ns(const struct end_user_usage *end_user, uint64_t now_ns);

/* Logs a pause. Each account gets one line in LOG_WINDOW_SECONDS at most, which adds up its pauses since the last. */
void step_log_pause(struct shard *shard, struct account *account, uint64_t work_ns,
                    uint64_t pause_ns);

/* Writes the lines that are due at <now_ns>, for all accounts. UINT64_MAX: all lines. */
void step_flush_log(struct shard *shard, uint64_t now_ns);

#endif
