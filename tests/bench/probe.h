/* probe: a broker's CPU time and memory, by its pid.
 *
 * Threads  Any. If the process is gone, the program fails. */
#ifndef NATTER_TESTS_BENCH_PROBE_H
#define NATTER_TESTS_BENCH_PROBE_H

#include <stdint.h>
#include <sys/types.h>

#include "tests/bench/options.h"

struct probe_memory {
    uint64_t rss_bytes;     /* all resident memory, including shared libraries */
    uint64_t pss_bytes;     /* shared memory divided by the number of processes that use it */
    uint64_t private_bytes; /* Private_Dirty: written by this process only */
};

/* User and system time of all threads that the broker and the second node ever had; 0: no pid was given. */
uint64_t probe_cpu_ns(const struct load_options *options);

struct probe_memory probe_memory(pid_t pid);

/* The same when memory has not changed for PROBE_REST_MS, or after PROBE_TIMEOUT_MS. */
#define PROBE_REST_MS 300
#define PROBE_TIMEOUT_MS 5000
struct probe_memory probe_memory_at_rest(pid_t pid);

#endif
