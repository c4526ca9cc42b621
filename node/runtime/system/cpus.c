#include "node/runtime/system/cpus.h"

#include "lib/base/cgroup.h"

#include <assert.h>
#include <sched.h>

static_assert(sizeof(unsigned long) == sizeof(uint64_t), "the kernel's masks are words of 64 bits");

bool cpu_mask_has(const struct cpu_mask *set, uint64_t number)
{
    return number < CPUS_MAX && (set->bits[number / 64] >> (number % 64) & 1) != 0;
}

/* If the system does not say, assume one CPU. */
void cpus_allowed(struct cpu_mask *out)
{
    *out = (struct cpu_mask){0};
    if (sched_getaffinity(0, sizeof out->bits, (cpu_set_t *)(void *)out->bits) == 0) {
        for (size_t i = 0; i < CPUS_MAX / 64; i++)
            out->count += (unsigned)__builtin_popcountll(out->bits[i]);
    }
    if (out->count == 0) {
        out->bits[0] = 1;
        out->count = 1;
    }
}

unsigned cpus_usable_of(unsigned allowed, uint64_t quota_milli)
{
    uint64_t by_quota = quota_milli / 1000 + (quota_milli % 1000 != 0);

    assert(allowed > 0);
    if (quota_milli == CGROUP_NO_LIMIT || by_quota >= allowed)
        return allowed;
    return (unsigned)by_quota;
}

unsigned cpus_usable(const struct system_dirs *dirs)
{
    struct cpu_mask allowed;

    cpus_allowed(&allowed);
    return cpus_usable_of(allowed.count, cgroup_cpu_limit_milli(dirs));
}
