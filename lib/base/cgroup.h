/* cgroup: the limits that control groups set for this process.
 *
 * Versions 1 and 2 are supported, also side by side. A group cannot use more than any of its parents, so the tightest
 * limit on the way up to the root applies. Inside a container, /proc/self/cgroup may name a path of the host that does
 * not exist there. Then the limits of the container's root apply.
 *
 * Threads   any; it reads files, so do not call it on the path of a message. */
#ifndef NATTER_LIB_BASE_CGROUP_H
#define NATTER_LIB_BASE_CGROUP_H

#include "lib/base/system_file.h"

#include <stdint.h>

#define CGROUP_NO_LIMIT 0

/* CPU quota in millicores (1500: one and a half), or CGROUP_NO_LIMIT. */
uint64_t cgroup_cpu_limit_milli(const struct system_dirs *dirs);

/* Memory in bytes, or CGROUP_NO_LIMIT. memory.high is a limit too, because the kernel throttles a group above it. */
uint64_t cgroup_memory_limit_bytes(const struct system_dirs *dirs);

/* The kernel's memory that counts against that limit. */
struct cgroup_kernel_memory {
    /* Each socket needs a few kilobytes of these, even if it is idle. They also include caches of the file system,
     * which the kernel frees when the group is full. It does not tell the two apart: it calls the inode of an open
     * socket reclaimable too. */
    uint64_t object_bytes;
    uint64_t buffer_bytes; /* of sockets */
    bool counts_buffers;   /* false with version 1, which has a separate limit for them */
};

/* Returns that of the group which is charged for this process, and not that of its parents. Zeroed if there is none. */
struct cgroup_kernel_memory cgroup_kernel_memory(const struct system_dirs *dirs);

#endif
