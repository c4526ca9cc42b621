#include "cli/base/time_limit.h"

#include <criterion/criterion.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define TRIES 300
#define LIMIT_NS 1000000
#define STEP_NS 1000

static void wait_ns(long ns)
{
    nanosleep(&(struct timespec){.tv_nsec = ns}, NULL);
}

static void report_nothing(void *arg)
{
    (void)arg;
}

/* Runs a call that takes about as long as the limit, slightly longer with each try. */
static void call_in_time(atomic_bool *has_returned, int try)
{
    if (!time_limit_set(LIMIT_NS / 1000000, COMMAND_NO_SERVER, report_nothing, NULL))
        _exit(COMMAND_FAILED);
    wait_ns(LIMIT_NS - TRIES / 2 * STEP_NS + try * STEP_NS);
    time_limit_clear();
    atomic_store(has_returned, true);
    wait_ns(2 * LIMIT_NS);
    _exit(COMMAND_DONE);
}

Test(time_limit, never_ends_the_program_after_the_call_has_returned)
{
    atomic_bool *has_returned =
        mmap(NULL, sizeof *has_returned, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);

    cr_assert_neq(has_returned, MAP_FAILED);
    for (int i = 0; i < TRIES; i++) {
        int status = 0;
        pid_t child;

        atomic_store(has_returned, false);
        child = fork();
        cr_assert_geq(child, 0);
        if (child == 0)
            call_in_time(has_returned, i);
        cr_assert_eq(waitpid(child, &status, 0), child);
        cr_assert(WIFEXITED(status));
        cr_assert_eq(WEXITSTATUS(status),
                     atomic_load(has_returned) ? COMMAND_DONE : COMMAND_NO_SERVER, "try %d", i);
    }
}
