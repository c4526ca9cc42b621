/* task: work that goes from a shard to the thread for signatures, or to another shard.
 *
 *     task_send(shard, task, to) --> task->work(), on the thread for signatures --> task->done(), on shard <to>
 *
 * done() runs between two turns of its shard, never within task_send(). It may send the task again, or free it.
 * Networks take turns on the thread (lib/login/fair_queue.h), so many logins from one address delay others little.
 *
 * Ownership  The sender embeds the struct, and must keep it until done() or discard() is called.
 * Threads    One at a time has the task. Any thread may set <is_abandoned>.
 * Limits     PASSWORD_VERIFIER_TOKENS_MAX tasks wait for the thread. Beyond that, the network with the most has one
 *            refused. */
#ifndef NATTER_NODE_BROKER_LOGIN_TASK_H
#define NATTER_NODE_BROKER_LOGIN_TASK_H

#include "node/broker/shard/shard.h"

#define TASK_RUNTIME_WORDS 24

struct task {
    void (*work)(struct task *task); /* NULL: it goes straight to the shard */
    void (*done)(struct task *task, struct shard *shard);
    void (*discard)(struct task *task); /* in place of done() when the node stops; on any thread */
    uint64_t network;                   /* of the peer that causes the work */
    _Atomic bool is_abandoned;          /* nobody waits for the result, so work() is skipped */
    bool is_refused;                    /* work() was skipped, because too many tasks wait */
    bool uses_disk; /* work() runs on a thread for such tasks, which has no limit */
    uint64_t of_runtime[TASK_RUNTIME_WORDS];
};

/* Call it on the thread of shard <from>. <to> is the index of a shard, and may be its own. It cannot fail. */
static inline void task_send(struct shard *from, struct task *task, unsigned to)
{
    from->password_verifier.send(from->password_verifier.arg, from, task, to);
}

#endif
