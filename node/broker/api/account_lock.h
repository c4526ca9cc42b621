/* account_lock: a read-write lock of a few words. Each account has one, and so has each store of last values.
 *
 * The broker knows no threads, so the runtime does the locking (node/runtime/loop/shared_lock.h). Readers write to no
 * memory that other shards use. A writer stops only the readers of its own lock.
 *
 * Order      A thread holds one lock at a time, and never takes a lock twice. The only way to lock several accounts is
 *            accounts_lock_several() in accounts.h. The unit tests and the simulator assert this.
 * Threads    Any. */
#ifndef NATTER_NODE_BROKER_API_ACCOUNT_LOCK_H
#define NATTER_NODE_BROKER_API_ACCOUNT_LOCK_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

struct account_lock;

struct lock_callbacks {
    void (*read)(struct account_lock *lock);
    void (*read_end)(struct account_lock *lock);
    void (*write)(struct account_lock *lock);
    void (*write_end)(struct account_lock *lock);
};

/* Set <callbacks>, and leave the rest zero. A lock must not move or be freed while shards run. */
struct account_lock {
    /* NULL: the node has one shard, and nothing is locked. */
    const struct lock_callbacks *callbacks;
    /* for the runtime */
    _Atomic uint64_t readers;
    _Atomic uint32_t mutex;
    _Atomic uint32_t writer;
};

static inline void account_lock_read(struct account_lock *lock)
{
    if (lock->callbacks != NULL)
        lock->callbacks->read(lock);
}

static inline void account_lock_read_end(struct account_lock *lock)
{
    if (lock->callbacks != NULL)
        lock->callbacks->read_end(lock);
}

static inline void account_lock_write(struct account_lock *lock)
{
    if (lock->callbacks != NULL)
        lock->callbacks->write(lock);
}

static inline void account_lock_write_end(struct account_lock *lock)
{
    if (lock->callbacks != NULL)
        lock->callbacks->write_end(lock);
}

#endif
