#include "tests/unit/broker/cluster/dial_targets_net.h"

#include "lib/base/clock.h"
#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

TestSuite(dial_targets_walk, .init = net_open, .fini = net_close, .timeout = 300);

/* --- out of memory ---------------------------------------------------------------------------- */

static void run_scenario(void)
{
    name_seeds("one", "two");
    if (!dial_targets_init(&net.dial_targets, &net.options, &net_callbacks, 1, net.now))
        return;
    dial_targets_tick(&net.dial_targets, net.now);
    while (net.resolve_count > 0)
        tell_resolved(net.resolves[--net.resolve_count], "10.0.0.1 10.0.0.2 10.0.0.3");
    gossip("10.0.0.3", "C");
    gossip("10.0.0.4", "D");
    gossip_of_one_met("10.0.0.5", "E");
    dial_targets_tick(&net.dial_targets, net.now += CLOCK_NS_PER_SEC);
    while (net.resolve_count > 0)
        tell_resolved(net.resolves[--net.resolve_count], "10.0.0.2 10.0.0.6 10.0.0.7");
    lost("E");
    name_seeds("two", "three");
    dial_targets_set_options(&net.dial_targets, &net.options, net.now);
    dial_targets_check(&net.dial_targets);
}

/* Once there is memory again, a reload restores every seed, and every address is dialled. */
static void expect_recovery(void)
{
    name_seeds("three", "four");
    net_reload();
    while (net.dial_count > 0)
        refuses(net.dials[0]->host);
    while (net.resolve_count > 0)
        tell_resolved(net.resolves[--net.resolve_count], "");
    resolves_again_to("three", "10.0.0.8");
    resolves_again_to("four", "10.0.0.9");
    cr_expect(is_dialled("10.0.0.8"));
    cr_expect(is_dialled("10.0.0.9"));
}

static bool run_with_failing_allocation(uint32_t nth, bool for_good)
{
    bool has_failed;

    net_open();
    out_of_memory_begin(nth, for_good);
    run_scenario();
    has_failed = out_of_memory_end();
    if (net.dial_targets.seeds != NULL || net.dial_targets.count > 0)
        expect_recovery();
    dial_targets_fini(&net.dial_targets);
    return has_failed;
}

Test(dial_targets_walk, out_of_memory_keeps_the_invariants)
{
    uint32_t nth = 1;

    while (run_with_failing_allocation(nth, false)) {
        cr_assert(run_with_failing_allocation(nth, true));
        nth++;
    }
    cr_expect_gt(nth, 10, "something was allocated");
}

Test(dial_targets_walk, resolving_is_repeated_after_running_out_of_memory)
{
    start_with_two_addresses();
    answers("10.0.0.1", "A");
    resolves_again_to("seed", "10.0.0.1 10.0.0.2");
    while (!is_resolving("seed"))
        net_pass(CLOCK_NS_PER_SEC);
    out_of_memory_begin(1, true);
    resolved("seed", "10.0.0.3");
    cr_expect(out_of_memory_end());
    cr_expect_eq(net.dial_targets.count, 2, "known addresses stay");
    resolves_again_to("seed", "10.0.0.3");
    cr_expect(is_dialled("10.0.0.3"));
}

/* --- random walk ------------------------------------------------------------------------------ */

/* The true state, which dial_targets cannot see: which node is at each address, and which routes
 * there are. This node itself is at the first address. A node may have several. */
#define ADDRESSES 10
#define NODES_MAX 4000
#define NO_NODE (-1)
#define THIS_NODE (-2)

static struct {
    uint64_t seed;
    unsigned step;
    struct random random;
    int node_at[ADDRESSES];        /* a node, NOBODY or THIS_NODE */
    int former_node_at[ADDRESSES]; /* the node before */
    bool has_route[NODES_MAX];
    int node_count;
    uint64_t dialled_ns[ADDRESSES]; /* when it was dialled last */
} walk;

#define EXPECT(claim)                                                                              \
    cr_assert(claim, "%s: walk %llu, step %u", #claim, (unsigned long long)walk.seed, walk.step)

static uint32_t below(uint32_t bound)
{
    return random_below(&walk.random, bound);
}

static const char *name_of(int node)
{
    static char name[16];

    cr_assert_lt(snprintf(name, sizeof name, "N%d", node), (int)sizeof name);
    return name;
}

static const char *address_of(size_t place)
{
    static char address[16];

    cr_assert_lt(snprintf(address, sizeof address, "10.0.0.%zu", place), (int)sizeof address);
    return address;
}

static size_t index_of(const struct dial_target *dial_target)
{
    size_t place = (size_t)(dial_target->host[strlen(dial_target->host) - 1] - '0');

    EXPECT(strcmp(address_of(place), dial_target->host) == 0);
    return place;
}

static void expect_right_dial(const struct dial_target *dial_target)
{
    EXPECT(dial_target->state == DIAL_TARGET_DIALLING);
    for (int i = 0; i < walk.node_count; i++)
        EXPECT(!walk.has_route[i] || strcmp(dial_target->server_id, name_of(i)) != 0);
    walk.dialled_ns[index_of(dial_target)] = net.now;
}

/* Opens a route to the node at this address, if there is none. */
static void open_route(int node)
{
    if (!walk.has_route[node]) {
        walk.has_route[node] = true;
        joined(name_of(node));
    }
}

static void close_route(int node)
{
    walk.has_route[node] = false;
    lost(name_of(node));
}

/* Ends a dial as the model requires, or sometimes with a failure. */
static void end_a_dial(bool may_fail)
{
    struct dial_target *dial_target;
    int node;

    if (net.dial_count == 0)
        return;
    dial_target = dialled(net.dials[below((uint32_t)net.dial_count)]->host);
    node = walk.node_at[index_of(dial_target)];
    if (node == NO_NODE || (may_fail && below(4) == 0)) {
        dial_targets_failed(&net.dial_targets, dial_target, DIAL_TARGET_SILENT, net.now);
    } else if (node == THIS_NODE) {
        dial_targets_found_self(&net.dial_targets, dial_target, net.now);
    } else {
        walk.has_route[node] = true;
        dial_targets_connected(&net.dial_targets, dial_target, name_of(node), net.now);
    }
    dial_targets_check(&net.dial_targets);
}

/* Answers with some of the addresses; none: resolving fails. */
static void end_a_resolution(void)
{
    char list[200] = "";
    uint32_t named = below(3) == 0 ? 0 : below(1 << ADDRESSES);

    if (net.resolve_count == 0)
        return;
    for (size_t i = 0; i < ADDRESSES; i++) {
        size_t len = strlen(list);

        if ((named >> i & 1) != 0)
            snprintf(list + len, sizeof list - len, "%s ", address_of(i));
    }
    tell_resolved(net.resolves[--net.resolve_count], list);
}

static size_t random_address(void)
{
    return 1 + below(ADDRESSES - 1);
}

/* Stops the node at this address, at its other addresses too. A new node may take its place.
 * Routes to the old one may stay for a while. */
static void restart_a_node(void)
{
    size_t place = random_address();
    int old = walk.node_at[place];

    for (size_t i = 1; i < ADDRESSES && old != NO_NODE; i++) {
        if (walk.node_at[i] == old) {
            walk.former_node_at[i] = old;
            walk.node_at[i] = NO_NODE;
        }
    }
    if (below(3) > 0 && walk.node_count < NODES_MAX)
        walk.node_at[place] = walk.node_count++;
    if (old != NO_NODE && walk.has_route[old] && below(2) == 0)
        close_route(old);
}

static void add_a_second_address(void)
{
    size_t place = random_address();

    if (walk.node_at[place] == NO_NODE)
        walk.node_at[place] = walk.node_at[random_address()];
}

static void accept_a_route(void)
{
    size_t place = random_address();
    int node = walk.node_at[place];

    if (node == NO_NODE)
        return;
    open_route(node);
    if (below(4) > 0)
        gossip_of_one_met(address_of(place), name_of(node));
}

static void lose_a_route(void)
{
    for (int i = 0; i < walk.node_count; i++) {
        if (walk.has_route[i] && below(4) == 0) {
            close_route(i);
            return;
        }
    }
}

/* Gossip that is true, out of date, or without an id. */
static void receive_gossip(void)
{
    size_t place = below(ADDRESSES);
    int node = below(4) == 0 ? walk.former_node_at[place] : walk.node_at[place];

    if (node < 0 || below(4) == 0)
        gossip(address_of(place), "");
    else
        dial_targets_add_from_gossip(&net.dial_targets, address_of(place), NET_PORT, name_of(node),
                                     walk.has_route[node], net.now);
}

static void reload_seeds(void)
{
    static const char *const names[] = {"one", "two", "three"};
    uint32_t first = below(3);

    name_seeds(names[first], below(3) == 0 ? NULL : names[(first + 1 + below(2)) % 3]);
    net.options.connect_retries = (int64_t)below(4) - 1;
    net.options.cluster_forget_after_ns = (int64_t)((1 + below(20)) * CLOCK_NS_PER_SEC);
    net_reload();
}

static void let_time_pass(void)
{
    uint64_t due = dial_targets_next_due(&net.dial_targets);

    switch (below(3)) {
    case 0: /* just before something is due: nothing happens */
        if (due != UINT64_MAX && due > net.now + 1) {
            size_t asked = net.dials_ever + net.resolves_ever;
            uint32_t count = net.dial_targets.count;

            net.now = due - 1;
            net_tick();
            EXPECT(net.dials_ever + net.resolves_ever == asked && net.dial_targets.count == count);
        }
        break;
    case 1: /* when something is due */
        if (due != UINT64_MAX) {
            size_t asked = net.dials_ever + net.resolves_ever;
            uint32_t count = net.dial_targets.count;

            net.now = due > net.now ? due : net.now;
            net_tick();
            EXPECT(net.dials_ever + net.resolves_ever > asked || net.dial_targets.count < count);
        }
        break;
    default:
        net.now += below(2000) * CLOCK_NS_PER_MS;
        net_tick();
    }
}

/* No seed, nor an address of one, is ever freed. */
static void expect_all_are_dialled(void)
{
    for (int64_t i = 0; i < net.options.seeds.count; i++) {
        const struct seed *seed = net.dial_targets.seeds;

        while (seed != NULL && seed->url.host != net.options.seeds.items[i].host)
            seed = seed->next;
        EXPECT(seed != NULL);
        EXPECT(seed->is_resolving || seed->due_ns <= net.now + SEED_RESOLVE_LATER_NS);
    }
    for (const struct dial_target *c = net.dial_targets.first; c != NULL; c = c->next) {
        if (c->state == DIAL_TARGET_WAITING)
            EXPECT(c->due_ns <= net.now + DIAL_TARGET_BACKOFF_LAST_NS * 5 / 4);
    }
}

static void take_a_step(void)
{
    static const struct {
        uint32_t weight;
        void (*happens)(void);
    } events[] = {
        {30, let_time_pass}, {10, end_a_resolution}, {4, restart_a_node}, {2, add_a_second_address},
        {4, accept_a_route}, {4, lose_a_route},      {8, receive_gossip}, {1, reload_seeds},
    };
    uint32_t at = below(100);

    for (size_t i = 0; i < sizeof events / sizeof events[0]; i++) {
        if (at < events[i].weight) {
            events[i].happens();
            return;
        }
        at -= events[i].weight;
    }
    end_a_dial(true);
}

/* Everything settles, and the seeds resolve to all addresses. Then each target is in the right
 * state. */
static void expect_it_settles(void)
{
    uint64_t until = net.now + NET_MINUTE_NS;

    for (int i = 0; i < walk.node_count; i++) {
        if (walk.has_route[i])
            close_route(i);
    }
    name_seeds("one", "last");
    net_reload();
    while (net.now < until) {
        net_tick();
        while (net.dial_count > 0)
            end_a_dial(false);
        while (net.resolve_count > 0) {
            tell_resolved(net.resolves[--net.resolve_count],
                          "10.0.0.0 10.0.0.1 10.0.0.2 10.0.0.3 10.0.0.4 10.0.0.5 10.0.0.6 "
                          "10.0.0.7 10.0.0.8 10.0.0.9");
        }
        net.now = dial_targets_next_due(&net.dial_targets);
    }
    EXPECT(net.dial_targets.count == ADDRESSES);
    for (size_t i = 0; i < ADDRESSES; i++) {
        const struct dial_target *dial_target = known(address_of(i));
        int node = walk.node_at[i];

        EXPECT(dial_target != NULL);
        if (node == THIS_NODE)
            EXPECT(dial_target->state == DIAL_TARGET_SELF);
        else if (node == NO_NODE)
            EXPECT(walk.dialled_ns[i] + DIAL_TARGET_BACKOFF_LAST_NS * 5 / 4 >= until);
        else
            EXPECT(dial_target->state == DIAL_TARGET_CONNECTED && walk.has_route[node] &&
                   strcmp(dial_target->server_id, name_of(node)) == 0);
    }
}

/* Without seeds, and with a single new node, all other targets are freed in time. */
static void expect_old_targets_are_freed(void)
{
    name_seeds(NULL, NULL);
    net.options.connect_retries = -1;
    net_reload();
    for (int i = 0; i < walk.node_count; i++) {
        if (walk.has_route[i])
            close_route(i);
    }
    gossip_of_one_met("10.0.0.99", "new");
    all_refuse_for((uint64_t)net.options.cluster_forget_after_ns + 10 * CLOCK_NS_PER_SEC);
    EXPECT(net.dial_targets.count == 1 && net.dial_targets.seeds == NULL);
}

static void run_walk(uint64_t seed)
{
    net_open();
    memset(&walk, 0, sizeof walk);
    walk.seed = seed;
    random_init(&walk.random, seed);
    for (size_t i = 0; i < ADDRESSES; i++)
        walk.node_at[i] = walk.former_node_at[i] = NO_NODE;
    walk.node_at[0] = THIS_NODE;
    net.before_dial = expect_right_dial;
    name_seeds("one", "two");
    net_start();
    for (walk.step = 0; walk.step < 10000; walk.step++) {
        take_a_step();
        dial_targets_check(&net.dial_targets);
        expect_all_are_dialled();
    }
    expect_it_settles();
    expect_old_targets_are_freed();
}

Test(dial_targets_walk, random_walk_keeps_seeds_and_never_dials_connected_nodes)
{
    for (uint64_t seed = 1; seed <= 8; seed++) {
        printf("walk %llu\n",
               (unsigned long long)seed); /* an assertion elsewhere does not print it */
        fflush(stdout);
        run_walk(seed);
        net_close();
    }
    run_walk(9);
}
