#include "cli/base/shell_command.h"

#include "cli/base/supervisor.h"
#include "lib/base/minmax.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define BODY_BYTES_MAX 100000 /* the kernel limits a variable to 128 KiB */
#define READ_BYTES 65536
#define KILL_WAIT_MS 500

/* --- starting --------------------------------------------------------------------------------- */

static bool fits_variable(struct bytes payload)
{
    return payload.len == 0 ||
           (payload.len <= BODY_BYTES_MAX && memchr(payload.data, '\0', payload.len) == NULL);
}

/* Runs in the child, whose memory needs no freeing. */
[[noreturn]] static void exec_shell(const struct shell_command *c)
{
    char *const first[] = {"sh", "-c", (char *)(uintptr_t)c->command, "natter"};
    size_t count = sizeof first / sizeof first[0];
    char *tokens = c->subject != NULL ? strdup(c->subject) : NULL;
    char **words = calloc(count + (tokens != NULL ? strlen(tokens) : 0) + 2, sizeof *words);
    char *body = fits_variable(c->payload) ? bytes_dup(c->payload) : NULL;

    if (words == NULL ||
        (c->subject != NULL && (tokens == NULL || setenv("NATS_REQUEST_SUBJECT", tokens, 1) != 0 ||
                                (body != NULL && setenv("NATS_REQUEST_BODY", body, 1) != 0))))
        _exit(127);
    memcpy(words, first, sizeof first);
    while (tokens != NULL)
        words[count++] = strsep(&tokens, ".");
    execv("/bin/sh", words);
    _exit(127);
}

/* Runs in the child. */
static void exec_command(const struct shell_command *c, int in, int out)
{
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    setpgid(0, 0);
    signal(SIGPIPE, SIG_DFL);
    signal(SIGXFSZ, SIG_DFL);
    dup2(in, STDIN_FILENO);
    dup2(out, STDOUT_FILENO);
    if (c->subject == NULL)
        dup2(out, STDERR_FILENO);
    if (c->program == NULL)
        exec_shell(c);
    execvp(c->program[0], c->program);
    _exit(127);
}

/* The payload is a file in memory, so the command can read it at any time, or never. */
static bool fork_child(struct shell_command *c)
{
    int in = memfd_create("request", MFD_CLOEXEC);
    struct ev_loop *loop = loop_get(); /* it must exist before the child can end */
    pid_t pid = -1;
    int out[2];

    if (in < 0)
        return false;
    if ((c->payload.len == 0 ||
         pwrite(in, c->payload.data, c->payload.len, 0) == (ssize_t)c->payload.len) &&
        pipe2(out, O_CLOEXEC) == 0) {
        pid = fork();
        if (pid == 0)
            exec_command(c, in, out[1]);
        close(out[1]);
        if (pid < 0)
            close(out[0]);
    }
    close(in);
    if (pid < 0)
        return false;
    setpgid(pid, pid); /* the child may not have done it yet */
    fcntl(out[0], F_SETFL, O_NONBLOCK);
    ev_io_set(&c->reader, out[0], EV_READ);
    ev_child_set(&c->child, pid, 0);
    ev_io_start(loop, &c->reader);
    ev_child_start(loop, &c->child);
    return true;
}

/* Starts a process that kills the command's group after SIGTERM, which it also gets when natter ends. */
static pid_t start_guard(pid_t group)
{
    sigset_t all, before;
    pid_t pid;

    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, &before);
    pid = supervisor_fork(SIGTERM);
    if (pid == 0) {
        closefrom(0);
        while (sigwaitinfo(&all, NULL) != SIGTERM)
            continue;
        kill(-group, SIGKILL);
        _exit(0);
    }
    sigprocmask(SIG_SETMASK, &before, NULL);
    return pid;
}

/* --- running ---------------------------------------------------------------------------------- */

static void close_output(struct shell_command *c)
{
    if (ev_is_active(&c->reader)) {
        ev_io_stop(loop_get(), &c->reader);
        close(c->reader.fd);
    }
}

static void end_run(struct shell_command *c)
{
    close_output(c);
    ev_timer_stop(loop_get(), &c->timer);
    if (c->guard > 0) {
        kill(-c->child.pid, SIGKILL);
        kill(c->guard, SIGKILL);
    }
    c->guard = 0;
    c->is_running = false;
}

/* The command's <child> stays active if it has survived SIGKILL, because it waits for a disk or runs as another
 * user. */
static void finish(struct shell_command *c)
{
    int status = c->child.rstatus;

    if (*c->error == '\0' && WIFEXITED(status)) {
        c->exit_status = WEXITSTATUS(status);
        if (c->exit_status != 0)
            snprintf(c->error, sizeof c->error, "the command failed with status %d",
                     c->exit_status);
    } else if (*c->error == '\0') {
        snprintf(c->error, sizeof c->error, "signal %d killed the command", WTERMSIG(status));
    }
    end_run(c);
    if (c->on_done != NULL)
        c->on_done(c);
}

/* A responder waits for the end, since it would otherwise fail all the requests of a work queue. */
static void kill_command(struct shell_command *c, const char *error)
{
    snprintf(c->error, sizeof c->error, "%s", error);
    kill(-c->child.pid, SIGKILL);
    close_output(c);
    ev_timer_stop(loop_get(), &c->timer);
    if (!ev_is_active(&c->child))
        finish(c);
    else if (c->subject == NULL)
        loop_set_timer(&c->timer, loop_after(KILL_WAIT_MS));
}

static void read_output(struct shell_command *c)
{
    char piece[READ_BYTES];
    ssize_t n = read(c->reader.fd, piece, sizeof piece);

    if (n > 0 && c->subject == NULL)
        buffer_put(&c->output, bytes_of(piece, min_of((size_t)n, c->output.max - c->output.len)));
    else if (n > 0)
        buffer_put(&c->output, bytes_of(piece, (size_t)n));
    else if (n == 0 || errno != EAGAIN)
        close_output(c);
}

static void on_output(struct ev_loop *, ev_io *reader, int)
{
    struct shell_command *c = reader->data;

    read_output(c);
    if (c->output.has_failed)
        kill_command(c, "the command's output is too large for a reply");
    else if (!ev_is_active(&c->reader) && !ev_is_active(&c->child))
        finish(c);
}

/* A check is over when its command has ended, but a reply includes the output of background processes, as in
 * "$(...)". */
static void on_exit_of_child(struct ev_loop *loop, ev_child *child, int)
{
    struct shell_command *c = child->data;

    ev_child_stop(loop, child);
    if (c->subject == NULL && ev_is_active(&c->reader))
        read_output(c);
    if (c->is_running && (c->subject == NULL || !ev_is_active(&c->reader)))
        finish(c);
}

static void on_timeout(struct ev_loop *, ev_timer *timer, int)
{
    struct shell_command *c = timer->data;

    if (*c->error != '\0')
        finish(c);
    else if (ev_is_active(&c->child))
        kill_command(c, "the command timed out");
    else
        kill_command(c, "the command timed out, because a background process kept its output open");
}

bool shell_command_start(struct shell_command *c)
{
    buffer_fini(&c->output);
    c->exit_status = 0;
    *c->error = '\0';
    if (ev_is_active(&c->child)) {
        snprintf(c->error, sizeof c->error, "the command timed out, and cannot be killed");
        return false;
    }
    if (c->needs_body_variable && !fits_variable(c->payload)) {
        snprintf(
            c->error, sizeof c->error,
            "{{Request}} takes up to %d bytes without NUL; let the command read standard input",
            BODY_BYTES_MAX);
        return false;
    }
    ev_init(&c->reader, on_output);
    ev_init(&c->child, on_exit_of_child);
    ev_init(&c->timer, on_timeout);
    ev_set_priority(&c->timer, EV_MINPRI); /* after a stall, the end counts before the timeout */
    c->reader.data = c->child.data = c->timer.data = c;
    if (!fork_child(c)) {
        snprintf(c->error, sizeof c->error, "cannot start the command: %s", strerror(errno));
        return false;
    }
    c->guard = c->subject == NULL ? start_guard(c->child.pid) : 0;
    loop_set_timer(&c->timer, loop_after(c->timeout_ms));
    return c->is_running = true;
}

void shell_command_fini(struct shell_command *c)
{
    if (c->is_running) {
        kill(-c->child.pid, SIGKILL);
        end_run(c);
    }
    ev_child_stop(loop_get(), &c->child);
    buffer_fini(&c->output);
}
