/* usage: counters of a shard and of the whole node.
 *
 * Each shard counts in plain integers, so a message costs no atomic operation. At the end of a turn it copies
 * the counters to atomics, which any thread may add up. The runtime measures memory and CPU time.
 *
 * Threads    See each function. */
#ifndef NATTER_NODE_BROKER_ACCOUNT_USAGE_H
#define NATTER_NODE_BROKER_ACCOUNT_USAGE_H

#include "lib/nats/loss.h"

#include <stdatomic.h>
#include <stdint.h>

/* Counters of one shard. All members must be uint64_t. */
struct shard_stats {
    uint64_t in_msgs;
    uint64_t in_bytes;
    uint64_t out_msgs;
    uint64_t out_bytes;
    uint64_t slow_consumers;
    uint64_t slow_routes;  /* the routes among them */
    uint64_t slow_leafs;   /* the connections to leaf nodes and hubs among them */
    uint64_t stale;        /* connections closed because they did not answer PINGs */
    uint64_t stale_routes; /* the routes among them */
    uint64_t stale_leafs;  /* the connections to leaf nodes and hubs among them */
    uint64_t stalled;      /* times that a publisher was paused for slow consumers */
    uint64_t forwarded;    /* messages passed to other shards */
    uint64_t leaf_in_msgs; /* the part of leaf nodes and hubs */
    uint64_t leaf_in_bytes;
    uint64_t leaf_out_msgs;
    uint64_t leaf_out_bytes;
    uint64_t lane_in_msgs; /* the part of lanes */
    uint64_t lane_in_bytes;
    uint64_t lane_out_msgs;
    uint64_t lane_out_bytes;
    uint64_t delayed; /* messages delayed by a rate limit */
};

#define SHARD_STATS_COUNT (sizeof(struct shard_stats) / sizeof(uint64_t))

/* A copy that any thread may read. */
struct shard_stats_shown {
    _Atomic uint64_t counts[SHARD_STATS_COUNT];
};

/* Publishes the current counters. Only the shard's own thread. */
void usage_publish(struct shard_stats_shown *shown, const struct shard_stats *stats);

/* Adds to published counters. Any thread, unless another thread calls usage_publish() on them. */
void usage_gather(struct shard_stats_shown *shown, const struct shard_stats *more);

/* Adds each counter of <more> to <sum>. */
void usage_sum(struct shard_stats *sum, const struct shard_stats *more);

/* Adds published counters to <sum>. Any thread. */
void usage_add(struct shard_stats *sum, const struct shard_stats_shown *shown);

/* Lost messages: see shard/lost.h. They are rare, so all shards count in the same place. Any thread. */
struct losses {
    _Atomic uint64_t by_reason[LOSS_COUNT];
    _Atomic uint64_t perhaps; /* written to a connection that broke; not a part of the above */
};

uint64_t usage_lost_total(const struct losses *losses);

/* Counters and resources of the whole node. */
struct usage {
    uint64_t wall_ns; /* current time, since 1970-01-01 */
    uint64_t started_wall_ns;
    uint64_t uptime_ns; /* monotonic: the wall clock may have been changed since the start */
    uint64_t mem_bytes; /* resident memory */
    double cpu_percent; /* recent use; 100 is one CPU */
    unsigned cores;     /* CPUs that the process may use */
    struct shard_stats sum;
};

#endif
