/* worker: the thread of one shard, with its event loop.
 *
 * One turn of the loop: find out which sockets are ready, then serve the accounts in turn (flows.h): read into the
 * shard, and write every outbox that has something in it.
 * node/broker decides which peers receive a message.
 *
 * Most of the work happens in on_turn_end(), which libev calls before it waits for sockets again. Other threads
 * reach a worker in two ways: messages come through shard_rings.h, and everything else is a task, through
 * worker_post().
 *
 * Ownership  A worker owns its loop, its shard and its connections.
 * Threads    Call everything from the worker's own thread, unless the comment says otherwise. */
#ifndef NATTER_NODE_RUNTIME_LOOP_WORKER_H
#define NATTER_NODE_RUNTIME_LOOP_WORKER_H

#include "lib/net/tls/queue.h"
#include "node/broker/api/task.h"
#include "node/broker/delivery/delivery.h"
#include "node/runtime/loop/lost_sockets.h"
#include "node/runtime/loop/polling.h"
#include "node/runtime/loop/pressure.h"
#include "node/runtime/loop/shard_rings.h"

#include <ev.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <sys/types.h>

struct node;
struct worker;
struct connection;

#define WORKER_SCRATCH_BYTES ((size_t)64 << 10)

struct worker {
    struct shard shard; /* must be first: code casts the shard to its worker */
    struct node *node;  /* for the callers in node/runtime; the worker itself does not use it */
    struct ev_loop *loop;
    pthread_t thread;
    pid_t tid; /* valid once the thread runs */
    sem_t started;
    bool has_thread; /* false for worker 0: it runs on the main thread */

    struct block *input; /* sockets are read into it; replaced while a message still refers to it */
    char *scratch;       /* WORKER_SCRATCH_BYTES, for small pieces of output */
    struct connection *connections;
    uint32_t lingering;  /* unauthenticated peers that are being closed: see LINGERING_MAX */
    uint32_t delivering; /* ended connections that wait only for the kernel to send their output */
    _Atomic uint32_t connection_count; /* written by this worker, read by any thread */
    _Atomic uint32_t ending_count;     /* the same, for connections whose session has ended */
    struct tls_queue handshakes;       /* handshakes that can continue */
    uint64_t new_login_bytes;          /* since the last walk of unfinished_logins.h */
    struct pressure_end pressure;
    struct connection *paused; /* see peer_pause(); in the order in which they were paused */
    struct connection **paused_end;
    bool waits_for_room; /* <paused> waits for room in the rings to other shards */
    /* shard_messages.accounts_done at the last worker_release_paused(). If that has changed, the backlog of an
     * account has gone into the rings, and its publishers can continue. */
    uint32_t accounts_done;
    struct polling polling;
    ev_prepare turn_end;
    ev_check turn_begin;
    ev_idle sleepless;      /* keeps the loop awake while there is something to do */
    ev_timer ticker;        /* fires at the shard's earliest deadline */
    uint64_t ticker_due_ns; /* that deadline */
    ev_timer pause_timer;

    /* Only worker 0 has a heartbeat, which detects stalls of the node. Any thread may read the times. */
    ev_timer heartbeat;
    _Atomic uint64_t heartbeat_ns;
    _Atomic uint64_t stall_ended_ns; /* 0: there has been no stall */
    _Atomic bool was_stall_long;

    double trim_seconds; /* CPU time of the last trim */
    ev_timer trimmer;    /* returns free memory to the system after connections have closed */

    struct shard_rings_end *shard_rings;

    ev_async woken; /* signals new tasks */
    pthread_mutex_t tasks_lock;
    struct task *tasks;       /* posted tasks, newest first; guarded by <tasks_lock> */
    struct task *ready;       /* taken from <tasks>, oldest first; needs no lock */
    uint32_t urgent;          /* the number of urgent tasks in <ready> */
    unsigned count;           /* of all workers */
    _Atomic bool is_stopping; /* tasks with discard() no longer run */
    _Atomic(struct task *) discarded;
    struct lost_sockets lost_sockets;
};

static inline struct worker *worker_of(struct shard *shard)
{
    return (struct worker *)shard;
}

/* Everything here outlives the worker, except the options: a reload replaces them. */
struct worker_setup {
    struct node *node;
    struct broker *broker;
    const struct options *options;
    struct shard_rings *shard_rings;
    unsigned index;
    unsigned count; /* number of workers */
};

/* False if memory or file descriptors run out. Call worker_fini() even then. */
bool worker_init(struct worker *worker, const struct worker_setup *setup);
void worker_fini(struct worker *worker); /* closes the remaining connections */

/* Runs the loop until worker_stop(). worker_start() does the same on a new thread. */
void worker_run(struct worker *worker);
bool worker_start(struct worker *worker);
void worker_join(struct worker *worker);

/* Any thread: runs <task> on the worker's thread soon. */
void worker_post(struct worker *worker, struct task *task);

/* Runs act() on the worker's thread and returns when it has run. Only worker 0 may call it, also for itself: two
 * workers that wait for each other would stop forever. */
void worker_call(struct worker *worker, void (*act)(void *context, struct shard *shard),
                 void *context);

/* Does the same for one worker after another. */
void worker_call_all(struct shard *home, void (*act)(void *context, struct shard *shard),
                     void *context);

/* Calls discard() of the tasks that have not run because of <is_stopping>. Call it after the last worker_fini(). */
void worker_discard_tasks(struct worker *worker);

/* Leaves the loop after this turn. */
void worker_stop(struct worker *worker);

/* Ends the sessions of all closing peers now, without waiting for their turn. Their output is still written
 * afterwards. */
void worker_free_closing(struct worker *worker);
void worker_free_peer(struct peer *p); /* the same for one of them */

/* Makes <timer> fire once, <seconds> after the loop's time, whether or not it is running. That time is old after a long
 * turn; ev_now_update() renews it. */
void worker_set_timer(struct worker *worker, ev_timer *timer, double seconds);

/* Returns free memory to the system after a delay. Call it when a connection has closed. */
void worker_trim_soon(struct worker *worker);

/* A publisher is paused while it is over its limits as an end user, or a ring is full.
 * worker_add_paused() puts it into the list <paused>. worker_release_paused() resumes the connections of that list
 * whose reasons have all ended. A timer calls it every WORKER_PAUSE_MS. */
#define WORKER_PAUSE_MS 10
void worker_add_paused(struct worker *worker, struct connection *connection);
void worker_release_paused(struct worker *worker);

#endif
