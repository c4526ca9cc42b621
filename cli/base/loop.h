/* loop: the CLI's one event loop.
 *
 * A command waits by running the loop until its condition holds. Connections, HTTP requests and child processes make
 * progress meanwhile. Their callbacks never wait, and never write to standard output.
 *
 * Threads   The main thread. A process that forks without exec must do so before it uses the loop. */
#ifndef NATTER_CLI_BASE_LOOP_H
#define NATTER_CLI_BASE_LOOP_H

#include <ev.h>
#include <stdint.h>

constexpr uint64_t LOOP_NEVER = UINT64_MAX;

/* Creates the loop at the first call. From then on it reaps all child processes. */
struct ev_loop *loop_get(void);

/* The monotonic time <ms> from now. */
uint64_t loop_after(int64_t ms);

/* Starts or restarts a timer that fires once, at this monotonic time. */
void loop_set_timer(ev_timer *timer, uint64_t at_ns);

/* The callback of a timer that only ends the wait. */
void loop_wake(struct ev_loop *loop, ev_timer *timer, int events);

/* Waits for events or a signal, but not beyond <deadline_ns>, and handles them. Returns false if the deadline had
 * passed before the call, so it suits `while (!condition && loop_run(deadline_ns))`. */
bool loop_run(uint64_t deadline_ns);

/* The same, but <fd> also ends the wait. Returns whether it is ready for <events>: EV_READ or EV_WRITE. */
bool loop_run_for_file(int fd, int events, uint64_t deadline_ns);

void loop_sleep(int64_t ms);

#endif
