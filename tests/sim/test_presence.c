/* Values that end with their clients. End users open and close tabs at random nodes, while nodes crash and the network
 * splits. A watcher at each node keeps a list from its messages.
 *
 * To try more seeds: NATTER_SIM_SEEDS=1000 build/release/bin/test_sim_presence */
#include "tests/sim/sim.h"

#include "lib/base/conf.h"
#include "node/config/read/auth_build.h"
#include "tests/sim/stores.h"

#include <criterion/criterion.h>
#include <stdlib.h>

enum { NODES = 4, END_USERS = 8, TABS = 2, ROUNDS = 4, SEEDS = 6, SETTLE_SECONDS = 45 };

static struct sim *sim;
static struct sim_client *tabs[END_USERS][TABS];
static struct sim_client *watchers[NODES];
static unsigned lists[NODES]; /* a bit for each end user */

static void start_nodes(void)
{
    for (unsigned i = 0; i < sim->node_count; i++) {
        if (sim_node_runs(&sim->nodes[i]))
            continue;
        sim_node_start(&sim->nodes[i]);
        watchers[i] = sim_client_of(sim, sim_bit(i));
        sim_client_subscribe(watchers[i], "p.*", NULL);
        lists[i] = 0;
    }
}

static bool is_open(const struct sim_client *tab)
{
    return tab != NULL && !tab->is_gone;
}

static void toggle_tab(void)
{
    unsigned end_user = sim_below(sim, END_USERS);
    unsigned node = sim_below(sim, sim->node_count);
    struct sim_client **tab = &tabs[end_user][sim_below(sim, TABS)];

    if (is_open(*tab)) {
        sim_client_leave(*tab);
    } else if (sim_node_runs(&sim->nodes[node])) {
        *tab = sim_client_new(sim, node);
        sim_client_sayf(*tab, "PUB p.%u 1\r\n%u\r\n", end_user, node + 1);
    }
}

/* Messages appear as "p.3 1|p.3 ". */
static void read_messages(unsigned node)
{
    for (const char *at = sim_delivered(sim, sim_bit(node)); (at = strstr(at, "p.")) != NULL;
         at += 3) {
        unsigned bit = 1u << (at[2] - '0');
        bool is_there = at[3] == ' ' && at[4] >= '0' && at[4] <= '9';

        lists[node] = is_there ? lists[node] | bit : lists[node] & ~bit;
    }
}

static void expect_living_holders(void)
{
    unsigned living = 0;

    for (unsigned end_user = 0; end_user < END_USERS; end_user++)
        living |= (unsigned)(is_open(tabs[end_user][0]) || is_open(tabs[end_user][1])) << end_user;
    for (unsigned i = 0; i < sim->node_count; i++) {
        unsigned stored = 0;

        read_messages(i);
        for (unsigned end_user = 0; end_user < END_USERS; end_user++) {
            const char subject[] = {'p', '.', (char)('0' + end_user), '\0'};

            stored |= (unsigned)(stores_value(&sim->nodes[i], 0, subject) != 0) << end_user;
        }
        cr_assert(lists[i] == living && stored == living,
                  "seed %u: node %u shows %x and stores %x, but %x live",
                  (unsigned)sim->options.seed, i, lists[i], stored, living);
    }
}

static void play_round(void)
{
    for (int step = 0; step < 24; step++) {
        struct sim_node *node = &sim->nodes[sim_below(sim, sim->node_count)];
        sim_hosts side = 1 + sim_below(sim, (1u << sim->node_count) - 2);
        struct sim_client *tab = tabs[sim_below(sim, END_USERS)][0];
        unsigned what = sim_below(sim, 20);

        if (what == 0 && sim_node_runs(node))
            sim_node_crash(node);
        else if (what == 1)
            sim_partition(sim, side, ~side);
        else if (what == 2)
            sim_heal(sim);
        else if (what == 3)
            start_nodes();
        else if (what == 4 && is_open(tab) && sim_node_runs(tab->socket.node))
            sim_node_move_client(tab->socket.node, &tab->socket);
        else
            toggle_tab();
        sim_run(sim, sim_between(sim, 0, what % 2 == 0 ? SIM_MS_NS : 5 * SIM_SECOND_NS));
    }
    sim_heal(sim);
    start_nodes();
    sim_run_seconds(sim, SETTLE_SECONDS);
    expect_living_holders();
}

Test(presence, each_node_of_a_cluster_shows_exactly_the_living_holders)
{
    static const char text[] = "last_value: {subject: \"p.*\", presence: true}";
    const char *seeds = getenv("NATTER_SIM_SEEDS");
    struct conf_error error;
    struct conf *conf = conf_read_text(bytes_of_str(text), NULL, &error);
    struct auth *auth =
        auth_build(&(struct auth_sources){.last_value = conf_find(conf_root(conf), "last_value")},
                   &(struct auth_listener){0});

    for (uint64_t seed = 1; seed <= (seeds == NULL ? SEEDS : strtoull(seeds, NULL, 10)); seed++) {
        sim = sim_new(&(struct sim_options){.nodes = NODES,
                                            .seed = seed,
                                            .joining = JOIN_NAME,
                                            .shards = 1 + (unsigned)seed % 3,
                                            .is_unchecked = true,
                                            .is_down = true});
        memset(tabs, 0, sizeof tabs);
        for (unsigned i = 0; i < sim->node_count; i++)
            sim->nodes[i].options.auth = auth;
        start_nodes();
        for (int round = 0; round < ROUNDS; round++)
            play_round();
        sim_free(sim);
    }
    auth_free(auth);
    conf_free(conf);
}
