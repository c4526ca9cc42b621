/* work_queues: the jobs of a queue group wait until a worker has room. README.md explains the design.
 *
 * Threads   the home shard's, unless a function says otherwise. */
#ifndef NATTER_NODE_BROKER_WORK_QUEUE_WORK_QUEUES_H
#define NATTER_NODE_BROKER_WORK_QUEUE_WORK_QUEUES_H

#include "lib/nats/loss.h"
#include "lib/nats/status.h"
#include "node/broker/account/account.h"

#include <stdbool.h>
#include <stdint.h>

struct route;

/* The reply subject of a job is this and a random number. It is valid only on the worker's node. */
#define JOB_REPLY_PREFIX SERVICE_REPLY_PREFIX "J."

/* One queue on this node. Each job and each worker counts on one node only, so the sum over all nodes describes the
 * cluster. There, received = handed_over + depth + lost, without LOSS_WORKER_GONE and the jobs on routes. */
struct work_queue_stats {
    const struct account *account;
    const char *subject;
    const char *group;
    bool is_owner;
    uint64_t depth;     /* jobs that wait here; other nodes than the owner pass them on at once */
    uint64_t bytes;     /* their memory, which max_pending limits */
    uint64_t oldest_ns; /* the age of the oldest; 0: there is none */
    uint64_t in_flight; /* at this node's workers */
    uint64_t workers;   /* subscriptions of this node's clients */
    /* Totals since the rule was added. handed_over = in_flight + finished + timed_out + lost[LOSS_WORKER_GONE]. */
    uint64_t received;    /* from publishers, not from other nodes with the rule */
    uint64_t handed_over; /* drops when a job returns from the shard of its worker */
    uint64_t finished;
    uint64_t timed_out; /* no response within max_work */
    uint64_t lost[LOSS_COUNT];
};

/* Calls <visit> for each queue, account by account. The stats are valid during the call. */
typedef void work_queue_visit_fn(const struct work_queue_stats *stats, void *arg);
void work_queues_list(const struct shard *home, work_queue_visit_fn *visit, void *arg);

/* Applies the rules of one account at once, after account_configure(). Hold no lock. */
void work_queues_apply(struct shard *home, struct account *account);

/* Whether the account has no jobs. An account without rules must not have a queue any more either. */
bool work_queues_are_empty(const struct account *account);

/* Applies new rules, gives jobs to workers, and ends those that are too old. Call it at the end of each turn, and at
 * the time that work_queues_next_due() returns. That is UINT64_MAX if nothing is due, and on other shards. */
void work_queues_turn_end(struct shard *home);
uint64_t work_queues_next_due(const struct shard *shard);

/* Any shard: whether a client's message to <subject> is for work_queues_respond(). */
static inline bool work_queues_is_response(const struct account *account, struct bytes subject)
{
    return atomic_load(&account->work_hooks) != NULL &&
           bytes_start_with(subject, bytes_of_str(JOB_REPLY_PREFIX));
}

/* The client's shard: ends the job, and passes the response on if the worker may publish to the requester's reply
 * subject. A user with permissions can only respond to the jobs of the same user. Any other response is counted as
 * lost, as is a second or late one. */
void work_queues_respond(struct client *c, const struct event *e);

/* Call it when a route has been registered, and when it has closed. */
void work_queues_route_changed(struct route *route);

/* Handle WQ with its <words> after the account, and JMSG. Lines about unknown queues are ignored, but their jobs go to
 * the members of the group. No batch may be in progress.
 *   STATUS_BAD_ARGUMENTS, STATUS_OUT_OF_MEMORY  the route must be closed */
enum status work_queues_on_line(struct route *route, struct account *account, struct bytes words);
enum status work_queues_on_job(struct route *route, struct account *account,
                               const struct event *message);

/* Before a draining node closes its clients: its workers get no more jobs. True once none is in flight. */
bool work_queues_finish(struct shard *home);

/* The client's shard: gives the client no more jobs, and calls <finished> on that shard once it has none in flight,
 * which can be at once. The client must stay on its shard, and <finished> must close it. All callers pass the same
 * function. */
void work_queues_finish_client(struct client *c, void (*finished)(struct client *c));

/* Before the node stops: the waiting jobs go to another node, or are lost if there is none. True once they have left
 * and the node announces no queue any more. Call it until then, before cluster_flush(). */
bool work_queues_stop(struct shard *home);

#endif
