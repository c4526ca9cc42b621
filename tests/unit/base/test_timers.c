#include "lib/base/timers.h"

#include "lib/base/random.h"

#include <criterion/criterion.h>

Test(timers, empty_heap_has_no_memory_and_is_never_due)
{
    struct timers ts = {0};

    timers_check(&ts);
    cr_expect_eq(timers_next_due(&ts), TIMERS_NEVER);
    cr_expect_null(timers_take_due(&ts, UINT64_MAX));
    cr_expect_null(ts.heap);
    timers_fini(&ts);
}

Test(timers, timers_expire_in_order_of_their_deadlines)
{
    struct timer late = {0}, early = {0}, middle = {0};
    struct timers ts = {0};

    cr_assert(timers_set(&ts, &late, 300));
    cr_assert(timers_set(&ts, &early, 100));
    cr_assert(timers_set(&ts, &middle, 200));
    cr_expect_eq(timers_next_due(&ts), 100);
    cr_expect_eq(timers_take_due(&ts, 250), &early);
    cr_expect_eq(timers_take_due(&ts, 250), &middle);
    cr_expect_null(timers_take_due(&ts, 250));
    cr_expect_eq(timers_take_due(&ts, 300), &late, "due exactly at its deadline");
    cr_expect_null(ts.heap);
}

Test(timers, expired_timer_is_idle_and_can_be_set_again)
{
    struct timer ping = {0};
    struct timers ts = {0};

    for (uint64_t now = 1; now < 10; now++) {
        cr_assert(timers_set(&ts, &ping, now));
        cr_expect(timer_is_set(&ping));
        cr_expect_eq(timers_take_due(&ts, now), &ping);
        cr_expect_not(timer_is_set(&ping));
    }
}

Test(timers, setting_a_timer_again_moves_it)
{
    struct timer a = {0}, b = {0};
    struct timers ts = {0};

    cr_assert(timers_set(&ts, &a, 100));
    cr_assert(timers_set(&ts, &b, 200));
    cr_assert(timers_set(&ts, &a, 300));
    cr_expect_eq(timers_next_due(&ts), 200);
    cr_assert(timers_set(&ts, &a, 150));
    cr_expect_eq(timers_next_due(&ts), 150);
    cr_expect_eq(ts.count, 2);
    timers_fini(&ts);
    cr_expect_not(timer_is_set(&a));
    cr_expect_not(timer_is_set(&b));
}

Test(timers, cancelled_timer_never_expires)
{
    struct timer a = {0}, b = {0};
    struct timers ts = {0};

    cr_assert(timers_set(&ts, &a, 100));
    cr_assert(timers_set(&ts, &b, 200));
    timers_cancel(&ts, &a);
    timers_cancel(&ts, &a); /* idle already: nothing happens */
    cr_expect_not(timer_is_set(&a));
    cr_expect_eq(timers_take_due(&ts, 1000), &b);
    cr_expect_null(timers_take_due(&ts, 1000));
}

enum { ALARMS = 500 };

/* The expected state: a deadline for each timer, TIMERS_NEVER if idle. */
struct alarms {
    struct timer timers[ALARMS];
    uint64_t due_ns[ALARMS];
};

static uint64_t earliest_deadline(const struct alarms *a)
{
    uint64_t first = TIMERS_NEVER;

    for (int i = 0; i < ALARMS; i++)
        first = a->due_ns[i] < first ? a->due_ns[i] : first;
    return first;
}

static void take_due_timers(struct timers *ts, struct alarms *a, uint64_t now)
{
    struct timer *t;

    while ((t = timers_take_due(ts, now)) != NULL) {
        size_t i = (size_t)(t - a->timers);

        cr_assert_eq(a->due_ns[i], earliest_deadline(a));
        cr_assert_leq(a->due_ns[i], now);
        a->due_ns[i] = TIMERS_NEVER;
    }
    cr_assert(earliest_deadline(a) > now);
}

Test(timers, heap_agrees_with_an_array_model)
{
    static struct alarms a;
    struct timers ts = {0};
    struct random r;
    uint64_t now = 0;

    random_init(&r, 42);
    for (int i = 0; i < ALARMS; i++)
        a.due_ns[i] = TIMERS_NEVER;
    for (int step = 0; step < 20000; step++) {
        uint32_t i = random_below(&r, ALARMS);
        uint32_t what = random_below(&r, 100);

        if (what < 60) {
            a.due_ns[i] = now + random_below(&r, 1000);
            cr_assert(timers_set(&ts, &a.timers[i], a.due_ns[i]));
        } else if (what < 80) {
            a.due_ns[i] = TIMERS_NEVER;
            timers_cancel(&ts, &a.timers[i]);
        } else {
            /* Sometimes advance far, so that the heap empties and shrinks. */
            now += random_below(&r, what == 99 ? 2000 : 4);
            take_due_timers(&ts, &a, now);
        }
        cr_assert_eq(timers_next_due(&ts), earliest_deadline(&a), "step %d", step);
        timers_check(&ts);
    }
    timers_fini(&ts);
}
