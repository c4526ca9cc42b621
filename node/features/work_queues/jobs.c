/* jobs: the waiting jobs of a queue. This file creates jobs, keeps them sorted by age, applies the limits, and reports
 * lost jobs. New jobs come from admission.c or through jobs_take(), and workers.c takes them out. queue.h describes the
 * functions, which run on the home shard.
 *
 * Service imports need care in operator mode, where the importing and the exporting account have the same rules. If
 * account A imports "resize" from B, a request in A becomes a job in both accounts, although usually only B has
 * workers. job_add() marks A's copy with JOB_EXPORTED, and job_leave_to_exporter() frees it unless a worker in A has
 * subscribed to it. Otherwise that copy would expire, and the requester would be told of a loss although B has done
 * the job. */
#include "lib/base/clock.h"
#include "lib/base/conf.h"
#include "lib/base/list.h"
#include "lib/base/minmax.h"
#include "lib/base/text.h"
#include "lib/nats/headers.h"
#include "lib/nats/subject.h"
#include "node/auth/auth.h"
#include "node/features/work_queues/queue.h"

#include <stdio.h>
#include <stdlib.h>

/* A queue may hold this much even if the node's memory is full. */
#define FULL_NODE_BYTES (UINT64_C(1) << 20)

/* The time between two reviews. It grows with the queue, so that they take a small part of the thread. */
#define REVIEW_NS (500 * CLOCK_NS_PER_MS)
#define REVIEW_NS_PER_JOB (10 * CLOCK_NS_PER_US)

/* A request is dropped once its inbox has had no subscriber for this long. The delay lets a requester reconnect. */
#define UNWANTED_NS (5 * CLOCK_NS_PER_SEC)

size_t job_bytes_of(const struct event *e)
{
    return max_of(sizeof(struct job) + e->subject.len + e->reply.len + e->payload.len,
                  SMALL_JOB_BYTES);
}

static size_t bytes_of_job(const struct job *job)
{
    struct event e = job_event(job);

    return job_bytes_of(&e);
}

struct lost job_count_loss(struct work_queue *q, enum loss reason, struct bytes subject)
{
    struct lost lost = {
        .reason = reason, .count = 1, .account = q->intake.account, .subject = subject};
    const struct tenant_rules *rules = account_tenant_rules(lost.account);

    if (rules != nullptr && reason == LOSS_WORK_QUEUE_FULL) {
        tenant_usage_add(account_tenant_usage(lost.account, tenant_rules_name(rules, subject)),
                         TENANT_REFUSED_JOBS, 1);
    }
    q->stats.lost[reason]++;
    q->last_loss_ns = queue_now_ns(q);
    lost_count(q->intake.home, &lost);
    return lost;
}

static uint64_t read_ttl_ns(const struct event *e)
{
    struct bytes text = headers_value(bytes_of(e->payload.data, e->header_len),
                                      bytes_of_str("\n" JOB_TTL_HEADER ":"));
    int64_t ns;

    return text.len > 0 && conf_parse_duration(text, &ns) && ns > 0 ? (uint64_t)ns : UINT64_MAX;
}

/* job_new() without a tenant. */
static struct job *allocate_job(struct work_queue *q, const struct event *e, uint64_t arrived_ns)
{
    struct job *job = malloc(sizeof *job + e->subject.len + e->reply.len + e->payload.len);

    if (job == NULL) {
        job_count_loss(q, LOSS_OUT_OF_MEMORY, e->subject);
        return NULL;
    }
    *job = (struct job){.arrived_ns = arrived_ns,
                        .ttl_ns = read_ttl_ns(e),
                        .subject_len = (uint32_t)e->subject.len,
                        .reply_len = (uint32_t)e->reply.len,
                        .header_len = e->header_len,
                        .size = (uint32_t)e->payload.len};
    text_append(text_append(text_append(job->text, e->subject), e->reply), e->payload);
    q->owned_by->bytes += bytes_of_job(job);
    q->owned_by->charged += bytes_of_job(job);
    shard_count_waiting_bytes(q->intake.home, (int64_t)bytes_of_job(job));
    return job;
}

struct job *job_new(struct work_queue *q, const struct event *e, uint64_t arrived_ns)
{
    struct job *job = allocate_job(q, e, arrived_ns);

    if (job != nullptr && q->fairness.rules_digest != 0)
        fairness_attach(q, job);
    return job;
}

void job_free(struct work_queue *q, struct job *job)
{
    if (job->trace != NULL && message_trace_unref(job->trace)) /* the node ends */
        message_trace_free(job->trace);
    if (job->tenant != nullptr)
        fairness_detach(q, job);
    q->owned_by->bytes -= bytes_of_job(job);
    free(job);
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
    copy = allocate_job(q, &e, job->arrived_ns);
    if (copy != NULL) {
        if ((copy->tenant = job->tenant) != nullptr)
            copy->tenant->job_count++;
        copy->refused = job->refused;
        copy->publisher = job->publisher;
        copy->flags = job->flags;
    }
    return copy;
}

/* --- the order -------------------------------------------------------------------------------- */

/* Inserts a job that is older than the newest one, such as a job from a former owner. These tend to come as a sorted
 * series, so the search begins at the previous insertion. The cursors of the workers are reset, since the job may land
 * in the part of the list that they skip. */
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
    if (job->tenant != nullptr)
        fairness_insert(q, job);
    q->awaited_count += job->sender.id != 0;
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
    if (q->reviewed == job)
        q->reviewed = job->newer;
    QUEUE_REMOVE(&q->waiting, job);
    if (job->tenant != nullptr)
        fairness_unlink(q, job);
    q->awaited_count -= job->sender.id != 0;
    q->stats.depth--;
    q->stats.bytes -= bytes_of_job(job);
}

/* --- traces ----------------------------------------------------------------------------------- */

static void add_to_trace(const struct work_queue *q, struct message_trace *trace, enum loss loss,
                         const char *outcome, const char *name)
{
    struct trace_entry entry = {.step = TRACE_EGRESS,
                                .kind = TRACE_SYSTEM,
                                .wall_ns = shard_wall_ns(q->intake.home),
                                .pattern = q->intake.pattern,
                                .queue = q->intake.group};
    char text[256];

    if (loss == LOSS_NONE) {
        snprintf(text, sizeof text, "the work queue %s%s", outcome, name);
        entry.outcome = bytes_of_str(text);
    } else {
        entry.error = bytes_of_str(loss_text(loss));
        entry.reason = bytes_of_str(loss_name(loss));
    }
    message_trace_add(trace, &entry);
}

void job_attach_trace(struct work_queue *q, struct job *job, struct message_trace *trace)
{
    if (trace == NULL)
        return;
    message_trace_ref(trace);
    job->trace = trace;
    q->traced_count++;
}

void job_end_trace(struct work_queue *q, struct job *job, enum loss loss, const char *outcome,
                   const char *name)
{
    struct message_trace *trace = job->trace;

    if (trace == NULL)
        return;
    job->trace = NULL;
    q->traced_count--;
    add_to_trace(q, trace, loss, outcome, name);
    tracing_release(q->intake.home, trace);
}

static const char *describe_wait(const struct work_queue *q)
{
    return q->has_workers ? "until a worker has room" : "but has no worker";
}

void jobs_trace_dry_run(const struct work_queue *q, struct message_trace *trace, enum loss refusal)
{
    add_to_trace(q, trace, refusal, "would keep the job ", describe_wait(q));
}

void jobs_end_traces(struct work_queue *q)
{
    for (struct job *job = q->waiting.newest; job != NULL && q->traced_count > 0; job = job->older)
        job_end_trace(q, job, LOSS_NONE, "keeps the job ", describe_wait(q));
}

/* --- new jobs --------------------------------------------------------------------------------- */

struct job *job_add(struct work_queue *q, const struct event *e, uint8_t flags,
                    uint64_t no_echo_cid)
{
    uint64_t after_ns = q->waiting.newest == NULL ? 0 : q->waiting.newest->arrived_ns + 1;
    struct job *job;

    /* The clock stands still within a turn. Give each job a later time than the one before, so that a job that returns
     * to the queue finds its old place. */
    q->last_arrived_ns = max_of(max_of(after_ns, q->last_arrived_ns + 1), queue_now_ns(q));
    job = job_new(q, e, q->last_arrived_ns);
    if (job != NULL) {
        job->flags = flags;
        job->publisher = no_echo_cid == 0 ? 0 : queue_owner_client_tag(q, nullptr, no_echo_cid);
        if (auth_is_external(shard_view(q->intake.home).options->auth) &&
            account_imports_service(q->intake.account, e->subject))
            job->flags |= JOB_EXPORTED;
        job_insert(q, job);
    }
    q->stats.received++;
    queue_mark_dirty(q);
    return job;
}

/* Ends a waiting job that somebody outside the queue has received. */
static void finish_elsewhere(struct work_queue *q, struct job *job)
{
    q->stats.handed_over++;
    q->stats.finished++;
    job_unlink(q, job);
    job_confirm(q, job, LOSS_NONE);
    job_free(q, job);
}

bool job_leave_to_exporter(struct work_queue *q, struct job *job)
{
    /* Only the owner knows all workers. If another node is the owner, the flag travels there with the job. */
    if (q->owner != NULL || (job->flags & JOB_EXPORTED) == 0)
        return false;
    /* Decide only once: a job that stays is an ordinary job from now on. */
    job->flags &= (uint8_t)~JOB_EXPORTED;
    if (workers_match(q, job))
        return false;
    finish_elsewhere(q, job);
    return true;
}

bool jobs_take(struct intake *intake, const struct event *e, struct message_trace *trace,
               bool is_rerouted)
{
    struct work_queue *q = (struct work_queue *)intake;
    struct job *job;

    if (trace != NULL && trace->is_only) {
        jobs_trace_dry_run(q, trace, q->refusal);
    } else if ((job = job_add(q, e, is_rerouted ? JOB_REROUTED : 0, 0)) != NULL) {
        if (!job_leave_to_exporter(q, job))
            job_attach_trace(q, job, trace);
    }
    return q->slows_publishers;
}

bool jobs_are_at_limit(const struct work_queue *q)
{
    return q->stats.depth > 0 && jobs_free_bytes(q) < SMALL_JOB_BYTES;
}

void jobs_limit(struct work_queue *q)
{
    struct job *job;

    q->bytes_max = (uint64_t)q->rule.max_pending;
    if (shard_view(q->intake.home).is_memory_full) {
        q->bytes_max = min_of(q->bytes_max, max_of(q->kept_bytes, FULL_NODE_BYTES));
        queue_wake_at(q, queue_now_ns(q) + REVIEW_NS); /* to accept jobs again */
    }
    if (q->fairness.changed != nullptr || q->fairness.full_by_bytes.count > 0)
        fairness_limit(q);
    while ((job = q->waiting.newest) != NULL && jobs_used_bytes(q) > q->bytes_max &&
           (job->flags & JOB_CONFIRMED) == 0) {
        job_unlink(q, job);
        job_lose(q, job, LOSS_WORK_QUEUE_FULL);
    }
    q->kept_bytes = jobs_used_bytes(q);
}

void jobs_confirm(struct work_queue *q)
{
    for (struct job *job = q->waiting.newest; q->awaited_count > 0; job = job->older) {
        q->awaited_count -= job->sender.id != 0;
        job_confirm(q, job, LOSS_NONE);
    }
}

/* --- jobs that wait long ---------------------------------------------------------------------- */

void job_offer(struct work_queue *q, struct job *job)
{
    struct event e = job_event(job);

    if (q->has_workers || q->owner != NULL || q->is_removed || (job->flags & JOB_REROUTED) != 0 ||
        job->trace != NULL || queue_now_ns(q) < q->settled_ns ||
        !delivery_publish_to_group(q->intake.home, q->intake.account, q->intake.group, &e))
        return;
    finish_elsewhere(q, job);
}

/* Returns why nobody waits for the job any more, or LOSS_NONE. */
static enum loss review_job(const struct work_queue *q, struct job *job, uint64_t now_ns)
{
    struct bytes reply = job_event(job).reply;

    if (job_age_ns(job, now_ns) >= job->ttl_ns)
        return LOSS_JOB_EXPIRED;
    if (!subject_is_inbox(reply) || account_has_interest(q->intake.home, q->intake.account, reply))
        job->unwanted_ns = 0;
    else if (job->unwanted_ns == 0)
        job->unwanted_ns = now_ns;
    return job->unwanted_ns != 0 && now_ns >= job->unwanted_ns + UNWANTED_NS ? LOSS_REQUESTER_GONE
                                                                             : LOSS_NONE;
}

void jobs_review(struct work_queue *q)
{
    uint64_t now_ns = queue_now_ns(q);
    struct job *job;

    if (q->reviewed == NULL && now_ns >= q->review_ns) {
        q->reviewed = q->waiting.oldest;
        q->review_ns = now_ns + REVIEW_NS + q->stats.depth * REVIEW_NS_PER_JOB;
    }
    while ((job = q->reviewed) != NULL && queue_has_time(q)) {
        enum loss loss = review_job(q, job, now_ns);

        q->reviewed = job->newer;
        if (loss == LOSS_NONE) {
            job_offer(q, job);
        } else {
            job_unlink(q, job);
            job_lose(q, job, loss);
            queue_mark_dirty(q); /* its tenant may have room again */
        }
    }
    if (q->waiting.oldest != NULL)
        queue_wake_at(q, q->review_ns);
}

/* --- losses ----------------------------------------------------------------------------------- */

/* Answers a request with an empty message that has the status 503 ("no responders") and the reason. */
static void tell_requester(struct shard *home, struct account *account, struct bytes reply,
                           enum loss reason)
{
    char headers[128];
    struct event e = {.kind = EVENT_PUBLISH, .subject = reply, .has_headers = true};

    if (reply.len == 0)
        return;
    e.header_len = (uint32_t)snprintf(headers, sizeof headers,
                                      HEADERS_VERSION " 503\r\n" JOB_LOST_HEADER ": %s\r\n\r\n",
                                      loss_name(reason));
    e.payload = bytes_of(headers, e.header_len);
    delivery_publish_own(home, account, &e);
}

void job_refuse(struct shard *home, struct account *account, const struct event *e,
                enum loss reason)
{
    lost_count(home, &(struct lost){
                         .reason = reason, .count = 1, .account = account, .subject = e->subject});
    tell_requester(home, account, e->reply, reason);
}

void job_lose(struct work_queue *q, struct job *job, enum loss reason)
{
    struct shard *home = q->intake.home;
    struct event e = job_event(job);
    struct lost lost = job_count_loss(q, reason, e.subject);

    job_end_trace(q, job, reason, NULL, NULL);
    job_confirm(q, job, reason);
    tell_requester(home, lost.account, e.reply, reason);
    if (q->rule.dead_letter != NULL)
        unrouted_publish_dead_letter(home, &lost, &e, bytes_of_str(q->rule.dead_letter));
    job_free(q, job);
}

enum loss job_release(struct shard *home, struct account *account, struct bytes group,
                      const struct event *e)
{
    struct work_queue *successor = queue_find(account, e->subject, group, subject_matches);

    if (successor != NULL)
        return job_add(successor, e, 0, 0) == NULL ? LOSS_OUT_OF_MEMORY : LOSS_NONE;
    if (delivery_publish_to_group(home, account, group, e))
        return LOSS_NONE;
    job_refuse(home, account, e, LOSS_NO_QUEUE_MEMBER);
    return LOSS_NO_QUEUE_MEMBER;
}
