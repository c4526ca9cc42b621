#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/load/fail.h"
#include "cli/load/peer.h"
#include "tests/bench/many.h"
#include "tests/bench/modes.h"
#include "tests/bench/probe.h"

static struct peer *open_connections(const struct load_options *options)
{
    unsigned count = (unsigned)options->numbers[LOAD_CONNECTIONS];
    struct peer *peers = must_alloc(count, sizeof *peers);

    for (unsigned i = 0; i < count; i++)
        peer_open(&peers[i], "idle connection", &options->broker);
    return peers;
}

/* Checks that all connections are still open. */
static void check_and_close(struct peer *peers, const struct load_options *options)
{
    for (unsigned i = 0; i < options->numbers[LOAD_CONNECTIONS]; i++)
        peer_sync(&peers[i]);
    for (unsigned i = 0; i < options->numbers[LOAD_CONNECTIONS]; i++)
        peer_abort(&peers[i]);
    free(peers);
}

/* Memory that the broker has added, divided by <count>. It may be negative. */
static double grown_bytes(struct probe_memory before, struct probe_memory after, uint64_t count)
{
    return ((double)after.private_bytes - (double)before.private_bytes) / (double)count;
}

static pid_t pid_of(const struct load_options *options)
{
    if (options->numbers[LOAD_PID] == 0)
        fail("memory measurements need --pid");
    return (pid_t)options->numbers[LOAD_PID];
}

/* Each connection gets a subject of its own. */
static void subscribe_each(struct peer *peers, unsigned count)
{
    char subject[FRAME_SUBJECT_MAX];

    for (unsigned i = 0; i < count; i++) {
        many_subject(subject, i);
        if (peers[i].protocol != NULL)
            peers[i].protocol->subscribe(&peers[i], subject, 0);
        else
            peer_sendf(&peers[i], "SUB %s " FRAME_SID "\r\n", subject);
        peer_sync(&peers[i]);
    }
}

void mode_idle(const struct load_options *options)
{
    pid_t pid = pid_of(options);
    uint64_t count = options->numbers[LOAD_CONNECTIONS];
    struct probe_memory before, after;
    struct peer first, *peers;

    if (count == 0)
        fail("idle needs at least one connection");
    peer_open(&first, "first connection", &options->broker); /* it costs more: not measured */
    before = probe_memory_at_rest(pid);
    peers = open_connections(options);
    if (options->numbers[LOAD_OWN])
        subscribe_each(peers, (unsigned)count);
    after = probe_memory_at_rest(pid);
    check_and_close(peers, options);
    peer_close(&first);
    printf("connections=%" PRIu64 " connection_bytes=%.0f\n", count,
           grown_bytes(before, after, count));
}

void mode_subscriptions(const struct load_options *options)
{
    pid_t pid = pid_of(options);
    uint64_t count = options->numbers[LOAD_SUBSCRIPTIONS];
    struct probe_memory before, after;
    struct peer *peers;

    if (count == 0 || options->numbers[LOAD_CONNECTIONS] == 0)
        fail("subscriptions needs at least one subscription and one connection");
    peers = open_connections(options);
    before = probe_memory_at_rest(pid);
    many_subscribe(peers, (unsigned)options->numbers[LOAD_CONNECTIONS], count, 1);
    after = probe_memory_at_rest(pid);
    check_and_close(peers, options);
    printf("subscriptions=%" PRIu64 " subscription_bytes=%.0f\n", count,
           grown_bytes(before, after, count));
}
