/* job_oracle: publishers and workers of one work queue, and the checks of what they and the nodes see.
 *
 * At all times:
 *   - No job arrives twice, be it at workers or as a dead letter, and no request gets two answers.
 *   - A job that is reported as lost to its requester never reaches a worker.
 *   - No worker has more than max_in_flight jobs that are younger than max_work.
 *   - No worker has room for long while jobs wait at a node on its side of the network.
 *
 * When nothing moves, job_oracle_balance() demands the exact sum:
 *
 *     published = handed over + waiting + counted as lost + held by a node when it ended + lost on a wire
 *
 * The oracle reads the last term from the bytes of the routes: a node has written the job, and the other has not read
 * it. Unless a node was killed, the nodes must count at least so many messages as perhaps lost. A response whose route
 * has closed counts as lost, too, but is no job.
 *
 * Threads  One. Each process has one oracle at a time. */
#ifndef NATTER_TESTS_SIM_JOB_ORACLE_H
#define NATTER_TESTS_SIM_JOB_ORACLE_H

#include "tests/sim/sim.h"
#include "tests/sim/workload.h"

#define JOB_NODES_MAX 5
#define JOB_WORKERS_MAX 8
#define JOB_WORK_NS_MAX (400 * SIM_MS_NS) /* the longest job of a worker that does not hang */
#define JOB_MAX_WORK_NS (2 * SIM_SECOND_NS)

/* Jobs have the subjects jobs.0 to jobs.2. */
enum job_worker_kind {
    WORKER_FOR_ALL,
    WORKER_NARROW,    /* it subscribes only to jobs.1 */
    WORKER_RESTRICTED /* it logs in as "restricted", who must not be allowed to receive jobs.2 */
};

struct job_worker {
    enum job_worker_kind kind;
    struct sim_client *client; /* NULL: it has not begun yet */
    bool hangs;                /* it never responds to the jobs that it gets now */
    bool is_leaving;           /* it has unsubscribed, and disconnects after its last job */
    uint64_t idle_since_ns;
    unsigned last[JOB_NODES_MAX]; /* the last job from each node */
};

/* The promises of a phase, besides those above. */
enum {
    JOBS_NONE_LOST = 1,    /* each job reaches a worker */
    JOBS_ALL_FINISHED = 2, /* no job times out or loses its worker */
    JOBS_ALL_ANSWERED = 4, /* each response arrives, and each loss before a hand-over is reported */
    JOBS_DEAD_LETTERS = 8  /* each job that reaches no worker becomes a dead letter */
};

void job_oracle_init(struct sim *sim, unsigned max_in_flight);
void job_oracle_fini(struct workload_report *report); /* before sim_free() */

/* Begins a phase with these promises. */
void job_oracle_begin(unsigned promises);

/* Until the phase ends, each worker must get the further jobs of a publisher in order. No worker may leave. */
void job_oracle_demand_order(void);

/* Publishes a job of about <size> bytes at a node that is up. Some jobs are requests. */
void job_oracle_publish(struct sim_node *node, size_t size);

/* Worker <index>, and whether it is connected. */
struct job_worker *job_oracle_worker(unsigned index);
bool job_worker_is_there(const struct job_worker *worker);

void job_worker_begin(struct job_worker *worker, struct sim_node *node, enum job_worker_kind kind);
void job_worker_leave(struct job_worker *worker); /* in order */

/* Connects a client that receives the dead letters. */
struct sim_client *job_oracle_listen(struct sim_node *node);

/* Lets time pass, and watches the workers. */
void job_oracle_run(uint64_t ns);

/* Workers may be idle for so long from now on, because the nodes must first notice a fault or its end. */
void job_oracle_excuse(uint64_t ns);

/* Pauses a node; stops or crashes it. Both first let it deliver the records between its shards. */
void job_oracle_pause(struct sim_node *node);
void job_oracle_kill(struct sim_node *node);

/* The numbers of the jobs that wait at a node, and that its workers have. */
uint64_t job_oracle_depth(const struct sim_node *node);
uint64_t job_oracle_in_flight(const struct sim_node *node);

/* Checks the sum. No job may be between two nodes or shards that can still arrive. */
void job_oracle_balance(void);

/* The same, and the promises of the phase. No job may wait or be in flight. */
void job_oracle_end(void);

#endif
