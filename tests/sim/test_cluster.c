#include "tests/sim/sim.h"

#include <criterion/criterion.h>

/* Starts a cluster, of three nodes by default, and waits for the full mesh. */
static struct sim *formed_cluster(struct sim_options options)
{
    struct sim *sim;
    double took;

    if (options.nodes == 0)
        options.nodes = 3;
    if (options.seed == 0)
        options.seed = 42;
    sim = sim_new(&options);
    took = sim_run_until(sim, sim_mesh_is_full, 10);
    cr_assert(took >= 0, "%s", sim_mesh_flaw(sim));
    return sim;
}

/* A cluster whose nodes are not started yet, so that their options can be changed. */
static struct sim *unstarted_cluster(unsigned nodes, bool has_made_up_name)
{
    return sim_new(&(struct sim_options){.nodes = nodes,
                                         .seed = 42,
                                         .joining = JOIN_CHAIN,
                                         .has_made_up_name = has_made_up_name,
                                         .is_down = true});
}

static void start_all(struct sim *sim)
{
    for (unsigned i = 0; i < sim->node_count; i++)
        sim_node_start(&sim->nodes[i]);
}

static void expect_exact_within(struct sim *sim, double seconds)
{
    double took = sim_run_until(sim, sim_interest_is_exact, seconds);

    cr_expect(took >= 0, "after %.1f s: %s", seconds, sim_interest_flaw(sim));
}

static uint32_t routes_of(struct sim *sim, sim_hosts one)
{
    return sim_node_of(sim, one)->cluster.registered_count;
}

/* Whether <one> knows any interest of <other>. */
static bool knows_interest(struct sim *sim, sim_hosts one, sim_hosts other)
{
    struct route *route = sim_node_route(sim_node_of(sim, one), sim_node_of(sim, other));

    return route != NULL &&
           table_count(link_interest(&route->link, &sim_node_of(sim, one)->broker.global)) > 0;
}

/* Changes when any of the node's routes is replaced. */
static uint64_t route_fingerprint(const struct sim_node *node)
{
    uint64_t mark = 0;

    for (const struct route *r = node->cluster.routes; r != NULL; r = r->next)
        mark = mark * 31 + r->peer.cid;
    return mark;
}

/* The number of messages in "<subject> <payload>|...". */
static unsigned delivered_count(struct sim *sim, sim_hosts one)
{
    const char *text = sim_delivered(sim, one);
    unsigned count = text[0] != '\0';

    for (; *text != '\0'; text++)
        count += *text == '|';
    return count;
}

/* --- forming --------------------------------------------------------------------------------------- */

Test(cluster, message_reaches_subscriber_on_another_node)
{
    struct sim *sim = formed_cluster((struct sim_options){0});

    sim_subscribe(sim, NODE_A, "orders.*");
    sim_run_seconds(sim, 1);
    sim_publish(sim, NODE_C, "orders.paid", "hi");
    sim_publish(sim, NODE_C, "stock.low", "not asked for");
    sim_run_seconds(sim, 1);
    cr_expect_str_eq(sim_delivered(sim, NODE_A), "orders.paid hi");
    sim_free(sim);
}

Test(cluster, gossip_forms_full_mesh_from_one_seed)
{
    sim_free(formed_cluster((struct sim_options){.nodes = 12, .joining = JOIN_ONE}));
    sim_free(formed_cluster((struct sim_options){.nodes = 12, .joining = JOIN_CHAIN}));
}

/* If all nodes announced each new route to all others, it would be five times as much, and grow with the cube. */
Test(cluster, bytes_of_forming_a_cluster_grow_with_the_square_of_its_nodes)
{
    static const enum sim_joining ways[] = {JOIN_NAME, JOIN_ONE, JOIN_CHAIN};

    for (size_t i = 0; i < sizeof ways / sizeof ways[0]; i++) {
        struct sim *sim = formed_cluster(
            (struct sim_options){.nodes = 40, .joining = ways[i], .is_unchecked = true});

        cr_expect_lt(sim->network.bytes_sent, 40 * 40 * 2500, "way %zu: %llu bytes", i,
                     (unsigned long long)sim->network.bytes_sent);
        sim_free(sim);
    }
}

Test(cluster, name_of_all_nodes_forms_full_mesh)
{
    sim_free(formed_cluster((struct sim_options){.nodes = 12, .joining = JOIN_NAME}));
}

Test(cluster, new_node_learns_existing_interest)
{
    struct sim *sim = unstarted_cluster(2, false);

    sim_node_start(&sim->nodes[0]);
    sim_subscribe(sim, NODE_A, "orders.*");
    sim_subscribe_queue(sim, NODE_A, "jobs", "workers");
    sim_run_seconds(sim, 1);
    sim_node_start(&sim->nodes[1]);
    expect_exact_within(sim, 5);
    sim_publish(sim, NODE_B, "orders.paid", "1");
    sim_publish(sim, NODE_B, "jobs", "2");
    sim_run_seconds(sim, 1);
    cr_expect_str_eq(sim_delivered(sim, NODE_A), "orders.paid 1|jobs 2");
    sim_free(sim);
}

/* Both dial at the same moment, so each may register a different connection. */
Test(cluster, simultaneous_dials_leave_one_route)
{
    for (uint64_t seed = 1; seed <= 400; seed++) {
        struct sim *sim =
            formed_cluster((struct sim_options){.nodes = 2, .seed = seed, .joining = JOIN_RING});

        sim_subscribe(sim, NODE_A, "a");
        sim_subscribe(sim, NODE_B, "b");
        sim_run_seconds(sim, 0.1);
        sim_publish(sim, NODE_A, "b", "to b");
        sim_publish(sim, NODE_B, "a", "to a");
        sim_run_seconds(sim, 8); /* duplicate connections are closed by now */
        cr_expect_str_eq(sim_delivered(sim, NODE_A), "a to a", "seed %u", (unsigned)seed);
        cr_expect_str_eq(sim_delivered(sim, NODE_B), "b to b", "seed %u", (unsigned)seed);
        cr_expect(sim_interest_flaw(sim) == NULL, "seed %u: %s", (unsigned)seed,
                  sim_interest_flaw(sim));
        sim_free(sim);
    }
}

/* --- cluster names --------------------------------------------------------------------------------- */

Test(cluster, configured_cluster_name_replaces_generated_ones)
{
    struct sim *sim = unstarted_cluster(4, true);

    sim->nodes[2].options.cluster_name = (char *)(uintptr_t)"shop";
    start_all(sim);
    cr_expect(sim_run_until(sim, sim_mesh_is_full, 20) >= 0, "%s", sim_mesh_flaw(sim));
    for (unsigned i = 0; i < 4; i++)
        cr_expect_str_eq(sim->nodes[i].cluster.name, "shop");
    sim_free(sim);
}

Test(cluster, nodes_agree_on_one_generated_cluster_name)
{
    struct sim *sim = unstarted_cluster(6, true);

    start_all(sim);
    cr_expect(sim_run_until(sim, sim_mesh_is_full, 20) >= 0, "%s", sim_mesh_flaw(sim));
    for (unsigned i = 1; i < 6; i++)
        cr_expect_str_eq(sim->nodes[i].cluster.name, sim->nodes[0].cluster.name);
    sim_free(sim);
}

Test(cluster, node_of_another_cluster_is_rejected)
{
    struct sim *sim = unstarted_cluster(3, false);

    sim->nodes[2].options.cluster_name = (char *)(uintptr_t)"other";
    start_all(sim);
    sim_run_seconds(sim, 10);
    cr_expect_eq(routes_of(sim, NODE_A), 1);
    cr_expect_eq(routes_of(sim, NODE_B), 1);
    cr_expect_eq(routes_of(sim, NODE_C), 0);
    sim_free(sim);
}

Test(cluster, route_with_wrong_password_is_rejected)
{
    struct sim *sim = unstarted_cluster(3, false);

    for (unsigned i = 0; i < 3; i++) {
        sim->nodes[i].options.cluster_user = (char *)(uintptr_t)"ruth";
        sim->nodes[i].options.cluster_password = (char *)(uintptr_t)(i == 2 ? "wrong" : "right");
    }
    start_all(sim);
    sim_run_seconds(sim, 10);
    cr_expect_eq(routes_of(sim, NODE_A), 1);
    cr_expect_eq(routes_of(sim, NODE_B), 1);
    cr_expect_eq(routes_of(sim, NODE_C), 0);
    sim_free(sim);
}

/* Some nodes know both passwords, and the others only the old one, or only the new one. */
Test(cluster, nodes_form_one_cluster_while_the_password_changes)
{
    for (unsigned seed = 0; seed < 32; seed++) {
        struct sim *sim = unstarted_cluster(4, false);

        for (unsigned i = 0; i < 4; i++) {
            const char *only = seed < 16 ? "old" : "new";
            const char *passwords = (seed >> i & 1) != 0 ? "new\nold" : only;

            sim->nodes[i].options.cluster_user = (char *)(uintptr_t)"ruth";
            sim->nodes[i].options.cluster_password = (char *)(uintptr_t)passwords;
        }
        start_all(sim);
        cr_expect(sim_run_until(sim, sim_mesh_is_full, 5) >= 0, "%u: %s", seed, sim_mesh_flaw(sim));
        sim_free(sim);
    }
}

/* --- faults ------------------------------------------------------------------------------------ */

Test(cluster, interest_is_exact_after_partition)
{
    struct sim *sim = formed_cluster((struct sim_options){0});

    sim_partition(sim, NODE_A | NODE_B, NODE_C);
    sim_subscribe(sim, NODE_A, "orders.*");
    sim_run_seconds(sim, 30);
    cr_expect_eq(routes_of(sim, NODE_C), 0);
    cr_expect_eq(routes_of(sim, NODE_A), 1);
    sim_heal(sim);
    expect_exact_within(sim, 7);
    sim_publish(sim, NODE_C, "orders.paid", "hi");
    sim_run_seconds(sim, 1);
    cr_expect_str_eq(sim_delivered(sim, NODE_A), "orders.paid hi");
    sim_free(sim);
}

Test(cluster, nodes_reconnect_after_long_partition_without_their_seed)
{
    struct sim *sim = formed_cluster((struct sim_options){.nodes = 5, .joining = JOIN_ONE});

    sim_node_crash(sim_node_of(sim, NODE_A)); /* the seed of all others */
    sim_partition(sim, NODE_B | NODE_C, NODE_D | NODE_E);
    sim_run_seconds(sim, 300); /* ten times forget_after */
    cr_expect_eq(routes_of(sim, NODE_B), 1);
    sim_heal(sim);
    expect_exact_within(sim, 10);
    cr_expect_eq(routes_of(sim, NODE_B), 3);
    sim_free(sim);
}

Test(cluster, interest_that_ended_during_partition_is_removed)
{
    struct sim *sim = formed_cluster((struct sim_options){0});

    sim_subscribe(sim, NODE_A, "orders.*");
    sim_subscribe_queue(sim, NODE_A, "jobs", "workers");
    expect_exact_within(sim, 1);
    sim_partition(sim, NODE_A, NODE_B | NODE_C);
    sim_run_seconds(sim, 1);
    sim_unsubscribe(sim, NODE_A, "orders.*");
    sim_unsubscribe(sim, NODE_A, "jobs");
    sim_run_seconds(sim, 3); /* too short for a route to time out */
    sim_heal(sim);
    expect_exact_within(sim, 10);
    sim_free(sim);
}

Test(cluster, one_way_cut_closes_route_on_both_sides)
{
    struct sim *sim = formed_cluster((struct sim_options){0});

    sim_cut_one_way(sim, NODE_A, NODE_B);
    sim_run_seconds(sim, 10.5);
    cr_expect_eq(routes_of(sim, NODE_A), 1);
    cr_expect_eq(routes_of(sim, NODE_B), 1);
    cr_expect_eq(routes_of(sim, NODE_C), 2, "others keep their routes");
    sim_heal(sim);
    expect_exact_within(sim, 10);
    sim_free(sim);
}

Test(cluster, silent_node_is_dropped_within_ten_seconds)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct sim *sim = formed_cluster((struct sim_options){.seed = seed});

        sim_run_seconds(sim, (double)seed / 5);
        sim_node_crash(sim_node_of(sim, NODE_B));
        sim_run_seconds(sim, 10);
        cr_expect_eq(routes_of(sim, NODE_A), 1, "seed %u", (unsigned)seed);
        cr_expect_eq(routes_of(sim, NODE_C), 1, "seed %u", (unsigned)seed);
        sim_free(sim);
    }
}

Test(cluster, paused_node_is_dropped_within_ten_seconds_and_returns)
{
    struct sim *sim = formed_cluster((struct sim_options){0});

    sim_subscribe(sim, NODE_A, "orders.*");
    sim_node_pause(sim_node_of(sim, NODE_B));
    sim_run_seconds(sim, 10);
    cr_expect_eq(routes_of(sim, NODE_A), 1);
    cr_expect_eq(routes_of(sim, NODE_C), 1);
    sim_run_seconds(sim, 20);
    sim_node_resume(sim_node_of(sim, NODE_B));
    expect_exact_within(sim, 10);
    sim_publish(sim, NODE_B, "orders.paid", "hi");
    sim_run_seconds(sim, 1);
    cr_expect_str_eq(sim_delivered(sim, NODE_A), "orders.paid hi");
    sim_free(sim);
}

/* Its clock has advanced, but it has not listened: its peers were not silent. */
Test(cluster, resumed_node_keeps_its_routes)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct sim *sim = formed_cluster((struct sim_options){.seed = seed});
        struct sim_node *node = sim_node_of(sim, NODE_B);
        uint64_t mark;

        sim_run_seconds(sim, 6 + (double)seed / 4); /* duplicate connections are closed by now */
        mark = route_fingerprint(node);
        sim_node_pause(node);
        sim_run_seconds(sim, 5);
        sim_node_resume(node);
        sim_run_seconds(sim, 20);
        cr_expect_eq(route_fingerprint(node), mark, "seed %u", (unsigned)seed);
        sim_free(sim);
    }
}

Test(cluster, pausing_all_nodes_keeps_all_routes)
{
    struct sim *sim = formed_cluster((struct sim_options){0});
    uint64_t marks[3];

    sim_run_seconds(sim, 10);
    for (unsigned i = 0; i < 3; i++) {
        marks[i] = route_fingerprint(&sim->nodes[i]);
        sim_node_pause(&sim->nodes[i]);
    }
    sim_run_seconds(sim, 600);
    for (unsigned i = 0; i < 3; i++)
        sim_node_resume(&sim->nodes[i]);
    sim_run_seconds(sim, 20);
    for (unsigned i = 0; i < 3; i++)
        cr_expect_eq(route_fingerprint(&sim->nodes[i]), marks[i]);
    sim_free(sim);
}

Test(cluster, node_rejoins_from_a_new_address)
{
    struct sim *sim = formed_cluster((struct sim_options){.joining = JOIN_NAME});
    struct sim_node *node = sim_node_of(sim, NODE_B);

    sim_subscribe(sim, NODE_A, "orders.*");
    sim_node_crash(node);
    sim_run_seconds(sim, 2); /* the others have not noticed yet */
    sim_node_move(node);
    sim_node_start(node);
    expect_exact_within(sim, 15);
    sim_publish(sim, NODE_B, "orders.paid", "hi");
    sim_run_seconds(sim, 1);
    cr_expect_str_eq(sim_delivered(sim, NODE_A), "orders.paid hi");
    cr_expect(sim_run_until(sim, sim_dial_targets_are_exact, 60) >= 0, "%s",
              sim_dial_targets_flaw(sim));
    sim_free(sim);
}

Test(cluster, all_nodes_may_change_address_behind_one_name)
{
    struct sim *sim = formed_cluster((struct sim_options){.nodes = 5, .joining = JOIN_NAME});

    for (unsigned i = 0; i < 5; i++) {
        sim_node_stop(&sim->nodes[i]);
        sim_run_seconds(sim, 1);
        sim_node_move(&sim->nodes[i]);
        sim_node_start(&sim->nodes[i]);
        sim_run_seconds(sim, 5);
    }
    expect_exact_within(sim, 15);
    cr_expect(sim_run_until(sim, sim_dial_targets_are_exact, 60) >= 0, "%s",
              sim_dial_targets_flaw(sim));
    sim_free(sim);
}

Test(cluster, address_of_lost_node_is_forgotten)
{
    struct sim *sim = formed_cluster((struct sim_options){.nodes = 4, .joining = JOIN_ONE});

    sim_node_crash(sim_node_of(sim, NODE_D));
    sim_run_seconds(sim, 15);
    cr_expect(!sim_dial_targets_are_exact(sim), "nodes still dial it for a while");
    sim_run_seconds(sim, 45);
    cr_expect(sim_dial_targets_are_exact(sim), "%s", sim_dial_targets_flaw(sim));
    sim_free(sim);
}

Test(cluster, request_gets_503_after_responders_node_stops)
{
    struct sim *sim = formed_cluster((struct sim_options){0});

    sim_subscribe(sim, NODE_A, "inbox");
    sim_subscribe(sim, NODE_B, "service");
    expect_exact_within(sim, 1);
    sim_client_say(sim_client_of(sim, NODE_A), bytes_of_str("PUB service inbox 1\r\n1\r\n"));
    sim_run_seconds(sim, 1);
    cr_expect_str_eq(sim_delivered(sim, NODE_A), "", "a responder exists");
    sim_node_stop(sim_node_of(sim, NODE_B));
    sim_run_seconds(sim, 0.1);
    sim_client_say(sim_client_of(sim, NODE_A), bytes_of_str("PUB service inbox 1\r\n2\r\n"));
    cr_expect_str_eq(sim_delivered(sim, NODE_A), "inbox 503");
    sim_free(sim);
}

/* A pings more often, so it closes the route while B still has it. The cut holds back a message on the old
 * connection, which arrives after the new route is up. */
Test(cluster, late_bytes_of_closed_route_do_not_follow_newer_messages)
{
    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct sim *sim = sim_new(&(struct sim_options){.nodes = 2, .seed = seed, .is_down = true});
        const char *got;

        sim->nodes[0].options.cluster_ping_interval_ns = (int64_t)SIM_SECOND_NS;
        start_all(sim);
        sim_subscribe(sim, NODE_B, "a");
        expect_exact_within(sim, 10);
        sim_run_seconds(sim, 6);
        sim_partition(sim, NODE_A, NODE_B);
        sim_publish(sim, NODE_A, "a", "1");
        while (knows_interest(sim, NODE_A, NODE_B))
            sim_run(sim, SIM_MS_NS);
        cr_assert_eq(routes_of(sim, NODE_B), 1);
        sim_heal(sim);
        while (!knows_interest(sim, NODE_A, NODE_B))
            sim_run(sim, SIM_MS_NS);
        sim_publish(sim, NODE_A, "a", "2");
        sim_run_seconds(sim, 10);
        got = sim_delivered(sim, NODE_B);
        cr_expect(strcmp(got, "a 1|a 2") == 0 || strcmp(got, "a 2") == 0, "seed %u: %s",
                  (unsigned)seed, got);
        sim_free(sim);
    }
}

/* --- queue groups ------------------------------------------------------------------------------- */

static void publish_jobs(struct sim *sim, sim_hosts from, unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        sim_publish(sim, from, "jobs", "1");
    sim_run_seconds(sim, 1);
}

Test(cluster, queue_group_across_nodes_gets_each_message_once)
{
    struct sim *sim = formed_cluster((struct sim_options){0});
    unsigned a;
    unsigned b;
    unsigned c;

    sim_subscribe_queue(sim, NODE_A, "jobs", "workers");
    sim_subscribe_queue(sim, NODE_B, "jobs", "workers");
    sim_subscribe_queue(sim, NODE_C, "jobs", "workers");
    sim_subscribe_queue(sim, NODE_C, "jobs", "workers");
    expect_exact_within(sim, 1);
    publish_jobs(sim, NODE_A, 1000);
    a = delivered_count(sim, NODE_A);
    b = delivered_count(sim, NODE_B);
    c = delivered_count(sim, NODE_C);
    cr_expect_eq(a + b + c, 1000);
    cr_expect(a > 150 && a < 350, "one member of four: %u", a);
    cr_expect(b > 150 && b < 350, "one member of four: %u", b);
    cr_expect(c > 400 && c < 600, "two members of four: %u", c);
    sim_free(sim);
}

/* Zones alternate: A and C are in one, B and D in the other. */
Test(cluster, zone_affinity_prefers_members_in_the_zone)
{
    struct sim *sim = formed_cluster(
        (struct sim_options){.nodes = 4, .zones = 2, .queue_affinity = AFFINITY_ZONE});

    sim_subscribe_queue(sim, NODE_B, "jobs", "workers");
    sim_subscribe_queue(sim, NODE_C, "jobs", "workers");
    expect_exact_within(sim, 1);
    publish_jobs(sim, NODE_A, 100);
    cr_expect_eq(delivered_count(sim, NODE_C), 100);
    publish_jobs(sim, NODE_D, 100);
    cr_expect_eq(delivered_count(sim, NODE_B), 100);

    sim_unsubscribe(sim, NODE_C, "jobs");
    expect_exact_within(sim, 1);
    publish_jobs(sim, NODE_A, 100);
    cr_expect_eq(delivered_count(sim, NODE_B), 100, "no member is left in the zone");
    sim_free(sim);
}

Test(cluster, node_affinity_prefers_the_node_then_the_zone)
{
    struct sim *sim = formed_cluster(
        (struct sim_options){.nodes = 4, .zones = 2, .queue_affinity = AFFINITY_NODE});

    sim_subscribe_queue(sim, NODE_A, "jobs", "workers");
    sim_subscribe_queue(sim, NODE_B, "jobs", "workers");
    sim_subscribe_queue(sim, NODE_C, "jobs", "workers");
    expect_exact_within(sim, 1);
    publish_jobs(sim, NODE_A, 100);
    cr_expect_eq(delivered_count(sim, NODE_A), 100, "the same node");
    sim_unsubscribe(sim, NODE_A, "jobs");
    expect_exact_within(sim, 1);
    publish_jobs(sim, NODE_A, 100);
    cr_expect_eq(delivered_count(sim, NODE_C), 100, "the same zone");
    sim_node_stop(sim_node_of(sim, NODE_C));
    sim_run_seconds(sim, 0.1);
    publish_jobs(sim, NODE_A, 100);
    cr_expect_eq(delivered_count(sim, NODE_B), 100, "any other node");
    sim_free(sim);
}

/* --- lame duck mode and slow routes ---------------------------------------------------------------- */

Test(cluster, info_omits_nodes_in_lame_duck_mode)
{
    struct sim *sim = formed_cluster((struct sim_options){0});
    struct sim_node *node = sim_node_of(sim, NODE_B);

    sim_client_of(sim, NODE_A);
    sim_run_seconds(sim, 3);
    cr_expect(sim_urls_are_exact(sim), "%s", sim_urls_flaw(sim));
    cr_expect(strstr(sim_client_of(sim, NODE_A)->info.data, node->client_advertise) != NULL);
    sim_node_begin_lame_duck(node);
    sim_run_seconds(sim, 1);
    cr_expect(strstr(sim_client_of(sim, NODE_A)->info.data, node->client_advertise) == NULL);
    cr_expect(sim_urls_are_exact(sim), "%s", sim_urls_flaw(sim));
    cr_expect_eq(routes_of(sim, NODE_B), 2, "it keeps its routes until it stops");
    sim_free(sim);
}

Test(cluster, slow_route_drops_messages_without_delaying_others)
{
    struct sim *sim = unstarted_cluster(3, false);
    struct route *slow;
    unsigned got;
    char payload[1001];

    memset(payload, 'x', sizeof payload - 1);
    payload[sizeof payload - 1] = '\0';
    for (unsigned i = 0; i < 3; i++)
        sim->nodes[i].options.cluster_max_pending = 100000;
    sim->network.window = 30000;
    start_all(sim);
    cr_assert(sim_run_until(sim, sim_mesh_is_full, 10) >= 0);
    sim_subscribe(sim, NODE_B, "logs");
    sim_subscribe(sim, NODE_C, "logs");
    expect_exact_within(sim, 1);

    sim->network.bytes_a_second[0][1] = 20000; /* from A to B */
    for (unsigned i = 0; i < 1000; i++) {
        sim_publish(sim, NODE_A, "logs", payload);
        sim_run_seconds(sim, 0.001);
    }
    sim_run_seconds(sim, 0.1);
    cr_expect_eq(delivered_count(sim, NODE_C), 1000);
    slow = sim_node_route(sim_node_of(sim, NODE_A), sim_node_of(sim, NODE_B));
    cr_assert(slow != NULL, "a slow route stays open");
    cr_expect(slow->link.dropped > 300, "dropped messages are counted: %u",
              (unsigned)slow->link.dropped);

    sim->network.bytes_a_second[0][1] = 0;
    sim_run_seconds(sim, 60);
    got = delivered_count(sim, NODE_B);
    cr_assert(slow == sim_node_route(sim_node_of(sim, NODE_A), sim_node_of(sim, NODE_B)));
    cr_expect_eq(got + slow->link.dropped, 1000, "%u and %u", got, (unsigned)slow->link.dropped);
    expect_exact_within(sim, 1);
    sim_free(sim);
}
