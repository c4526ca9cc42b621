/* subscription_fences: the state of session/held_pongs.h that all shards share.
 *
 * Threads    Any shard may use the atomics. The rest belongs to the home shard. */
#ifndef NATTER_NODE_BROKER_SHARD_SUBSCRIPTION_FENCES_H
#define NATTER_NODE_BROKER_SHARD_SUBSCRIPTION_FENCES_H

#include "node/broker/shard/deadline.h"

#include <stdatomic.h>

/* Fences have numbers from 1 on, and only one runs at a time. */
struct subscription_fences {
    _Atomic uint64_t asking_shards; /* need another fence; one bit each */
    _Atomic uint64_t begun;
    _Atomic uint64_t ended;
    _Atomic uint64_t missed; /* accounts whose interest the last one overtook: see route_queue.h */
    uint64_t missing;        /* the same for the running fence */
    uint64_t waiting_shards; /* have asked for the running fence; 0: none runs */
    uint64_t due_ns;         /* it ends then at the latest */
    struct deadline deadline;
};

#endif
