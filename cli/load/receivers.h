/* receivers: subscribers that count the messages of other programs.
 *
 * Messages may have any length. Latencies come from stamps in their payloads (stamp.h).
 *
 * Ownership  Owns the connections from receivers_open() to receivers_close().
 * Threads    The caller's. */
#ifndef NATTER_CLI_LOAD_RECEIVERS_H
#define NATTER_CLI_LOAD_RECEIVERS_H

#include <stdbool.h>
#include <stdint.h>

#include "cli/load/broker.h"
#include "cli/load/histogram.h"

#define RECEIVERS_PROGRESS_MS 100

struct receivers; /* opaque */

struct receivers_options {
    struct load_broker broker;
    unsigned count;
    const char *subject; /* may contain wildcards */
    const char *queue;   /* NULL: each receives all messages */
    /* Called when the server has confirmed all subscriptions. May be NULL. */
    void (*on_ready)(void *arg);
    /* Called every RECEIVERS_PROGRESS_MS. Returns false to end the run. May be NULL. */
    bool (*on_progress)(const struct receivers *receivers, void *arg);
    void *progress_arg;
};

struct receivers_result {
    uint64_t messages;
    uint64_t bytes;                  /* of headers and payloads */
    uint64_t ns;                     /* from the first message to the last one */
    const struct histogram *latency; /* of messages with a stamp; valid until receivers_close() */
};

struct receivers *receivers_open(const struct receivers_options *options);

/* Returns when each subscriber has received <count> messages; in a queue group, all together. 0: runs until
 * on_progress() ends it. */
struct receivers_result receivers_run(struct receivers *receivers, uint64_t count);

/* The number of messages that subscriber <index> has received. */
uint64_t receivers_received(const struct receivers *receivers, unsigned index);

void receivers_close(struct receivers *receivers);

#endif
