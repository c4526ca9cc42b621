/* dispatch: chooses which worker gets which waiting job. queue.h describes the public function. */
#include "lib/base/list.h"
#include "node/features/work_queues/queue.h"

/* choose_worker() compares at most this many workers for one job. */
#define CHOICES_MAX 128

/* Added to the load of the workers at a draining node, so that they come last. */
#define DRAINING_LOAD (UINT64_C(1) << 48)

/* Returns the oldest job that the worker accepts, or NULL. The cursor remembers the jobs that it has skipped, so that
 * the next search does not check them again. */
static struct job *find_job(struct job_worker *w)
{
    struct work_queue *q = w->queue;
    struct job *job = w->cursor == NULL ? q->waiting.oldest : w->cursor->newer;

    for (; job != NULL && !worker_accepts(w, job); job = job->newer) {
        w->cursor = job;
        if (!queue_has_time(q)) {
            job = NULL;
            break;
        }
    }
    if (w->cursor != NULL)
        q->has_marks = w->cursor->is_marked = true;
    return job;
}

/* False if the worker has room, but gets no job. */
static bool give_job(struct job_worker *w)
{
    struct work_queue *q = w->queue;
    struct job *job = find_job(w);

    if (job == NULL)
        return false;
    if (job->tenant != nullptr)
        job = fairness_choose_job(w, job);
    if (w->node != NULL)
        return queue_owner_send(q, w->node, w, job);
    job_unlink(q, job);
    worker_hand_over(w, job);
    return true;
}

/* Returns the ready worker whose client has the fewest jobs; among equals, the one that has waited longest. */
static struct job_worker *choose_worker(struct work_queue *q)
{
    struct job_worker *w = q->ready.oldest;
    struct job_worker *best = w;
    uint64_t least = UINT64_MAX;

    for (int i = 0; w != NULL && least > 0 && i < CHOICES_MAX; i++, w = w->newer) {
        uint64_t rank = w->node == NULL ? q->owned_by->node->rank : w->node->rank;
        uint64_t load = w->client->load + (rank <= RANK_DRAINING ? DRAINING_LOAD : 0);

        if (load < least) {
            best = w;
            least = load;
        }
    }
    /* If the search has stopped at CHOICES_MAX, rotate the list, so that the next job compares the other workers. */
    for (struct job_worker *seen; w != NULL && least > 0 && (seen = q->ready.oldest) != w;) {
        QUEUE_REMOVE(&q->ready, seen);
        QUEUE_ADD(&q->ready, seen);
    }
    return best;
}

void workers_dispatch(struct work_queue *q)
{
    struct worker_list idle = {0};
    struct job_worker *w;

    if (q->owner != NULL && queue_owner_is_joining(q))
        return;
    while ((w = q->ready.oldest) != NULL && (q->waiting.oldest != NULL || q->owner != NULL)) {
        bool has_owner_elsewhere = w->node == NULL && q->owner != NULL;

        /* Only the owner chooses among workers. On other nodes, each worker just reports its credit. */
        if (q->owner == NULL)
            w = choose_worker(q);
        QUEUE_REMOVE(&q->ready, w);
        w->is_ready = !has_owner_elsewhere && worker_room(w) > 0;
        if (has_owner_elsewhere) {
            queue_owner_tell_credit(w);
        } else if (w->is_ready && give_job(w)) {
            worker_update_load(w);
            w->is_ready = worker_room(w) > 0;
            if (w->is_ready)
                QUEUE_ADD(&q->ready, w);
        } else if (w->is_ready) {
            QUEUE_ADD(&idle, w);
        }
        if (!queue_has_time(q))
            break;
    }
    /* Workers with room that found no job were set aside, or the loop above would have chosen them for ever. */
    while ((w = idle.oldest) != NULL) {
        QUEUE_REMOVE(&idle, w);
        QUEUE_ADD(&q->ready, w);
    }
}
