#include "node/runtime/system/load_sample.h"

#include "lib/base/clock.h"
#include "tests/unit/base/machine.h"

#include <math.h>
#include <semaphore.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

TestSuite(load_sample, .init = create_machine, .fini = delete_machine);

static struct cpu_mask cpus_0_and_2(void)
{
    struct cpu_mask set = {.count = 2};

    set.bits[0] = 0x5;
    return set;
}

static bool is_about(double value, double expected)
{
    return fabs(value - expected) < 0.001;
}

Test(load_sample, counts_idle_time_of_the_given_cpus_only)
{
    struct cpu_mask ours = cpus_0_and_2();
    struct load_machine machine;

    write_machine_file("proc/stat", "cpu  1 1 1 1\n"
                                    "cpu0 100 0 0 1000 50 0 0 0 0 0\n"
                                    "cpu1 100 0 0 1000 50 0 0 0 0 0\n"
                                    "cpu2 100 0 0 1000 50 0 0 0 0 0\n"
                                    "intr 5 5 5\n");
    load_machine_open(&machine, &ours, &folders);
    write_machine_file("proc/stat", "cpu  1 1 1 1\n"
                                    "cpu0 110 0 0 1010 55 0 0 0 0 0\n" /* 15 of 25 idle */
                                    "cpu1 100 0 0 1025 50 0 0 0 0 0\n" /* not ours */
                                    "cpu2 110 5 5 1000 50 0 5 0 0 0\n" /* 0 of 25 */
                                    "intr 5 5 5\n");
    cr_expect(is_about(load_machine_sample_idle(&machine), 2 * 15.0 / 50.0));
    cr_expect(is_about(load_machine_sample_idle(&machine), 0.0), "no time has passed");
    load_machine_close(&machine);
}

Test(load_sample, steal_time_is_not_idle)
{
    struct cpu_mask ours = cpus_0_and_2();
    struct load_machine machine;

    write_machine_file("proc/stat", "cpu0 0 0 0 0 0 0 0 0 0 0\ncpu2 0 0 0 0 0 0 0 0 0 0\n");
    load_machine_open(&machine, &ours, &folders);
    write_machine_file("proc/stat", "cpu0 0 0 0 20 0 0 0 5 0 0\ncpu2 0 0 0 0 0 0 0 25 0 0\n");
    cr_expect(is_about(load_machine_sample_idle(&machine), 2 * 20.0 / 50.0));
    load_machine_close(&machine);
}

Test(load_sample, no_cpu_is_idle_without_proc_stat)
{
    struct cpu_mask ours = cpus_0_and_2();
    struct load_machine machine;

    load_machine_open(&machine, &ours, &folders);
    cr_expect(is_about(load_machine_sample_idle(&machine), 0.0));
    load_machine_close(&machine);
}

Test(load_sample, real_machine_reports_a_plausible_idle_time)
{
    struct cpu_mask ours;
    struct load_machine machine;
    double idle;

    cpus_allowed(&ours);
    load_machine_open(&machine, &ours, &system_dirs_usual);
    cr_expect_geq(machine.stat_fd, 0);
    cr_expect_gt(machine.all_ticks, 0);
    idle = load_machine_sample_idle(&machine);
    cr_expect(idle >= 0 && idle <= ours.count);
    load_machine_close(&machine);
}

/* Writes the schedstat file of the thread <tid>. */
static void write_schedstat(pid_t tid, const char *text)
{
    char name[64];

    snprintf(name, sizeof name, "proc/self/task/%d/schedstat", (int)tid);
    write_machine_file(name, text);
}

static pid_t own_tid(void)
{
    return (pid_t)syscall(SYS_gettid);
}

Test(load_sample, reports_time_a_thread_waited_for_a_cpu)
{
    struct load_thread watched;
    struct load_of_thread load;

    write_schedstat(own_tid(), "5000 1000000 12\n");
    cr_assert(load_thread_open(&watched, pthread_self(), own_tid(), &folders));
    write_schedstat(own_tid(), "6000 26000000 13\n");
    load = load_thread_sample(&watched, 100 * CLOCK_NS_PER_MS);
    cr_expect(is_about(load.waiting, 0.25));
    load = load_thread_sample(&watched, 100 * CLOCK_NS_PER_MS);
    cr_expect(is_about(load.waiting, 0.0));
    load_thread_close(&watched);
}

static uint64_t thread_cpu_ns(void)
{
    struct timespec t;

    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    return (uint64_t)t.tv_sec * CLOCK_NS_PER_SEC + (uint64_t)t.tv_nsec;
}

static void work_for(uint64_t cpu_ns)
{
    uint64_t until = thread_cpu_ns() + cpu_ns;

    while (thread_cpu_ns() < until) {
    }
}

Test(load_sample, reports_time_a_thread_was_running)
{
    struct load_thread watched;
    struct load_of_thread load;

    cr_assert(load_thread_open(&watched, pthread_self(), own_tid(), &folders));
    work_for(20 * CLOCK_NS_PER_MS);
    load = load_thread_sample(&watched, 40 * CLOCK_NS_PER_MS);
    cr_expect_geq(load.busy, 0.5);
    cr_expect_lt(load.busy, 0.9);
    cr_expect(is_about(load.waiting, 0.0), "there is no schedstat file");
    work_for(20 * CLOCK_NS_PER_MS);
    load = load_thread_sample(&watched, 1 * CLOCK_NS_PER_MS);
    cr_expect(is_about(load.busy, 1.0), "never more than 1");
    load = load_thread_sample(&watched, 0);
    cr_expect(is_about(load.busy, 0.0), "no time has passed");
    load_thread_close(&watched);
}

struct other_thread {
    pid_t tid;
    sem_t has_worked;
    sem_t must_end;
};

static void *run_other_thread(void *arg)
{
    struct other_thread *thread = arg;

    work_for(20 * CLOCK_NS_PER_MS);
    thread->tid = own_tid();
    sem_post(&thread->has_worked);
    sem_wait(&thread->must_end);
    return NULL;
}

Test(load_sample, can_sample_another_thread)
{
    struct other_thread other;
    struct load_thread watched;
    pthread_t thread;

    sem_init(&other.has_worked, 0, 0);
    sem_init(&other.must_end, 0, 0);
    cr_assert_eq(pthread_create(&thread, NULL, run_other_thread, &other), 0);
    sem_wait(&other.has_worked);
    cr_assert(load_thread_open(&watched, thread, other.tid, &system_dirs_usual));
    cr_expect_geq(watched.cpu_ns, 20 * CLOCK_NS_PER_MS);
    sem_post(&other.must_end);
    pthread_join(thread, NULL);
    load_thread_close(&watched);
}
