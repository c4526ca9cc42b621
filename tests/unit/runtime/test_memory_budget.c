#include "node/runtime/system/memory_budget.h"

#include "tests/unit/base/machine.h"

#include <sys/mman.h>
#include <unistd.h>

static struct memory_budget budget = {.bytes = 1000};

Test(memory_budget, default_is_three_quarters_of_the_limit)
{
    cr_expect_eq(memory_budget_default(1 << 30), 3 << 28);
}

static void expect_limit(uint64_t bytes, bool is_of_cgroup)
{
    struct memory_limit limit = memory_limit_read(&folders);

    cr_expect_eq(limit.bytes, bytes);
    cr_expect_eq(limit.is_of_cgroup, is_of_cgroup);
}

Test(memory_budget, limit_is_the_lower_of_machine_and_cgroup, .init = create_machine,
     .fini = delete_machine)
{
    write_machine_file("proc/meminfo", "MemTotal:        1048576 kB\nMemFree:           1024 kB\n");
    expect_limit(1 << 30, false);
    write_machine_file("proc/self/cgroup", "0::/\n");
    write_machine_file("cgroup/memory.max", "2147483648\n");
    expect_limit(1 << 30, false);
    write_machine_file("cgroup/memory.max", "268435456\n");
    expect_limit(1 << 28, true);
}

Test(memory_budget, has_a_limit_without_proc, .init = create_machine, .fini = delete_machine)
{
    expect_limit((uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE), false);
}

Test(memory_budget, kernel_objects_count_only_as_far_as_sockets_explain_them)
{
    struct cgroup_kernel_memory kernel = {.object_bytes = 90 << 20};

    cr_expect_lt(memory_budget_count_kernel(kernel, 10, 96 << 20, 128 << 20).object_bytes, 1 << 20);
    kernel.object_bytes = 15'000'000;
    cr_expect_eq(memory_budget_count_kernel(kernel, 10'000, 96 << 20, 128 << 20).object_bytes,
                 15'000'000);
}

Test(memory_budget, kernel_memory_counts_beyond_the_room_that_max_memory_leaves)
{
    static const struct {
        uint64_t budget, objects, buffers;
    } cases[] = {{400, 10, 50}, {300, 10, 50}, {295, 5, 50}, {260, 0, 20}, {100, 0, 0}};

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct cgroup_kernel_memory counted = memory_budget_count_kernel(
            (struct cgroup_kernel_memory){.object_bytes = 10, .buffer_bytes = 50}, 1,
            cases[i].budget, 400);

        cr_expect_eq(counted.object_bytes, cases[i].objects, "case %zu", i);
        cr_expect_eq(counted.buffer_bytes, cases[i].buffers, "case %zu", i);
    }
}

static bool is_high_at(uint64_t used_bytes)
{
    memory_budget_update(&budget, used_bytes);
    return budget.is_high;
}

Test(memory_budget, memory_is_high_from_85_percent_until_it_falls_below_80)
{
    cr_expect_not(is_high_at(849));
    cr_expect(is_high_at(850));
    cr_expect(is_high_at(2000));
    cr_expect(is_high_at(800));
    cr_expect_not(is_high_at(799));
    cr_expect_not(is_high_at(840));
}

Test(memory_budget, no_overflow_with_the_largest_numbers)
{
    budget.bytes = UINT64_MAX;
    cr_expect_not(is_high_at(UINT64_MAX / 2));
    cr_expect(is_high_at(UINT64_MAX));
}

/* There is no upper bound, because a sanitizer needs extra memory for touched pages. */
Test(memory_budget, used_memory_grows_with_touched_pages)
{
    enum { SIZE = 32 << 20 };
    uint64_t before;
    uint64_t after;
    char *memory = mmap(NULL, SIZE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

    cr_assert(memory != MAP_FAILED);
    cr_assert(memory_used_bytes(&system_dirs_usual, &before));
    memset(memory, 1, SIZE);
    cr_assert(memory_used_bytes(&system_dirs_usual, &after));
    cr_expect_geq(after - before, SIZE - (1 << 20));
    munmap(memory, SIZE);
}

Test(memory_budget, counts_resident_memory_only, .init = create_machine, .fini = delete_machine)
{
    uint64_t used;

    write_machine_file("proc/self/statm", "5000 250 100 20 0 300 0\n");
    cr_assert(memory_used_bytes(&folders, &used));
    cr_expect_eq(used, 250 * (uint64_t)sysconf(_SC_PAGESIZE));
}

Test(memory_budget, fails_without_proc_statm)
{
    struct system_dirs nowhere = {.proc = "/no/such/folder", .cgroup = "/no/such/folder"};
    uint64_t used = 7;

    cr_expect_not(memory_used_bytes(&nowhere, &used));
    cr_expect_eq(used, 7);
}

Test(memory_budget, pressure_needs_high_memory_and_a_twelfth_of_it_in_messages)
{
    budget.bytes = 1200;
    memory_budget_update(&budget, 1190);
    cr_expect_not(memory_budget_is_under_pressure(&budget, 99));
    cr_expect(memory_budget_is_under_pressure(&budget, 100));
    memory_budget_update(&budget, 900);
    cr_expect_not(memory_budget_is_under_pressure(&budget, 800));
}
