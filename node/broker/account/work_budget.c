#include "node/broker/account/work_budget.h"

#include "lib/base/clock.h"

#define PAUSE_MAX_NS (WORK_PAUSE_MAX_MS * CLOCK_NS_PER_MS)

/* Two shards that charge at the same time may lose one charge, which does no harm. */
bool work_budget_charge(struct work_budget *budget, uint64_t now_ns, uint64_t work_ns)
{
    bool was_throttled = work_budget_throttled_ns(budget, now_ns) > 0;
    uint64_t before_ns = atomic_load(&budget->throttled_until_ns);
    uint64_t wait_ns =
        work_ns < PAUSE_MAX_NS ? 2 * work_ns + work_ns * work_ns / WORK_LONG_NS : PAUSE_MAX_NS;
    uint64_t until_ns = (before_ns > now_ns ? before_ns : now_ns) + work_ns + wait_ns;
    uint64_t latest_ns =
        was_throttled ? atomic_load(&budget->latest_end_ns) : now_ns + work_ns + PAUSE_MAX_NS;

    atomic_store(&budget->latest_end_ns, latest_ns);
    atomic_store(&budget->throttled_until_ns, until_ns < latest_ns ? until_ns : latest_ns);
    atomic_fetch_add(&budget->heavy_ns, work_ns);
    return !was_throttled && work_budget_throttled_ns(budget, now_ns) > 0;
}

void work_budget_extend(struct work_budget *budget, uint64_t until_ns)
{
    uint64_t latest_ns = atomic_load(&budget->latest_end_ns);

    if (until_ns > atomic_load(&budget->throttled_until_ns))
        atomic_store(&budget->throttled_until_ns, until_ns < latest_ns ? until_ns : latest_ns);
}

uint64_t work_budget_throttle_elsewhere(struct work_budget *budget, uint64_t now_ns,
                                        uint32_t throttle_ms)
{
    uint64_t before_ns = work_budget_wait_ns(budget, now_ns);
    uint64_t pause_ns =
        throttle_ms < WORK_PAUSE_MAX_MS ? throttle_ms * CLOCK_NS_PER_MS : PAUSE_MAX_NS;

    if (now_ns + pause_ns > atomic_load(&budget->throttled_elsewhere_until_ns))
        atomic_store(&budget->throttled_elsewhere_until_ns, now_ns + pause_ns);
    return pause_ns >= WORK_TOLERANCE_NS && pause_ns > before_ns ? pause_ns - before_ns : 0;
}
