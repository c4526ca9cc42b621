/* flow: publishers that send as fast as the broker reads, and subscribers that count.
 *
 * The connections are opened once and can be used for several runs. Each run ends after a time or a number of messages,
 * and checks that each subscriber received every message exactly once.
 *
 * One thread does everything, or one publishes and one counts. With two CPUs one thread is better: the broker
 * needs the other.
 *
 * With a rate, each publisher sends its share of the messages at regular intervals, to within a millisecond.
 *
 * Ownership  The flow owns its connections from flow_open() to flow_close().
 * Threads    The caller's. */
#ifndef NATTER_CLI_LOAD_FLOW_H
#define NATTER_CLI_LOAD_FLOW_H

#include <stdbool.h>
#include <stdint.h>

#include "cli/load/broker.h"

struct flow; /* opaque */

struct flow_options {
    struct load_broker broker; /* for publishers */
    struct load_broker far;    /* for subscribers */
    bool is_across;            /* <far> is another node */
    unsigned publishers;       /* at least 1 */
    unsigned subscribers;
    unsigned sids;            /* the subscribers use the sids 1 to <sids> in turn; 0 means 1 */
    size_t size;              /* of payloads */
    const char *subject;      /* NULL: bench.0000, and with <is_own> bench.0001 ... */
    const char *prefix;       /* the first token in place of "bench"; may be NULL */
    unsigned random_subjects; /* each message goes to a random one of so many; 0: all to one */
    /* Each subject has its own subscriber; without <random_subjects>, its own publisher, too. */
    bool is_own;
    bool is_queue; /* the subscribers are one queue group */
    bool is_relay; /* the broker is natter-relay */
    uint64_t rate; /* messages per second of all publishers; 0: as many as possible */
    /* Payloads begin with a stamp, at full speed only some of them. <size> is at least STAMP_LEN. */
    bool has_stamps;
    /* Called every FLOW_PROGRESS_MS. Returns false to end the run. May be NULL. */
    bool (*on_progress)(const struct flow *flow, void *arg);
    void *progress_arg;
};

#define FLOW_PROGRESS_MS 100

struct flow_result {
    uint64_t published;
    uint64_t delivered;
    uint64_t ns;            /* from the first publish to the last delivery, or to the last PONG */
    uint64_t broker_cpu_ns; /* 0: the broker's pid is unknown */
    uint64_t own_cpu_ns;    /* of the load generator; near <ns>, it was the bottleneck */
};

struct flow *flow_open(const struct flow_options *options);

/* Publishes <count> messages, or for <duration_ms> if <count> is 0. Returns when all have arrived. */
struct flow_result flow_run(struct flow *flow, uint64_t duration_ms, uint64_t count);

/* The same, but publishers never wait for subscribers: only the broker can slow them down. Lost messages are no error.
 * The run also ends when nothing has arrived for FLOW_QUIET_MS, and no other run may follow it. */
#define FLOW_QUIET_MS 1000
struct flow_result flow_flood(struct flow *flow, uint64_t duration_ms, uint64_t count);

/* The number of messages that publisher <index> has sent in this run. */
uint64_t flow_published(const struct flow *flow, unsigned index);

void flow_close(struct flow *flow);

#endif
