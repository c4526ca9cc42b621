#include "tests/sim/job_workload.h"

#include "lib/base/conf.h"
#include "node/config/read/auth_build.h"
#include "node/features/work_queues/rules.h"
#include "tests/sim/faults.h"
#include "tests/sim/job_oracle.h"
#include "tests/sim/pick.h"

#include <assert.h>
#include <stdio.h>

#define PHASES 4
#define MAX_WAIT_SECONDS 80
#define NOTICE_NS (13 * SIM_SECOND_NS) /* until nodes have closed their silent routes */
#define SETTLE_SECONDS 120
#define NO_LOSS (JOBS_NONE_LOST | JOBS_ALL_FINISHED | JOBS_ALL_ANSWERED)

struct run {
    struct sim *sim;
    struct conf *conf;
    struct auth *with[2]; /* equal, for reloads */
    struct auth *without;
    struct sim_node *plain; /* it lacks the rule for now, and has no workers; NULL: none */
};

/* --- jobs and workers ------------------------------------------------------------------------- */

/* Publishes for so long, in bursts. */
static void publish(struct run *run, uint64_t ns)
{
    struct sim *sim = run->sim;
    uint64_t pause_ns = 2 * SIM_MS_NS + ns / 12;

    for (uint64_t end_ns = sim->now_ns + ns; sim->now_ns < end_ns;) {
        struct sim_node *node = sim_pick_node(sim, HOST_UP);

        for (unsigned n = sim_happens(sim, 10) ? 15 : 1; n > 0 && node != NULL; n--)
            job_oracle_publish(node, sim_below(sim, 20));
        job_oracle_run(sim_between(sim, 0, sim_happens(sim, 2) ? pause_ns : pause_ns * 3));
    }
}

static struct job_worker *pick_worker(struct run *run)
{
    return job_oracle_worker(sim_below(run->sim, JOB_WORKERS_MAX));
}

/* True if there is a new worker for all jobs. */
static bool add_worker(struct run *run, struct job_worker *worker)
{
    struct sim_node *node = sim_pick_node(run->sim, HOST_UP);

    if (job_worker_is_there(worker) || node == NULL || node == run->plain)
        return false;
    job_worker_begin(worker, node,
                     sim_happens(run->sim, 4) ? (enum job_worker_kind)(1 + sim_below(run->sim, 2))
                                              : WORKER_FOR_ALL);
    return worker->kind == WORKER_FOR_ALL;
}

/* Afterwards at least two workers take all jobs, and none hangs. */
static void staff(struct run *run)
{
    unsigned count = 0;

    for (unsigned i = 0; i < JOB_WORKERS_MAX; i++) {
        struct job_worker *worker = job_oracle_worker(i);

        worker->hangs = false;
        count +=
            job_worker_is_there(worker) && !worker->is_leaving && worker->kind == WORKER_FOR_ALL;
    }
    for (unsigned tries = 0; count < 2 || tries < 2; tries++) {
        struct job_worker *worker = pick_worker(run);

        if (count < 2 && worker->kind != WORKER_FOR_ALL)
            job_worker_leave(worker);
        count += add_worker(run, worker);
        job_oracle_run(SIM_MS_NS);
    }
}

/* <node>: NULL for all. */
static void dismiss_workers(const struct sim_node *node)
{
    for (unsigned i = 0; i < JOB_WORKERS_MAX; i++) {
        struct job_worker *worker = job_oracle_worker(i);

        if (job_worker_is_there(worker) && (node == NULL || worker->client->socket.node == node))
            job_worker_leave(worker);
    }
}

static bool is_done(struct sim *sim)
{
    for (const struct sim_node *node = sim->nodes; node < sim->nodes + sim->node_count; node++) {
        if (job_oracle_depth(node) + job_oracle_in_flight(node) > 0)
            return false;
    }
    return sim_is_quiet(sim);
}

static void form_cluster(struct run *run)
{
    sim_heal(run->sim);
    faults_start_all_nodes(run->sim);
    if (sim_run_until(run->sim, sim_mesh_is_full, SETTLE_SECONDS) < 0)
        sim_fail("%s", sim_mesh_flaw(run->sim));
}

static void finish_jobs(struct run *run)
{
    uint64_t end_ns = run->sim->now_ns + SETTLE_SECONDS * SIM_SECOND_NS;

    form_cluster(run);
    staff(run);
    do {
        job_oracle_run(JOB_WORK_NS_MAX);
        if (run->sim->now_ns > end_ns)
            sim_fail("the jobs do not end");
    } while (!is_done(run->sim));
}

/* --- phases ----------------------------------------------------------------------------------- */

static void run_calm(struct run *run)
{
    job_oracle_begin(NO_LOSS);
    job_oracle_demand_order();
    for (unsigned i = 0; i < 4; i++)
        publish(run, sim_between(run->sim, 1, 500) * SIM_MS_NS);
}

static void change_workers(struct run *run, bool may_fail)
{
    for (unsigned i = 0; i < 12; i++) {
        struct job_worker *worker = pick_worker(run);
        unsigned what = sim_below(run->sim, may_fail ? 5 : 3);

        if (!job_worker_is_there(worker))
            add_worker(run, worker);
        else if (what == 0)
            sim_node_move_client(worker->client->socket.node, &worker->client->socket);
        else if (what <= 2)
            job_worker_leave(worker);
        else if (what == 3)
            worker->hangs = true;
        else
            sim_client_leave(worker->client);
        publish(run, sim_between(run->sim, 1, 300) * SIM_MS_NS);
    }
}

/* A job on its way to a worker that leaves returns to the queue, so later jobs can overtake it. */
static void run_shifts(struct run *run)
{
    job_oracle_begin(NO_LOSS);
    change_workers(run, false);
}

static void run_failures(struct run *run)
{
    job_oracle_begin(JOBS_ALL_ANSWERED);
    change_workers(run, true);
    publish(run, 2 * JOB_MAX_WORK_NS);
}

static void run_away(struct run *run)
{
    job_oracle_begin(NO_LOSS);
    publish(run, 100 * SIM_MS_NS);
    dismiss_workers(NULL);
    publish(run, SIM_SECOND_NS);
    job_oracle_demand_order();
    publish(run, 4 * SIM_SECOND_NS);
    job_oracle_run(SIM_SECOND_NS);
    job_oracle_balance();
    for (unsigned i = 0; i < 3; i++) {
        job_worker_begin(job_oracle_worker(i), sim_pick_node(run->sim, HOST_UP), WORKER_FOR_ALL);
        publish(run, SIM_SECOND_NS);
    }
}

static void run_overflow(struct run *run)
{
    struct sim *sim = run->sim;
    struct sim_client *listener = job_oracle_listen(sim_pick_node(sim, HOST_UP));

    job_oracle_begin(JOBS_ALL_FINISHED | JOBS_ALL_ANSWERED | JOBS_DEAD_LETTERS);
    dismiss_workers(NULL);
    job_oracle_run(SIM_SECOND_NS);
    for (unsigned i = 0; i < 30; i++) {
        job_oracle_publish(sim_pick_node(sim, HOST_UP), 20000);
        job_oracle_run(100 * SIM_MS_NS);
    }
    job_oracle_run((MAX_WAIT_SECONDS - 2) * SIM_SECOND_NS);
    finish_jobs(run);
    sim_client_leave(listener);
}

static bool drain_modules(struct sim_node *node, enum drain_stage stage)
{
    bool is_finished;

    sim_node_begin(node);
    is_finished = broker_drain_modules(node->shards[SHARD_HOME], stage);
    sim_node_end(node);
    return is_finished;
}

/* Follows node/runtime/lame_duck.c, which skips the waiting if the node has no clients. */
static void drain(struct run *run, struct sim_node *node)
{
    uint64_t end_ns;

    sim_node_begin_lame_duck(node);
    if (sim_happens(run->sim, 2))
        publish(run, sim_between(run->sim, 1, 500) * SIM_MS_NS);
    if (sim_happens(run->sim, 2)) { /* with drain_timeout */
        drain_modules(node, DRAIN_PORTS);
        publish(run, sim_between(run->sim, 1, 500) * SIM_MS_NS);
    }
    end_ns = run->sim->now_ns + JOB_MAX_WORK_NS;
    while (!drain_modules(node, DRAIN_CLIENTS)) {
        publish(run, 50 * SIM_MS_NS);
        if (run->sim->now_ns > end_ns)
            sim_fail("%s drains, but its workers still get jobs", node->host.name);
    }
    drain_modules(node, DRAIN_CLOSING);
    sim_node_leave(node);
}

static bool has_stopped(const struct sim *sim)
{
    for (unsigned i = 0; i < sim->node_count; i++) {
        if (sim->nodes[i].is_leaving)
            return false;
    }
    return true;
}

/* The node then sends jobs as a nats-server does. */
static void remove_rule(struct run *run)
{
    run->plain = sim_pick_node(run->sim, HOST_UP);
    dismiss_workers(run->plain);
    publish(run, 2 * JOB_WORK_NS_MAX);
    sim_node_reload(run->plain, run->without);
    for (unsigned i = sim_below(run->sim, 5); i < 5; i++)
        publish(run, 400 * SIM_MS_NS);
}

static void restore_rule(struct run *run)
{
    if (run->plain == NULL)
        return;
    sim_node_reload(run->plain, run->with[0]);
    run->plain = NULL;
    publish(run, 500 * SIM_MS_NS);
}

/* Workers come at once, and one route is late. A new node gives no credit until it is ready. */
static void start_again(struct run *run, struct sim_node *node, bool has_workers)
{
    struct sim *sim = run->sim;
    struct job_worker *worker = pick_worker(run);

    faults_start_all_nodes(sim);
    job_oracle_excuse(SIM_SECOND_NS);
    sim->network.bytes_a_second[sim_below(sim, sim->node_count)][node->host.index] = 3000;
    if (has_workers && !job_worker_is_there(worker))
        job_worker_begin(worker, node, WORKER_FOR_ALL);
    if (has_workers)
        staff(run);
    publish(run, 100 * SIM_MS_NS);
    faults_restore_lines(sim);
}

static void run_restart(struct run *run)
{
    struct sim *sim = run->sim;
    bool has_workers = !sim_happens(sim, 3);

    job_oracle_begin(NO_LOSS);
    if (!has_workers)
        dismiss_workers(NULL);
    if (sim->node_count >= 4 && sim_happens(sim, 2))
        remove_rule(run);
    for (unsigned i = 0; i < sim->node_count && sim->node_count > 1; i++) {
        if (&sim->nodes[i] == run->plain)
            continue;
        drain(run, &sim->nodes[i]);
        if (sim->node_count >= 4 && i + 1 < sim->node_count && &sim->nodes[i + 1] != run->plain &&
            sim_happens(sim, 3))
            drain(run, &sim->nodes[++i]); /* two at a time */
        while (!has_stopped(sim))
            publish(run, 20 * SIM_MS_NS);
        start_again(run, &sim->nodes[i], has_workers);
        while (!sim_mesh_is_full(sim))
            publish(run, 200 * SIM_MS_NS);
        publish(run, 200 * SIM_MS_NS);
    }
    restore_rule(run);
}

/* All nodes but one stop without a drain, so jobs pass through nodes that are about to stop. */
static void run_scale_down(struct run *run)
{
    struct sim *sim = run->sim;
    unsigned stays = sim_below(sim, sim->node_count);

    job_oracle_begin(NO_LOSS);
    dismiss_workers(NULL);
    job_oracle_run(SIM_SECOND_NS);
    for (unsigned i = 0; i < 100; i++)
        job_oracle_publish(sim_pick_node(sim, HOST_UP), 3000);
    job_oracle_run(SIM_SECOND_NS);
    for (unsigned i = 1; i < sim->node_count; i++) {
        unsigned index = (stays + i) % sim->node_count;

        sim->network.bytes_a_second[index][sim_below(sim, sim->node_count)] = 300000;
        sim_node_leave(&sim->nodes[index]);
        job_oracle_run(sim_between(sim, 0, 2 * sim->network.latency_ns));
    }
    while (!has_stopped(sim))
        job_oracle_run(20 * SIM_MS_NS);
    faults_restore_lines(sim);
    job_oracle_excuse(SIM_SECOND_NS); /* a new node gives no credit until it is ready */
}

static void run_reload(struct run *run)
{
    struct sim *sim = run->sim;

    job_oracle_begin(NO_LOSS);
    for (unsigned i = 0; i < 4; i++) {
        publish(run, 100 * SIM_MS_NS);
        sim_node_reload(sim_pick_node(sim, HOST_UP), run->with[i % 2]);
    }
    if (sim->node_count > 1)
        remove_rule(run);
    restore_rule(run);
}

static void run_kill(struct run *run)
{
    struct sim *sim = run->sim;

    job_oracle_begin(0);
    for (unsigned i = 0; i < 3; i++) {
        struct sim_node *node = sim_pick_node(sim, HOST_UP);

        publish(run, 200 * SIM_MS_NS);
        job_oracle_excuse(NOTICE_NS);
        job_oracle_kill(node);
        publish(run, sim_happens(sim, 2) ? 100 * SIM_MS_NS : NOTICE_NS);
        publish(run, 500 * SIM_MS_NS);
        sim_node_start(node);
        job_oracle_excuse(SIM_SECOND_NS);
        staff(run);
    }
    publish(run, NOTICE_NS);
}

static void run_partition(struct run *run)
{
    struct sim *sim = run->sim;
    struct sim_node *node = sim_pick_node(sim, HOST_UP);
    sim_hosts side = sim_below(sim, 1u << sim->node_count);
    unsigned what = sim_below(sim, 5);
    bool is_long = !sim_happens(sim, 3);

    job_oracle_begin(0);
    publish(run, 200 * SIM_MS_NS);
    job_oracle_excuse(what <= 1 ? 3 * NOTICE_NS : NOTICE_NS);
    if (what == 0)
        job_oracle_pause(node);
    else if (what == 1)
        sim_cut_one_way(sim, sim_bit(node->host.index), side);
    else
        sim_partition(sim, side, ~side);
    publish(run, is_long ? NOTICE_NS : SIM_SECOND_NS);
    for (unsigned i = 0; i < 4; i++)
        publish(run, 300 * SIM_MS_NS);
    if (what == 0)
        sim_node_resume(node);
    sim_heal(sim);
    job_oracle_excuse(SIM_SECOND_NS);
    publish(run, SIM_SECOND_NS);
    publish(run, NOTICE_NS);
}

/* --- a run ------------------------------------------------------------------------------------ */

static void configure(struct run *run, unsigned max_in_flight)
{
    struct auth_sources sources = {.no_auth_user = "any"};
    struct conf_error error;
    char text[512];

    snprintf(text, sizeof text,
             "authorization { users: [ {user: any, password: x}, {user: restricted, password: x, "
             "permissions: {subscribe: {deny: \"jobs.2\"}}} ] }\n"
             "work_queues: [ { subject: \"jobs.>\", group: workers, max_in_flight: %u, "
             "max_work: \"%ds\", max_wait: \"%ds\", max_pending: 400kb, dead_letter: dead } ]",
             max_in_flight, (int)(JOB_MAX_WORK_NS / SIM_SECOND_NS), MAX_WAIT_SECONDS);
    run->conf = conf_read_text(bytes_of_str(text), NULL, &error);
    assert(run->conf != NULL);
    sources.authorization = conf_find(conf_root(run->conf), "authorization");
    run->without = auth_build(&sources, &(struct auth_listener){0});
    sources.of_modules[0] = (struct module_option){"work_queues", work_queue_read,
                                                   conf_find(conf_root(run->conf), "work_queues")};
    for (unsigned i = 0; i < 2; i++)
        run->with[i] = auth_build(&sources, &(struct auth_listener){0});
}

void job_workload_run(const struct workload *workload, struct workload_report *report)
{
    static void (*const phases[])(struct run *run) = {
        run_calm,    run_shifts, run_failures, run_away,      run_overflow,  run_restart,
        run_restart, run_reload, run_kill,     run_partition, run_partition, run_scale_down};
    struct sim *sim =
        sim_new(&(struct sim_options){.nodes = 1 + (unsigned)(workload->seed % JOB_NODES_MAX),
                                      .seed = workload->seed,
                                      .joining = JOIN_ALL,
                                      .latency_ns = workload->seed % 3 == 0 ? 10 * SIM_MS_NS : 0,
                                      .is_unchecked = true,
                                      .is_down = true,
                                      .is_live = workload->is_live,
                                      .replay = workload->replay});
    unsigned max_in_flight = sim_happens(sim, 2) ? 1 : 2 + sim_below(sim, 4);
    struct run run = {.sim = sim};

    configure(&run, max_in_flight);
    job_oracle_init(sim, max_in_flight);
    for (struct sim_node *node = sim->nodes; node < sim->nodes + sim->node_count; node++) {
        node->options.auth = run.with[0];
        node->options.queue_member_timeout_ns = SIM_SECOND_NS;
        node->shard_count = 1 + sim_below(sim, 2);
        node->way_delay_ns = sim_happens(sim, 3) ? 2 * SIM_MS_NS : 0;
    }
    finish_jobs(&run);
    for (unsigned i = 0; i < PHASES; i++) {
        unsigned phase = sim_below(sim, sizeof phases / sizeof phases[0]);

        sim_log(&sim->trace, "phase %u begins", phase);
        phases[phase](&run);
        finish_jobs(&run);
        job_oracle_end();
    }
    *report = (struct workload_report){.nodes = sim->node_count,
                                       .virtual_seconds = (double)sim->now_ns / 1e9,
                                       .steps = sim->steps};
    job_oracle_fini(report);
    sim_free(sim);
    auth_free(run.with[0]);
    auth_free(run.with[1]);
    auth_free(run.without);
    conf_free(run.conf);
}
