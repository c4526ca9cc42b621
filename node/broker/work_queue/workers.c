/* The workers of a queue, and their jobs in flight: see queue.h. */
#include "lib/base/list.h"
#include "lib/nats/subject.h"
#include "node/auth/permissions.h"
#include "node/broker/shard/lost.h"
#include "node/broker/work_queue/queue.h"

#include <stdlib.h>

/* A job in flight keeps a payload only up to this size, since max_pending does not limit such jobs. */
#define KEPT_PAYLOAD_MAX 128

/* --- coming and going ------------------------------------------------------------------------- */

static uint64_t worker_bytes(const struct job_worker *w)
{
    return sizeof *w + w->pattern.len + w->sid.len;
}

struct job_worker *worker_new(struct work_queue *q, struct bytes pattern, struct bytes sid)
{
    struct job_worker *w = calloc(1, sizeof *w + pattern.len + sid.len);

    if (w == NULL)
        return NULL;
    w->queue = q;
    w->pattern = bytes_of(memcpy(w->text, pattern.data, pattern.len), pattern.len);
    w->sid = bytes_of(memcpy(w->text + pattern.len, sid.data, sid.len), sid.len);
    atomic_fetch_add(&q->owned_by->account->job_bytes, worker_bytes(w));
    return w;
}

static void free_if_unused(struct job_worker *w)
{
    if (w->back != NULL || w->in_flight > 0)
        return;
    atomic_fetch_sub(&w->queue->owned_by->account->job_bytes, worker_bytes(w));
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
    return peer_cid_hash(sub->peer->cid) ^ bytes_hash(subscription_sid(sub));
}

bool workers_have(const struct work_queue *q, const struct subscription *sub)
{
    return table_find(&q->by_sub, hash_of(sub), has_sub, sub) != NULL;
}

static uint32_t user_of(const struct client *c)
{
    struct bytes name = bytes_of_str(login_user_name(&c->login));

    return name.len == 0
               ? 0
               : bytes_hash(name) + 31 * bytes_hash(bytes_of_str(login_user_origin(&c->login)));
}

/* Without memory, the subscription stays an ordinary member of its group. */
static struct job_worker *add_worker(struct work_queue *q, struct subscription *sub)
{
    struct job_worker *w = worker_new(q, subscription_pattern(sub), subscription_sid(sub));

    if (w == NULL)
        return NULL;
    w->sub = sub;
    w->cid = sub->peer->cid;
    w->user = user_of(client_of(sub->peer));
    if (table_add(&q->by_sub, hash_of(sub), w))
        return w;
    free_if_unused(w);
    return NULL;
}

void workers_note(struct work_queue *q, struct subscription *sub, bool is_added)
{
    struct job_worker *w;

    if (!bytes_equal(subscription_queue(sub), q->group) ||
        !subject_overlap(subscription_pattern(sub), q->pattern))
        return;
    /* A client that gets no reply subjects cannot respond. */
    is_added = is_added && sub->peer->kind->format == NULL &&
               !permissions_hide_replies(client_of(sub->peer)->login.permissions);
    w = table_find(&q->by_sub, hash_of(sub), has_sub, sub);
    if (w == NULL && (!is_added || (w = add_worker(q, sub)) == NULL))
        return;
    if (!is_added) {
        table_remove(&q->by_sub, hash_of(sub), w);
        w->sub = NULL;
    }
    if (!w->is_changed)
        w->next_changed = atomic_exchange(&q->changed, w);
    w->is_changed = true;
    queue_mark_dirty(q);
}

/* The account is locked. */
static void look_at_client(struct job_worker *w)
{
    w->is_stopped |= w->sub == NULL;
    if (w->sub == NULL)
        return;
    w->shard = w->sub->peer->shard->index;
    w->is_restricted = client_of(w->sub->peer)->login.permissions != NULL;
    w->cursor = NULL;
}

void workers_take_changes(struct work_queue *q)
{
    struct account *account = q->owned_by->account;
    struct job_worker *left = NULL;
    struct job_worker *w;

    if (atomic_load(&q->changed) == NULL)
        return;
    account_write(account);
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
    account_write_end(account);
    while ((w = left) != NULL) { /* writing to a route may close it, which takes the lock */
        left = w->next_changed;
        worker_dismiss(w);
    }
}

/* --- notes between the home shard and a worker's shard ---------------------------------------- */

enum note_kind {
    NOTE_JOB,
    NOTE_RESPONSE,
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

struct note {
    enum note_kind kind;
    struct account *account;
    unsigned from;    /* shard */
    uint64_t cid;     /* of the worker; 0 in a response of a user without permissions */
    uint64_t id;      /* of the job */
    struct bytes sid; /* in a response with a <cid>: the bytes of user_of(), unless that is 0 */
    struct bytes group;
    const struct event *message; /* a job that returns brings its payload back */
};

static void handle_note(struct shard *shard, const struct note *note);

static void send_note(struct shard *shard, unsigned to, const struct note *note)
{
    const struct event *e = note->message;
    struct message m;
    char *tail;

    if (to == shard->index) {
        handle_note(shard, note);
        return;
    }
    tail = writer_reserve(&shard->writer, batch_tail_room(e));
    if (tail == NULL) { /* max_work ends the flight */
        lost_count(shard, &(struct lost){
                              .reason = LOSS_OUT_OF_MEMORY, .count = 1, .account = note->account});
        return;
    }
    m = (struct message){.tail = tail,
                         .tail_len = (uint32_t)batch_write_tail(e, tail),
                         .size = (uint32_t)e->payload.len,
                         .header_len = e->header_len,
                         .reply_len = (uint16_t)e->reply.len};
    shard_messages_send(
        shard,
        &(struct shard_batch){
            .to = to,
            .source = {.account = note->account,
                       .kind = SOURCE_WORK_NOTE,
                       .client_ref = {.cid = note->cid, .shard = shard->index, .copy = note->kind},
                       .queues = note->group,
                       .origin = note->sid},
            .subject = e->subject,
            .number = note->id,
            .messages = &m,
            .count = 1});
}

void workers_receive(struct shard *shard, const struct shard_messages_record *record,
                     const struct event *e)
{
    const struct source *from = &record->source;

    handle_note(shard, &(struct note){.kind = (enum note_kind)from->client_ref.copy,
                                      .account = from->account,
                                      .from = from->client_ref.shard,
                                      .cid = from->client_ref.cid,
                                      .id = record->number,
                                      .sid = from->origin,
                                      .group = from->queues,
                                      .message = e});
}

static void answer_note(struct shard *shard, unsigned to, const struct note *note,
                        enum note_kind kind)
{
    static const struct event nothing;

    send_note(shard, to,
              &(struct note){.kind = kind,
                             .account = note->account,
                             .cid = note->cid,
                             .id = note->id,
                             .message = note->kind == NOTE_JOB ? note->message : &nothing});
}

/* --- on the worker's shard -------------------------------------------------------------------- */

/* False when out of memory. */
static bool write_job(struct subscription *sub, struct event e)
{
    struct bytes sid = subscription_sid(sub);
    size_t len = batch_prefix_len(e.subject, sid);
    char *text = writer_reserve(&sub->peer->shard->writer, len + batch_tail_room(&e));

    if (text == NULL)
        return false;
    if (!sub->peer->headers) {
        e.payload = bytes_after(e.payload, e.header_len);
        e.has_headers = false;
    }
    len = batch_write_prefix(e.subject, sid, text).len;
    if (!e.has_headers)
        memmove(text, text + 1, --len); /* MSG instead of HMSG */
    len += batch_write_tail(&e, text + len);
    return client_send_message(sub, e.subject, bytes_of(text, len), e.payload.len);
}

static void deliver_job(struct shard *shard, const struct note *note)
{
    struct peer *p = shard_find(shard, note->cid);
    struct client *c = p == NULL ? NULL : client_of(p);
    struct subscription *sub = c == NULL ? NULL : client_find_subscription(c, note->sid);
    struct bytes subject = note->message->subject;
    bool ended_soon;

    if (sub == NULL || c->account != note->account ||
        !bytes_equal(subscription_queue(sub), note->group) ||
        !subject_matches(subscription_pattern(sub), subject) || !client_may_receive(sub, subject)) {
        answer_note(shard, SHARD_HOME, note, NOTE_RETURNED);
        return;
    }
    if (c->is_finishing) {
        answer_note(shard, SHARD_HOME, note, NOTE_CLOSING);
        return;
    }
    ended_soon = subscription_ends_soon(sub);
    if (peer_is_ending(p) || subscription_is_exhausted(sub) || !write_job(sub, *note->message)) {
        if (!peer_is_ending(p) && !subscription_is_exhausted(sub))
            peer_close(p, STATUS_OUT_OF_MEMORY);
        answer_note(shard, SHARD_HOME, note, NOTE_CLOSING);
        return;
    }
    c->has_jobs = true;
    client_note_delivered(c, sub, ended_soon);
    if (p->outbox.pending > (size_t)shard->options->max_pending)
        peer_close(p, STATUS_SLOW_PENDING);
}

void work_queues_respond(struct client *c, const struct event *e)
{
    uint32_t user = c->login.permissions == NULL ? 0 : user_of(c);
    struct note note = {.kind = NOTE_RESPONSE,
                        .sid = bytes_of((const char *)&user, user == 0 ? 0 : sizeof user),
                        .account = c->account,
                        .cid = c->login.permissions == NULL ? 0 : c->peer.cid,
                        .message = e};

    delivery_flush(c->peer.shard);
    client_send_ok(c);
    if (!bytes_to_u64(bytes_after(e->subject, sizeof JOB_REPLY_PREFIX - 1), UINT64_MAX, &note.id))
        note.id = 0;
    send_note(c->peer.shard, SHARD_HOME, &note);
}

void workers_client_left(struct client *c)
{
    answer_note(c->peer.shard, SHARD_HOME,
                &(struct note){.kind = NOTE_LEFT, .account = c->account, .cid = c->peer.cid},
                NOTE_LEFT);
}

void work_queues_finish_client(struct client *c, void (*finished)(struct client *c))
{
    if (!c->has_jobs || atomic_load(&c->account->work_hooks) == NULL) {
        finished(c);
        return;
    }
    c->is_finishing = true;
    atomic_store(&c->peer.shard->broker->work.client_finished, finished);
    answer_note(c->peer.shard, SHARD_HOME,
                &(struct note){.kind = NOTE_FINISHING, .account = c->account, .cid = c->peer.cid},
                NOTE_FINISHING);
}

static void let_client_go(struct shard *shard, uint64_t cid)
{
    struct peer *p = shard_find(shard, cid);

    if (p != NULL && !peer_is_ending(p))
        atomic_load (&shard->broker->work.client_finished)(client_of(p));
}

/* --- jobs in flight --------------------------------------------------------------------------- */

uint64_t worker_room(const struct job_worker *w)
{
    uint64_t max = (uint64_t)w->queue->rule.max_in_flight;

    if (w->node != NULL)
        return w->total > w->taken ? w->total - w->taken : 0;
    if (w->is_stopped || w->queue->peer.shard->broker->work.is_finishing)
        return 0;
    return max > w->in_flight ? max - w->in_flight : 0;
}

bool worker_accepts(const struct job_worker *w, struct job *job)
{
    struct account *account = w->queue->owned_by->account;
    struct event e = job_event(job);
    const struct permissions *p;
    bool accepts;

    job->may_respond = true;
    if (!subject_matches(w->pattern, e.subject))
        return false;
    if (!w->is_restricted)
        return w->node == NULL || (job->refused >> w->bit & 1) == 0;
    account_read(account);
    accepts = w->sub != NULL && client_may_receive(w->sub, e.subject);
    p = accepts && e.reply.len > 0 ? client_of(w->sub->peer)->login.permissions : NULL;
    job->may_respond = p == NULL || permissions_may_publish(p, e.reply) ||
                       (p->has_responses && !permissions_deny_by_name(p, e.reply));
    account_read_end(account);
    return accepts;
}

static void begin_flight(struct job_worker *w, struct job *job, struct event e)
{
    struct work_queue *q = w->queue;
    struct shard *home = q->peer.shard;
    char reply[sizeof JOB_REPLY_PREFIX + BYTES_U64_MAX] = JOB_REPLY_PREFIX;
    size_t len = sizeof JOB_REPLY_PREFIX - 1;

    job->id = random_next(&q->owned_by->random) | UINT64_C(1) << 63;
    if (!table_add(&q->owned_by->flying, (uint32_t)job->id, job)) {
        job_lose(q, job, LOSS_OUT_OF_MEMORY);
        return;
    }
    job->worker = w;
    job->is_awaited = false;
    job->sent_ns = home->now_ns;
    QUEUE_ADD(&q->flying, job);
    w->in_flight++;
    q->stats.in_flight++;
    q->stats.handed_over++;
    e.reply = bytes_of(reply, len + bytes_put_u64(reply + len, job->id));
    send_note(home, w->shard,
              &(struct note){.kind = NOTE_JOB,
                             .account = q->owned_by->account,
                             .cid = w->cid,
                             .id = job->id,
                             .sid = w->sid,
                             .group = q->group,
                             .message = &e});
}

void worker_hand_over(struct job_worker *w, struct job *job)
{
    struct work_queue *q = w->queue;
    struct job *flying = job->size <= KEPT_PAYLOAD_MAX
                             ? job
                             : job_copy(q, job, &(struct event){.payload = bytes_of("", 0)});
    bool is_copied = flying != job;

    if (flying != NULL)
        begin_flight(w, flying, job_event(job));
    if (is_copied)
        job_free(q, job);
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
    for (struct work_queue *q = note->account->work->queues; q != NULL; q = q->next) {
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
        .count = 1, .account = note->account, .subject = note->message->subject, .cid = note->cid};
    struct event response = *note->message;
    struct work_queue *q;

    if (job == NULL ||
        (note->cid != 0 && note->cid != job->worker->cid &&
         !bytes_equal(note->sid, bytes_of((const char *)&job->worker->user, sizeof(uint32_t))))) {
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
    home->has_new_interest = true; /* so the turn ends early if nobody else is ready */
}

static void take_back(struct job *job, const struct note *note)
{
    struct job_worker *w = job->worker;
    struct work_queue *q = w->queue;
    struct job *whole = job_copy(q, job, note->message);

    w->is_stopped |= note->kind == NOTE_CLOSING;
    account_read(q->owned_by->account);
    look_at_client(w);
    account_read_end(q->owned_by->account);
    q->stats.handed_over--;
    worker_finish_flight(job);
    job_free(q, job);
    if (whole != NULL)
        job_insert(q, whole);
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

static void handle_note(struct shard *shard, const struct note *note)
{
    struct job *job;

    if (note->kind == NOTE_JOB) {
        deliver_job(shard, note);
    } else if (note->kind == NOTE_LEFT) {
        answer_note(shard, note->from, note, NOTE_FENCE);
    } else if (note->kind == NOTE_FENCE) {
        answer_note(shard, SHARD_HOME, note, NOTE_GONE);
    } else if (note->kind == NOTE_GONE) {
        abandon_jobs(note->account->work, note->cid);
    } else if (note->kind == NOTE_FINISHING) {
        await_jobs(shard, note);
    } else if (note->kind == NOTE_FINISHED) {
        let_client_go(shard, note->cid);
    } else {
        job = table_find(&note->account->work->flying, (uint32_t)note->id, has_id, &note->id);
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
        if (step_is_over(q->peer.shard, 1)) {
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
    q->peer.shard->step.ordinary_ns += step_ordinary_ns(1, job->size);
    if (w->node != NULL)
        return queue_owner_send(q, w->node, w, job);
    job_unlink(q, job);
    worker_hand_over(w, job);
    return true;
}

/* Workers that skip jobs can cause any amount of work, so they wait while their account is throttled. */
static bool must_rest(struct work_queue *q)
{
    uint64_t now_ns = q->peer.shard->now_ns;
    uint64_t pause_ns = work_budget_throttled_ns(&q->owned_by->account->work_budget, now_ns);

    if (!q->has_marks || pause_ns == 0)
        return false;
    queue_look_at(q, now_ns + pause_ns);
    return true;
}

/* Each visit of a search is too short to count as heavy. So the account pays for a step that consists of them. */
static void charge_search(struct work_queue *q, uint64_t visits, uint64_t given)
{
    struct shard *home = q->peer.shard;

    if (home->step.is_over && q->owner == NULL && q->has_marks &&
        visits > STEP_ORDINARY_VISITS_MAX + given * STEP_VISITS_AN_OPERATION &&
        home->now_ns < atomic_load(&home->broker->shared_until_ns))
        step_charge(home, q->owned_by->account, STEP_NS);
}

void workers_dispatch(struct work_queue *q)
{
    uint64_t visits = step_visits(&q->peer.shard->step);
    uint64_t given = 0;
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
            given++;
        } else if (w->is_ready) {
            QUEUE_ADD(&idle, w);
        }
        if (step_is_over(q->peer.shard, 1)) {
            queue_mark_dirty(q);
            break;
        }
    }
    charge_search(q, step_visits(&q->peer.shard->step) - visits, given);
    while ((w = idle.oldest) != NULL) {
        QUEUE_REMOVE(&idle, w);
        QUEUE_ADD(&q->ready, w);
    }
}
