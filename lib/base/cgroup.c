#include "lib/base/cgroup.h"

#include <stdio.h>

/* Without a limit, version 1 shows the largest multiple of a page. No machine has that much memory. */
#define V1_MEMORY_NONE (UINT64_C(1) << 62)

#define FILE_SIZE_MAX 4096 /* of /proc/self/cgroup; the other files have one line */

/* Reads the limit of the group in <folder>. CGROUP_NO_LIMIT if it has none. */
typedef uint64_t limit_fn(const char *folder);

/* A place where a kind of limit can be found. */
struct hierarchy {
    const char *controller; /* its name in /proc/self/cgroup; "" for version 2 */
    const char *beneath[3]; /* possible mount points below the cgroup root; NULL-terminated */
    limit_fn *limit;
};

static bool read_file_in(const char *folder, const char *name, char *room, struct bytes *out)
{
    char path[SYSTEM_FILE_PATH_MAX];
    int len = snprintf(path, sizeof path, "%s/%s", folder, name);

    return len > 0 && (size_t)len < sizeof path && system_file_read(path, room, FILE_SIZE_MAX, out);
}

static bool read_number_in(const char *folder, const char *name, uint64_t *out)
{
    char room[FILE_SIZE_MAX];
    struct bytes text;

    return read_file_in(folder, name, room, &text) && system_file_take_number(&text, out);
}

static uint64_t cpu_milli(uint64_t quota_us, uint64_t period_us)
{
    uint64_t milli;

    if (period_us == 0 || quota_us > UINT64_MAX / 1000)
        return CGROUP_NO_LIMIT;
    milli = quota_us * 1000 / period_us;
    return milli > 0 ? milli : 1;
}

/* cpu.max contains "max 100000" or "150000 100000". */
static uint64_t cpu_limit_v2(const char *folder)
{
    char room[FILE_SIZE_MAX];
    struct bytes text;
    uint64_t quota_us;
    uint64_t period_us;

    if (!read_file_in(folder, "cpu.max", room, &text))
        return CGROUP_NO_LIMIT;
    if (!system_file_take_number(&text, &quota_us) || !system_file_take_number(&text, &period_us))
        return CGROUP_NO_LIMIT;
    return cpu_milli(quota_us, period_us);
}

/* Without a limit the quota is -1, which read_number_in() rejects. */
static uint64_t cpu_limit_v1(const char *folder)
{
    uint64_t quota_us;
    uint64_t period_us;

    if (!read_number_in(folder, "cpu.cfs_quota_us", &quota_us) ||
        !read_number_in(folder, "cpu.cfs_period_us", &period_us))
        return CGROUP_NO_LIMIT;
    return cpu_milli(quota_us, period_us);
}

/* memory.max contains a number or "max". */
static uint64_t memory_limit_v2(const char *folder)
{
    uint64_t limit;

    return read_number_in(folder, "memory.max", &limit) ? limit : CGROUP_NO_LIMIT;
}

static uint64_t memory_limit_v1(const char *folder)
{
    uint64_t limit;

    if (!read_number_in(folder, "memory.limit_in_bytes", &limit) || limit >= V1_MEMORY_NONE)
        return CGROUP_NO_LIMIT;
    return limit;
}

/* Adds up the lines "kernel 1234" and "sock 1234" of memory.stat. Linux before 5.18 has no "kernel". */
static uint64_t kernel_memory_v2(const char *folder)
{
    char room[FILE_SIZE_MAX];
    uint64_t sum = 0;
    struct bytes text;
    struct bytes line;
    struct bytes name;
    uint64_t number;

    if (!read_file_in(folder, "memory.stat", room, &text))
        return 0;
    while (system_file_take_line(&text, &line)) {
        if (system_file_take_word(&line, &name) &&
            (bytes_equal_str(name, "kernel") || bytes_equal_str(name, "sock")) &&
            system_file_take_number(&line, &number))
            sum += number;
    }
    return sum;
}

static const struct hierarchy cpu_hierarchies[] = {
    {"", {"", "/unified"}, cpu_limit_v2},
    {"cpu", {"/cpu", "/cpu,cpuacct"}, cpu_limit_v1},
};

static const struct hierarchy memory_hierarchies[] = {
    {"", {"", "/unified"}, memory_limit_v2},
    {"memory", {"/memory"}, memory_limit_v1},
};

static const struct hierarchy kernel_memory_hierarchies[] = {
    {"", {"", "/unified"}, kernel_memory_v2},
};

static uint64_t tighter_limit(uint64_t a, uint64_t b)
{
    if (a == CGROUP_NO_LIMIT || b == CGROUP_NO_LIMIT)
        return a == CGROUP_NO_LIMIT ? b : a;
    return a < b ? a : b;
}

/* The tightest limit of the group <group> and its parents, up to <root>. */
static uint64_t limit_up_to_root(const char *root, struct bytes group, limit_fn *limit)
{
    char folder[SYSTEM_FILE_PATH_MAX];
    uint64_t tightest = CGROUP_NO_LIMIT;
    int len = snprintf(folder, sizeof folder, "%s%.*s", root, BYTES_ARG(group));

    if (len < 0 || (size_t)len >= sizeof folder)
        return CGROUP_NO_LIMIT;
    for (;;) {
        char *slash;

        tightest = tighter_limit(tightest, limit(folder));
        slash = strrchr(folder, '/');
        if (slash == NULL || (size_t)(slash - folder) < strlen(root))
            return tightest;
        *slash = '\0';
    }
}

/* True if <name> is one of the names in a list such as "cpu,cpuacct". The list of version 2 is empty. */
static bool lists_controller(struct bytes controllers, const char *name)
{
    do {
        if (bytes_equal_str(bytes_take_until(&controllers, ','), name))
            return true;
    } while (controllers.len > 0);
    return false;
}

static uint64_t limit_in_hierarchy(const struct system_folders *folders,
                                   const struct hierarchy *hierarchy, struct bytes groups)
{
    uint64_t tightest = CGROUP_NO_LIMIT;
    struct bytes line;

    while (system_file_take_line(&groups, &line)) {
        bytes_take_until(&line, ':'); /* "4:cpu,cpuacct:/system.slice/natter.service" */
        if (!lists_controller(bytes_take_until(&line, ':'), hierarchy->controller) || line.len == 0)
            continue;
        for (size_t i = 0; i < 3 && hierarchy->beneath[i] != NULL; i++) {
            char root[SYSTEM_FILE_PATH_MAX];
            int len = snprintf(root, sizeof root, "%s%s", folders->cgroup, hierarchy->beneath[i]);

            if (len > 0 && (size_t)len < sizeof root)
                tightest = tighter_limit(tightest, limit_up_to_root(root, line, hierarchy->limit));
        }
    }
    return tightest;
}

static uint64_t tightest_limit(const struct system_folders *folders,
                               const struct hierarchy *hierarchies, size_t count)
{
    uint64_t tightest = CGROUP_NO_LIMIT;
    char path[SYSTEM_FILE_PATH_MAX];
    char room[FILE_SIZE_MAX];
    struct bytes groups;
    int len = snprintf(path, sizeof path, "%s/self/cgroup", folders->proc);

    if (len < 0 || (size_t)len >= sizeof path ||
        !system_file_read(path, room, sizeof room, &groups))
        return CGROUP_NO_LIMIT;
    for (size_t i = 0; i < count; i++)
        tightest = tighter_limit(tightest, limit_in_hierarchy(folders, &hierarchies[i], groups));
    return tightest;
}

uint64_t cgroup_cpu_limit_milli(const struct system_folders *folders)
{
    return tightest_limit(folders, cpu_hierarchies, 2);
}

uint64_t cgroup_memory_limit_bytes(const struct system_folders *folders)
{
    return tightest_limit(folders, memory_hierarchies, 2);
}

/* A parent's memory includes that of its children, so the lowest number is that of the group itself. */
uint64_t cgroup_kernel_memory_bytes(const struct system_folders *folders)
{
    return tightest_limit(folders, kernel_memory_hierarchies, 1);
}
