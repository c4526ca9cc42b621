/* balance: moves connections between workers, so that none is overloaded while others are idle.
 *
 * A few times per second it measures how busy the workers are, and asks placement.h what to do. New connections go to
 * the chosen worker. Existing ones move from a busy worker to an idle one while all workers are stopped
 * (stop_the_world.h). Backends that publish history move to worker 0, and stay there.
 *
 * It also follows changes of the CPUs that the process may use (cpus.h), and keeps the other workers idle.
 *
 * A move takes two ticks. The first records how much work each connection has caused so far. The second compares, and
 * moves connections that were busy in between. With a single worker, balance does nothing.
 *
 * Threads   worker 0's thread, while the others run */
#ifndef NATTER_NODE_RUNTIME_BALANCE_H
#define NATTER_NODE_RUNTIME_BALANCE_H

#include "node/runtime/placement.h"
#include "node/runtime/system/load_sample.h"

#include <ev.h>
#include <stdbool.h>

struct node;

struct balance {
    struct node *node;
    struct placement placement;
    struct load_thread *threads; /* one for each worker */
    struct load_machine machine;
    uint64_t sampled_at_ns;
    unsigned ticks;
    ev_timer ticker;
    struct placement_move planned; /* carried out at the next tick, if <is_planned> */
    bool is_planned;
};

/* Call it after the workers have started. <policy> says whether to fill one worker after another or to use all at once.
 * False if memory runs out, or the system does not say how busy a thread is. */
bool balance_start(struct balance *balance, struct node *node, enum placement_policy policy);
void balance_stop(struct balance *balance);

/* Returns the worker for a newly accepted connection. */
unsigned balance_choose(struct balance *balance);

/* Returns the workers that may get a connection without being woken for it, one bit each. */
uint64_t balance_shards_in_use(const struct balance *balance);

#endif
