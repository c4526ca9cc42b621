/* queue_owner: shares a queue between the nodes of a cluster. queue.h describes the functions, which run on the home
 * shard.
 *
 * There is no election. Each node takes the node with the highest rank as the owner, and among equals the one with the
 * highest rendezvous hash (score). Only the owner "announces" the group, which means that it sends interest (RS+) for
 * it. So servers without the rule send their jobs there, too. Besides jobs, nodes send these lines:
 *
 *     NODE rank flags   the sender has the rule, and is in this state
 *     GONE              it no longer has the rule
 *     PEERS count       it has routes to so many nodes with the rule
 *     CREDIT id total   the owner may send so many jobs in all to this worker
 *     LEFT id           this worker has left
 *     GOT count bytes   so many more jobs have arrived, and the last NODE line includes them: see admission.c
 *     TAKEN receipt     the owner has a job whose publisher waits: see receipts.c
 *     AWAIT receipt     answer with TAKEN when the receipts that are open now have ended
 *     RETRY key ms      see retries.c
 *     FULL, RUNS, ENDED see fairness.c
 *
 * The ranks are, from lowest to highest: stopping, draining, unready (joining, or lacking a route), and ready.
 *
 * These fields of queue.h are easy to confuse:
 *
 *     q->owner          the node that owns the queue, or NULL if this node does
 *     q->owned_by       the module's state in the queue's account; it has nothing to do with the owner
 *     q->announces      this node announces the group
 *     NODE_ANNOUNCES    in node->flags: the other node does so, according to its last NODE line
 *     node->announces   the same for plans, but cleared later: see settle_node()
 *     q->told           the rank and flags of our last NODE line, or -1 if the queue is not shared
 *
 * docs/internals/cluster-protocol.md has the details. */
#include "lib/base/buffer.h"
#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "lib/base/rendezvous.h"
#include "lib/nats/subject.h"
#include "node/auth/auth.h"
#include "node/broker/api/store.h"
#include "node/features/work_queues/queue.h"

#include <stdio.h>
#include <stdlib.h>

/* A former owner still announces the group for this long after the new owner has begun to. Other servers learn of the
 * two changes over different routes, and would drop jobs if they saw the withdrawal first. */
#define OVERLAP_NS (250 * CLOCK_NS_PER_MS)

/* A new node waits at most so long for its routes before its workers take jobs. */
#define JOINING_NS CLOCK_NS_PER_SEC

/* Jobs stay in their queue while the route is busy, and try again after this time. */
#define ROUTE_RETRY_NS CLOCK_NS_PER_MS

/* A job waits for the subscription of its requester at most until it has this age. */
#define INBOX_NS (500 * CLOCK_NS_PER_MS)
#define INBOX_WITH_BROKEN_LINK_NS (20 * CLOCK_NS_PER_MS)

/* A node's interest and its NODE line arrive one after the other. In between, its queue looks like a member. */
#define SETTLING_NS (500 * CLOCK_NS_PER_MS)

/* A node that stops waits so long for another node to load the account. */
#define LOADING_NS (5 * CLOCK_NS_PER_SEC)

/* A node that has had fewer peers than another one for this long has a broken link. The ping interval is added,
 * because nodes notice a hung peer at different times. */
#define BROKEN_LINK_NS (2 * CLOCK_NS_PER_SEC)

/* One GOT covers the jobs of so much time. */
#define REPORT_NS (100 * CLOCK_NS_PER_MS)

/* Monitoring reports a problem for this long after jobs were perhaps lost. */
#define DOUBT_NS (600 * CLOCK_NS_PER_SEC)

/* The flags of a NODE line. NODE_FLAGS is no flag, but the bound of their sum. */
enum {
    NODE_ANNOUNCES = 1,
    NODE_HAS_WORKERS = 2,
    NODE_SLOWS = 4,
    NODE_IS_FULL = 8,
    NODE_SEEKS_OWNER = 16,
    NODE_ANSWERS_AWAIT = 32,
    NODE_HAS_TENANTS = 64,
    NODE_FLAGS = 128
};

/* --- sending ---------------------------------------------------------------------------------- */

/* Returns NULL if the route has closed. */
static struct link *link_to(const struct work_queue *q, const struct queue_node *node)
{
    return shard_find_link(q->intake.home, node->cid);
}

static void put_number(struct buffer *line, uint64_t number)
{
    buffer_put_str(line, " ");
    buffer_put_u64(line, number);
}

/* Sends "account subject group verb a b", for a worker <w> " cid late", and then <rest>. A worker is late if its last
 * job has timed out and may still run. <link> may be NULL. */
static void send_words(const struct work_queue *q, struct link *link, const char *verb,
                       const uint64_t numbers[2], const struct job_worker *w, struct bytes rest)
{
    char text[AUTH_ACCOUNT_NAME_MAX + 2 * WORK_QUEUE_NAME_MAX + 128];
    struct buffer line = buffer_over(text, sizeof text);

    if (link == NULL)
        return;
    BUFFER_FORMAT(&line, "% % % %", bytes_of_str(q->stats.account), q->intake.pattern,
                  q->intake.group, bytes_of_str(verb));
    put_number(&line, numbers[0]);
    put_number(&line, numbers[1]);
    if (w != NULL) {
        put_number(&line, w->cid);
        put_number(&line, w->is_late);
    }
    buffer_put_str(&line, rest.len > 0 ? " " : "");
    buffer_put(&line, bytes_of("", 1)); /* the NUL */
    link_send_line(link, work_queues_slot, text, rest);
}

/* The line about a worker ends with its pattern. */
static void send_line(const struct work_queue *q, struct link *link, const char *verb,
                      const uint64_t numbers[2], const struct job_worker *w)
{
    send_words(q, link, verb, numbers, w, w == NULL ? bytes_of("", 0) : w->pattern);
}

void queue_owner_send_tenant(const struct work_queue *q, const struct queue_node *to,
                             const char *verb, uint64_t number, struct bytes name)
{
    send_words(q, link_to(q, to), verb, (uint64_t[]){number, 0}, nullptr, name);
}

static void send_state(const struct work_queue *q, struct link *link)
{
    uint64_t state = q->told < 0 ? 0 : (uint64_t)q->told;

    send_line(q, link, q->told < 0 ? "GONE" : "NODE",
              (uint64_t[]){state / NODE_FLAGS, state % NODE_FLAGS}, NULL);
}

bool queue_owner_send_await(const struct work_queue *q, const struct queue_node *to, uint64_t id)
{
    if ((to->flags & NODE_ANSWERS_AWAIT) == 0)
        return false;
    send_line(q, link_to(q, to), "AWAIT", (uint64_t[]){id, 0}, nullptr);
    return true;
}

void queue_owner_tell_credit(struct job_worker *w)
{
    struct work_queue *q = w->queue;
    bool is_new = w->id == 0;

    if (is_new) {
        if (!table_add(&q->by_id, queue_hash(q->owned_by->last_id + 1, 0), w))
            return;
        w->id = ++q->owned_by->last_id;
        w->taken = 0;
    }
    send_line(q, link_to(q, q->owner), "CREDIT", (uint64_t[]){w->id, w->taken + worker_room(w)}, w);
    if (is_new)
        fairness_tell_flights(w);
}

void queue_owner_forget(struct job_worker *w)
{
    struct work_queue *q = w->queue;

    if (w->id == 0)
        return;
    table_remove(&q->by_id, queue_hash(w->id, w->node == NULL ? 0 : w->node->cid), w);
    if (w->node == NULL && q->owner != NULL)
        send_line(q, link_to(q, q->owner), "LEFT", (uint64_t[]){w->id, 0}, NULL);
    w->id = 0;
}

/* The words are "group worker bit refused stamp age flags". Without a worker, <receipt> replaces the bit. */
static enum status send_job(const struct work_queue *q, struct link *link,
                            const struct job_worker *w, const struct job *job, uint64_t receipt)
{
    char text[WORK_QUEUE_NAME_MAX + 128];
    struct buffer line = buffer_over(text, sizeof text);
    struct event e = job_event(job);
    bool has_inbox =
        e.reply.len > 0 && account_has_interest(q->intake.home, q->intake.account, e.reply);

    buffer_put(&line, q->intake.group);
    put_number(&line, w == NULL ? 0 : w->id);
    put_number(&line, w == NULL ? receipt : w->bit);
    put_number(&line, job->refused);
    put_number(&line, job->arrived_ns);
    put_number(&line, job_age_ns(job, queue_now_ns(q)));
    put_number(&line, job->publisher | (job->flags & ~(unsigned)JOB_HAS_INBOX) |
                          (has_inbox ? JOB_HAS_INBOX : 0));
    return link_send_message(link, work_queues_slot, q->intake.account, buffer_bytes(&line), &e);
}

bool queue_owner_send(struct work_queue *q, struct queue_node *to, struct job_worker *w,
                      struct job *job)
{
    struct link *link = link_to(q, to);
    struct event e = job_event(job);
    uint64_t receipt = w == NULL && job->sender.id != 0 ? ++q->owned_by->last_id : 0;
    enum status st = link == NULL ? STATUS_MORE : send_job(q, link, w, job, receipt);

    if (st == STATUS_MORE) {
        queue_wake_at(q, queue_now_ns(q) + ROUTE_RETRY_NS);
        return false;
    }
    job_unlink(q, job);
    if (st != STATUS_OK) {
        job_lose(q, job, st == STATUS_DENIED ? LOSS_ROUTE_DENIED : LOSS_OUT_OF_MEMORY);
        return true;
    }
    q->owned_by->node->has_sent_jobs = true;
    to->unconfirmed++;
    to->unconfirmed_bytes += job_bytes_of(&e);
    if (receipt != 0)
        receipts_expect(q, job, to->cid, receipt);
    else
        job_confirm(q, job, LOSS_NONE);
    if (w != NULL)
        w->taken++;
    if (w != nullptr && job->tenant != nullptr)
        fairness_add_remote_job(w, job->tenant);
    job_end_trace(q, job, LOSS_NONE,
                  w == NULL ? "has sent the job to its owner, "
                            : "has sent the job to a worker at ",
                  link_view(link).name);
    job_free(q, job);
    return true;
}

/* Acknowledges received jobs with GOT, once in REPORT_NS, or at once if a publisher waits. A node that stops does so at
 * once too, or the sender would count these jobs as perhaps lost when the route closes. */
static void report_jobs(struct work_queue *q, struct queue_node *from)
{
    if (from->got == 0)
        return;
    if (queue_now_ns(q) < from->report_ns && !q->owned_by->node->is_stopping) {
        queue_wake_at(q, from->report_ns);
        return;
    }
    send_line(q, link_to(q, from), "GOT",
              (uint64_t[]){from->got, q->fairness.rules_digest == 0 ? 0 : jobs_used_bytes(q)},
              NULL);
    from->got = 0;
}

/* --- the owner -------------------------------------------------------------------------------- */

enum queue_rank queue_owner_rank(struct shard *home)
{
    const struct work_node *work = module_state(home, work_queues_slot);
    struct shard_view view = shard_view(home);

    if (work->is_stopping)
        return RANK_STOPPING;
    if (view.is_leaving)
        return RANK_DRAINING;
    return view.is_joining ? RANK_UNREADY : RANK_READY;
}

bool queue_owner_is_joining(struct work_queue *q)
{
    uint64_t end_ns = shard_view(q->intake.home).joining_since_ns + JOINING_NS;

    if (queue_owner_rank(q->intake.home) != RANK_UNREADY || queue_now_ns(q) >= end_ns)
        return false;
    queue_wake_at(q, end_ns);
    return true;
}

/* The score leaves out the subject, so all queues of a group have the same owner. That node then knows the whole load
 * of a client that serves several subjects. */
static uint64_t score_of(const struct work_queue *q, const char *server_id)
{
    uint64_t key = bytes_digest(bytes_of_str(q->stats.account), 0);

    return rendezvous_score(bytes_digest(q->intake.group, key),
                            bytes_digest(bytes_of_str(server_id), 0));
}

uint64_t queue_owner_client_tag(const struct work_queue *q, const struct queue_node *node,
                                uint64_t cid)
{
    uint64_t score =
        node != nullptr ? node->score : score_of(q, shard_view(q->intake.home).server_id);

    return (score + cid) << 8;
}

/* Whether cluster.permissions let this node share the queue with others. */
static bool is_shared(const struct work_queue *q)
{
    return route_permissions_export(q->intake.home, q->intake.account, q->intake.pattern) &&
           route_permissions_import(q->intake.home, q->intake.account, q->intake.pattern);
}

/* Clears <refused> in all waiting and arriving jobs. Call it when its bits may stand for other workers than before. */
static void forget_refusals(struct work_queue *q)
{
    if (!q->has_refusals)
        return;
    for (struct job *job = q->waiting.oldest; job != NULL; job = job->newer)
        job->refused = 0;
    for (struct job *job = q->arriving.oldest; job != NULL; job = job->newer)
        job->refused = 0;
    for (struct job_worker *w = q->workers; w != NULL; w = w->next)
        w->cursor = NULL;
    q->has_refusals = false;
}

/* <owner> is NULL for this node. The local workers get new ids, so their credit at the new owner counts from 0. Jobs
 * that this node has accepted as the owner become JOB_CONFIRMED, so they may exceed max_pending there. */
static void set_owner(struct work_queue *q, struct queue_node *owner)
{
    for (struct job_worker *w = q->workers; w != NULL; w = w->next) {
        if (w->node == NULL)
            queue_owner_forget(w);
        worker_wake(w);
    }
    for (struct job *job = q->waiting.oldest; job != NULL && q->owner == NULL; job = job->newer)
        job->flags |= JOB_CONFIRMED;
    forget_refusals(q);
    fairness_forget_full(q);
    q->owner = owner;
    q->is_owned_elsewhere = owner != NULL;
}

/* Locks the account for writing, and invalidates the broker's cached lists of receivers (plans). The caller unlocks.
 *
 * Any shard that builds a plan asks stands_in_for() in work_queues.c whether the queue takes the place of a member. So
 * call this before changing what that function reads: q->has_workers, the list q->nodes, or <cid> and <announces> of a
 * node. */
static void lock_plans(struct work_queue *q)
{
    account_lock_write(q->owned_by->lock);
    if (!q->is_removed)
        intake_set(&q->intake, q->announces ? INTAKE_ANNOUNCED : INTAKE_HIDDEN);
}

static void drop_node(struct work_queue *q, struct queue_node **at)
{
    struct queue_node *node = *at;

    for (struct job_worker *w = q->workers, *next; w != NULL; w = next) {
        next = w->next;
        if (w->node == node)
            worker_dismiss(w);
    }
    if (node->unconfirmed > 0 && link_to(q, node) == NULL && !q->owned_by->node->is_stopping) {
        q->stats.perhaps_lost += node->unconfirmed;
        q->doubt_until_ns = queue_now_ns(q) + DOUBT_NS;
    }
    if (node->rank != RANK_STOPPING && link_to(q, node) == nullptr)
        retries_note_lost_node(q);
    if (q->owner == node)
        set_owner(q, NULL);
    lock_plans(q);
    *at = node->next;
    account_lock_write_end(q->owned_by->lock);
    free(node);
}

/* Clears node->announces, but only SETTLING_NS after the node has cleared the flag, because its RS- comes later than
 * its NODE line. In between, its interest would look like a plain member. A job that we sent to that member could
 * arrive after the node has stopped. */
static void settle_node(struct work_queue *q, struct queue_node *node)
{
    if (!node->announces || (node->flags & NODE_ANNOUNCES) != 0)
        return;
    if (queue_now_ns(q) < q->settled_ns) {
        queue_wake_at(q, q->settled_ns);
        return;
    }
    lock_plans(q);
    node->announces = false;
    account_lock_write_end(q->owned_by->lock);
}

/* Tells the other nodes how many peers this one has, and notes whether any of them has more. */
static void compare_peers(struct work_queue *q)
{
    uint64_t ping_ns = (uint64_t)shard_view(q->intake.home).options->cluster_ping_interval_ns;
    uint64_t own = 0;
    uint64_t most = 0;

    for (const struct queue_node *node = q->nodes; node != NULL; node = node->next) {
        if (link_to(q, node) != NULL) {
            own++;
            most = max_of(most, node->peers);
        }
    }
    for (struct queue_node *node = q->nodes; node != NULL; node = node->next) {
        if (own != max_of(node->told_peers, 1))
            send_line(q, link_to(q, node), "PEERS", (uint64_t[]){own, 0}, NULL);
        node->told_peers = own;
    }
    if (own >= most)
        q->broken_link_ns = 0;
    else if (q->broken_link_ns == 0)
        q->broken_link_ns = queue_now_ns(q) + BROKEN_LINK_NS + ping_ns;
    if (q->broken_link_ns > queue_now_ns(q))
        queue_wake_at(q, q->broken_link_ns);
}

/* Such a node may not reach all workers and requesters, so it leaves the queue to a better connected one. */
static bool has_broken_link(const struct work_queue *q)
{
    return q->broken_link_ns != 0 && queue_now_ns(q) >= q->broken_link_ns;
}

/* Drops the nodes that are gone, and chooses the owner. <rank> is this node's. A job only moves on to a node with a
 * higher rank or score, so it does not circle. A node that stops never chooses another one that stops. */
static void choose_owner(struct work_queue *q, uint64_t rank)
{
    uint64_t score =
        rank == RANK_STOPPING ? UINT64_MAX : score_of(q, shard_view(q->intake.home).server_id);
    struct queue_node *owner = NULL;

    for (struct queue_node **at = &q->nodes, *node; (node = *at) != NULL;) {
        if (link_to(q, node) == NULL || !is_shared(q)) {
            drop_node(q, at);
            continue;
        }
        settle_node(q, node);
        if (node->rank > rank || (node->rank == rank && node->score > score)) {
            owner = node;
            rank = node->rank;
            score = node->score;
        }
        at = &node->next;
    }
    if (owner != q->owner)
        set_owner(q, owner);
    if (q->stats.is_owner != (owner == NULL) && q->nodes != NULL) {
        log_ratelimited(LOG_INFO, "work_queue.owner",
                        "account=%s subject=\"%s\" group=\"%s\" is_this_node=%s", q->stats.account,
                        q->rule.subject, q->rule.group, owner == NULL ? "yes" : "no");
    }
    q->stats.is_owner = owner == NULL;
}

/* Whether this node must announce the group; <announces> says whether it does now. Some node must always do so, or
 * servers without the rule would drop jobs. So the other nodes stand in until OVERLAP_NS after the owner has begun. A
 * node that stops never begins to announce, and only continues while it has an owner to pass jobs to. */
static bool must_announce(struct work_queue *q, uint64_t rank, bool announces)
{
    uint64_t now_ns = queue_now_ns(q);
    bool is_needed = q->owner == NULL || (q->owner->flags & NODE_ANNOUNCES) == 0;

    if (is_needed || !announces) {
        q->withdraw_ns = 0;
        if (rank == RANK_STOPPING)
            return announces && q->owner != NULL;
        return is_needed;
    }
    if (q->withdraw_ns == 0)
        q->withdraw_ns = now_ns + OVERLAP_NS;
    if (now_ns < q->withdraw_ns)
        queue_wake_at(q, q->withdraw_ns);
    return now_ns < q->withdraw_ns;
}

/* A node without tenants ignores FULL, so only the limit of the whole queue stops a flood there. */
static bool is_overrun(const struct work_queue *q)
{
    const struct queue_node *node = q->nodes;

    if (q->fairness.excess_bytes == 0 || q->stats.bytes + SMALL_JOB_BYTES <= q->bytes_max)
        return false;
    while (node != nullptr && (node->flags & NODE_HAS_TENANTS) != 0)
        node = node->next;
    return node != nullptr;
}

void queue_owner_set_pressure(struct work_queue *q)
{
    uint64_t of_owner = q->owner == NULL ? 0 : q->owner->flags;
    /* Backpressure only helps while the queue advances, which means that a job has recently left it. With
     * tenants it would hurt the wrong ones, since a connection can carry the jobs of all. */
    bool slows = q->fairness.rules_digest == 0 &&
                 q->stats.bytes > (uint64_t)q->rule.max_pending / 2 &&
                 queue_now_ns(q) < q->advancing_until_ns;
    bool is_full = jobs_are_at_limit(q) || is_overrun(q) || (of_owner & NODE_IS_FULL) != 0;
    int pressure = q->owner != NULL ? 0 : (slows ? NODE_SLOWS : 0) + (is_full ? NODE_IS_FULL : 0);

    if (slows)
        queue_wake_at(q, q->advancing_until_ns);
    q->slows_publishers = slows || (of_owner & NODE_SLOWS) != 0;
    if (q->owner == NULL && q->owned_by->node->is_stopping)
        q->refusal = LOSS_SHUTDOWN;
    else
        q->refusal = is_full ? LOSS_WORK_QUEUE_FULL : LOSS_NONE;
    if (pressure != q->pressure) {
        queue_mark_dirty(q); /* to tell the other nodes */
    } else {
        for (struct queue_node *node = q->nodes; node != NULL; node = node->next)
            report_jobs(q, node);
    }
    q->pressure = pressure;
}

bool queue_owner_is_sought(struct work_queue *q)
{
    struct shard *home = q->intake.home;
    const struct work_node *work = q->owned_by->node;
    struct link *link = NULL;

    /* A node seeks a new owner only if it is leaving, and still owns a queue with waiting jobs. That is only needed in
     * operator mode (auth_is_external()), where other nodes lack the queue until they load the account. A node that
     * stops gives up after LOADING_NS. */
    if (work->rank > RANK_DRAINING || q->owner != NULL || q->is_removed || q->stats.depth == 0 ||
        !auth_is_external(shard_view(home).options->auth) ||
        (work->is_stopping && queue_now_ns(q) >= work->stopping_since_ns + LOADING_NS))
        return false;
    while ((link = link_next(home, link)) != NULL) {
        if (link_view(link).info->natter_proto != 0 && !link_view(link).info->stopping)
            return true;
    }
    return false;
}

void queue_owner_update(struct work_queue *q)
{
    struct shard *home = q->intake.home;
    int rank = q->is_removed ? RANK_STOPPING : (int)queue_owner_rank(q->intake.home);
    bool announces;
    bool has_workers;
    int state = -1;

    /* A reload has removed the rule, and the queue only stays until <retire_ns>. A lower rank lets another node take
     * over meanwhile. */
    if (q->retire_ns != 0 && rank > RANK_DRAINING)
        rank = RANK_DRAINING;
    compare_peers(q);
    if (has_broken_link(q) && rank == RANK_READY)
        rank = RANK_UNREADY;
    choose_owner(q, (uint64_t)rank);
    announces = !q->is_removed && must_announce(q, (uint64_t)rank, q->announces);
    has_workers =
        q->workers != NULL || (q->owner != NULL && (q->owner->flags & NODE_HAS_WORKERS) != 0);
    if (!q->is_removed && (announces != q->announces || has_workers != q->has_workers)) {
        lock_plans(q);
        q->has_workers = has_workers;
        if (intake_set(&q->intake, announces ? INTAKE_ANNOUNCED : INTAKE_HIDDEN))
            q->announces = announces;
        account_lock_write_end(q->owned_by->lock);
    }
    if (!q->is_removed && is_shared(q)) {
        state = rank * NODE_FLAGS + NODE_ANSWERS_AWAIT + (q->announces ? NODE_ANNOUNCES : 0) +
                (q->workers != NULL ? NODE_HAS_WORKERS : 0) + q->pressure +
                (queue_owner_is_sought(q) ? NODE_SEEKS_OWNER : 0) +
                (q->fairness.rules_digest != 0 ? NODE_HAS_TENANTS : 0);
    }
    if (state == q->told)
        return;
    q->told = state;
    for (struct link *link = link_next(home, NULL); link != NULL; link = link_next(home, link))
        send_state(q, link);
}

void queue_owner_link_changed(struct link *link)
{
    struct work_node *work = module_state(link_view(link).shard, work_queues_slot);

    for (struct work_account *all = work->first; all != NULL; all = all->next) {
        all->has_link_changed = true;
        retries_send_all(all, link);
        for (struct work_queue *q = all->queues; q != NULL; q = q->next) {
            if (q->told >= 0)
                send_state(q, link);
            q->settled_ns = queue_now_ns(q) + SETTLING_NS;
            queue_mark_dirty(q);
        }
    }
}

/* --- receiving -------------------------------------------------------------------------------- */

static bool take_numbers(struct bytes *words, uint64_t *numbers, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (!bytes_take_u64(words, UINT64_MAX, &numbers[i]))
            return false;
    }
    return true;
}

/* Returns where the node is in the list, or the end of the list. */
static struct queue_node **find_node(struct work_queue *q, struct link *link)
{
    struct queue_node **at = &q->nodes;

    while (*at != NULL && (*at)->cid != link_view(link).cid)
        at = &(*at)->next;
    return at;
}

static bool is_same_worker(const void *item, const void *key)
{
    const struct job_worker *a = item;
    const struct job_worker *b = key;

    return a->id == b->id && a->node == b->node;
}

static struct job_worker *find_worker(const struct work_queue *q, struct queue_node *node,
                                      uint64_t id)
{
    return table_find(&q->by_id, queue_hash(id, node == NULL ? 0 : node->cid), is_same_worker,
                      &(struct job_worker){.id = id, .node = node});
}

static enum status on_node(struct work_queue *q, struct link *link, const uint64_t numbers[2])
{
    struct queue_node **at = find_node(q, link);
    bool is_new = *at == NULL;
    bool announces = (numbers[1] & NODE_ANNOUNCES) != 0;
    struct queue_node *node = is_new ? calloc(1, sizeof *node) : *at;

    if (node == NULL)
        return STATUS_OUT_OF_MEMORY;
    if (is_new || announces != ((node->flags & NODE_ANNOUNCES) != 0)) {
        lock_plans(q);
        node->cid = link_view(link).cid;
        node->score = score_of(q, link_view(link).info->server_id);
        node->announces |= announces;
        *at = node;
        account_lock_write_end(q->owned_by->lock);
        q->settled_ns = queue_now_ns(q) + SETTLING_NS;
    }
    if (is_new && q->told >= 0)
        send_state(q, link); /* it may have ignored the last one, before it had the rule */
    node->rank = min_of(numbers[0], RANK_READY);
    node->flags = numbers[1];
    return STATUS_OK;
}

/* Handles CREDIT, whose <numbers> are the worker's id and total. The first such line creates the worker, with the
 * lowest free bit of job.refused. Beyond 64 remote workers, bits are shared. */
static enum status on_credit(struct work_queue *q, struct queue_node *node,
                             const uint64_t numbers[2], struct bytes words)
{
    struct job_worker *w = find_worker(q, node, numbers[0]);
    uint64_t cid, late;
    struct bytes pattern;

    if (!take_numbers(&words, &cid, 1) || !take_numbers(&words, &late, 1) ||
        !bytes_take_word(&words, &pattern))
        return STATUS_BAD_ARGUMENTS;
    if (w == NULL) {
        uint64_t used = 0;

        if (numbers[0] == 0 || subject_check_subscription(pattern) != STATUS_OK)
            return STATUS_BAD_ARGUMENTS;
        w = worker_new(q, pattern, bytes_of("", 0));
        if (w == NULL)
            return STATUS_OUT_OF_MEMORY;
        w->node = node;
        w->cid = cid;
        for (struct job_worker *other = q->workers; other != NULL && used != UINT64_MAX;
             other = other->next)
            used |= other->node == NULL ? 0 : UINT64_C(1) << other->bit;
        w->id = numbers[0];
        w->bit = (unsigned)(used == UINT64_MAX ? w->id % 64 : (uint64_t)__builtin_ctzll(~used));
        forget_refusals(q);
        if (!table_add(&q->by_id, queue_hash(w->id, node->cid), w) || !worker_enlist(w)) {
            worker_dismiss(w);
            return STATUS_OUT_OF_MEMORY;
        }
    }
    w->is_late = late != 0;
    w->total = numbers[1];
    worker_wake(w);
    if (w->remote_jobs.count > 0)
        fairness_trim_remote_jobs(w, w->load - w->is_late);
    return STATUS_OK;
}

static void on_got(struct queue_node *node, uint64_t count, uint64_t used_bytes)
{
    node->used_bytes = used_bytes;
    if (count >= node->unconfirmed) {
        node->unconfirmed = node->unconfirmed_bytes = 0;
        return;
    }
    node->unconfirmed_bytes -= node->unconfirmed_bytes / node->unconfirmed * count;
    node->unconfirmed -= count;
}

enum status queue_owner_on_line(struct link *link, struct bytes words)
{
    struct bytes name, pattern, group, verb;
    struct account *account;
    struct queue_node **at;
    struct job_worker *w;
    struct work_queue *q;
    uint64_t numbers[2];

    if (!bytes_take_word(&words, &name) || !bytes_take_word(&words, &pattern) ||
        !bytes_take_word(&words, &group) || !bytes_take_word(&words, &verb) ||
        !take_numbers(&words, numbers, 2))
        return STATUS_BAD_ARGUMENTS;
    /* In operator mode, this node needs the account to take over a queue that is in use. */
    if (bytes_equal_str(verb, "NODE") &&
        (numbers[1] & (NODE_HAS_WORKERS | NODE_SEEKS_OWNER)) != 0) {
        char key[AUTH_ACCOUNT_NAME_MAX + 1];

        snprintf(key, sizeof key, "%.*s", BYTES_ARG(name));
        /* With true, this call starts to load the account, which gives this node the queue. */
        account_is_loading(link_view(link).shard, key, true);
    }
    account = shard_find_account(link_view(link).shard, name);
    if (account == NULL)
        return STATUS_OK;
    if (bytes_equal_str(verb, "TAKEN") && work_account_of(account) != NULL)
        receipts_on_taken(work_account_of(account), numbers[0], words);
    if (bytes_equal_str(verb, "RETRY") && work_account_of(account) != NULL)
        retries_on_line(work_account_of(account), numbers[0], numbers[1], words);
    if (bytes_equal_str(verb, "AWAIT") && work_account_of(account) != nullptr &&
        !receipts_on_await(work_account_of(account), link_view(link).cid, numbers[0]))
        return STATUS_OUT_OF_MEMORY;
    q = queue_find(account, pattern, group, bytes_equal);
    if (q == NULL && bytes_equal_str(verb, "NODE") && numbers[0] >= RANK_UNREADY) {
        log_ratelimited(LOG_WARN, "work_queue.rule_missing",
                        "account=%s subject=\"%.*s\" group=\"%.*s\" peer=\"%s\" reason=\"%s\"",
                        account_view(account).name, BYTES_ARG(pattern), BYTES_ARG(group),
                        link_view(link).name,
                        "only the other node has this rule; give all nodes the same work_queues");
    }
    if (q == NULL || !is_shared(q))
        return STATUS_OK;
    queue_mark_dirty(q);
    at = find_node(q, link);
    if (bytes_equal_str(verb, "NODE"))
        return on_node(q, link, numbers);
    if (*at == NULL)
        return STATUS_OK;
    if (bytes_equal_str(verb, "CREDIT"))
        return on_credit(q, *at, numbers, words);
    if (bytes_equal_str(verb, "PEERS")) {
        (*at)->peers = numbers[0];
        forget_refusals(q); /* its workers may reach more requesters now */
    }
    if (bytes_equal_str(verb, "GONE"))
        drop_node(q, at);
    else if (bytes_equal_str(verb, "GOT"))
        on_got(*at, numbers[0], numbers[1]);
    else if (bytes_equal_str(verb, "LEFT") && (w = find_worker(q, *at, numbers[0])) != NULL)
        worker_dismiss(w);
    else if (bytes_equal_str(verb, "FULL") && *at == q->owner)
        fairness_on_full(q, numbers[0] != 0, words);
    else if (bytes_equal_str(verb, "RUNS") && (w = find_worker(q, *at, numbers[0])) != nullptr)
        fairness_on_runs(w, words);
    else if (bytes_equal_str(verb, "ENDED") && (w = find_worker(q, *at, numbers[0])) != nullptr)
        fairness_on_ended(w, words);
    return STATUS_OK;
}

/* The positions of the numbers that send_job() writes. */
enum { FIELD_WORKER, FIELD_BIT, FIELD_REFUSED, FIELD_STAMP, FIELD_AGE, FIELD_FLAGS, FIELD_COUNT };

/* Converts the job's age to an arrival time on this node's clock. The network's delay varies, which could swap two jobs
 * of one sender. So a job with a later stamp than the previous one also gets a later time here. */
static uint64_t arrival_of(struct work_queue *q, struct queue_node *from,
                           const uint64_t numbers[FIELD_COUNT])
{
    uint64_t now_ns = queue_now_ns(q);
    uint64_t arrived_ns = now_ns > numbers[FIELD_AGE] ? now_ns - numbers[FIELD_AGE] : 0;

    if (from == NULL)
        from = &q->unshared;
    if (numbers[FIELD_STAMP] >= from->last_stamp && arrived_ns <= from->last_arrived_ns)
        arrived_ns = from->last_arrived_ns + 1;
    from->last_stamp = numbers[FIELD_STAMP];
    from->last_arrived_ns = arrived_ns;
    return arrived_ns;
}

/* Whether the sender of the job knew a subscriber of its reply subject, and this node does not. */
static bool lacks_inbox(const struct work_queue *q, const struct job *job)
{
    return (job->flags & JOB_HAS_INBOX) != 0 &&
           !account_has_interest(q->intake.home, q->intake.account, job_event(job).reply);
}

/* Whether the subscription that the oldest arriving job lacks has already ended. If it were still on its way, it would
 * arrive within a round trip to all nodes, unless a route is new or missing. */
static bool has_inbox_ended(struct work_queue *q)
{
    if (q->broken_link_ns != 0 || queue_now_ns(q) < q->settled_ns)
        return false;
    if (q->inbox_fence == 0)
        q->inbox_fence = fence_request(q->intake.home);
    return fence_has_ended(q->intake.home, q->inbox_fence);
}

/* Gives a job to the worker that the owner has chosen. False: it returns to the owner. That includes a request from
 * behind a broken link, whose reply would be lost. */
static bool give_to_named(struct job_worker *w, struct job *job)
{
    w->taken++;
    if (worker_room(w) > 0 && worker_accepts(w, job) &&
        !(has_broken_link(w->queue) && lacks_inbox(w->queue, job))) {
        worker_hand_over(w, job);
        return true;
    }
    if (worker_room(w) > 0) {
        job->refused |= UINT64_C(1) << job->worker_bit;
        w->queue->has_refusals = true;
    }
    worker_wake(w);
    return false;
}

void queue_owner_hand_over(struct work_queue *q)
{
    uint64_t now_ns = queue_now_ns(q);
    uint64_t wait_ns = has_broken_link(q) ? INBOX_WITH_BROKEN_LINK_NS : INBOX_NS;
    struct job *job;

    /* First dismiss the workers that have left. workers.c may already have told their shard that no more jobs will come
     * (NOTE_FENCE), and a job sent after that could count as lost. */
    workers_take_changes(q);
    while ((job = q->arriving.oldest) != NULL) {
        struct job_worker *w = find_worker(q, NULL, job->worker_id);

        if ((job->worker_id == 0 || (w != NULL && worker_room(w) > 0)) && lacks_inbox(q, job) &&
            !has_inbox_ended(q) && job_age_ns(job, now_ns) < wait_ns) {
            queue_wake_at(q, now_ns + ROUTE_RETRY_NS);
            return;
        }
        QUEUE_REMOVE(&q->arriving, job);
        q->inbox_fence = 0;
        if (w != NULL && give_to_named(w, job))
            continue;
        job_insert(q, job);
        if (!job_leave_to_exporter(q, job))
            job_offer(q, job);
    }
}

/* A job for an unknown worker, or from a node that is no longer our owner, was sent on stale credit. It goes into the
 * queue, and LEFT cancels that credit. */
static void receive_job(struct work_queue *q, struct link *link, struct job *job,
                        const uint64_t numbers[FIELD_COUNT])
{
    struct queue_node *from = *find_node(q, link);
    bool is_from_owner = q->owner != NULL && q->owner->cid == link_view(link).cid;

    if (from != NULL && from->got++ == 0)
        from->report_ns = queue_now_ns(q) + REPORT_NS;
    if (from != NULL && job->sender.id != 0)
        from->report_ns = 0;
    job->worker_id = numbers[FIELD_WORKER];
    job->worker_bit = numbers[FIELD_BIT] % 64;
    job->flags = (uint8_t)numbers[FIELD_FLAGS];
    job->publisher = numbers[FIELD_FLAGS] - job->flags;
    /* Each owner assigns its own bits, so they must not reach the next one. */
    if (job->worker_id == 0 ? q->owner == NULL : is_from_owner)
        job->refused = numbers[FIELD_REFUSED];
    q->has_refusals |= job->refused != 0;
    queue_mark_dirty(q);
    if (job->worker_id == 0 || (is_from_owner && find_worker(q, NULL, job->worker_id) != NULL)) {
        /* A requester that is known now may give up while its job is behind others. Waiting for it then would delay
         * further jobs until their requesters give up, too. */
        if (q->arriving.oldest != nullptr && !lacks_inbox(q, job))
            job->flags &= (uint8_t)~JOB_HAS_INBOX;
        QUEUE_ADD(&q->arriving, job);
        queue_owner_hand_over(q);
    } else {
        send_line(q, link, "LEFT", (uint64_t[]){job->worker_id, 0}, NULL);
        job_insert(q, job);
    }
}

enum status queue_owner_on_job(struct link *link, struct account *account,
                               const struct event *message)
{
    struct event e = {.kind = EVENT_PUBLISH,
                      .subject = message->subject,
                      .payload = message->payload,
                      .header_len = message->header_len,
                      .has_headers = message->header_len > 0};
    struct shard *home = link_view(link).shard;
    struct job_sender sender = {.link_cid = link_view(link).cid};
    enum loss loss = LOSS_OUT_OF_MEMORY;
    struct bytes words = message->args;
    uint64_t numbers[FIELD_COUNT];
    struct work_queue *q;
    struct bytes group;
    struct job *job;

    if (!bytes_take_word(&words, &group) || group.len > WORK_QUEUE_NAME_MAX ||
        !take_numbers(&words, numbers, FIELD_COUNT))
        return STATUS_BAD_ARGUMENTS;
    if (!bytes_take_word(&words, &e.reply))
        e.reply = bytes_of("", 0);
    sender.id = numbers[FIELD_WORKER] == 0 ? numbers[FIELD_BIT] : 0;
    q = queue_find(account, e.subject, group, subject_matches);
    if (e.reply.len > CONTROL_LINE_BYTES_MAX) {
        e.reply.len = 0;
        loss = LOSS_TOO_LARGE;
        job_refuse(home, account, &e, loss);
    } else if (!route_permissions_import(home, account, e.subject)) {
        loss = LOSS_ROUTE_DENIED;
        job_refuse(home, account, &e, loss);
    } else if (q == NULL) {
        loss = job_release(home, account, group, &e);
    } else if ((job = job_new(q, &e, arrival_of(q, *find_node(q, link), numbers))) != NULL) {
        job->sender = sender;
        receive_job(q, link, job, numbers);
        return STATUS_OK;
    }
    receipts_answer(home, account, sender, loss);
    return STATUS_OK;
}
