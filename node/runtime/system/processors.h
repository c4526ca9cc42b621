/* processors: how many processors this process may use.
 *
 * The affinity mask limits them, and so do the control groups. A limit of 1.5 processors is worth two threads, although
 * the kernel sometimes throttles the second one.
 *
 * Threads   any; it asks the system, so keep it off the path of a message. */
#ifndef NATTER_NODE_RUNTIME_SYSTEM_PROCESSORS_H
#define NATTER_NODE_RUNTIME_SYSTEM_PROCESSORS_H

#include "lib/base/system_file.h"

#include <stdbool.h>

/* Processor numbers must be below this. Linux does not support more. */
#define PROCESSORS_MAX 8192

/* A set of processors, by their number in the system. */
struct processor_set {
    uint64_t bits[PROCESSORS_MAX / 64];
    unsigned count;
};

/* False for numbers from PROCESSORS_MAX on. */
bool processor_set_has(const struct processor_set *set, uint64_t number);

/* The processors in the affinity mask of the calling thread; at least one. */
void processors_allowed(struct processor_set *out);

/* How many worker threads are useful; at least 1. */
unsigned processors_usable(const struct system_folders *folders);

/* Computes that from <allowed> processors and a limit in thousandths of a processor, or CGROUP_NO_LIMIT. */
unsigned processors_usable_of(unsigned allowed, uint64_t quota_milli);

#endif
