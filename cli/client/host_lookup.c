#include "cli/client/host_lookup.h"

#include "cli/base/interrupt.h"
#include "cli/base/loop.h"
#include "cli/base/report.h"
#include "lib/base/minmax.h"
#include "lib/base/url.h"

#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

/* The C library cannot abandon a request, so a cancelled lookup lives until its answer arrives. */
struct host_lookup {
    ev_timer timer;
    uint64_t poll_ms;
    host_lookup_fn *done; /* nullptr: it is cancelled */
    void *arg;
    struct addrinfo *addresses;
    _Atomic int error; /* EAI_INPROGRESS while the thread uses the lookup */
    char host[URL_HOST_MAX + 1];
    char port[sizeof "65535"];
};

static void on_poll(struct ev_loop *, ev_timer *timer, int)
{
    struct host_lookup *lookup = timer->data;

    if (lookup->error == EAI_INPROGRESS) {
        lookup->poll_ms = min_of(lookup->poll_ms * 3 / 2 + 1, INTERRUPT_POLL_MS);
        loop_set_timer(timer, loop_after((int64_t)lookup->poll_ms));
        return;
    }
    if (lookup->done != nullptr)
        lookup->done(lookup->arg, lookup->error == 0 ? lookup->addresses : nullptr, lookup->error);
    if (lookup->error == 0)
        freeaddrinfo(lookup->addresses);
    free(lookup);
}

static int get_addresses(struct host_lookup *lookup, int flags)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = flags};

    return getaddrinfo(lookup->host, lookup->port, &hints, &lookup->addresses);
}

static void *resolve_name(void *arg)
{
    struct host_lookup *lookup = arg;

    lookup->error = get_addresses(lookup, 0);
    return nullptr;
}

/* The thread of getaddrinfo_a() would end with pthread_exit(), which aborts the program where
 * libgcc_s is missing, as in the images. Signals stay with the main thread. */
static void start_thread(struct host_lookup *lookup)
{
    sigset_t all, before;
    pthread_t thread;

    lookup->error = EAI_INPROGRESS;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    if (pthread_create(&thread, nullptr, resolve_name, lookup) == 0)
        pthread_detach(thread);
    else
        lookup->error = EAI_AGAIN;
    pthread_sigmask(SIG_SETMASK, &before, nullptr);
}

struct host_lookup *host_lookup_start(const char *host, uint16_t port, host_lookup_fn *done,
                                      void *arg)
{
    struct host_lookup *lookup = calloc(1, sizeof *lookup);

    report_need_memory(lookup != nullptr);
    lookup->done = done;
    lookup->arg = arg;
    snprintf(lookup->host, sizeof lookup->host, "%s", host);
    snprintf(lookup->port, sizeof lookup->port, "%u", port);
    if (get_addresses(lookup, AI_NUMERICHOST) != 0)
        start_thread(lookup);
    ev_init(&lookup->timer, on_poll);
    lookup->timer.data = lookup;
    loop_set_timer(&lookup->timer, 0);
    return lookup;
}

void host_lookup_cancel(struct host_lookup *lookup)
{
    if (lookup != nullptr)
        lookup->done = nullptr;
}
