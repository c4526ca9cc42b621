#include "cli/commands/services/sidecar_pool.h"

#include "cli/base/report.h"
#include "cli/base/supervisor.h"
#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "lib/json/read.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define BACKOFF_NS_MAX (32 * CLOCK_NS_PER_SEC)
#define TAKEOVER_SIGNAL SIGRTMIN /* it is queued, so the signals of several children do not merge */

struct child {
    const char *id; /* a key of the pool's services */
    pid_t pid;      /* 0: it is not running */
    pid_t
        predecessor; /* runs the service as it was before a reload, until <pid> takes over; 0: none */
    uint64_t start_ns; /* when it has started, or will */
    uint64_t backoff_ns;
};

struct pool {
    const struct sidecar_pool_options *options;
    sigset_t earlier_mask;
    json_t *services;
    struct child *children; /* one for each service, and then one without an id */
};

static void end_processes(struct child *child)
{
    supervisor_end_child(&child->pid);
    supervisor_end_child(&child->predecessor);
}

/* Moves the processes of <old> that go on running to <next>, which replaces it. */
static void inherit(struct child *next, struct child *old, bool is_unchanged)
{
    /* A child that has not taken over yet leaves the service to its own predecessor. */
    pid_t *serving = old->predecessor > 0 ? &old->predecessor : &old->pid;

    if (is_unchanged) {
        *next = *old;
        old->pid = old->predecessor = 0;
    } else {
        next->predecessor = *serving;
        *serving = 0;
    }
}

/* Whether the service <id> of the new <services> is that of <old> with another id. */
static bool is_renamed(const struct pool *p, const struct child *old, const json_t *services,
                       const char *id)
{
    return json_object_get(services, old->id) == NULL && json_object_get(p->services, id) == NULL &&
           strcmp(json_read_text(json_object_get(p->services, old->id), "name"),
                  json_read_text(json_object_get(services, id), "name")) == 0;
}

/* Takes over <services>, which may be NULL. Kills the children of removed services. */
static bool replace_services(struct pool *p, json_t *services)
{
    struct child *children =
        services != NULL ? calloc(json_object_size(services) + 1, sizeof *children) : NULL;
    struct child *next = children;

    if (children == NULL) {
        json_decref(services);
        return services != NULL && report_error("out of memory");
    }
    for (void *at = json_object_iter(services); at != NULL;
         at = json_object_iter_next(services, at), next++) {
        const char *id = json_object_iter_key(at);

        for (struct child *old = p->children; old != NULL && old->id != NULL; old++) {
            if (strcmp(old->id, id) == 0) {
                inherit(next, old,
                        json_equal(json_object_get(p->services, id), json_object_iter_value(at)));
            } else if (next->predecessor == 0 && is_renamed(p, old, services, id)) {
                inherit(next, old, false);
            }
        }
        next->id = id;
    }
    for (struct child *old = p->children; old != NULL && old->id != NULL; old++)
        end_processes(old);
    free(p->children);
    json_decref(p->services);
    p->children = children;
    p->services = services;
    return true;
}

static void schedule_restart(struct child *child, const char *reason)
{
    uint64_t now_ns = clock_now_ns();

    if (child->backoff_ns == 0 || now_ns - child->start_ns >= BACKOFF_NS_MAX)
        child->backoff_ns = CLOCK_NS_PER_SEC;
    else
        child->backoff_ns = min_of(2 * child->backoff_ns, BACKOFF_NS_MAX);
    child->start_ns = now_ns + child->backoff_ns;
    child->pid = 0;
    supervisor_end_child(&child->predecessor);
    report_error("the sidecar of %s %s; trying again in %d s", child->id, reason,
                 (int)(child->backoff_ns / CLOCK_NS_PER_SEC));
}

static void start_if_due(const struct pool *p, struct child *child)
{
    if (child->pid != 0 || clock_now_ns() < child->start_ns)
        return;
    child->start_ns = clock_now_ns();
    child->pid = supervisor_fork(SIGKILL);
    if (child->pid < 0) {
        schedule_restart(child, "cannot start");
    } else if (child->pid == 0) {
        signal(SIGHUP, SIG_IGN); /* `killall -HUP natter` is meant for the parent */
        sigprocmask(SIG_SETMASK, &p->earlier_mask, NULL);
        _exit((int)p->options->run(child->id, json_object_get(p->services, child->id),
                                   p->options->arg));
    }
}

void sidecar_pool_take_over(void)
{
    kill(getppid(), TAKEOVER_SIGNAL);
}

/* As the first process of a container, natter also inherits the processes of checks. */
static void reap_children(const struct pool *p)
{
    for (pid_t pid; (pid = waitpid(-1, NULL, WNOHANG)) > 0;) {
        for (struct child *child = p->children; child->id != NULL; child++) {
            if (child->predecessor == pid)
                child->predecessor = 0;
            else if (child->pid == pid)
                schedule_restart(child, "has ended");
        }
    }
}

enum command_status sidecar_pool_run(const struct sidecar_pool_options *options)
{
    const int numbers[] = {SIGCHLD, SIGHUP, SIGTERM, SIGINT, SIGQUIT, TAKEOVER_SIGNAL};
    struct pool p = {.options = options};
    sigset_t signals;
    siginfo_t sender = {0};
    int number = 0;

    sigemptyset(&signals);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        sigaddset(&signals, numbers[i]);
    signal(SIGCHLD, SIG_DFL);
    sigprocmask(SIG_BLOCK, &signals, &p.earlier_mask);
    if (!replace_services(&p, options->read(options->arg)))
        return COMMAND_USAGE;
    while (number != SIGTERM && number != SIGINT && number != SIGQUIT) {
        if (number == SIGHUP && !replace_services(&p, options->read(options->arg)))
            report_error("the reload has failed; the running services stay as they are");
        reap_children(&p);
        for (struct child *child = p.children; child->id != NULL; child++) {
            if (number == TAKEOVER_SIGNAL && sender.si_pid == child->pid)
                supervisor_end_child(&child->predecessor);
            start_if_due(&p, child);
        }
        number = sigtimedwait(&signals, &sender, &(struct timespec){.tv_sec = 1});
    }
    for (struct child *child = p.children; child->id != NULL; child++)
        end_processes(child);
    free(p.children);
    json_decref(p.services);
    return COMMAND_DONE;
}
