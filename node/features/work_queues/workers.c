/* The workers of a queue, and their jobs in flight: see queue.h. */
#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/nats/subject.h"
#include "node/config/permissions.h"
#include "node/features/work_queues/queue.h"

#include <stdlib.h>

/* A job in flight keeps a payload only up to this size, since max_pending does not limit such jobs. */
#define KEPT_PAYLOAD_MAX 128

/* How often a queue looks whether its account is still throttled. */
#define REST_NS (4 * CLOCK_NS_A_MS)

/* --- coming and going ------------------------------------------------------------------------- */

static int64_t worker_bytes(const struct job_worker *w)
{
    return (int64_t)(sizeof *w + w->pattern.len + w->sid.len);
}

struct job_worker *worker_new(struct work_queue *q, struct bytes pattern, struct bytes sid)
{
    struct job_worker *w = calloc(1, sizeof *w + pattern.len + sid.len);

    if (w == NULL)
        return NULL;
    w->queue = q;
    w->pattern = bytes_of(memcpy(w->text, pattern.data, pattern.len), pattern.len);
    w->sid = bytes_of(memcpy(w->text + pattern.len, sid.data, sid.len), sid.len);
    account_charge(q->intake.account, NULL, worker_bytes(w));
    return w;
}

static void free_if_unused(struct job_worker *w)
{
    if (w->back != NULL || w->in_flight > 0)
        return;
    account_charge(w->queue->intake.account, NULL, -worker_bytes(w));
    free(w);
}

void worker_wake(struct job_worker *w)
{
    if (w->back != NULL && !w->is_ready) {
        QUEUE_ADD(&w->queue->ready, w);
        w->is_ready = true;
    }
    queue_mark_dirty(w->queue);
}

void worker_enlist(struct job_worker *w)
{
    LIST_ADD(&w->queue->workers, w);
    w->queue->stats.workers += w->node == NULL;
    worker_wake(w);
}

void worker_dismiss(struct job_worker *w)
{
    if (w->is_ready)
        QUEUE_REMOVE(&w->queue->ready, w);
    if (w->back != NULL) {
        LIST_REMOVE(w);
        w->queue->stats.workers -= w->node == NULL;
    }
    w->back = NULL;
    queue_owner_forget(w);
    free_if_unused(w);
}

static bool has_sub(const void *item, const void *key)
{
    return ((const struct job_worker *)item)->sub == key;
}

static uint32_t hash_of(const struct subscription *sub)
{
    return bytes_hash(bytes_of((const char *)&sub, sizeof(void *)));
}

/* Without memory, the subscription stays an ordinary member of its group. */
static struct job_worker *add_worker(struct work_queue *q, struct subscription *sub)
{
    struct subscription_view member = subscription_view(sub);
    struct job_worker *w = worker_new(q, member.pattern, member.sid);

    if (w == NULL)
        return NULL;
    w->sub = sub;
    w->cid = member.cid;
    w->user = client_user_hash(member.client);
    if (table_add(&q->by_sub, hash_of(sub), w))
        return w;
    free_if_unused(w);
    return NULL;
}

/* Returns whether <sub> is a worker now. */
static bool note_worker(struct work_queue *q, struct subscription *sub, bool is_added)
{
    struct job_worker *w = table_find(&q->by_sub, hash_of(sub), has_sub, sub);

    if (w == NULL && (!is_added || (w = add_worker(q, sub)) == NULL))
        return false;
    if (!is_added) {
        table_remove(&q->by_sub, hash_of(sub), w);
        w->sub = NULL;
    }
    if (!w->is_changed)
        w->next_changed = atomic_exchange(&q->changed, w);
    w->is_changed = true;
    queue_mark_dirty(q);
    return is_added;
}

/* A worker is hidden, unless it also receives other subjects than those of its queue. */
bool workers_on_member(void *state, struct subscription *sub, bool is_added)
{
    const struct work_account *all = state;
    struct subscription_view member = subscription_view(sub);
    bool is_covered = false;

    for (struct work_queue *q = all->queues; q != NULL; q = q->next) {
        if (bytes_equal(member.group, q->intake.group) &&
            subject_overlap(member.pattern, q->intake.pattern) &&
            note_worker(q, sub, is_added && member.gets_replies && !q->is_removed))
            is_covered |= subject_covers(q->intake.pattern, member.pattern);
    }
    return is_covered;
}

/* The account is locked. */
static void look_at_client(struct job_worker *w)
{
    w->is_stopped |= w->sub == NULL;
    if (w->sub == NULL)
        return;
    w->shard = client_shard_index(subscription_view(w->sub).client);
    w->is_restricted = subscription_view(w->sub).permissions != NULL;
    w->cursor = NULL;
}

void workers_take_changes(struct work_queue *q)
{
    struct job_worker *left = NULL;
    struct job_worker *w;

    if (atomic_load(&q->changed) == NULL)
        return;
    account_lock_write(q->owned_by->lock);
    while ((w = atomic_load(&q->changed)) != NULL) {
        atomic_store(&q->changed, w->next_changed);
        w->is_changed = false;
        look_at_client(w);
        if (w->sub == NULL) {
            w->next_changed = left;
            left = w;
        } else if (w->back == NULL) {
            worker_enlist(w);
        } else {
            worker_wake(w); /* a reload may have changed its room or its permissions */
        }
    }
    account_lock_write_end(q->owned_by->lock);
    while ((w = left) != NULL) { /* writing to a route may close it, which takes the lock */
        left = w->next_changed;
        worker_dismiss(w);
    }
}

/* --- notes between the home shard and a worker's shard ---------------------------------------- */

/* <id> is that of the job. A job that returns brings its payload back. */
enum note_kind {
    NOTE_JOB,
    NOTE_RESPONSE, /* only from a user with permissions: with <cid>, and client_user_hash() as <detail> */
    NOTE_RETURNED, /* the job was not delivered: the subscription has ended, moved or changed */
    NOTE_CLOSING,  /* the same, because its client is closing */
    /* A client has left. The second note follows the last job for it, so the third follows the last that returns. */
    NOTE_LEFT,
    NOTE_FENCE,
    NOTE_GONE,
    /* A client takes no more jobs. The answer follows the end of its last one. */
    NOTE_FINISHING,
    NOTE_FINISHED
};

static void answer_note(struct shard *shard, unsigned to, const struct note *note,
                        enum note_kind kind)
{
    struct note answer = *note;

    answer.slot = work_queues_slot;
    answer.kind = kind;
    note_send(shard, to, &answer);
}

/* --- on the worker's shard -------------------------------------------------------------------- */

static void deliver_job(struct shard *shard, const struct note *note)
{
    struct client *c = shard_find_client(shard, note->cid);
    enum status st = note_deliver(shard, note);

    if (st == STATUS_OK) /* any state marks the client as one that has had a job */
        client_states(c)[work_queues_slot] = c;
    else
        answer_note(shard, SHARD_HOME, note, st == STATUS_DENIED ? NOTE_RETURNED : NOTE_CLOSING);
}

void workers_on_reply(struct client *c, const struct event *e)
{
    struct client_view view = client_view(c);
    struct note note = {
        .account = view.account, .slot = work_queues_slot, .kind = NOTE_RESPONSE, .message = *e};

    if (view.permissions != NULL) {
        note.cid = view.cid;
        note.detail = client_user_hash(c);
    }
    if (!bytes_to_u64(bytes_after(e->subject, sizeof JOB_REPLY_PREFIX - 1), UINT64_MAX, &note.id))
        note.id = 0;
    note_send(view.shard, SHARD_HOME, &note);
}

/* False if a second login has taken the client to an account without queues. */
static bool tell_home(struct client *c, enum note_kind kind)
{
    struct client_view view = client_view(c);

    if (work_account_of(view.account) == NULL)
        return false;
    answer_note(view.shard, SHARD_HOME, &(struct note){.account = view.account, .cid = view.cid},
                kind);
    return true;
}

void workers_client_freed(struct client *c)
{
    tell_home(c, NOTE_LEFT);
}

void workers_finish_client(struct client *c, void (*close)(struct client *c))
{
    struct work_node *work = module_state(client_view(c).shard, work_queues_slot);

    atomic_store(&work->close_client, close);
    if (!tell_home(c, NOTE_FINISHING))
        close(c);
}

static void let_client_go(struct shard *shard, uint64_t cid)
{
    struct work_node *work = module_state(shard, work_queues_slot);
    struct client *c = shard_find_client(shard, cid);

    if (c != NULL)
        work->close_client(c);
}

/* --- jobs in flight --------------------------------------------------------------------------- */

uint64_t worker_room(const struct job_worker *w)
{
    uint64_t max = (uint64_t)w->queue->rule.max_in_flight;

    if (w->node != NULL)
        return w->total > w->taken ? w->total - w->taken : 0;
    if (w->is_stopped || w->queue->owned_by->node->is_finishing)
        return 0;
    return max > w->in_flight ? max - w->in_flight : 0;
}

bool worker_accepts(const struct job_worker *w, struct job *job)
{
    struct event e = job_event(job);
    const struct permissions *p;
    bool accepts;

    job->may_respond = true;
    if (!subject_matches(w->pattern, e.subject))
        return false;
    if (!w->is_restricted)
        return w->node == NULL || (job->refused >> w->bit & 1) == 0;
    account_lock_read(w->queue->owned_by->lock);
    accepts = w->sub != NULL && client_may_receive(w->sub, e.subject);
    p = accepts && e.reply.len > 0 ? subscription_view(w->sub).permissions : NULL;
    job->may_respond = p == NULL || permissions_may_publish(p, e.reply) ||
                       (p->has_responses && !permissions_deny_by_name(p, e.reply));
    account_lock_read_end(w->queue->owned_by->lock);
    return accepts;
}

static void begin_flight(struct job_worker *w, struct job *job, struct event e,
                         struct message_trace *trace)
{
    struct work_queue *q = w->queue;
    struct shard *home = q->intake.home;
    char reply[sizeof JOB_REPLY_PREFIX + BYTES_U64_MAX] = JOB_REPLY_PREFIX;
    size_t len = sizeof JOB_REPLY_PREFIX - 1;

    job->id = random_next(&q->owned_by->random) | UINT64_C(1) << 63;
    if (!table_add(&q->owned_by->flying, (uint32_t)job->id, job)) {
        job_lose(q, job, LOSS_OUT_OF_MEMORY);
        return;
    }
    job->worker = w;
    job->is_awaited = false;
    job->sent_ns = queue_now_ns(q);
    QUEUE_ADD(&q->flying, job);
    w->in_flight++;
    q->stats.in_flight++;
    q->stats.handed_over++;
    e.reply = bytes_of(reply, len + bytes_put_u64(reply + len, job->id));
    note_send(home, w->shard,
              &(struct note){.slot = work_queues_slot,
                             .kind = NOTE_JOB,
                             .account = q->intake.account,
                             .cid = w->cid,
                             .id = job->id,
                             .sid = w->sid,
                             .group = q->intake.group,
                             .message = e,
                             .trace = trace});
}

void worker_hand_over(struct job_worker *w, struct job *job)
{
    struct work_queue *q = w->queue;
    struct job *flying = job->size <= KEPT_PAYLOAD_MAX
                             ? job
                             : job_copy(q, job, &(struct event){.payload = bytes_of("", 0)});
    bool is_copied = flying != job;
    struct message_trace *trace = job->trace;

    job->trace = NULL;
    q->traced_count -= trace != NULL;
    if (flying != NULL)
        begin_flight(w, flying, job_event(job), trace);
    if (is_copied)
        job_free(q, job);
    if (trace != NULL)
        tracing_release(q->intake.home, trace);
}

void worker_end_flight(struct job *job)
{
    struct job_worker *w = job->worker;
    struct work_queue *q = w->queue;

    table_remove(&q->owned_by->flying, (uint32_t)job->id, job);
    QUEUE_REMOVE(&q->flying, job);
    q->stats.in_flight--;
    w->in_flight--;
    worker_wake(w);
    free_if_unused(w);
}

/* Marks a job that the client still has, or tells its shard that there is none. */
static void await_jobs(struct shard *home, const struct note *note)
{
    for (struct work_queue *q = work_account_of(note->account)->queues; q != NULL; q = q->next) {
        for (struct job *job = q->flying.newest; job != NULL; job = job->older) {
            if (job->worker->cid == note->cid) {
                job->worker->shard = note->from;
                job->is_awaited = true;
                return;
            }
        }
    }
    answer_note(home, note->from, note, NOTE_FINISHED);
}

void worker_finish_flight(struct job *job)
{
    const struct job_worker *w = job->worker;
    const struct work_account *all = w->queue->owned_by;
    struct note note = {
        .kind = NOTE_FINISHING, .account = all->account, .from = w->shard, .cid = w->cid};

    worker_end_flight(job);
    if (job->is_awaited)
        await_jobs(all->home, &note);
}

static void finish_job(struct shard *home, const struct note *note, struct job *job)
{
    struct lost lost = {
        .count = 1, .account = note->account, .subject = note->message.subject, .cid = note->cid};
    struct event response = note->message;
    struct work_queue *q;

    if (job == NULL || (note->cid != 0 && note->cid != job->worker->cid &&
                        (note->detail == 0 || note->detail != job->worker->user))) {
        lost.reason = job == NULL ? LOSS_LATE_RESPONSE : LOSS_PUBLISH_DENIED;
        lost_count(home, &lost);
        return;
    }
    q = job->worker->queue;
    q->stats.finished++;
    worker_finish_flight(job);
    response.kind = EVENT_PUBLISH;
    response.subject = lost.subject = job_event(job).reply;
    lost.reason = LOSS_PUBLISH_DENIED;
    if (!job->may_respond)
        lost_count(home, &lost);
    else if (job->reply_len > 0)
        delivery_publish_own(home, note->account, &response);
    job_free(q, job);
}

static void take_back(struct job *job, const struct note *note)
{
    struct job_worker *w = job->worker;
    struct work_queue *q = w->queue;
    struct job *whole = job_copy(q, job, &note->message);

    w->is_stopped |= note->kind == NOTE_CLOSING;
    account_lock_read(q->owned_by->lock);
    look_at_client(w);
    account_lock_read_end(q->owned_by->lock);
    q->stats.handed_over--;
    worker_finish_flight(job);
    job_free(q, job);
    if (whole != NULL) {
        job_hold_trace(q, whole, note->trace);
        job_insert(q, whole);
    }
}

/* A client is being freed, so the requesters learn of it at the end of the turn. */
static void abandon_jobs(const struct work_account *all, uint64_t cid)
{
    for (struct work_queue *q = all->queues; q != NULL; q = q->next) {
        for (struct job *job = q->flying.oldest, *next; job != NULL; job = next) {
            next = job->newer;
            if (job->worker->cid == cid) {
                worker_end_flight(job);
                QUEUE_ADD(&q->abandoned, job);
            }
        }
    }
}

static bool has_id(const void *item, const void *key)
{
    return ((const struct job *)item)->id == *(const uint64_t *)key;
}

void workers_on_note(struct shard *shard, const struct note *note)
{
    struct job *job;

    if (note->kind == NOTE_JOB) {
        deliver_job(shard, note);
    } else if (note->kind == NOTE_LEFT) {
        answer_note(shard, note->from, note, NOTE_FENCE);
    } else if (note->kind == NOTE_FENCE) {
        answer_note(shard, SHARD_HOME, note, NOTE_GONE);
    } else if (note->kind == NOTE_GONE) {
        abandon_jobs(work_account_of(note->account), note->cid);
    } else if (note->kind == NOTE_FINISHING) {
        await_jobs(shard, note);
    } else if (note->kind == NOTE_FINISHED) {
        let_client_go(shard, note->cid);
    } else {
        job = table_find(&work_account_of(note->account)->flying, (uint32_t)note->id, has_id,
                         &note->id);
        if (note->kind == NOTE_RESPONSE)
            finish_job(shard, note, job);
        else if (job != NULL)
            take_back(job, note);
    }
}

/* --- choosing --------------------------------------------------------------------------------- */

/* Returns the oldest job that the worker accepts, or NULL. It looks at each other job only once. */
static struct job *find_job(struct job_worker *w)
{
    struct work_queue *q = w->queue;
    struct job *job = w->cursor == NULL ? q->waiting.oldest : w->cursor->newer;

    for (; job != NULL && !worker_accepts(w, job); job = job->newer) {
        w->cursor = job;
        q->skipped++;
        if (shard_count_work(q->intake.home, 1)) {
            queue_mark_dirty(q);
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
    shard_count_messages(q->intake.home, 1, job->size);
    if (w->node != NULL)
        return queue_owner_send(q, w->node, w, job);
    job_unlink(q, job);
    worker_hand_over(w, job);
    return true;
}

/* Workers that skip jobs can cause any amount of work, so they wait while their account is throttled. */
static bool must_rest(struct work_queue *q)
{
    if (!q->has_marks || !account_is_throttled(q->intake.account, queue_now_ns(q)))
        return false;
    queue_look_at(q, queue_now_ns(q) + REST_NS);
    return true;
}

void workers_dispatch(struct work_queue *q)
{
    uint64_t ordinary_skips = 0;
    struct worker_list idle = {0};
    struct job_worker *w;

    if (q->owner != NULL ? queue_owner_is_joining(q) : must_rest(q))
        return;
    while ((w = q->ready.oldest) != NULL && (q->waiting.oldest != NULL || q->owner != NULL)) {
        bool has_owner_elsewhere = w->node == NULL && q->owner != NULL;

        QUEUE_REMOVE(&q->ready, w);
        w->is_ready = !has_owner_elsewhere && worker_room(w) > 0;
        if (has_owner_elsewhere) {
            queue_owner_tell_credit(w);
        } else if (w->is_ready && give_job(w)) {
            QUEUE_ADD(&q->ready, w);
            ordinary_skips += STEP_VISITS_AN_OPERATION;
        } else if (w->is_ready) {
            QUEUE_ADD(&idle, w);
            q->skipped++;
        }
        if (shard_count_work(q->intake.home, 1)) {
            queue_mark_dirty(q);
            break;
        }
    }
    if (q->owner == NULL && q->has_marks && q->skipped > ordinary_skips)
        shard_charge_search(q->intake.home, q->skipped - ordinary_skips);
    q->skipped = 0;
    while ((w = idle.oldest) != NULL) {
        QUEUE_REMOVE(&idle, w);
        QUEUE_ADD(&q->ready, w);
    }
}
