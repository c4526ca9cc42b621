/* cpus: how many CPUs this process may use.
 *
 * The affinity mask limits them, and so do the control groups. A limit of 1.5 CPUs is worth two threads, although
 * the kernel sometimes throttles the second one.
 *
 * Threads   any; it asks the system, so keep it off the path of a message. */
#ifndef NATTER_NODE_RUNTIME_SYSTEM_CPUS_H
#define NATTER_NODE_RUNTIME_SYSTEM_CPUS_H

#include "lib/base/system_file.h"

#include <stdbool.h>

/* CPU numbers must be below this. Linux does not support more. */
#define CPUS_MAX 8192

/* A set of CPUs, by their number in the system. */
struct cpu_mask {
    uint64_t bits[CPUS_MAX / 64];
    unsigned count;
};

/* False for numbers from CPUS_MAX on. */
bool cpu_mask_has(const struct cpu_mask *set, uint64_t number);

/* The CPUs in the affinity mask of the calling thread; at least one. */
void cpus_allowed(struct cpu_mask *out);

/* How many worker threads are useful; at least 1. */
unsigned cpus_usable(const struct system_dirs *dirs);

/* Computes that from <allowed> CPUs and a limit in thousandths of a CPU, or CGROUP_NO_LIMIT. */
unsigned cpus_usable_of(unsigned allowed, uint64_t quota_milli);

#endif
