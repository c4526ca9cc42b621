#include "cli/base/shell_command.h"

#include "cli/base/interrupt.h"
#include "cli/base/supervisor.h"
#include "lib/base/clock.h"
#include "lib/base/minmax.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/pidfd.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define BODY_BYTES_MAX 100000 /* the kernel limits a variable to 128 KiB */
#define READ_BYTES 65536
#define KILL_WAIT_MS 500

struct child {
    const struct shell_command *command;
    pid_t pid;
    int out; /* its standard output */
    int end; /* readable once it has ended */
    uint64_t deadline_ns;
};

/* A check that has survived SIGKILL, because it waits for a disk or runs as another user. 0: none. */
static _Thread_local pid_t survivor;

/* --- starting --------------------------------------------------------------------------------- */

/* Prepared for the child, so that it allocates nothing: other threads may hold locks when it is forked. */
struct arguments {
    char **words;
    char *subject;    /* its tokens are in <words> */
    char **variables; /* NULL: those of natter */
    char *subject_variable;
    char *body_variable; /* may be NULL */
};

static bool fits_variable(struct bytes payload)
{
    return payload.len == 0 ||
           (payload.len <= BODY_BYTES_MAX && memchr(payload.data, '\0', payload.len) == NULL);
}

static char *make_variable(const char *name, struct bytes value)
{
    char *text = NULL;

    return asprintf(&text, "%s=%.*s", name, BYTES_ARG(value)) >= 0 ? text : NULL;
}

/* Adds the variables of the request to those of natter. If a name occurs twice, the shell takes the last. */
static void make_variables(struct arguments *a)
{
    size_t count = 0;

    while (environ[count] != NULL)
        count++;
    a->variables = calloc(count + 3, sizeof *a->variables);
    if (a->variables == NULL)
        return;
    memcpy(a->variables, environ, count * sizeof *environ);
    a->variables[count] = a->subject_variable;
    a->variables[count + 1] = a->body_variable;
}

static bool make_arguments(struct arguments *a, const struct shell_command *c)
{
    char *const first[] = {"sh", "-c", (char *)(uintptr_t)c->command, "natter"};
    size_t count = sizeof first / sizeof first[0];
    size_t tokens_max = c->subject == NULL ? 0 : strlen(c->subject) + 1;
    char *rest;

    *a = (struct arguments){.words = calloc(count + tokens_max + 1, sizeof *a->words)};
    if (a->words == NULL)
        return false;
    memcpy(a->words, first, sizeof first);
    if (c->subject == NULL)
        return true;
    a->subject = rest = strdup(c->subject);
    while (rest != NULL)
        a->words[count++] = strsep(&rest, ".");
    a->subject_variable = make_variable("NATS_REQUEST_SUBJECT", bytes_of_str(c->subject));
    if (fits_variable(c->payload))
        a->body_variable = make_variable("NATS_REQUEST_BODY", c->payload);
    make_variables(a);
    return a->subject != NULL && a->subject_variable != NULL && a->variables != NULL;
}

/* Runs in the child. */
static void exec_command(const struct shell_command *c, const struct arguments *a, int in, int out)
{
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    setpgid(0, 0);
    signal(SIGPIPE, SIG_DFL);
    signal(SIGXFSZ, SIG_DFL);
    dup2(in, STDIN_FILENO);
    dup2(out, STDOUT_FILENO);
    if (c->subject == NULL)
        dup2(out, STDERR_FILENO);
    if (c->program != NULL)
        execvp(c->program[0], c->program);
    else
        execve("/bin/sh", a->words, a->variables != NULL ? a->variables : environ);
    _exit(127);
}

/* The payload is a file in memory, so the command can read it at any time, or never. */
static bool fork_child(struct child *child, const struct arguments *a)
{
    struct bytes payload = child->command->payload;
    int in = memfd_create("request", MFD_CLOEXEC);
    int out[2];

    child->pid = -1;
    if (in < 0)
        return false;
    if ((payload.len == 0 || pwrite(in, payload.data, payload.len, 0) == (ssize_t)payload.len) &&
        pipe2(out, O_CLOEXEC) == 0) {
        child->pid = fork();
        if (child->pid == 0)
            exec_command(child->command, a, in, out[1]);
        close(out[1]);
        child->out = out[0];
        if (child->pid < 0)
            close(out[0]);
        else
            setpgid(child->pid, child->pid); /* the child may not have done it yet */
    }
    close(in);
    return child->pid > 0;
}

static bool start(struct child *child, const struct shell_command *c)
{
    struct arguments a;
    bool is_started = make_arguments(&a, c) && fork_child(child, &a);

    free(a.words);
    free(a.subject);
    free(a.variables);
    free(a.subject_variable);
    free(a.body_variable);
    return is_started;
}

/* Starts a process that kills the command's group after SIGTERM, which it also gets when natter ends. */
static pid_t start_guard(const struct child *child)
{
    sigset_t all, before;
    pid_t pid;

    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, &before);
    pid = supervisor_fork(SIGTERM);
    if (pid == 0) {
        closefrom(0);
        while (sigwaitinfo(&all, NULL) != SIGTERM)
            continue;
        kill(-child->pid, SIGKILL);
        _exit(0);
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return pid;
}

/* --- input and output ------------------------------------------------------------------------- */

static bool is_readable(int fd)
{
    return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 0) > 0;
}

/* Returns false if the deadline passes before <fd> or <other> is readable. Either may be -1. */
static bool wait_for_file(const struct child *child, int fd, int other)
{
    struct pollfd files[] = {{.fd = fd, .events = POLLIN}, {.fd = other, .events = POLLIN}};

    while (clock_now_ns() < child->deadline_ns) {
        if (interrupt_received() && child->command->on_interrupt != NULL)
            child->command->on_interrupt(child->command->arg);
        if (poll(files, 2, INTERRUPT_POLL_MS) > 0)
            return true;
    }
    return false;
}

/* Returns false if the command does not end its output in time, or writes too much for a reply. A check is over when
 * its command has ended, but a reply includes the output of background processes, as in "$(...)". */
static bool read_output(const struct child *child, struct buffer *out)
{
    bool is_check = child->command->subject == NULL;

    while (!out->has_failed && wait_for_file(child, child->out, is_check ? child->end : -1)) {
        bool is_over = is_check && is_readable(child->end);
        char piece[READ_BYTES];
        ssize_t n =
            is_readable(child->out) ? TEMP_FAILURE_RETRY(read(child->out, piece, sizeof piece)) : 0;

        if (n <= 0)
            return true;
        if (is_check)
            n = (ssize_t)min_of((size_t)n, out->max - out->len);
        buffer_put(out, bytes_of(piece, (size_t)n));
        if (is_over)
            return true;
    }
    return false;
}

static bool has_survivor(void)
{
    if (survivor != 0 && waitpid(survivor, NULL, WNOHANG) != 0)
        survivor = 0;
    return survivor != 0;
}

/* A responder waits for the end, since it would otherwise fail all the requests of a work queue. */
static void kill_command(const struct child *child)
{
    kill(-child->pid, SIGKILL);
    if (child->command->subject != NULL)
        TEMP_FAILURE_RETRY(waitpid(child->pid, NULL, 0));
    else
        survivor = child->pid;
    for (int ms = 0; ms < KILL_WAIT_MS && has_survivor(); ms++)
        usleep(1000);
}

/* Waits for the end of the command, which may come later than the end of its output. */
static int wait_for_end(const struct child *child)
{
    int status = W_EXITCODE(0, SIGKILL);

    if (clock_now_ns() >= child->deadline_ns ||
        (child->end >= 0 && !wait_for_file(child, child->end, -1)))
        kill_command(child);
    else
        TEMP_FAILURE_RETRY(waitpid(child->pid, &status, 0));
    if (child->end >= 0)
        close(child->end);
    return status;
}

bool shell_command_run(const struct shell_command *c, struct buffer *out,
                       char error[SHELL_COMMAND_ERROR_SIZE])
{
    struct child child = {
        .command = c, .deadline_ns = clock_now_ns() + (uint64_t)c->timeout_ms * CLOCK_NS_PER_MS};
    bool has_exited = false;
    bool has_background;
    bool is_complete;
    pid_t guard;
    int status;
    int code;

    if (has_survivor()) {
        snprintf(error, SHELL_COMMAND_ERROR_SIZE, "the command timed out, and cannot be killed");
        return false;
    }
    if (c->needs_body_variable && !fits_variable(c->payload)) {
        snprintf(
            error, SHELL_COMMAND_ERROR_SIZE,
            "{{Request}} takes up to %d bytes without NUL; let the command read standard input",
            BODY_BYTES_MAX);
        return false;
    }
    if (!start(&child, c)) {
        snprintf(error, SHELL_COMMAND_ERROR_SIZE, "cannot start the command: %s", strerror(errno));
        return false;
    }
    child.end = pidfd_open(child.pid, 0);
    guard = c->subject == NULL ? start_guard(&child) : -1;
    is_complete = read_output(&child, out);
    has_background = !is_complete && is_readable(child.end);
    if (!is_complete)
        child.deadline_ns = 0;
    close(child.out);
    status = wait_for_end(&child);
    if (guard > 0 && kill(guard, SIGTERM) == 0)
        waitpid(guard, NULL, 0);
    code = WEXITSTATUS(status);
    if (out->has_failed)
        snprintf(error, SHELL_COMMAND_ERROR_SIZE, "the command's output is too large for a reply");
    else if (has_background) {
        snprintf(error, SHELL_COMMAND_ERROR_SIZE,
                 "the command timed out, because a background process kept its output open");
    } else if (!is_complete || (WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL)) {
        snprintf(error, SHELL_COMMAND_ERROR_SIZE, "the command timed out");
    } else if (!WIFEXITED(status)) {
        snprintf(error, SHELL_COMMAND_ERROR_SIZE, "signal %d killed the command", WTERMSIG(status));
    } else {
        has_exited = true;
    }
    if (has_exited && c->exit_status != NULL)
        *c->exit_status = code;
    if (has_exited && code != 0)
        snprintf(error, SHELL_COMMAND_ERROR_SIZE, "the command failed with status %d", code);
    return has_exited && code == 0;
}
