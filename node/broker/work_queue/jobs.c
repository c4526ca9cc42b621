/* The jobs that wait, and their losses: see queue.h. */
#include "lib/base/list.h"
#include "lib/base/poison.h"
#include "lib/nats/headers.h"
#include "node/broker/delivery/unrouted.h"
#include "node/broker/shard/lost.h"
#include "node/broker/work_queue/queue.h"

#include <stdio.h>
#include <stdlib.h>

/* All jobs up to this size take as much, and are used again. So they need no allocation. */
#define SMALL_JOB_BYTES 256
#define SPARE_JOBS_MAX 1024

static size_t job_bytes(size_t text_len)
{
    size_t bytes = sizeof(struct job) + text_len;

    return bytes < SMALL_JOB_BYTES ? SMALL_JOB_BYTES : bytes;
}

static size_t bytes_of_job(const struct job *job)
{
    return job_bytes((size_t)job->subject_len + job->reply_len + job->size);
}

static void count_loss(struct work_queue *q, enum loss reason, struct bytes subject)
{
    q->stats.lost[reason]++;
    lost_count(q->peer.shard, &(struct lost){.reason = reason,
                                             .count = 1,
                                             .account = q->owned_by->account,
                                             .subject = subject});
}

struct job *job_new(struct work_queue *q, const struct event *e, uint64_t arrived_ns)
{
    struct work_account *all = q->owned_by;
    size_t bytes = job_bytes(e->subject.len + e->reply.len + e->payload.len);
    struct job *job = bytes == SMALL_JOB_BYTES ? all->spare : NULL;

    if (job != NULL) {
        all->spare = job->newer;
        all->spare_count--;
        UNPOISON(job, SMALL_JOB_BYTES);
    } else if ((job = malloc(bytes)) != NULL) {
        all->bytes += bytes;
    } else {
        count_loss(q, LOSS_OUT_OF_MEMORY, e->subject);
        return NULL;
    }
    *job = (struct job){.arrived_ns = arrived_ns,
                        .subject_len = (uint32_t)e->subject.len,
                        .reply_len = (uint32_t)e->reply.len,
                        .header_len = e->header_len,
                        .size = (uint32_t)e->payload.len};
    memcpy(job->text, e->subject.data, e->subject.len);
    memcpy(job->text + e->subject.len, e->reply.data, e->reply.len);
    memcpy(job->text + e->subject.len + e->reply.len, e->payload.data, e->payload.len);
    return job;
}

void job_free(struct work_queue *q, struct job *job)
{
    struct work_account *all = q->owned_by;

    if (bytes_of_job(job) == SMALL_JOB_BYTES && all->spare_count < SPARE_JOBS_MAX) {
        job->newer = all->spare;
        all->spare = job;
        all->spare_count++;
        POISON(&job->worker, SMALL_JOB_BYTES - offsetof(struct job, worker));
    } else {
        all->bytes -= bytes_of_job(job);
        free(job);
    }
}

struct event job_event(const struct job *job)
{
    const char *reply = job->text + job->subject_len;

    return (struct event){.kind = EVENT_PUBLISH,
                          .subject = bytes_of(job->text, job->subject_len),
                          .reply = bytes_of(reply, job->reply_len),
                          .payload = bytes_of(reply + job->reply_len, job->size),
                          .header_len = job->header_len,
                          .has_headers = job->header_len > 0};
}

struct job *job_copy(struct work_queue *q, const struct job *job, const struct event *content)
{
    struct event e = job_event(job);
    struct job *copy;

    e.payload = content->payload;
    e.header_len = content->header_len;
    copy = job_new(q, &e, job->arrived_ns);
    if (copy != NULL) {
        copy->refused = job->refused;
        copy->may_respond = job->may_respond;
    }
    return copy;
}

/* --- the order -------------------------------------------------------------------------------- */

/* Such jobs come in runs that are in order, so the search begins at the previous one. */
static void insert_early(struct work_queue *q, struct job *job)
{
    struct job *later = q->inserted != NULL && q->inserted->arrived_ns <= job->arrived_ns
                            ? q->inserted
                            : q->waiting.oldest;

    while (later->arrived_ns <= job->arrived_ns)
        later = later->newer;
    job->newer = later;
    job->older = later->older;
    *(later->older == NULL ? &q->waiting.oldest : &later->older->newer) = job;
    later->older = job;
    q->inserted = job;
    for (struct job_worker *w = q->has_marks ? q->workers : NULL; w != NULL; w = w->next)
        w->cursor = NULL;
    q->has_marks = false;
}

void job_insert(struct work_queue *q, struct job *job)
{
    if (q->waiting.newest == NULL || q->waiting.newest->arrived_ns <= job->arrived_ns)
        QUEUE_ADD(&q->waiting, job);
    else
        insert_early(q, job);
    q->stats.depth++;
    q->stats.bytes += bytes_of_job(job);
}

void job_unlink(struct work_queue *q, struct job *job)
{
    for (struct job_worker *w = job->is_marked ? q->workers : NULL; w != NULL; w = w->next) {
        if (w->cursor == job && (w->cursor = job->older) != NULL)
            w->cursor->is_marked = true;
    }
    job->is_marked = false;
    if (q->inserted == job)
        q->inserted = job->older;
    QUEUE_REMOVE(&q->waiting, job);
    q->stats.depth--;
    q->stats.bytes -= bytes_of_job(job);
}

/* --- new jobs --------------------------------------------------------------------------------- */

/* max_pending applies at the end of the turn, when the workers with room have got their jobs. */
static void add_jobs(struct work_queue *q, struct delivery *d, uint16_t first)
{
    for (uint32_t at = first; at != BATCH_END; at = d->scratch.next[at]) {
        struct event e = delivery_event_of(plan_subject(d->current.plan), &d->batch.messages[at]);
        uint64_t after_ns = q->waiting.newest == NULL ? 0 : q->waiting.newest->arrived_ns + 1;
        struct job *job;

        if (d->source.stored_subject.len > 0)
            e.reply.len -= d->source.stored_subject.len + 1;
        if (after_ns <= q->last_arrived_ns)
            after_ns = q->last_arrived_ns + 1;
        q->last_arrived_ns = after_ns > d->shard->now_ns ? after_ns : d->shard->now_ns;
        job = job_new(q, &e, q->last_arrived_ns);
        if (job != NULL)
            job_insert(q, job);
        q->stats.received++;
    }
    /* A queue that is half full slows its publishers down, like a consumer that is behind. */
    delivery_note_pending(
        d, q->stats.bytes > (uint64_t)q->rule.max_pending / 2 ? PACE_BEHIND_BYTES + 1 : 0, NULL,
        NULL);
    queue_mark_dirty(q);
    d->shard->has_new_interest = true; /* so the turn ends early if nobody else is ready */
}

uint32_t jobs_take(struct shard *shard, struct bytes group, uint16_t first)
{
    struct delivery *d = shard->delivery;
    struct shard_batch batch =
        delivery_chain_for_shard(d, SHARD_HOME, SOURCE_SHARD_JOB, group, first);
    struct work_queue *q;

    if (batch.count == 0 || tracing_is_only(shard))
        return batch.count;
    if (shard->index != SHARD_HOME) {
        d->results.receiver_shards |= UINT64_C(1) << SHARD_HOME;
        shard_messages_send(shard, &batch);
    } else if ((q = queue_find(d->source.account, batch.subject, group)) != NULL) {
        add_jobs(q, d, first);
    } else {
        delivery_lose(shard, LOSS_NO_QUEUE_MEMBER, batch.count, NULL);
    }
    return batch.count;
}

/* --- losses ----------------------------------------------------------------------------------- */

void job_refuse(struct shard *home, struct account *account, struct bytes reply, const char *why)
{
    char headers[128];
    struct event e = {.kind = EVENT_PUBLISH, .subject = reply, .has_headers = true};

    if (reply.len == 0)
        return;
    e.header_len = (uint32_t)snprintf(headers, sizeof headers,
                                      HEADERS_VERSION " 503\r\nNats-Job-Lost: %s\r\n\r\n", why);
    e.payload = bytes_of(headers, e.header_len);
    delivery_publish_own(home, account, &e);
}

/* A dead letter may be a job of another queue. It gets no second copy, so they cannot circle. */
static bool is_dead_letter(const struct job *job, const struct event *e)
{
    static const char name[] = "\n" UNROUTED_HEADER_PREFIX "Reason:";

    return memmem(e->payload.data, job->header_len, name, sizeof name - 1) != NULL;
}

void job_lose(struct work_queue *q, struct job *job, enum loss reason)
{
    struct shard *home = q->peer.shard;
    struct account *account = q->owned_by->account;
    struct event e = job_event(job);

    home->step.ordinary_ns += step_ordinary_ns(2, job->size);
    count_loss(q, reason, e.subject);
    job_refuse(home, account, e.reply, loss_name(reason));
    if (q->rule.dead_letter != NULL && reason != LOSS_WORKER_GONE && !is_dead_letter(job, &e)) {
        unrouted_publish_copy(
            home, &(struct source){.account = account, .kind = SOURCE_RESPONSE}, &e,
            &(struct unrouted_copy){.subject = bytes_of_str(q->rule.dead_letter),
                                    .reason = loss_name(reason),
                                    .payload_max =
                                        account_payload_max(account, home->options->max_payload)});
    }
    job_free(q, job);
}

void job_release(struct shard *home, struct account *account, struct bytes group,
                 const struct event *e)
{
    struct source from = {.account = account, .kind = SOURCE_ROUTE_REROUTED, .queues = group};

    if (delivery_publish_at_once(home, &from, e, NULL) == 0)
        job_refuse(home, account, e->reply, loss_name(LOSS_NO_QUEUE_MEMBER));
}
