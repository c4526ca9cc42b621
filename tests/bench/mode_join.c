#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/load/fail.h"
#include "cli/load/frame.h"
#include "cli/load/peer.h"
#include "lib/base/clock.h"
#include "tests/bench/launch.h"
#include "tests/bench/many.h"
#include "tests/bench/modes.h"

#define SAMPLE 100        /* number of subjects tried while interest arrives */
#define TRY_EVERY_MS 1    /* interval, while some of them are unknown */
#define TIMEOUT_S 30      /* for any message to arrive */
#define FIRST_SID 1000000 /* all sids have the same length */
#define SID_LEN 7
#define TRIAL 't' /* payload of a sample message, and of a sweep over all unknown subjects */
#define SWEEP 's'
#define LINE_BYTES_MAX (MANY_SUBJECT_LEN + 16)

/* One connection has all subscriptions, so messages of the publisher arrive in order. The last message of a sweep
 * goes to a known subject: when it arrives, the sweep is complete. */
struct joining {
    struct peer subscriber; /* at the old node, with all subscriptions */
    struct peer publisher;  /* at the joining node */
    uint64_t count;
    bool *is_known; /* by subject: the new node has the interest */
    uint64_t known;
    bool is_swept;
    size_t out_len;
    char out[1 << 16];
    char buffer[PEER_READ_BYTES];
};

/* --- receiving --- */

static uint64_t index_of(const char *frame)
{
    const char *digit = frame + strlen("MSG ") + MANY_SUBJECT_LEN - MANY_INDEX_LEN;
    uint64_t index = 0;

    for (int i = 0; i < MANY_INDEX_LEN; i++)
        index = 10 * index + (uint64_t)(digit[i] - '0');
    return index;
}

static void record_message(struct peer *peer, const char *frame, void *arg)
{
    struct joining *joining = arg;
    uint64_t index = index_of(frame);

    if (index >= joining->count)
        fail("an unexpected message arrived");
    joining->known += !joining->is_known[index];
    joining->is_known[index] = true;
    if (index == joining->count - 1 && frame[peer->frame_len - 3] == SWEEP)
        joining->is_swept = true;
}

/* Waits until <until_ns> for messages and reads them. False: none arrived. */
static bool read_messages(struct joining *joining, uint64_t until_ns)
{
    struct pollfd readable = {.fd = joining->subscriber.fd, .events = POLLIN};
    uint64_t now_ns = clock_now_ns();
    uint64_t left_ns = until_ns > now_ns ? until_ns - now_ns : 0;

    if (poll(&readable, 1, (int)((left_ns + CLOCK_NS_PER_MS - 1) / CLOCK_NS_PER_MS)) <= 0)
        return false;
    return peer_read_frames(&joining->subscriber, joining->buffer, record_message, joining);
}

/* --- publishing --- */

static void flush(struct joining *joining)
{
    peer_send(&joining->publisher, joining->out, joining->out_len);
    joining->out_len = 0;
}

/* Buffers the message; flush() writes the rest. */
static void publish(struct joining *joining, uint64_t index, char payload)
{
    char subject[FRAME_SUBJECT_MAX];

    many_subject(subject, index);
    joining->out_len += (size_t)snprintf(joining->out + joining->out_len, LINE_BYTES_MAX,
                                         "PUB %s 1\r\n%c\r\n", subject, payload);
    if (joining->out_len + LINE_BYTES_MAX <= sizeof joining->out)
        return;
    flush(joining);
    while (read_messages(joining, 0)) /* read meanwhile, so that the brokers' buffers stay empty */
        ;
}

/* Subjects of the sample, evenly spread. The last one is the last of all. */
static uint64_t sample_at(const struct joining *joining, uint64_t i)
{
    return (joining->count * (i + 1) - 1) / SAMPLE;
}

/* Publishes to the unknown subjects of the sample, and reads messages until the next attempt. Returns whether all
 * were known. */
static bool try_sample(struct joining *joining)
{
    uint64_t until_ns = clock_now_ns() + TRY_EVERY_MS * CLOCK_NS_PER_MS;
    bool is_known = true;

    for (uint64_t i = 0; i < SAMPLE; i++) {
        uint64_t index = sample_at(joining, i);

        if (joining->is_known[index])
            continue;
        is_known = false;
        publish(joining, index, TRIAL);
    }
    flush(joining);
    while (!is_known && clock_now_ns() < until_ns)
        read_messages(joining, until_ns);
    return is_known;
}

/* Publishes once to each unknown subject, and returns when the messages have arrived. */
static void sweep(struct joining *joining)
{
    uint64_t give_up_ns = clock_now_ns() + TIMEOUT_S * CLOCK_NS_PER_SEC;

    joining->is_swept = false;
    for (uint64_t i = 0; i < joining->count; i++) {
        if (!joining->is_known[i] || i == joining->count - 1)
            publish(joining, i, SWEEP);
    }
    flush(joining);
    while (!joining->is_swept) {
        if (!read_messages(joining, give_up_ns))
            fail("%" PRIu64 " of %" PRIu64 " subscriptions got a message", joining->known,
                 joining->count);
    }
}

/* Returns the time since which every message published at the new node arrives. */
static uint64_t wait_until_known(struct joining *joining, unsigned *sweeps)
{
    uint64_t give_up_ns = clock_now_ns() + TIMEOUT_S * CLOCK_NS_PER_SEC;
    uint64_t begun_ns;

    while (!try_sample(joining)) {
        if (clock_now_ns() > give_up_ns)
            fail("%" PRIu64 " of %d sampled subscriptions got a message", joining->known, SAMPLE);
    }
    *sweeps = 0;
    do {
        begun_ns = clock_now_ns();
        sweep(joining);
        ++*sweeps;
    } while (joining->known < joining->count && begun_ns < give_up_ns);
    if (joining->known < joining->count)
        fail("the new node knows %" PRIu64 " of %" PRIu64 " subscriptions", joining->known,
             joining->count);
    return begun_ns;
}

void mode_join(const struct load_options *options)
{
    struct joining *joining = must_alloc(1, sizeof *joining);
    uint64_t known_at_ns;
    struct launch launch;
    unsigned sweeps;

    joining->count = options->numbers[LOAD_SUBSCRIPTIONS];
    if (!load_is_across(options) || joining->count == 0 || joining->count > MANY_EQUALS_MAX)
        fail("join needs --far-port and 1 to %d subscriptions", MANY_EQUALS_MAX);
    joining->is_known = must_alloc(joining->count, sizeof *joining->is_known);
    peer_open(&joining->subscriber, "crowd", &options->far);
    many_subscribe(&joining->subscriber, 1, joining->count, FIRST_SID);
    joining->subscriber.frame_len =
        frame_delivery_len(MANY_SUBJECT_LEN, 1) - strlen(FRAME_SID) + SID_LEN;

    launch = launch_start(options->command);
    peer_open(&joining->publisher, "publisher", &options->broker);
    known_at_ns = wait_until_known(joining, &sweeps);
    printf("subscriptions=%" PRIu64 " joined_ns=%" PRIu64 " sweeps=%u\n", joining->count,
           known_at_ns - launch.exec_at_ns, sweeps);
    peer_abort(&joining->publisher);
    peer_abort(&joining->subscriber);
    launch_stop(&launch);
    free(joining->is_known);
    free(joining);
}
