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
