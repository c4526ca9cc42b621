/* value_exchanges: the state that all exchanges of last values share. session/value_exchange.h has the code.
 *
 * Threads   the home shard's. */
#ifndef NATTER_NODE_BROKER_SHARD_VALUE_EXCHANGES_H
#define NATTER_NODE_BROKER_SHARD_VALUE_EXCHANGES_H

#include "lib/base/bytes.h"
#include "node/broker/shard/deadline.h"

struct account;
struct link;
struct link_values;
struct value_exchange;

struct value_exchanges {
    struct deadline step;          /* first; continues the exchanges */
    struct link_values *upstream;  /* routes to nodes, and connections to hubs */
    struct link_values *below;     /* connections to leaf nodes */
    struct value_exchange *oldest; /* those that wait for this node, in the order of their turns */
    struct value_exchange *newest;
    uint32_t fetching; /* exchanges on routes whose values have yet to arrive */

    uint64_t fences_wanted;
    uint64_t fences_begun;
    uint64_t fences_ended;
    uint64_t begun_ns;     /* of the current fence */
    uint32_t answers_due;  /* of shards, to the current fence */
    uint64_t begun_number; /* last_values_number() when the current fence began */
    uint64_t ended_number; /* the same for the last one that has ended */

    /* Set at the same time. Call it when the last_value of one account may have changed, without a reload. */
    void (*account_changed)(struct value_exchanges *all, struct account *account);
};

/* Lets <step> run at <due_ns>, or earlier. If the timer cannot be set, the next PONG continues the exchanges. */
static inline void value_exchanges_continue(struct value_exchanges *all, struct timers *timers,
                                            uint64_t due_ns)
{
    if (!timer_is_set(&all->step.timer) || due_ns < all->step.timer.due_ns)
        timers_set(timers, &all->step.timer, due_ns);
}

#endif
