#include "node/runtime/system/meter.h"

#include "lib/base/clock.h"

#include <criterion/criterion.h>

Test(meter, reports_cpu_time_as_a_share_of_elapsed_time)
{
    struct meter meter = {.at_ns = 10 * CLOCK_NS_PER_SEC, .cpu_ns = 3 * CLOCK_NS_PER_SEC};

    cr_expect_float_eq(meter_update(&meter, 4 * CLOCK_NS_PER_SEC, 12 * CLOCK_NS_PER_SEC), 50.0,
                       0.01);
    cr_expect_float_eq(meter_update(&meter, 8 * CLOCK_NS_PER_SEC, 14 * CLOCK_NS_PER_SEC), 200.0,
                       0.01, "two processors");
    cr_expect_float_eq(meter_update(&meter, 8 * CLOCK_NS_PER_SEC, 15 * CLOCK_NS_PER_SEC), 0.0,
                       0.01);
}

Test(meter, returns_the_previous_value_after_a_short_interval)
{
    struct meter meter = {.cpu_ns = 0};
    uint64_t soon_ns = CLOCK_NS_PER_SEC + METER_INTERVAL_MIN_NS - 1;

    meter_update(&meter, CLOCK_NS_PER_SEC / 4, CLOCK_NS_PER_SEC);
    cr_expect_float_eq(meter_update(&meter, CLOCK_NS_PER_SEC / 2, soon_ns), 25.0, 0.01);
    cr_expect_float_eq(meter_update(&meter, CLOCK_NS_PER_SEC / 2, 2 * CLOCK_NS_PER_SEC), 25.0, 0.01,
                       "includes the time used since the last calculation");
}

Test(meter, measures_this_process)
{
    struct meter meter;
    struct usage usage = {0};

    meter_init(&meter, &system_dirs_usual);
    meter_read(&meter, &usage);
    cr_expect_gt(usage.mem_bytes, 100000);
    cr_expect_geq(usage.cores, 1);
    cr_expect_gt(usage.started_wall_ns, UINT64_C(1500000000) * CLOCK_NS_PER_SEC);
    cr_expect_geq(usage.wall_ns, usage.started_wall_ns);
    cr_expect_geq(usage.cpu_percent, 0.0);
}

Test(meter, reports_no_memory_without_proc_statm)
{
    struct system_dirs nowhere = {.proc = "/nonexistent", .cgroup = "/nonexistent"};
    struct meter meter;
    struct usage usage = {.mem_bytes = 7};

    meter_init(&meter, &nowhere);
    meter_read(&meter, &usage);
    cr_expect_eq(usage.mem_bytes, 0);
}
