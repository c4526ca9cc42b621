/* Clusters in a tree of three levels. Between clusters, each node has a connection of its own:
 *
 *     top      A === B
 *              |     |
 *     middle   C === D
 *              |     |
 *     bottom   E     F        two clusters
 *
 * To try more seeds: NATTER_SIM_SEEDS=1000 build/release/bin/test_sim_leafnodes */
#include "tests/sim/sim.h"

#include "node/auth/auth.h"
#include "node/config/permissions.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

enum { NODES = 6, CLIENTS = 12, MESSAGES = 60, SEEDS = 12 };

#define SETTLE_SECONDS 15 /* lost connections are noticed after 9 seconds, and dialled again */

static const char *const subjects[] = {"a", "a.b", "a.c", "d"};
static const char *const patterns[] = {"a", "a.*", "a.b", ">", "d"};

static struct sim *plan(uint64_t seed)
{
    static const char *const clusters[NODES] = {"top", "top", "middle", "middle", "e", "f"};
    struct sim *sim = sim_new(&(struct sim_options){
        .nodes = NODES, .seed = seed, .joining = JOIN_LOOKUPD, .is_down = true});

    for (unsigned i = 0; i < NODES; i++) {
        struct sim_node *node = &sim->nodes[i];

        node->options.cluster_name = (char *)(uintptr_t)clusters[i];
        if (i >= 2)
            sim_leaf_begin(node, &sim->nodes[i - 2]);
        if (i == 1 || i == 3) {
            node->seeds[0] =
                (struct seed_url){.host = sim->nodes[i - 1].host.name, .port = SIM_ROUTE_PORT};
            node->options.seeds.count = 1;
        }
    }
    return sim;
}

static struct sim *start(struct sim *sim)
{
    for (unsigned i = 0; i < NODES; i++)
        sim_node_start(&sim->nodes[i]);
    return sim;
}

static struct sim *begin(uint64_t seed)
{
    return start(plan(seed));
}

static void add_clients(struct sim *sim)
{
    for (unsigned i = 0; i < CLIENTS; i++) {
        struct sim_client *c = sim_client_new(sim, i % NODES);

        sim_client_subscribe(c, patterns[sim_below(sim, 5)], NULL);
        sim_client_subscribe(c, patterns[sim_below(sim, 5)], sim_below(sim, 2) == 0 ? "q0" : "q1");
    }
}

static void publish_everywhere(struct sim *sim)
{
    for (unsigned i = 0; i < MESSAGES; i++) {
        struct sim_client *c = sim->clients[sim_below(sim, sim->client_count)];

        if (!c->is_gone)
            sim_oracle_publish(c, subjects[sim_below(sim, 4)], NULL, 9);
        sim_run(sim, sim_between(sim, 0, 5 * SIM_MS_NS));
    }
}

/* All connections are up: each message reaches each subscriber and each queue group once. */
static void expect_exact(struct sim *sim)
{
    sim_run_seconds(sim, SETTLE_SECONDS);
    sim->oracle.is_exact = true;
    publish_everywhere(sim);
    sim_run_seconds(sim, 1);
    sim_oracle_settle(sim);
    sim->oracle.is_exact = false;
}

/* The oracle fails if a message arrives twice. */
static void break_something(struct sim *sim)
{
    struct sim_node *node = &sim->nodes[sim_below(sim, NODES)];

    switch (sim_below(sim, 4)) {
    case 0:
        sim_partition(sim, sim_bit(sim_below(sim, NODES)), sim_bit(node->host.index));
        break;
    case 1:
        sim_node_stop(node);
        publish_everywhere(sim);
        sim_node_start(node);
        break;
    case 2:
        sim_node_crash(node);
        publish_everywhere(sim);
        sim_node_start(node);
        break;
    default:
        sim_node_pause(node);
        publish_everywhere(sim);
        sim_node_resume(node);
    }
    publish_everywhere(sim);
    sim_run(sim, sim_between(sim, 0, SETTLE_SECONDS * SIM_SECOND_NS));
    publish_everywhere(sim);
    sim_heal(sim);
}

static uint64_t seed_count(void)
{
    const char *text = getenv("NATTER_SIM_SEEDS");

    return text == NULL ? SEEDS : strtoull(text, NULL, 10);
}

Test(leafnodes, tree_delivers_each_message_once_while_nodes_and_connections_fail)
{
    for (uint64_t seed = 1; seed <= seed_count(); seed++) {
        struct sim *sim = begin(seed);

        sim_run_seconds(sim, SETTLE_SECONDS);
        add_clients(sim);
        expect_exact(sim);
        for (unsigned i = 0; i < 3; i++)
            break_something(sim);
        add_clients(sim);
        expect_exact(sim);
        sim_free(sim);
    }
}

/* One member of the group stays. The others leave while messages are on their way to them, one after the other. */
Test(leafnodes, queue_group_in_a_tree_loses_no_message_while_members_leave)
{
    for (uint64_t seed = 1; seed <= seed_count(); seed++) {
        struct sim *sim = begin(seed);
        struct sim_client *members[NODES];
        unsigned sids[NODES];

        for (unsigned i = 0; i < NODES; i++) {
            members[i] = sim_client_new(sim, i);
            sim_client_subscribe(members[i], "jobs", NULL);
            sids[i] = sim_client_subscribe(members[i], "jobs", "q0");
        }
        sim_run_seconds(sim, SETTLE_SECONDS);
        sim_oracle_promise(sim);
        for (unsigned i = 0; i < MESSAGES; i++) {
            unsigned changing = (unsigned)(seed + 1 + sim_below(sim, NODES - 1)) % NODES;

            for (unsigned n = 0; n < NODES; n++)
                sim_oracle_publish(members[n], "jobs", NULL, 9);
            sim_run(sim, sim_between(sim, 0, SIM_MS_NS));
            if (sids[changing] != 0)
                sim_client_unsubscribe(members[changing], sids[changing]);
            sids[changing] =
                sids[changing] != 0 ? 0 : sim_client_subscribe(members[changing], "jobs", "q0");
            sim_run(sim, 5 * SIM_MS_NS);
        }
        sim_run_seconds(sim, 1);
        sim_oracle_settle(sim);
        sim_free(sim);
    }
}

/* On the left side, A becomes a leaf node of E, which is below it. The ring is broken at one place, and tried again
 * after 30 seconds. */
Test(leafnodes, ring_delivers_no_message_twice)
{
    for (uint64_t seed = 1; seed <= seed_count(); seed++) {
        struct sim *sim = begin(seed);

        for (unsigned i = 1; i < NODES; i += 2)
            sim_node_stop(&sim->nodes[i]);
        sim_node_stop(&sim->nodes[0]);
        sim_leaf_begin(&sim->nodes[0], &sim->nodes[4]);
        sim_node_start(&sim->nodes[0]);
        for (unsigned i = 0; i < 6; i++)
            sim_client_subscribe(sim_client_new(sim, i % 3 * 2), patterns[i % 5], NULL);
        for (unsigned i = 0; i < 10; i++) {
            publish_everywhere(sim);
            sim_run_seconds(sim, 5);
        }
        sim_free(sim);
    }
}

/* Returns how many connections between leaf nodes and hubs are up. */
static uint32_t count_connections(const struct sim *sim)
{
    uint32_t ends = 0;

    for (unsigned i = 0; i < NODES; i++)
        ends += leafnodes_count(&sim->nodes[i].leaf.leafnodes);
    return ends / 2;
}

/* Whether one more connection from <leaf> to <hub> leaves the tree as it is. */
static bool keeps_tree(unsigned leaf, unsigned hub)
{
    bool is_same_cluster = leaf == hub || (leaf / 2 == hub / 2 && leaf < 4);

    return is_same_cluster || hub + 2 == leaf;
}

/* Most of these rings enter a cluster at one node, and leave it at the other. */
Test(leafnodes, any_further_connection_delivers_no_message_twice)
{
    for (unsigned pair = 0; pair < NODES * NODES; pair++) {
        unsigned leaf = pair / NODES;
        unsigned hub = pair % NODES;
        struct sim *sim;

        if (keeps_tree(leaf, hub))
            continue;
        sim = plan(pair + seed_count());
        sim_leaf_begin(&sim->nodes[leaf], &sim->nodes[hub]);
        start(sim);
        add_clients(sim);
        for (unsigned i = 0; i < 4; i++) {
            sim_run_seconds(sim, SETTLE_SECONDS);
            publish_everywhere(sim);
            cr_expect_leq(count_connections(sim), 4, "n%u is a leaf node of n%u", leaf + 1,
                          hub + 1);
        }
        sim_free(sim);
    }
}

/* Hubs then hide the loop subjects of others from their leaf nodes. */
static void give_leaf_nodes_permissions(struct sim *sim)
{
    static struct permission_entry secret = {.subject = {.data = "secret", .len = 6}};
    static struct permissions permissions = {.publish_deny = {.entries = &secret, .count = 1}};
    static struct auth anyone = {.kind = AUTH_OPEN,
                                 .sole = {.name = "", .nkey = "", .permissions = &permissions}};

    for (unsigned i = 0; i < NODES; i++)
        sim->nodes[i].options.leaf_auth = &anyone;
}

Test(leafnodes, rings_of_leaf_nodes_with_permissions_are_broken)
{
    for (unsigned pair = 0; pair < NODES * NODES; pair++) {
        unsigned leaf = pair / NODES;
        unsigned hub = pair % NODES;
        struct sim *sim;

        if (keeps_tree(leaf, hub))
            continue;
        sim = plan(pair + seed_count());
        give_leaf_nodes_permissions(sim);
        sim_leaf_begin(&sim->nodes[leaf], &sim->nodes[hub]);
        start(sim);
        for (unsigned i = 0; i < 4; i++) {
            sim_run_seconds(sim, SETTLE_SECONDS);
            cr_expect_leq(count_connections(sim), 4, "n%u is a leaf node of n%u", leaf, hub);
        }
        sim_free(sim);
    }
}

Test(leafnodes, tree_of_leaf_nodes_with_permissions_is_no_ring)
{
    struct sim *sim = plan(seed_count());

    give_leaf_nodes_permissions(sim);
    start(sim);
    sim_run_seconds(sim, SETTLE_SECONDS);
    cr_expect_eq(count_connections(sim), 4);
    sim_free(sim);
}
