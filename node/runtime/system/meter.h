/* meter: how much CPU time and memory this process uses.
 *
 * CPU time is the share used since the previous reading. Readings less than METER_INTERVAL_MIN_NS apart return
 * the previous value, because a very short interval says little.
 *
 * Threads   A meter belongs to one thread. It measures the whole process.
 * Cost      Reads some small files: tens of microseconds. */
#ifndef NATTER_NODE_RUNTIME_SYSTEM_METER_H
#define NATTER_NODE_RUNTIME_SYSTEM_METER_H

#include "node/broker/account/usage.h"
#include "node/runtime/system/memory_budget.h"

#define METER_INTERVAL_MIN_NS (UINT64_C(500) * 1000 * 1000)

struct meter {
    const struct system_dirs *dirs;
    uint64_t started_wall_ns;
    uint64_t started_ns;
    uint64_t at_ns; /* time of the last calculation */
    uint64_t cpu_ns;
    double cpu_percent;
};

void meter_init(struct meter *meter, const struct system_dirs *dirs);

/* Fills in <out>, except for the counters of the shards. */
void meter_read(struct meter *meter, struct usage *out);

/* Returns the CPU time used, in per cent of one CPU. <cpu_ns> is the total until <now_ns>. */
double meter_update(struct meter *meter, uint64_t cpu_ns, uint64_t now_ns);

#endif
