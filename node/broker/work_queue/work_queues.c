#include "node/broker/work_queue/work_queues.h"

#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/nats/subject.h"
#include "node/broker/work_queue/queue.h"

#include <stdio.h>
#include <stdlib.h>

#define RETIRE_NS CLOCK_NS_A_SECOND

static const struct peer_kind queue_kind = {.name = "work queue"};

void queue_mark_dirty(struct work_queue *q)
{
    if (atomic_load(&q->is_dirty))
        return;
    atomic_store(&q->is_dirty, true);
    atomic_store(&q->peer.shard->broker->work.has_work, true);
}

void queue_look_at(struct work_queue *q, uint64_t due_ns)
{
    if (due_ns < q->due_ns)
        q->due_ns = due_ns;
}

struct work_queue *queue_find(const struct account *account, struct bytes subject,
                              struct bytes group)
{
    struct work_queue *q = account->work == NULL ? NULL : account->work->queues;

    while (q != NULL && (q->is_removed || !bytes_equal(q->group, group) ||
                         !subject_matches(q->pattern, subject)))
        q = q->next;
    return q;
}

/* --- the hooks -------------------------------------------------------------------------------- */

/* A worker is not announced, unless it also receives other subjects than those of its queue. */
static void note_subscription(struct account *account, struct subscription *sub, bool is_added)
{
    bool is_silent = client_of(sub->peer)->is_silent;
    bool is_covered = false;

    for (struct work_queue *q = account->work->queues; q != NULL; q = q->next) {
        workers_note(q, sub, is_added && !q->is_removed);
        is_covered |= workers_have(q, sub) && subject_covers(q->pattern, subscription_pattern(sub));
    }
    if (!is_added || is_covered != account_is_announced(account, sub))
        return;
    if (is_silent)
        account_count_silent(account, sub, false);
    account_set_announced(account, sub, !is_covered);
    if (is_silent)
        account_count_silent(account, sub, true);
}

/* Members without credit get jobs only while there is no worker. Another node with the rule is no member. */
static bool stands_in_for(const struct subscription *intake, const struct subscription *member)
{
    const struct work_queue *q = (const struct work_queue *)intake->peer;

    if (q->has_workers || table_count(&q->by_sub) > 0)
        return true;
    for (const struct queue_node *node = q->nodes; node != NULL; node = node->next) {
        if (node->cid == member->peer->cid)
            return member->origin == 0;
    }
    return false;
}

/* Removes the members of queue groups that a work queue stands in for. */
static void leave_out_workers(struct plan_cache *cache)
{
    const struct subscription *intakes[WORK_QUEUE_RULES_MAX];
    uint32_t intake_count = 0;
    uint32_t kept = 0;

    for (uint32_t i = 0; i < cache->match_count && intake_count < WORK_QUEUE_RULES_MAX; i++) {
        const struct subscription *sub = cache->matches[i].sub;

        if (sub->peer->type == PEER_INTERNAL && !subscription_is_plain(sub))
            intakes[intake_count++] = sub;
    }
    for (uint32_t i = 0; i < cache->match_count; i++) {
        const struct subscription *sub = cache->matches[i].sub;
        bool is_kept = true;

        for (uint32_t k = 0; k < intake_count && is_kept; k++) {
            is_kept = sub == intakes[k] ||
                      !bytes_equal(subscription_queue(sub), subscription_queue(intakes[k])) ||
                      !stands_in_for(intakes[k], sub);
        }
        if (is_kept)
            cache->matches[kept++] = cache->matches[i];
    }
    cache->match_count = kept;
}

static void free_jobs(struct work_queue *q, struct job_list *list)
{
    for (struct job *job = list->oldest, *next; job != NULL; job = next) {
        next = job->newer;
        job_free(q, job);
    }
}

/* Its subscriptions have ended. It sends nothing, since the shards may be gone. */
static void free_queue(struct work_queue *q)
{
    q->owner = NULL;
    atomic_store(&q->is_dirty, true);
    workers_take_changes(q);
    while (q->flying.oldest != NULL) {
        struct job *job = q->flying.oldest;

        worker_end_flight(job);
        job_free(q, job);
    }
    while (q->workers != NULL)
        worker_dismiss(q->workers);
    free_jobs(q, &q->waiting);
    free_jobs(q, &q->abandoned);
    for (struct queue_node *node = q->nodes, *next; node != NULL; node = next) {
        next = node->next;
        free(node);
    }
    table_fini(&q->by_sub);
    table_fini(&q->by_id);
    subscription_free(q->intake);
    free(q);
}

/* The account has no other jobs. */
static void free_spare_jobs(struct work_account *all)
{
    for (struct job *job = all->spare, *next; job != NULL; job = next) {
        next = job->newer;
        free(job);
    }
    all->spare = NULL;
    all->spare_count = 0;
    all->bytes = 0;
}

static void free_account(struct account *account)
{
    struct work_account *all = account->work;

    for (struct work_queue *q = all->queues, *next; q != NULL; q = next) {
        next = q->next;
        if (!q->is_removed)
            account_unsubscribe(account, q->intake);
        free_queue(q);
    }
    free_spare_jobs(all);
    LIST_REMOVE(all);
    table_fini(&all->flying);
    free(all);
}

static const struct work_hooks hooks = {.note_subscription = note_subscription,
                                        .leave_out_workers = leave_out_workers,
                                        .take = jobs_take,
                                        .receive = workers_receive,
                                        .client_left = workers_client_left,
                                        .free = free_account};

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
    return !q->is_removed && bytes_equal_str(q->pattern, rule->subject) &&
           bytes_equal_str(q->group, rule->group);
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
    q->peer.kind = &queue_kind;
    q->peer.shard = all->home;
    q->owned_by = all;
    q->stats.account = all->account;
    q->told = -1;
    q->announces = true;
    snprintf(q->names[0], sizeof q->names[0], "%s", rule->subject);
    snprintf(q->names[1], sizeof q->names[1], "%s", rule->group);
    q->pattern = bytes_of_str(q->names[0]);
    q->group = bytes_of_str(q->names[1]);
    copy_rule(q, rule);
    q->intake = subscription_new(
        &q->peer, &(struct subscription_request){.pattern = q->pattern, .queue = q->group});
    if (q->intake == NULL ||
        account_add_from(all->account, q->intake, &(struct interest_source){.members = 1}) !=
            STATUS_OK) {
        free_queue(q);
        return false;
    }
    *at = q;
    return true;
}

static bool note_existing(struct interest_entry *entry, void *account)
{
    struct subscription *sub = subscription_of(entry);

    if (subscription_has_sid(sub) && !subscription_is_plain(sub))
        note_subscription(account, sub, true);
    return true;
}

/* An owner that loses its rule first lets another node take over, since jobs are still on their way to it. A new rule
 * for the group takes these itself. */
static bool must_keep(struct work_queue *q, const struct work_queue_option *option)
{
    uint64_t now_ns = q->peer.shard->now_ns;
    bool has_successor = false;

    for (uint32_t i = 0; option != NULL && i < option->rule_count; i++) {
        if (is_rule_of(q, &option->rules[i]))
            return true;
        has_successor |= bytes_equal_str(q->group, option->rules[i].group) &&
                         subject_overlap(q->pattern, bytes_of_str(option->rules[i].subject));
    }
    if (q->retire_ns == 0 && q->announces && q->nodes != NULL)
        q->retire_ns = now_ns + RETIRE_NS;
    if (has_successor || q->retire_ns <= now_ns)
        q->retire_ns = 0;
    return q->retire_ns != 0;
}

/* False when out of memory. */
static bool apply_rules(struct shard *home, struct account *account)
{
    const struct work_queue_option *option = account->work_queues;
    uint32_t count = option == NULL ? 0 : option->rule_count;
    struct work_account *all = account->work;
    bool is_complete = true;

    if (all == NULL) {
        all = calloc(1, sizeof *all);
        if (all == NULL)
            return false;
        *all = (struct work_account){.account = account, .home = home};
        random_init(&all->random, random_next(&home->random));
        LIST_ADD(&home->broker->work.first, all);
        account->work = all;
    }
    account_write(account);
    atomic_store(&account->work_hooks, &hooks);
    for (uint32_t i = 0; i < count; i++)
        is_complete &= apply_rule(all, &option->rules[i]);
    for (struct work_queue *q = all->queues; q != NULL; q = q->next) {
        bool is_kept = q->is_removed || must_keep(q, option);

        if (!is_kept)
            account_remove_from(account, q->intake, &(struct interest_source){.members = 1});
        q->is_removed |= !is_kept;
        queue_mark_dirty(q);
    }
    interest_each(&account->interest, note_existing, account);
    account_write_end(account);
    return is_complete;
}

void work_queues_apply(struct shard *home, struct account *account)
{
    if ((account->work_queues != NULL || account->work != NULL) && !apply_rules(home, account))
        log_event(LOG_ERROR, "work_queue.missing", "account=%s reason=\"out of memory\"",
                  account->name);
}

static bool has_jobs(const struct work_queue *q)
{
    return q->stats.depth + q->stats.in_flight > 0 || q->abandoned.oldest != NULL;
}

bool work_queues_are_empty(const struct account *account)
{
    const struct work_queue *q = account->work == NULL ? NULL : account->work->queues;

    while (q != NULL && account->work_queues != NULL && !has_jobs(q))
        q = q->next;
    return q == NULL;
}

/* --- the end of a turn ------------------------------------------------------------------------ */

static bool has_time(struct work_queue *q)
{
    if (!step_is_over(q->peer.shard, 1))
        return true;
    queue_mark_dirty(q);
    return false;
}

static void time_out(struct work_queue *q, struct job *job)
{
    struct account *account = q->owned_by->account;
    struct event e = job_event(job);

    log_ratelimited(
        LOG_WARN, "work_queue.no_response",
        "account=%s subject=\"%.*s\" group=\"%s\" cid=%llu max_work_ms=%llu reason=\"%s\"",
        account->name, BYTES_ARG(e.subject), q->rule.group, (unsigned long long)job->worker->cid,
        (unsigned long long)((uint64_t)q->rule.max_work_ns / CLOCK_NS_A_MS),
        "a worker must respond to each job within max_work; it now has room for the next one");
    q->stats.timed_out++;
    q->peer.shard->step.ordinary_ns += step_ordinary_ns(1, 0);
    worker_finish_flight(job);
    job_refuse(q->peer.shard, account, e.reply, "max_work");
    job_free(q, job);
}

/* Explains an expired job that more room would not have saved. */
static void warn_without_worker(const struct work_queue *q, const struct job *job)
{
    struct bytes subject = job_event(job).subject;

    for (const struct job_worker *w = q->workers; w != NULL; w = w->next) {
        if (subject_matches(w->pattern, subject))
            return;
    }
    log_ratelimited(
        LOG_WARN, "work_queue.no_worker", "account=%s subject=\"%.*s\" group=\"%s\" reason=\"%s\"",
        q->owned_by->account->name, BYTES_ARG(subject), q->rule.group,
        "no worker has subscribed to this subject in this queue group, at a node with the rule");
}

static void end_old_jobs(struct work_queue *q)
{
    uint64_t now_ns = q->peer.shard->now_ns;
    struct job *job;

    while ((job = q->abandoned.oldest) != NULL && has_time(q)) {
        QUEUE_REMOVE(&q->abandoned, job);
        job_lose(q, job, LOSS_WORKER_GONE);
    }
    while ((job = q->flying.oldest) != NULL &&
           job->sent_ns + (uint64_t)q->rule.max_work_ns <= now_ns && has_time(q))
        time_out(q, job);
    for (bool is_first = true;
         (job = q->waiting.oldest) != NULL &&
         job->arrived_ns + (uint64_t)q->rule.max_wait_ns <= now_ns && has_time(q);
         is_first = false) {
        if (is_first && q->owner == NULL)
            warn_without_worker(q, job);
        job_unlink(q, job);
        job_lose(q, job, LOSS_JOB_EXPIRED);
    }
}

/* Empties a queue that this node does not keep. */
static void pass_on(struct work_queue *q)
{
    struct shard *home = q->peer.shard;
    struct job *job;

    while ((job = q->waiting.oldest) != NULL && (q->owner == NULL || has_time(q))) {
        struct event e = job_event(job);

        home->step.ordinary_ns += step_ordinary_ns(1, job->size);
        if (q->owner != NULL) {
            if (!queue_owner_send(q, q->owner, NULL, job))
                return;
        } else if (q->is_removed) {
            job_unlink(q, job);
            job_release(home, q->owned_by->account, q->group, &e);
            job_free(q, job);
        } else {
            job_unlink(q, job);
            job_lose(q, job, LOSS_SHUTDOWN);
        }
    }
}

static void serve_queue(struct work_queue *q)
{
    struct job *job;

    atomic_store(&q->is_dirty, false);
    q->due_ns = UINT64_MAX;
    workers_take_changes(q);
    queue_owner_update(q);
    end_old_jobs(q);
    if (!q->peer.shard->step.is_over) /* otherwise expired jobs may be left */
        workers_dispatch(q);
    else
        queue_mark_dirty(q);
    if (q->owner != NULL || q->is_removed || q->peer.shard->broker->work.is_stopping)
        pass_on(q);
    while (q->stats.bytes > (uint64_t)q->rule.max_pending && (job = q->waiting.newest) != NULL) {
        job_unlink(q, job);
        job_lose(q, job, LOSS_WORK_QUEUE_FULL);
    }
    if (q->retire_ns != 0) {
        q->peer.shard->broker->accounts.has_new_options |= q->retire_ns <= q->peer.shard->now_ns;
        queue_look_at(q, q->retire_ns);
    }
    if (q->waiting.oldest != NULL)
        queue_look_at(q, q->waiting.oldest->arrived_ns + (uint64_t)q->rule.max_wait_ns);
    if (q->flying.oldest != NULL)
        queue_look_at(q, q->flying.oldest->sent_ns + (uint64_t)q->rule.max_work_ns);
}

/* Each queue has a step of its own, which its account pays for. */
static void serve_account(struct work_account *all, bool is_for_all)
{
    struct shard *home = all->home;

    for (struct work_queue **at = &all->queues, *q; (q = *at) != NULL;) {
        if (is_for_all || atomic_load(&q->is_dirty) || q->due_ns <= home->now_ns) {
            step_end(home);
            step_set_payer(home, all->account);
            home->step.ordinary_ns += STEP_ORDINARY_NS_AN_OPERATION;
            serve_queue(q);
            step_end(home);
        }
        if (q->is_removed && !has_jobs(q)) {
            account_write(all->account);
            *at = q->next;
            account_write_end(all->account);
            free_queue(q);
            continue;
        }
        if (q->due_ns < home->broker->work.due_ns)
            home->broker->work.due_ns = q->due_ns;
        at = &q->next;
    }
    if (all->queues == NULL)
        free_spare_jobs(all);
    if (all->bytes != all->charged) {
        atomic_fetch_add(&all->account->job_bytes, all->bytes - all->charged);
        home->waiting_bytes += all->bytes - all->charged;
        all->charged = all->bytes;
    }
}

void work_queues_turn_end(struct shard *home)
{
    struct broker *broker = home->broker;
    struct work_state *work = &broker->work;
    bool has_new_rank;

    for (struct account *a = broker->accounts.has_new_options ? broker->accounts.first : NULL;
         a != NULL; a = accounts_next_local(a))
        work_queues_apply(home, a);
    broker->accounts.has_new_options = false;
    if (work->first == NULL)
        return;
    has_new_rank = work->rank != queue_owner_rank(home);
    work->rank = queue_owner_rank(home);
    /* The second round serves what the first has caused, such as a job that returns, or a dead letter. */
    for (int round = 0; round < 2 && (has_new_rank || work_queues_next_due(home) <= home->now_ns);
         round++) {
        atomic_store(&work->has_work, false);
        work->due_ns = UINT64_MAX;
        for (struct work_account *all = work->first; all != NULL; all = all->next)
            serve_account(all, has_new_rank);
        has_new_rank = false;
        home->delivery->results.receiver_shards = 0; /* this slows down no publisher */
        home->delivery->results.least_pending = SIZE_MAX;
    }
}

uint64_t work_queues_next_due(const struct shard *shard)
{
    const struct work_state *work = &shard->broker->work;

    if (shard->index != SHARD_HOME || work->first == NULL)
        return UINT64_MAX;
    return atomic_load(&work->has_work) ? shard->now_ns : work->due_ns;
}

/* --- stopping, and figures -------------------------------------------------------------------- */

bool work_queues_finish(struct shard *home)
{
    struct work_state *work = &home->broker->work;
    uint64_t in_flight = 0;

    for (struct work_account *all = work->first; all != NULL; all = all->next) {
        for (struct work_queue *q = all->queues; q != NULL; q = q->next) {
            for (struct job_worker *w = work->is_finishing ? NULL : q->workers; w != NULL;
                 w = w->next)
                worker_wake(w); /* to take back its credit */
            in_flight += q->stats.in_flight;
        }
    }
    work->is_finishing = true;
    return in_flight == 0;
}

bool work_queues_stop(struct shard *home)
{
    bool is_done = true;

    work_queues_finish(home);
    home->broker->work.is_stopping = true;
    work_queues_turn_end(home);
    for (struct work_account *all = home->broker->work.first; all != NULL; all = all->next) {
        for (struct work_queue *q = all->queues; q != NULL; q = q->next)
            is_done &= q->stats.depth == 0 && (q->is_removed || !q->announces);
    }
    return is_done;
}

void work_queues_list(const struct shard *home, work_queue_visit_fn *visit, void *arg)
{
    for (const struct account *a = home->broker->accounts.first; a != NULL;
         a = accounts_next_local(a)) {
        for (struct work_queue *q = a->work == NULL ? NULL : a->work->queues; q != NULL;
             q = q->next) {
            const struct job *oldest = q->waiting.oldest;

            q->stats.oldest_ns = oldest == NULL || oldest->arrived_ns > home->now_ns
                                     ? 0
                                     : home->now_ns - oldest->arrived_ns;
            if (!q->is_removed)
                visit(&q->stats, arg);
        }
    }
}
