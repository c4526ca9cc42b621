#include "tests/sim/leaf_figure.h"

#include "tests/sim/sim.h"

#include <stdio.h>

enum { HUBS = 3, SUBJECTS = 10, REPEATS = 20, MESSAGE_BYTES = 100 };

#define NEVER_NS (INT64_C(1) << 60)

static struct sim *begin(unsigned leafs)
{
    struct sim *sim = sim_new(&(struct sim_options){.nodes = HUBS + leafs,
                                                    .seed = 1,
                                                    .joining = JOIN_LOOKUPD,
                                                    .is_down = true,
                                                    .is_unchecked = true});

    for (unsigned i = 0; i < sim->node_count; i++) {
        struct sim_node *node = &sim->nodes[i];

        if (i >= HUBS) {
            node->options.cluster_name = node->host.name;
            sim_leaf_begin(node, &sim->nodes[i % HUBS]);
        } else if (i > 0) {
            node->seeds[0] =
                (struct seed_url){.host = sim->nodes[0].host.name, .port = SIM_ROUTE_PORT};
            node->options.seeds.count = 1;
        }
    }
    for (unsigned i = 0; i < sim->node_count; i++) { /* PINGs would count, too */
        sim->nodes[i].options.ping_interval_ns = NEVER_NS;
        sim->nodes[i].options.cluster_ping_interval_ns = NEVER_NS;
    }
    for (unsigned i = 0; i + 1 < sim->node_count; i++)
        sim_node_start(&sim->nodes[i]);
    sim_run_seconds(sim, 20);
    return sim;
}

/* Returns the bytes that all nodes together have sent since the last call. */
static double bytes_since(struct sim *sim, uint64_t *before)
{
    uint64_t bytes;

    sim_run_seconds(sim, 5);
    bytes = sim->network.bytes_sent - *before;
    *before = sim->network.bytes_sent;
    return (double)bytes;
}

static void subscribe_all(struct sim *sim)
{
    for (unsigned i = HUBS; i + 1 < sim->node_count; i++) {
        struct sim_client *c = sim_client_new(sim, i);
        char subject[SIM_SUBJECT_MAX];

        sim_client_subscribe(c, "news", NULL);
        for (unsigned k = 1; k < SUBJECTS; k++) {
            snprintf(subject, sizeof subject, "site%04u.sensor%u", i, k);
            sim_client_subscribe(c, subject, NULL);
        }
    }
}

static void measure(unsigned leafs)
{
    struct sim *sim = begin(leafs);
    struct sim_client *c;
    uint64_t before = 0;
    double joined, subscribed, to_all, to_one;

    subscribe_all(sim);
    bytes_since(sim, &before);
    sim_node_start(&sim->nodes[sim->node_count - 1]);
    joined = bytes_since(sim, &before);
    c = sim_client_new(sim, HUBS);
    for (unsigned i = 0; i < REPEATS; i++) {
        char subject[SIM_SUBJECT_MAX];

        snprintf(subject, sizeof subject, "site0003.camera%02u", i);
        sim_client_subscribe(c, subject, NULL);
        sim_run_seconds(sim, 0.1);
    }
    subscribed = bytes_since(sim, &before) / (double)REPEATS;
    for (unsigned i = 0; i < REPEATS; i++)
        sim_oracle_publish(c, "news", NULL, MESSAGE_BYTES);
    to_all = bytes_since(sim, &before) / (double)REPEATS;
    for (unsigned i = 0; i < REPEATS; i++)
        sim_oracle_publish(c, "site0004.sensor1", NULL, MESSAGE_BYTES);
    to_one = bytes_since(sim, &before) / (double)REPEATS;
    printf("%u leaf nodes: %.0f bytes when one joins, %.0f for a new subject, %.0f for a message "
           "of 100 bytes to all, %.0f to "
           "one\n",
           leafs, joined, subscribed, to_all, to_one);
    sim_free(sim);
}

void figure_leafs(void)
{
    measure(10);
    measure(100);
}
