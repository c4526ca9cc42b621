/* ways: queues for records between the shards of one node.
 *
 * They replace the runtime's rings between threads. Each pair of shards has its own queue (a "way"), which keeps its
 * order. The test decides which queue is served next.
 *
 * Ownership  The queues own their records.
 * Threads    One. */
#ifndef NATTER_TESTS_SIM_WAYS_H
#define NATTER_TESTS_SIM_WAYS_H

#include "lib/base/random.h"
#include "node/broker/shard/shard.h"

#include <stdbool.h>

#define WAYS_SHARDS_MAX 4

struct way_record;

struct way {
    struct way_record *first;
    struct way_record **last;
    struct way_record *reserved; /* between reserve and commit */
};

struct ways;

/* The argument of a shard's shard_host callbacks. */
struct ways_sender {
    struct ways *ways;
    unsigned from;
};

struct ways {
    unsigned shard_count;
    struct shard **shards;
    uint32_t waiting; /* records in all queues */
    struct ways_sender senders[WAYS_SHARDS_MAX];
    struct way ways[WAYS_SHARDS_MAX][WAYS_SHARDS_MAX]; /* from, to */
};

/* <shards> must outlive <ways>. Do not move <ways> afterwards. */
void ways_init(struct ways *ways, struct shard **shards, unsigned shard_count);
void ways_fini(struct ways *ways); /* all queues must be empty */

/* Connects shard <from> to the others. */
void ways_connect(struct ways *ways, unsigned from);

/* Delivers the first record of a random non-empty queue. Returns the receiving shard; NULL: all queues are empty. */
struct shard *ways_deliver_one(struct ways *ways, struct random *random);

#endif
