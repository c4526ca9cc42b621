#include "lib/base/clock.h"

#include <assert.h>
#include <stdio.h>
#include <time.h>

uint64_t clock_read_ns(clockid_t id)
{
    struct timespec t = {0};

    clock_gettime(id, &t);
    return (uint64_t)t.tv_sec * CLOCK_NS_PER_SEC + (uint64_t)t.tv_nsec;
}

uint64_t clock_now_ns(void)
{
    return clock_read_ns(CLOCK_MONOTONIC);
}

uint64_t clock_thread_ns(void)
{
    return clock_read_ns(CLOCK_THREAD_CPUTIME_ID);
}

uint64_t clock_wall_ns(void)
{
    return clock_read_ns(CLOCK_REALTIME);
}

void clock_write(uint64_t wall_ns, char out[CLOCK_TEXT_SIZE])
{
    time_t second = (time_t)(wall_ns / CLOCK_NS_PER_SEC);
    unsigned ms = (unsigned)(wall_ns % CLOCK_NS_PER_SEC / CLOCK_NS_PER_MS);
    struct tm tm;
    size_t len;

    gmtime_r(&second, &tm);
    len = strftime(out, CLOCK_TEXT_SIZE, "%Y-%m-%dT%H:%M:%S", &tm);
    assert(len == sizeof "2026-11-30T22:55:26" - 1);
    snprintf(out + len, CLOCK_TEXT_SIZE - len, ".%03uZ", ms % 1000);
}
