/* receipts: tell a publisher that the owner of the queue has its job. An HTTP POST is answered only then, and any
 * publisher waits for that if it may have filled the queue (admission.c).
 *
 *     publisher --POST--> node A --job with the receipt number 7--> owner
 *               <--204---        <------------ TAKEN 7 -----------
 *
 * Node A keeps a struct receipt meanwhile. A node that passes the job on does the same, so the answer retraces the
 * job's way. If the route closes or the answer is late, the sender gets LOSS_UNCONFIRMED.
 *
 * A duplicate is not queued, so its confirmation depends on an earlier attempt, which may still be on its way from any
 * node. Its own node sends AWAIT to all others. Each answers with TAKEN once the receipts that it has at that moment
 * have ended. A failed attempt is then in the table of retries (retries.c), and the duplicate fails too. Such a wait is
 * a receipt without a route: it ends when it is the oldest of its list. A node's own AWAITs and duplicates are in a
 * second list, <inquiries>, or two nodes would wait for each other.
 *
 * The node of the earlier attempt cannot be asked if it has crashed, or if the link to it is broken. It may have
 * replicated the message without passing the job on, so the duplicate then counts as a failed attempt, and the next
 * retry is queued. A node that stops gracefully ends its receipts first.
 *
 * Receipts belong to the account, since a reload can remove the queue meanwhile. queue.h describes the functions, which
 * run on the home shard. */
#include "lib/base/list.h"
#include "lib/base/minmax.h"
#include "node/auth/auth.h"
#include "node/broker/api/protocol.h"
#include "node/features/work_queues/queue.h"

#include <stdio.h>
#include <stdlib.h>

/* Another node owes this one an answer, or else <sender> waits for all older receipts. */
struct receipt {
    struct receipt *older;
    struct receipt *newer;
    struct receipt_list *list;
    uint64_t id;       /* of a duplicate: the highest one that it waits for */
    uint64_t link_cid; /* of that node, or 0 */
    uint64_t due_ns;
    uint64_t duplicate_key; /* the retry_key() of the sender's duplicate, or 0 */
    struct job_sender sender;
    bool lacks_answer; /* an older AWAIT has remained unanswered */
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
        work->has_sent_jobs |= !sender.only_waits;
    }
}

void job_confirm(struct work_queue *q, struct job *job, enum loss loss)
{
    receipts_answer(q->intake.home, q->intake.account, job->sender, loss);
    job->sender.id = 0;
}

/* Adds a copy of <receipt> to <list>. False when out of memory. */
static bool add_receipt(struct work_account *all, struct receipt_list *list, struct receipt receipt)
{
    struct receipt *r = malloc(sizeof *r);

    if (r == nullptr ||
        (receipt.link_cid != 0 && !table_add(&all->receipts_by_id, queue_hash(receipt.id, 0), r))) {
        free(r);
        return false;
    }
    *r = receipt;
    r->list = list;
    r->due_ns = shard_view(all->home).now_ns + INTAKE_CONFIRM_NS;
    QUEUE_ADD(list, r);
    return true;
}

void receipts_expect(struct work_queue *q, struct job *job, uint64_t link_cid, uint64_t id)
{
    if (!add_receipt(q->owned_by, &q->owned_by->receipts,
                     (struct receipt){.id = id, .link_cid = link_cid, .sender = job->sender}))
        job_confirm(q, job, LOSS_UNCONFIRMED);
}

static void end_receipt(struct work_account *all, struct receipt *r, enum loss loss)
{
    receipts_answer(all->home, all->account, r->sender, loss);
    if (r->link_cid != 0)
        table_remove(&all->receipts_by_id, queue_hash(r->id, 0), r);
    QUEUE_REMOVE(r->list, r);
    free(r);
}

void receipts_add_duplicate(struct work_queue *q, struct job_sender sender, bool is_orphaned)
{
    struct receipt waiting = {.duplicate_key = sender.retry_key, .sender = sender};

    if (is_orphaned && retries_is_in_doubt(q, sender.retry_key)) {
        receipts_answer(q->intake.home, q->intake.account, sender, LOSS_UNCONFIRMED);
        return;
    }
    waiting.sender.retry_key = 0; /* its failure says nothing about the job */
    if (!add_receipt(q->owned_by, &q->duplicates, waiting))
        receipts_answer(q->intake.home, q->intake.account, waiting.sender, LOSS_UNCONFIRMED);
    queue_mark_dirty(q);
}

void receipts_check_duplicates(struct work_queue *q)
{
    struct work_account *all = q->owned_by;
    bool has_asked_all = true;
    struct receipt *r;

    if (q->duplicates.oldest == nullptr)
        return;
    for (const struct queue_node *node = q->nodes; node != nullptr; node = node->next) {
        if (queue_owner_send_await(q, node, ++all->last_id)) {
            has_asked_all &= add_receipt(
                all, &all->inquiries, (struct receipt){.id = all->last_id, .link_cid = node->cid});
        }
    }
    while ((r = q->duplicates.oldest) != nullptr) {
        /* Freed receipts have left their list: NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
        QUEUE_REMOVE(&q->duplicates, r);
        r->due_ns = queue_now_ns(q) + INTAKE_CONFIRM_NS;
        r->id = all->last_id;
        r->list = &all->inquiries;
        QUEUE_ADD(r->list, r);
        if (!has_asked_all)
            end_receipt(all, r, LOSS_UNCONFIRMED);
    }
}

bool receipts_on_await(struct work_account *all, uint64_t link_cid, uint64_t id)
{
    all->node->has_work = true; /* for receipts_expire() */
    return add_receipt(
        all, &all->receipts,
        (struct receipt){.sender = {.id = id, .link_cid = link_cid, .only_waits = true}});
}

/* Whether the earlier attempt of a duplicate has failed, or may have. */
static bool has_attempt_failed(struct work_account *all, uint64_t key, uint64_t now_ns)
{
    enum retry_state state;

    account_lock_read(all->lock);
    state = retries_find(all, key, now_ns);
    account_lock_read_end(all->lock);
    return state != RETRY_NOT_EXPECTED;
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
    if (all->inquiries.oldest != nullptr ||
        (all->receipts.oldest != nullptr && all->receipts.oldest->link_cid == 0))
        all->node->has_work = true; /* for receipts_expire() */
}

/* Whether <r> only waits for older receipts, and these have ended. */
static bool has_waited(const struct work_account *all, const struct receipt *r)
{
    const struct receipt *job = all->receipts.oldest;

    if (r->link_cid != 0 || r != r->list->oldest)
        return false;
    /* Freed receipts have left their list: NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
    return job == nullptr || job == r || job->id > r->id;
}

/* Fails the duplicates that wait for the answer to <inquiry>. Their next retry finds out whether its node mattered. */
static void give_up_inquiry(const struct receipt *inquiry)
{
    for (struct receipt *r = inquiry->newer; r != nullptr; r = r->newer)
        r->lacks_answer = true;
}

static uint64_t expire_list(struct work_account *all, struct receipt_list *list, uint64_t now_ns,
                            bool checks_all)
{
    for (struct receipt *r = list->oldest, *next; r != nullptr; r = next) {
        next = r->newer;
        if (r->due_ns <= now_ns ||
            (r->link_cid != 0 && shard_find_link(all->home, r->link_cid) == nullptr)) {
            if (list == &all->inquiries && r->link_cid != 0 && !r->lacks_answer)
                give_up_inquiry(r);
            end_receipt(all, r, LOSS_UNCONFIRMED);
        } else if (has_waited(all, r)) {
            bool has_failed = r->lacks_answer || has_attempt_failed(all, r->duplicate_key, now_ns);

            end_receipt(all, r, has_failed ? LOSS_UNCONFIRMED : LOSS_NONE);
        } else if (!checks_all) {
            break;
        }
    }
    /* Freed receipts have left their list: NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
    return list->oldest == nullptr ? UINT64_MAX : list->oldest->due_ns;
}

uint64_t receipts_expire(struct work_account *all, uint64_t now_ns)
{
    bool checks_all = all->has_link_changed;
    uint64_t due_ns;

    all->has_link_changed = false;
    due_ns = expire_list(all, &all->receipts, now_ns, checks_all); /* the inquiries depend on it */
    return min_of(due_ns, expire_list(all, &all->inquiries, now_ns, checks_all));
}

void receipts_free(struct receipt_list *list)
{
    for (struct receipt *r = list->oldest, *next; r != nullptr; r = next) {
        next = r->newer;
        free(r);
    }
}
