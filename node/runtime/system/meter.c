#include "node/runtime/system/meter.h"

#include "lib/base/clock.h"
#include "node/runtime/system/cpus.h"

#include <time.h>

void meter_init(struct meter *meter, const struct system_dirs *dirs)
{
    uint64_t now_ns = clock_now_ns();

    *meter = (struct meter){.dirs = dirs,
                            .started_wall_ns = clock_wall_ns(),
                            .started_ns = now_ns,
                            .at_ns = now_ns,
                            .cpu_ns = clock_read_ns(CLOCK_PROCESS_CPUTIME_ID)};
}

double meter_update(struct meter *meter, uint64_t cpu_ns, uint64_t now_ns)
{
    uint64_t interval_ns = now_ns - meter->at_ns;

    if (interval_ns < METER_INTERVAL_MIN_NS)
        return meter->cpu_percent;
    meter->cpu_percent = 100.0 * (double)(cpu_ns - meter->cpu_ns) / (double)interval_ns;
    meter->cpu_ns = cpu_ns;
    meter->at_ns = now_ns;
    return meter->cpu_percent;
}

void meter_read(struct meter *meter, struct usage *out)
{
    uint64_t now_ns = clock_now_ns();

    out->wall_ns = clock_wall_ns();
    out->started_wall_ns = meter->started_wall_ns;
    out->uptime_ns = now_ns - meter->started_ns;
    out->cores = cpus_usable(meter->dirs);
    out->cpu_percent = meter_update(meter, clock_read_ns(CLOCK_PROCESS_CPUTIME_ID), now_ns);
    if (!memory_used_bytes(meter->dirs, &out->mem_bytes))
        out->mem_bytes = 0;
}
