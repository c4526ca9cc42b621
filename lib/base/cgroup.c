#include "lib/base/cgroup.h"

#include "lib/base/minmax.h"

#include <assert.h>
#include <stdio.h>

/* Without a limit, version 1 shows the largest multiple of a page. No machine has that much memory. */
#define V1_MEMORY_NONE (UINT64_C(1) << 62)

#define FILE_SIZE_MAX 4096 /* of /proc/self/cgroup and memory.stat */

/* Reads the limit of the group in <dir>. CGROUP_NO_LIMIT if it has none. */
typedef uint64_t limit_fn(const char *dir);

/* Looks at the group in <dir>. Returns whether to go on with its parent. */
typedef bool visit_fn(const char *dir, void *context);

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

static uint64_t tighter_limit(uint64_t a, uint64_t b)
{
    if (a == CGROUP_NO_LIMIT || b == CGROUP_NO_LIMIT)
        return a == CGROUP_NO_LIMIT ? b : a;
    return a < b ? a : b;
}

/* Both files contain a number or "max". */
static uint64_t memory_limit_v2(const char *dir)
{
    return tighter_limit(read_number_in(dir, "memory.max"), read_number_in(dir, "memory.high"));
}

static uint64_t limit_or_none_v1(uint64_t limit)
{
    return limit < V1_MEMORY_NONE ? limit : CGROUP_NO_LIMIT;
}

static uint64_t memory_limit_v1(const char *dir)
{
    return limit_or_none_v1(read_number_in(dir, "memory.limit_in_bytes"));
}

/* Finds a line such as "sock 1234" in the text of memory.stat. <key> ends with a space. */
static uint64_t stat_number(struct bytes text, const char *key)
{
    while (text.len > 0) {
        struct bytes line = bytes_take_until(&text, '\n');

        if (bytes_skip(&line, key))
            return take_number(&line);
    }
    return 0;
}

/* Version 1 also tells a container the limit of the parents that it cannot see. */
static bool read_hierarchical_limit_v1(const char *dir, void *limit)
{
    char room[FILE_SIZE_MAX];
    struct bytes text = read_file_in(dir, "memory.stat", room);

    if (text.len > 0)
        *(uint64_t *)limit = limit_or_none_v1(stat_number(text, "hierarchical_memory_limit "));
    return text.len == 0;
}

/* A group without the memory controller has no memory.stat. The kernel charges the nearest parent that has it. */
static bool read_kernel_memory_v2(const char *dir, void *out)
{
    char room[FILE_SIZE_MAX];
    struct bytes text = read_file_in(dir, "memory.stat", room);

    if (text.len > 0) {
        *(struct cgroup_kernel_memory *)out =
            (struct cgroup_kernel_memory){.object_bytes = stat_number(text, "slab "),
                                          .buffer_bytes = stat_number(text, "sock "),
                                          .counts_buffers = true};
    }
    return text.len == 0;
}

static bool read_kernel_memory_v1(const char *dir, void *out)
{
    char room[FILE_SIZE_MAX];
    struct bytes text = read_file_in(dir, "memory.kmem.usage_in_bytes", room);

    if (text.len == 0)
        return true;
    *(struct cgroup_kernel_memory *)out =
        (struct cgroup_kernel_memory){.object_bytes = take_number(&text)};
    return false;
}

/* Visits <group> and its parents, up to the mount point. */
static void visit_up_to_root(const char *root, const char *mount, struct bytes group,
                             visit_fn *visit, void *context)
{
    char dir[SYSTEM_FILE_PATH_MAX];
    int len = snprintf(dir, sizeof dir, "%s%s%.*s", root, mount, BYTES_ARG(group));

    if (len < 0 || (size_t)len >= sizeof dir)
        return;
    while (visit(dir, context)) {
        char *slash = strrchr(dir, '/');

        if (slash == nullptr || (size_t)(slash - dir) < strlen(root) + strlen(mount))
            return;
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

static void visit_groups(const struct system_dirs *dirs, const char *controller, visit_fn *visit,
                         void *context)
{
    char room[FILE_SIZE_MAX];

    for (struct bytes groups = read_file_in(dirs->proc, "self/cgroup", room); groups.len > 0;) {
        struct bytes line = bytes_take_until(&groups, '\n');

        bytes_take_until(&line, ':'); /* "4:cpu,cpuacct:/system.slice/natter.service" */
        if (!lists_controller(bytes_take_until(&line, ':'), controller) || line.len == 0)
            continue;
        for (size_t i = 0; i < sizeof mounts / sizeof mounts[0]; i++) {
            if (strcmp(mounts[i].controller, controller) == 0)
                visit_up_to_root(dirs->cgroup, mounts[i].path, line, visit, context);
        }
    }
}

struct limit_search {
    limit_fn *read;
    uint64_t tightest;
};

static bool tighten_limit(const char *dir, void *context)
{
    struct limit_search *search = context;

    search->tightest = tighter_limit(search->tightest, search->read(dir));
    return true;
}

static uint64_t tightest_limit(const struct system_dirs *dirs, const char *controller,
                               limit_fn *read)
{
    struct limit_search search = {.read = read, .tightest = CGROUP_NO_LIMIT};

    visit_groups(dirs, controller, tighten_limit, &search);
    return search.tightest;
}

uint64_t cgroup_cpu_limit_milli(const struct system_dirs *dirs)
{
    return tighter_limit(tightest_limit(dirs, "", cpu_limit_v2),
                         tightest_limit(dirs, "cpu", cpu_limit_v1));
}

uint64_t cgroup_memory_limit_bytes(const struct system_dirs *dirs)
{
    uint64_t limit = CGROUP_NO_LIMIT;

    visit_groups(dirs, "memory", read_hierarchical_limit_v1, &limit);
    limit = tighter_limit(limit, tightest_limit(dirs, "memory", memory_limit_v1));
    return tighter_limit(limit, tightest_limit(dirs, "", memory_limit_v2));
}

struct cgroup_kernel_memory cgroup_kernel_memory(const struct system_dirs *dirs)
{
    struct cgroup_kernel_memory memory = {};

    visit_groups(dirs, "", read_kernel_memory_v2, &memory);
    visit_groups(dirs, "memory", read_kernel_memory_v1, &memory);
    return memory;
}
