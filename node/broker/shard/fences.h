/* fences: the state of cluster/fence.h in the broker and in each shard.
 *
 * Threads    Any shard may use the atomics. The rest of struct fences belongs to the home shard. */
#ifndef NATTER_NODE_BROKER_SHARD_FENCES_H
#define NATTER_NODE_BROKER_SHARD_FENCES_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* The promise of a fence. Each scope has its own fences, so a cheap one never waits for an expensive one. */
enum fence_scope {
    FENCE_INTEREST, /* the other nodes know the interest that this node had before */
    FENCE_ROUTES,   /* what the other nodes had sent over their routes has arrived */
    FENCE_NODES,    /* the earlier messages of the other nodes have arrived, also those on lanes */
    FENCE_SCOPES
};

/* The fences of one scope. They have numbers from 1 on, and only one runs at a time. */
struct fence_series {
    _Atomic uint64_t asking_shards; /* need another fence; one bit each */
    _Atomic uint64_t begun;
    _Atomic uint64_t ended;
    _Atomic uint64_t missed; /* accounts whose interest the last one overtook: see route_queue.h */
    uint64_t missing;        /* the same for the running fence */
    uint64_t waiting_shards; /* have asked for the running fence; 0: none runs */
    uint64_t due_ns;         /* it ends then at the latest */
};

struct fences {
    _Atomic bool are_used; /* somebody has waited; until then, fences cost a turn nothing */
    struct fence_series series[FENCE_SCOPES];
};

/* The waiters of one shard and one scope. */
struct fence_waiters {
    struct fence_waiter *oldest;
    struct fence_waiter *newest;
    uint64_t seen;    /* the last fence whose end they have seen */
    bool needs_fence; /* ask for another one at the end of the turn */
};

struct shard;

/* Embed it in the object that waits. Zero it, and set the first three members. */
struct fence_waiter {
    enum fence_scope scope;
    /* Runs at the end of a turn. It may wait again, or free the waiter, but must not cancel other waiters. */
    void (*done)(struct shard *shard, struct fence_waiter *waiter);
    /* For FENCE_INTEREST: whether it needs the interest of one of these accounts (route_queue_account_bit()). A slow
     * route still holds that interest back, so the wait then goes on. NULL: it needs that of all accounts. */
    bool (*needs_accounts)(const struct fence_waiter *waiter, uint64_t accounts);

    struct fence_waiter *older;
    struct fence_waiter *newer;
    uint64_t number; /* of its fence; 0: it does not wait */
    uint64_t due_ns;
};

#endif
