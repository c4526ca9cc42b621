#include "node/runtime/system/cpus.h"

#include "lib/base/cgroup.h"

#include <criterion/criterion.h>
#include <sched.h>

Test(cpus, affinity_mask_limits_the_cpus)
{
    struct cpu_mask all;
    struct cpu_mask one;
    cpu_set_t only;
    uint64_t first = 0;

    cpus_allowed(&all);
    cr_assert_gt(all.count, 0);
    while (!cpu_mask_has(&all, first))
        first++;
    CPU_ZERO(&only);
    CPU_SET(first, &only);
    cr_assert_eq(sched_setaffinity(0, sizeof only, &only), 0);
    cpus_allowed(&one);
    cr_expect_eq(one.count, 1);
    cr_expect(cpu_mask_has(&one, first));
    cr_expect_not(cpu_mask_has(&one, first + 1));
    cr_expect_not(cpu_mask_has(&one, CPUS_MAX));
    cr_expect_eq(cpus_usable(&system_dirs_usual), 1);
}

Test(cpus, cgroup_limit_is_rounded_up)
{
    cr_expect_eq(cpus_usable_of(8, 1500), 2);
    cr_expect_eq(cpus_usable_of(8, 2000), 2);
    cr_expect_eq(cpus_usable_of(8, 2001), 3);
    cr_expect_eq(cpus_usable_of(8, 100), 1);
    cr_expect_eq(cpus_usable_of(8, 1), 1);
}

Test(cpus, cgroup_limit_above_the_affinity_mask_is_ignored)
{
    cr_expect_eq(cpus_usable_of(2, 64000), 2);
    cr_expect_eq(cpus_usable_of(2, UINT64_MAX), 2);
    cr_expect_eq(cpus_usable_of(4, CGROUP_NO_LIMIT), 4);
}
