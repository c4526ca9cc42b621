#include "node/runtime/loop/polling.h"

#include "lib/base/cgroup.h"
#include "lib/base/clock.h"

#define WAKE_UP_NS 20000 /* what a successful poll saves */
#define DECAY_NS 500     /* for each wait without a poll: useless polls cost this much on average */
#define WASTED_NS_ALLOWED 200000
#define WASTED_NS_MAX 700000 /* if other processes take the CPU, one wait in 1,000 is a poll */

bool polling_is_affordable(struct polling *polling, const struct system_dirs *dirs, uint64_t now_ns)
{
    if (now_ns >= polling->cpu_limit_due_ns) {
        polling->cpu_limit_milli = cgroup_cpu_limit_milli(dirs);
        polling->cpu_limit_due_ns = now_ns + 10 * CLOCK_NS_PER_SEC;
    }
    return polling->cpu_limit_milli == CGROUP_NO_LIMIT || polling->cpu_limit_milli >= 1000;
}

static void reduce_waste(uint64_t *wasted_ns, uint64_t ns)
{
    *wasted_ns -= ns < *wasted_ns ? ns : *wasted_ns;
}

static void end_poll(struct polling *polling, uint64_t took_ns, bool has_found_work)
{
    uint64_t *wasted_ns = &polling->wasted_ns[polling->waits_left];

    if (has_found_work && took_ns < 2 * POLLING_NS)
        reduce_waste(wasted_ns, WAKE_UP_NS);
    else
        *wasted_ns = *wasted_ns + took_ns < WASTED_NS_MAX ? *wasted_ns + took_ns : WASTED_NS_MAX;
    polling->spent_ns += took_ns < POLLING_NS ? took_ns : POLLING_NS;
    polling->begun_ns = 0;
}

static void begin_wait(struct polling *polling, uint64_t now_ns)
{
    uint64_t *wasted_ns = &polling->wasted_ns[--polling->waits_left];

    if (*wasted_ns < WASTED_NS_ALLOWED)
        polling->begun_ns = now_ns;
    else
        reduce_waste(wasted_ns, DECAY_NS);
}

bool polling_goes_on(struct polling *polling, const struct polling_turn *turn)
{
    bool has_worked = turn->work_ns > 0 || turn->has_request;
    uint64_t took_ns = turn->begun_ns - polling->begun_ns;

    if (polling->begun_ns != 0 && (has_worked || took_ns >= POLLING_NS))
        end_poll(polling, took_ns, has_worked);
    if (turn->has_request)
        polling->waits_left = POLLING_WAITS;
    if (has_worked && polling->waits_left > 0)
        begin_wait(polling, turn->begun_ns + turn->work_ns);
    return polling->begun_ns != 0;
}
