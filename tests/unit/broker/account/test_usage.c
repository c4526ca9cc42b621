#include "node/broker/account/usage.h"

#include "tests/unit/broker/fixture.h"

#include <criterion/criterion.h>

/* The counters that other threads can read. */

TestSuite(usage, .fini = fixture_close);

static struct shard_stats sum_published(void)
{
    struct shard_stats sum = {0};

    for (unsigned i = 0; i < fixture.shard_count; i++)
        usage_add(&sum, &fixture.shards[i]->shown);
    return sum;
}

Test(usage, counters_of_all_shards_add_up)
{
    struct client *a;
    struct client *b;

    fixture_open(3);
    a = join(0);
    b = join(2);
    say(b, "SUB foo 1\r\n");
    say(a, "PUB foo 2\r\nhi\r\nPUB foo 3\r\nyou\r\n");
    say(b, "PUB foo 1\r\n!\r\n");
    cr_expect_eq(sum_published().in_msgs, 3);
    cr_expect_eq(sum_published().in_bytes, 6);
    cr_expect_eq(sum_published().out_msgs, 3);
    cr_expect_eq(sum_published().out_bytes, 6);
    cr_expect_eq(sum_published().forwarded, 2);
    cr_expect_eq(sum_published().delayed, 0);
}

Test(usage, counters_are_visible_after_usage_show)
{
    struct shard_stats stats = {.in_msgs = 1, .forwarded = 7};
    struct shard_stats_shown shown = {0};
    struct shard_stats sum = {.in_msgs = 10};

    fixture_open(1);
    usage_add(&sum, &shown);
    cr_expect_eq(sum.in_msgs, 10);
    usage_publish(&shown, &stats);
    usage_add(&sum, &shown);
    cr_expect_eq(sum.in_msgs, 11);
    cr_expect_eq(sum.forwarded, 7);
}
