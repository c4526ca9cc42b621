#include "tests/sim/job_oracle.h"

#include "node/features/work_queues/work_queues.h"
#include "tests/sim/pick.h"

#include <assert.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#define JOBS_MAX 10000 /* a payload ends with '#' and four digits */
#define REPLY_MAX 128
#define CHECK_INTERVAL_NS (20 * SIM_MS_NS)
#define INBOX_WAIT_NS (500 * SIM_MS_NS) /* INBOX_NS of queue_owner.c */
#define SLACK_NS (50 * SIM_MS_NS)       /* for late timers and records between shards */

struct job {
    struct deadline finish; /* first */
    unsigned node;
    struct sim_client *requester; /* NULL: it is no request */
    struct sim_client *taker;     /* the worker's; NULL: none yet */
    uint64_t published_ns;
    uint64_t taken_ns;
    bool is_finished;
    bool is_dead;
    bool has_response; /* its worker has sent one */
    bool is_answered;
    int on_wire;
    char reply[REPLY_MAX];
};

struct counts {
    int64_t handed_over;
    int64_t unfinished; /* timed out, or the worker is gone */
    int64_t gone;
    int64_t lost;    /* before a worker was chosen */
    int64_t cut_off; /* those of <lost> whose route had closed; they may be responses */
    int64_t perhaps;
    int64_t perhaps_jobs;
    int64_t depth;
    int64_t in_flight;
    int64_t arriving; /* those of <depth> that wait for an inbox, not for a worker; not in sums */
};

/* A node takes its counters with it, so the oracle copies them after each turn. */
struct watched_node {
    uint32_t incarnation;
    struct counts queue; /* all but <lost> and <perhaps>, which outlive the rule */
    struct counts node;
    struct sim_client *publisher;
};

static struct oracle {
    struct sim *sim;
    unsigned max_in_flight;
    struct job *jobs;
    unsigned count;
    struct job_worker workers[JOB_WORKERS_MAX];
    struct watched_node nodes[JOB_NODES_MAX];
    struct counts ended; /* of nodes and rules that are gone */
    uint64_t excused_until_ns;
    /* the phase */
    unsigned promises;
    unsigned first_in_order; /* see job_oracle_demand_order() */
    unsigned first;
    struct counts before;
    bool has_killed;
    bool
        has_restricted; /* such a worker at another node sends jobs back, and later ones pass these */
} o;

/* --- the nodes' counters ---------------------------------------------------------------------- */

static void add_counts(struct counts *sum, const struct counts *more, int sign)
{
    sum->handed_over += sign * more->handed_over;
    sum->unfinished += sign * more->unfinished;
    sum->gone += sign * more->gone;
    sum->lost += sign * more->lost;
    sum->cut_off += sign * more->cut_off;
    sum->perhaps += sign * more->perhaps;
    sum->perhaps_jobs += sign * more->perhaps_jobs;
    sum->depth += sign * more->depth;
    sum->in_flight += sign * more->in_flight;
}

static void copy_stats(const struct work_queue_stats *s, void *arg)
{
    uint64_t gone = s->lost[LOSS_WORKER_GONE];

    if (s->handed_over != s->in_flight + s->finished + s->timed_out + gone)
        sim_fail("a node has handed over %d jobs, but knows the fate of %d", (int)s->handed_over,
                 (int)(s->in_flight + s->finished + s->timed_out + gone));
    *(struct counts *)arg = (struct counts){.handed_over = (int64_t)s->handed_over,
                                            .unfinished = (int64_t)(s->timed_out + gone),
                                            .gone = (int64_t)gone,
                                            .perhaps_jobs = (int64_t)s->perhaps_lost,
                                            .depth = (int64_t)s->depth,
                                            .in_flight = (int64_t)s->in_flight,
                                            .arriving = (int64_t)s->arriving};
}

static void copy_counters(struct sim_node *node)
{
    struct watched_node *watched = &o.nodes[node->host.index];
    const struct losses *losses = &node->broker.global.losses;
    struct counts queue = {.handed_over = -1};

    if (watched->incarnation != node->host.incarnation) {
        add_counts(&o.ended, &watched->queue, 1);
        add_counts(&o.ended, &watched->node, 1);
        *watched = (struct watched_node){.incarnation = node->host.incarnation};
    }
    if (!sim_node_runs(node))
        return;
    work_queues_list(node->shards[SHARD_HOME], copy_stats, &queue);
    if (queue.handed_over < 0) { /* a reload has removed the rule */
        queue.handed_over = 0;
        watched->queue.depth = 0;
        add_counts(&o.ended, &watched->queue, 1);
    }
    watched->queue = queue;
    watched->node.lost = (int64_t)(usage_lost_total(losses) - losses->by_reason[LOSS_WORKER_GONE] -
                                   losses->by_reason[LOSS_LATE_RESPONSE]);
    watched->node.cut_off = (int64_t)losses->by_reason[LOSS_ROUTE_CLOSED];
    watched->node.perhaps = (int64_t)node->broker.losses.perhaps;
}

/* Since the phase began. The depth includes the jobs that nodes held when they ended. */
static struct counts count_phase(void)
{
    struct counts sum = {0};

    for (unsigned i = 0; i < o.sim->node_count; i++) {
        copy_counters(&o.sim->nodes[i]);
        add_counts(&sum, &o.nodes[i].queue, 1);
        add_counts(&sum, &o.nodes[i].node, 1);
    }
    add_counts(&sum, &o.ended, 1);
    add_counts(&sum, &o.before, -1);
    return sum;
}

uint64_t job_oracle_depth(const struct sim_node *node)
{
    return sim_node_runs(node) ? (uint64_t)o.nodes[node->host.index].queue.depth : 0;
}

uint64_t job_oracle_in_flight(const struct sim_node *node)
{
    return sim_node_runs(node) ? (uint64_t)o.nodes[node->host.index].queue.in_flight : 0;
}

/* <text> ends with the number. */
static struct job *job_named(struct bytes text)
{
    uint64_t number;

    if (text.len < 4 || !bytes_to_u64(bytes_after(text, text.len - 4), o.count - 1, &number))
        sim_fail("\"%.*s\" names no job", BYTES_ARG(text));
    return &o.jobs[number];
}

static int number_of(const struct job *job)
{
    return (int)(job - o.jobs);
}

static void watch_wire(const char end[SIM_LINE_END], bool is_read)
{
    if (end[0] == '#')
        job_named(bytes_of(end + 1, 4))->on_wire += is_read ? -1 : 1;
}

/* --- workers ---------------------------------------------------------------------------------- */

struct job_worker *job_oracle_worker(unsigned index)
{
    return &o.workers[index];
}

bool job_worker_is_there(const struct job_worker *worker)
{
    return worker->client != NULL && !worker->client->is_gone;
}

static unsigned count_held(const struct sim_client *c, uint64_t age_max_ns)
{
    unsigned count = 0;

    for (const struct job *job = o.jobs + o.first; job < o.jobs + o.count; job++)
        count += job->taker == c && !job->is_finished && o.sim->now_ns - job->taken_ns < age_max_ns;
    return count;
}

static bool is_for(const struct job *job, const struct job_worker *worker)
{
    return worker->kind == WORKER_NARROW
               ? number_of(job) % 3 == 1
               : worker->kind == WORKER_FOR_ALL || number_of(job) % 3 != 2;
}

static void on_finish(struct deadline *deadline, uint64_t now_ns)
{
    struct job *job = (struct job *)deadline;

    (void)now_ns;
    job->is_finished = true;
    job->has_response = !job->taker->is_gone;
    if (job->has_response)
        sim_client_sayf(job->taker, "PUB %s 4\r\n%04d\r\n", job->reply, number_of(job));
}

static struct job *take_once(const struct sim_client *c, const struct sim_received *m)
{
    struct job *job = job_named(m->payload);

    sim_log(&o.sim->trace, "c%u of %s gets job %d on %.*s", c->index, c->socket.node->host.name,
            number_of(job), BYTES_ARG(m->subject));
    if (job->taker != NULL || job->is_dead)
        sim_fail("job %d arrives twice", number_of(job));
    return job;
}

static void receive_job(struct sim_client *c, const struct sim_received *m)
{
    struct job *job = take_once(c, m);
    struct job_worker *worker = o.workers;
    uint64_t work_ns = sim_happens(o.sim, 10) ? JOB_WORK_NS_MAX : JOB_WORK_NS_MAX / 20;

    while (worker->client != c)
        worker++;
    if (job->is_answered)
        sim_fail("job %d runs after it was reported as lost", number_of(job));
    if (!is_for(job, worker))
        sim_fail("c%u gets job %d, which is not for it", c->index, number_of(job));
    if (m->reply.len == 0 || m->reply.len >= REPLY_MAX)
        sim_fail("job %d has no usable reply subject", number_of(job));
    if (count_held(c, JOB_MAX_WORK_NS - SLACK_NS) >= o.max_in_flight)
        sim_fail("c%u gets job %d, but has no room", c->index, number_of(job));
    if ((unsigned)number_of(job) >= o.first_in_order && !o.has_restricted &&
        worker->last[job->node] > (unsigned)number_of(job))
        sim_fail("c%u gets job %d after job %u", c->index, number_of(job), worker->last[job->node]);
    worker->last[job->node] = (unsigned)number_of(job);
    worker->idle_since_ns = o.sim->now_ns;
    job->taker = c;
    job->taken_ns = o.sim->now_ns;
    memcpy(job->reply, m->reply.data, m->reply.len);
    if (!worker->hangs)
        sim_set(o.sim, &job->finish, sim_between(o.sim, 0, work_ns));
}

void job_worker_begin(struct job_worker *worker, struct sim_node *node, enum job_worker_kind kind)
{
    *worker = (struct job_worker){.kind = kind,
                                  .client = sim_client_new(o.sim, node->host.index),
                                  .idle_since_ns = o.sim->now_ns};
    worker->client->receive = receive_job;
    o.has_restricted |= kind == WORKER_RESTRICTED;
    if (kind == WORKER_RESTRICTED)
        sim_client_sayf(worker->client, "CONNECT {\"user\":\"restricted\",\"pass\":\"x\"}\r\n");
    sim_client_subscribe(worker->client, kind == WORKER_NARROW ? "jobs.1" : "jobs.>", "workers");
}

void job_worker_leave(struct job_worker *worker)
{
    if (!job_worker_is_there(worker) || worker->is_leaving)
        return;
    worker->is_leaving = true;
    sim_client_unsubscribe(worker->client, 1);
}

/* Two nodes with different neighbours may choose different owners. */
static bool are_on_one_side(const struct sim_node *a, const struct sim_node *b)
{
    for (const struct sim_node *n = o.sim->nodes; n < o.sim->nodes + o.sim->node_count; n++) {
        if ((n == a || sim_node_route(a, n) != NULL) != (n == b || sim_node_route(b, n) != NULL))
            return false;
    }
    return true;
}

static bool reaches_waiting_jobs(const struct sim_node *node)
{
    for (const struct sim_node *n = o.sim->nodes; n < o.sim->nodes + o.sim->node_count; n++) {
        const struct counts *queue = &o.nodes[n->host.index].queue;

        if (sim_node_runs(n) && queue->depth > queue->arriving && are_on_one_side(node, n))
            return true;
    }
    return false;
}

/* The stats do not name subjects. But in a phase without losses, each job waits until a worker has it. So one of
 * the worker's jobs is ready if they outnumber the jobs that wait for an inbox. */
static bool could_take_one(const struct job_worker *worker)
{
    int64_t ready = 0;

    if (worker->kind == WORKER_FOR_ALL || (o.promises & JOBS_NONE_LOST) == 0)
        return worker->kind == WORKER_FOR_ALL;
    for (const struct job *job = o.jobs + o.first; job < o.jobs + o.count; job++) {
        if (job->taker == NULL && is_for(job, worker) && job->published_ns <= worker->idle_since_ns)
            ready++;
    }
    for (const struct sim_node *n = o.sim->nodes; n < o.sim->nodes + o.sim->node_count; n++) {
        if (sim_node_runs(n))
            ready -= o.nodes[n->host.index].queue.arriving;
    }
    return ready > 0;
}

static void watch_worker(struct job_worker *worker)
{
    struct sim *sim = o.sim;
    const struct sim_node *node = worker->client->socket.node;
    unsigned held = count_held(worker->client, JOB_MAX_WORK_NS + SLACK_NS);
    /* Each job that a worker may not receive can cost it a round trip to the owner. */
    uint64_t hops = worker->kind == WORKER_RESTRICTED ? 2000 : 20;
    /* Its jobs may be at its node already, behind one whose requester has left during a change of routes. */
    uint64_t inbox_ns = o.nodes[node->host.index].queue.arriving > 0 ? INBOX_WAIT_NS : 0;

    if (worker->is_leaving && held == 0 && node->host.state == HOST_UP)
        sim_client_leave(worker->client);
    if (worker->is_leaving || held >= o.max_in_flight || sim->now_ns < o.excused_until_ns ||
        node->broker.is_lame_duck || !reaches_waiting_jobs(node) || !could_take_one(worker))
        worker->idle_since_ns = sim->now_ns;
    if (sim->now_ns - worker->idle_since_ns >
        4 * SLACK_NS + hops * sim->network.latency_ns + inbox_ns)
        sim_fail("c%u of %s has room while jobs wait", worker->client->index, node->host.name);
}

void job_oracle_run(uint64_t ns)
{
    do {
        uint64_t step_ns = ns < CHECK_INTERVAL_NS ? ns : CHECK_INTERVAL_NS;

        sim_run(o.sim, step_ns);
        ns -= step_ns;
        for (unsigned i = 0; i < JOB_WORKERS_MAX; i++) {
            if (job_worker_is_there(&o.workers[i]))
                watch_worker(&o.workers[i]);
        }
    } while (ns > 0);
}

void job_oracle_excuse(uint64_t ns)
{
    if (o.excused_until_ns < o.sim->now_ns + ns)
        o.excused_until_ns = o.sim->now_ns + ns;
}

/* --- publishers and dead letters -------------------------------------------------------------- */

static void receive_answer(struct sim_client *c, const struct sim_received *m)
{
    struct job *job = job_named(m->subject);
    bool is_response = m->payload.len > 0;

    if (job->requester != c || job->is_answered)
        sim_fail("c%u gets an answer too many for job %d", c->index, number_of(job));
    if (is_response && (job_named(m->payload) != job || !job->is_finished))
        sim_fail("job %d gets the response of another job", number_of(job));
    if (!is_response && job->taker != NULL)
        sim_fail("job %d is reported as lost, but a worker has got it", number_of(job));
    if (!is_response && (o.promises & JOBS_NONE_LOST) != 0)
        sim_fail("job %d is reported as lost: %.*s", number_of(job), BYTES_ARG(m->headers));
    job->is_answered = true;
}

void job_oracle_demand_order(void)
{
    o.first_in_order = o.count;
}

void job_oracle_publish(struct sim_node *node, size_t size)
{
    struct watched_node *at = &o.nodes[node->host.index];
    unsigned number = o.count++;
    struct job *job = &o.jobs[number];
    char reply[32] = "";

    assert(number < JOBS_MAX);
    if (at->publisher == NULL || at->publisher->is_gone) {
        at->publisher = sim_client_new(o.sim, node->host.index);
        at->publisher->receive = receive_answer;
        sim_client_sayf(at->publisher, "SUB answer.%u.* 1\r\n", at->publisher->index);
    }
    *job = (struct job){
        .finish.act = on_finish, .node = node->host.index, .published_ns = o.sim->now_ns};
    if (sim_happens(o.sim, 3)) {
        job->requester = at->publisher;
        snprintf(reply, sizeof reply, "answer.%u.%04u ", at->publisher->index, number);
    }
    sim_log(&o.sim->trace, "job %u is published at %s", number, node->host.name);
    sim_client_sayf(at->publisher, "PUB jobs.%u %s%zu\r\n%*s#%04u\r\n", number % 3, reply, size + 5,
                    (int)size, "", number);
}

static void receive_dead_letter(struct sim_client *c, const struct sim_received *m)
{
    take_once(c, m)->is_dead = true;
}

struct sim_client *job_oracle_listen(struct sim_node *node)
{
    struct sim_client *c = sim_client_new(o.sim, node->host.index);

    c->receive = receive_dead_letter;
    sim_client_subscribe(c, "dead", NULL);
    return c;
}

/* --- phases ----------------------------------------------------------------------------------- */

/* The stats do not show jobs between two shards, and max_work has begun for those on their way to a worker. */
static void empty_rings(const struct sim_node *node)
{
    while (node->ways.waiting > 0)
        sim_run(o.sim, 10 * SIM_US_NS);
}

void job_oracle_pause(struct sim_node *node)
{
    empty_rings(node);
    sim_node_pause(node);
}

void job_oracle_kill(struct sim_node *node)
{
    empty_rings(node);
    o.has_killed = true;
    (sim_happens(o.sim, 2) ? sim_node_crash : sim_node_stop)(node);
}

void job_oracle_balance(void)
{
    struct counts c = count_phase();
    int64_t published = o.count - o.first;
    int64_t taken = 0;
    int64_t on_wire = 0;
    int64_t unanswered = 0;
    int64_t lost_responses;

    for (const struct job *job = o.jobs + o.first; job < o.jobs + o.count; job++) {
        taken += job->taker != NULL;
        on_wire += job->on_wire;
        unanswered += job->taker != NULL && job->requester != NULL && !job->is_answered;
        if (job->taker == NULL && !job->is_dead && job->on_wire == 0)
            sim_log(&o.sim->trace, "job %d has not arrived", number_of(job));
    }
    lost_responses = c.handed_over + c.depth + c.lost + on_wire - published;
    if (lost_responses < 0 || lost_responses > unanswered || lost_responses > c.cut_off)
        sim_fail("%d jobs were published, but %d handed over, %d held, %d lost, %d on wires",
                 (int)published, (int)c.handed_over, (int)c.depth, (int)c.lost, (int)on_wire);
    if (taken > c.handed_over || taken < c.handed_over - c.gone) {
        sim_fail(
            "workers have got %d jobs, but %d were handed over, %d of them to workers that left",
            (int)taken, (int)c.handed_over, (int)c.gone);
    }
    if (!o.has_killed && on_wire > c.perhaps)
        sim_fail("%d jobs were lost on wires, but only %d count as perhaps lost", (int)on_wire,
                 (int)c.perhaps);
}

void job_oracle_end(void)
{
    int64_t unread = count_phase().handed_over; /* by workers that left at that moment */

    job_oracle_balance();
    for (const struct job *job = o.jobs + o.first; job < o.jobs + o.count; job++)
        unread -= job->taker != NULL;
    for (const struct job *job = o.jobs + o.first; job < o.jobs + o.count; job++) {
        if (job->taker == NULL && (o.promises & JOBS_NONE_LOST) != 0)
            sim_fail("job %d has reached no worker", number_of(job));
        if (job->taker == NULL && !job->is_dead && (o.promises & JOBS_DEAD_LETTERS) != 0)
            sim_fail("job %d has not become a dead letter", number_of(job));
        if (job->requester != NULL && !job->requester->is_gone && !job->is_answered &&
            (o.promises & JOBS_ALL_ANSWERED) != 0 &&
            (job->taker == NULL ? --unread < 0 : job->has_response))
            sim_fail("job %d has got no answer", number_of(job));
    }
    if ((o.promises & JOBS_NONE_LOST) != 0 && count_phase().perhaps_jobs > 0)
        sim_fail("%d jobs count as perhaps lost", (int)count_phase().perhaps_jobs);
    if ((o.promises & JOBS_ALL_FINISHED) != 0 && count_phase().unfinished > 0)
        sim_fail("%d jobs have timed out or lost their worker", (int)count_phase().unfinished);
}

void job_oracle_begin(unsigned promises)
{
    o.before = (struct counts){0};
    o.before = count_phase();
    o.promises = promises;
    o.first_in_order = UINT_MAX;
    o.first = o.count;
    o.has_killed = false;
    o.has_restricted = false;
    for (const struct job_worker *w = o.workers; w < o.workers + JOB_WORKERS_MAX; w++)
        o.has_restricted |= job_worker_is_there(w) && w->kind == WORKER_RESTRICTED;
}

void job_oracle_init(struct sim *sim, unsigned max_in_flight)
{
    o = (struct oracle){
        .sim = sim, .max_in_flight = max_in_flight, .jobs = calloc(JOBS_MAX, sizeof *o.jobs)};
    assert(o.jobs != NULL && sim->node_count <= JOB_NODES_MAX);
    sim->after_turn = copy_counters;
    sim->on_line_end = watch_wire;
}

void job_oracle_fini(struct workload_report *report)
{
    report->published = o.count;
    for (struct job *job = o.jobs; job < o.jobs + o.count; job++) {
        sim_unset(o.sim, &job->finish);
        report->received += job->taker != NULL;
    }
    report->lost = report->published - report->received;
    o.sim->after_turn = NULL;
    o.sim->on_line_end = NULL;
    free(o.jobs);
}
