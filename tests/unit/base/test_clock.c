#include "lib/base/clock.h"

#include <criterion/criterion.h>
#include <time.h>

Test(clock, monotonic_time_never_decreases)
{
    uint64_t before = clock_now_ns();

    for (int i = 0; i < 100000; i++) {
        uint64_t now = clock_now_ns();

        cr_assert_geq(now, before);
        before = now;
    }
}

Test(clock, monotonic_time_advances)
{
    uint64_t start = clock_now_ns();
    unsigned readings = 0;

    while (clock_now_ns() == start)
        cr_assert_lt(readings++, 100000000);
}

Test(clock, wall_time_matches_the_system_clock)
{
    uint64_t before = (uint64_t)time(NULL);
    uint64_t wall = clock_wall_ns() / CLOCK_NS_PER_SEC;

    /* time() may lag by a tick of the kernel's coarse clock. */
    cr_expect_geq(wall, before);
    cr_expect_leq(wall, (uint64_t)time(NULL) + 1);
}

Test(clock, time_is_written_as_rfc3339)
{
    char text[CLOCK_TEXT_SIZE];

    clock_write(0, text);
    cr_expect_str_eq(text, "1970-01-01T00:00:00.000Z");
    clock_write(UINT64_C(1796079326) * CLOCK_NS_PER_SEC + 123456789, text);
    cr_expect_str_eq(text, "2026-11-30T22:55:26.123Z");
    clock_write(UINT64_C(951782400) * CLOCK_NS_PER_SEC + 999 * CLOCK_NS_PER_MS, text);
    cr_expect_str_eq(text, "2000-02-29T00:00:00.999Z");
    clock_write(UINT64_MAX, text);
    cr_expect_str_eq(text, "2554-07-21T23:34:33.709Z", "the latest time that 64 bits can hold");
}
