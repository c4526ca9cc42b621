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

Test(cgroup, kernel_memory_is_that_of_the_own_group)
{
    write_machine_file("proc/self/cgroup", "0::/pod/natter\n");
    write_machine_file("cgroup/pod/memory.stat", "anon 1\nkernel 9000\nsock 9000\n");
    write_machine_file("cgroup/pod/natter/memory.stat",
                       "anon 123\nfile 456\nkernel 1000\nkernel_stack 77\nsock 2000\nshmem 5\n");
    cr_expect_eq(cgroup_kernel_memory_bytes(&folders), 3000);
    cr_expect_eq(cgroup_kernel_object_bytes(&folders), 1000);
}

Test(cgroup, version_1_counts_kernel_objects_but_no_buffers)
{
    write_machine_file("proc/self/cgroup", "4:memory:/natter\n");
    write_machine_file("cgroup/memory/natter/memory.stat", "cache 4096\nrss 4096\n");
    write_machine_file("cgroup/memory/memory.kmem.usage_in_bytes", "9000\n");
    write_machine_file("cgroup/memory/natter/memory.kmem.usage_in_bytes", "1000\n");
    cr_expect_eq(cgroup_kernel_memory_bytes(&folders), 0);
    cr_expect_eq(cgroup_kernel_object_bytes(&folders), 1000);
}
