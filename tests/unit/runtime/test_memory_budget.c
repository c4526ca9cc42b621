#include "node/runtime/system/memory_budget.h"

#include "tests/unit/base/machine.h"

#include <sys/mman.h>
#include <unistd.h>

static struct memory_budget budget = {.bytes = 1000};

Test(memory_budget, default_is_three_quarters_of_the_cgroup_limit)
{
    cr_expect_eq(memory_budget_default(1 << 30), 3 << 28);
    cr_expect_eq(memory_budget_default(CGROUP_NO_LIMIT), MEMORY_BUDGET_NONE);
}

Test(memory_budget, without_a_budget_the_level_is_always_normal)
{
    budget.bytes = MEMORY_BUDGET_NONE;
    cr_expect_eq(memory_budget_update(&budget, UINT64_MAX), MEMORY_NORMAL);
}

Test(memory_budget, level_rises_at_85_and_95_percent)
{
    cr_expect_eq(memory_budget_update(&budget, 849), MEMORY_NORMAL);
    cr_expect_eq(memory_budget_update(&budget, 850), MEMORY_HIGH);
    cr_expect_eq(memory_budget_update(&budget, 949), MEMORY_HIGH);
    cr_expect_eq(memory_budget_update(&budget, 950), MEMORY_CRITICAL);
    cr_expect_eq(memory_budget_update(&budget, 2000), MEMORY_CRITICAL);
}

Test(memory_budget, level_falls_at_90_and_80_percent)
{
    memory_budget_update(&budget, 960);
    cr_expect_eq(memory_budget_update(&budget, 940), MEMORY_CRITICAL);
    cr_expect_eq(memory_budget_update(&budget, 900), MEMORY_CRITICAL);
    cr_expect_eq(memory_budget_update(&budget, 899), MEMORY_HIGH);
    cr_expect_eq(memory_budget_update(&budget, 940), MEMORY_HIGH);
    cr_expect_eq(memory_budget_update(&budget, 800), MEMORY_HIGH);
    cr_expect_eq(memory_budget_update(&budget, 799), MEMORY_NORMAL);
    cr_expect_eq(memory_budget_update(&budget, 840), MEMORY_NORMAL);
}

Test(memory_budget, level_can_skip_a_step)
{
    cr_expect_eq(memory_budget_update(&budget, 990), MEMORY_CRITICAL);
    cr_expect_eq(memory_budget_update(&budget, 10), MEMORY_NORMAL);
}

Test(memory_budget, no_overflow_with_the_largest_numbers)
{
    budget.bytes = UINT64_MAX;
    cr_expect_eq(memory_budget_update(&budget, UINT64_MAX / 2), MEMORY_NORMAL);
    cr_expect_eq(memory_budget_update(&budget, UINT64_MAX), MEMORY_CRITICAL);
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

Test(memory_budget, few_messages_are_neither_slowed_nor_closed_in_a_full_node)
{
    budget.bytes = 1200;
    memory_budget_update(&budget, 1190);
    cr_expect_eq(memory_budget_level_for_messages(&budget, 99), MEMORY_NORMAL);
    cr_expect_eq(memory_budget_level_for_messages(&budget, 199), MEMORY_HIGH);
    cr_expect_eq(memory_budget_level_for_messages(&budget, 200), MEMORY_CRITICAL);
    memory_budget_update(&budget, 900);
    cr_expect_eq(memory_budget_level_for_messages(&budget, 800), MEMORY_NORMAL);
}
