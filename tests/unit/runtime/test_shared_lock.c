/* The lock between shards, with real threads. */
#include "node/runtime/loop/shared_lock.h"

#include <criterion/criterion.h>
#include <pthread.h>
#include <sched.h>

#define THREADS 16
#define WRITES 300

static struct shared_locks locks;

/* Writers keep the two numbers equal. They are not atomic, so ThreadSanitizer sees if the lock fails. */
static struct guarded {
    struct account_lock lock;
    uint64_t numbers[2];
} guarded[2];

static _Atomic unsigned next_index;
static _Atomic unsigned torn_reads;
static _Atomic bool is_done;

static void init_locks(void)
{
    shared_locks_init(&locks);
    guarded[0].lock.callbacks = guarded[1].lock.callbacks = &locks.callbacks;
    shared_locks_use_slot(&locks.callbacks, SHARDS_MAX - 1);
}

TestSuite(shared_lock, .init = init_locks, .timeout = 300);

/* Every fourth thread has no slot. Returns the thread's index. */
static unsigned begin_thread(void)
{
    unsigned index = next_index++;

    if (index % 4 != 3)
        shared_locks_use_slot(&locks.callbacks, index);
    return index;
}

static void read_numbers(struct guarded *g, bool yields)
{
    uint64_t first;

    account_lock_read(&g->lock);
    first = g->numbers[0];
    if (yields)
        sched_yield();
    if (first != g->numbers[1])
        torn_reads++;
    account_lock_read_end(&g->lock);
}

static void write_numbers(struct guarded *g, bool yields)
{
    account_lock_write(&g->lock);
    g->numbers[0]++;
    if (yields)
        sched_yield();
    g->numbers[1]++;
    account_lock_write_end(&g->lock);
}

static void *read_and_write(void *arg)
{
    unsigned index = begin_thread();

    for (unsigned i = 0; i < 20 * WRITES; i++) {
        struct guarded *g = &guarded[(i / 20 + index) % 2];

        if (i % 20 == 0)
            write_numbers(g, i % 2000 == 0);
        else
            read_numbers(g, i % 500 == 1);
    }
    return arg;
}

static void *read_until_done(void *arg)
{
    begin_thread();
    while (!is_done)
        read_numbers(&guarded[0], true);
    return arg;
}

static void *read_once(void *g)
{
    begin_thread();
    read_numbers(g, false);
    return NULL;
}

static void *write_once(void *g)
{
    begin_thread();
    write_numbers(g, false);
    return NULL;
}

static pthread_t start(void *(*run)(void *arg), void *arg)
{
    pthread_t thread;

    cr_assert_eq(pthread_create(&thread, NULL, run, arg), 0);
    return thread;
}

Test(shared_lock, readers_never_see_half_a_change_and_no_change_is_lost)
{
    pthread_t threads[THREADS];

    for (int i = 0; i < THREADS; i++)
        threads[i] = start(read_and_write, NULL);
    for (int i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
    cr_expect_eq(torn_reads, 0);
    cr_expect_eq(guarded[0].numbers[1] + guarded[1].numbers[1], THREADS * WRITES);
}

Test(shared_lock, writer_gets_its_turn_among_readers_that_overlap)
{
    pthread_t threads[3];

    for (int i = 0; i < 3; i++)
        threads[i] = start(read_until_done, NULL);
    while (guarded[0].lock.readers != 7)
        sched_yield();
    for (int i = 0; i < 20; i++)
        write_numbers(&guarded[0], true);
    is_done = true;
    for (int i = 0; i < 3; i++)
        pthread_join(threads[i], NULL);
    cr_expect_eq(torn_reads, 0);
}

Test(shared_lock, writer_stops_nobody_at_another_lock)
{
    account_lock_write(&guarded[0].lock);
    pthread_join(start(read_once, &guarded[1]), NULL);
    pthread_join(start(write_once, &guarded[1]), NULL);
    account_lock_write_end(&guarded[0].lock);
    cr_expect_eq(locks.slots[0].wait_ns + locks.slots[1].wait_ns, 0);
}

Test(shared_lock, readers_share_the_lock_and_do_not_change_it)
{
    struct account_lock *lock = &guarded[0].lock;
    unsigned char before[sizeof *lock];

    pthread_join(start(read_once, &guarded[0]), NULL);
    read_numbers(&guarded[0], false);
    memcpy(before, lock, sizeof before);
    account_lock_read(lock);
    next_index = 0;
    pthread_join(start(read_once, &guarded[0]), NULL);
    cr_expect_arr_eq(before, lock, sizeof before);
    account_lock_read_end(lock);
}

Test(shared_lock, writer_sleeps_until_the_reader_leaves_and_counts_that_time)
{
    pthread_t writer;

    account_lock_read(&guarded[0].lock);
    writer = start(write_once, &guarded[0]);
    while (guarded[0].lock.writer < 2) /* WRITER_ASLEEP */
        sched_yield();
    cr_expect_eq(guarded[0].numbers[0], 0);
    account_lock_read_end(&guarded[0].lock);
    pthread_join(writer, NULL);
    cr_expect_eq(guarded[0].numbers[1], 1);
    cr_expect_gt(locks.slots[0].wait_ns, 0);
    cr_expect_eq(locks.slots[SHARDS_MAX - 1].wait_ns, 0);
}
