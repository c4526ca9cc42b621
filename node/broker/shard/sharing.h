/* sharing: the one definition of "this account is alone".
 *
 * Fairness between accounts costs throughput: reads and turns are short, and heavy work is throttled. The node spares
 * an account this cost while no other account could suffer. An account is *alone* unless the activity has passed from
 * one account to another within the last SHARING_NS. For example, SHOP publishes all day, and WEB sends one message at
 * 12:00:00. SHOP is alone until 12:00:00, and again from 12:00:01.
 *
 * Each thing that accounts can share has one struct sharing:
 *
 *     shard->ready.sharing   one thread. It decides how long reads and turns may be. All clients that have not logged
 *                            in count as one more account here: see flows.h.
 *     broker->sharing        the whole node. It decides whether heavy work is charged: see step.h.
 *
 * Threads   Any. If two threads note activity at the same moment, the change may be seen only at the next note. */
#ifndef NATTER_NODE_BROKER_SHARD_SHARING_H
#define NATTER_NODE_BROKER_SHARD_SHARING_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define SHARING_NS UINT64_C(1000000000)

/* It starts zeroed. */
struct sharing {
    _Atomic uintptr_t last_id; /* the account that was active last; 0: none so far */
    _Atomic uint64_t until_ns; /* no account is alone before this time */
};

/* Notes that an account is active. <id> is any number except 0 that tells it from the other accounts. */
static inline void sharing_note(struct sharing *sharing, uintptr_t id, uint64_t now_ns)
{
    uintptr_t last_id = sharing->last_id;

    if (id == last_id)
        return;
    if (last_id != 0)
        atomic_store_explicit(&sharing->until_ns, now_ns + SHARING_NS, memory_order_relaxed);
    atomic_store_explicit(&sharing->last_id, id, memory_order_relaxed);
}

static inline bool sharing_is_alone(const struct sharing *sharing, uint64_t now_ns)
{
    return now_ns >= sharing->until_ns;
}

/* Whether the account has been alone since the node started. Ask this about a backlog on a route or between shards.
 * Another account's message may be stuck behind that backlog, so the node would notice its activity too late. */
static inline bool sharing_was_always_alone(const struct sharing *sharing)
{
    return sharing_is_alone(sharing, 0);
}

#endif
