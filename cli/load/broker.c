#include "cli/load/broker.h"

#include <time.h>

#include "cli/load/fail.h"
#include "lib/base/clock.h"

uint64_t broker_cpu_ns(const struct load_broker *broker)
{
    clockid_t clock;
    struct timespec used;

    /* This clock has the sum of all threads, including those that have ended. */
    if (broker->pid == 0)
        return 0;
    if (clock_getcpuclockid(broker->pid, &clock) != 0 || clock_gettime(clock, &used) != 0)
        fail("no broker with pid %d", (int)broker->pid);
    return (uint64_t)used.tv_sec * CLOCK_NS_PER_SEC + (uint64_t)used.tv_nsec;
}
