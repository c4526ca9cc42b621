#include "lib/process/signal_watch.h"

#include "lib/base/clock.h"

#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <unistd.h>

#define FIRST_STOP 3 /* index of the first signal that stops a server */

static const int numbers[SIGNAL_WATCH_COUNT] = {SIGHUP, SIGUSR1, SIGUSR2, SIGINT, SIGTERM};

static void on_signal(struct ev_loop *loop, ev_signal *watcher, int events)
{
    struct signal_watch *watch = watcher->data;

    (void)loop;
    (void)events;
    watch->received(watch->arg, watcher->signum);
}

/* Some senders repeat the signal: `timeout`, for example, signals the process and its group. */
static bool is_repetition(uint64_t stopped_ns)
{
    /* NOLINTNEXTLINE(bugprone-signal-handler): it only calls clock_gettime(), which is safe there */
    return stopped_ns != 0 && clock_now_ns() < stopped_ns + SIGNAL_WATCH_REPEAT_NS;
}

static void on_stop_signal(struct ev_loop *loop, ev_signal *watcher, int events)
{
    struct signal_watch *watch = watcher->data;

    if (is_repetition(watch->stopped_ns))
        return;
    watch->stopped_ns = clock_now_ns();
    on_signal(loop, watcher, events);
}

static void start_watchers(struct signal_watch *watch, size_t first, size_t end)
{
    for (size_t i = first; i < end; i++) {
        ev_signal_init(&watch->watchers[i], i < FIRST_STOP ? on_signal : on_stop_signal,
                       numbers[i]);
        watch->watchers[i].data = watch;
        ev_signal_start(watch->loop, &watch->watchers[i]);
    }
}

/* <how> is SIG_BLOCK or SIG_UNBLOCK. */
static void mask_control_signals(int how)
{
    sigset_t set;

    sigemptyset(&set);
    for (size_t i = 0; i < FIRST_STOP; i++)
        sigaddset(&set, numbers[i]);
    pthread_sigmask(how, &set, NULL);
}

void signal_watch_block(void)
{
    mask_control_signals(SIG_BLOCK);
}

static _Atomic uint64_t last_stop_ns; /* for exit_at_once(), which has no other data */

static void exit_at_once(int number)
{
    (void)number;
    if (!is_repetition(last_stop_ns))
        _exit(EXIT_SUCCESS);
}

void signal_watch_exit_on_stop(void)
{
    for (size_t i = FIRST_STOP; i < SIGNAL_WATCH_COUNT; i++)
        signal(numbers[i], exit_at_once);
}

void signal_watch_begin(struct signal_watch *watch, struct ev_loop *loop,
                        void (*received)(void *arg, int number), void *arg)
{
    *watch = (struct signal_watch){.loop = loop, .received = received, .arg = arg};
    start_watchers(watch, 0, FIRST_STOP);
    mask_control_signals(SIG_UNBLOCK);
}

void signal_watch_add_stop(struct signal_watch *watch)
{
    start_watchers(watch, FIRST_STOP, SIGNAL_WATCH_COUNT);
}

void signal_watch_ignored(struct signal_watch *watch)
{
    watch->stopped_ns = 0;
}

/* Replaces libev's handlers, because the loop no longer runs. Stopping the watchers would restore the default action
 * for a moment: a repeated signal would end the process. */
void signal_watch_end(struct signal_watch *watch)
{
    last_stop_ns = watch->stopped_ns;
    for (size_t i = 0; i < FIRST_STOP; i++)
        signal(numbers[i], SIG_IGN);
    signal_watch_exit_on_stop();
}
