#include "lib/net/acceptor.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

/* After either of them, other events have their turn. */
#define ACCEPTS_PER_TURN 64
#define ACCEPT_TURN_NS (CLOCK_NS_PER_MS / 4)

#define PAUSE_SECONDS 0.1 /* when no file descriptor is free */

static void start_accepting(struct acceptor *acceptor)
{
    for (size_t i = 0; i < listener_count(acceptor->listener); i++)
        ev_io_start(acceptor->loop, &acceptor->acceptable[i]);
}

static void stop_accepting(struct acceptor *acceptor)
{
    for (size_t i = 0; i < listener_count(acceptor->listener); i++)
        ev_io_stop(acceptor->loop, &acceptor->acceptable[i]);
}

/* See acceptor_reserve_files(). */
static bool is_reserved(const struct acceptor *acceptor, int fd)
{
    return acceptor->fd_end != 0 && fd >= acceptor->fd_end;
}

static void on_acceptable(struct ev_loop *loop, ev_io *watcher, int events)
{
    struct acceptor *acceptor = watcher->data;
    size_t which = (size_t)(watcher - acceptor->acceptable);
    struct listener_accepted accepted;
    uint64_t end_ns = clock_now_ns() + ACCEPT_TURN_NS;

    (void)events;
    for (int i = 0; i < ACCEPTS_PER_TURN && clock_now_ns() < end_ns; i++) {
        enum listener_result result = listener_accept(acceptor->listener, which, &accepted);

        if (result == LISTENER_ACCEPTED && is_reserved(acceptor, accepted.fd)) {
            close(accepted.fd);
            result = LISTENER_SHED;
        }
        if (result == LISTENER_AGAIN)
            return;
        if (result == LISTENER_ACCEPTED) {
            acceptor->accept(acceptor->arg, &accepted);
        } else if (result == LISTENER_SHED) {
            acceptor->shed_ns = clock_now_ns();
            log_ratelimited(
                LOG_WARN, "listener.shed",
                "reason=\"no file descriptor is free: raise the limit of open files (ulimit -n)\"");
        } else {
            stop_accepting(acceptor);
            ev_timer_again(loop, &acceptor->again);
            return;
        }
    }
}

static void on_pause_end(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct acceptor *acceptor = timer->data;

    (void)events;
    ev_timer_stop(loop, timer);
    start_accepting(acceptor);
}

bool acceptor_listen(struct acceptor *acceptor, struct ev_loop *loop, const char *host, int port,
                     struct net_error *error)
{
    bool is_any = strcmp(host, "0.0.0.0") == 0;

    *acceptor = (struct acceptor){.loop = loop};
    acceptor->listener = listener_open(is_any ? "" : host, port, error);
    return acceptor->listener != NULL;
}

bool acceptor_open(struct acceptor *acceptor, struct ev_loop *loop, const char *host, int port,
                   const char *what)
{
    struct net_error error;

    if (!acceptor_listen(acceptor, loop, host, port, &error)) {
        log_event(LOG_ERROR, "listener.failed", "for=%s reason=\"%s\"", what, error.text);
        return false;
    }
    log_event(LOG_INFO, "listener.open", "for=%s host=%s port=%u", what, host,
              listener_port(acceptor->listener));
    return true;
}

void acceptor_serve(struct acceptor *acceptor, acceptor_fn *accept, void *arg)
{
    acceptor->accept = accept;
    acceptor->arg = arg;
    for (size_t i = 0; i < listener_count(acceptor->listener); i++) {
        ev_io_init(&acceptor->acceptable[i], on_acceptable, listener_fd(acceptor->listener, i),
                   EV_READ);
        acceptor->acceptable[i].data = acceptor;
    }
    ev_timer_init(&acceptor->again, on_pause_end, 0, PAUSE_SECONDS);
    acceptor->again.data = acceptor;
    start_accepting(acceptor);
}

void acceptor_suspend(struct acceptor *acceptor)
{
    if (acceptor->listener == NULL || acceptor->accept == NULL || acceptor->is_suspended)
        return;
    acceptor->is_suspended = true;
    stop_accepting(acceptor);
    ev_timer_stop(acceptor->loop, &acceptor->again);
    listener_suspend(acceptor->listener);
}

bool acceptor_resume(struct acceptor *acceptor)
{
    if (acceptor->listener == NULL)
        return true;
    if (!listener_resume(acceptor->listener))
        return false;
    if (acceptor->is_suspended)
        start_accepting(acceptor);
    acceptor->is_suspended = false;
    return true;
}

void acceptor_reserve_files(struct acceptor *acceptor)
{
    struct rlimit limit;
    rlim_t left = ACCEPTOR_FILES_LEFT;

    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur > INT_MAX)
        return;
    if (left > limit.rlim_cur / 8)
        left = limit.rlim_cur / 8;
    acceptor->fd_end = (int)(limit.rlim_cur - left);
}

bool acceptor_is_out_of_files(const struct acceptor *acceptor, uint64_t recent_ns)
{
    int fd;

    if (acceptor->listener == NULL)
        return false;
    if (acceptor->shed_ns != 0 && clock_now_ns() < acceptor->shed_ns + recent_ns)
        return true;
    /* Like accept(), this takes the lowest free descriptor. */
    fd = fcntl(listener_fd(acceptor->listener, 0), F_DUPFD_CLOEXEC, 0);
    if (fd >= 0)
        close(fd);
    return fd < 0 || is_reserved(acceptor, fd);
}

void acceptor_close(struct acceptor *acceptor)
{
    if (acceptor->listener == NULL)
        return;
    if (acceptor->accept != NULL) {
        stop_accepting(acceptor);
        ev_timer_stop(acceptor->loop, &acceptor->again);
    }
    listener_close(acceptor->listener);
    acceptor->listener = NULL;
}
