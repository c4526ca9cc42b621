/* shared_lock: the read-write lock around an account's interest, for nodes with more than one shard.
 *
 * It implements struct account_lock (account.h), because node/broker contains no threading code. Shards lock it to
 * change interest and to compute a plan. Delivering by an existing plan takes no lock.
 *
 * Threads   any */
#ifndef NATTER_NODE_RUNTIME_LOOP_SHARED_LOCK_H
#define NATTER_NODE_RUNTIME_LOOP_SHARED_LOCK_H

#include "node/broker/account/account.h"

#include <pthread.h>

struct shared_lock {
    struct account_lock face; /* first: the part that the broker calls */
    pthread_rwlock_t lock;
};

void shared_lock_init(struct shared_lock *lock);
void shared_lock_fini(struct shared_lock *lock);

/* From now on, adds the time that the calling thread waits for any lock to <wait_ns>. NULL ends that. */
void shared_lock_count_waits(_Atomic uint64_t *wait_ns);

#endif
