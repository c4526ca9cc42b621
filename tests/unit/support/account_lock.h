/* account_lock: checks the use of locks in single-threaded tests. It never blocks. It asserts the order in
 * node/broker/api/account_lock.h, and that no lock is kept.
 *
 * Threads  One. */
#ifndef NATTER_TESTS_UNIT_SUPPORT_ACCOUNT_LOCK_H
#define NATTER_TESTS_UNIT_SUPPORT_ACCOUNT_LOCK_H

#include "node/broker/account/accounts.h"

#include <assert.h>

enum { LOCK_FREE, LOCK_READ, LOCK_WRITTEN };

static int locks_held;
static const struct account_lock *first_lock; /* of those that are held */

static inline void lock_as(struct account_lock *lock, uint32_t how)
{
    assert(lock->mutex == LOCK_FREE);
    assert(locks_held == 0 || (how == LOCK_WRITTEN && first_lock->writer));
    if (locks_held++ == 0)
        first_lock = lock;
    lock->mutex = how;
}

static inline void unlock_as(struct account_lock *lock, uint32_t how)
{
    assert(lock->mutex == how);
    lock->mutex = LOCK_FREE;
    locks_held--;
}

static inline void lock_read(struct account_lock *lock)
{
    lock_as(lock, LOCK_READ);
}

static inline void lock_read_end(struct account_lock *lock)
{
    unlock_as(lock, LOCK_READ);
}

static inline void lock_write(struct account_lock *lock)
{
    lock_as(lock, LOCK_WRITTEN);
}

static inline void lock_write_end(struct account_lock *lock)
{
    unlock_as(lock, LOCK_WRITTEN);
}

static struct lock_callbacks account_lock = {lock_read, lock_read_end, lock_write, lock_write_end};

/* Marks the one lock under which others may be taken. Call it after broker_init(). */
static inline void account_lock_allow_several(struct accounts *accounts)
{
    accounts->lock.writer = true;
}

static inline bool account_lock_is_free(void)
{
    return locks_held == 0;
}

#endif
