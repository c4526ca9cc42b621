#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>

#include "cli/load/across.h"
#include "cli/load/fail.h"
#include "cli/load/frame.h"
#include "cli/load/histogram.h"
#include "cli/load/peer.h"
#include "lib/base/clock.h"
#include "tests/bench/modes.h"
#include "tests/bench/probe.h"

#define SUBJECT "bench.paced"
#define TIMEOUT_S 10

/* A message is due every 1/rate seconds. Its latency counts from that time, even if the load generator sent it
 * later, so a broker cannot hide that it slowed down the publisher. */
struct pace {
    struct peer publisher;
    struct peer subscriber;
    struct frame_block block;
    struct histogram *latency;
    uint64_t begun_ns;
    uint64_t rate;
    uint64_t sent;
    uint64_t warmup;  /* number of messages that are not measured */
    pthread_t thread; /* of paced_start() */
    atomic_bool is_stopped;
    char buffer[PEER_READ_BYTES];
};

static uint64_t due_ns(const struct pace *pace)
{
    return pace->begun_ns + pace->sent * CLOCK_NS_PER_SEC / pace->rate;
}

static void send_one(struct pace *pace)
{
    uint64_t due = due_ns(pace);
    char *frame = pace->block.data;

    memcpy(frame + pace->block.payload_at, &due, sizeof due);
    peer_send(&pace->publisher, frame, pace->block.frame_len);
    pace->sent++;
}

static void record_latency(struct peer *peer, const char *frame, void *arg)
{
    struct pace *pace = arg;
    uint64_t now_ns = clock_now_ns();
    uint64_t due;

    memcpy(&due, frame + peer->frame_len - 2 - pace->block.payload_len, sizeof due);
    if (due > now_ns)
        fail("a message arrived before it was sent");
    if (peer->frames > pace->warmup)
        histogram_add(pace->latency, now_ns - due);
}

/* Waits until a message arrives or <until_ns>, and reads what has arrived. */
static void read_messages(struct pace *pace, uint64_t until_ns)
{
    struct pollfd readable = {.fd = pace->subscriber.fd, .events = POLLIN};
    uint64_t now_ns = clock_now_ns();
    uint64_t left_ns = until_ns > now_ns ? until_ns - now_ns : 0;
    struct timespec left = {.tv_sec = (time_t)(left_ns / CLOCK_NS_PER_SEC),
                            .tv_nsec = (long)(left_ns % CLOCK_NS_PER_SEC)};

    if (ppoll(&readable, 1, &left, NULL) > 0)
        peer_read_frames(&pace->subscriber, pace->buffer, record_latency, pace);
}

static void publish_at_rate(struct pace *pace, uint64_t messages)
{
    uint64_t give_up_ns;

    pace->begun_ns = clock_now_ns();
    while (pace->sent < messages && (pace->sent == 0 || !pace->is_stopped)) {
        if (clock_now_ns() >= due_ns(pace))
            send_one(pace);
        else
            read_messages(pace, due_ns(pace));
    }
    messages = pace->sent;
    give_up_ns = clock_now_ns() + TIMEOUT_S * CLOCK_NS_PER_SEC;
    while (pace->subscriber.frames < messages) {
        read_messages(pace, give_up_ns);
        if (clock_now_ns() >= give_up_ns)
            fail("%" PRIu64 " of %" PRIu64 " messages arrived", pace->subscriber.frames, messages);
    }
}

static void open_peers(struct pace *pace, const struct load_options *options)
{
    size_t size = (size_t)options->numbers[LOAD_SIZE];

    if (size < sizeof(uint64_t) || size > PEER_CARRY_MAX / 2 || pace->rate == 0)
        fail("paced needs a rate, and a payload of 8 to %d bytes", PEER_CARRY_MAX / 2);
    pace->block = options->numbers[LOAD_RELAY] ? frame_block_delivery(SUBJECT, size)
                                               : frame_block_publish(SUBJECT, size);
    peer_open(&pace->subscriber, "subscriber", &options->far);
    pace->subscriber.frame_len = frame_delivery_len(strlen(SUBJECT), size);
    peer_sendf(&pace->subscriber, "SUB " SUBJECT " " FRAME_SID "\r\n");
    peer_sync(&pace->subscriber);
    peer_open(&pace->publisher, "publisher", &options->broker);
    if (load_is_across(options)) {
        across_settle(&pace->publisher, SUBJECT, (struct peer *[]){&pace->subscriber}, 1);
        pace->subscriber.frames = 0;
    }
}

static struct pace *pace_new(const struct load_options *options)
{
    struct pace *pace = must_alloc(1, sizeof *pace);

    pace->rate = options->numbers[LOAD_RATE];
    pace->latency = must_alloc(1, sizeof *pace->latency);
    open_peers(pace, options);
    return pace;
}

static void pace_free(struct pace *pace)
{
    peer_abort(&pace->publisher);
    peer_abort(&pace->subscriber);
    frame_block_fini(&pace->block);
    free(pace->latency);
    free(pace);
}

static void *publish_until_stopped(void *pace)
{
    publish_at_rate(pace, UINT64_MAX);
    return NULL;
}

struct pace *paced_start(const struct load_options *options)
{
    struct pace *pace = pace_new(options);

    if (pthread_create(&pace->thread, NULL, publish_until_stopped, pace) != 0)
        fail("cannot start a thread");
    return pace;
}

uint64_t paced_stop(struct pace *pace, unsigned per_mille)
{
    uint64_t latency_ns;

    pace->is_stopped = true;
    pthread_join(pace->thread, NULL);
    latency_ns = histogram_quantile(pace->latency, per_mille);
    pace_free(pace);
    return latency_ns;
}

void mode_paced(const struct load_options *options)
{
    struct pace *pace = pace_new(options);
    uint64_t messages, cpu_ns;

    pace->warmup = pace->rate * options->numbers[LOAD_WARMUP_MS] / 1000;
    messages = pace->warmup + pace->rate * options->numbers[LOAD_DURATION_MS] / 1000;
    prctl(PR_SET_TIMERSLACK, 1UL); /* by default timers may be 50 us late */

    cpu_ns = probe_cpu_ns(options);
    publish_at_rate(pace, messages);
    cpu_ns = probe_cpu_ns(options) - cpu_ns;
    printf("messages=%" PRIu64 " p50_ns=%" PRIu64 " p90_ns=%" PRIu64 " p99_ns=%" PRIu64
           " p999_ns=%" PRIu64 " cpu_ns=%.0f\n",
           pace->latency->count, histogram_quantile(pace->latency, 500),
           histogram_quantile(pace->latency, 900), histogram_quantile(pace->latency, 990),
           histogram_quantile(pace->latency, 999), (double)cpu_ns / (double)messages);
    pace_free(pace);
}
