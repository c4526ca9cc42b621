/* signal_watch: handles the signals of a server in its event loop.
 *
 *     signal_watch_block();                                      SIGHUP, SIGUSR1 and SIGUSR2 wait
 *     read_configuration();
 *     signal_watch_exit_on_stop();                              SIGINT and SIGTERM end the process at once
 *     signal_watch_begin(&signals, loop, on_signal, server);    the loop gets SIGHUP, SIGUSR1 and SIGUSR2
 *     open_server(server);
 *     signal_watch_add_stop(&signals);                          SIGINT and SIGTERM, too
 *     ev_run(loop, 0);
 *     signal_watch_end(&signals);
 *     close_server(server);
 *
 * Threads   the loop's thread. Allocates nothing. */
#ifndef NATTER_LIB_PROCESS_SIGNAL_WATCH_H
#define NATTER_LIB_PROCESS_SIGNAL_WATCH_H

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

/* Blocks SIGHUP, SIGUSR1 and SIGUSR2, which would end the process. Call it first, before any thread starts. A signal
 * that arrives meanwhile is reported after signal_watch_begin(). */
void signal_watch_block(void);

/* From now on SIGINT and SIGTERM end the process at once, with status 0. Opening a server can take half a minute if it
 * resolves a host name. In a container, the kernel does not end process 1 by a signal without a handler. */
void signal_watch_exit_on_stop(void);

/* From now on the loop calls <received> for SIGHUP, SIGUSR1 and SIGUSR2. */
void signal_watch_begin(struct signal_watch *watch, struct ev_loop *loop,
                        void (*received)(void *arg, int number), void *arg);

/* Adds SIGINT and SIGTERM. Of several within SIGNAL_WATCH_REPEAT_NS, it reports the first. */
void signal_watch_add_stop(struct signal_watch *watch);

/* The last signal had no effect, so the next one is not a repetition. */
void signal_watch_ignored(struct signal_watch *watch);

/* From now on SIGINT and SIGTERM end the process at once again, in case stopping takes too long. Repetitions and the
 * other signals are ignored. */
void signal_watch_end(struct signal_watch *watch);

#endif
