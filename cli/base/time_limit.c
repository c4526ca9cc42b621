#include "cli/base/time_limit.h"

#include <signal.h>
#include <stdatomic.h>
#include <time.h>
#include <unistd.h>

static struct {
    timer_t timer;
    enum command_status status;
    void (*report)(void *arg);
    void *arg;
    atomic_flag is_decided; /* set by the timer or by time_limit_clear(), whichever comes first */
} limit = {.is_decided = ATOMIC_FLAG_INIT};

/* Uses _exit(), because the blocked call still uses what exit() would clean up. */
static void end_program(union sigval value)
{
    (void)value;
    if (atomic_flag_test_and_set(&limit.is_decided))
        return;
    limit.report(limit.arg);
    _exit((int)limit.status);
}

bool time_limit_set(int64_t limit_ms, enum command_status status, void (*report)(void *arg),
                    void *arg)
{
    struct sigevent event = {.sigev_notify = SIGEV_THREAD, .sigev_notify_function = end_program};
    struct itimerspec when = {
        .it_value = {.tv_sec = limit_ms / 1000, .tv_nsec = limit_ms % 1000 * 1000000}};

    atomic_flag_clear(&limit.is_decided);
    limit.status = status;
    limit.report = report;
    limit.arg = arg;
    if (timer_create(CLOCK_MONOTONIC, &event, &limit.timer) != 0)
        return false;
    timer_settime(limit.timer, 0, &when, NULL);
    return true;
}

void time_limit_clear(void)
{
    while (atomic_flag_test_and_set(&limit.is_decided))
        pause(); /* until end_program() has reported the error */
    timer_delete(limit.timer);
}
