/* shared_lock: implements struct account_lock (account_lock.h) for nodes with more than one shard.
 *
 * Each shard has one slot for all locks, in a cache line of its own. A reader notes there which lock it reads. A writer
 * takes the lock's mutex, turns new readers away, and waits until no slot names the lock. It looks only at the
 * shards that have read the lock since the last writer. So a lock needs no memory for each shard, and idle shards cost
 * nothing. A reader that finds a writer queues for the mutex like another writer, so neither kind starves the other.
 *
 * A thread that has to wait spins for some microseconds, and then sleeps: the holder may have lost its CPU.
 *
 * Threads   Any. A thread without a slot reads by taking the mutex. */
#ifndef NATTER_NODE_RUNTIME_LOOP_SHARED_LOCK_H
#define NATTER_NODE_RUNTIME_LOOP_SHARED_LOCK_H

#include "node/broker/api/account_lock.h"
#include "node/broker/shard/shard.h"
#include "node/runtime/loop/ring.h"

struct shared_lock_slot {
    _Alignas(RING_CACHE_LINE) _Atomic(struct account_lock *) reading; /* NULL: none */
    _Atomic uint64_t wait_ns; /* time that the shard has waited for locks */
};

/* All locks of a node point to it, so it must outlive them. */
struct shared_locks {
    struct lock_callbacks callbacks; /* first: the part that the broker knows */
    struct shared_lock_slot slots[SHARDS_MAX];
};

void shared_locks_init(struct shared_locks *locks);

/* Gives the calling thread the slot of shard <index>, or takes it away if <callbacks> is NULL. The thread must hold no
 * lock now, and must use no locks of another node while it has the slot. */
void shared_locks_use_slot(const struct lock_callbacks *callbacks, unsigned index);

#endif
