/* receipts: tell a publisher that the owner of the queue has its job. An HTTP POST is answered only then, and any
 * publisher waits for that if it may have filled the queue (admission.c).
 *
 *     publisher --POST--> node A --job with the receipt number 7--> owner
 *               <--204---        <------------ TAKEN 7 -----------
 *
 * Node A keeps a struct receipt meanwhile. A node that passes the job on does the same, so the answer retraces the
 * job's way. If the route closes or the answer is late, the sender gets LOSS_UNCONFIRMED.
 *
 * Receipts belong to the account, since a reload can remove the queue meanwhile. queue.h describes the functions, which
 * run on the home shard. */
#include "lib/base/list.h"
#include "node/auth/auth.h"
#include "node/broker/api/protocol.h"
#include "node/features/work_queues/queue.h"

#include <stdio.h>
#include <stdlib.h>

/* Another node owes this one an answer. */
struct receipt {
    struct receipt *older;
    struct receipt *newer;
    uint64_t id;
    uint64_t link_cid;
    uint64_t due_ns;
    struct job_sender sender;
};

void receipts_answer(struct shard *home, struct account *account, struct job_sender sender,
                     enum loss loss)
{
    struct work_node *work = module_state(home, work_queues_slot);
    char words[AUTH_ACCOUNT_NAME_MAX + 64];
    struct link *link;

    if (sender.id == 0)
        return;
    if (sender.only_waits)
        loss = LOSS_NONE;
    if (loss != LOSS_NONE && sender.retry_key != 0) {
        struct work_account *all = work_account_of(account);

        account_lock_write(all->lock);
        retries_add(all, sender.retry_key, shard_view(home).now_ns, MESSAGE_ID_NS);
        account_lock_write_end(all->lock);
        retries_announce(home, account, sender.retry_key, MESSAGE_ID_NS);
    }
    if (sender.link_cid == 0) {
        workers_tell_publisher(home, account, sender, loss);
    } else if ((link = shard_find_link(home, sender.link_cid)) != NULL) {
        snprintf(words, sizeof words, "%s - - TAKEN %llu 0 ", account_view(account).name,
                 (unsigned long long)sender.id);
        link_send_line(link, work_queues_slot, words, bytes_of_str(loss_name(loss)));
        work->has_sent_jobs = true;
    }
}

void job_confirm(struct work_queue *q, struct job *job, enum loss loss)
{
    receipts_answer(q->intake.home, q->intake.account, job->sender, loss);
    job->sender.id = 0;
}

void receipts_expect(struct work_queue *q, struct job *job, uint64_t link_cid, uint64_t id)
{
    struct receipt *r = malloc(sizeof *r);

    if (r == NULL || !table_add(&q->owned_by->receipts_by_id, queue_hash(id, 0), r)) {
        free(r);
        job_confirm(q, job, LOSS_UNCONFIRMED);
        return;
    }
    *r = (struct receipt){.id = id,
                          .link_cid = link_cid,
                          .due_ns = queue_now_ns(q) + INTAKE_CONFIRM_NS,
                          .sender = job->sender};
    QUEUE_ADD(&q->owned_by->receipts, r);
}

static void end_receipt(struct work_account *all, struct receipt *r, enum loss loss)
{
    receipts_answer(all->home, all->account, r->sender, loss);
    table_remove(&all->receipts_by_id, queue_hash(r->id, 0), r);
    QUEUE_REMOVE(&all->receipts, r);
    free(r);
}

static bool has_id(const void *item, const void *key)
{
    return ((const struct receipt *)item)->id == *(const uint64_t *)key;
}

void receipts_on_taken(struct work_account *all, uint64_t id, struct bytes words)
{
    struct receipt *r = table_find(&all->receipts_by_id, queue_hash(id, 0), has_id, &id);
    enum loss loss = LOSS_NONE;
    struct bytes reason;

    if (bytes_take_word(&words, &reason) && (loss = loss_find(reason)) == LOSS_NONE)
        /* A newer version of natter has sent a reason that we do not know. */
        loss = LOSS_UNCONFIRMED;
    if (r != NULL)
        end_receipt(all, r, loss);
}

uint64_t receipts_expire(struct work_account *all, uint64_t now_ns)
{
    bool checks_all = all->has_link_changed;

    all->has_link_changed = false;
    for (struct receipt *r = all->receipts.oldest, *next; r != NULL; r = next) {
        next = r->newer;
        if (r->due_ns <= now_ns || shard_find_link(all->home, r->link_cid) == NULL)
            end_receipt(all, r, LOSS_UNCONFIRMED);
        else if (!checks_all)
            break;
    }
    return all->receipts.oldest == NULL ? UINT64_MAX : all->receipts.oldest->due_ns;
}

void receipts_free(struct work_account *all)
{
    for (struct receipt *r = all->receipts.oldest, *next; r != NULL; r = next) {
        next = r->newer;
        free(r);
    }
    table_fini(&all->receipts_by_id);
}
