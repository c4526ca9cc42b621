#include "tests/bench/sharing.h"

#include <dirent.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/load/fail.h"

#define THREADS_MAX 1024   /* further threads are ignored */
#define PROCESSOR_FIELD 39 /* of /proc/PID/stat: see proc(5) */
#define LINE_BYTES 1024
#define NEARLY_ALL 0.9

struct sharing {
    pid_t pids[2];
    pthread_t thread;
    int stop_fds[2]; /* a pipe; a byte stops the thread */
    struct {
        pid_t id;
        uint64_t ran_ns;
    } threads[THREADS_MAX];
    size_t thread_count;
    uint64_t ran_ns;
    uint64_t shared_ns;
};

/* Returns false if the thread has ended. */
static bool read_thread_file(pid_t pid, pid_t id, const char *name, char line[LINE_BYTES])
{
    FILE *file;
    bool has_line;

    snprintf(line, LINE_BYTES, "/proc/%d/task/%d/%s", (int)pid, (int)id, name);
    file = fopen(line, "re");
    if (file == NULL)
        return false;
    has_line = fgets(line, LINE_BYTES, file) != NULL;
    fclose(file);
    return has_line;
}

/* Returns -1 if the thread has ended. */
static long last_processor(pid_t pid, pid_t id)
{
    char line[LINE_BYTES];
    /* The second field is a name in parentheses, which may contain blanks. */
    const char *at = read_thread_file(pid, id, "stat", line) ? strrchr(line, ')') : NULL;

    for (int field = 2; field < PROCESSOR_FIELD && at != NULL; field++)
        at = strchr(at + 1, ' ');
    return at != NULL ? strtol(at, NULL, 10) : -1;
}

/* The thread's CPU time since the last call; 0 at the first one. */
static uint64_t take_ran_ns(struct sharing *sharing, pid_t pid, pid_t id)
{
    char line[LINE_BYTES];
    uint64_t before_ns;
    size_t i = 0;

    while (i < sharing->thread_count && sharing->threads[i].id != id)
        i++;
    if (i == THREADS_MAX || !read_thread_file(pid, id, "schedstat", line))
        return 0;
    before_ns = sharing->threads[i].ran_ns;
    sharing->threads[i].id = id;
    sharing->threads[i].ran_ns = strtoull(line, NULL, 10);
    if (i < sharing->thread_count)
        return sharing->threads[i].ran_ns - before_ns;
    sharing->thread_count++;
    return 0;
}

static void end_interval(struct sharing *sharing)
{
    long own_processor = last_processor(getpid(), getpid());
    uint64_t ran_ns = 0;
    uint64_t beside_ns = 0;

    for (size_t i = 0; i < 2; i++) {
        pid_t pid = sharing->pids[i];
        char path[64];
        DIR *folder;

        snprintf(path, sizeof path, "/proc/%d/task", (int)pid);
        folder = opendir(path);
        if (folder == NULL)
            continue;
        for (const struct dirent *entry; (entry = readdir(folder)) != NULL;) {
            pid_t id = (pid_t)strtol(entry->d_name, NULL, 10);
            uint64_t ns = id > 0 ? take_ran_ns(sharing, pid, id) : 0;

            ran_ns += ns;
            if (ns > 0 && last_processor(pid, id) == own_processor)
                beside_ns += ns;
        }
        closedir(folder);
    }
    sharing->ran_ns += ran_ns;
    if ((double)beside_ns > NEARLY_ALL * (double)ran_ns)
        sharing->shared_ns += ran_ns;
}

static void *watch_processors(void *arg)
{
    struct sharing *sharing = arg;
    struct pollfd stop = {.fd = sharing->stop_fds[0], .events = POLLIN};

    while (poll(&stop, 1, SHARING_INTERVAL_MS) <= 0)
        end_interval(sharing);
    return NULL;
}

struct sharing *sharing_start(const struct load_options *options)
{
    struct sharing *sharing = must_alloc(1, sizeof *sharing);

    sharing->pids[0] = options->broker.pid;
    sharing->pids[1] = options->far.pid;
    end_interval(sharing);
    if (pipe(sharing->stop_fds) != 0 ||
        pthread_create(&sharing->thread, NULL, watch_processors, sharing) != 0)
        fail("cannot start a thread");
    return sharing;
}

double sharing_stop(struct sharing *sharing)
{
    double shared;

    if (write(sharing->stop_fds[1], "", 1) != 1)
        fail_errno("write");
    pthread_join(sharing->thread, NULL);
    end_interval(sharing);
    shared = sharing->ran_ns > 0 ? (double)sharing->shared_ns / (double)sharing->ran_ns : 0;
    close(sharing->stop_fds[0]);
    close(sharing->stop_fds[1]);
    free(sharing);
    return shared;
}
