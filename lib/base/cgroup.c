#include "lib/base/cgroup.h"

#include "lib/base/minmax.h"

#include <assert.h>
#include <stdio.h>

/* Without a limit, version 1 shows the largest multiple of a page. No machine has that much memory. */
#define V1_MEMORY_NONE (UINT64_C(1) << 62)

#define FILE_SIZE_MAX 4096 /* of /proc/self/cgroup; the other files have one line */

/* Reads the limit of the group in <dir>. CGROUP_NO_LIMIT if it has none. */
typedef uint64_t limit_fn(const char *dir);

/* Where a controller may be mounted, below the root of all groups. */
static const struct mount {
    const char *controller; /* its name in /proc/self/cgroup; "" for version 2 */
    const char *path;
} mounts[] = {
    {"", ""}, {"", "/unified"}, {"cpu", "/cpu"}, {"cpu", "/cpu,cpuacct"}, {"memory", "/memory"}};

/* Returns an empty text if the file cannot be read. */
static struct bytes read_file_in(const char *dir, const char *name, char room[FILE_SIZE_MAX])
{
    char path[SYSTEM_FILE_PATH_MAX];
    struct bytes text = bytes_of("", 0);

    if (snprintf(path, sizeof path, "%s/%s", dir, name) < (int)sizeof path)
        (void)system_file_read(path, room, FILE_SIZE_MAX, &text);
    return text;
}

/* Returns 0 for "max" and "-1", which mean that there is no limit, and for anything else that is no number. */
static uint64_t take_number(struct bytes *text)
{
    uint64_t number;

    static_assert(CGROUP_NO_LIMIT == 0, "a missing number is no limit");
    return system_file_take_number(text, &number) ? number : 0;
}

static uint64_t read_number_in(const char *dir, const char *name)
{
    char room[FILE_SIZE_MAX];
    struct bytes text = read_file_in(dir, name, room);

    return take_number(&text);
}

static uint64_t cpu_milli(uint64_t quota_us, uint64_t period_us)
{
    if (quota_us == 0 || period_us == 0 || quota_us > UINT64_MAX / 1000)
        return CGROUP_NO_LIMIT;
    return max_of(quota_us * 1000 / period_us, 1);
}

/* cpu.max contains "max 100000" or "150000 100000". */
static uint64_t cpu_limit_v2(const char *dir)
{
    char room[FILE_SIZE_MAX];
    struct bytes text = read_file_in(dir, "cpu.max", room);
    uint64_t quota_us = take_number(&text);

    return cpu_milli(quota_us, take_number(&text));
}

static uint64_t cpu_limit_v1(const char *dir)
{
    return cpu_milli(read_number_in(dir, "cpu.cfs_quota_us"),
                     read_number_in(dir, "cpu.cfs_period_us"));
}

/* memory.max contains a number or "max". */
static uint64_t memory_limit_v2(const char *dir)
{
    return read_number_in(dir, "memory.max");
}

static uint64_t memory_limit_v1(const char *dir)
{
    uint64_t limit = read_number_in(dir, "memory.limit_in_bytes");

    return limit < V1_MEMORY_NONE ? limit : CGROUP_NO_LIMIT;
}

/* Reads a line such as "sock 1234" of memory.stat. <key> ends with a space. */
static uint64_t memory_stat_v2(const char *dir, const char *key)
{
    char room[FILE_SIZE_MAX];

    for (struct bytes text = read_file_in(dir, "memory.stat", room); text.len > 0;) {
        struct bytes line = bytes_take_until(&text, '\n');

        if (bytes_skip(&line, key))
            return take_number(&line);
    }
    return 0;
}

/* Linux before 5.18 has no "kernel". */
static uint64_t kernel_objects_v2(const char *dir)
{
    return memory_stat_v2(dir, "kernel ");
}

static uint64_t kernel_objects_v1(const char *dir)
{
    return read_number_in(dir, "memory.kmem.usage_in_bytes");
}

static uint64_t kernel_memory_v2(const char *dir)
{
    return kernel_objects_v2(dir) + memory_stat_v2(dir, "sock ");
}

static uint64_t tighter_limit(uint64_t a, uint64_t b)
{
    if (a == CGROUP_NO_LIMIT || b == CGROUP_NO_LIMIT)
        return a == CGROUP_NO_LIMIT ? b : a;
    return a < b ? a : b;
}

/* The tightest limit of the group <group> and its parents, up to the mount point. */
static uint64_t limit_up_to_root(const char *root, const char *mount, struct bytes group,
                                 limit_fn *limit)
{
    char dir[SYSTEM_FILE_PATH_MAX];
    uint64_t tightest = CGROUP_NO_LIMIT;
    int len = snprintf(dir, sizeof dir, "%s%s%.*s", root, mount, BYTES_ARG(group));

    if (len < 0 || (size_t)len >= sizeof dir)
        return CGROUP_NO_LIMIT;
    for (;;) {
        char *slash;

        tightest = tighter_limit(tightest, limit(dir));
        slash = strrchr(dir, '/');
        if (slash == NULL || (size_t)(slash - dir) < strlen(root) + strlen(mount))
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

static uint64_t tightest_limit(const struct system_dirs *dirs, const char *controller,
                               limit_fn *limit)
{
    uint64_t tightest = CGROUP_NO_LIMIT;
    char room[FILE_SIZE_MAX];

    for (struct bytes groups = read_file_in(dirs->proc, "self/cgroup", room); groups.len > 0;) {
        struct bytes line = bytes_take_until(&groups, '\n');

        bytes_take_until(&line, ':'); /* "4:cpu,cpuacct:/system.slice/natter.service" */
        if (!lists_controller(bytes_take_until(&line, ':'), controller) || line.len == 0)
            continue;
        for (size_t i = 0; i < sizeof mounts / sizeof mounts[0]; i++) {
            if (strcmp(mounts[i].controller, controller) == 0)
                tightest = tighter_limit(
                    tightest, limit_up_to_root(dirs->cgroup, mounts[i].path, line, limit));
        }
    }
    return tightest;
}

uint64_t cgroup_cpu_limit_milli(const struct system_dirs *dirs)
{
    return tighter_limit(tightest_limit(dirs, "", cpu_limit_v2),
                         tightest_limit(dirs, "cpu", cpu_limit_v1));
}

uint64_t cgroup_memory_limit_bytes(const struct system_dirs *dirs)
{
    return tighter_limit(tightest_limit(dirs, "", memory_limit_v2),
                         tightest_limit(dirs, "memory", memory_limit_v1));
}

/* A parent's memory includes that of its children, so the lowest number is that of the group itself. */
uint64_t cgroup_kernel_memory_bytes(const struct system_dirs *dirs)
{
    return tightest_limit(dirs, "", kernel_memory_v2);
}

uint64_t cgroup_kernel_object_bytes(const struct system_dirs *dirs)
{
    return tighter_limit(tightest_limit(dirs, "", kernel_objects_v2),
                         tightest_limit(dirs, "memory", kernel_objects_v1));
}
