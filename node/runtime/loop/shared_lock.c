#include "node/runtime/loop/shared_lock.h"

#include "lib/base/clock.h"

#include <assert.h>
#include <linux/futex.h>
#include <sys/syscall.h>
#include <unistd.h>

/* This is Dekker's algorithm, as in ring.c. A reader stores its slot and its bit, then loads <writer>. A writer stores
 * that, then loads the bits and the slots. All accesses are sequentially consistent, so one sees the other. */

/* Shards usually hold a lock for less than a microsecond, and a thread that sleeps needs much longer to wake up. */
#define SPIN_NS (5 * CLOCK_NS_PER_US)

enum { MUTEX_FREE, MUTEX_TAKEN, MUTEX_AWAITED };
enum { WRITER_NONE, WRITER_PRESENT, WRITER_ASLEEP /* until a reader leaves */ };

static _Thread_local struct shared_lock_slot *own_slot;
static _Thread_local uint64_t own_bit;

static struct shared_lock_slot *slot_at(const struct lock_callbacks *callbacks, unsigned index)
{
    return &((struct shared_locks *)(uintptr_t)callbacks)->slots[index];
}

/* --- waiting ---------------------------------------------------------------------------------- */

/* Pauses briefly. False if the thread has waited long enough to sleep instead. */
static bool spin(uint64_t begun_ns)
{
#if defined(__x86_64__) || defined(__i386__)
    __builtin_ia32_pause();
#elif defined(__aarch64__)
    __asm__ volatile("yield");
#endif
    return clock_now_ns() - begun_ns < SPIN_NS;
}

/* May return early. */
static void sleep_while(_Atomic uint32_t *word, uint32_t value)
{
    syscall(SYS_futex, word, FUTEX_WAIT_PRIVATE, value, NULL, NULL, 0);
}

static void wake_one(_Atomic uint32_t *word)
{
    syscall(SYS_futex, word, FUTEX_WAKE_PRIVATE, 1, NULL, NULL, 0);
}

static void count_wait(uint64_t begun_ns)
{
    if (own_slot != NULL)
        atomic_fetch_add(&own_slot->wait_ns, clock_now_ns() - begun_ns);
}

/* --- the mutex -------------------------------------------------------------------------------- */

static bool try_mutex(struct account_lock *lock)
{
    uint32_t expected = MUTEX_FREE;

    return atomic_compare_exchange_strong(&lock->mutex, &expected, MUTEX_TAKEN);
}

static void take_mutex(struct account_lock *lock)
{
    uint64_t begun_ns;
    bool is_taken = false;

    if (try_mutex(lock))
        return;
    begun_ns = clock_now_ns();
    while (!is_taken && spin(begun_ns))
        is_taken = atomic_load(&lock->mutex) == MUTEX_FREE && try_mutex(lock);
    while (!is_taken && atomic_exchange(&lock->mutex, MUTEX_AWAITED) != MUTEX_FREE)
        sleep_while(&lock->mutex, MUTEX_AWAITED);
    count_wait(begun_ns);
}

static void release_mutex(struct account_lock *lock)
{
    if (atomic_exchange(&lock->mutex, MUTEX_FREE) == MUTEX_AWAITED)
        wake_one(&lock->mutex);
}

/* --- readers and writers ---------------------------------------------------------------------- */

static void enter_slot(struct account_lock *lock)
{
    atomic_store(&own_slot->reading, lock);
    if ((atomic_load(&lock->readers) & own_bit) == 0)
        atomic_fetch_or(&lock->readers, own_bit);
}

static void leave_slot(struct account_lock *lock)
{
    uint32_t asleep = WRITER_ASLEEP;

    atomic_store(&own_slot->reading, NULL);
    if (atomic_load(&lock->writer) == asleep &&
        atomic_compare_exchange_strong(&lock->writer, &asleep, WRITER_PRESENT))
        wake_one(&lock->writer);
}

static void lock_for_reading(struct account_lock *lock)
{
    if (own_slot == NULL) {
        take_mutex(lock);
        return;
    }
    assert(atomic_load_explicit(&own_slot->reading, memory_order_relaxed) == NULL);
    enter_slot(lock);
    if (atomic_load(&lock->writer) == WRITER_NONE)
        return;
    leave_slot(lock);
    take_mutex(lock);
    enter_slot(lock);
    release_mutex(lock);
}

static void end_reading(struct account_lock *lock)
{
    if (own_slot == NULL)
        release_mutex(lock);
    else
        leave_slot(lock);
}

static void await_reader(struct account_lock *lock, const struct shared_lock_slot *slot)
{
    uint64_t begun_ns = clock_now_ns();

    while (atomic_load(&slot->reading) == lock) {
        if (spin(begun_ns))
            continue;
        atomic_store(&lock->writer, WRITER_ASLEEP);
        if (atomic_load(&slot->reading) == lock)
            sleep_while(&lock->writer, WRITER_ASLEEP);
        atomic_store(&lock->writer, WRITER_PRESENT);
    }
    count_wait(begun_ns);
}

static void lock_for_writing(struct account_lock *lock)
{
    uint64_t readers;

    take_mutex(lock);
    atomic_store(&lock->writer, WRITER_PRESENT);
    /* Its own bit stays, so a shard that is alone with a lock never changes the bits. */
    readers = atomic_load(&lock->readers) & ~own_bit;
    if (readers != 0)
        atomic_fetch_and(&lock->readers, ~readers);
    for (; readers != 0; readers &= readers - 1) {
        const struct shared_lock_slot *slot =
            slot_at(lock->callbacks, (unsigned)__builtin_ctzll(readers));

        if (atomic_load(&slot->reading) == lock)
            await_reader(lock, slot);
    }
}

static void end_writing(struct account_lock *lock)
{
    atomic_store_explicit(&lock->writer, WRITER_NONE, memory_order_release);
    release_mutex(lock);
}

void shared_locks_init(struct shared_locks *locks)
{
    *locks = (struct shared_locks){.callbacks = {.read = lock_for_reading,
                                                 .read_end = end_reading,
                                                 .write = lock_for_writing,
                                                 .write_end = end_writing}};
}

void shared_locks_use_slot(const struct lock_callbacks *callbacks, unsigned index)
{
    own_slot = callbacks == NULL ? NULL : slot_at(callbacks, index);
    own_bit = callbacks == NULL ? 0 : UINT64_C(1) << index;
}
