#include "cli/base/supervisor.h"

#include "cli/base/report.h"
#include "lib/base/clock.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define CANNOT_RUN 126
#define NOT_FOUND 127

struct supervisor {
    const struct supervisor_options *options;
    sigset_t signals; /* that it waits for */
    sigset_t earlier_mask;
    pid_t self;
    pid_t program;
    pid_t guard;     /* not positive: none */
    pid_t assistant; /* not positive: none */
    int stop_signal; /* 0: none has arrived */
    uint64_t due_ns; /* when to pass on <stop_signal>, or else to start the assistant; 0: never */
};

pid_t supervisor_fork(int death_signal)
{
    pid_t parent = getpid();
    pid_t pid = fork();

    if (pid == 0) {
        setsid();
        prctl(PR_SET_PDEATHSIG, death_signal);
        if (getppid() != parent)
            raise(death_signal);
    }
    return pid;
}

/* Kills the child and waits for it, if *pid is positive. Sets *pid to 0. */
static void supervisor_end_child(pid_t *pid)
{
    if (*pid > 0 && kill(*pid, SIGKILL) == 0)
        waitpid(*pid, NULL, 0);
    *pid = 0;
}

static void exec_program(const struct supervisor *s)
{
    const struct args_list *program = s->options->program;
    char *words[ARGS_LIST_MAX + 1] = {0};
    int error;

    memcpy(words, program->items, program->count * sizeof *words);
    /* A shell starts background jobs with these two ignored. */
    signal(SIGINT, SIG_DFL);
    signal(SIGQUIT, SIG_DFL);
    /* output_open() ignores these two. */
    signal(SIGPIPE, SIG_DFL);
    signal(SIGXFSZ, SIG_DFL);
    sigprocmask(SIG_SETMASK, &s->earlier_mask, NULL);
    execvp(program->items[0], words);
    error = errno;
    report_error("cannot run %s: %s", program->items[0], strerror(error));
    _exit(error == ENOENT ? NOT_FOUND : CANNOT_RUN);
}

/* PR_SET_PDEATHSIG covers neither the children of the program, nor a program that changes its user. */
static void guard_program(const struct supervisor *s)
{
    while (getppid() == s->self)
        sigwaitinfo(&s->signals, NULL);
    kill(-s->program, SIGKILL);
    _exit(0);
}

static void start_assistant(struct supervisor *s)
{
    s->assistant = supervisor_fork(SIGKILL);
    if (s->assistant == 0) {
        sigprocmask(SIG_SETMASK, &s->earlier_mask, NULL);
        _exit((int)s->options->assist(s->options->arg));
    }
}

static void set_due(struct supervisor *s, int64_t after_ms)
{
    s->due_ns = clock_now_ns() + (uint64_t)after_ms * CLOCK_NS_PER_MS;
}

/* Returns a signal, 0 if s->due_ns has come, or -1. */
static int wait_for_signal(const struct supervisor *s)
{
    uint64_t now_ns = clock_now_ns();
    uint64_t left_ns = s->due_ns - now_ns;
    const struct timespec left = {.tv_sec = (time_t)(left_ns / 1000000000),
                                  .tv_nsec = (long)(left_ns % 1000000000)};

    if (s->due_ns == 0)
        return sigwaitinfo(&s->signals, NULL);
    return now_ns < s->due_ns ? sigtimedwait(&s->signals, NULL, &left) : 0;
}

/* Returns true if the program has ended. As the first process of a container, natter also inherits other children. */
static bool reap_children(struct supervisor *s, int *status)
{
    pid_t pid;

    while ((pid = waitpid(-1, status, WNOHANG)) > 0 && pid != s->program) {
        if (pid == s->assistant)
            s->assistant = 0;
        if (pid == s->guard)
            s->guard = 0;
    }
    return pid == s->program;
}

/* <number> is a result of wait_for_signal(). */
static void handle_signal(struct supervisor *s, int number)
{
    if (number == SIGTERM || number == SIGINT || number == SIGQUIT) {
        supervisor_end_child(&s->assistant);
        set_due(s, s->stop_signal == 0 ? s->options->stop_delay_ms : 0);
        s->stop_signal = number;
    } else if (number == 0) {
        s->due_ns = 0;
        if (s->stop_signal == 0)
            start_assistant(s);
        else
            kill(s->program, s->stop_signal);
    } else if (number > 0 && number != SIGCHLD) {
        kill(s->program, number);
    }
}

int supervisor_run(const struct supervisor_options *options)
{
    static const int numbers[] = {SIGCHLD, SIGTERM, SIGINT,  SIGQUIT,
                                  SIGHUP,  SIGUSR1, SIGUSR2, SIGWINCH};
    struct supervisor s = {.options = options, .self = getpid()};
    int status = 0;

    sigemptyset(&s.signals);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        sigaddset(&s.signals, numbers[i]);
    signal(SIGCHLD, SIG_DFL);
    sigprocmask(SIG_BLOCK, &s.signals, &s.earlier_mask);
    s.program = supervisor_fork(SIGKILL);
    if (s.program == 0)
        exec_program(&s);
    if (s.program < 0) {
        report_error("cannot run %s: %s", options->program->items[0], strerror(errno));
        return CANNOT_RUN;
    }
    s.guard = supervisor_fork(SIGTERM);
    if (s.guard == 0)
        guard_program(&s);
    start_assistant(&s);
    while (!reap_children(&s, &status)) {
        if (s.assistant <= 0 && s.stop_signal == 0 && s.due_ns == 0)
            set_due(&s, SUPERVISOR_RESTART_MS);
        handle_signal(&s, wait_for_signal(&s));
    }
    supervisor_end_child(&s.assistant);
    kill(-s.program, SIGKILL);
    supervisor_end_child(&s.guard);
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}
