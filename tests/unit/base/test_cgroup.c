#include "lib/base/cgroup.h"

#include "tests/unit/base/machine.h"

TestSuite(cgroup, .init = create_machine, .fini = delete_machine);

Test(cgroup, no_limit_without_cgroups)
{
    cr_expect_eq(cgroup_cpu_limit_milli(&folders), CGROUP_NO_LIMIT);
    cr_expect_eq(cgroup_memory_limit_bytes(&folders), CGROUP_NO_LIMIT);
}

Test(cgroup, reads_limits_of_version_2)
{
    write_machine_file("proc/self/cgroup", "0::/app.slice/natter\n");
    write_machine_file("cgroup/app.slice/natter/cpu.max", "150000 100000\n");
    write_machine_file("cgroup/app.slice/natter/memory.max", "1073741824\n");
    cr_expect_eq(cgroup_cpu_limit_milli(&folders), 1500);
    cr_expect_eq(cgroup_memory_limit_bytes(&folders), 1073741824);
}

Test(cgroup, max_means_no_limit)
{
    write_machine_file("proc/self/cgroup", "0::/natter\n");
    write_machine_file("cgroup/natter/cpu.max", "max 100000\n");
    write_machine_file("cgroup/natter/memory.max", "max\n");
    cr_expect_eq(cgroup_cpu_limit_milli(&folders), CGROUP_NO_LIMIT);
    cr_expect_eq(cgroup_memory_limit_bytes(&folders), CGROUP_NO_LIMIT);
}

Test(cgroup, tightest_limit_of_all_parents_applies)
{
    write_machine_file("proc/self/cgroup", "0::/a/b/c\n");
    write_machine_file("cgroup/a/b/c/cpu.max", "400000 100000\n");
    write_machine_file("cgroup/a/b/cpu.max", "max 100000\n");
    write_machine_file("cgroup/a/cpu.max", "250000 100000\n");
    write_machine_file("cgroup/a/b/memory.max", "500000\n");
    write_machine_file("cgroup/a/memory.max", "900000\n");
    cr_expect_eq(cgroup_cpu_limit_milli(&folders), 2500);
    cr_expect_eq(cgroup_memory_limit_bytes(&folders), 500000);
}

Test(cgroup, uses_the_root_if_the_path_does_not_exist_in_a_container)
{
    write_machine_file("proc/self/cgroup", "0::/docker/4f53cda18c2b\n");
    write_machine_file("cgroup/cpu.max", "200000 100000\n");
    write_machine_file("cgroup/memory.max", "268435456\n");
    cr_expect_eq(cgroup_cpu_limit_milli(&folders), 2000);
    cr_expect_eq(cgroup_memory_limit_bytes(&folders), 268435456);
}

Test(cgroup, uses_the_root_in_a_cgroup_namespace)
{
    write_machine_file("proc/self/cgroup", "0::/\n");
    write_machine_file("cgroup/cpu.max", "50000 100000\n");
    cr_expect_eq(cgroup_cpu_limit_milli(&folders), 500);
}

Test(cgroup, reads_limits_of_version_1)
{
    write_machine_file("proc/self/cgroup", "9:name=systemd:/x\n4:memory:/group/natter\n"
                                           "3:cpu,cpuacct:/group/natter\n2:cpuset:/\n0::/\n");
    write_machine_file("cgroup/cpu,cpuacct/group/natter/cpu.cfs_quota_us", "-1\n");
    write_machine_file("cgroup/cpu,cpuacct/group/natter/cpu.cfs_period_us", "100000\n");
    write_machine_file("cgroup/cpu,cpuacct/group/cpu.cfs_quota_us", "300000\n");
    write_machine_file("cgroup/cpu,cpuacct/group/cpu.cfs_period_us", "100000\n");
    write_machine_file("cgroup/memory/group/natter/memory.limit_in_bytes", "536870912\n");
    write_machine_file("cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
    cr_expect_eq(cgroup_cpu_limit_milli(&folders), 3000);
    cr_expect_eq(cgroup_memory_limit_bytes(&folders), 536870912);
}

Test(cgroup, huge_number_in_version_1_means_no_limit)
{
    write_machine_file("proc/self/cgroup", "4:memory:/\n");
    write_machine_file("cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
    cr_expect_eq(cgroup_memory_limit_bytes(&folders), CGROUP_NO_LIMIT);
}

Test(cgroup, reads_version_2_mounted_beside_version_1)
{
    write_machine_file("proc/self/cgroup", "1:name=systemd:/\n0::/natter\n");
    write_machine_file("cgroup/unified/natter/cpu.max", "100000 100000\n");
    cr_expect_eq(cgroup_cpu_limit_milli(&folders), 1000);
}

Test(cgroup, invalid_files_mean_no_limit)
{
    write_machine_file("proc/self/cgroup", "\n:\nno colons\n0::/a\n1:cpu\n");
    write_machine_file("cgroup/a/cpu.max", "much 0\n");
    write_machine_file("cgroup/cpu.max", "100000 0\n");
    write_machine_file("cgroup/a/memory.max", "");
    cr_expect_eq(cgroup_cpu_limit_milli(&folders), CGROUP_NO_LIMIT);
    cr_expect_eq(cgroup_memory_limit_bytes(&folders), CGROUP_NO_LIMIT);
}

Test(cgroup, memory_high_is_a_limit)
{
    write_machine_file("proc/self/cgroup", "0::/a/b\n");
    write_machine_file("cgroup/a/b/memory.max", "900000\n");
    write_machine_file("cgroup/a/b/memory.high", "max\n");
    cr_expect_eq(cgroup_memory_limit_bytes(&folders), 900000);
    write_machine_file("cgroup/a/memory.high", "500000\n");
    cr_expect_eq(cgroup_memory_limit_bytes(&folders), 500000);
}

Test(cgroup, version_1_has_the_limit_of_a_parent_outside_the_container)
{
    write_machine_file("proc/self/cgroup", "4:memory:/pod/natter\n");
    write_machine_file("cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
    write_machine_file("cgroup/memory/memory.stat",
                       "hierarchical_memory_limit 9223372036854771712\n");
    cr_expect_eq(cgroup_memory_limit_bytes(&folders), CGROUP_NO_LIMIT);
    write_machine_file("cgroup/memory/memory.stat", "rss 4096\nhierarchical_memory_limit 500000\n");
    cr_expect_eq(cgroup_memory_limit_bytes(&folders), 500000);
}

static void expect_kernel_memory(uint64_t object_bytes, uint64_t buffer_bytes, bool counts_buffers)
{
    struct cgroup_kernel_memory memory = cgroup_kernel_memory(&folders);

    cr_expect_eq(memory.object_bytes, object_bytes);
    cr_expect_eq(memory.buffer_bytes, buffer_bytes);
    cr_expect_eq(memory.counts_buffers, counts_buffers);
}

Test(cgroup, kernel_memory_is_that_of_the_own_group_even_if_it_is_zero)
{
    write_machine_file("proc/self/cgroup", "0::/pod/natter\n");
    write_machine_file("cgroup/pod/memory.stat", "anon 1\nsock 9000\nslab 9000\n");
    write_machine_file("cgroup/pod/natter/memory.stat",
                       "anon 1\nsock 2000\nslab_reclaimable 7\nslab 1000\n");
    expect_kernel_memory(1000, 2000, true);
    write_machine_file("cgroup/pod/natter/memory.stat", "anon 1\nsock 0\nslab 0\n");
    expect_kernel_memory(0, 0, true);
}

Test(cgroup, group_without_the_memory_controller_is_charged_to_its_parent)
{
    write_machine_file("proc/self/cgroup", "0::/pod/natter\n");
    write_machine_file("cgroup/pod/natter/cpu.max", "max 100000\n");
    expect_kernel_memory(0, 0, false);
    write_machine_file("cgroup/memory.stat", "sock 9000\nslab 9000\n");
    write_machine_file("cgroup/pod/memory.stat", "sock 2000\nslab 1000\n");
    expect_kernel_memory(1000, 2000, true);
}

Test(cgroup, version_1_counts_kernel_objects_but_no_buffers)
{
    write_machine_file("proc/self/cgroup", "4:memory:/natter\n0::/\n");
    write_machine_file("cgroup/memory/natter/memory.stat", "cache 4096\nrss 4096\n");
    write_machine_file("cgroup/memory/memory.kmem.usage_in_bytes", "9000\n");
    write_machine_file("cgroup/memory/natter/memory.kmem.usage_in_bytes", "1000\n");
    expect_kernel_memory(1000, 0, false);
    write_machine_file("cgroup/memory/natter/memory.kmem.usage_in_bytes", "0\n");
    expect_kernel_memory(0, 0, false);
}
