#include "node/runtime/system/load_sample.h"

#include "lib/base/clock.h"

#include <assert.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

/* /proc/stat begins with one line for each CPU, each under 256 bytes. The rest is not needed. */
#define STAT_SIZE_MAX (64 * 1024)

/* The second number in schedstat is the time spent ready to run, in nanoseconds. */
static uint64_t read_wait_ns(int schedstat_fd)
{
    char room[128];
    struct bytes text;
    uint64_t run_ns;
    uint64_t wait_ns;

    if (schedstat_fd < 0 || !system_file_read_fd(schedstat_fd, room, sizeof room, &text) ||
        !system_file_take_number(&text, &run_ns) || !system_file_take_number(&text, &wait_ns))
        return 0;
    return wait_ns;
}

bool load_thread_open(struct load_thread *watched, pthread_t thread, pid_t tid,
                      const struct system_dirs *dirs)
{
    char path[SYSTEM_FILE_PATH_MAX];
    clockid_t clock;
    int len;

    if (pthread_getcpuclockid(thread, &clock) != 0)
        return false;
    len = snprintf(path, sizeof path, "%s/self/task/%d/schedstat", dirs->proc, (int)tid);
    assert(len > 0 && (size_t)len < sizeof path);
    *watched = (struct load_thread){
        .clock = clock,
        .schedstat_fd = open(path, O_RDONLY | O_CLOEXEC),
        .cpu_ns = clock_read_ns(clock),
    };
    watched->wait_ns = read_wait_ns(watched->schedstat_fd);
    return true;
}

/* Returns a share from 0 to 1. The clocks are not read at exactly the same moment, so cap it. */
static double share_of_interval(uint64_t after, uint64_t before, uint64_t interval_ns)
{
    double share;

    if (after <= before || interval_ns == 0)
        return 0.0;
    share = (double)(after - before) / (double)interval_ns;
    return share < 1.0 ? share : 1.0;
}

struct load_of_thread load_thread_sample(struct load_thread *watched, uint64_t interval_ns)
{
    uint64_t cpu_ns = clock_read_ns(watched->clock);
    uint64_t wait_ns = read_wait_ns(watched->schedstat_fd);
    struct load_of_thread load = {
        .busy = share_of_interval(cpu_ns, watched->cpu_ns, interval_ns),
        .waiting = share_of_interval(wait_ns, watched->wait_ns, interval_ns),
    };

    watched->cpu_ns = cpu_ns;
    watched->wait_ns = wait_ns;
    return load;
}

void load_thread_close(struct load_thread *watched)
{
    if (watched->schedstat_fd >= 0)
        close(watched->schedstat_fd);
    watched->schedstat_fd = -1;
}

/* Adds up the columns user nice system idle iowait irq softirq steal. <user> already includes guest time. iowait counts
 * as idle, because a thread could run meanwhile. */
static void add_cpu_ticks(struct bytes numbers, uint64_t *idle, uint64_t *all)
{
    uint64_t ticks;

    for (int column = 0; column < 8 && system_file_take_number(&numbers, &ticks); column++) {
        *all += ticks;
        if (column == 3 || column == 4)
            *idle += ticks;
    }
}

static bool read_ticks(const struct load_machine *machine, uint64_t *idle, uint64_t *all)
{
    char room[STAT_SIZE_MAX];
    struct bytes text;
    struct bytes word;
    uint64_t number;

    *idle = 0;
    *all = 0;
    if (machine->stat_fd < 0 || !system_file_read_fd(machine->stat_fd, room, sizeof room, &text))
        return false;
    while (text.len > 0) {
        struct bytes line = bytes_take_until(&text, '\n');

        if (!bytes_take_word(&line, &word) || !bytes_skip(&word, "cpu"))
            break;
        /* The line with the total has no number. */
        if (bytes_to_u64(word, UINT32_MAX, &number) && cpu_mask_has(&machine->cpus, number))
            add_cpu_ticks(line, idle, all);
    }
    return true;
}

void load_machine_open(struct load_machine *machine, const struct cpu_mask *cpus,
                       const struct system_dirs *dirs)
{
    char path[SYSTEM_FILE_PATH_MAX];
    int len = snprintf(path, sizeof path, "%s/stat", dirs->proc);

    assert(len > 0 && (size_t)len < sizeof path);
    *machine = (struct load_machine){
        .cpus = *cpus,
        .stat_fd = open(path, O_RDONLY | O_CLOEXEC),
    };
    (void)read_ticks(machine, &machine->idle_ticks, &machine->all_ticks);
}

double load_machine_sample_idle(struct load_machine *machine)
{
    uint64_t idle_before = machine->idle_ticks;
    uint64_t all_before = machine->all_ticks;

    if (!read_ticks(machine, &machine->idle_ticks, &machine->all_ticks) ||
        machine->all_ticks <= all_before)
        return 0.0;
    return share_of_interval(machine->idle_ticks, idle_before, machine->all_ticks - all_before) *
           machine->cpus.count;
}

void load_machine_close(struct load_machine *machine)
{
    if (machine->stat_fd >= 0)
        close(machine->stat_fd);
    machine->stat_fd = -1;
}
