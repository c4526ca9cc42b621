#include "tests/sim/figure.h"

#include "tests/sim/sim.h"

#include <stdio.h>
#include <stdlib.h>

#define FORM_SECONDS 60.0
#define POLL_NS SIM_MS_NS

static void subscribe_many(struct sim *sim, unsigned node, uint64_t first, uint64_t count)
{
    struct sim_client *c = sim_client_new(sim, node);
    struct sim_text text = {0};

    c->is_of_test = true;
    for (uint64_t i = first; i < first + count; i++) {
        char pattern[SIM_SUBJECT_MAX];
        char line[2 * SIM_SUBJECT_MAX];
        unsigned sid;

        snprintf(pattern, sizeof pattern, "orders.%llu.%llu", (unsigned long long)(i % 1000),
                 (unsigned long long)i);
        sid = sim_client_record_sub(c, pattern, NULL);
        snprintf(line, sizeof line, "SUB %s %u\r\n", pattern, sid);
        sim_text_add(&text, bytes_of_str(line));
    }
    sim_client_say(c, bytes_of(text.data, text.len));
    sim_text_fini(&text);
}

/* The sum of all nodes' known interest: a cheap check before the exact one. */
static uint64_t known_subject_count(const struct sim *sim)
{
    uint64_t sum = 0;

    for (unsigned i = 0; i < sim->node_count; i++) {
        const struct sim_node *node = &sim->nodes[i];

        if (!sim_node_runs(node))
            continue;
        for (const struct route *r = node->cluster.routes; r != NULL; r = r->next)
            sum += table_count(link_interest(&r->link, &node->broker.global));
    }
    return sum;
}

static bool has_all_routes(const struct sim *sim)
{
    uint64_t sum = 0;

    for (unsigned i = 0; i < sim->node_count; i++)
        sum += sim->nodes[i].cluster.registered_count;
    return sum == (uint64_t)sim->node_count * (sim->node_count - 1);
}

static double wait_for_exact_interest(struct sim *sim, uint64_t wants, const char *what)
{
    uint64_t begin = sim->now_ns;

    while (!has_all_routes(sim) || known_subject_count(sim) != wants ||
           sim_interest_flaw(sim) != NULL) {
        if (sim->now_ns - begin > (uint64_t)(FORM_SECONDS * 1e9)) {
            const char *wrong = sim_interest_flaw(sim);

            sim_fail("%s: after %.0f s: %s", what, FORM_SECONDS, wrong == NULL ? "" : wrong);
        }
        sim_run(sim, POLL_NS);
    }
    return (double)(sim->now_ns - begin) / 1e9;
}

void figure_restart(unsigned nodes, uint64_t subscriptions)
{
    struct sim *sim = sim_new(&(struct sim_options){
        .nodes = nodes, .seed = 1, .joining = JOIN_NAME, .is_unchecked = true, .window = 4 << 20});
    uint64_t each = subscriptions / nodes;
    uint64_t wants = each * nodes * (nodes - 1);
    uint64_t bytes;
    double seconds;

    seconds = wait_for_exact_interest(sim, 0, "forming the mesh");
    printf("%u nodes: full mesh after %.3f s of virtual time, %.1f MB exchanged\n", nodes, seconds,
           (double)sim->network.bytes_sent / 1e6);
    bytes = sim->network.bytes_sent;
    for (unsigned i = 0; i < nodes; i++)
        subscribe_many(sim, i, i * each, each);
    seconds = wait_for_exact_interest(sim, wants, "learning interest");
    printf("%llu subscriptions: known to all after %.3f s, %.1f MB exchanged\n",
           (unsigned long long)(each * nodes), seconds,
           (double)(sim->network.bytes_sent - bytes) / 1e6);

    bytes = sim->network.bytes_sent;
    sim_node_stop(&sim->nodes[nodes - 1]);
    sim_node_start(&sim->nodes[nodes - 1]);
    seconds = wait_for_exact_interest(sim, wants - each * (nodes - 1), "after the restart");
    printf("one node restarts without its clients: interest is exact after %.3f s, %.1f MB "
           "exchanged\n",
           seconds, (double)(sim->network.bytes_sent - bytes) / 1e6);
    bytes = sim->network.bytes_sent;
    subscribe_many(sim, nodes - 1, (nodes - 1) * each, each);
    seconds = wait_for_exact_interest(sim, wants, "after its clients are back");
    printf("its clients are back: exact after %.3f s more, %.1f MB exchanged\n", seconds,
           (double)(sim->network.bytes_sent - bytes) / 1e6);
    sim_free(sim);
}
