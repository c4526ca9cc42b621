#include "tests/sim/value_workload.h"

#include "lib/base/conf.h"
#include "node/config/read/auth_build.h"
#include "tests/sim/allocations.h"
#include "tests/sim/faults.h"
#include "tests/sim/history_oracle.h"
#include "tests/sim/pick.h"
#include "tests/sim/sim.h"
#include "tests/sim/stores.h"
#include "tests/sim/value_oracle.h"

#include <assert.h>
#include <stdio.h>

/* In virtual seconds. */
#define HEAL_SECONDS 40.0
#define AGREE_SECONDS 15.0
/* When a transfer has ended, the other shards may still have to deliver its messages to their readers. */
#define SHARD_TURN_SECONDS 0.01
#define NEW_ID_SECONDS 7.0
#define QUIET_SECONDS 120.0
#define ROUTE_CLOSES_SECONDS 13.0

#define PHASES 4
#define WALL_ERROR_MAX_NS (120 * SIM_SECOND_NS)

#define FULL_COUNT 40
#define FULL_BYTES 40000 /* more than the largest message */
#define ROUNDS_MAX 20    /* of a phase that repeats until it has had its effect */

/* The limit at which stores are full. */
enum full_limit { NODE_BYTES, ACCOUNT_COUNT, ACCOUNT_BYTES, RULE_COUNT, RULE_BYTES, NO_LIMIT };

/* The users of users.h. Without them, a reload would move all clients to the global account. */
#define CONFIGURATION(option, limits)                                                              \
    option "authorization { " limits "users: [ {user: \"$G\", password: x} ] }\n"                  \
           "accounts { shop { " option limits "users: [ {user: shop, password: x} ] } }"

#define PRESENCE_RULE "{subject: \"online.*\", presence: true}"
#define RULES(history, limit)                                                                      \
    "last_value: [{subject: \"v.>\"" history limit "}, " HISTORY_RULES(limit) ", " PRESENCE_RULE   \
                                                                              "]"                  \
                                                                              "\n"

struct configuration {
    struct conf *conf;
    struct auth *auth;
};

struct run {
    struct sim *sim;
    struct configuration with;
    struct configuration without;
    struct configuration limited;
    enum full_limit limit;
    struct sim_node *plain; /* never has the option; NULL: none */
    bool has_wrong_clocks;
    bool has_reloaded;
    uint64_t unstamped[VALUE_NODES_MAX]; /* what each node had refused before the last phase */
    struct workload_report *report;
};

static struct configuration read_configuration(const char *text)
{
    struct conf_error error;
    struct configuration c = {.conf = conf_read_text(bytes_of_str(text), NULL, &error)};

    assert(c.conf != NULL);
    c.auth = auth_build(
        &(struct auth_sources){.authorization = conf_find(conf_root(c.conf), "authorization"),
                               .no_auth_user = "$G",
                               .accounts = conf_find(conf_root(c.conf), "accounts"),
                               .last_value = conf_find(conf_root(c.conf), "last_value")},
        &(struct auth_listener){0});
    assert(c.auth != NULL);
    return c;
}

/* --- clients and nodes ------------------------------------------------------------------------ */

static bool is_tree(const struct sim *sim)
{
    return sim->options.joining == JOIN_LOOKUPD;
}

/* Whether the subjects of value_oracle.h have histories, too. */
static bool keeps_values(const struct sim *sim)
{
    return sim->options.seed % 4 == 0;
}

static unsigned bound_of(enum full_limit limit)
{
    return limit == ACCOUNT_COUNT || limit == RULE_COUNT ? FULL_COUNT : FULL_BYTES;
}

static struct configuration read_rules(const struct sim *sim, enum full_limit limit)
{
    char of_account[64] = "";
    char of_rule[32] = "";
    char rules[400];
    char text[1200];

    if (limit == ACCOUNT_COUNT || limit == ACCOUNT_BYTES) {
        snprintf(of_account, sizeof of_account, "limits { %s: %u }\n",
                 limit == ACCOUNT_COUNT ? "max_last_values" : "max_last_value_bytes",
                 bound_of(limit));
    }
    if (limit == RULE_COUNT || limit == RULE_BYTES)
        snprintf(of_rule, sizeof of_rule, ", %s: %u",
                 limit == RULE_COUNT ? "max_messages" : "max_bytes", bound_of(limit));
    snprintf(rules, sizeof rules, RULES("%s", "%s"), keeps_values(sim) ? ", history: 3" : "",
             of_rule, of_rule);
    snprintf(text, sizeof text, CONFIGURATION("%s", "%s"), rules, of_account, rules, of_account);
    return read_configuration(text);
}

/* Leaf nodes connect only the first account. */
static unsigned pick_account(struct sim *sim)
{
    return is_tree(sim) ? 0 : sim_below(sim, VALUE_ACCOUNTS);
}

static size_t pick_size(struct sim *sim, size_t max)
{
    return sim_happens(sim, 6) ? 0 : sim_between(sim, 1, max);
}

static void publish_at(struct sim *sim, struct sim_node *node, unsigned count, size_t size_max)
{
    struct sim_client *c = value_oracle_publisher(node, pick_account(sim));

    for (; c != NULL && count > 0; count--) {
        value_oracle_publish(c, sim_below(sim, VALUE_OWN_SUBJECTS), pick_size(sim, size_max));
        if (!is_tree(sim) && sim_happens(sim, 2))
            history_oracle_publish(c, pick_size(sim, size_max / 10));
    }
    if (!is_tree(sim) && sim_happens(sim, 2))
        history_oracle_move_reader();
}

/* With wrong clocks, a message that its node did not know may win. */
static void publish_shared_at(struct run *run, struct sim_node *node, unsigned account,
                              unsigned subject)
{
    struct sim_client *c = value_oracle_publisher(node, account);

    if (c != NULL)
        value_oracle_publish_shared(c, subject, pick_size(run->sim, 100));
    if (run->has_wrong_clocks)
        value_oracle_allow_any(account, subject);
}

static void use_cluster(struct sim *sim, size_t size_max)
{
    publish_at(sim, sim_pick_node(sim, HOST_UP), 1 + sim_below(sim, 3), size_max);
    if (sim_happens(sim, 3))
        value_oracle_subscribe(sim_pick_node(sim, HOST_UP), pick_account(sim));
}

/* The node forgets its values, and fetches them again. */
static void remove_and_add_option(struct run *run, struct sim_node *node)
{
    if (node == NULL || node == run->plain)
        return;
    run->has_reloaded = true;
    history_oracle_forget(node);
    sim_node_reload(node, run->without.auth);
    value_oracle_forget(node);
    sim_run(run->sim, sim_between(run->sim, 0, 300 * SIM_MS_NS));
    sim_node_reload(node, run->with.auth);
}

/* A node without the option does not report what it drops. A nats-server closes the route instead. */
static void limit_routes(struct run *run)
{
    faults_limit_routes(run->sim, sim_happens(run->sim, 2) ? FAULTS_FEW_BYTES : FAULTS_MANY_BYTES);
    if (run->plain != NULL)
        run->plain->options.cluster_max_pending = FAULTS_MANY_BYTES;
}

static const char *find_flaw(struct sim *sim)
{
    const char *flaw = value_oracle_flaw(sim);

    return flaw != NULL ? flaw : history_oracle_flaw();
}

static bool presence_is_right(struct sim *sim)
{
    return value_oracle_presence_flaw(sim) == NULL;
}

static bool nodes_agree(struct sim *sim)
{
    return find_flaw(sim) == NULL;
}

static bool is_at_rest(struct sim *sim)
{
    for (unsigned i = 0; i < sim->node_count; i++) {
        if (sim_node_runs(&sim->nodes[i]) && !stores_are_at_rest(&sim->nodes[i]))
            return false;
    }
    return sim_is_quiet(sim) && (is_tree(sim) || sim_mesh_is_full(sim));
}

/* Nodes must also stop comparing. */
static void wait_until_agreed(struct run *run)
{
    struct sim *sim = run->sim;
    double took;

    if (is_tree(sim))
        sim_run_seconds(sim, 2 * ROUTE_CLOSES_SECONDS);
    else if (sim_run_until(sim, sim_mesh_is_full, HEAL_SECONDS) < 0)
        sim_fail("after %.1f s: %s", HEAL_SECONDS, sim_mesh_flaw(sim));
    if (sim_run_until(sim, sim_is_quiet, QUIET_SECONDS) < 0)
        sim_fail("messages are still in flight after %.1f s", QUIET_SECONDS);
    if (!is_tree(sim))
        history_oracle_return_readers();
    took = sim_run_until(sim, nodes_agree, AGREE_SECONDS);
    if (took > run->report->healed_seconds)
        run->report->healed_seconds = took;
    if (sim_run_until(sim, is_at_rest, HEAL_SECONDS) < 0)
        sim_fail("nodes still compare their values after %.1f s", HEAL_SECONDS);
    for (unsigned i = 0; i < sim->node_count; i++) {
        if (sim_node_runs(&sim->nodes[i]))
            sim_node_check(&sim->nodes[i]);
        stores_check(&sim->nodes[i]);
    }
    if (!is_tree(sim) && sim_coverage_flaw(sim) != NULL)
        sim_fail("%s", sim_coverage_flaw(sim));
    if (sim_run_until(sim, nodes_agree, SHARD_TURN_SECONDS) < 0)
        sim_fail("%s", find_flaw(sim));
    if (took < 0)
        sim_fail("the nodes have not agreed within %.1f s", AGREE_SECONDS);
    value_oracle_note_rest();
}

/* --- phases ----------------------------------------------------------------------------------- */

static void run_faults(struct run *run)
{
    struct sim *sim = run->sim;
    unsigned count = 3 + sim_below(sim, 6);

    limit_routes(run);
    for (unsigned i = 0; i < count; i++) {
        faults_begin_one(sim);
        if (i < VALUE_SHARED_SUBJECTS)
            publish_shared_at(run, sim_pick_node(sim, HOST_UP), sim_below(sim, VALUE_ACCOUNTS), i);
        for (unsigned k = 0; k < 6; k++) {
            use_cluster(sim, sim_happens(sim, 4) ? 30000 : 100);
            sim_run(sim,
                    sim_between(sim, 0, sim_happens(sim, 6) ? 5 * SIM_SECOND_NS : 100 * SIM_MS_NS));
        }
    }
    faults_end_all(sim);
}

static void slow_all_lines(struct sim *sim)
{
    for (unsigned from = 0; from < sim->node_count; from++) {
        for (unsigned to = 0; to < sim->node_count; to++)
            sim->network.bytes_a_second[from][to] = sim_between(sim, 10000, 100000);
    }
}

static void run_partition(struct run *run)
{
    struct sim *sim = run->sim;
    sim_hosts side = 1 + sim_below(sim, (1u << sim->node_count) - 2);
    unsigned account = sim_below(sim, VALUE_ACCOUNTS);

    sim_partition(sim, side, ~side);
    sim_run_seconds(sim, ROUTE_CLOSES_SECONDS);
    for (unsigned i = 0; i < 2 * sim->node_count; i++)
        use_cluster(sim, 20000);
    for (unsigned i = 0; i < 6; i++) {
        sim_run_seconds(sim, 0.5);
        publish_shared_at(run, sim_pick_node(sim, HOST_UP), account,
                          1 + sim_below(sim, VALUE_SHARED_SUBJECTS - 1));
    }
    for (unsigned i = 0; i < sim->node_count; i++)
        publish_shared_at(run, &sim->nodes[i], account, 0);
    value_oracle_allow_any(account, 0);
    sim_run_seconds(sim, 1);
    if (sim_happens(sim, 2))
        slow_all_lines(sim);
    sim_heal(sim);
    for (unsigned i = 0; i < 20; i++) {
        value_oracle_subscribe(sim_pick_node(sim, HOST_UP), account);
        sim_run(sim, sim_between(sim, 0, 600 * SIM_MS_NS));
    }
    faults_restore_lines(sim);
}

static void run_backlog(struct run *run)
{
    struct sim *sim = run->sim;
    unsigned first = sim_below(sim, sim->node_count);
    struct sim_node *from = &sim->nodes[first];
    struct sim_node *to = &sim->nodes[(first + 1) % sim->node_count];
    struct sim_node *third = &sim->nodes[(first + 2) % sim->node_count];

    limit_routes(run);
    sim->network.bytes_a_second[first][to->host.index] = sim_between(sim, 50000, 400000);
    for (unsigned i = 0; i < 40; i++) {
        publish_at(sim, from, 1 + sim_below(sim, 4), 30000);
        if (sim_happens(sim, 3))
            value_oracle_subscribe(to, sim_below(sim, VALUE_ACCOUNTS));
        if (sim_happens(sim, 15))
            remove_and_add_option(run, sim_happens(sim, 2) ? to : third);
        if (sim_happens(sim, 20)) {
            sim_node_stop(third);
            sim_node_start(third);
        }
        sim_run(sim, sim_between(sim, 0, 200 * SIM_MS_NS));
    }
    if (sim_happens(sim, 3))
        sim_node_crash(from);
    faults_restore_lines(sim);
    faults_limit_routes(sim, FAULTS_MANY_BYTES);
}

/* The messages still wait between shards, or for the route, when the request for values arrives. */
static void run_burst(struct run *run)
{
    struct sim *sim = run->sim;
    struct sim_node *node = sim_pick_node(sim, HOST_UP);

    for (unsigned i = 0; i < 2; i++) {
        struct sim_node *from = sim_pick_node(sim, HOST_UP);

        remove_and_add_option(run, node);
        for (unsigned account = 0; account < VALUE_ACCOUNTS; account++)
            value_oracle_subscribe(node, account);
        sim_run(sim, sim_between(sim, sim->network.latency_ns, 3 * sim->network.latency_ns));
        from->way_delay_ns = 2 * sim->network.latency_ns;
        publish_at(sim, from, 250, i == 0 ? 10 : 2000);
        sim_run(sim, 50 * sim->network.latency_ns);
        from->way_delay_ns = 0;
        wait_until_agreed(run);
    }
}

static void run_crash(struct run *run)
{
    struct sim *sim = run->sim;
    struct sim_node *node = sim_pick_node(sim, HOST_UP);

    for (unsigned i = 0; i < sim->node_count; i++) {
        publish_at(sim, node, 3, 100);
        sim_run(sim, sim_between(sim, 0, 2 * sim->network.latency_ns));
        sim_cut_one_way(sim, sim_bit(node->host.index), sim_bit(i));
    }
    sim_node_crash(node);
    sim_run_seconds(sim, ROUTE_CLOSES_SECONDS);
    sim_heal(sim);
}

/* The others have newer values when the node reads the messages in its sockets. */
static void run_pause(struct run *run)
{
    struct sim *sim = run->sim;
    struct sim_node *node = sim_pick_node(sim, HOST_UP);

    value_oracle_subscribe(node, pick_account(sim));
    sim_run_seconds(sim, 1);
    sim_node_pause(node);
    for (unsigned i = 0; i < 26; i++) {
        use_cluster(sim, 100);
        sim_run_seconds(sim, ROUTE_CLOSES_SECONDS / 24);
    }
    sim_node_resume(node);
}

static void use_for_a_while(struct sim *sim, uint64_t pause_ns)
{
    for (unsigned i = 0; i < 25; i++) {
        use_cluster(sim, sim_happens(sim, 3) ? 20000 : 100);
        sim_run(sim, sim_between(sim, 0, pause_ns));
    }
}

static void fill_leaf_connection(struct sim *sim, struct sim_node *leaf)
{
    struct sim_node *hub = leaf->leaf.hubs[0].node;
    bool is_upward = sim_happens(sim, 2);
    struct sim_node *from = is_upward ? leaf : hub;

    sim->network.bytes_a_second[from->host.index][(is_upward ? hub : leaf)->host.index] = 100000;
    from->options.leafnode_max_pending = 150000;
    for (unsigned i = 0; i < 40; i++) {
        publish_at(sim, from, 1, 30000);
        sim_run(sim, 20 * SIM_MS_NS);
    }
    from->options.leafnode_max_pending = 0;
    faults_restore_lines(sim);
}

static void run_tree_faults(struct run *run)
{
    struct sim *sim = run->sim;
    struct sim_node *node = sim_pick_node(sim, HOST_UP);
    sim_hosts side = 1 + sim_below(sim, (1u << sim->node_count) - 2);
    unsigned fault = sim_below(sim, 5);

    use_for_a_while(sim, 10 * SIM_MS_NS);
    if (fault == 0) {
        run_pause(run);
    } else if (fault == 1) {
        fill_leaf_connection(sim, &sim->nodes[2 + sim_below(sim, sim->node_count - 2)]);
        return;
    } else if (fault == 2) {
        (sim_happens(sim, 2) ? sim_node_stop : sim_node_crash)(node);
        use_for_a_while(sim, SIM_SECOND_NS);
        sim_node_start(node);
    } else {
        sim_partition(sim, side, ~side);
        use_for_a_while(sim, 1200 * SIM_MS_NS);
        if (sim_happens(sim, 2))
            slow_all_lines(sim);
        sim_heal(sim);
    }
    use_for_a_while(sim, 200 * SIM_MS_NS);
    faults_restore_lines(sim);
}

/* A reload has removed messages from one node. So readers first need newer ids. */
static void begin_calm_histories(struct run *run)
{
    if (run->has_reloaded)
        sim_run_seconds(run->sim, NEW_ID_SECONDS);
    history_oracle_begin_calm();
}

static void run_calm(struct run *run)
{
    struct sim *sim = run->sim;
    struct sim_node *joining = &sim->nodes[1 + sim_below(sim, sim->node_count - 1)];
    bool has_subscriber = false;

    sim_node_stop(joining);
    wait_until_agreed(run);
    value_oracle_begin_calm();
    begin_calm_histories(run);
    for (unsigned i = 0; i < 60; i++) {
        if (i == 10)
            sim_node_start(joining);
        if (i >= 10 && i < 30) /* while the nodes meet */
            publish_at(sim, &sim->nodes[0], 2, 10);
        else if (i < 10 || (sim_mesh_is_full(sim) && sim_is_quiet(sim)))
            use_cluster(sim, 100);
        if (i >= 10 && joining->cluster.admission.is_ready && !has_subscriber) {
            value_oracle_subscribe(joining, sim_below(sim, VALUE_ACCOUNTS));
            has_subscriber = true;
        }
        sim_run(sim, sim_between(sim, 0, sim->network.latency_ns * (i < 30 ? 2 : 100)));
    }
    wait_until_agreed(run);
    value_oracle_end_calm();
    history_oracle_end_calm();
}

static void use_ready_node(struct sim *sim)
{
    struct sim_node *node = sim_pick_node(sim, HOST_UP);

    if (node->cluster.admission.is_ready)
        publish_at(sim, node, 2, 100);
}

/* The next node stops as soon as this one is ready. */
static void restart_in_order(struct sim *sim, struct sim_node *node)
{
    uint64_t end_ns = sim->now_ns + (uint64_t)HEAL_SECONDS * SIM_SECOND_NS;
    uint32_t last;

    publish_at(sim, node, 4, 100);
    last = history_oracle_last();
    sim_node_leave(node);
    for (unsigned i = 0; sim_node_runs(node) || i < 8; i++) {
        if (i < 8)
            use_ready_node(sim);
        sim_run(sim, 2 * sim->network.latency_ns);
    }
    sim_node_start(node);
    for (unsigned i = 0; !node->cluster.admission.is_ready; i++) {
        if (sim->now_ns > end_ns)
            sim_fail("%s does not become ready", node->host.name);
        if (i < 30 && sim_happens(sim, 2))
            use_ready_node(sim);
        sim_run(sim, sim->network.latency_ns);
    }
    history_oracle_check_fetched(node, last);
}

static bool all_are_ready(struct sim *sim)
{
    for (unsigned i = 0; i < sim->node_count; i++) {
        if (!sim->nodes[i].cluster.admission.is_ready)
            return false;
    }
    return true;
}

static void run_rolling(struct run *run)
{
    struct sim *sim = run->sim;

    if (sim_run_until(sim, all_are_ready, HEAL_SECONDS) < 0)
        sim_fail("a node does not become ready");
    begin_calm_histories(run);
    for (unsigned i = 0; i < sim->node_count; i++)
        restart_in_order(sim, &sim->nodes[i]);
    wait_until_agreed(run);
    history_oracle_end_calm();
}

/* After ten minutes, event ids no longer list the nodes that are gone. */
static void run_idle(struct run *run)
{
    sim_run_seconds(run->sim, 750);
    run_rolling(run);
}

/* One node after another publishes to the same subject, which shows where each message is stored. */
static void run_entry_points(struct run *run)
{
    struct sim *sim = run->sim;
    unsigned first = sim_below(sim, sim->node_count);

    faults_start_all_nodes(sim);
    wait_until_agreed(run);
    for (unsigned i = 0; i <= sim->node_count; i++) {
        struct sim_client *c =
            value_oracle_publisher(&sim->nodes[(first + i) % sim->node_count], 0);

        if (c == NULL)
            continue;
        value_oracle_publish_shared(c, 0, 10);
        sim_run_seconds(sim, 3);
        if (value_oracle_last_message_flaw(sim) != NULL)
            sim_fail("%s", value_oracle_last_message_flaw(sim));
        value_oracle_note_rest();
    }
}

/* --- the last phase: lack of memory ----------------------------------------------------------- */

static bool has_refused(const struct run *run, const struct sim_node *node)
{
    return stores_have_rules(node) &&
           stores_figures(node).refused > run->unstamped[node->host.index];
}

static void start_again(struct run *run, struct sim_node *node)
{
    run->unstamped[node->host.index] = 0;
    sim_node_start(node);
}

static struct sim_node *pick_node_with_rules(struct run *run)
{
    struct sim_node *node;

    do
        node = sim_pick_node(run->sim, HOST_UP);
    while (node == run->plain);
    return node;
}

/* Unlike the other limits, that of the node is enforced by the home shard, whose next turn may be a little late. */
static void await_eviction(const struct run *run)
{
    for (unsigned i = 0; i < run->sim->node_count && run->limit == NODE_BYTES; i++) {
        const struct sim_node *node = &run->sim->nodes[i];

        if (stores_have_rules(node) && stores_figures(node).bytes > bound_of(NODE_BYTES)) {
            sim_run(run->sim, 5 * SIM_MS_NS);
            return;
        }
    }
}

static void check_bounds(const struct run *run)
{
    for (unsigned i = 0; i < run->sim->node_count; i++) {
        const struct sim_node *node = &run->sim->nodes[i];
        struct stores_figures f =
            stores_have_rules(node) ? stores_figures(node) : (struct stores_figures){0};
        const uint64_t used[] = {[NODE_BYTES] = f.bytes,
                                 [ACCOUNT_COUNT] = f.account_count,
                                 [ACCOUNT_BYTES] = f.account_bytes,
                                 [RULE_COUNT] = f.rule_count,
                                 [RULE_BYTES] = f.rule_bytes};

        if (has_refused(run, node))
            sim_fail("a full store of %s has refused a message", node->host.name);
        if (used[run->limit] > bound_of(run->limit))
            sim_fail("%s stores %llu, but its limit is %u", node->host.name,
                     (unsigned long long)used[run->limit], bound_of(run->limit));
    }
}

static void apply_limit(struct run *run, struct sim_node *node)
{
    if (run->limit == NODE_BYTES) {
        node->broker.accounts.store_settings.memory_bytes =
            (uint64_t)FULL_BYTES * 100 / STORE_PERCENT_DEFAULT;
    } else if (node != run->plain && node->options.auth != run->limited.auth) {
        sim_node_reload(node, run->limited.auth);
    }
}

/* Publishes more than fits, and then a few messages that each node must keep. */
static void overfill_stores(struct run *run)
{
    struct sim *sim = run->sim;

    for (unsigned i = 0; i < 30; i++) {
        struct sim_node *node = pick_node_with_rules(run);
        struct sim_client *c = value_oracle_publisher(node, i % VALUE_ACCOUNTS);

        for (unsigned k = 0; k < 4; k++)
            history_oracle_publish_long(c, sim_between(sim, 600, 1500));
        publish_at(sim, node, 2, 4000);
        if (sim_happens(sim, 4))
            value_oracle_subscribe(node, pick_account(sim));
        sim_run(sim, sim_between(sim, 0, 3 * sim->network.latency_ns));
        await_eviction(run);
        check_bounds(run);
    }
    sim_run_seconds(sim, 3); /* so the next messages are the newest, whatever the clocks say */
    value_oracle_allow_evictions();
    history_oracle_allow_evictions();
    for (unsigned i = 0; i < VALUE_OWN_SUBJECTS; i++) {
        struct sim_client *c = value_oracle_publisher(pick_node_with_rules(run), pick_account(sim));

        value_oracle_publish(c, i, 500);
        history_oracle_publish_long(c, 500);
    }
}

static void run_full(struct run *run)
{
    struct sim *sim = run->sim;
    struct sim_node *absent = pick_node_with_rules(run);

    for (unsigned i = 0; i < sim->node_count; i++)
        apply_limit(run, &sim->nodes[i]);
    sim_run_seconds(sim, NEW_ID_SECONDS);
    overfill_stores(run);
    wait_until_agreed(run);
    for (const struct sim_node *node = sim->nodes; node < sim->nodes + sim->node_count; node++) {
        if (node == run->plain)
            continue;
        if (stores_figures(node).evicted == 0)
            sim_fail("%s has evicted nothing", node->host.name);
        run->report->evicted += stores_figures(node).evicted;
    }

    (sim_happens(sim, 2) ? sim_node_pause : sim_node_stop)(absent);
    sim_run_seconds(sim, sim_happens(sim, 2) ? ROUTE_CLOSES_SECONDS : 0);
    overfill_stores(run);
    if (sim_node_runs(absent))
        sim_node_resume(absent);
    else
        start_again(run, absent);
    apply_limit(run, absent);
    wait_until_agreed(run);
    check_bounds(run);
}

static void fail_allocations(struct run *run, struct sim_node *node)
{
    static const uint32_t one_in[] = {1, 3, 10, 10, 30, 100};
    struct sim *sim = run->sim;

    allocations_begin_failing(node, one_in[sim_below(sim, sizeof one_in / sizeof one_in[0])]);
    for (unsigned i = 0; i < 30; i++) {
        publish_at(sim, pick_node_with_rules(run), 1 + sim_below(sim, 6),
                   sim_happens(sim, 8) ? 20000 : 100);
        if (sim_happens(sim, 4))
            value_oracle_subscribe(sim_pick_node(sim, HOST_UP), pick_account(sim));
        sim_run(sim, sim_between(sim, 0, sim_happens(sim, 4) ? SIM_SECOND_NS : 10 * SIM_MS_NS));
    }
    run->report->failed_allocations += allocations_end_failing();
    value_oracle_excuse_subscribers(node);
}

/* Goes on until an allocation has failed in a store. */
static void run_out_of_memory(struct run *run)
{
    struct sim_node *node = pick_node_with_rules(run);

    if (sim_happens(run->sim, 3)) { /* so it has to fetch everything */
        sim_node_stop(node);
        start_again(run, node);
    }
    for (unsigned i = 0; i < 2 || !has_refused(run, node); i++) {
        if (i == ROUNDS_MAX)
            sim_fail("no allocation has failed in the stores of %s", node->host.name);
        fail_allocations(run, node);
        wait_until_agreed(run);
    }
}

static void wait_for_presence(struct sim *sim)
{
    if (sim_run_until(sim, presence_is_right, HEAL_SECONDS) < 0)
        sim_fail("%s", value_oracle_presence_flaw(sim));
}

/* It comes last, because the stores differ afterwards. Seeds with a step of 4, as with sanitizers, get both kinds. */
static void run_memory_phase(struct run *run)
{
    struct sim *sim = run->sim;

    for (unsigned i = 0; i < sim->node_count; i++) {
        if (stores_have_rules(&sim->nodes[i]))
            run->unstamped[i] = stores_figures(&sim->nodes[i]).refused;
    }
    (sim->options.seed % 3 == 1 ? run_full : run_out_of_memory)(run);
    wait_for_presence(sim);
}

/* --- a run ------------------------------------------------------------------------------------ */

static struct sim *sim_new_from_seed(const struct workload *workload)
{
    struct random random;
    struct sim_options options = {.seed = workload->seed,
                                  .joining = JOIN_NAME,
                                  .has_users = true,
                                  .is_unchecked = true,
                                  .is_down = true,
                                  .is_live = workload->is_live,
                                  .replay = workload->replay};

    random_init(&random, workload->seed * 2 + 1);
    options.nodes = 3 + random_below(&random, VALUE_NODES_MAX - 2);
    options.lookupds = random_below(&random, 4) == 0;
    options.latency_ns = random_below(&random, 4) == 0 ? 20 * SIM_MS_NS : 0;
    options.window = random_below(&random, 2) == 0 ? 8 << 10 : 0;
    if (workload->seed % 3 == 0) {
        options.nodes = VALUE_NODES_MAX;
        options.lookupds = 0;
        options.joining = JOIN_LOOKUPD; /* so no node knows another one yet */
    }
    return sim_new(&options);
}

static void plan_tree(struct sim *sim)
{
    static const char *const clusters[] = {"top", "top", "middle", "middle", "e", "f"};

    for (unsigned i = 0; i < sim->node_count; i++) {
        struct sim_node *node = &sim->nodes[i];

        node->options.cluster_name = (char *)(uintptr_t)clusters[i];
        if (i >= 2)
            sim_leaf_begin(node, &sim->nodes[i - 2]);
        if (i >= 1 && i <= 3) {
            node->seeds[0] =
                (struct seed_url){.host = sim->nodes[i ^ 1].host.name, .port = SIM_ROUTE_PORT};
            node->options.seeds.count = 1;
        }
    }
}

void value_workload_run(const struct workload *workload, struct workload_report *report)
{
    static void (*const phases[])(struct run *run) = {run_faults, run_partition, run_backlog,
                                                      run_burst,  run_crash,     run_pause,
                                                      run_calm,   run_rolling};
    struct sim *sim = sim_new_from_seed(workload);
    enum full_limit limit = (enum full_limit)(workload->seed % NO_LIMIT);
    struct run run = {.sim = sim,
                      .with = read_rules(sim, NO_LIMIT),
                      .without = read_configuration(CONFIGURATION("", "")),
                      .limited = read_rules(sim, limit),
                      .limit = limit,
                      .plain = !is_tree(sim) && sim_happens(sim, 3)
                                   ? &sim->nodes[sim_below(sim, sim->node_count)]
                                   : NULL,
                      .has_wrong_clocks = sim_happens(sim, 2),
                      .report = report};

    *report = (struct workload_report){.nodes = sim->node_count};
    value_oracle_init(sim, keeps_values(sim));
    history_oracle_init(sim);
    if (is_tree(sim))
        plan_tree(sim);
    for (struct sim_node *node = sim->nodes; node < sim->nodes + sim->node_count; node++) {
        node->options.auth = node == run.plain ? run.without.auth : run.with.auth;
        node->shard_count = 1 + sim_below(sim, 3);
        if (run.has_wrong_clocks)
            node->host.wall_error_ns =
                (int64_t)sim_between(sim, 0, 2 * WALL_ERROR_MAX_NS) - (int64_t)WALL_ERROR_MAX_NS;
    }
    faults_start_all_lookupds(sim);
    for (unsigned i = 0; i < PHASES; i++) {
        faults_start_all_nodes(sim);
        wait_until_agreed(&run);
        if (is_tree(sim))
            run_tree_faults(&run);
        else if (i == PHASES / 2 && sim_happens(sim, 8))
            run_idle(&run);
        else
            phases[sim_below(sim, sizeof phases / sizeof phases[0])](&run);
        wait_until_agreed(&run);
    }
    wait_for_presence(sim);
    run_entry_points(&run);
    if (!is_tree(sim))
        run_memory_phase(&run);
    report->virtual_seconds = (double)sim->now_ns / 1e9;
    report->steps = sim->steps;
    value_oracle_count(&report->published, &report->received);
    history_oracle_count(&report->published, &report->received);
    sim_free(sim);
    value_oracle_fini();
    auth_free(run.with.auth);
    auth_free(run.without.auth);
    auth_free(run.limited.auth);
    conf_free(run.with.conf);
    conf_free(run.without.conf);
    conf_free(run.limited.conf);
}
