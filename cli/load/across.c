#include "cli/load/across.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/load/fail.h"
#include "cli/load/frame.h"
#include "lib/base/clock.h"

#define PROBE_WAIT_MS 1 /* before the next probe is sent */

/* Receives probes. Their payload is their number, from 1; probes of one publisher arrive in order. */
struct subscriber {
    struct peer *peer;
    size_t frame_len;  /* length of the frames that are measured later */
    uint64_t received; /* number of the last probe; 0: none */
};

static void store_probe(struct peer *peer, const char *frame, void *arg)
{
    struct subscriber *subscriber = arg;
    size_t payload_at = peer->frame_len - 2 - sizeof subscriber->received;

    memcpy(&subscriber->received, frame + payload_at, sizeof subscriber->received);
}

/* Whether all have received probe <number> or a later one. Waits up to <wait_ms> for each read. */
static bool have_received(struct subscriber *subscribers, unsigned count, uint64_t number,
                          int wait_ms)
{
    static char buffer[PEER_READ_BYTES];

    for (unsigned i = 0; i < count; i++) {
        struct pollfd readable = {.fd = subscribers[i].peer->fd, .events = POLLIN};

        while (subscribers[i].received < number) {
            if (poll(&readable, 1, wait_ms) <= 0)
                return false;
            peer_read_frames(subscribers[i].peer, buffer, store_probe, &subscribers[i]);
        }
    }
    return true;
}

static void send_probe(struct peer *publisher, const char *subject, uint64_t number)
{
    char probe[FRAME_SUBJECT_MAX + 64];
    size_t len = (size_t)snprintf(probe, sizeof probe, "PUB %s %zu\r\n", subject, sizeof number);

    memcpy(probe + len, &number, sizeof number);
    len += sizeof number;
    len += (size_t)snprintf(probe + len, sizeof probe - len, "\r\n");
    peer_send(publisher, probe, len);
    peer_sync(publisher);
}

void across_settle(struct peer *publisher, const char *subject, struct peer *const *subscribers,
                   unsigned count)
{
    struct subscriber *all = must_alloc(count, sizeof *all);
    uint64_t give_up_ns = clock_now_ns() + ACROSS_TIMEOUT_S * CLOCK_NS_PER_SEC;
    uint64_t sent = 0;

    for (unsigned i = 0; i < count; i++) {
        all[i] =
            (struct subscriber){.peer = subscribers[i], .frame_len = subscribers[i]->frame_len};
        subscribers[i]->frame_len = frame_delivery_len(strlen(subject), sizeof sent);
    }
    do {
        if (clock_now_ns() > give_up_ns)
            fail("none of %" PRIu64 " probes to \"%s\" reached all subscribers at the other node",
                 sent, subject);
        send_probe(publisher, subject, ++sent);
    } while (!have_received(all, count, 1, PROBE_WAIT_MS));
    if (!have_received(all, count, sent, ACROSS_TIMEOUT_S * 1000))
        fail("the last of %" PRIu64 " probes to \"%s\" was lost", sent, subject);
    for (unsigned i = 0; i < count; i++)
        subscribers[i]->frame_len = all[i].frame_len;
    free(all);
}
