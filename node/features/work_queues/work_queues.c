/* work_queues: the life cycle of the queues, and the feature's callbacks. README.md defines the terms.
 *
 * A rule in the configuration creates a queue. The queue joins its queue group through an *intake* (api/intake.h), a
 * member that belongs to the node. stands_in_for() tells the broker which other members to skip, so that a job goes to
 * the queue and not straight to a busy worker. serve_queue() hands out the jobs at the end of the home shard's turn,
 * and drain_queues() empties the queues during a shutdown. */
#include "node/features/work_queues/work_queues.h"

#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "lib/nats/subject.h"
#include "lib/settings/program.h"
#include "node/auth/auth.h"
#include "node/features/work_queues/queue.h"

#include <stdio.h>
#include <stdlib.h>

/* Publishers are slowed down only if a job has left the queue within this time. Short pauses would not help a slower
 * queue. */
#define ADVANCING_NS (100 * CLOCK_NS_PER_MS)
#define RETIRE_NS CLOCK_NS_PER_SEC
#define UNSERVED_NS (30 * CLOCK_NS_PER_SEC) /* until jobs without any worker are a problem */

void queue_mark_dirty(struct work_queue *q)
{
    if (atomic_load(&q->is_dirty))
        return;
    atomic_store(&q->is_dirty, true);
    atomic_store(&q->owned_by->node->has_work, true);
}

void queue_wake_at(struct work_queue *q, uint64_t due_ns)
{
    q->due_ns = min_of(q->due_ns, due_ns);
}

struct work_queue *queue_find(struct account *account, struct bytes subject, struct bytes group,
                              bool (*fits)(struct bytes pattern, struct bytes subject))
{
    const struct work_account *all = work_account_of(account);
    struct work_queue *q = all == NULL ? NULL : all->queues;

    while (q != NULL && (q->is_removed || !bytes_equal(q->intake.group, group) ||
                         !fits(q->intake.pattern, subject)))
        q = q->next;
    return q;
}

/* Whether the broker must skip a member of the group, so that the queue gets the message. <link_cid> is the route if
 * the member stands for the clients of another node, and otherwise 0. Any shard; the account is locked. */
static bool stands_in_for(const struct intake *intake, uint64_t link_cid)
{
    const struct work_queue *q = (const struct work_queue *)intake;

    /* While there are workers, every job goes through the queue, which knows who has room. */
    if (q->has_workers || table_count(&q->by_sub) > 0)
        return true;
    /* Without workers, members without credit get the messages directly. But if another node announces its own queue,
     * the interest on its route may be only that queue, so the route is skipped. */
    for (const struct queue_node *node = q->nodes; node != NULL; node = node->next) {
        if (node->cid == link_cid)
            return node->announces;
    }
    return false;
}

/* --- freeing ---------------------------------------------------------------------------------- */

static void free_jobs(struct work_queue *q, struct job_list *list)
{
    for (struct job *job = list->oldest, *next; job != NULL; job = next) {
        next = job->newer;
        job_free(q, job);
    }
}

/* The queue's subscriptions must have ended. Nothing may be sent here, since the shards may be gone. Clearing <owner>
 * prevents LEFT lines, and setting <is_dirty> makes queue_mark_dirty() do nothing. */
static void free_queue(struct work_queue *q)
{
    q->owner = NULL;
    atomic_store(&q->is_dirty, true);
    workers_take_changes(q);
    while (q->flying.oldest != NULL)
        worker_end_flight(q->flying.oldest);
    while (q->workers != NULL)
        worker_dismiss(q->workers);
    free_jobs(q, &q->waiting);
    free_jobs(q, &q->arriving);
    free_jobs(q, &q->failed);
    fairness_free(q);
    receipts_free(&q->duplicates);
    for (struct queue_node *node = q->nodes, *next; node != NULL; node = next) {
        next = node->next;
        free(node);
    }
    table_fini(&q->by_sub);
    table_fini(&q->by_id);
    free(q);
}

static void free_account(void *state)
{
    struct work_account *all = state;

    for (struct work_queue *q = all->queues, *next; q != NULL; q = next) {
        next = q->next;
        account_lock_write(all->lock);
        intake_set(&q->intake, INTAKE_CLOSED);
        account_lock_write_end(all->lock);
        free_queue(q);
    }
    LIST_REMOVE(all);
    workers_move_clients(all, UINT64_MAX);
    receipts_free(&all->receipts);
    receipts_free(&all->inquiries);
    table_fini(&all->receipts_by_id);
    retries_free(all);
    table_fini(&all->clients);
    table_fini(&all->flying);
    free(all);
}

/* --- the rules -------------------------------------------------------------------------------- */

static void copy_rule(struct work_queue *q, const struct work_queue_rule *rule)
{
    q->rule = *rule;
    q->rule.subject = q->stats.subject = q->names[0];
    q->rule.group = q->stats.group = q->names[1];
    if (rule->dead_letter != NULL) {
        snprintf(q->names[2], sizeof q->names[2], "%s", rule->dead_letter);
        q->rule.dead_letter = q->names[2];
    }
}

static bool is_rule_of(const struct work_queue *q, const struct work_queue_rule *rule)
{
    return !q->is_removed && bytes_equal_str(q->intake.pattern, rule->subject) &&
           bytes_equal_str(q->intake.group, rule->group);
}

/* The account is locked. False when out of memory. */
static bool apply_rule(struct work_account *all, const struct work_queue_rule *rule)
{
    struct work_queue **at = &all->queues;
    struct work_queue *q;

    while (*at != NULL && !is_rule_of(*at, rule))
        at = &(*at)->next;
    if (*at != NULL) {
        copy_rule(*at, rule);
        (*at)->retire_ns = 0;
        return true;
    }
    q = calloc(1, sizeof *q);
    if (q == NULL)
        return false;
    q->intake =
        (struct intake){.home = all->home, .account = all->account, .slot = work_queues_slot};
    q->owned_by = all;
    q->stats.account = account_view(all->account).name;
    q->unserved_since_ns = UINT64_MAX;
    q->told = -1;
    q->announces = true;
    snprintf(q->names[0], sizeof q->names[0], "%s", rule->subject);
    snprintf(q->names[1], sizeof q->names[1], "%s", rule->group);
    q->intake.pattern = bytes_of_str(q->names[0]);
    q->intake.group = bytes_of_str(q->names[1]);
    copy_rule(q, rule);
    if (!intake_set(&q->intake, INTAKE_ANNOUNCED)) {
        free_queue(q);
        return false;
    }
    *at = q;
    return true;
}

/* Whether the queue stays after a reload. If its rule is gone, other servers may still be sending jobs to this node. A
 * queue that they know of therefore stays for RETIRE_NS, while another node takes over. That is unnecessary if a new
 * rule for the same group overlaps the old one, because the new queue takes those jobs. */
static bool must_keep(struct work_queue *q, const struct work_queue_option *option)
{
    uint64_t now_ns = queue_now_ns(q);
    bool has_successor = false;

    for (uint32_t i = 0; option != NULL && i < option->rule_count; i++) {
        if (is_rule_of(q, &option->rules[i]))
            return true;
        has_successor |= bytes_equal_str(q->intake.group, option->rules[i].group) &&
                         subject_overlap(q->intake.pattern, bytes_of_str(option->rules[i].subject));
    }
    if (q->retire_ns == 0 && q->announces && q->nodes != NULL)
        q->retire_ns = now_ns + RETIRE_NS;
    if (has_successor || q->retire_ns <= now_ns)
        q->retire_ns = 0;
    return q->retire_ns != 0;
}

/* The account is locked. */
static void remove_rule(struct work_queue *q)
{
    intake_set(&q->intake, INTAKE_CLOSED);
    q->is_removed = true;
    q->retire_ns = 0;
}

/* Returns NULL when out of memory. */
static struct work_account *add_account(struct shard *home, struct account *account)
{
    struct work_node *work = module_state(home, work_queues_slot);
    struct work_account *all = malloc(sizeof *all);
    struct work_account **end = &work->first;

    if (all == NULL)
        return NULL;
    *all = (struct work_account){
        .account = account, .lock = account_view(account).lock, .home = home, .node = work};
    random_init(&all->random, random_next(shard_view(home).random));
    all->digest_seed = random_next(shard_view(home).random);
    while (*end != NULL)
        end = &(*end)->next;
    LIST_ADD(end, all);
    account_view(account).states[work_queues_slot] = all;
    return all;
}

/* <option> may be NULL. False when out of memory. */
static bool apply_rules(struct work_account *all, const struct work_queue_option *option)
{
    bool is_complete = true;

    account_lock_write(all->lock);
    for (uint32_t i = 0; option != NULL && i < option->rule_count; i++)
        is_complete &= apply_rule(all, &option->rules[i]);
    for (struct work_queue *q = all->queues; q != NULL; q = q->next) {
        if (!q->is_removed && !must_keep(q, option))
            remove_rule(q);
        queue_mark_dirty(q);
    }
    account_review_members(all->account);
    account_lock_write_end(all->lock);
    return is_complete;
}

static void configure_queues(struct shard *home, struct account *account,
                             const struct auth_account *options)
{
    const struct work_queue_option *option = options->of_modules[work_queues_slot];
    struct work_account *all = work_account_of(account);

    work_queue_warn_of_imports(options);
    if (all == NULL && option != NULL)
        all = add_account(home, account);
    if (all == NULL ? option != NULL : !apply_rules(all, option))
        log_event(LOG_ERROR, "work_queue.missing", "account=%s reason=\"out of memory\"",
                  account_view(account).name);
}

static bool has_jobs(const struct work_queue *q)
{
    return q->stats.depth + q->stats.in_flight > 0 || q->arriving.oldest != NULL ||
           q->failed.oldest != NULL;
}

/* --- the end of a turn ------------------------------------------------------------------------ */

bool queue_has_time(struct work_queue *q)
{
    if (!shard_count_work(q->intake.home, 1))
        return true;
    queue_mark_dirty(q);
    return false;
}

static void time_out(struct work_queue *q, struct job *job)
{
    struct event e = job_event(job);

    log_ratelimited(
        LOG_WARN, "work_queue.no_response",
        "account=%s subject=\"%.*s\" group=\"%s\" cid=%llu max_work_ms=%llu reason=\"%s\"",
        q->stats.account, BYTES_ARG(e.subject), q->rule.group, (unsigned long long)job->worker->cid,
        (unsigned long long)((uint64_t)q->rule.max_work_ns / CLOCK_NS_PER_MS),
        "a worker must respond to each job within max_work; it gets new jobs once it answers a "
        "PING");
    q->stats.timed_out++;
    worker_ping(job->worker);
    worker_end_flight(job);
}

/* Explains an expired job that more room would not have saved. */
static void warn_without_worker(const struct work_queue *q, const struct job *job)
{
    struct bytes subject = job_event(job).subject;

    log_ratelimited(
        LOG_WARN, "work_queue.no_worker", "account=%s subject=\"%.*s\" group=\"%s\" reason=\"%s\"",
        q->stats.account, BYTES_ARG(subject), q->rule.group,
        "no worker has subscribed to this subject in this queue group, at a node with the rule");
}

static void end_old_jobs(struct work_queue *q)
{
    uint64_t now_ns = queue_now_ns(q);
    struct job *job;

    while ((job = q->failed.oldest) != NULL) {
        QUEUE_REMOVE(&q->failed, job);
        job_lose(q, job, job->loss);
    }
    while ((job = q->flying.oldest) != NULL &&
           job->sent_ns + (uint64_t)q->rule.max_work_ns <= now_ns && queue_has_time(q)) {
        if (job->is_abandoned)
            worker_end_flight(job);
        else
            time_out(q, job);
    }
    for (bool is_first = true;
         (job = q->waiting.oldest) != NULL && job_expiry_ns(q, job) <= now_ns && queue_has_time(q);
         is_first = false) {
        if (is_first && q->owner == NULL && !workers_match(q, job))
            warn_without_worker(q, job);
        job_unlink(q, job);
        job_lose(q, job, LOSS_JOB_EXPIRED);
    }
}

/* Empties a queue whose jobs cannot stay here. They go to the owner if that is another node, or else to the plain queue
 * group if the rule was removed. Otherwise the node is stopping, and no node shares the queue. A job then goes to any
 * node with a member of its group, such as the queue of a rule with another subject, or else it is lost. */
static void pass_on(struct work_queue *q)
{
    struct shard *home = q->intake.home;
    struct link *link;
    struct job *job;

    while ((job = q->waiting.oldest) != NULL && (q->owner == NULL || queue_has_time(q))) {
        struct event e = job_event(job);

        if (q->owner != NULL) {
            if (!queue_owner_send(q, q->owner, NULL, job))
                return;
        } else if (q->is_removed) {
            job_unlink(q, job);
            job_end_trace(q, job, LOSS_NONE, "is gone, and has left the job to the group", "");
            job_confirm(q, job, job_release(home, q->intake.account, q->intake.group, &e));
            job_free(q, job);
        } else if ((link = account_find_member_node(home, q->intake.account, e.subject,
                                                    q->intake.group)) != NULL) {
            job->flags |= JOB_CONFIRMED;
            job->refused = 0; /* that queue has other workers */
            if (!queue_owner_send(q, &(struct queue_node){.cid = link_view(link).cid}, NULL, job))
                return;
        } else {
            job_unlink(q, job);
            job_lose(q, job, LOSS_SHUTDOWN);
        }
    }
}

/* Does all pending work of a queue, and sets the time of its next visit. The order matters. Old jobs expire before the
 * dispatch, so no worker gets one. max_pending applies after it, so only jobs that must wait count. Publishers get
 * their confirmation after that, when their jobs are known to fit. */
static void serve_queue(struct work_queue *q)
{
    uint64_t depth;

    if (q->retire_ns != 0 && q->retire_ns <= queue_now_ns(q)) {
        account_lock_write(q->owned_by->lock);
        remove_rule(q);
        account_review_members(q->intake.account);
        account_lock_write_end(q->owned_by->lock);
    }
    atomic_store(&q->is_dirty, false);
    q->due_ns = UINT64_MAX;
    fairness_follow_rules(q);
    workers_take_changes(q);
    queue_owner_update(q);
    queue_owner_hand_over(q);
    end_old_jobs(q);
    depth = q->stats.depth;
    /* If the step's budget is used up, end_old_jobs() may have left expired jobs, which no worker must get. */
    if (!shard_count_work(q->intake.home, 0))
        workers_dispatch(q);
    else
        queue_mark_dirty(q);
    if (q->owner != NULL || q->is_removed ||
        (q->owned_by->node->is_stopping && !queue_owner_is_sought(q)))
        pass_on(q);
    if (q->stats.depth < depth)
        q->advancing_until_ns = queue_now_ns(q) + ADVANCING_NS;
    jobs_limit(q);
    jobs_review(q);
    queue_owner_set_pressure(q);
    admission_grant(q);
    if (q->owner == NULL && !q->owned_by->node->is_stopping)
        jobs_confirm(q);
    jobs_end_traces(q);
    receipts_check_duplicates(q);
    if (q->waiting.oldest == NULL || q->has_workers)
        q->unserved_since_ns = UINT64_MAX;
    else if (q->unserved_since_ns == UINT64_MAX)
        q->unserved_since_ns = queue_now_ns(q);
    if (q->retire_ns != 0)
        queue_wake_at(q, q->retire_ns);
    if (q->waiting.oldest != NULL)
        queue_wake_at(q, job_expiry_ns(q, q->waiting.oldest));
    if (q->flying.oldest != NULL)
        queue_wake_at(q, q->flying.oldest->sent_ns + (uint64_t)q->rule.max_work_ns);
}

/* Serves the queues that are dirty or due, or all with <is_for_all>. Each gets its own step. */
static void serve_account(struct work_account *all, uint64_t now_ns, bool is_for_all)
{
    struct shard *home = all->home;

    for (struct work_queue **at = &all->queues, *q; (q = *at) != NULL;) {
        if (is_for_all || atomic_load(&q->is_dirty) || q->due_ns <= now_ns) {
            shard_begin_step(home);
            serve_queue(q);
            shard_begin_step(home);
        }
        if (q->is_removed && !has_jobs(q)) {
            account_lock_write(all->lock);
            *at = q->next;
            account_lock_write_end(all->lock);
            free_queue(q);
            continue;
        }
        all->node->due_ns = min_of(all->node->due_ns, q->due_ns);
        at = &q->next;
    }
    all->node->due_ns = min_of(all->node->due_ns, workers_move_clients(all, now_ns));
    all->node->due_ns = min_of(all->node->due_ns, receipts_expire(all, now_ns));
    all->node->due_ns = min_of(all->node->due_ns, retries_expire(all, now_ns));
    if (all->bytes != all->charged) {
        shard_count_waiting_bytes(home, (int64_t)(all->bytes - all->charged));
        all->charged = all->bytes;
    }
}

static void serve_queues(struct shard *home)
{
    struct work_node *work = module_state(home, work_queues_slot);
    bool has_new_rank;
    uint64_t now_ns;

    if (work->first == NULL && !work->has_work)
        return;
    now_ns = shard_view(home).now_ns;
    has_new_rank = work->rank != queue_owner_rank(home);
    work->rank = queue_owner_rank(home);
    /* The second round serves what the first has caused, such as a job that returns, or a dead letter. */
    for (int round = 0; round < 2 && (has_new_rank || work->has_work || work->due_ns <= now_ns);
         round++) {
        work->has_work = false;
        work->due_ns = UINT64_MAX;
        for (struct work_account *all = work->first; all != NULL; all = all->next)
            serve_account(all, now_ns, has_new_rank);
        has_new_rank = false;
    }
}

static uint64_t find_due_ns(const struct shard *shard, bool is_home)
{
    const struct work_node *work = module_state(shard, work_queues_slot);

    if (work->has_work)
        return 0;
    return is_home && work->first != NULL ? work->due_ns : UINT64_MAX;
}

/* --- stopping, and figures -------------------------------------------------------------------- */

/* A rolling restart must not go on while the old nodes cannot pass their waiting jobs to this one. */
static const char *find_unreadiness(const struct shard *home)
{
    const struct work_node *work = module_state(home, work_queues_slot);

    if (shard_view((struct shard *)home).misses_sources && work->first != NULL)
        return "the node reaches no ready node, so it cannot take over waiting jobs: check the "
               "network between the nodes, and that a lookup daemon runs";
    return NULL;
}

static bool is_last_node(const struct shard *home)
{
    struct link *link = link_next(home, NULL);

    while (link != NULL && link_view(link).info->ldm)
        link = link_next(home, link);
    return link == NULL;
}

/* The broker calls this repeatedly in each stage of a shutdown, until it returns true. Before DRAIN_NODE, we wait for
 * the jobs in flight, and close idle workers so that they reconnect to other nodes. In DRAIN_NODE, we wait until the
 * waiting jobs have gone to a new owner. The workers of the cluster's last node have nowhere to go, so they get jobs
 * until the end.
 *
 * The rest of the feature sees the stage through three flags:
 *
 *   flag            effect                     usually               on the last node
 *   moves_workers   idle workers are closed    before DRAIN_NODE     never
 *   is_finishing    workers get no more jobs   from DRAIN_CLIENTS    in DRAIN_NODE
 *   is_stopping     jobs may not wait here     in DRAIN_NODE         from DRAIN_CLOSING */
static bool drain_queues(struct shard *home, enum drain_stage stage)
{
    struct work_node *work = module_state(home, work_queues_slot);
    bool is_last = is_last_node(home);
    bool is_finishing = stage == DRAIN_NODE || (stage >= DRAIN_CLIENTS && !is_last);
    bool has_changed = is_finishing != work->is_finishing || stage == DRAIN_PORTS;
    bool is_done;

    work->moves_workers = !is_last && stage != DRAIN_NODE;
    work->is_finishing = is_finishing;
    if (!work->is_stopping)
        work->stopping_since_ns = shard_view(home).now_ns;
    work->is_stopping |= stage == DRAIN_NODE || (stage == DRAIN_CLOSING && is_last);
    /* The flags decide whether a worker has room and whether it is closed, so look at each worker again. */
    for (struct work_account *all = has_changed ? work->first : NULL; all != NULL;
         all = all->next) {
        for (struct work_queue *q = all->queues; q != NULL; q = q->next) {
            for (struct job_worker *w = q->workers; w != NULL; w = w->next)
                worker_wake(w);
        }
    }
    serve_queues(home);
    /* If jobs were just sent, ask for another call, so that the node flushes its routes before it closes them. With
     * several connections to a node (lanes), that node might otherwise not read the rest. */
    is_done = stage != DRAIN_NODE || !work->has_sent_jobs;
    work->has_sent_jobs = false;
    for (struct work_account *all = work->first; all != NULL; all = all->next) {
        is_done &= stage != DRAIN_NODE ||
                   (all->receipts.oldest == NULL && all->inquiries.oldest == nullptr);
        for (struct work_queue *q = all->queues; q != NULL; q = q->next) {
            is_done &= stage == DRAIN_NODE ? q->stats.depth == 0 && q->arriving.oldest == NULL &&
                                                 (q->is_removed || !q->announces)
                                           : q->stats.in_flight == 0;
        }
    }
    return is_done;
}

/* Returns the rest of a sentence about the queue, or NULL. */
static const char *find_trouble(struct work_queue *q)
{
    uint64_t now_ns = queue_now_ns(q);
    uint64_t soon_ns = now_ns + (uint64_t)q->rule.max_wait_ns / 4;

    if (q->unserved_since_ns != UINT64_MAX && now_ns >= q->unserved_since_ns + UNSERVED_NS)
        return "has had jobs for over 30 s without any worker. Start a worker in this group.";
    if (q->waiting.oldest != NULL && job_expiry_ns(q, q->waiting.oldest) <= soon_ns)
        return "has jobs that will soon expire. Add workers, or raise max_in_flight or max_wait.";
    if (now_ns < q->doubt_until_ns)
        return "has perhaps lost jobs in transit to a lost node. 'natter queues' counts them.";
    return NULL;
}

static const char *find_problem(const struct shard *home)
{
    struct work_node *work = module_state(home, work_queues_slot);
    unsigned count = 0;
    size_t len = 0;

    for (struct work_account *all = work->first; all != NULL; all = all->next) {
        for (struct work_queue *q = all->queues; q != NULL; q = q->next) {
            const char *trouble = find_trouble(q);

            if (trouble == NULL || count++ > 0)
                continue;
            len = (size_t)snprintf(work->problem, sizeof work->problem,
                                   "The queue '%.80s' (group %.40s, account %.56s) %s",
                                   q->rule.subject, q->rule.group, q->stats.account, trouble);
        }
    }
    if (count > 1)
        snprintf(work->problem + len, sizeof work->problem - len,
                 " In all, %u queues of this node have problems.", count);
    return count > 0 ? work->problem : NULL;
}

/* A drained node takes the jobs of one that stops, but may then be stopped too. */
static bool has_successor(const struct work_queue *q)
{
    for (const struct queue_node *node = q->nodes; node != nullptr; node = node->next) {
        if (node->rank > RANK_DRAINING)
            return true;
    }
    return false;
}

static uint64_t count_lost_on_stop(const struct shard *home)
{
    const struct work_node *work = module_state(home, work_queues_slot);
    uint64_t count = 0;

    for (const struct work_account *all = work->first; all != nullptr; all = all->next) {
        for (const struct work_queue *q = all->queues; q != nullptr; q = q->next)
            count += has_successor(q) ? 0 : q->stats.depth;
    }
    return count;
}

/* Late workers are no problem of the node, because one slow job on a quiet queue would raise an alert for hours. */
static const char *find_late_workers(const struct work_queue *q)
{
    const struct job_worker *w = q->workers;

    while (w != nullptr && w->is_late)
        w = w->next;
    if (q->owner != nullptr || q->workers == nullptr || w != nullptr)
        return nullptr;
    return "has only workers whose last job has timed out. Respond to each job within max_work.";
}

void work_queues_list_account(struct account *account, work_queue_visit_fn *visit, void *arg)
{
    const struct work_account *all = work_account_of(account);

    for (struct work_queue *q = all == NULL ? NULL : all->queues; q != NULL; q = q->next) {
        const struct job *oldest = q->waiting.oldest;
        struct work_queue_stats stats = q->stats;

        for (const struct job *job = q->arriving.oldest; job != NULL; job = job->newer)
            stats.arriving++;
        stats.depth += stats.arriving;
        stats.oldest_ns = oldest == NULL ? 0 : job_age_ns(oldest, queue_now_ns(q));
        stats.loss_age_ns = queue_now_ns(q) - q->last_loss_ns;
        stats.trouble = find_trouble(q);
        if (stats.trouble == nullptr)
            stats.trouble = find_late_workers(q);
        if (!q->is_removed)
            visit(&stats, arg);
    }
}

void work_queues_list(const struct shard *home, work_queue_visit_fn *visit, void *arg)
{
    struct work_node *work = module_state(home, work_queues_slot);

    for (struct work_account *all = work->first; all != NULL; all = all->next)
        work_queues_list_account(all->account, visit, arg);
}

static const struct option option_rows[] = {
    {.name = "work_queues",
     .type = OPTION_TREE,
     .default_label = "none",
     .is_reloadable = true,
     .help = "Work queues of the account $G, which hold jobs until a worker has capacity: a list "
             "of blocks with subject, group, max_wait, and optionally max_in_flight, max_work, "
             "max_pending and dead_letter. See [the guide](../guides/work-queues.md)"},
    {0}};

static const struct intake_callbacks intake_callbacks = {
    .on_member = workers_on_member,
    .stands_in_for = stands_in_for,
    .on_intake = jobs_take,
    .admit = admission_decide,
    .on_publish = workers_on_publish,
    .on_pong = workers_on_pong,
};

static const struct module_endpoint endpoint = {.path = "/queuez",
                                                .request = "QUEUEZ",
                                                .title = "Work queues",
                                                .list = QUEUEZ_LIST,
                                                .put_rows = queuez_put_rows,
                                                .put_extract = queuez_put_extract};

const struct module work_queues_module = {
    .section = "Authentication and accounts",
    .options = option_rows,
    .options_bytes = sizeof(const struct conf_value *),
    .read_account = work_queue_read,
    .state_bytes = sizeof(struct work_node),
    .turn_end = serve_queues,
    .due_ns = find_due_ns,
    .account_configured = configure_queues,
    .account_freed = free_account,
    .client_freed = workers_client_freed,
    .finish_client = workers_finish_client,
    .intake = &intake_callbacks,
    .on_note = workers_on_note,
    .link_opened = queue_owner_link_changed,
    .link_closed = queue_owner_link_changed,
    .on_line = queue_owner_on_line,
    .on_link_message = queue_owner_on_job,
    .unready = find_unreadiness,
    .drain = drain_queues,
    .problem = find_problem,
    .count_lost_on_stop = count_lost_on_stop,
    .put_account_metric = queuez_put_metric,
    .endpoint = &endpoint,
};
