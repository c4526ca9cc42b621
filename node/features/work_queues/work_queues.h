/* work_queues: the jobs of a queue group wait until a worker has room. README.md explains the design.
 *
 * The broker calls the feature through work_queues_module, at the end of work_queues.c. That file creates and removes
 * queues as the configuration changes. Most callbacks only record a change and mark the queue dirty. serve_queue() then
 * does the work at the end of the home shard's turn.
 *
 * Threads    The home shard, except for callbacks that the broker lets other shards call, such as stands_in_for()
 *            and on_member(). Any shard may mark a queue dirty. */
#ifndef NATTER_NODE_FEATURES_WORK_QUEUES_WORK_QUEUES_H
#define NATTER_NODE_FEATURES_WORK_QUEUES_WORK_QUEUES_H

#include "node/features/work_queues/rules.h"

/* A job without a reply subject gets this and a random number. Messages to such subjects reach no subscriber. */
#define JOB_REPLY_PREFIX "$JOB."

/* One queue on this node. Each job and each worker counts on one node only, so the sum over all nodes describes the
 * cluster. There, received = handed_over + depth + lost, without LOSS_WORKER_GONE and the jobs on routes. */
struct work_queue_stats {
    const char *account;
    const char *subject;
    const char *group;
    bool is_owner;
    uint64_t depth;     /* jobs that wait here; other nodes than the owner pass them on at once */
    uint64_t arriving;  /* those of them that wait for the subscription of an inbox */
    uint64_t bytes;     /* the memory of the others, which max_pending limits */
    uint64_t oldest_ns; /* the age of the oldest; 0: there is none */
    uint64_t in_flight; /* at this node's workers */
    uint64_t abandoned; /* at workers that have disconnected, until a response or max_work */
    uint64_t workers;   /* subscriptions of this node's clients */
    /* Totals since the rule was added. handed_over = in_flight + finished + timed_out + lost[LOSS_WORKER_GONE]. */
    uint64_t received;     /* from publishers, not from other nodes with the rule */
    uint64_t handed_over;  /* drops when a job returns from the shard of its worker */
    uint64_t finished;     /* or passed on to a member without credit */
    uint64_t timed_out;    /* no response within max_work, or before this node moved the worker */
    uint64_t perhaps_lost; /* sent to a node that was lost before it had confirmed them */
    uint64_t lost[LOSS_COUNT];
    uint64_t loss_age_ns; /* the time since the last of these, if there is one */
    const char *trouble;  /* the rest of a sentence about the queue; nullptr: none */
};

/* Calls <visit> for each queue, account by account. The stats are valid during the call. */
typedef void work_queue_visit_fn(const struct work_queue_stats *stats, void *arg);
void work_queues_list(const struct shard *home, work_queue_visit_fn *visit, void *arg);
void work_queues_list_account(struct account *account, work_queue_visit_fn *visit, void *arg);

/* See struct module. */
#define QUEUEZ_LIST "queues"
void queuez_put_rows(struct account *account, struct doc *doc);
void queuez_put_extract(const struct shard *home, struct doc *doc);
bool queuez_put_metric(size_t index, struct account *account, struct buffer *out);

#endif
