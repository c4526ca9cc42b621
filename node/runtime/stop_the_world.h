/* stop_the_world: stops all workers for a moment, to change something that all of them use.
 *
 * Each worker stops between two turns of its loop. The workers first deliver all messages that are on their way between
 * shards. Then one function runs alone, and the workers continue. So a connection can move to another shard without
 * losing or reordering messages. It costs some ten microseconds, so do not use it on the path of a message.
 *
 * Threads   Only worker 0 calls stop_the_world(). */
#ifndef NATTER_NODE_RUNTIME_STOP_THE_WORLD_H
#define NATTER_NODE_RUNTIME_STOP_THE_WORLD_H

#include <pthread.h>
#include <stdatomic.h>

struct node;

/* The barrier where the workers meet. */
struct stop_the_world {
    pthread_barrier_t barrier;
    _Atomic unsigned busy; /* workers that still had messages to deliver in this round */
};

void stop_the_world_init(struct stop_the_world *stop, unsigned worker_count);
void stop_the_world_fini(struct stop_the_world *stop);

/* Runs act(node, arg) on the calling thread while all other workers are stopped. <act> may be NULL. Then calls
 * lanes_while_stopped(), which keeps the messages of moved connections in order. */
void stop_the_world(struct node *node, void (*act)(struct node *node, void *arg), void *arg);

#endif
