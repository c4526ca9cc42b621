#include "cli/load/receivers.h"

#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "cli/load/fail.h"
#include "cli/load/frame.h"
#include "cli/load/peer.h"
#include "cli/load/stamp.h"
#include "lib/base/clock.h"

#define EVENTS_PER_TURN 256
#define TURN_MS 50

struct receivers {
    struct receivers_options options;
    struct peer *peers;
    int epoll_fd;
    uint64_t count;      /* messages that complete a subscriber */
    unsigned incomplete; /* subscribers */
    uint64_t messages;
    uint64_t bytes;
    uint64_t first_ns;
    uint64_t last_ns;
    uint64_t now_ns; /* time of the current read */
    uint64_t progress_ns;
    struct histogram latency;
    char buffer[PEER_READ_BYTES];
};

struct receivers *receivers_open(const struct receivers_options *options)
{
    struct receivers *r = must_alloc(1, sizeof *r);

    if (options->count == 0)
        fail("at least one subscriber is needed");
    r->options = *options;
    r->peers = must_alloc(options->count, sizeof *r->peers);
    r->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    if (r->epoll_fd < 0)
        fail_errno("epoll_create1");
    for (unsigned i = 0; i < options->count; i++) {
        struct epoll_event wanted = {.events = EPOLLIN, .data.ptr = &r->peers[i]};

        peer_open(&r->peers[i], "subscriber", &options->broker);
        if (epoll_ctl(r->epoll_fd, EPOLL_CTL_ADD, r->peers[i].fd, &wanted) != 0)
            fail_errno("epoll_ctl");
    }
    return r;
}

static void count_message(struct peer *peer, const struct peer_message *message, void *arg)
{
    struct receivers *r = arg;
    uint64_t sent_ns;

    r->messages++;
    r->bytes += message->size;
    if (peer->frames == r->count)
        r->incomplete--;
    if (stamp_read(message->payload.data, message->payload.len, &sent_ns) && sent_ns <= r->now_ns)
        histogram_add(&r->latency, r->now_ns - sent_ns);
}

static bool is_complete(const struct receivers *r)
{
    if (r->count == 0)
        return false;
    return r->options.queue != NULL ? r->messages >= r->count : r->incomplete == 0;
}

static bool report_progress(struct receivers *r)
{
    uint64_t now_ns = clock_now_ns();

    if (r->options.on_progress == NULL || now_ns < r->progress_ns)
        return true;
    r->progress_ns = now_ns + RECEIVERS_PROGRESS_MS * CLOCK_NS_PER_MS;
    return r->options.on_progress(r, r->options.progress_arg);
}

/* The first PONG was for CONNECT, the second one is for SUB. */
static bool is_ready(const struct receivers *r)
{
    for (unsigned i = 0; i < r->options.count; i++) {
        if (r->peers[i].pongs < 2)
            return false;
    }
    return true;
}

static void subscribe(struct receivers *r)
{
    const char *queue = r->options.queue != NULL ? r->options.queue : "";

    for (unsigned i = 0; i < r->options.count; i++) {
        peer_sendf(&r->peers[i], "SUB %s %s%s" FRAME_SID "\r\nPING\r\n", r->options.subject, queue,
                   *queue != '\0' ? " " : "");
    }
}

struct receivers_result receivers_run(struct receivers *r, uint64_t count)
{
    bool was_ready = false;

    r->count = count;
    r->incomplete = r->options.count;
    subscribe(r);
    while (!is_complete(r) && report_progress(r)) {
        struct epoll_event events[EVENTS_PER_TURN];
        int n = epoll_wait(r->epoll_fd, events, EVENTS_PER_TURN, TURN_MS);
        uint64_t before = r->messages;

        for (int i = 0; i < n; i++) {
            r->now_ns = clock_now_ns();
            peer_read_messages(events[i].data.ptr, r->buffer, count_message, r);
        }
        if (!was_ready && is_ready(r)) {
            was_ready = true;
            if (r->options.on_ready != NULL)
                r->options.on_ready(r->options.progress_arg);
        }
        if (r->messages > before && before == 0)
            r->first_ns = r->now_ns;
        if (r->messages > before)
            r->last_ns = r->now_ns;
    }
    return (struct receivers_result){.messages = r->messages,
                                     .bytes = r->bytes,
                                     .ns = r->last_ns - r->first_ns,
                                     .latency = &r->latency};
}

uint64_t receivers_received(const struct receivers *receivers, unsigned index)
{
    return receivers->peers[index].frames;
}

void receivers_close(struct receivers *receivers)
{
    for (unsigned i = 0; i < receivers->options.count; i++)
        peer_abort(&receivers->peers[i]);
    close(receivers->epoll_fd);
    free(receivers->peers);
    free(receivers);
}
