/* sharing: the one definition of "this account is alone".
 *
 * Fairness between accounts costs throughput: reads and turns are short. A shard spares an account this cost while no
 * other account could suffer. An account is *alone* unless the activity has passed from one account to another within
 * the last SHARING_NS. For example, SHOP publishes all day, and WEB sends one message at 12:00:00. SHOP is alone until
 * 12:00:00, and again from 12:00:01.
 *
 * All clients that have not logged in count as one more account: see flows.h.
 *
 * Threads   The shard's. */
#ifndef NATTER_NODE_BROKER_SHARD_SHARING_H
#define NATTER_NODE_BROKER_SHARD_SHARING_H

#include <stdbool.h>
#include <stdint.h>

#define SHARING_NS UINT64_C(1000000000)

/* It starts zeroed. */
struct sharing {
    uintptr_t last_id; /* the account that was active last; 0: none so far */
    uint64_t until_ns; /* no account is alone before this time */
};

/* Notes that an account is active. <id> is any number except 0 that tells it from the other accounts. */
static inline void sharing_note(struct sharing *sharing, uintptr_t id, uint64_t now_ns)
{
    if (id != sharing->last_id && sharing->last_id != 0)
        sharing->until_ns = now_ns + SHARING_NS;
    sharing->last_id = id;
}

static inline bool sharing_is_alone(const struct sharing *sharing, uint64_t now_ns)
{
    return now_ns >= sharing->until_ns;
}

#endif
