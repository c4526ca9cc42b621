/* A starting node becomes ready only when it has the stored messages, but never waits for data that no node has. */
#include "lib/base/conf.h"
#include "node/broker/cluster/route.h"
#include "node/config/read/auth_build.h"
#include "tests/sim/sim.h"
#include "tests/sim/stores.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#define VALUES 600 /* of 1,000 bytes each */
#define SLOW_BYTES_PER_SEC 10000

enum { A, B, C, NODES };

static struct sim *sim;
static const char *rules = "last_value: \"p.>\"";
static struct conf *conf;
static struct auth *auth;
static struct auth *auth_without_rules;

static void end(void)
{
    sim_free(sim);
    auth_free(auth);
    auth_free(auth_without_rules);
    conf_free(conf);
}

TestSuite(first_transfer, .fini = end);

static void start(unsigned node)
{
    sim_node_start(&sim->nodes[node]);
    sim_node_reload(&sim->nodes[node], auth);
}

/* Whether /readyz succeeds, and all ports are open. */
static bool is_ready(unsigned node)
{
    return sim->nodes[node].cluster.admission.is_ready;
}

static bool becomes_ready(unsigned node, unsigned seconds)
{
    for (unsigned i = 0; i < 100 * seconds && !is_ready(node); i++)
        sim_run_seconds(sim, 0.01);
    return is_ready(node);
}

static uint64_t count_values(unsigned node)
{
    return stores_count_values(&sim->nodes[node].broker.global);
}

static void expect_ready_with_values(unsigned node, unsigned seconds)
{
    cr_assert(becomes_ready(node, seconds));
    cr_assert_eq(count_values(node), VALUES, "it has %d values", (int)count_values(node));
}

static void publish(unsigned number)
{
    sim_client_sayf(sim_client_of(sim, NODE_A), "PUB p.%u 1000\r\n", number);
    for (int i = 0; i < 10; i++)
        sim_client_sayf(sim_client_of(sim, NODE_A), "%0100u%s", number, i == 9 ? "\r\n" : "");
}

/* Starts A as the first node, and fills its store. */
static void begin_with(enum sim_joining joining, unsigned lookupds)
{
    struct conf_error error;

    conf = conf_read_text(bytes_of_str(rules), NULL, &error);
    auth =
        auth_build(&(struct auth_sources){.last_value = conf_find(conf_root(conf), "last_value")},
                   &(struct auth_listener){0});
    sim = sim_new(&(struct sim_options){.nodes = NODES,
                                        .seed = 1,
                                        .joining = joining,
                                        .lookupds = lookupds,
                                        .window = 8192,
                                        .is_unchecked = true,
                                        .is_down = true});
    for (unsigned i = 0; i < NODES; i++)
        sim->nodes[i].options.cluster_max_pending = 64 << 10;
    if (lookupds > 0)
        sim_host_start(&sim_lookupd(sim, 1)->host);
    start(A);
    cr_assert(becomes_ready(A, 1), "the first node does not wait");
    for (unsigned i = 0; i < VALUES; i++)
        publish(i);
    sim_run_seconds(sim, 2);
    sim->network.bytes_a_second[A][B] = SLOW_BYTES_PER_SEC;
}

static void begin(enum sim_joining joining)
{
    begin_with(joining, joining == JOIN_LOOKUPD);
}

Test(first_transfer, node_waits_for_a_slow_transfer)
{
    begin(JOIN_LOOKUPD);
    start(B);
    expect_ready_with_values(B, 80);
}

Test(first_transfer, node_becomes_ready_while_publishers_saturate_its_route)
{
    begin(JOIN_LOOKUPD);
    start(B);
    for (unsigned i = 0; i < 100 * 600 && !is_ready(B); i++) {
        publish(i % 10);
        sim_run_seconds(sim, 0.01);
    }
    expect_ready_with_values(B, 0);
}

Test(first_transfer, node_waits_for_a_route_that_breaks_late_in_the_transfer)
{
    begin(JOIN_ONE);
    start(B);
    cr_assert_not(becomes_ready(B, 40));
    sim_partition(sim, NODE_A, NODE_B);
    cr_assert_not(becomes_ready(B, 25));
    sim_heal(sim);
    expect_ready_with_values(B, 100);
}

Test(first_transfer, nodes_that_reach_only_the_daemon_and_each_other_wait)
{
    begin(JOIN_LOOKUPD);
    sim_partition(sim, NODE_A, NODE_B | NODE_C);
    start(B);
    start(C);
    cr_assert_not(becomes_ready(B, 400) || is_ready(C));
    sim_heal(sim);
    expect_ready_with_values(C, 120);
    expect_ready_with_values(B, 120);
}

Test(first_transfer, restart_of_the_daemon_does_not_end_the_wait)
{
    begin(JOIN_LOOKUPD);
    sim_partition(sim, NODE_A, NODE_B);
    start(B);
    cr_assert_not(becomes_ready(B, 40));
    sim_host_stop(&sim_lookupd(sim, 1)->host);
    cr_assert_not(becomes_ready(B, 40));
    sim_node_pause(&sim->nodes[A]); /* so B registers first */
    sim_host_start(&sim_lookupd(sim, 1)->host);
    cr_assert_not(becomes_ready(B, 3));
    sim_node_resume(&sim->nodes[A]);
    cr_assert_not(becomes_ready(B, 40));
    sim_node_stop(&sim->nodes[A]);
    cr_assert(becomes_ready(B, 1), "no node has the data any more");
}

Test(first_transfer, node_whose_only_peer_is_still_fetching_waits)
{
    begin(JOIN_LOOKUPD);
    sim_partition(sim, NODE_A, NODE_C);
    start(B);
    sim_run_seconds(sim, 5);
    start(C);
    expect_ready_with_values(C, 100);
}

Test(first_transfer, node_that_started_without_a_daemon_waits_for_the_transfer)
{
    begin(JOIN_LOOKUPD);
    sim_host_stop(&sim_lookupd(sim, 1)->host);
    start(B);
    cr_assert_not(becomes_ready(B, 60));
    sim_host_start(&sim_lookupd(sim, 1)->host);
    expect_ready_with_values(B, 80);
}

Test(first_transfer, first_node_becomes_ready_when_its_daemon_starts_late)
{
    begin(JOIN_LOOKUPD);
    sim_host_stop(&sim_lookupd(sim, 1)->host);
    sim_node_stop(&sim->nodes[A]);
    start(A);
    cr_assert_not(becomes_ready(A, 60));
    sim_host_start(&sim_lookupd(sim, 1)->host);
    cr_assert(becomes_ready(A, 15));
}

Test(first_transfer, first_node_does_not_wait_for_a_daemon_that_starts_a_moment_later)
{
    begin(JOIN_LOOKUPD);
    sim_host_stop(&sim_lookupd(sim, 1)->host);
    sim_node_stop(&sim->nodes[A]);
    start(A);
    cr_assert_not(becomes_ready(A, 1));
    sim_host_start(&sim_lookupd(sim, 1)->host);
    cr_assert(becomes_ready(A, 5));
}

Test(first_transfer, node_that_restarts_without_a_daemon_is_found_by_the_others)
{
    begin(JOIN_LOOKUPD);
    start(C);
    expect_ready_with_values(C, 5);
    sim_host_stop(&sim_lookupd(sim, 1)->host);
    sim_node_stop(&sim->nodes[C]);
    sim_run_seconds(sim, 2);
    start(C);
    expect_ready_with_values(C, 15);
}

Test(first_transfer, nodes_that_find_each_other_through_routes_start_without_a_daemon)
{
    begin_with(JOIN_NAME, 1);
    sim_host_stop(&sim_lookupd(sim, 1)->host);
    sim_node_stop(&sim->nodes[A]);
    start(B);
    cr_assert_not(becomes_ready(B, 60));
    start(C);
    cr_assert(becomes_ready(B, 2) && becomes_ready(C, 2));
}

Test(first_transfer, nodes_without_a_daemon_wait_for_a_silent_address_in_routes)
{
    begin_with(JOIN_NAME, 1);
    sim_host_stop(&sim_lookupd(sim, 1)->host);
    sim_partition(sim, NODE_A, NODE_B | NODE_C);
    start(B);
    start(C);
    cr_assert_not(becomes_ready(B, 400) || is_ready(C));
    sim_heal(sim);
    expect_ready_with_values(C, 120);
    expect_ready_with_values(B, 120);
}

Test(first_transfer, node_becomes_ready_when_its_only_source_has_crashed)
{
    begin(JOIN_LOOKUPD);
    start(B);
    sim_run_seconds(sim, 40);
    sim_node_crash(&sim->nodes[A]);
    cr_assert(becomes_ready(B, 45));
}

/* After a crash, the daemon still lists the old processes as ready for a few seconds. */
Test(first_transfer, nodes_that_restart_simultaneously_become_ready)
{
    begin(JOIN_LOOKUPD);
    start(B);
    start(C);
    sim_run_seconds(sim, 90);
    for (int round = 0; round < 10; round++) {
        bool is_crash = round % 2 == 1;

        for (unsigned i = 0; i < NODES; i++)
            (is_crash ? sim_node_crash : sim_node_stop)(&sim->nodes[i]);
        for (unsigned i = 0; i < NODES; i++)
            start(i);
        for (unsigned i = 0; i < NODES; i++)
            cr_assert(becomes_ready(i, is_crash ? 12 : 1), "round %d", round);
        sim_run_seconds(sim, 1);
    }
}

Test(first_transfer, node_without_rules_neither_waits_nor_delays_others)
{
    begin(JOIN_LOOKUPD);
    sim_partition(sim, NODE_A, NODE_B);
    sim_node_start(&sim->nodes[B]);
    cr_assert(becomes_ready(B, 31));
    sim_node_stop(&sim->nodes[A]);
    start(C);
    cr_assert(becomes_ready(C, 1));
}

static void expect_order_at_b_while_c_starts(void)
{
    const char *text;

    sim->nodes[A].options.cluster_max_pending = 1 << 20;
    sim_subscribe(sim, NODE_B, "p.new");
    sim_run_seconds(sim, 1);
    for (unsigned i = 0; i < 200; i++) {
        sim_client_sayf(sim_client_of(sim, NODE_A), "PUB p.new 100\r\n%0100u\r\n", i);
        sim_run_seconds(sim, 0.001);
    }
    /* C greets B only after it has fetched the newest value from A. */
    sim->network.bytes_a_second[B][C] = sim->network.bytes_a_second[C][B] = SLOW_BYTES_PER_SEC;
    start(C);
    sim_run_seconds(sim, 1);
    sim->network.bytes_a_second[B][C] = sim->network.bytes_a_second[C][B] = 0;
    sim_run_seconds(sim, 20);
    text = sim_delivered(sim, NODE_B);
    for (unsigned i = 0; i < 200; i++) {
        cr_assert_not_null(text = strstr(text, "p.new "));
        text += strlen("p.new ");
        cr_assert_eq(strtoul(text, NULL, 10), i, "message %.4s came in place of %u", text, i);
    }
}

Test(first_transfer, new_node_does_not_reorder_messages_that_are_delayed_on_another_route)
{
    begin(JOIN_LOOKUPD);
    start(B);
    expect_ready_with_values(B, 80);
    expect_order_at_b_while_c_starts();
}

Test(first_transfer, new_node_does_not_reorder_them_at_a_node_whose_rules_have_changed_earlier)
{
    begin(JOIN_LOOKUPD);
    start(B);
    expect_ready_with_values(B, 80);
    auth_without_rules = auth_build(&(struct auth_sources){}, &(struct auth_listener){});
    sim_node_reload(&sim->nodes[B], auth_without_rules);
    sim_node_reload(&sim->nodes[B], auth);
    sim_run_seconds(sim, 100);
    expect_order_at_b_while_c_starts();
}

/* B's version vector still covers the values that the first reload has removed, and C lacks them when B asks it. */
Test(first_transfer, reloaded_node_fetches_again_if_its_source_crashes_before_the_greeting)
{
    begin(JOIN_LOOKUPD);
    start(B);
    expect_ready_with_values(B, 80);
    publish(0); /* A's next HAVE confirms the transfer */
    sim_run_seconds(sim, 3);
    auth_without_rules = auth_build(&(struct auth_sources){0}, &(struct auth_listener){0});
    sim_node_reload(&sim->nodes[B], auth_without_rules);
    sim_run_seconds(sim, 1);
    sim_cut_one_way(sim, NODE_A, NODE_B | NODE_C);
    sim_node_reload(&sim->nodes[B], auth);
    start(C);
    sim_client_sayf(sim_client_of(sim, NODE_C), "PUB p.0 1\r\nx\r\n");
    sim_run_seconds(sim, 2);
    cr_assert_eq(count_values(B), 1);

    sim_heal(sim);
    sim_cut_one_way(sim, NODE_A, NODE_B);
    for (unsigned i = 0; i < 300 && count_values(C) < VALUES; i++)
        sim_run_seconds(sim, 0.01);
    cr_assert_eq(count_values(C), VALUES);
    sim_node_crash(&sim->nodes[A]);
    sim_run_seconds(sim, 30);
    cr_assert_eq(count_values(B), VALUES, "it has %d values", (int)count_values(B));
}

/* Whether another node has announced interest in the subjects of the rules. */
static bool knows_interest(unsigned node)
{
    const struct route *route = cluster_first_node(&sim->nodes[node].cluster);

    return route != NULL && route->link.interest_count >= 2;
}

Test(first_transfer, transfer_after_a_reconnect_does_not_overtake_the_messages_of_a_history)
{
    unsigned count = 0;
    long last = -1;

    rules = "last_value: [ { subject: p.new, history: 10 }, \"p.>\" ]";
    begin(JOIN_LOOKUPD);
    start(B);
    expect_ready_with_values(B, 80);
    sim->nodes[A].options.cluster_max_pending = 1 << 20;
    sim_subscribe(sim, NODE_B, "p.new");
    sim_run_seconds(sim, 1);
    sim_partition(sim, NODE_A, NODE_B);
    sim_run_seconds(sim, 20);
    sim_client_sayf(sim_client_of(sim, NODE_A), "PUB p.new 1\r\n0\r\n");
    sim_heal(sim);
    sim->network.bytes_a_second[B][A] = SLOW_BYTES_PER_SEC / 10;
    while (!knows_interest(A))
        sim_run_seconds(sim, 0.001);
    /* The route is congested by the time that B asks for what it has missed. */
    for (unsigned i = 1; i <= 900; i++) {
        sim_client_sayf(sim_client_of(sim, NODE_A), "PUB p.new 100\r\n%0100u\r\n", i);
        sim_run_seconds(sim, 0.00002);
    }
    sim_run_seconds(sim, 90);
    for (const char *text = sim_delivered(sim, NODE_B); (text = strstr(text, "p.new ")) != NULL;
         count++) {
        long number = strtol(text += strlen("p.new "), NULL, 10);

        cr_assert_gt(number, last, "message %ld came after %ld", number, last);
        last = number;
    }
    cr_expect_geq(count, 900);
    cr_expect_eq(last, 900);
}
