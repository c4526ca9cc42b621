#include "cli/client/host_lookup.h"

#include "cli/base/interrupt.h"
#include "cli/base/loop.h"
#include "cli/base/report.h"
#include "lib/base/minmax.h"
#include "lib/base/url.h"

#include <stdio.h>
#include <stdlib.h>

/* The C library cannot abandon a request, so a cancelled lookup lives until its answer arrives. */
struct host_lookup {
    ev_timer timer;
    uint64_t poll_ms;
    host_lookup_fn *done; /* nullptr: it is cancelled */
    void *arg;
    struct addrinfo hints;
    struct gaicb request;
    int error;
    char host[URL_HOST_MAX + 1];
    char port[sizeof "65535"];
};

static void on_poll(struct ev_loop *, ev_timer *timer, int)
{
    struct host_lookup *lookup = timer->data;

    if (lookup->error == EAI_INPROGRESS)
        lookup->error = gai_error(&lookup->request);
    if (lookup->error == EAI_INPROGRESS) {
        lookup->poll_ms = min_of(lookup->poll_ms * 3 / 2 + 1, INTERRUPT_POLL_MS);
        loop_set_timer(timer, loop_after((int64_t)lookup->poll_ms));
        return;
    }
    if (lookup->done != nullptr)
        lookup->done(lookup->arg, lookup->error == 0 ? lookup->request.ar_result : nullptr,
                     lookup->error);
    if (lookup->error == 0)
        freeaddrinfo(lookup->request.ar_result);
    free(lookup);
}

struct host_lookup *host_lookup_start(const char *host, uint16_t port, host_lookup_fn *done,
                                      void *arg)
{
    struct host_lookup *lookup = calloc(1, sizeof *lookup);
    struct gaicb *request;

    report_need_memory(lookup != nullptr);
    lookup->done = done;
    lookup->arg = arg;
    snprintf(lookup->host, sizeof lookup->host, "%s", host);
    snprintf(lookup->port, sizeof lookup->port, "%u", port);
    lookup->hints = (struct addrinfo){.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST};
    request = &lookup->request;
    *request = (struct gaicb){
        .ar_name = lookup->host, .ar_service = lookup->port, .ar_request = &lookup->hints};
    if (getaddrinfo(host, lookup->port, &lookup->hints, &request->ar_result) != 0) {
        lookup->hints.ai_flags = 0;
        lookup->error = getaddrinfo_a(GAI_NOWAIT, &request, 1, nullptr);
        if (lookup->error == 0)
            lookup->error = EAI_INPROGRESS;
    }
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
