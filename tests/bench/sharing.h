/* sharing: notices if the broker and the load generator run on the same CPU.
 *
 * The kernel sometimes keeps both on one CPU for seconds, although another one is idle. Each then has half of its
 * speed. A thread looks at both every SHARING_INTERVAL_MS. An interval is shared if the broker did nearly all its work
 * in threads that last ran on the load generator's CPU. So two nodes and a load generator on two CPUs do
 * not count as sharing one.
 *
 * Threads  The main thread, which must be the one that generates the load. */
#ifndef NATTER_TESTS_BENCH_SHARING_H
#define NATTER_TESTS_BENCH_SHARING_H

#include "tests/bench/options.h"

#define SHARING_INTERVAL_MS 100

/* Begins to watch the processes of --pid and --far-pid. */
struct sharing *sharing_start(const struct load_options *options);

/* Frees <sharing>. Returns the part of the broker's CPU time that fell into shared intervals, from 0 to 1. */
double sharing_stop(struct sharing *sharing);

#endif
