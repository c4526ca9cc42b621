/* Nodes and lookup daemons start in any order, some with the old password of the cluster and some with the new one.
 * They must end as one cluster, or as one cluster and nodes that say that they are alone. */
#include "tests/sim/sim.h"

#include <criterion/criterion.h>

#define SEEDS 300
#define START_NS_MAX (45 * SIM_SECOND_NS) /* some nodes have started alone by then */

static const char *const passwords[] = {"old", "new"};

static void name_password(struct sim *sim, unsigned host, const char *password)
{
    struct sim_node *node = &sim->nodes[host];

    if (host < sim->node_count) {
        node->options.cluster_user = (char *)(uintptr_t)"ruth";
        node->options.cluster_password = (char *)(uintptr_t)password;
    } else if (sim_below(sim, 4) > 0) { /* the others let everybody in */
        sim->lookupds[host - sim->node_count].options.user = "ruth";
        sim->lookupds[host - sim->node_count].options.password = password;
    }
}

static struct sim *unstarted_sim(uint64_t seed)
{
    static const enum sim_joining ways[] = {JOIN_NAME, JOIN_RING, JOIN_ALL, JOIN_LOOKUPD};
    struct sim_options options = {.seed = seed,
                                  .nodes = 1 + (unsigned)(seed % 5),
                                  .joining = ways[seed / 5 % 4],
                                  .lookupds = (unsigned)(seed / 20 % 3),
                                  .is_down = true};

    if (options.joining == JOIN_LOOKUPD && options.lookupds == 0)
        options.lookupds = 1;
    return sim_new(&options);
}

/* All start at the same moment, or one after another in random order. */
static void start_all(struct sim *sim)
{
    uint64_t longest = sim_below(sim, 3) == 0 ? SIM_MS_NS : START_NS_MAX / sim->host_count;

    while (true) {
        unsigned down = 0;
        unsigned chosen = 0;

        for (unsigned i = 0; i < sim->host_count; i++) {
            if (!sim_host_runs(sim->hosts[i]) && sim_below(sim, ++down) == 0)
                chosen = i;
        }
        if (down == 0)
            return;
        sim_host_start(sim->hosts[chosen]);
        sim_run(sim, sim_between(sim, 0, longest));
    }
}

/* It serves clients, and neither the log nor a metric says that others are missing. */
static bool is_content(const struct sim_node *node)
{
    return node->cluster.admission.is_ready &&
           node->cluster.admission.state == ADMISSION_ACCEPTED &&
           dial_targets_count_unreachable(&node->cluster.dial_targets) == 0;
}

/* Any two nodes that believe that all is well have a route to each other. */
static const char *joining_flaw(struct sim *sim)
{
    for (unsigned i = 0; i < sim->node_count; i++) {
        for (unsigned k = 0; k < i; k++) {
            const struct sim_node *a = &sim->nodes[i], *b = &sim->nodes[k];

            if (is_content(a) && is_content(b) && sim_node_route(a, b) == NULL)
                return sim_flaw("%s (%s) and %s (%s) do not know each other, and do not say so",
                                a->host.name, a->options.cluster_password, b->host.name,
                                b->options.cluster_password);
        }
    }
    return NULL;
}

static unsigned count_ready(const struct sim *sim)
{
    unsigned count = 0;

    for (unsigned i = 0; i < sim->node_count; i++)
        count += sim->nodes[i].cluster.admission.is_ready;
    return count;
}

Test(joining, ends_as_one_cluster_and_nodes_that_say_that_they_are_alone)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct sim *sim = unstarted_sim(seed);

        for (unsigned i = 0; i < sim->host_count; i++)
            name_password(sim, i, passwords[sim_below(sim, 2)]);
        start_all(sim);
        sim_run_seconds(sim, 60);
        cr_expect_null(joining_flaw(sim), "seed %u: %s", (unsigned)seed, joining_flaw(sim));
        if (sim->options.joining != JOIN_LOOKUPD)
            cr_expect_gt(count_ready(sim), 0, "seed %u: nobody serves clients", (unsigned)seed);
        sim_free(sim);
    }
}

Test(joining, ends_as_one_cluster_with_one_password)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct sim *sim = unstarted_sim(seed);

        for (unsigned i = 0; i < sim->host_count; i++)
            name_password(sim, i, "same");
        start_all(sim);
        cr_expect(sim_run_until(sim, sim_mesh_is_full, 20) >= 0, "seed %u: %s", (unsigned)seed,
                  sim_mesh_flaw(sim));
        sim_run_seconds(sim, 40);
        cr_expect_eq(count_ready(sim), sim->node_count, "seed %u", (unsigned)seed);
        cr_expect_null(joining_flaw(sim), "seed %u: %s", (unsigned)seed, joining_flaw(sim));
        sim_free(sim);
    }
}

/* --- a ready node refuses a new one ----------------------------------------------------------- */

#define CHANGE_SEEDS 24
#define OLD_NODES 3

/* The first OLD_NODES run with the old password. The lookup daemon lets everybody in, so it protects nobody. */
static struct sim *running_sim(uint64_t seed, unsigned nodes)
{
    static const enum sim_joining ways[] = {JOIN_NAME, JOIN_LOOKUPD, JOIN_ALL};
    enum sim_joining joining = ways[seed % 3];
    struct sim *sim = sim_new(&(struct sim_options){.seed = seed,
                                                    .nodes = nodes,
                                                    .joining = joining,
                                                    .lookupds = joining == JOIN_LOOKUPD,
                                                    .is_down = true});

    for (unsigned i = nodes; i < sim->host_count; i++)
        sim_host_start(sim->hosts[i]);
    for (unsigned i = 0; i < OLD_NODES; i++) {
        name_password(sim, i, "old");
        sim_node_start(&sim->nodes[i]);
    }
    sim_run_seconds(sim, 15);
    cr_assert_eq(count_ready(sim), OLD_NODES, "seed %u", (unsigned)seed);
    return sim;
}

static bool takes_clients(const struct sim *sim, unsigned node)
{
    return sim_node_runs(&sim->nodes[node]) && sim->nodes[node].cluster.admission.is_ready;
}

/* Each ready node has a subscriber. Publishes on each, and returns how many messages are missing. */
static unsigned count_lost_in_a_round(struct sim *sim)
{
    sim_hosts ready = 0;
    unsigned lost = 0;

    for (unsigned i = 0; i < sim->node_count; i++) {
        if (!takes_clients(sim, i))
            continue;
        ready |= sim_bit(i);
        if (sim_client_of(sim, sim_bit(i))->sub_count == 0)
            sim_subscribe(sim, sim_bit(i), "news");
    }
    sim_run_seconds(sim, 0.25);
    for (unsigned from = 0; from < sim->node_count; from++) {
        if ((ready & sim_bit(from)) == 0)
            continue;
        sim_publish(sim, sim_bit(from), "news", "hi");
        sim_run_seconds(sim, 0.25);
        for (unsigned to = 0; to < sim->node_count; to++)
            lost += (ready & sim_bit(to)) != 0 &&
                    strcmp(sim_delivered(sim, sim_bit(to)), "news hi") != 0;
    }
    return lost;
}

static unsigned count_lost_within(struct sim *sim, uint64_t seconds)
{
    uint64_t end_ns = sim->now_ns + seconds * SIM_SECOND_NS;
    unsigned lost = 0;

    while (sim->now_ns < end_ns)
        lost += count_lost_in_a_round(sim);
    return lost;
}

/* Two nodes start with the new password. The others read it one after another, as Kubernetes updates their files. */
Test(joining, password_that_is_replaced_in_one_step_loses_no_message)
{
    for (uint64_t seed = 1; seed <= CHANGE_SEEDS; seed++) {
        struct sim *sim = running_sim(seed, OLD_NODES + 2);
        unsigned first = sim_below(sim, OLD_NODES);
        unsigned lost = 0;

        for (unsigned i = OLD_NODES; i < sim->node_count; i++) {
            name_password(sim, i, "new");
            sim_node_start(&sim->nodes[i]);
        }
        for (unsigned i = 0; i < OLD_NODES; i++) {
            lost += count_lost_within(sim, 1 + sim_below(sim, 50));
            cr_expect_eq(count_ready(sim), OLD_NODES, "seed %u", (unsigned)seed);
            name_password(sim, (first + i) % OLD_NODES, "new");
        }
        lost += count_lost_within(sim, 20);
        cr_expect_eq(lost, 0, "seed %u: %u messages are lost", (unsigned)seed, lost);
        cr_expect_eq(count_ready(sim), sim->node_count, "seed %u", (unsigned)seed);
        sim_free(sim);
    }
}

/* The first node has read a wrong password, and keeps running. The others restart: in turn, or together. */
Test(joining, one_broken_node_does_not_block_the_others_for_ever)
{
    for (uint64_t seed = 1; seed <= 6; seed++) {
        struct sim *sim = running_sim(seed, OLD_NODES);

        name_password(sim, 0, "wrong");
        for (unsigned i = 1; i < OLD_NODES; i++) {
            sim_node_stop(&sim->nodes[i]);
            sim_node_start(&sim->nodes[i]);
            if (seed % 2 == 0 && i + 1 < OLD_NODES)
                continue;
            sim_run_seconds(sim, 280);
            if (i == 1 || seed % 2 == 0)
                cr_expect_not(takes_clients(sim, i), "seed %u", (unsigned)seed);
            sim_run_seconds(sim, 60);
            cr_expect_eq(count_ready(sim), OLD_NODES, "seed %u", (unsigned)seed);
        }
        cr_expect_not_null(sim_node_route(&sim->nodes[1], &sim->nodes[2]));
        cr_expect_eq(sim->nodes[0].cluster.admission.state, ADMISSION_REFUSED,
                     "seed %u: the broken node must say that it is alone", (unsigned)seed);
        sim_free(sim);
    }
}

Test(joining, nodes_that_restart_together_with_a_broken_one_serve_clients_as_one_cluster)
{
    for (uint64_t seed = 1; seed <= CHANGE_SEEDS; seed++) {
        struct sim *sim = running_sim(seed, OLD_NODES);

        for (unsigned i = 0; i < OLD_NODES; i++)
            sim_node_stop(&sim->nodes[i]);
        name_password(sim, OLD_NODES - 1, "wrong");
        for (unsigned i = 0; i < OLD_NODES; i++)
            sim_node_start(&sim->nodes[i]);
        sim_run_seconds(sim, 60);
        cr_expect_gt(count_ready(sim), 0, "seed %u", (unsigned)seed);
        cr_expect_eq(count_lost_in_a_round(sim), 0, "seed %u", (unsigned)seed);
        sim_free(sim);
    }
}
