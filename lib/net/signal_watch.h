/* signal_watch: handles the signals of a server in its event loop.
 *
 *     signal_watch_begin(&signals, loop, on_signal, server);    SIGHUP, SIGUSR1 and SIGUSR2
 *     open_server(server);
 *     signal_watch_add_stop(&signals);                          SIGINT and SIGTERM, too
 *     ev_run(loop, 0);
 *     signal_watch_end(&signals);
 *     close_server(server);
 *
 * Before signal_watch_add_stop() and after signal_watch_end(), the handler in main.c ends the process at once.
 *
 * Threads   the loop's thread. Allocates nothing. */
#ifndef NATTER_LIB_NET_SIGNAL_WATCH_H
#define NATTER_LIB_NET_SIGNAL_WATCH_H

#include <ev.h>
#include <stdint.h>

#define SIGNAL_WATCH_COUNT 5
#define SIGNAL_WATCH_REPEAT_NS (UINT64_C(500) * 1000 * 1000)

struct signal_watch {
    struct ev_loop *loop;
    void (*received)(void *arg, int number);
    void *arg;
    uint64_t stopped_ns; /* time of the last SIGINT or SIGTERM; 0: none */
    ev_signal watchers[SIGNAL_WATCH_COUNT];
};

/* From now on the loop calls <received> for SIGHUP, SIGUSR1 and SIGUSR2. SIGTERM must have a handler that ends the
 * process. */
void signal_watch_begin(struct signal_watch *watch, struct ev_loop *loop,
                        void (*received)(void *arg, int number), void *arg);

/* Adds SIGINT and SIGTERM. Of several within SIGNAL_WATCH_REPEAT_NS, it reports the first. */
void signal_watch_add_stop(struct signal_watch *watch);

/* The last signal had no effect, so the next one is not a repetition. */
void signal_watch_ignored(struct signal_watch *watch);

/* From now on SIGINT and SIGTERM end the process at once, in case stopping takes too long: they call the handler that
 * SIGTERM had at first. Repetitions and the other signals are ignored. */
void signal_watch_end(struct signal_watch *watch);

#endif
