/* Rate limits of users and accounts. */
#include "node/config/rate_limit.h"

#include "lib/base/clock.h"

#include <criterion/criterion.h>

#define START (99 * CLOCK_NS_PER_SEC)
#define MS CLOCK_NS_PER_MS

static struct rate_limit rate_limit;

Test(rate_limit, limits_messages_and_bytes)
{
    rate_limit_init(&rate_limit, &(struct rate_limit_limits){.messages_per_second = 10,
                                                             .bytes_per_second = 1000});
    cr_expect_eq(rate_limit_take(&rate_limit, START, 900), 0);
    cr_expect_eq(rate_limit_take(&rate_limit, START, 200), 100 * MS);
    for (int i = 0; i < 9; i++)
        cr_expect_eq(rate_limit_take(&rate_limit, START, 0), 0);
    cr_expect_eq(rate_limit_take(&rate_limit, START, 0), 100 * MS);
}

Test(rate_limit, takes_from_both_buckets_or_neither)
{
    rate_limit_init(&rate_limit, &(struct rate_limit_limits){.messages_per_second = 10,
                                                             .bytes_per_second = 1000});
    cr_expect_eq(rate_limit_take(&rate_limit, START, 1000), 0);
    for (int i = 0; i < 100; i++)
        cr_expect_eq(rate_limit_take(&rate_limit, START, 1), MS);
    for (int i = 0; i < 9; i++)
        cr_expect_eq(rate_limit_take(&rate_limit, START, 0), 0);
    for (int i = 0; i < 100; i++)
        cr_expect_eq(rate_limit_take(&rate_limit, START + 50 * MS, 1), 50 * MS);
    cr_expect_eq(rate_limit_take(&rate_limit, START + 100 * MS, 100), 0);
}

Test(rate_limit, bursts_have_separate_limits)
{
    rate_limit_init(&rate_limit, &(struct rate_limit_limits){.messages_per_second = 10,
                                                             .bytes_per_second = 1000,
                                                             .messages_burst = 2,
                                                             .bytes_burst = 5000});
    cr_expect_eq(rate_limit_take(&rate_limit, START, 5000), 0);
    cr_expect_eq(rate_limit_take(&rate_limit, START, 1), MS);
    cr_expect_eq(rate_limit_take(&rate_limit, START, 0), 0);
    cr_expect_eq(rate_limit_take(&rate_limit, START, 0), 100 * MS);
}

Test(rate_limit, zero_means_unlimited)
{
    rate_limit_init(&rate_limit, &(struct rate_limit_limits){0});
    cr_expect_eq(rate_limit_take(&rate_limit, START, UINT64_MAX), 0);
    cr_expect_eq(rate_limit_take(&rate_limit, START, UINT64_MAX), 0);
}
