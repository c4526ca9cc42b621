#include "tests/sim/losses.h"

#include "tests/sim/faults.h"
#include "tests/sim/pick.h"
#include "tests/sim/sim.h"

#define SUBJECT "counted"
#define PUBLISHES 30
#define SIZE_MAX_BYTES 20000 /* all of them pass a slow line well within write_deadline */
#define SMALL_WINDOW_BYTES 8192
#define SLOW_BYTES_PER_SEC 200000

/* Until routes and clients that accept nothing are closed, and the rest of their output is given up. Closing can take a
 * little over 15 s, and the output then gets the 10 s of write_deadline. */
#define GIVE_UP_SECONDS 30.0

/* The subscribers of one node. */
struct audience {
    struct sim_client *witness; /* receives all that arrives at the node; NULL: the node is down */
    struct sim_client *other;   /* may stop reading; NULL: none */
};

struct sim_losses sim_losses_counted(struct sim *sim)
{
    struct sim_losses sum = {0};

    for (unsigned i = 0; i < sim->node_count; i++) {
        struct broker *broker = &sim->nodes[i].broker;

        if (!sim_node_runs(&sim->nodes[i]))
            continue;
        sum.perhaps += broker->losses.perhaps;
        for (struct account *a = broker->accounts.first; a != NULL; a = accounts_next(a)) {
            if (a == &broker->system)
                continue;
            sum.lost += usage_lost_total(&a->losses);
            sum.refused += a->losses.by_reason[LOSS_NO_QUEUE_MEMBER];
        }
    }
    return sum;
}

static struct sim_client *add_subscriber(struct sim *sim, unsigned node)
{
    struct sim_client *c = sim_client_new(sim, node);

    sim_client_subscribe(c, SUBJECT, NULL);
    return c;
}

/* No connection ends before the last message is published, so the publisher's node sends each message to all others. */
static void break_something(struct sim *sim, struct sim_node *from,
                            const struct audience *audiences)
{
    struct sim_node *to = sim_pick_node(sim, HOST_UP);
    struct sim_client *other = audiences[to->host.index].other;

    switch (sim_below(sim, 5)) {
    case 0:
        faults_limit_routes(sim, FAULTS_FEW_BYTES);
        sim->network.window = SMALL_WINDOW_BYTES;
        sim->network.bytes_a_second[from->host.index][to->host.index] = SLOW_BYTES_PER_SEC;
        break;
    case 1:
    case 2:
        sim_client_stall(other != NULL ? other : audiences[from->host.index].other, true);
        break;
    case 3:
        sim_network_cut(sim, from->host.index, to->host.index);
        break;
    default:
        if (to != from && other == NULL)
            sim_node_crash(to);
        break;
    }
}

static uint64_t count_missing(const struct sim *sim, const struct audience *audiences)
{
    uint64_t missing = 0;

    for (unsigned i = 0; i < sim->node_count; i++) {
        const struct audience *a = &audiences[i];
        uint32_t arrived = a->witness == NULL ? PUBLISHES : a->witness->subs[0].received;

        missing += PUBLISHES - arrived;
        if (a->other != NULL)
            missing += arrived - a->other->subs[0].received;
    }
    return missing;
}

/* A node that crashes takes its counters with it, so all begin at zero. */
static void reset_counters(struct broker *broker)
{
    memset(&broker->losses, 0, sizeof broker->losses);
    for (struct account *a = broker->accounts.first; a != NULL; a = accounts_next(a))
        memset(&a->losses, 0, sizeof a->losses);
}

void sim_losses_run(struct sim *sim)
{
    struct audience audiences[SIM_HOSTS_MAX] = {0};
    struct sim_node *from = sim_pick_node(sim, HOST_UP);
    size_t window = sim->network.window;
    struct sim_losses counted;
    uint64_t missing;

    for (unsigned i = 0; i < sim->node_count; i++) {
        if (!sim_node_runs(&sim->nodes[i]))
            continue;
        reset_counters(&sim->nodes[i].broker);
        audiences[i].witness = add_subscriber(sim, i);
        audiences[i].other =
            &sim->nodes[i] == from || sim_happens(sim, 2) ? add_subscriber(sim, i) : NULL;
    }
    if (sim_run_until(sim, sim_all_is_known, GIVE_UP_SECONDS) < 0)
        sim_fail("before counting losses: %s", sim_knowledge_flaw(sim));
    for (unsigned i = 0, faults = 1 + sim_below(sim, 3); i < PUBLISHES; i++) {
        if (i % 5 == 0 && i / 5 < faults)
            break_something(sim, from, audiences);
        sim_oracle_publish(audiences[from->host.index].witness, SUBJECT, NULL,
                           sim_below(sim, sim_happens(sim, 2) ? SIZE_MAX_BYTES : 100));
        sim_run(sim, sim_between(sim, 0, SIM_MS_NS));
    }
    sim_run_seconds(sim, GIVE_UP_SECONDS);
    counted = sim_losses_counted(sim);
    missing = count_missing(sim, audiences);
    if (missing < counted.lost || missing > counted.lost + counted.perhaps)
        sim_fail(
            "%llu messages are missing, but the nodes count %llu as lost and %llu as perhaps lost",
            (unsigned long long)missing, (unsigned long long)counted.lost,
            (unsigned long long)counted.perhaps);
    sim_oracle_settle(sim);
    faults_limit_routes(sim, FAULTS_MANY_BYTES);
    sim->network.window = window;
    faults_restore_lines(sim);
    sim_heal(sim);
    faults_start_all_nodes(sim);
}
