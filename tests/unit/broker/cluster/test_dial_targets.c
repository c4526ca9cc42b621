#include "tests/unit/broker/cluster/dial_targets_net.h"

#include "lib/base/clock.h"

#include <criterion/criterion.h>
#include <stdio.h>

TestSuite(dial_targets, .init = net_open, .fini = net_close, .timeout = 300);

/* --- seeds ------------------------------------------------------------------------------------ */

Test(dial_targets, seed_is_resolved_at_once)
{
    name_seeds("one", "two");
    net_start();
    cr_expect_eq(dial_targets_next_due(&net.dial_targets), net.now);
    net_tick();
    cr_expect(is_resolving("one"));
    cr_expect(is_resolving("two"));
    cr_expect_eq(dial_targets_next_due(&net.dial_targets), UINT64_MAX,
                 "not before resolving has ended");
}

Test(dial_targets, nothing_is_due_without_seeds_and_gossip)
{
    net_start();
    cr_expect_eq(dial_targets_next_due(&net.dial_targets), UINT64_MAX);
    dial_targets_tick(&net.dial_targets, net.now);
    cr_expect_eq(net.dials_ever + net.resolves_ever, 0);
}

Test(dial_targets, every_address_of_a_seed_is_dialled_and_kept)
{
    name_seeds("seed", NULL);
    net_start();
    net_tick();
    resolved("seed", "10.0.0.1 10.0.0.2 10.0.0.3");
    cr_expect_eq(net.dial_count, 3);
    answers("10.0.0.2", "B");
    refuses("10.0.0.1");
    answers("10.0.0.3", "C");
    dialled_after("10.0.0.1");
    cr_expect_eq(net.dial_count, 1, "there are routes to the others");
    cr_expect_eq(known("10.0.0.1")->port, NET_PORT);
}

Test(dial_targets, are_tried_when_each_address_has_answered_or_failed)
{
    name_seeds("seed", "nowhere");
    net_start();
    net_tick();
    resolved("seed", "10.0.0.1 10.0.0.2 10.0.0.3");
    answers("10.0.0.1", "B");
    refuses("10.0.0.2");
    is_this_node("10.0.0.3");
    cr_expect_not(dial_targets_are_tried(&net.dial_targets), "\"nowhere\" is being resolved");
    resolved("nowhere", "");
    cr_expect(dial_targets_are_tried(&net.dial_targets));
    lost("B"); /* for example because of a wrong password */
    cr_expect(dial_targets_are_tried(&net.dial_targets));
    dial_targets_add_from_gossip(&net.dial_targets, "10.0.0.4", NET_PORT, "E", false, net.now);
    cr_expect_not(dial_targets_are_tried(&net.dial_targets));
}

Test(dial_targets, repeated_address_is_one_target)
{
    name_seeds("seed", "other");
    net_start();
    net_tick();
    resolved("seed", "10.0.0.1 10.0.0.1");
    resolved("other", "10.0.0.1 10.0.0.1");
    cr_expect_eq(net.dial_targets.count, 1);
    cr_expect_eq(net.dial_count, 1);
}

Test(dial_targets, targets_with_different_ports_are_different)
{
    name_seeds("seed", "seed");
    net.urls[1].port = NET_PORT + 1;
    net_start();
    net_tick();
    resolved("seed", "10.0.0.1");
    resolved("seed", "10.0.0.1");
    cr_expect_eq(net.dial_count, 2);
}

Test(dial_targets, equal_seeds_are_one)
{
    name_seeds("seed", "seed");
    net.urls[0].user = (char *)(uintptr_t)"first";
    net_start();
    net_tick();
    cr_expect_eq(net.resolve_count, 1);
    cr_expect_str_eq(net.resolves[0]->url.user, "first");
}

Test(dial_targets, target_leads_to_the_credentials_of_its_seed)
{
    name_seeds("seed", NULL);
    net.urls[0].user = (char *)(uintptr_t)"me";
    net_start();
    net_tick();
    resolved("seed", "10.0.0.1");
    cr_expect_str_eq(dialled("10.0.0.1")->seed->url.user, "me");
}

Test(dial_targets, seed_is_resolved_often_until_there_is_a_route)
{
    uint64_t then;

    name_seeds("seed", NULL);
    net_start();
    net_tick();
    resolved("seed", "10.0.0.1");
    then = net.now;
    resolves_again_to("seed", "10.0.0.1");
    cr_expect_eq(net.now - then, SEED_RESOLVE_SOON_NS);
    answers("10.0.0.1", "A");
    resolves_again_to("seed", "10.0.0.1");
    for (int i = 0; i < 5; i++) {
        then = net.now;
        resolves_again_to("seed", "10.0.0.1");
        cr_expect_eq(net.now - then, SEED_RESOLVE_LATER_NS);
    }
}

Test(dial_targets, seed_is_resolved_soon_after_its_last_route_is_lost)
{
    uint64_t then;

    start_with_two_addresses();
    answers("10.0.0.1", "A");
    answers("10.0.0.2", "B");
    resolves_again_to("seed", "10.0.0.1 10.0.0.2");
    lost("A");
    cr_expect_gt(net.dial_targets.seeds->due_ns, net.now + SEED_RESOLVE_SOON_NS);
    lost("B");
    then = net.now;
    resolves_again_to("seed", "10.0.0.1 10.0.0.2");
    cr_expect_leq(net.now - then, SEED_RESOLVE_SOON_NS);
}

Test(dial_targets, failure_to_resolve_keeps_the_known_addresses)
{
    uint64_t then;

    start_with_two_addresses();
    answers("10.0.0.1", "A");
    for (int i = 0; i < 100; i++) {
        then = net.now;
        resolves_again_to("seed", "");
        cr_expect_geq(net.now - then, i == 0 ? 0 : DIAL_TARGET_BACKOFF_FIRST_NS * 3 / 4);
        cr_expect_leq(net.now - then, DIAL_TARGET_BACKOFF_LAST_NS * 5 / 4);
        cr_expect(is_met("10.0.0.1"));
        cr_expect_not_null(known("10.0.0.2"));
    }
    resolves_again_to("seed", "10.0.0.1 10.0.0.3");
    cr_expect(is_dialled("10.0.0.3"), "and once it can, everything works");
}

Test(dial_targets, successful_resolving_resets_the_backoff)
{
    uint64_t then;

    start_with_two_addresses();
    for (int i = 0; i < 10; i++)
        resolves_again_to("seed", "");
    resolves_again_to("seed", "10.0.0.1");
    resolves_again_to("seed", "");
    then = net.now;
    await_resolving("seed");
    cr_expect_leq(net.now - then, DIAL_TARGET_BACKOFF_FIRST_NS * 5 / 4);
}

/* --- attempts --------------------------------------------------------------------------------- */

Test(dial_targets, address_of_a_seed_is_dialled_forever_with_backoff)
{
    uint64_t base = DIAL_TARGET_BACKOFF_FIRST_NS;

    net.options.connect_retries = 0;
    net.options.cluster_forget_after_ns = (int64_t)CLOCK_NS_PER_SEC;
    name_seeds("seed", NULL);
    net_start();
    net_tick();
    resolved("seed", "10.0.0.1");
    for (int i = 0; i < 200; i++) {
        uint64_t after;

        refuses("10.0.0.1");
        after = dialled_after("10.0.0.1");
        cr_expect_geq(after, base - base / 4, "attempt %d", i);
        cr_expect_leq(after, base + base / 4, "attempt %d", i);
        base = base * 2 < DIAL_TARGET_BACKOFF_LAST_NS ? base * 2 : DIAL_TARGET_BACKOFF_LAST_NS;
    }
}

Test(dial_targets, many_failed_targets_are_not_dialled_at_the_same_time)
{
    char address[32];
    size_t half;

    net_start();
    for (int i = 0; i < 200; i++) {
        snprintf(address, sizeof address, "10.0.1.%d", i);
        gossip(address, "");
    }
    net_pass(DIAL_TARGET_JITTER_NS);
    for (size_t i = 0; i < 200; i++) {
        cr_assert_eq(net.dial_count,
                     200 - i < DIAL_TARGETS_AT_ONCE ? 200 - i : DIAL_TARGETS_AT_ONCE);
        cr_expect_gt(dial_targets_next_due(&net.dial_targets), net.now, "the others wait");
        refuses(net.dials[0]->host);
        net_tick();
    }
    net_pass(DIAL_TARGET_BACKOFF_FIRST_NS);
    half = net.dial_count;
    cr_expect_gt(half, 60);
    cr_expect_lt(half, 140);
    net_pass(DIAL_TARGET_BACKOFF_FIRST_NS / 4);
    cr_expect_eq(net.dial_count, 200);
}

Test(dial_targets, successful_dial_resets_the_backoff)
{
    net_start();
    gossip("10.0.0.1", "A");
    for (int i = 0; i < 10; i++) {
        dialled_after("10.0.0.1");
        refuses("10.0.0.1");
    }
    dialled_after("10.0.0.1");
    answers("10.0.0.1", "A");
    lost("A");
    dialled_after("10.0.0.1");
    refuses("10.0.0.1");
    cr_expect_leq(dialled_after("10.0.0.1"), DIAL_TARGET_BACKOFF_FIRST_NS * 5 / 4);
}

Test(dial_targets, next_due_is_exact)
{
    uint64_t due;

    start_with_two_addresses();
    refuses("10.0.0.1");
    answers("10.0.0.2", "B");
    due = dial_targets_next_due(&net.dial_targets);
    dial_targets_tick(&net.dial_targets, due - 1);
    cr_expect_eq(net.dials_ever, 2);
    dial_targets_tick(&net.dial_targets, due);
    cr_expect_eq(net.dials_ever, 3);
}

Test(dial_targets, late_tick_dials_a_target_once)
{
    start_with_two_addresses();
    refuses("10.0.0.1");
    net.now += 100 * NET_MINUTE_NS;
    net_tick();
    net_tick();
    cr_expect_eq(net.dial_count, 2);
}

/* --- routes ----------------------------------------------------------------------------------- */

Test(dial_targets, connected_target_is_not_dialled)
{
    start_with_two_addresses();
    answers("10.0.0.1", "A");
    answers("10.0.0.2", "B");
    expect_no_dial();
}

Test(dial_targets, node_with_a_route_is_not_dialled_at_its_other_addresses)
{
    start_with_two_addresses();
    answers("10.0.0.1", "A");
    answers("10.0.0.2", "A");
    expect_no_dial();
    lost("A");
    net_pass(DIAL_TARGET_JITTER_NS);
    cr_expect_eq(net.dial_count, 2, "at every address, once the route is lost");
    refuses("10.0.0.2");
    answers("10.0.0.1", "A");
    cr_expect(is_met("10.0.0.2"));
    expect_no_dial();
}

Test(dial_targets, node_that_has_dialled_us_is_not_dialled)
{
    start_with_two_addresses();
    answers("10.0.0.1", "A");
    answers("10.0.0.2", "B");
    lost("A");
    net.now += 10 * CLOCK_NS_PER_MS;
    joined("A");
    cr_expect_eq(known("10.0.0.1")->last_seen_ns, net.now);
    expect_no_dial();
}

Test(dial_targets, failed_dial_is_not_repeated_if_there_is_a_route_by_now)
{
    start_with_two_addresses();
    answers("10.0.0.1", "A");
    answers("10.0.0.2", "B");
    lost("A");
    net_pass(DIAL_TARGET_JITTER_NS);
    joined("A");
    net_pass(CLOCK_NS_PER_SEC);
    cr_expect_eq(net.dial_count, 1, "the attempt that is under way");
    refuses("10.0.0.1");
    cr_expect(is_met("10.0.0.1"));
    expect_no_dial();
    lost("A");
    dialled_after("10.0.0.1");
}

Test(dial_targets, failed_dial_is_repeated_if_the_other_route_has_closed)
{
    start_with_two_addresses();
    answers("10.0.0.1", "A");
    answers("10.0.0.2", "B");
    lost("A");
    net_pass(DIAL_TARGET_JITTER_NS);
    joined("A");
    lost("A");
    net_tick();
    cr_expect_eq(net.dial_count, 1);
    refuses("10.0.0.1");
    cr_expect_leq(dialled_after("10.0.0.1"), DIAL_TARGET_BACKOFF_FIRST_NS * 5 / 4);
    answers("10.0.0.1", "A");
    expect_no_dial();
}

Test(dial_targets, dial_may_reach_another_node_than_expected)
{
    start_with_two_addresses();
    answers("10.0.0.1", "A");
    refuses("10.0.0.2");
    lost("A");
    net_pass(DIAL_TARGET_JITTER_NS);
    joined("A");
    answers("10.0.0.1", "Z");
    cr_expect(is_met("10.0.0.1"));
    lost("A");
    cr_expect(is_met("10.0.0.1"), "A does not live there any more");
    lost("Z");
    cr_expect_not(is_met("10.0.0.1"));
}

Test(dial_targets, lost_node_is_dialled_soon_with_jitter)
{
    uint64_t at[20];
    bool differ = false;

    for (uint64_t i = 0; i < 20; i++) {
        cr_assert(dial_targets_init(&net.dial_targets, &net.options, &net_callbacks, i, net.now));
        gossip_of_one_met("10.0.0.1", "A");
        lost("A");
        at[i] = dial_targets_next_due(&net.dial_targets) - net.now;
        cr_expect_leq(at[i], DIAL_TARGET_JITTER_NS);
        differ = differ || at[i] > at[0] + DIAL_TARGET_JITTER_NS / 4 ||
                 at[i] + DIAL_TARGET_JITTER_NS / 4 < at[0];
        dial_targets_fini(&net.dial_targets);
    }
    cr_expect(differ);
}

Test(dial_targets, node_that_keeps_closing_routes_is_dialled_with_backoff)
{
    start_with_two_addresses();
    answers("10.0.0.2", "B");
    for (int i = 0; i < 8; i++) {
        answers("10.0.0.1", "A");
        lost("A");
        dialled_after("10.0.0.1");
    }
    answers("10.0.0.1", "A");
    lost("A");
    cr_expect_geq(dialled_after("10.0.0.1"), DIAL_TARGET_BACKOFF_LAST_NS * 3 / 4);
    answers("10.0.0.1", "A");
    net_pass(DIAL_TARGET_SHORT_ROUTE_NS);
    lost("A");
    cr_expect_leq(dialled_after("10.0.0.1"), DIAL_TARGET_JITTER_NS);
}

Test(dial_targets, losing_one_route_does_not_affect_others)
{
    start_with_two_addresses();
    answers("10.0.0.1", "A");
    answers("10.0.0.2", "B");
    lost("nobody");
    lost("A");
    dialled_after("10.0.0.1");
    cr_expect(is_met("10.0.0.2"));
    cr_expect_eq(net.dial_count, 1);
}

Test(dial_targets, restarted_node_with_a_new_id_is_connected_again)
{
    start_with_two_addresses();
    answers("10.0.0.1", "A");
    answers("10.0.0.2", "B");
    lost("A");
    dialled_after("10.0.0.1");
    refuses("10.0.0.1");
    dialled_after("10.0.0.1");
    answers("10.0.0.1", "A2");
    lost("A");
    expect_no_dial();
    lost("A2");
    dialled_after("10.0.0.1");
}

Test(dial_targets, node_that_moves_is_connected_at_its_new_address)
{
    net_start();
    gossip("10.0.0.1", "A");
    dialled_after("10.0.0.1");
    answers("10.0.0.1", "A");
    lost("A");
    dialled_after("10.0.0.1");
    refuses("10.0.0.1");
    gossip("10.0.0.2", "A2");
    while (!is_dialled("10.0.0.2"))
        net_pass(10 * CLOCK_NS_PER_MS);
    answers("10.0.0.2", "A2");
    all_refuse_for(NET_MINUTE_NS);
    net_tick();
    cr_expect_null(known("10.0.0.1"));
    cr_expect(is_met("10.0.0.2"));
}

Test(dial_targets, long_server_ids_are_told_apart)
{
    char id[3][101];

    for (int i = 0; i < 3; i++) {
        memset(id[i], 'N', 100);
        id[i][100] = '\0';
    }
    id[1][40] = 'x';
    id[2][99] = 'x';
    start_with_two_addresses();
    answers("10.0.0.1", id[0]);
    lost(id[1]);
    cr_expect(is_met("10.0.0.1"));
    lost(id[2]);
    cr_expect_not(is_met("10.0.0.1"));
    joined(id[0]);
    cr_expect(is_met("10.0.0.1"));
}

/* --- this node itself ------------------------------------------------------------------------- */

Test(dial_targets, own_address_from_gossip_is_not_dialled_again)
{
    net_start();
    gossip("10.0.0.1", "");
    dialled_after("10.0.0.1");
    is_this_node("10.0.0.1");
    gossip("10.0.0.1", "X");
    joined("X");
    lost("X");
    cr_expect_eq(known("10.0.0.1")->state, DIAL_TARGET_SELF);
    expect_no_dial();
}

/* The address may belong to a load balancer. */
Test(dial_targets, seed_that_led_to_this_node_is_dialled_again_with_backoff)
{
    uint64_t longest = DIAL_TARGET_SELF_BACKOFFS * DIAL_TARGET_BACKOFF_LAST_NS / 4;

    start_with_two_addresses();
    refuses("10.0.0.2");
    is_this_node("10.0.0.1");
    cr_expect_leq(dialled_after("10.0.0.1"), 3 * CLOCK_NS_PER_SEC);
    for (int i = 0; i < 20; i++) {
        is_this_node("10.0.0.1");
        resolves_again_to("seed", "10.0.0.1");
        gossip("10.0.0.1", "X");
        dialled_after("10.0.0.1");
    }
    is_this_node("10.0.0.1");
    cr_expect_geq(dialled_after("10.0.0.1"), 3 * longest);
    answers("10.0.0.1", "B");
    cr_expect(is_met("10.0.0.1"));
}

Test(dial_targets, own_address_replaces_the_node_known_there_before)
{
    net_start();
    gossip("10.0.0.1", "A");
    dialled_after("10.0.0.1");
    is_this_node("10.0.0.1");
    joined("A");
    lost("A");
    cr_expect_eq(known("10.0.0.1")->state, DIAL_TARGET_SELF);
}

Test(dial_targets, own_address_is_freed_when_its_seed_drops_it)
{
    start_with_two_addresses();
    is_this_node("10.0.0.1");
    answers("10.0.0.2", "B");
    resolves_again_to("seed", "10.0.0.2");
    cr_expect_null(known("10.0.0.1"));
    resolves_again_to("seed", "10.0.0.2 10.0.0.1");
    cr_expect(is_dialled("10.0.0.1"), "another node may have received it");
}

Test(dial_targets, own_address_from_gossip_is_freed_after_a_while)
{
    net_start();
    gossip("10.0.0.1", "");
    dialled_after("10.0.0.1");
    is_this_node("10.0.0.1");
    net_pass(NET_MINUTE_NS / 2);
    gossip("10.0.0.1", "");
    net_pass(NET_MINUTE_NS - 1);
    cr_expect_not_null(known("10.0.0.1"));
    net_pass(1);
    cr_expect_null(known("10.0.0.1"));
    cr_expect_eq(net.dials_ever, 1);
}
