#include "node/runtime/stop_the_world.h"

#include "node/broker/cluster/lanes.h"
#include "node/runtime/loop/shard_rings.h"
#include "node/runtime/loop/worker.h"
#include "node/runtime/node.h"

void stop_the_world_init(struct stop_the_world *stop, unsigned worker_count)
{
    pthread_barrier_init(&stop->barrier, NULL, worker_count);
    atomic_init(&stop->busy, 0);
}

void stop_the_world_fini(struct stop_the_world *stop)
{
    pthread_barrier_destroy(&stop->barrier);
}

/* All workers run this at the same time, in rounds, until no shard has anything left to deliver. After the first
 * barrier all workers have counted, after the second all have read the count, and after the third it is 0 again. So
 * all of them leave in the same round. */
static void deliver_pending(struct worker *worker, struct stop_the_world *stop)
{
    bool is_done;

    do {
        bool any = shard_rings_receive(worker->shard_rings);

        if (any) { /* a full ring can become gigabytes of output, and no turn ends meanwhile */
            pressure_turn(&worker->pressure, worker);
            (void)shard_free_discarded(&worker->shard);
        }
        any = shard_rings_publish(worker->shard_rings) || any;
        if (any || shard_messages_is_congested(&worker->shard.shard_messages))
            atomic_fetch_add(&stop->busy, 1);
        pthread_barrier_wait(&stop->barrier);
        is_done = atomic_load(&stop->busy) == 0;
        pthread_barrier_wait(&stop->barrier);
        if (worker->shard.index == 0)
            atomic_store(&stop->busy, 0);
        pthread_barrier_wait(&stop->barrier);
    } while (!is_done);
}

static void stop_worker(struct task *task, struct shard *shard)
{
    struct stop_the_world *stop = &worker_of(shard)->node->stop_the_world;

    (void)task;
    pthread_barrier_wait(&stop->barrier); /* no worker reads sockets from here on */
    deliver_pending(worker_of(shard), stop);
    pthread_barrier_wait(&stop->barrier); /* worker 0 has called act() */
}

void stop_the_world(struct node *node, void (*act)(struct node *node, void *arg), void *arg)
{
    struct task tasks[SHARDS_MAX];

    for (unsigned i = 1; i < node->worker_count; i++) {
        tasks[i] = (struct task){.done = stop_worker, .is_urgent = true};
        worker_post(&node->workers[i], &tasks[i]);
    }
    pthread_barrier_wait(&node->stop_the_world.barrier);
    deliver_pending(&node->workers[0], &node->stop_the_world);
    if (act != NULL)
        act(node, arg);
    if (node->broker.cluster != NULL)
        lanes_while_stopped(node->broker.cluster);
    pthread_barrier_wait(&node->stop_the_world.barrier);
}
