#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/load/fail.h"
#include "cli/load/frame.h"
#include "cli/load/histogram.h"
#include "cli/load/peer.h"
#include "lib/base/clock.h"
#include "tests/bench/modes.h"

#define SUBJECT_FORMAT "interest.%010" PRIu64
#define SUBJECT_LEN 19
#define TIMEOUT_MS 10000

/* Subscribes to one new subject after another. Until its first message arrives, the publisher sends a message and
 * a PING, again and again, and waits for each PONG. So only one message is on its way to the publisher's node,
 * and no timer affects the result. */
struct trial {
    struct peer publisher;
    struct peer subscriber;
    struct histogram *latency;
    uint64_t number; /* the current subscription; also each message's payload */
    bool has_arrived;
    uint64_t arrived_at_ns;
    uint64_t published; /* total */
    char buffer[PEER_READ_BYTES];
};

/* Ignores late messages to earlier subjects. */
static void record_message(struct peer *peer, const char *frame, void *arg)
{
    struct trial *trial = arg;
    uint64_t number;

    memcpy(&number, frame + peer->frame_len - 2 - sizeof number, sizeof number);
    if (number > trial->number)
        fail("a message arrived before it was published");
    if (number < trial->number || trial->has_arrived)
        return;
    trial->has_arrived = true;
    trial->arrived_at_ns = clock_now_ns();
}

static void publish_and_ping(struct trial *trial)
{
    char text[FRAME_SUBJECT_MAX + 64];
    size_t len = (size_t)snprintf(text, sizeof text, "PUB " SUBJECT_FORMAT " %zu\r\n",
                                  trial->number, sizeof trial->number);

    memcpy(text + len, &trial->number, sizeof trial->number);
    len += sizeof trial->number;
    len += (size_t)snprintf(text + len, sizeof text - len, "\r\nPING\r\n");
    peer_send(&trial->publisher, text, len);
    trial->published++;
}

/* Waits for the PONG of the publisher's node, and reads messages meanwhile. */
static void wait_for_pong(struct trial *trial)
{
    uint64_t pongs = trial->publisher.pongs;
    struct pollfd readable[] = {{.fd = trial->publisher.fd, .events = POLLIN},
                                {.fd = trial->subscriber.fd, .events = POLLIN}};

    while (trial->publisher.pongs == pongs) {
        if (poll(readable, 2, TIMEOUT_MS) <= 0)
            fail("the publisher's node does not answer");
        if (readable[1].revents != 0)
            peer_read_frames(&trial->subscriber, trial->buffer, record_message, trial);
        if (readable[0].revents != 0)
            peer_count(&trial->publisher, trial->buffer);
    }
}

/* Returns the time from SUB to the first message. */
static uint64_t subscribe_once(struct trial *trial)
{
    uint64_t begun_ns;

    trial->number++;
    trial->has_arrived = false;
    begun_ns = clock_now_ns();
    peer_sendf(&trial->subscriber, "SUB " SUBJECT_FORMAT " " FRAME_SID "\r\n", trial->number);
    while (!trial->has_arrived) {
        if (clock_now_ns() - begun_ns > TIMEOUT_MS * CLOCK_NS_PER_MS)
            fail("a subscription never got a message");
        publish_and_ping(trial);
        wait_for_pong(trial);
    }
    peer_sendf(&trial->subscriber, "UNSUB " FRAME_SID "\r\n");
    return trial->arrived_at_ns - begun_ns;
}

static void run_trials(struct trial *trial, uint64_t duration_ms)
{
    uint64_t end_ns = clock_now_ns() + duration_ms * CLOCK_NS_PER_MS;

    while (clock_now_ns() < end_ns)
        histogram_add(trial->latency, subscribe_once(trial));
}

void mode_interest(const struct load_options *options)
{
    struct trial *trial = must_alloc(1, sizeof *trial);
    uint64_t published;

    trial->latency = must_alloc(1, sizeof *trial->latency);
    peer_open(&trial->subscriber, "subscriber", &options->far);
    trial->subscriber.frame_len = frame_delivery_len(SUBJECT_LEN, sizeof trial->number);
    peer_open(&trial->publisher, "publisher", &options->broker);

    subscribe_once(trial); /* not measured: the route may still be forming */
    run_trials(trial, options->numbers[LOAD_WARMUP_MS]);
    memset(trial->latency, 0, sizeof *trial->latency);
    published = trial->published;
    run_trials(trial, options->numbers[LOAD_DURATION_MS]);
    if (trial->latency->count == 0)
        fail("nothing was measured");
    printf("subscriptions=%" PRIu64 " published_each=%.1f p50_ns=%" PRIu64 " p90_ns=%" PRIu64
           " p99_ns=%" PRIu64 "\n",
           trial->latency->count,
           (double)(trial->published - published) / (double)trial->latency->count,
           histogram_quantile(trial->latency, 500), histogram_quantile(trial->latency, 900),
           histogram_quantile(trial->latency, 990));
    peer_abort(&trial->publisher);
    peer_abort(&trial->subscriber);
    free(trial->latency);
    free(trial);
}
