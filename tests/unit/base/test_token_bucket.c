#include "lib/base/token_bucket.h"

#include "lib/base/clock.h"

#include <criterion/criterion.h>
#include <pthread.h>

#define START (12345 * CLOCK_NS_PER_SEC)
#define MS CLOCK_NS_PER_MS

static struct token_bucket bucket;

static uint64_t take(uint64_t after_ms, uint64_t count)
{
    return token_bucket_take(&bucket, START + after_ms * MS, count);
}

Test(token_bucket, default_burst_is_one_second_then_the_rate_applies)
{
    token_bucket_init(&bucket, 1000, 0);
    for (int i = 0; i < 1000; i++)
        cr_assert_eq(take(0, 1), 0, "%d", i);
    cr_expect_eq(take(0, 1), MS);
    cr_expect_eq(take(0, 10), 10 * MS);
    cr_expect_eq(take(1, 1), 0);
    cr_expect_eq(take(1, 1), MS);
    cr_expect_eq(take(11, 10), 0);
    cr_expect_eq(take(11, 1), MS);
}

Test(token_bucket, idle_bucket_holds_at_most_its_burst)
{
    token_bucket_init(&bucket, 1000, 5);
    cr_expect_eq(take(0, 5), 0);
    cr_expect_eq(take(3600000, 5), 0);
    cr_expect_eq(take(3600000, 1), MS);
}

Test(token_bucket, refused_take_costs_nothing)
{
    token_bucket_init(&bucket, 1000, 5);
    cr_expect_eq(take(0, 4), 0);
    for (int i = 0; i < 100; i++)
        cr_expect_eq(take(0, 2), MS);
    cr_expect_eq(take(0, 1), 0);
}

Test(token_bucket, deficit_is_the_time_to_refill_what_was_reserved_beyond_the_burst)
{
    token_bucket_init(&bucket, 1000, 5);
    cr_expect_eq(token_bucket_deficit_ns(&bucket, START), 0);
    token_bucket_reserve(&bucket, START, 5);
    cr_expect_eq(token_bucket_deficit_ns(&bucket, START), 0);
    token_bucket_reserve(&bucket, START, 3);
    cr_expect_eq(token_bucket_deficit_ns(&bucket, START), 3 * MS);
    cr_expect_eq(token_bucket_deficit_ns(&bucket, START + MS), 2 * MS);
    cr_expect_eq(token_bucket_deficit_ns(&bucket, START + 4 * MS), 0);
}

Test(token_bucket, returned_wait_is_exact)
{
    token_bucket_init(&bucket, 700, 3);
    for (uint64_t now = START, i = 0; i < 1000; i++) {
        uint64_t wait_ns = token_bucket_take(&bucket, now, 1 + i % 3);

        if (wait_ns > 0) {
            cr_assert_gt(token_bucket_take(&bucket, now + wait_ns - 1, 1 + i % 3), 0);
            now += wait_ns;
            cr_assert_eq(token_bucket_take(&bucket, now, 1 + i % 3), 0);
        }
    }
}

Test(token_bucket, full_bucket_grants_more_than_a_burst_and_later_callers_wait)
{
    token_bucket_init(&bucket, 1000, 100);
    cr_expect_eq(take(0, 1), 0);
    cr_expect_eq(take(0, 5000), MS);
    cr_expect_eq(take(1, 5000), 0);
    cr_expect_eq(take(1, 1), 4901 * MS);
    cr_expect_eq(take(4902, 1), 0);
}

Test(token_bucket, reservations_are_served_in_order)
{
    token_bucket_init(&bucket, 1000, 10);
    cr_expect_eq(token_bucket_reserve(&bucket, START, 10), 0);
    cr_expect_eq(token_bucket_reserve(&bucket, START, 500), 10 * MS, "it waits for a full bucket");
    cr_expect_eq(token_bucket_reserve(&bucket, START, 1), 501 * MS);
    cr_expect_eq(token_bucket_reserve(&bucket, START + 100 * MS, 2), 403 * MS);
    cr_expect_eq(take(100, 1), 404 * MS);
    token_bucket_give_back(&bucket, 500);
    cr_expect_eq(take(4, 1), 0);
}

Test(token_bucket, rate_zero_means_no_limit)
{
    token_bucket_init(&bucket, 0, 0);
    for (int i = 0; i < 10; i++)
        cr_expect_eq(take(0, UINT64_MAX), 0);
    token_bucket_give_back(&bucket, 1);
}

Test(token_bucket, returned_tokens_can_be_taken_again)
{
    token_bucket_init(&bucket, 1000, 10);
    cr_expect_eq(take(0, 10), 0);
    token_bucket_give_back(&bucket, 4);
    cr_expect_eq(take(0, 5), MS);
    cr_expect_eq(take(0, 4), 0);
    cr_expect_eq(take(0, 1), MS);
}

Test(token_bucket, rate_holds_at_any_size)
{
    static const uint64_t rates[] = {1, 3, 999, 1000000, 999999937, TOKEN_RATE_MAX};

    for (size_t i = 0; i < sizeof rates / sizeof rates[0]; i++) {
        uint64_t piece = rates[i] / 7 + 1;
        uint64_t taken = 0;

        token_bucket_init(&bucket, rates[i], piece);
        for (uint64_t ms = 0; ms < 100000; ms += 10)
            taken += take(ms, piece) == 0 ? piece : 0;
        cr_expect_leq(taken, 100 * rates[i] + 2 * piece, "%llu", (unsigned long long)rates[i]);
        cr_expect_geq(taken, 93 * rates[i], "%llu of %llu", (unsigned long long)taken,
                      (unsigned long long)rates[i]);
    }
}

Test(token_bucket, huge_counts_and_late_clocks_are_handled)
{
    token_bucket_init(&bucket, 1, UINT64_MAX);
    cr_expect_eq(take(0, TOKEN_BURST_SECONDS_MAX), 0);
    cr_expect_gt(take(0, 1), 0);
    token_bucket_init(&bucket, 1, 0);
    cr_expect_eq(take(0, UINT64_MAX), 0);
    cr_expect_gt(take(0, UINT64_MAX), 0);
    token_bucket_init(&bucket, 1000, 10);
    cr_expect_eq(take(5, 10), 0);
    cr_expect_eq(take(0, 1), 6 * MS);
    cr_expect_eq(take(6, 1), 0);
}

#define TAKERS 4

static void *take_from_thread(void *arg)
{
    uint64_t *taken = arg;

    for (int i = 0; i < 20000; i++)
        *taken += take(0, 1) == 0;
    return NULL;
}

Test(token_bucket, threads_together_get_no_more_than_the_rate)
{
    pthread_t threads[TAKERS];
    uint64_t taken[TAKERS] = {0};
    uint64_t total = 0;

    token_bucket_init(&bucket, 30000, 0);
    for (int i = 0; i < TAKERS; i++)
        cr_assert_eq(pthread_create(&threads[i], NULL, take_from_thread, &taken[i]), 0);
    for (int i = 0; i < TAKERS; i++) {
        pthread_join(threads[i], NULL);
        total += taken[i];
    }
    cr_expect_geq(total, 29999); /* 33333.3 ns each, rounded up */
    cr_expect_leq(total, 30000);
}
