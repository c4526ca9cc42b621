/* shard_rings: the rings between all workers, and how workers sleep and wake each other.
 *
 * Each pair of workers has one ring in each direction. At the end of a turn, everything that a shard sent during the
 * turn becomes visible to the receiving shards as one batch. A receiver is woken only if it sleeps.
 *
 * A worker reads its active rings (ring.h) once a turn, and checks them once more before it sleeps. So a turn costs
 * nothing for workers that send nothing. If a worker has something to send and a ring is full, the reader of that ring
 * wakes it when there is room.
 *
 * A ring takes up to 1 MiB while its reader is behind. It is also full when it holds its share of 1/16 of the memory
 * limit, but it always accepts one record. Once per second, the writer returns the memory that its rings
 * have not needed since the last time. So idle rings have none.
 *
 * Ownership  The rings and bells belong to struct shard_rings.
 * Threads    Each worker uses only its own end. */
#ifndef NATTER_NODE_RUNTIME_LOOP_SHARD_RINGS_H
#define NATTER_NODE_RUNTIME_LOOP_SHARD_RINGS_H

#include "node/runtime/loop/ring.h"

#include <ev.h>
#include <stdbool.h>

struct shard;

/* The side of one worker. */
struct shard_rings_end {
    struct shard_rings *shard_rings;
    struct shard *shard;
    struct ev_loop *loop;
    struct ring_bell bell;
    ev_async rung;      /* signalled when another worker has sent something or made room */
    uint64_t has_sent;  /* one bit for each worker that this one sent to since the last publish */
    ev_timer trimmer;   /* runs while a ring that this worker writes has pages */
    uint64_t has_pages; /* one bit for each such ring */
};

struct shard_rings {
    unsigned count;               /* workers */
    struct ring **rings;          /* [from * count + to]; NULL where from == to */
    struct shard_rings_end *ends; /* one for each worker */
};

/* Prepares rings for <count> workers. A single worker needs none. False if memory runs out. */
bool shard_rings_init(struct shard_rings *shard_rings, unsigned count);
void shard_rings_fini(struct shard_rings *shard_rings);

/* Connects a shard and its loop, and sets shard->callbacks. Call it before any worker runs. */
struct shard_rings_end *shard_rings_attach(struct shard_rings *shard_rings, struct shard *shard,
                                           struct ev_loop *loop);

/* Delivers what other shards have sent, for a millisecond or so, then retries what waited for room. True if anything
 * was received: there may be more. */
bool shard_rings_receive(struct shard_rings_end *end);

/* Makes everything that this shard has sent visible to the receivers, and wakes those that sleep.
 * True if there was anything. */
bool shard_rings_publish(struct shard_rings_end *end);

/* Call this after publishing, before the loop waits for events. False if the worker must not sleep yet: there is
 * something to receive, or room for messages that wait to be sent. */
bool shard_rings_may_sleep(struct shard_rings_end *end);

/* Call this when the worker is awake again. */
void shard_rings_wake(struct shard_rings_end *end);

#endif
