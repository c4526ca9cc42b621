#include "cli/base/loop.h"

#include "lib/base/clock.h"

#include <stdlib.h>

struct ev_loop *loop_get(void)
{
    struct ev_loop *loop = ev_default_loop(EVFLAG_NOENV | EVFLAG_NOTIMERFD);

    if (loop == nullptr)
        abort(); /* its last resort is select(), which needs no resources */
    return loop;
}

uint64_t loop_after(int64_t ms)
{
    return clock_now_ns() + (uint64_t)ms * CLOCK_NS_PER_MS;
}

void loop_set_timer(ev_timer *timer, uint64_t at_ns)
{
    struct ev_loop *loop = loop_get();
    uint64_t now_ns = clock_now_ns();

    ev_timer_stop(loop, timer);
    ev_now_update(loop);
    ev_timer_set(timer, at_ns > now_ns ? (double)(at_ns - now_ns) / (double)CLOCK_NS_PER_SEC : 0,
                 0);
    ev_timer_start(loop, timer);
}

void loop_wake(struct ev_loop *, ev_timer *, int)
{
}

bool loop_run(uint64_t deadline_ns)
{
    struct ev_loop *loop = loop_get();
    ev_timer timer;

    if (clock_now_ns() >= deadline_ns) {
        ev_run(loop, EVRUN_NOWAIT);
        return false;
    }
    ev_init(&timer, loop_wake);
    loop_set_timer(&timer, deadline_ns);
    ev_run(loop, EVRUN_ONCE);
    ev_timer_stop(loop, &timer);
    return true;
}

static void on_ready(struct ev_loop *, ev_io *watcher, int)
{
    *(bool *)watcher->data = true;
}

bool loop_run_for_file(int fd, int events, uint64_t deadline_ns)
{
    bool is_ready = false;
    ev_io watcher = {.data = &is_ready};

    ev_io_init(&watcher, on_ready, fd, events);
    ev_io_start(loop_get(), &watcher);
    loop_run(deadline_ns);
    ev_io_stop(loop_get(), &watcher);
    return is_ready;
}

void loop_sleep(int64_t ms)
{
    for (uint64_t deadline_ns = loop_after(ms); loop_run(deadline_ns);)
        continue;
}
