/* fairness: lets the tenants of an account share a queue. queue.h describes the functions, which run on the home shard
 * unless they say otherwise. Without the option tenants, no job has a tenant, and none of this applies.
 *
 * Turns. The tenants with waiting jobs stand in line by their number of jobs in flight, and a tenant goes behind its
 * equals whenever that number changes. The owner also counts the jobs at other nodes, in a list for each remote worker.
 * Credit tells it how many of these have ended, and it takes them to be the oldest unless ENDED has named another.
 *
 * Room. A tenant is *full* while its waiting jobs take as much as is still free in the queue. Only the owner knows
 * that, so it tells the other nodes, and each node refuses that tenant's jobs (admission.c). The owner says it again if
 * the tenant still grows, so a node that has missed it needs no other repair.
 *
 *     FULL 1|0 0 name   the tenant is full, or no longer
 *     RUNS id 0 name    this worker had a job of the tenant in flight when it gave the owner its first credit
 *     ENDED id 0 name   a job of the tenant has ended at this worker, which still has others */
#include "lib/base/list.h"
#include "lib/base/minmax.h"
#include "node/features/work_queues/queue.h"

#include <stdlib.h>

/* fairness_choose_job() offers a worker the oldest jobs of at most this many tenants. */
constexpr unsigned OFFERS_MAX = 128;

/* A job that the owner has sent to a worker at another node. */
struct remote_job {
    struct remote_job *older;
    struct remote_job *newer;
    struct queue_tenant *tenant;
};

/* --- tenants ---------------------------------------------------------------------------------- */

static struct bytes name_of(const struct queue_tenant *t)
{
    return bytes_of(t->name, t->len);
}

static bool has_name(const void *item, const void *name)
{
    return bytes_equal(name_of(item), *(const struct bytes *)name);
}

/* Lets fairness_limit() look at the tenant, and free it if it is unused. */
static void note_change(struct work_queue *q, struct queue_tenant *t)
{
    if (t->is_changed)
        return;
    t->is_changed = true;
    t->next_changed = q->fairness.changed;
    q->fairness.changed = t;
}

/* Returns NULL when out of memory. */
static struct queue_tenant *get_tenant(struct work_queue *q, struct bytes name)
{
    uint32_t hash = bytes_hash(name);
    struct queue_tenant *t = table_find(&q->fairness.tenants, hash, has_name, &name);

    if (t != nullptr)
        return t;
    t = malloc(sizeof *t + name.len);
    if (t == nullptr || !table_add(&q->fairness.tenants, hash, t)) {
        free(t);
        return nullptr;
    }
    *t = (struct queue_tenant){.usage = account_tenant_usage(q->intake.account, name),
                               .hash = hash,
                               .len = (uint8_t)name.len};
    memcpy(t->name, name.data, name.len);
    note_change(q, t);
    return t;
}

void fairness_attach(struct work_queue *q, struct job *job)
{
    const struct tenant_rules *rules = account_tenant_rules(q->intake.account);

    job->tenant = rules == nullptr
                      ? nullptr
                      : get_tenant(q, tenant_rules_name(rules, job_event(job).subject));
    if (job->tenant != nullptr)
        job->tenant->job_count++;
}

void fairness_detach(struct work_queue *q, struct job *job)
{
    job->tenant->job_count--;
    note_change(q, job->tenant);
}

void fairness_free(struct work_queue *q)
{
    struct queue_tenant *t;

    timers_fini(&q->fairness.full_by_bytes);
    timers_fini(&q->fairness.line);
    for (uint32_t at = 0; (t = table_next(&q->fairness.tenants, &at)) != nullptr;)
        free(t);
    table_fini(&q->fairness.tenants);
    table_fini(&q->fairness.full);
}

/* --- turns ------------------------------------------------------------------------------------ */

/* Puts the tenant behind its equals. Without memory for that, its jobs run when they are the oldest of all. */
static void take_place(struct fairness *f, struct queue_tenant *t)
{
    constexpr unsigned turn_bits = 44;
    uint64_t in_flight = min_of(t->in_flight, UINT64_MAX >> turn_bits);

    timers_set(&f->line, &t->place,
               in_flight << turn_bits | ++f->last_turn % (UINT64_C(1) << turn_bits));
}

void fairness_count_flight(struct work_queue *q, struct queue_tenant *t, int sign)
{
    t->in_flight += (uint64_t)(int64_t)sign;
    if (t->oldest != nullptr)
        take_place(&q->fairness, t);
    note_change(q, t);
}

/* A tenant can overshoot, since the other nodes learn late that it is full, and a former owner brings its jobs along.
 * Its bytes beyond half of max_pending therefore take no room from the others. */
static void count_bytes(struct work_queue *q, struct queue_tenant *t, const struct job *job,
                        int sign)
{
    struct event e = job_event(job);
    uint64_t one = (uint64_t)(int64_t)sign;

    t->bytes += one * job_bytes_of(&e);
    q->fairness.excess_bytes -= t->excess_bytes;
    t->excess_bytes = t->bytes - min_of(t->bytes, (uint64_t)q->rule.max_pending / 2);
    q->fairness.excess_bytes += t->excess_bytes;
    tenant_usage_add(t->usage, TENANT_WAITING_JOBS, one);
    note_change(q, t);
}

void fairness_insert(struct work_queue *q, struct job *job)
{
    struct queue_tenant *t = job->tenant;
    struct job *earlier = t->newest;
    struct job *later = nullptr;

    if (t->oldest == nullptr)
        take_place(&q->fairness, t);
    /* As in insert_early() of jobs.c. */
    if (earlier != nullptr && earlier->arrived_ns > job->arrived_ns) {
        later = t->inserted != nullptr && t->inserted->arrived_ns <= job->arrived_ns ? t->inserted
                                                                                     : t->oldest;
        while (later->arrived_ns <= job->arrived_ns)
            later = later->later_of_tenant;
        earlier = later->earlier_of_tenant;
        t->inserted = job;
    }
    job->earlier_of_tenant = earlier;
    job->later_of_tenant = later;
    *(earlier == nullptr ? &t->oldest : &earlier->later_of_tenant) = job;
    *(later == nullptr ? &t->newest : &later->earlier_of_tenant) = job;
    count_bytes(q, t, job, 1);
}

void fairness_unlink(struct work_queue *q, struct job *job)
{
    struct queue_tenant *t = job->tenant;
    struct job *earlier = job->earlier_of_tenant;
    struct job *later = job->later_of_tenant;

    if (t->inserted == job)
        t->inserted = earlier;
    *(earlier == nullptr ? &t->oldest : &earlier->later_of_tenant) = later;
    *(later == nullptr ? &t->newest : &later->earlier_of_tenant) = earlier;
    if (t->oldest == nullptr)
        timers_cancel(&q->fairness.line, &t->place);
    count_bytes(q, t, job, -1);
}

struct job *fairness_choose_job(const struct job_worker *w, struct job *oldest)
{
    const struct timers *line = &w->queue->fairness.line;
    struct job *best = oldest;

    /* The line is a heap. Usually the worker accepts the job at its top, which ends the search. */
    for (uint32_t i = 0; i < line->count && i < OFFERS_MAX && best->tenant->place.index != 1; i++) {
        const struct queue_tenant *t =
            (struct queue_tenant *)((char *)line->heap[i] - offsetof(struct queue_tenant, place));

        if (t->place.due_ns < best->tenant->place.due_ns && worker_accepts(w, t->oldest))
            best = t->oldest;
    }
    return best;
}

void fairness_follow_rules(struct work_queue *q)
{
    uint64_t digest = tenant_rules_digest(account_tenant_rules(q->intake.account));

    if (digest == q->fairness.rules_digest)
        return;
    q->fairness.rules_digest = digest;
    /* All leave first, so that each tenant gets its jobs back in their order. */
    for (struct job *job = q->waiting.oldest; job != nullptr; job = job->newer) {
        if (job->tenant != nullptr) {
            fairness_unlink(q, job);
            fairness_detach(q, job);
        }
    }
    for (struct job *job = q->waiting.oldest; job != nullptr; job = job->newer) {
        fairness_attach(q, job);
        if (job->tenant != nullptr)
            fairness_insert(q, job);
    }
    fairness_forget_full(q);
}

/* --- jobs at other nodes ---------------------------------------------------------------------- */

void fairness_add_remote_job(struct job_worker *w, struct queue_tenant *t)
{
    struct remote_job *job = malloc(sizeof *job);

    if (job == nullptr)
        return;
    job->tenant = t;
    QUEUE_ADD(&w->remote_jobs, job);
    w->remote_jobs.count++;
    fairness_count_flight(w->queue, t, 1);
}

static void end_remote_job(struct job_worker *w, struct remote_job *job)
{
    fairness_count_flight(w->queue, job->tenant, -1);
    QUEUE_REMOVE(&w->remote_jobs, job);
    w->remote_jobs.count--;
    free(job);
}

void fairness_trim_remote_jobs(struct job_worker *w, uint64_t count)
{
    for (struct remote_job *job = w->remote_jobs.oldest, *next; w->remote_jobs.count > count;
         job = next) {
        next = job->newer;
        end_remote_job(w, job);
    }
}

void fairness_tell_flights(const struct job_worker *w)
{
    for (const struct job *job = w->in_flight == 0 ? nullptr : w->queue->flying.oldest;
         job != nullptr; job = job->newer) {
        if (job->worker == w && job->tenant != nullptr)
            queue_owner_send_tenant(w->queue, w->queue->owner, "RUNS", w->id, name_of(job->tenant));
    }
}

void fairness_end_flight(const struct job *job)
{
    const struct job_worker *w = job->worker;
    struct work_queue *q = w->queue;

    fairness_count_flight(q, job->tenant, -1);
    if (q->owner != nullptr && w->id != 0 && w->in_flight > 1)
        queue_owner_send_tenant(q, q->owner, "ENDED", w->id, name_of(job->tenant));
}

/* --- room ------------------------------------------------------------------------------------- */

/* Does nothing when out of memory: the whole queue's limit still applies. */
static void set_full(struct work_queue *q, struct queue_tenant *t, bool is_full)
{
    struct fairness *f = &q->fairness;

    if (is_full == timer_is_set(&t->full))
        return;
    account_lock_write(q->owned_by->lock);
    if (!is_full) {
        table_remove(&f->full, t->hash, t);
        timers_cancel(&f->full_by_bytes, &t->full);
    } else if (timers_reserve(&f->full_by_bytes) && table_add(&f->full, t->hash, t)) {
        timers_set(&f->full_by_bytes, &t->full, t->bytes);
    }
    account_lock_write_end(q->owned_by->lock);
}

static void announce_full(struct work_queue *q, struct queue_tenant *t, bool is_full)
{
    set_full(q, t, is_full);
    for (const struct queue_node *node = q->nodes; node != nullptr; node = node->next)
        queue_owner_send_tenant(q, node, "FULL", is_full, name_of(t));
}

void fairness_forget_full(struct work_queue *q)
{
    while (q->fairness.full_by_bytes.count > 0) {
        struct queue_tenant *t = (struct queue_tenant *)q->fairness.full_by_bytes.heap[0];

        if (q->owner == nullptr)
            announce_full(q, t, false);
        else
            set_full(q, t, false);
        note_change(q, t);
    }
}

bool fairness_is_full(const struct work_queue *q, struct bytes subject)
{
    const struct tenant_rules *rules = account_tenant_rules(q->intake.account);
    struct bytes name;

    if (rules == nullptr)
        return false;
    name = tenant_rules_name(rules, subject);
    return table_find(&q->fairness.full, bytes_hash(name), has_name, &name) != nullptr;
}

static bool has_room(const struct work_queue *q, const struct queue_tenant *t)
{
    return t->bytes == 0 || t->bytes + SMALL_JOB_BYTES <= jobs_free_bytes(q);
}

/* Drops the new jobs of other servers that do not fit, and decides whether the tenant is full. */
static void limit_tenant(struct work_queue *q, struct queue_tenant *t)
{
    struct job *job;

    while ((job = t->newest) != t->oldest && (job->flags & JOB_CONFIRMED) == 0 &&
           t->bytes > jobs_free_bytes(q)) {
        job_unlink(q, job);
        job_lose(q, job, LOSS_WORK_QUEUE_FULL);
    }
    /* The rest stays, even if the others leave less room later. In a full queue, jobs_limit() decides. */
    for (job = jobs_used_bytes(q) > q->bytes_max ? nullptr : t->newest;
         job != nullptr && (job->flags & JOB_CONFIRMED) == 0; job = job->earlier_of_tenant)
        job->flags |= JOB_CONFIRMED;
    if (timer_is_set(&t->full))
        timers_set(&q->fairness.full_by_bytes, &t->full, t->bytes);
    if (t->bytes > t->checked_bytes && !has_room(q, t))
        announce_full(q, t, true);
}

void fairness_limit(struct work_queue *q)
{
    struct fairness *f = &q->fairness;
    struct queue_tenant *t;

    do {
        while ((t = f->changed) != nullptr) {
            f->changed = t->next_changed;
            if (q->owner == nullptr)
                limit_tenant(q, t);
            t->checked_bytes = t->bytes;
            t->is_changed = false;
            if (t->job_count == 0 && t->in_flight == 0 && !timer_is_set(&t->full)) {
                table_remove(&f->tenants, t->hash, t);
                free(t);
            }
        }
        while (q->owner == nullptr && f->full_by_bytes.count > 0 &&
               has_room(q, t = (struct queue_tenant *)f->full_by_bytes.heap[0])) {
            announce_full(q, t, false);
            note_change(q, t);
        }
    } while (f->changed != nullptr);
}

/* --- lines from other nodes ------------------------------------------------------------------- */

/* Returns NULL if this node has no tenants, or when out of memory. */
static struct queue_tenant *read_tenant(struct work_queue *q, struct bytes words)
{
    struct bytes name = bytes_trim(words);

    return account_tenant_rules(q->intake.account) == nullptr || name.len > TENANT_NAME_MAX
               ? nullptr
               : get_tenant(q, name);
}

void fairness_on_full(struct work_queue *q, bool is_full, struct bytes words)
{
    struct queue_tenant *t = read_tenant(q, words);

    if (t != nullptr) {
        set_full(q, t, is_full);
        note_change(q, t);
    }
}

void fairness_on_runs(struct job_worker *w, struct bytes words)
{
    struct queue_tenant *t = read_tenant(w->queue, words);

    if (t != nullptr)
        fairness_add_remote_job(w, t);
}

void fairness_on_ended(struct job_worker *w, struct bytes words)
{
    struct remote_job *job = w->remote_jobs.oldest;

    while (job != nullptr && !bytes_equal(name_of(job->tenant), bytes_trim(words)))
        job = job->newer;
    if (job != nullptr)
        end_remote_job(w, job);
}
