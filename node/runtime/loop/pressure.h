/* pressure: keeps the node within its memory budget. docs/internals/overload.md gives the reasons.
 *
 * Workers count the memory of the *messages* that wait at them, or are on their way to another shard. Several times per
 * second, one of them reads the rest of the process's memory from the system, and what the kernel holds in sockets. The
 * *base memory* is all that stays when no message waits: the binary, accounts, connections, subscriptions, and the part
 * that is reserved for last values. There are three rules:
 *
 *     refuse   As the base memory fills, the node refuses new clients (login_has_memory()) and subscriptions. It also
 *              closes a client that *leaks*, which means that its subscriptions take more memory than is left.
 *     wait     From 85 % (memory_budget.h), a receiver is behind (shard/pace.h) from 64 KiB.
 *     evict    From 100 %, the node writes the output that no socket has refused. Then it closes connections, by their
 *              bytes times how long these have not moved. A route first loses its queued messages, and a
 *              subscriber those that its rule lets it drop.
 *              An end user loses connections earlier, once its own backlog takes 1/8 of the budget.
 *
 * pressure.c measures the memory, and eviction.h closes the connections.
 *
 * Sockets: the kernel can keep 4 MiB for each peer that does not read, and 6 MiB or more for each that the node does
 * not read. Control groups of version 2 count this too, so 30 such peers would fill a container of 256 MiB. There, all
 * peers of one type together get an eighth of the default budget for each direction. Clients, routes and leaf
 * connections have their own eighths, so that thousands of clients do not slow down a link.
 *
 * The default budget follows the control group's limit, or the machine's memory, when that changes.
 *
 * struct pressure is shared by all workers, and each worker has an *end* of its own. worker.c calls pressure_turn()
 * in each turn, and input.c calls pressure_update() after reading. *Holes* are freed parts of the heap that are still
 * resident. To *trim* is to return free memory to the system, with malloc_trim().
 *
 * Threads   Each worker uses only its own end. The sums are atomic. */
#ifndef NATTER_NODE_RUNTIME_LOOP_PRESSURE_H
#define NATTER_NODE_RUNTIME_LOOP_PRESSURE_H

#include "node/broker/shard/peer.h"
#include "node/broker/shard/shard.h"
#include "node/runtime/system/memory_budget.h"

#include <ev.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct connection;
struct pressure;
struct victim;
struct worker;

constexpr unsigned PRESSURE_PEER_TYPES = PEER_LEAF + 1;

/* The side of one worker. */
struct pressure_end {
    struct pressure *pressure;
    struct memory_budget budget;
    bool has_logged_pressure;
    /* After a search that did not help, the next one waits until this time, unless it is for a lower rank. */
    uint64_t search_due_ns;
    double searched_rank_min;
    uint64_t end_users_due_ns; /* when their backlogs may be checked again */
    struct victim *victims;    /* the result of a search */
    uint32_t victim_cap;
    unsigned base_percent; /* the base memory at the last search for a leaking subscriber */
    uint32_t
        socket_bytes[PRESSURE_PEER_TYPES]; /* what the kernel may hold for a peer; 0: it decides */
};

struct pressure {
    unsigned shard_count; /* constant while workers run */
    struct pressure_end *ends[SHARDS_MAX];
    _Atomic uint64_t budget_bytes;
    _Atomic uint64_t besides_bytes;  /* resident memory that no block needs */
    _Atomic uint64_t resident_bytes; /* all, with free memory that was not returned to the system */
    _Atomic uint64_t kernel_bytes;   /* mostly in sockets; 0 if it does not count */
    _Atomic uint64_t kernel_object_bytes; /* the part of that without the buffers of sockets */
    _Atomic uint64_t sampled_ns;          /* when the four fields above were read */
    int64_t program_bytes;                /* resident minus allocated memory at the start */
    _Atomic uint64_t base_due_ns;         /* when the allocator may be asked again */
    _Atomic uint64_t hole_bytes;          /* resident, but free or spare; 0: it was not measured */
    _Atomic uint64_t hole_bytes_min;      /* the lowest <hole_bytes> since the last trim */
    _Atomic uint64_t block_bytes[SHARDS_MAX]; /* of the messages that wait there */
    _Atomic uint64_t spare_bytes[SHARDS_MAX]; /* allocated, but unused */
    /* of blocks between two shards; briefly negative if the receiver reports first */
    _Atomic int64_t transit_bytes;
    _Atomic uint64_t trimmed_ns; /* when free memory was last returned to the system; 0: never */
    _Atomic uint64_t block_bytes_peak; /* the highest sum of <block_bytes> since then */
    _Atomic uint64_t
        cgroup_bytes; /* its limit; 0: there is none, and the kernel's memory does not count */
    _Atomic bool counts_buffers; /* the buffers of sockets count against that limit */
    _Atomic uint32_t socket_counts[PRESSURE_PEER_TYPES];
    uint32_t automatic_unread_bytes; /* see tcp_socket.h */

    /* Only for the first worker */
    uint64_t max_memory_bytes; /* 0: the default */
    bool had_plenty;           /* at the last check: see follow_limit() */
    ev_timer follower;
};

/* Sets the budget to <max_memory_bytes>; 0 means the default for the system's limit, and follows it. Call it
 * again after a reload. <loop> has a timer for that. */
void pressure_choose(struct pressure *pressure, int64_t max_memory_bytes, struct ev_loop *loop);
void pressure_stop(struct pressure *pressure, struct ev_loop *loop);

/* Call this once, after pressure_choose() and before other threads allocate. */
void pressure_start(struct pressure *pressure);

/* Connects the end of a worker. Call it for all workers before they run. */
void pressure_attach(struct pressure_end *end, struct pressure *pressure);

/* Returns the memory that counts against the budget, as last sampled. Any thread. */
uint64_t pressure_used_bytes(struct pressure *pressure);

/* Call these when a connection has got its peer, and before it loses it. */
void pressure_add_socket(struct pressure_end *end, const struct connection *connection);
void pressure_remove_socket(struct pressure_end *end, const struct connection *connection);

/* Call this after reading messages: one turn can read from very many publishers. */
void pressure_update(struct pressure_end *end, struct shard *shard);

/* True if much memory is free but still resident, and memory is low with it. */
bool pressure_wants_trim(const struct pressure_end *end);

/* Call these before and after returning the free memory of the process to the system. The first is false if another
 * worker did so in the last PRESSURE_TRIM_NS. */
#define PRESSURE_TRIM_NS UINT64_C(250000000)
bool pressure_begin_trim(struct pressure_end *end, uint64_t now_ns);
void pressure_end_trim(struct pressure_end *end);

/* Call it when so many bytes of messages have gone back to the system without a trim. */
void pressure_note_release(struct pressure_end *end, uint64_t bytes);

void pressure_end_fini(struct pressure_end *end);

/* Call this at the end of each turn. Updates the sums, and closes connections if necessary. */
void pressure_turn(struct pressure_end *end, struct worker *worker);

/* --- for eviction.c --- */

/* Messages that take this part of the budget are a large backlog: see struct shard_memory. */
#define PRESSURE_BACKLOG_PART 8

#define PRESSURE_SAMPLE_NS_MIN (5 * CLOCK_NS_PER_MS)

/* Reports the memory of this shard, and updates shard->memory from that of the whole node. */
void pressure_measure(struct pressure_end *end, struct shard *shard);

/* Returns the memory above the budget. */
uint64_t pressure_excess_bytes(const struct pressure_end *end);

/* Gives the other shards a turn, even idle ones, since their clients may hold the memory that others lack. */
void pressure_wake_workers(struct pressure *pressure, const struct pressure_end *except);

/* Returns free memory to the system, and measures again. It empties the shard's pools first: their small items are
 * spread over the heap, and each keeps a page resident. */
void pressure_trim_now(struct pressure_end *end, struct shard *shard);

/* Subtracts from one of the sums in struct pressure, but not below 0. */
void pressure_subtract(_Atomic uint64_t *sum, uint64_t bytes);

#endif
