#include "node/runtime/loop/ring.h"

#include "lib/base/clock.h"
#include "lib/base/random.h"

#include <criterion/criterion.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#define CAPACITY 4096
#define DEADLINE_S 60

static struct ring_bell bell;
static struct ring *ring;

static void open_ring(void)
{
    bell = (struct ring_bell){0};
    ring = ring_open(CAPACITY, UINT32_MAX, &bell, 0);
    cr_assert_not_null(ring);
}

static void close_ring(void)
{
    ring_check(ring);
    ring_close(ring);
}

TestSuite(ring, .init = open_ring, .fini = close_ring, .timeout = 2 * DEADLINE_S);

static bool put_record(const char *text)
{
    size_t len = strlen(text);
    char *room = ring_reserve(ring, len);

    if (room == NULL)
        return false;
    memcpy(room, text, len);
    ring_commit(ring, len, 1);
    return true;
}

static bool put_zeros(size_t len)
{
    char *room = ring_reserve(ring, len);

    if (room == NULL)
        return false;
    memset(room, 0, len);
    ring_commit(ring, len, 1);
    ring_check(ring);
    return true;
}

/* Returns the next record as a string, or "nothing" if none is visible. */
static const char *take_record(void)
{
    static char text[CAPACITY];
    struct bytes record = ring_peek(ring);

    if (record.data == NULL)
        return "nothing";
    snprintf(text, sizeof text, "%.*s", BYTES_ARG(record));
    ring_pop(ring);
    return text;
}

Test(ring, delivers_records_in_order)
{
    put_record("one");
    put_record("two");
    put_record("");
    put_record("four");
    ring_publish(ring);
    ring_check(ring);
    cr_expect_str_eq(take_record(), "one");
    cr_expect_str_eq(take_record(), "two");
    cr_expect_str_eq(take_record(), "");
    cr_expect_str_eq(take_record(), "four");
    cr_expect_str_eq(take_record(), "nothing");
}

Test(ring, records_are_invisible_until_published)
{
    cr_expect_not(ring_has_more(ring));
    put_record("one");
    cr_expect_str_eq(take_record(), "nothing");
    cr_expect_not(ring_has_more(ring));
    ring_publish(ring);
    cr_expect(ring_has_more(ring));
    put_record("two");
    cr_expect_str_eq(take_record(), "one");
    cr_expect_str_eq(take_record(), "nothing");
    cr_expect_not(ring_has_more(ring));
}

Test(ring, peek_returns_the_same_record_until_pop)
{
    put_record("one");
    put_record("two");
    ring_publish(ring);
    cr_expect(bytes_equal_str(ring_peek(ring), "one"));
    cr_expect(bytes_equal_str(ring_peek(ring), "one"));
    ring_release(ring);
    cr_expect(bytes_equal_str(ring_peek(ring), "one"));
    ring_pop(ring);
    cr_expect(bytes_equal_str(ring_peek(ring), "two"));
}

Test(ring, record_can_be_shorter_than_reserved)
{
    char *room = ring_reserve(ring, 100);

    memcpy(room, "short", 5);
    ring_commit(ring, 5, 1);
    put_record("next");
    ring_publish(ring);
    ring_check(ring);
    cr_expect_str_eq(take_record(), "short");
    cr_expect_str_eq(take_record(), "next");
}

Test(ring, uncommitted_reservation_is_dropped)
{
    cr_expect_not_null(ring_reserve(ring, 1000));
    put_record("kept");
    ring_publish(ring);
    ring_check(ring);
    cr_expect_str_eq(take_record(), "kept");
    cr_expect_str_eq(take_record(), "nothing");
}

Test(ring, records_are_contiguous_and_aligned)
{
    for (size_t i = 0; i < 1000; i++) {
        size_t len = i * 7 % 900;
        char *room = ring_reserve(ring, len);
        struct bytes record;

        cr_assert_not_null(room);
        cr_assert_eq((uintptr_t)room % RING_ALIGN, 0);
        memset(room, (int)(i % 256), len);
        ring_commit(ring, len, 1);
        ring_publish(ring);
        ring_check(ring);
        record = ring_peek(ring);
        cr_assert_eq(record.len, len);
        cr_assert_eq((uintptr_t)record.data % RING_ALIGN, 0);
        for (size_t j = 0; j < len; j++)
            cr_assert_eq((unsigned char)record.data[j], i % 256);
        ring_pop(ring);
        ring_release(ring);
        ring_check(ring);
    }
}

Test(ring, full_ring_has_room_only_after_release)
{
    size_t count = 0;

    while (put_zeros(100))
        count++;
    cr_expect_geq(count, CAPACITY / (100 + 2 * RING_ALIGN) - 1);
    ring_publish(ring);
    cr_expect_not_null(ring_peek(ring).data);
    ring_pop(ring);
    cr_expect_not(put_zeros(100), "a popped record still occupies its room until ring_release()");
    ring_release(ring);
    cr_expect(put_zeros(100));
    cr_expect_not(put_zeros(100));
}

Test(ring, too_large_records_are_rejected)
{
    cr_expect_not(put_zeros(ring_record_max(ring) + 1));
    cr_expect_not(put_zeros(CAPACITY));
    cr_expect_not(put_zeros(SIZE_MAX));
    cr_expect(put_zeros(ring_record_max(ring)));
}

/* The position of the writer must not matter. */
Test(ring, largest_record_always_fits_an_empty_ring)
{
    for (size_t i = 0; i < CAPACITY / RING_ALIGN; i++) {
        cr_assert(put_zeros(ring_record_max(ring)), "after %zu rounds", i);
        ring_publish(ring);
        cr_assert_eq(ring_peek(ring).len, ring_record_max(ring));
        ring_pop(ring);
        ring_release(ring);
        cr_assert(put_zeros(0)); /* moves the position by one header */
        ring_publish(ring);
        cr_assert_not_null(ring_peek(ring).data);
        ring_pop(ring);
        ring_release(ring);
    }
}

enum { LARGE = 1 << 20 };

/* Replaces the ring by a large one. Returns its memory. */
static void *open_large_ring(void)
{
    ring_close(ring);
    ring = ring_open(LARGE, UINT32_MAX, &bell, 0);
    cr_assert_not_null(ring);
    if (sysconf(_SC_PAGESIZE) != 4096)
        cr_skip_test("made for pages of 4096 bytes");
    return ring_reserve(ring, 1) - RING_ALIGN; /* does not write to the ring */
}

static size_t resident_pages(void *memory)
{
    unsigned char is_resident[LARGE / 4096];
    size_t count = 0;

    cr_assert_eq(mincore(memory, LARGE, is_resident), 0);
    for (size_t i = 0; i < sizeof is_resident; i++)
        count += is_resident[i] & 1;
    return count;
}

/* Writes a batch of records with 1000 bytes, and reads them. */
static void pass_records(unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        cr_assert(put_zeros(1000));
    ring_publish(ring);
    for (unsigned i = 0; i < count; i++) {
        cr_assert_eq(ring_peek(ring).len, 1000);
        ring_pop(ring);
    }
    ring_release(ring);
}

Test(ring, unused_ring_has_no_resident_memory)
{
    cr_expect_eq(resident_pages(open_large_ring()), 0);
}

Test(ring, light_traffic_uses_few_pages_and_leaves_room_for_a_burst)
{
    void *memory = open_large_ring();

    for (unsigned i = 0; i < 2000; i++)
        pass_records(1);
    cr_expect_leq(resident_pages(memory), 3);
    pass_records(1000);
}

Test(ring, trim_returns_only_the_pages_that_were_not_needed_since_the_last_one)
{
    void *memory = open_large_ring();

    for (unsigned i = 0; i < 3; i++) {
        pass_records(1000);
        cr_expect(ring_trim(ring));
        cr_expect_geq(resident_pages(memory), 240);
    }
    pass_records(1);
    cr_expect(ring_trim(ring));
    cr_expect_eq(resident_pages(memory), 1);
    cr_expect_not(ring_trim(ring));
    cr_expect_eq(resident_pages(memory), 0);
}

Test(ring, trim_keeps_records_that_are_not_released)
{
    struct bytes record;

    open_large_ring();
    pass_records(1000);
    put_record("kept");
    ring_publish(ring);
    record = ring_peek(ring);
    ring_pop(ring);
    for (unsigned i = 0; i < 3; i++)
        cr_expect(ring_trim(ring));
    cr_expect(bytes_equal_str(record, "kept"));
}

Test(ring, wakes_only_a_sleeping_reader_and_only_once)
{
    put_record("one");
    cr_expect_not(ring_publish(ring), "the reader is awake");
    ring_bell_set(&bell);
    cr_expect_not(ring_publish(ring), "nothing new");
    put_record("two");
    cr_expect(ring_publish(ring));
    put_record("three");
    cr_expect_not(ring_publish(ring), "the reader has already been woken");
    ring_bell_set(&bell);
    ring_bell_clear(&bell);
    put_record("four");
    cr_expect_not(ring_publish(ring));
}

Test(ring, rings_of_one_reader_share_a_bell)
{
    struct ring *other = ring_open(CAPACITY, UINT32_MAX, &bell, 1);
    char *room;

    cr_assert_not_null(other);
    ring_bell_set(&bell);
    put_record("one");
    cr_expect(ring_publish(ring));
    room = ring_reserve(other, 0);
    cr_assert_not_null(room);
    ring_commit(other, 0, 1);
    cr_expect_not(ring_publish(other), "the first ring has already woken the reader");
    ring_close(other);
}

Test(ring, ring_is_active_from_a_publish_until_the_reader_finds_it_empty)
{
    put_record("one");
    cr_expect_eq(ring_bell_active(&bell), 0);
    ring_publish(ring);
    ring_set_idle(ring);
    cr_expect_eq(ring_bell_active(&bell), 1, "it has a record");
    take_record();
    ring_set_idle(ring);
    cr_expect_eq(ring_bell_active(&bell), 0);
}

Test(ring, waiting_writer_is_woken_when_half_of_the_ring_is_free)
{
    size_t popped = 0;
    bool was_woken = false;

    while (put_zeros(100)) {
    }
    ring_publish(ring);
    cr_expect(ring_wait_for_room(ring, 100));
    while (!was_woken && ring_peek(ring).data != NULL) {
        ring_pop(ring);
        popped++;
        was_woken = ring_release(ring);
        ring_check(ring);
    }
    cr_expect(was_woken);
    cr_expect_geq(popped, CAPACITY / 2 / (100 + 2 * RING_ALIGN));
    cr_expect_not_null(ring_peek(ring).data, "the writer is woken before the ring is empty");
    cr_expect(put_zeros(100));
    while (ring_peek(ring).data != NULL)
        ring_pop(ring);
    cr_expect_not(ring_release(ring), "the writer no longer waits");
}

/* Short records can take the reader as long as large ones. */
Test(ring, weighted_record_counts_as_several)
{
    struct ring *few = ring_open(CAPACITY, 4, &bell, 1);

    cr_assert_not_null(ring_reserve(few, 8));
    ring_commit(few, 8, 5);
    ring_publish(few);
    cr_expect_null(ring_reserve(few, 8));
    cr_expect_eq(ring_peek(few).len, 8);
    ring_pop(few);
    ring_release(few);
    cr_expect_not_null(ring_reserve(few, 8));
    ring_close(few);
}

Test(ring, writer_waits_also_for_too_many_short_records)
{
    struct ring *few = ring_open(CAPACITY, 4, &bell, 1);

    for (int i = 0; i < 4; i++) {
        cr_assert_not_null(ring_reserve(few, 1));
        ring_commit(few, 1, 1);
    }
    cr_expect_null(ring_reserve(few, 1));
    ring_publish(few);
    cr_expect(ring_wait_for_room(few, 1));
    ring_peek(few);
    ring_pop(few);
    cr_expect_not(ring_release(few), "only one was read");
    ring_peek(few);
    ring_pop(few);
    cr_expect(ring_release(few), "half were read");
    cr_expect_not_null(ring_reserve(few, 1));
    ring_check(few);
    ring_close(few);
}

Test(ring, writer_does_not_wait_if_there_is_room_again)
{
    while (put_zeros(100)) {
    }
    ring_publish(ring);
    while (ring_peek(ring).data != NULL)
        ring_pop(ring);
    cr_expect_not(ring_release(ring));
    cr_expect_not(ring_wait_for_room(ring, 100));
    cr_expect(put_zeros(100));
}

Test(ring, writer_waiting_for_the_largest_record_is_woken)
{
    for (size_t offset = 0; offset < CAPACITY; offset += 64) {
        bool was_woken = false;

        while (put_zeros(40)) {
        }
        ring_publish(ring);
        cr_assert(ring_wait_for_room(ring, ring_record_max(ring)));
        while (ring_peek(ring).data != NULL) {
            ring_pop(ring);
            was_woken = ring_release(ring) || was_woken;
        }
        cr_assert(was_woken);
        cr_assert(put_zeros(ring_record_max(ring)));
        ring_publish(ring);
        cr_assert_not_null(ring_peek(ring).data);
        ring_pop(ring);
        ring_release(ring);
    }
}

/* --- two threads -------------------------------------------------------------------------------
 * Both threads draw the same record lengths from one seed. The bytes of a record follow from its number. */

#define SEED 20261121

static uint64_t record_count;

static void fill(char *room, size_t len, uint64_t number)
{
    memset(room, (int)(number % 251), len);
    if (len >= sizeof number)
        memcpy(room, &number, sizeof number);
}

static bool is_intact(struct bytes record, uint64_t number)
{
    size_t begin = 0;

    if (record.len >= sizeof number) {
        if (memcmp(record.data, &number, sizeof number) != 0)
            return false;
        begin = sizeof number;
    }
    for (size_t i = begin; i < record.len; i++) {
        if ((unsigned char)record.data[i] != number % 251)
            return false;
    }
    return true;
}

static size_t random_len(struct random *random)
{
    return random_below(random, 8) == 0 ? random_below(random, 1000) : random_below(random, 60);
}

static void *write_many(void *arg)
{
    struct random random;

    (void)arg;
    random_init(&random, SEED);
    for (uint64_t number = 0; number < record_count; number++) {
        size_t len = random_len(&random);
        char *room;

        while ((room = ring_reserve(ring, len)) == NULL) {
            ring_publish(ring);
            sched_yield();
        }
        fill(room, len, number);
        ring_commit(ring, len, 1);
        if (number % 16 == 0)
            ring_publish(ring);
        if (number % 256 == 0)
            ring_trim(ring);
    }
    ring_publish(ring);
    return NULL;
}

static void exchange_records(uint64_t count)
{
    struct random random;
    pthread_t writer;
    uint64_t number = 0;

    record_count = count;
    random_init(&random, SEED);
    cr_assert_eq(pthread_create(&writer, NULL, write_many, NULL), 0);
    while (number < record_count) {
        struct bytes record;

        while ((record = ring_peek(ring)).data != NULL) {
            cr_assert_eq(record.len, random_len(&random), "record %llu",
                         (unsigned long long)number);
            cr_assert(is_intact(record, number), "record %llu", (unsigned long long)number);
            ring_pop(ring);
            number++;
        }
        ring_release(ring);
        sched_yield();
    }
    pthread_join(writer, NULL);
    cr_expect_not(ring_has_more(ring));
}

Test(ring, two_threads_exchange_a_million_records)
{
    exchange_records(1000000);
}

Test(ring, two_threads_exchange_records_while_a_large_ring_restarts_and_is_trimmed)
{
    open_large_ring();
    exchange_records(200000);
}

/* --- sleeping ----------------------------------------------------------------------------------
 * A sleeping thread spins on a counter that only a wake-up changes. That is much faster than sleeping in the kernel, so
 * the threads meet in the critical moment very often. In each round, one thread falls asleep while the other acts once.
 * If a wake-up is lost, both wait for ever, and the deadline reports it. */

#define ROUNDS 300000

struct sleeper {
    atomic_uint wakes; /* number of wake-ups */
    unsigned seen;     /* wake-ups that the sleeper has noticed */
};

static struct sleeper reader;
static struct sleeper writer;
static atomic_bool has_failed;

static void wake(struct sleeper *sleeper)
{
    atomic_fetch_add(&sleeper->wakes, 1);
}

/* Waits until <word> differs from <old>. False if that takes too long. */
static bool wait_for_change(atomic_uint *word, unsigned old)
{
    uint64_t deadline_ns = clock_now_ns() + DEADLINE_S * CLOCK_NS_PER_SEC;

    for (unsigned i = 1; atomic_load(word) == old; i++) {
        if (i % 256 != 0)
            continue;
        if (has_failed || clock_now_ns() > deadline_ns) {
            has_failed = true;
            return false;
        }
        sched_yield();
    }
    return true;
}

static bool sleep_until_woken(struct sleeper *sleeper)
{
    if (!wait_for_change(&sleeper->wakes, sleeper->seen))
        return false;
    sleeper->seen = atomic_load(&sleeper->wakes);
    return true;
}

/* Waits for a random, very short time, so that the threads meet at every point of the code. */
static void wait_a_random_moment(struct random *random)
{
    for (uint32_t i = random_below(random, 100); i > 0; i--)
        atomic_signal_fence(memory_order_seq_cst);
}

/* Reads one record. Sleeps as a shard does if there is none. False if it is not woken in time. */
static bool read_record_or_sleep(struct random *random)
{
    while (ring_bell_active(&bell) == 0 || ring_peek(ring).data == NULL) {
        wait_a_random_moment(random);
        ring_set_idle(ring);
        ring_bell_set(&bell);
        if ((ring_bell_active(&bell) == 0 || !ring_has_more(ring)) && !sleep_until_woken(&reader))
            return false;
        ring_bell_clear(&bell);
    }
    ring_pop(ring);
    return true;
}

static atomic_uint records_read;

static void *write_after_each_read(void *arg)
{
    struct random random;

    (void)arg;
    random_init(&random, SEED);
    for (unsigned round = 0; round < ROUNDS; round++) {
        if (round > 0 && !wait_for_change(&records_read, round - 1))
            return NULL;
        wait_a_random_moment(&random);
        if (ring_reserve(ring, 100) == NULL)
            return NULL;
        ring_commit(ring, 100, 1);
        if (ring_publish(ring))
            wake(&reader);
    }
    return NULL;
}

Test(ring, reader_is_woken_for_a_record_published_while_it_falls_asleep)
{
    struct random random;
    pthread_t thread;

    random_init(&random, SEED + 1);
    cr_assert_eq(pthread_create(&thread, NULL, write_after_each_read, NULL), 0);
    for (unsigned round = 0; round < ROUNDS; round++) {
        cr_assert(read_record_or_sleep(&random), "not woken in round %u", round);
        ring_release(ring);
        atomic_store(&records_read, round + 1);
    }
    pthread_join(thread, NULL);
}

/* The records are so large that the writer has to wait for room almost every time. */
static void *write_large_records(void *arg)
{
    struct random random;
    size_t len = ring_record_max(ring);

    (void)arg;
    random_init(&random, SEED);
    for (unsigned round = 0; round < ROUNDS; round++) {
        while (ring_reserve(ring, len) == NULL) {
            wait_a_random_moment(&random);
            if (ring_wait_for_room(ring, len) && !sleep_until_woken(&writer))
                return "the writer was not woken";
        }
        ring_commit(ring, len, 1);
        if (ring_publish(ring))
            wake(&reader);
    }
    return NULL;
}

Test(ring, writer_is_woken_for_room_released_while_it_falls_asleep)
{
    struct random random;
    pthread_t thread;
    void *error;

    random_init(&random, SEED + 1);
    cr_assert_eq(pthread_create(&thread, NULL, write_large_records, NULL), 0);
    for (unsigned round = 0; round < ROUNDS; round++) {
        cr_assert(read_record_or_sleep(&random), "not woken in round %u", round);
        wait_a_random_moment(&random);
        if (ring_release(ring))
            wake(&writer);
    }
    pthread_join(thread, &error);
    cr_expect_null(error, "%s", (const char *)error);
}
