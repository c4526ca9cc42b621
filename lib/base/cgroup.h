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

/* Memory in bytes, or CGROUP_NO_LIMIT. */
uint64_t cgroup_memory_limit_bytes(const struct system_dirs *dirs);

/* Memory that the kernel uses for this group, if the buffers of sockets count against its limit. 0 with version 1,
 * which has a separate limit for them. */
uint64_t cgroup_kernel_memory_bytes(const struct system_dirs *dirs);

/* The kernel's memory without those buffers, which counts with both versions. Each socket needs a few kilobytes of it,
 * even if it is idle. */
uint64_t cgroup_kernel_object_bytes(const struct system_dirs *dirs);

#endif
