/* admission: decides about a client's job, on that client's shard. queue.h describes the functions.
 *
 * The decision is final. An accepted job has JOB_CONFIRMED, so no node drops it for lack of room. A job is refused only
 * while the queue is full, here or at its owner, whatever its size.
 *
 * A shard learns that a little late, so publishers could fill the queue far beyond max_pending. To prevent that, the
 * home shard grants them the room that is left, less the jobs that the owner has not acknowledged yet. The publisher of
 * a job that uses up the grant waits for its receipt (receipts.c), and by then the queue's state is known. So each node
 * can add at most max_pending to a queue that is nearly full, and each publisher one more job.
 *
 * With tenants, a job is also refused while its tenant is full (fairness.c). The grants of all nodes together are then
 * only a part of the room, so that a flood at several nodes cannot take it all.
 *
 *     the client's shard                          home shard
 *     admission_decide()  ----- note ----->       admission_on_note()
 *                         <---- receipt ---       admission_grant(), after each serving */
#include "lib/base/list.h"
#include "lib/base/minmax.h"
#include "lib/nats/subject.h"
#include "node/features/work_queues/queue.h"

constexpr uint64_t TENANT_GRANT_PART = 4;

/* The <detail> of a note is the job's refusal, with these flags. Its <id> is the job's retry_key(), or 0. */
enum {
    DETAIL_REFUSAL = 0xffff,
    DETAIL_NO_ECHO = 1 << 16,
    DETAIL_RECEIPT = 1 << 17,       /* the publisher gets one */
    DETAIL_WANTS_RECEIPT = 1 << 18, /* and learns from it whether the job has arrived */
    DETAIL_ENDS_RETRY = 1 << 19,    /* the job was refused before */
    DETAIL_DUPLICATE = 1 << 20,     /* it is not queued; its publisher only gets a receipt */
    DETAIL_ORPHANED = 1 << 21       /* and the node of its original cannot be asked */
};

/* Counts a job against the grant, and says whether its publisher needs a receipt. */
static enum intake_receipt use_grant(struct work_queue *q, const struct intake_offer *offer)
{
    uint64_t bytes = job_bytes_of(&offer->message);

    if (atomic_fetch_add(&q->admitted_bytes, bytes) + bytes + SMALL_JOB_BYTES > q->granted_bytes)
        return RECEIPT_AWAITED;
    return offer->wants_receipt && q->is_owned_elsewhere ? RECEIPT_FOLLOWS : RECEIPT_NONE;
}

static enum loss find_refusal(const struct work_queue *q, struct bytes subject)
{
    enum loss refusal = q->refusal;

    if (refusal == LOSS_NONE && q->fairness.full.count > 0 && fairness_is_full(q, subject))
        return LOSS_WORK_QUEUE_FULL;
    return refusal;
}

struct intake_answer admission_decide(struct shard *shard, const struct intake_offer *offer)
{
    struct work_account *all = work_account_of(offer->account);
    struct note note = {.account = offer->account,
                        .id = retry_key(offer),
                        .cid = client_view(offer->client).cid,
                        .group = offer->group,
                        .message = offer->message,
                        .pauses_sender = true};
    struct intake_answer answer = {};
    enum retry_state earlier;
    struct work_queue *q;

    /* A job that a retry can follow changes the table of retries, and two retries must not both find it there. */
    if (note.id != 0)
        account_lock_write(all->lock);
    else
        account_lock_read(all->lock);
    q = queue_find(offer->account, offer->message.subject, offer->group, subject_matches);
    earlier = retries_find(all, note.id, shard_view(shard).now_ns);
    if (offer->is_retry && earlier == RETRY_UNKNOWN)
        answer.refusal = LOSS_UNCONFIRMED;
    else if (!offer->is_retry || earlier == RETRY_EXPECTED)
        answer.refusal = q == nullptr ? LOSS_NONE : find_refusal(q, offer->message.subject);
    answer.is_taken =
        answer.refusal == LOSS_NONE && (!offer->is_retry || earlier == RETRY_EXPECTED);
    answer.slows_publisher = q != nullptr && q->slows_publishers;
    if (answer.is_taken && !offer->is_dry_run) {
        answer.receipt = q == nullptr ? RECEIPT_NONE : use_grant(q, offer);
        if (earlier == RETRY_EXPECTED)
            retries_finish(all, note.id, shard_view(shard).now_ns);
    } else if (!offer->is_retry && !offer->is_dry_run && note.id != 0) {
        retries_add(all, note.id, shard_view(shard).now_ns, MESSAGE_ID_NS);
    }
    if (note.id != 0)
        account_lock_write_end(all->lock);
    else
        account_lock_read_end(all->lock);

    if (offer->is_retry && earlier == RETRY_NOT_EXPECTED) {
        if (offer->wants_receipt && !offer->is_dry_run && note.id != 0) {
            note.detail = DETAIL_DUPLICATE | DETAIL_RECEIPT | DETAIL_WANTS_RECEIPT |
                          (offer->is_original_orphaned ? DETAIL_ORPHANED : 0);
            note.message = (struct event){.kind = EVENT_PUBLISH, .subject = offer->message.subject};
            workers_send_new_job(shard, &note);
            answer.receipt = RECEIPT_FOLLOWS;
        }
        return answer;
    }
    if (offer->is_retry && !answer.is_taken)
        note.id = 0; /* the other nodes know as much as this one */
    note.detail = answer.refusal | (offer->has_no_echo ? DETAIL_NO_ECHO : 0) |
                  (answer.receipt != RECEIPT_NONE ? DETAIL_RECEIPT : 0) |
                  (offer->wants_receipt ? DETAIL_WANTS_RECEIPT : 0) |
                  (earlier == RETRY_EXPECTED ? DETAIL_ENDS_RETRY : 0);
    if (answer.is_taken || answer.refusal != LOSS_NONE)
        workers_send_new_job(shard, &note);
    return answer;
}

void admission_on_note(struct shard *home, const struct note *note)
{
    struct work_queue *q =
        queue_find(note->account, note->message.subject, note->group, subject_matches);
    enum loss refusal = (enum loss)(note->detail & DETAIL_REFUSAL);
    struct job_sender sender = {.id = (note->detail & DETAIL_RECEIPT) != 0 ? note->cid : 0,
                                .retry_key = note->id,
                                .shard = note->from,
                                .only_waits = (note->detail & DETAIL_WANTS_RECEIPT) == 0};
    struct job *job;

    if (note->trace != nullptr && note->trace->is_only) {
        if (q != nullptr)
            jobs_trace_dry_run(q, note->trace, refusal);
        return;
    }
    if ((note->detail & DETAIL_DUPLICATE) != 0) {
        if (q != nullptr)
            receipts_add_duplicate(q, sender, (note->detail & DETAIL_ORPHANED) != 0);
        else
            receipts_answer(home, note->account, sender, LOSS_NONE);
        return;
    }
    if (note->id != 0 && (refusal != LOSS_NONE || (note->detail & DETAIL_ENDS_RETRY) != 0))
        retries_announce(home, note->account, note->id, refusal != LOSS_NONE ? MESSAGE_ID_NS : 0);
    if (q == nullptr) { /* a reload has just removed it */
        if (refusal == LOSS_NONE) {
            receipts_answer(home, note->account, sender,
                            job_release(home, note->account, note->group, &note->message));
        } else {
            job_refuse(home, note->account, &note->message, refusal);
        }
        return;
    }
    if (refusal == LOSS_NONE)
        q->arrived_bytes += job_bytes_of(&note->message);
    job = job_add(q, &note->message, JOB_CONFIRMED,
                  (note->detail & DETAIL_NO_ECHO) != 0 ? note->cid : 0);
    if (job == nullptr) {
        receipts_answer(home, note->account, sender, LOSS_OUT_OF_MEMORY);
        return;
    }
    job->sender = sender;
    q->awaited_count += sender.id != 0;
    if (refusal == LOSS_NONE && job_leave_to_exporter(q, job))
        return;
    job_attach_trace(q, job, note->trace);
    /* Its dead letter cannot be published within a delivery. */
    if (refusal != LOSS_NONE) {
        job_unlink(q, job);
        job->loss = (uint8_t)refusal;
        QUEUE_ADD(&q->failed, job);
    }
}

void admission_grant(struct work_queue *q)
{
    uint64_t used = q->stats.bytes + (q->owner == nullptr ? 0 : q->owner->unconfirmed_bytes);
    uint64_t room = q->bytes_max;

    if (q->fairness.rules_digest != 0) {
        uint64_t parts = TENANT_GRANT_PART;

        for (const struct queue_node *node = q->nodes; node != nullptr; node = node->next)
            parts += TENANT_GRANT_PART;
        room -= min_of(room, q->owner == nullptr ? jobs_used_bytes(q) : q->owner->used_bytes);
        room /= parts;
        used = q->owner == nullptr ? 0 : used;
    }
    /* Jobs can arrive that an earlier queue has admitted, before a reload. */
    q->arrived_bytes = min_of(q->arrived_bytes, atomic_load(&q->admitted_bytes));
    q->granted_bytes = q->arrived_bytes + room - min_of(used, room);
}
