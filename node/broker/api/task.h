/* task: the way to ask another shard for something, or to let another thread do slow work.
 *
 *     task_send(shard, task, to)  --> done(), on shard <to>
 *     task_work(shard, slow)      --> work(), on the thread for signatures --> done(), on the same shard
 *
 * done() runs between two turns of its shard, never within these functions. It may send the task again, or free it.
 * Tasks from one shard to another keep their order, but may overtake messages. Only ring records keep that order, too.
 *
 * Ownership  The sender embeds the struct, and must keep it until done() or discard() is called.
 * Threads    One at a time has the task. Any thread may set <is_abandoned>.
 * Limits     PASSWORD_VERIFIER_TOKENS_MAX slow tasks wait for the thread. Beyond that, the network with the most has
 *            one refused. Networks take turns, so many logins from one address delay others little. */
#ifndef NATTER_NODE_BROKER_API_TASK_H
#define NATTER_NODE_BROKER_API_TASK_H

#include "lib/login/password_thread.h"

#include <stdlib.h>

struct shard;

struct task {
    void (*done)(struct task *task, struct shard *shard);
    /* Replaces done() when the node stops, after all clients are gone. Only the runtime's own tasks may lack it. */
    void (*discard)(struct task *task);
    /* for the runtime */
    struct task *next;
    bool is_urgent; /* another thread waits for it */
};

struct slow_task {
    struct task task; /* first */
    void (*work)(struct task *task);
    uint64_t network;          /* of the peer that causes the work */
    size_t login_bytes;        /* its memory, if a login waits for it */
    _Atomic bool is_abandoned; /* nobody waits for the result, so work() is skipped */
    bool is_refused;           /* work() was skipped, because too many tasks wait */
    bool uses_disk;            /* work() runs on a thread for such tasks, which has no limit */
    /* for the runtime */
    struct shard *shard;
    struct password_check check;
};

/* A discard() for a task that is the first member of a struct on the heap, which owns nothing else. */
static inline void task_free(struct task *task)
{
    free(task);
}

/* Call them on the thread of shard <from>. <to> is the index of a shard, and may be its own. They cannot fail. */
void task_send(struct shard *from, struct task *task, unsigned to);
void task_work(struct shard *from, struct slow_task *slow);

#endif
