#include "tests/sim/workload.h"

#include "lib/nats/subject.h"
#include "tests/sim/faults.h"
#include "tests/sim/losses.h"
#include "tests/sim/pick.h"
#include "tests/sim/sim.h"

#include <assert.h>
#include <stdio.h>

#define NODES_MIN 2
#define NODES_MAX 12
#define SIM_SHARDS_MAX 3
#define LOOKUPDS_MAX 3

/* Limits in virtual seconds. */
#define FORM_SECONDS 7.0 /* too short for gossip to replace a forgotten introduction */
#define SETTLE_SECONDS 2.0
#define REGISTER_SECONDS 4.0 /* a failed dial, a pause, and a successful dial */
#define HEAL_SECONDS 40.0
#define FORGET_SECONDS 90.0
#define QUIET_SECONDS 120.0

#define EXACT_PUBLISHES 22
#define WORKERS 6
#define PROMISED_PUBLISHES 22
#define BACKLOG_PUBLISHES 10
#define PUBLISHES_PER_FAULT 8
#define SLOW_CLIENTS 3
#define SLOW_CHANGES 60

#define SUBJECT_COUNT 8
#define PATTERN_COUNT 12
#define UNUSED_SUBJECT "nobody.is.here"

static const char *const subjects[SUBJECT_COUNT] = {"a",     "a.b",   "a.c",   "b.a",
                                                    "a.b.c", "b.b.c", "c.a.b", "orders.eu.paid"};
static const char *const patterns[PATTERN_COUNT] = {"a",   "a.b",   "a.*",      "a.>",
                                                    "*.b", "b.b.c", "*.*",      "c.>",
                                                    ">",   "*.b.c", "orders.>", "orders.*.paid"};

static const char *const queues[SIM_QUEUES] = {"q0", "q1", "q2", "q3"};

#define SERVICE_COUNT 3
static const char *const services[SERVICE_COUNT] = {"orders", "stock", "mail"};

/* --- random choices -------------------------------------------------------------------------------- */

static unsigned present_clients(const struct sim *sim)
{
    unsigned count = 0;

    for (unsigned i = 0; i < sim->client_count; i++)
        count += !sim->clients[i]->is_gone;
    return count;
}

static size_t pick_size(struct sim *sim)
{
    if (sim_happens(sim, 40))
        return (size_t)sim_between(sim, 5000, 70000);
    return sim_below(sim, 200);
}

/* --- clients --------------------------------------------------------------------------------------- */

static void subscribe_randomly(struct sim *sim, struct sim_client *c)
{
    const char *pattern = patterns[sim_below(sim, PATTERN_COUNT)];
    const char *queue = sim_happens(sim, 2) ? queues[sim_below(sim, SIM_QUEUES)] : NULL;

    sim_client_subscribe(c, pattern, queue);
}

/* Subscribes as an instance of a service does. */
static void subscribe_as_service(struct sim *sim, struct sim_client *c)
{
    char pattern[64];

    snprintf(pattern, sizeof pattern, "$SRV.PING.%s.%u", services[sim_below(sim, SERVICE_COUNT)],
             c->index);
    sim_client_subscribe(c, pattern, NULL);
}

static void unsubscribe_randomly(struct sim *sim, struct sim_client *c)
{
    unsigned begin = c->sub_count == 0 ? 0 : sim_below(sim, c->sub_count);

    for (unsigned i = 0; i < c->sub_count; i++) {
        unsigned sid = 1 + (begin + i) % c->sub_count;

        if (!c->subs[sid - 1].is_ended) {
            sim_client_unsubscribe(c, sid);
            return;
        }
    }
}

static void add_client(struct sim *sim)
{
    struct sim_node *node = sim_pick_node(sim, HOST_UP);
    struct sim_client *c;

    if (node == NULL)
        return;
    c = sim_client_new(sim, node->host.index);
    if (sim_happens(sim, 2))
        sim_client_join(c, sim_below(sim, SIM_ACCOUNTS), sim_happens(sim, 2));
    c->responds = sim_happens(sim, 3);
    /* With affinity, a group loses messages if its only near member is a publisher without echo. */
    if (sim->options.queue_affinity == AFFINITY_NONE && sim_happens(sim, 4))
        sim_client_disable_echo(c);
    for (unsigned i = sim_below(sim, 4); i > 0; i--)
        subscribe_randomly(sim, c);
    if (sim->lookupd_count > 0 && sim_happens(sim, 3))
        subscribe_as_service(sim, c);
}

/* The node delivers these together, if their subjects match the same patterns. */
static void publish_many_subjects(struct sim *sim, struct sim_client *c)
{
    for (unsigned left = 2 + sim_below(sim, 6); left-- > 0;) {
        c->is_gathering = left > 0;
        sim_oracle_publish(c, subjects[sim_below(sim, SUBJECT_COUNT)], NULL, pick_size(sim));
    }
}

static void publish_randomly(struct sim *sim)
{
    struct sim_client *c = sim_pick_client(sim);
    const char *subject = subjects[sim_below(sim, SUBJECT_COUNT)];
    unsigned count = sim_happens(sim, 4) ? 1 + sim_below(sim, 6) : 1;

    if (c == NULL)
        return;
    if (sim_happens(sim, 8))
        sim_node_move_client(c->socket.node, &c->socket);
    if (sim_happens(sim, 20))
        sim_oracle_request(c, UNUSED_SUBJECT, 20);
    else if (sim_happens(sim, 4))
        sim_oracle_request(c, subject, sim_below(sim, 100));
    else if (sim_happens(sim, 4))
        publish_many_subjects(sim, c);
    else
        for (; count > 0; count--) /* messages to one subject in a row are delivered together */
            sim_oracle_publish(c, subject, NULL, pick_size(sim));
}

/* Clients connect, leave, subscribe and unsubscribe. */
static void change_clients(struct sim *sim)
{
    struct sim_client *c = sim_pick_client(sim);

    switch (sim_below(sim, 5)) {
    case 0:
        if (present_clients(sim) < 3 * sim->node_count)
            add_client(sim);
        break;
    case 1:
        if (c != NULL && present_clients(sim) > sim->node_count)
            sim_client_leave(c);
        break;
    case 2:
        if (c != NULL)
            unsubscribe_randomly(sim, c);
        break;
    default:
        if (c != NULL)
            subscribe_randomly(sim, c);
        break;
    }
}

/* --- phases ---------------------------------------------------------------------------------------- */

static double wait_until(struct sim *sim, bool (*is_true)(struct sim *),
                         const char *(*why)(struct sim *), double seconds)
{
    double took = sim_run_until(sim, is_true, seconds);

    if (took < 0)
        sim_fail("after %.1f s: %s", seconds, why(sim));
    return took;
}

/* Waits until nothing is in flight. */
static void wait_until_quiet(struct sim *sim)
{
    if (sim_run_until(sim, sim_is_quiet, QUIET_SECONDS) < 0)
        sim_fail("messages are still in flight after %.1f s", QUIET_SECONDS);
}

static double wait_until_known(struct sim *sim, double seconds)
{
    return wait_until(sim, sim_all_is_known, sim_knowledge_flaw, seconds);
}

/* Waits after one of all nodes has started. A large cluster takes no longer as a whole than a small one. */
static void pause_between_nodes(struct sim *sim, uint64_t most_ns)
{
    if (sim->node_count > SIM_SMALL_MAX)
        most_ns = most_ns * NODES_MAX / sim->node_count;
    sim_run(sim, sim_between(sim, 0, most_ns));
}

/* Starts nodes one by one or all at once, and lookup daemons before or after them. */
static void start_cluster(struct sim *sim)
{
    bool at_once = sim_happens(sim, 2);
    bool daemons_first = sim_happens(sim, 2);

    if (daemons_first)
        faults_start_all_lookupds(sim);
    for (unsigned i = 0; i < sim->node_count; i++) {
        if (!sim_happens(sim, 4))
            sim->nodes[i].shard_count = 1;
        else
            sim->nodes[i].shard_count = 2 + sim_below(sim, SIM_SHARDS_MAX - 1);
        sim_node_start(&sim->nodes[i]);
        if (!at_once)
            pause_between_nodes(sim, 400 * SIM_MS_NS);
    }
    faults_start_all_lookupds(sim);
}

static void run_exact_phase(struct sim *sim)
{
    struct sim_losses before = sim_losses_counted(sim);
    struct sim_losses after;

    sim->oracle.is_exact = true;
    for (unsigned i = 0; i < EXACT_PUBLISHES; i++) {
        publish_randomly(sim);
        sim_run(sim, sim_between(sim, 0, 10 * SIM_MS_NS));
    }
    wait_until_quiet(sim);
    sim_oracle_settle(sim);
    sim->oracle.is_exact = false;
    after = sim_losses_counted(sim);
    /* Without users, every member of a queue group may receive every subject. */
    if (after.lost - before.lost != (sim->options.has_users ? after.refused - before.refused : 0))
        sim_fail("all messages have arrived, but the nodes count some as lost");
}

/* --- queue groups whose members come and go -------------------------------------------------------- */

struct worker_group {
    unsigned account;
    const char *subject;
    const char *queue;
    struct sim_client *workers[WORKERS]; /* the first one stays */
};

static struct sim_client *add_worker(struct sim *sim, const struct worker_group *group)
{
    struct sim_client *c = sim_client_new(sim, sim_pick_node(sim, HOST_UP)->host.index);
    const char *pattern = patterns[sim_below(sim, PATTERN_COUNT)];

    if (!subject_matches(bytes_of_str(pattern), bytes_of_str(group->subject)))
        pattern = group->subject;
    sim_client_join(c, group->account, sim_happens(sim, 2));
    if (!sim_client_may_receive(c, pattern))
        pattern = ">"; /* it may subscribe to more than it may receive */
    c->responds = sim_happens(sim, 2);
    sim_client_subscribe(c, pattern, group->queue);
    return c;
}

/* Lets a worker leave without losing messages. Returns its replacement, or the same worker. */
static struct sim_client *retire_worker(struct sim *sim, const struct worker_group *group,
                                        struct sim_client *c)
{
    if (!sim_client_is_usable(c) || c->subs[0].is_ended)
        return add_worker(sim, group);
    switch (sim_below(sim, 4)) {
    case 0:
        sim_client_unsubscribe(c, 1);
        break;
    case 1:
        if (c->subs[0].max == 0)
            sim_client_unsubscribe_after(c, 1, 1 + sim_below(sim, 4));
        break;
    case 2:
        sim_client_drain(c);
        break;
    default:
        if (c->output.len == 0)
            sim_client_finish(c);
        break;
    }
    return c;
}

static void publish_to_group(struct sim *sim, const struct worker_group *group)
{
    struct sim_client *c = group->workers[sim_below(sim, WORKERS)];

    for (unsigned i = 0; i < 8 && (!sim_client_is_usable(c) || c->account != group->account); i++)
        c = sim_pick_client(sim);
    if (!sim_client_is_usable(c) || c->account != group->account)
        c = group->workers[0];
    for (unsigned count = 1 + sim_below(sim, 4); count > 0; count--) {
        if (sim_happens(sim, 4))
            sim_oracle_request(c, group->subject, 20);
        else
            sim_oracle_publish(c, group->subject, NULL, pick_size(sim));
    }
}

/* Returns bytes a second. The slowest line decides how long a phase takes, and a large cluster has many. */
static uint64_t pick_slow_rate(struct sim *sim)
{
    return sim_between(sim, 10000, 100000) * (sim->node_count > SIM_SMALL_MAX ? 10 : 1);
}

/* Slows down one node's lines and fills them, so that PINGs and PONGs are late. No route may close because of that. */
static void fill_slow_lines(struct sim *sim, const struct worker_group *group)
{
    unsigned from = group->workers[0]->socket.node->host.index;

    for (unsigned to = 0; to < sim->node_count; to++)
        sim->network.bytes_a_second[from][to] = pick_slow_rate(sim);
    for (unsigned i = 0; i < BACKLOG_PUBLISHES; i++)
        sim_oracle_publish(group->workers[0], group->subject, NULL, 50000);
}

/* Stops a whole node in order with its workers, unless the worker that stays is there. */
static void stop_node_of_group(struct sim *sim, const struct worker_group *group)
{
    struct sim_node *node = sim_pick_node(sim, HOST_UP);

    if (node != group->workers[0]->socket.node)
        sim_node_leave(node);
}

/* One node reloads its users, with or without restrictions. */
static void reload_random_node(struct sim *sim)
{
    struct auth *auths[] = {sim->users.auth, sim->users.lax_auth};

    if (sim->users.auth != NULL)
        sim_node_reload(sim_pick_node(sim, HOST_UP), auths[sim_below(sim, 2)]);
}

static void reload_all(struct sim *sim)
{
    for (unsigned i = 0; i < sim->node_count && sim->users.auth != NULL; i++)
        sim_node_reload(&sim->nodes[i], sim->users.auth);
}

static void run_leave_phase(struct sim *sim)
{
    unsigned stops_at = sim_below(sim, 3 * PROMISED_PUBLISHES);
    struct worker_group group = {.account = sim_below(sim, SIM_ACCOUNTS),
                                 .subject = subjects[sim_below(sim, SUBJECT_COUNT)],
                                 .queue = queues[sim_below(sim, SIM_QUEUES)]};

    for (unsigned i = 0; i < WORKERS; i++)
        group.workers[i] = add_worker(sim, &group);
    wait_until_known(sim, SETTLE_SECONDS);
    sim_oracle_promise(sim);
    if (sim_happens(sim, 4))
        fill_slow_lines(sim, &group);
    for (unsigned i = 0; i < PROMISED_PUBLISHES; i++) {
        unsigned at = 1 + sim_below(sim, WORKERS - 1);

        publish_to_group(sim, &group);
        if (i == stops_at)
            stop_node_of_group(sim, &group);
        if (sim_happens(sim, 10))
            reload_random_node(sim);
        if (sim_happens(sim, 2))
            group.workers[at] = retire_worker(sim, &group, group.workers[at]);
        sim_run(sim, sim_happens(sim, 2) ? 0 : sim_between(sim, 0, 2 * SIM_MS_NS));
    }
    wait_until_quiet(sim);
    sim_oracle_settle(sim);
    faults_restore_lines(sim);
    for (unsigned i = 0; i < WORKERS; i++)
        sim_client_leave(group.workers[i]);
    reload_all(sim);
    faults_start_all_nodes(sim);
    wait_until_known(sim, FORM_SECONDS);
}

/* The subscriptions on one node change while its lines are full. So the others learn of them late, and not of each
 * change. */
static void run_slow_phase(struct sim *sim)
{
    unsigned slow = sim_pick_node(sim, HOST_UP)->host.index;
    struct sim_client *clients[SLOW_CLIENTS];

    for (unsigned i = 0; i < sim->node_count; i++) {
        if (sim->nodes[i].host.state == HOST_UP)
            sim_client_subscribe(sim_client_new(sim, i), "orders.eu.paid", NULL);
    }
    for (unsigned i = 0; i < SLOW_CLIENTS; i++)
        clients[i] = sim_client_new(sim, slow);
    wait_until_known(sim, SETTLE_SECONDS);
    for (unsigned to = 0; to < sim->node_count; to++)
        sim->network.bytes_a_second[slow][to] = pick_slow_rate(sim);
    for (unsigned i = 0; i < BACKLOG_PUBLISHES; i++)
        sim_oracle_publish(clients[0], "orders.eu.paid", NULL, 50000);
    for (unsigned i = 0; i < SLOW_CHANGES; i++) {
        struct sim_client *c = clients[sim_below(sim, SLOW_CLIENTS)];

        if (sim_happens(sim, 2))
            subscribe_randomly(sim, c);
        else
            unsubscribe_randomly(sim, c);
        if (sim_happens(sim, 4))
            publish_randomly(sim);
        sim_run(sim, sim_happens(sim, 2) ? 0 : sim_between(sim, 0, 200 * SIM_MS_NS));
    }
    wait_until_quiet(sim);
    sim_oracle_settle(sim);
    faults_restore_lines(sim);
    wait_until_known(sim, SETTLE_SECONDS);
}

/* Messages do not pass through lookup daemons: the cluster works the same without them. */
static void run_phase_without_lookupds(struct sim *sim)
{
    faults_stop_all_lookupds(sim);
    sim_run(sim, sim_between(sim, 0, 20 * SIM_SECOND_NS));
    for (unsigned i = 0; i < sim->node_count; i++)
        change_clients(sim);
    wait_until_known(sim, SETTLE_SECONDS);
    run_exact_phase(sim);
    faults_start_all_lookupds(sim);
    wait_until_known(sim, REGISTER_SECONDS);
}

static void run_fault_phase(struct sim *sim)
{
    unsigned faults = 3 + sim_below(sim, 10);

    faults_limit_routes(sim, sim_happens(sim, 2) ? FAULTS_FEW_BYTES : FAULTS_MANY_BYTES);
    for (unsigned i = 0; i < faults; i++) {
        faults_begin_one(sim);
        for (unsigned k = 0; k < PUBLISHES_PER_FAULT; k++) {
            if (sim_happens(sim, 3))
                change_clients(sim);
            publish_randomly(sim);
            sim_run(sim, sim_between(sim, 0,
                                     sim_happens(sim, 10) ? 4 * SIM_SECOND_NS : 100 * SIM_MS_NS));
        }
    }
}

/* Restarts the nodes that have a configured cluster name, one after another, with another name. */
static void rename_cluster(struct sim *sim, char *name)
{
    for (unsigned i = 0; i < sim->node_count; i++) {
        struct sim_node *node = &sim->nodes[i];

        if (node->options.cluster_name[0] == '\0')
            continue;
        if (sim_node_runs(node))
            sim_node_stop(node);
        node->options.cluster_name = name;
        sim_node_start(node);
        pause_between_nodes(sim, 10 * SIM_SECOND_NS);
    }
}

/* Nodes without a configured name follow the others, each time. */
static void run_rename_phase(struct sim *sim)
{
    static char names[][8] = {"first", "second"};

    for (unsigned i = 0; i < sim->node_count && sim->options.has_made_up_name; i++) {
        if (i == 0 || sim_happens(sim, 3))
            sim->nodes[i].options.cluster_name = names[0];
    }
    for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++) {
        rename_cluster(sim, names[i]);
        wait_until_known(sim, HEAL_SECONDS);
    }
    for (unsigned i = 0; i < sim->node_count; i++)
        add_client(sim);
    wait_until_known(sim, SETTLE_SECONDS);
    run_exact_phase(sim);
}

static void disconnect_all_clients(struct sim *sim)
{
    for (unsigned i = 0; i < sim->client_count; i++)
        sim_client_leave(sim->clients[i]);
    wait_until_known(sim, SETTLE_SECONDS);
    wait_until_quiet(sim);
    if (sim_residue_flaw(sim) != NULL)
        sim_fail("after all clients left: %s", sim_residue_flaw(sim));
    if (sim_knowledge_residue_flaw(sim) != NULL)
        sim_fail("after all clients left: %s", sim_knowledge_residue_flaw(sim));
}

/* Waits until nodes have forgotten hosts that are gone. */
static void wait_until_forgotten(struct sim *sim)
{
    if (sim_run_until(sim, sim_dial_targets_are_exact, FORGET_SECONDS) < 0)
        sim_fail("after %.1f s: %s", FORGET_SECONDS, sim_dial_targets_flaw(sim));
}

/* Half of the clusters have lookup daemons; in most of those, nodes know nothing else. */
static void choose_lookupds(struct sim_options *options, struct random *random)
{
    uint32_t kind = random_below(random, 6);

    if (kind > 2)
        return;
    options->lookupds = 1 + random_below(random, LOOKUPDS_MAX);
    if (kind < 2)
        options->joining = JOIN_LOOKUPD;
}

static struct sim *sim_new_from_seed(const struct workload *workload)
{
    struct random random;
    struct sim_options options = {.seed = workload->seed,
                                  .is_down = true,
                                  .is_live = workload->is_live,
                                  .replay = workload->replay};

    random_init(&random, workload->seed * 2 + 1);
    options.nodes = workload->nodes != 0
                        ? workload->nodes
                        : NODES_MIN + random_below(&random, NODES_MAX - NODES_MIN + 1);
    options.is_unchecked = options.nodes > SIM_SMALL_MAX;
    options.joining = (enum sim_joining)random_below(&random, JOIN_CHAIN + 1);
    options.has_made_up_name = random_below(&random, 6) == 0;
    options.zones = random_below(&random, 4);
    options.queue_affinity = (enum queue_affinity)random_below(&random, AFFINITY_ZONE + 1);
    options.latency_ns = random_below(&random, 4) == 0 ? 20 * SIM_MS_NS : 0;
    options.window = random_below(&random, 4) == 0 ? 8 << 10 : 0;
    choose_lookupds(&options, &random);
    options.has_users = random_below(&random, 2) == 0;
    return sim_new(&options);
}

void workload_run(const struct workload *workload, struct workload_report *report)
{
    struct sim *sim = sim_new_from_seed(workload);

    *report = (struct workload_report){.nodes = sim->node_count};
    start_cluster(sim);
    report->formed_seconds = wait_until(sim, sim_mesh_is_full, sim_mesh_flaw, FORM_SECONDS);
    for (unsigned i = 0; i < 2 * sim->node_count; i++)
        add_client(sim);
    wait_until_known(sim, REGISTER_SECONDS); /* lookup daemons may have started last */
    run_exact_phase(sim);
    if (sim->lookupd_count > 0 && sim_happens(sim, 2))
        run_phase_without_lookupds(sim);
    run_leave_phase(sim);
    if (sim_happens(sim, 2))
        run_slow_phase(sim);
    run_fault_phase(sim);
    faults_end_all(sim);
    report->healed_seconds = wait_until_known(sim, HEAL_SECONDS);
    wait_until_quiet(sim);
    sim_oracle_settle(sim);
    for (unsigned i = 0; i < sim->node_count; i++)
        add_client(sim);
    wait_until_known(sim, SETTLE_SECONDS);
    run_exact_phase(sim);
    /* Not both: after a rename, lookup daemons introduce a node that restarts without a name to nobody. */
    if (workload->seed % 4 == 2) {
        disconnect_all_clients(sim);
        sim_losses_run(sim);
        wait_until_known(sim, HEAL_SECONDS);
    } else if (sim_happens(sim, 3)) {
        run_rename_phase(sim);
    }
    disconnect_all_clients(sim);
    wait_until_forgotten(sim);
    report->virtual_seconds = (double)sim->now_ns / 1e9;
    report->steps = sim->steps;
    report->published = sim->oracle.count;
    report->received = sim->oracle.received;
    report->lost = sim->oracle.lost;
    sim_free(sim);
}
