#include "node/runtime/loop/shared_lock.h"

#include "lib/base/clock.h"

/* Shards usually hold the lock for less than a microsecond, and a thread that sleeps needs much longer to wake up. So
 * first try again for some microseconds. */
#define TRIES_MAX 1000

static void pause_briefly(void)
{
#if defined(__x86_64__) || defined(__i386__)
    __builtin_ia32_pause();
#elif defined(__aarch64__)
    __asm__ volatile("yield");
#endif
}

static _Thread_local _Atomic uint64_t *waited_ns;

void shared_lock_count_waits(_Atomic uint64_t *wait_ns)
{
    waited_ns = wait_ns;
}

static void take(pthread_rwlock_t *lock, int (*try)(pthread_rwlock_t *lock),
                 int (*wait)(pthread_rwlock_t *lock))
{
    uint64_t begun_ns;

    if (try(lock) == 0)
        return;
    begun_ns = clock_now_ns();
    for (unsigned i = 0; (i < TRIES_MAX ? try(lock) : wait(lock)) != 0; i++)
        pause_briefly();
    if (waited_ns != NULL)
        atomic_fetch_add_explicit(waited_ns, clock_now_ns() - begun_ns, memory_order_relaxed);
}

static void lock_for_reading(struct account_lock *face)
{
    take(&((struct shared_lock *)face)->lock, pthread_rwlock_tryrdlock, pthread_rwlock_rdlock);
}

static void lock_for_writing(struct account_lock *face)
{
    take(&((struct shared_lock *)face)->lock, pthread_rwlock_trywrlock, pthread_rwlock_wrlock);
}

static void unlock(struct account_lock *face)
{
    pthread_rwlock_unlock(&((struct shared_lock *)face)->lock);
}

void shared_lock_init(struct shared_lock *lock)
{
    lock->face = (struct account_lock){.read = lock_for_reading,
                                       .read_end = unlock,
                                       .write = lock_for_writing,
                                       .write_end = unlock};
    pthread_rwlock_init(&lock->lock, NULL);
}

void shared_lock_fini(struct shared_lock *lock)
{
    pthread_rwlock_destroy(&lock->lock);
}
