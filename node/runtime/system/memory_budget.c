#include "node/runtime/system/memory_budget.h"

#include "lib/base/minmax.h"

#include <assert.h>
#include <malloc.h>
#include <stdio.h>
#include <unistd.h>

static_assert(MEMORY_HIGH_LEAVE < MEMORY_HIGH_ENTER, "or <is_high> changes constantly");

#define MESSAGES_PART_MIN 12

/* The kernel's objects for a socket take 1.5 to 4 kB, depending on its version. */
constexpr uint64_t SOCKET_OBJECT_BYTES_MAX = 4096;

uint64_t memory_budget_default(uint64_t limit_bytes)
{
    return limit_bytes - limit_bytes / 4;
}

struct cgroup_kernel_memory memory_budget_count_kernel(struct cgroup_kernel_memory kernel,
                                                       uint64_t sockets, uint64_t budget_bytes,
                                                       uint64_t limit_bytes)
{
    uint64_t default_bytes = memory_budget_default(limit_bytes);
    uint64_t spare = default_bytes - min_of(default_bytes, budget_bytes);
    uint64_t objects = min_of(kernel.object_bytes, sockets * SOCKET_OBJECT_BYTES_MAX);

    kernel.object_bytes = objects - min_of(objects, spare);
    spare -= objects - kernel.object_bytes;
    kernel.buffer_bytes -= min_of(kernel.buffer_bytes, spare);
    return kernel;
}

static uint64_t percent_of(uint64_t bytes, unsigned percent)
{
    return bytes / 100 * percent + bytes % 100 * percent / 100;
}

void memory_budget_update(struct memory_budget *budget, uint64_t used_bytes)
{
    unsigned percent = budget->is_high ? MEMORY_HIGH_LEAVE : MEMORY_HIGH_ENTER;

    budget->is_high = used_bytes >= percent_of(budget->bytes, percent);
}

bool memory_budget_is_under_pressure(const struct memory_budget *budget, uint64_t message_bytes)
{
    return budget->is_high && message_bytes >= budget->bytes / MESSAGES_PART_MIN;
}

/* Prefers /proc/meminfo, because LXC shows the memory of its container there. */
static uint64_t machine_bytes(const struct system_dirs *dirs)
{
    char path[SYSTEM_FILE_PATH_MAX];
    char room[64];
    struct bytes text;
    uint64_t kib;
    int len = snprintf(path, sizeof path, "%s/meminfo", dirs->proc);

    if (len > 0 && (size_t)len < sizeof path && system_file_read(path, room, sizeof room, &text) &&
        bytes_skip(&text, "MemTotal:")) {
        while (bytes_skip(&text, " "))
            continue;
        if (system_file_take_number(&text, &kib) && kib > 0)
            return kib << 10;
    }
    return (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
}

struct memory_limit memory_limit_read(const struct system_dirs *dirs)
{
    uint64_t machine = machine_bytes(dirs);
    uint64_t cgroup = cgroup_memory_limit_bytes(dirs);

    if (cgroup == CGROUP_NO_LIMIT || cgroup > machine)
        return (struct memory_limit){.bytes = machine};
    return (struct memory_limit){.bytes = cgroup, .is_of_cgroup = true};
}

uint64_t memory_allocated_bytes(void)
{
    struct mallinfo2 info = mallinfo2();

    return info.uordblks + info.hblkhd;
}

/* The second number in statm is the count of resident pages. */
bool memory_used_bytes(const struct system_dirs *dirs, uint64_t *out)
{
    char path[SYSTEM_FILE_PATH_MAX];
    char room[256];
    struct bytes text;
    uint64_t size_pages;
    uint64_t resident_pages;
    int len = snprintf(path, sizeof path, "%s/self/statm", dirs->proc);

    if (len < 0 || (size_t)len >= sizeof path || !system_file_read(path, room, sizeof room, &text))
        return false;
    if (!system_file_take_number(&text, &size_pages) ||
        !system_file_take_number(&text, &resident_pages))
        return false;
    *out = resident_pages * (uint64_t)sysconf(_SC_PAGESIZE);
    return true;
}
