#include "tests/unit/broker/cluster/dial_targets_net.h"

#include "lib/base/clock.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

TestSuite(dial_targets_gossip, .init = net_open, .fini = net_close, .timeout = 300);

/* --- gossip ----------------------------------------------------------------------------------- */

Test(dial_targets_gossip, node_from_gossip_is_dialled_soon)
{
    net_start();
    gossip("10.0.0.1", "A");
    gossip("db.example", "");
    cr_expect_gt(dial_targets_next_due(&net.dial_targets), net.now,
                 "not at once, or both nodes would dial at the same time");
    net_pass(DIAL_TARGET_JITTER_NS);
    cr_expect_eq(net.dial_count, 2);
    cr_expect_null(dialled("db.example")->seed);
}

Test(dial_targets_gossip, connected_node_from_gossip_is_not_dialled)
{
    start_with_two_addresses();
    answers("10.0.0.1", "A");
    refuses("10.0.0.2");
    gossip_of_one_met("10.0.0.3", "C");
    gossip_of_one_met("10.0.0.2", "A");
    gossip("10.0.0.4", "A");
    expect_no_dial();
    lost("C");
    dialled_after("10.0.0.3");
    lost("A");
    net_pass(DIAL_TARGET_JITTER_NS);
    cr_expect_eq(net.dial_count, 4, "now they are");
}

Test(dial_targets_gossip, gossip_about_a_connected_node_stops_dialling_its_addresses)
{
    net_start();
    gossip("10.0.0.1", "A");
    gossip("10.0.0.2", "A");
    dialled_after("10.0.0.1");
    gossip_of_one_met("10.0.0.3", "A");
    if (is_dialled("10.0.0.2"))
        refuses("10.0.0.2");
    refuses("10.0.0.1");
    cr_expect(is_met("10.0.0.1"));
    cr_expect(is_met("10.0.0.2"));
    expect_no_dial();
}

Test(dial_targets_gossip, address_with_a_new_node_is_dialled_soon)
{
    start_with_two_addresses();
    answers("10.0.0.1", "A");
    answers("10.0.0.2", "B");
    gossip("10.0.0.1", "A");
    gossip("10.0.0.1", "");
    cr_expect(is_met("10.0.0.1"), "nothing has changed");
    gossip("10.0.0.1", "A2");
    cr_expect_leq(dialled_after("10.0.0.1"), DIAL_TARGET_JITTER_NS);
    lost("A");
    answers("10.0.0.1", "A2");
    expect_no_dial();
}

Test(dial_targets_gossip, gossip_does_not_shorten_the_backoff)
{
    uint64_t due;

    net_start();
    gossip("10.0.0.1", "A");
    all_refuse_for(20 * CLOCK_NS_PER_SEC);
    due = dial_targets_next_due(&net.dial_targets);
    gossip("10.0.0.1", "A");
    gossip("10.0.0.1", "");
    cr_expect_eq(dial_targets_next_due(&net.dial_targets), due);
}

Test(dial_targets_gossip, invalid_addresses_are_ignored)
{
    char long_host[DIAL_TARGET_HOST_MAX + 2];

    memset(long_host, 'h', sizeof long_host - 1);
    long_host[sizeof long_host - 1] = '\0';
    net_start();
    gossip("", "A");
    gossip(long_host, "A");
    dial_targets_add_from_gossip(&net.dial_targets, "10.0.0.1", 0, "A", false, net.now);
    cr_expect_eq(net.dial_targets.count, 0);
    gossip(long_host + 1, "A");
    cr_expect_eq(net.dial_targets.count, 1);
}

/* --- freeing targets -------------------------------------------------------------------------- */

/* With a route to another node, this one can always find the cluster again. */
static void start_with_a_route(void)
{
    net_start();
    gossip_of_one_met("10.0.0.99", "Z");
}

Test(dial_targets_gossip, last_addresses_are_kept_while_no_seed_is_connected)
{
    static const char *const all[] = {"10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4", "10.0.0.5",
                                      "10.0.0.6", "10.0.0.7", "10.0.0.8", "10.0.0.9"};

    name_seeds("retired", NULL);
    start_with_a_route();
    for (size_t i = 0; i < DIAL_TARGETS_KEPT + 1; i++) {
        gossip(all[i], "");
        net_pass(1);
    }
    all_refuse_for(10 * NET_MINUTE_NS);
    cr_expect_null(known(all[0]), "it was seen first");
    for (size_t i = 1; i < DIAL_TARGETS_KEPT + 1; i++)
        cr_expect_not_null(known(all[i]), "%s", all[i]);
    cr_expect_leq(dialled_after(all[1]), DIAL_TARGET_BACKOFF_LAST_NS * 5 / 4);
}

Test(dial_targets_gossip, without_seeds_old_addresses_are_freed_once_a_node_is_connected)
{
    net_start();
    gossip("10.0.0.1", "A");
    gossip("10.0.0.2", "B");
    all_refuse_for(10 * NET_MINUTE_NS);
    cr_expect_not_null(known("10.0.0.1"));
    dialled_after("10.0.0.2");
    answers("10.0.0.2", "B");
    all_refuse_for(1);
    cr_expect_null(known("10.0.0.1"));
}

Test(dial_targets_gossip, unreachable_node_from_gossip_is_freed)
{
    start_with_a_route();
    gossip("10.0.0.1", "A");
    all_refuse_for(NET_MINUTE_NS / 2);
    gossip("10.0.0.1", "A");
    all_refuse_for(NET_MINUTE_NS - 1);
    cr_expect_not_null(known("10.0.0.1"), "gossip named it half a minute later");
    all_refuse_for(1);
    cr_expect_null(known("10.0.0.1"));
    cr_expect_eq(dial_targets_next_due(&net.dial_targets), UINT64_MAX);
}

Test(dial_targets_gossip, connected_node_from_gossip_is_kept)
{
    start_with_a_route();
    gossip("10.0.0.1", "A");
    dialled_after("10.0.0.1");
    answers("10.0.0.1", "A");
    net_pass(10 * NET_MINUTE_NS);
    lost("A");
    all_refuse_for(NET_MINUTE_NS - 1);
    cr_expect_not_null(known("10.0.0.1"));
    all_refuse_for(1);
    cr_expect_null(known("10.0.0.1"));
}

Test(dial_targets_gossip, target_is_not_freed_before_the_first_attempt)
{
    start_with_a_route();
    gossip_of_one_met("10.0.0.1", "A");
    lost("A");
    net.now += 10 * NET_MINUTE_NS; /* the process was suspended */
    net_tick();
    cr_expect(is_dialled("10.0.0.1"));
    refuses("10.0.0.1");
    net_tick();
    cr_expect_null(known("10.0.0.1"));
}

Test(dial_targets_gossip, target_is_not_freed_while_dialling)
{
    net_start();
    gossip("10.0.0.1", "A");
    dialled_after("10.0.0.1");
    net_pass(10 * NET_MINUTE_NS);
    answers("10.0.0.1", "A");
    net_pass(10 * NET_MINUTE_NS);
    cr_expect(is_met("10.0.0.1"));
}

Test(dial_targets_gossip, node_from_gossip_gets_connect_retries_further_attempts)
{
    for (int64_t retries = 0; retries < 4; retries++) {
        net.options.connect_retries = retries;
        net_start();
        net.dials_ever = 0;
        gossip("10.0.0.1", "A");
        all_refuse_for(NET_MINUTE_NS / 2);
        cr_expect_eq(net.dials_ever, (size_t)retries + 1);
        cr_expect_null(known("10.0.0.1"));
        dial_targets_fini(&net.dial_targets);
    }
}

Test(dial_targets_gossip, without_connect_retries_attempts_continue_until_the_target_is_freed)
{
    start_with_a_route();
    gossip("10.0.0.1", "A");
    all_refuse_for(NET_MINUTE_NS);
    cr_expect_gt(net.dials_ever, 60 / 5);
    cr_expect_null(known("10.0.0.1"));
}

Test(dial_targets_gossip, lost_node_gets_all_attempts_again)
{
    net.options.connect_retries = 2;
    net_start();
    gossip("10.0.0.1", "A");
    dialled_after("10.0.0.1");
    refuses("10.0.0.1");
    dialled_after("10.0.0.1");
    answers("10.0.0.1", "A");
    lost("A");
    net.dials_ever = 0;
    all_refuse_for(NET_MINUTE_NS / 2);
    cr_expect_eq(net.dials_ever, 3);
}

Test(dial_targets_gossip, gossip_about_an_abandoned_target_starts_again)
{
    net.options.connect_retries = 0;
    net_start();
    gossip("10.0.0.1", "A");
    dialled_after("10.0.0.1");
    refuses("10.0.0.1");
    cr_expect_leq(dial_targets_next_due(&net.dial_targets), net.now, "the next tick frees it");
    gossip("10.0.0.1", "A");
    cr_expect_leq(dialled_after("10.0.0.1"), DIAL_TARGET_JITTER_NS);
    refuses("10.0.0.1");
    net_tick();
    cr_expect_null(known("10.0.0.1"));
}

Test(dial_targets_gossip, address_from_gossip_that_a_seed_names_later_is_kept)
{
    net.options.connect_retries = 1;
    name_seeds("seed", NULL);
    net_start();
    net_tick();
    gossip("10.0.0.1", "A");
    dialled_after("10.0.0.1");
    refuses("10.0.0.1");
    resolved("seed", "10.0.0.1");
    for (int i = 0; i < 10; i++) {
        all_refuse_for(NET_MINUTE_NS);
        cr_expect_not_null(known("10.0.0.1"));
    }
    cr_expect_leq(dialled_after("10.0.0.1"), DIAL_TARGET_BACKOFF_LAST_NS * 5 / 4);
}

Test(dial_targets_gossip, address_that_its_seed_drops_is_freed)
{
    start_with_two_addresses();
    await_resolving("seed");
    refuses("10.0.0.1");
    refuses("10.0.0.2");
    resolved("seed", "10.0.0.2 10.0.0.3");
    cr_expect_null(known("10.0.0.1"));
    cr_expect_eq(net.dial_targets.count, 2);
}

Test(dial_targets_gossip, dropped_address_stays_while_connected_and_then_as_if_from_gossip)
{
    net.options.connect_retries = 1;
    start_with_two_addresses();
    answers("10.0.0.1", "A");
    answers("10.0.0.2", "B");
    resolves_again_to("seed", "10.0.0.2");
    cr_expect(is_met("10.0.0.1"));
    cr_expect_null(known("10.0.0.1")->seed);
    lost("A");
    all_refuse_for(NET_MINUTE_NS / 2);
    cr_expect_null(known("10.0.0.1"));
}

Test(dial_targets_gossip, address_dropped_while_dialling_is_freed_when_the_dial_fails)
{
    start_with_two_addresses();
    resolves_again_to("seed", "10.0.0.3");
    cr_expect_not_null(known("10.0.0.1"));
    answers("10.0.0.1", "A");
    cr_expect(is_met("10.0.0.1"));
    refuses("10.0.0.2");
    net_tick();
    cr_expect_null(known("10.0.0.2"));
}

Test(dial_targets_gossip, dropped_address_that_returns_while_dialling_stays)
{
    start_with_two_addresses();
    resolves_again_to("seed", "10.0.0.1");
    resolves_again_to("seed", "10.0.0.1 10.0.0.2");
    refuses("10.0.0.2");
    dialled_after("10.0.0.2");
}

Test(dial_targets_gossip, address_of_two_seeds_stays_while_one_names_it)
{
    name_seeds("one", "two");
    net_start();
    net_tick();
    resolved("one", "10.0.0.1 10.0.0.2");
    resolved("two", "10.0.0.1");
    refuses("10.0.0.1");
    resolves_again_to("one", "10.0.0.2");
    cr_expect_not_null(known("10.0.0.1"));
    cr_expect_str_eq(known("10.0.0.1")->seed->url.host, "two");
    resolves_again_to("two", "10.0.0.2");
    cr_expect(is_dialled("10.0.0.1"), "it was dialled meanwhile");
    refuses("10.0.0.1");
    net_tick();
    cr_expect_null(known("10.0.0.1"));
}

/* --- nodes without a route -------------------------------------------------------------------- */

static uint32_t unreachable_count(void)
{
    return dial_targets_count_unreachable(&net.dial_targets);
}

Test(dial_targets_gossip, node_that_others_still_name_is_unreachable)
{
    start_with_a_route();
    gossip_of_one_met("10.0.0.1", "A");
    lost("A");
    all_refuse_for(DIAL_TARGET_GONE_NS - 1);
    gossip("10.0.0.1", "A");
    cr_expect_eq(unreachable_count(), 0, "it may have stopped just now");
    all_refuse_for(1);
    gossip("10.0.0.1", "A");
    gossip("10.0.0.2", "A");
    cr_expect_eq(unreachable_count(), 1);
    all_refuse_for(DIAL_TARGET_GONE_NS);
    gossip("10.0.0.2", "A");
    cr_expect_eq(unreachable_count(), 1, "two addresses of one node");
    joined("A");
    cr_expect_eq(unreachable_count(), 0);
}

Test(dial_targets_gossip, node_that_has_stopped_is_not_unreachable)
{
    start_with_a_route();
    gossip_of_one_met("10.0.0.1", "A");
    lost("A");
    all_refuse_for(NET_MINUTE_NS / 2);
    cr_expect_not_null(known("10.0.0.1"));
    cr_expect_eq(unreachable_count(), 0);
}

Test(dial_targets_gossip, node_that_closes_each_route_at_once_is_unreachable)
{
    start_with_a_route();
    gossip("10.0.0.1", "A");
    for (uint64_t end = net.now + 2 * DIAL_TARGET_GONE_NS; net.now < end;) {
        dialled_after("10.0.0.1");
        answers("10.0.0.1", "A");
        lost("A");
    }
    cr_expect_eq(unreachable_count(), 1);
}

Test(dial_targets_gossip, seed_without_a_node_is_unreachable)
{
    name_seeds("one", "two");
    name_lookupds("daemon", NULL);
    net_start();
    net_tick();
    cr_expect_eq(unreachable_count(), 2);
    resolved("one", "10.0.0.1 10.0.0.2");
    resolved("two", "10.0.0.3");
    resolved("daemon", "10.0.0.4");
    answers("10.0.0.1", "A");
    cr_expect_eq(unreachable_count(), 1, "one address is enough");
    is_this_node("10.0.0.3");
    cr_expect_eq(unreachable_count(), 0);
}

Test(dial_targets_gossip, configured_node_that_has_stopped_is_unreachable)
{
    start_with_two_addresses();
    answers("10.0.0.1", "A");
    answers("10.0.0.2", "B");
    lost("B");
    net_pass(DIAL_TARGET_GONE_NS);
    cr_expect_eq(unreachable_count(), 0);
    resolves_again_to("seed", "10.0.0.1 10.0.0.2");
    cr_expect_eq(unreachable_count(), 1);
    resolves_again_to("seed", "10.0.0.1");
    cr_expect_eq(unreachable_count(), 0, "the operator has removed it");
}

/* --- reload ----------------------------------------------------------------------------------- */

Test(dial_targets_gossip, removed_seed_goes_with_its_unconnected_addresses)
{
    name_seeds("one", "two");
    net_start();
    net_tick();
    resolved("one", "10.0.0.1 10.0.0.2 10.0.0.3 10.0.0.4");
    resolved("two", "10.0.0.3");
    answers("10.0.0.1", "A");
    refuses("10.0.0.2");
    refuses("10.0.0.3");
    name_seeds("two", NULL);
    net_reload();
    net_tick();
    cr_expect(is_met("10.0.0.1"));
    cr_expect_null(known("10.0.0.1")->seed, "known by gossip, from now on");
    cr_expect_null(known("10.0.0.2"));
    cr_expect_str_eq(known("10.0.0.3")->seed->url.host, "two");
    refuses("10.0.0.4");
    net_tick();
    cr_expect_null(known("10.0.0.4"));
    net.resolves_ever = 0;
    resolves_again_to("two", "10.0.0.3");
    cr_expect_eq(net.resolves_ever, 1, "the other is not resolved any more");
}

Test(dial_targets_gossip, new_seed_is_resolved_at_once)
{
    start_with_two_addresses();
    name_seeds("new", "seed");
    net_reload();
    net_tick();
    cr_expect(is_resolving("new"));
    cr_expect_not(is_resolving("seed"));
    resolved("new", "10.0.0.5");
    cr_expect(is_dialled("10.0.0.5"));
}

Test(dial_targets_gossip, remaining_seed_gets_new_credentials_and_keeps_its_targets)
{
    char name[] = "seed";
    char user[] = "new";

    start_with_two_addresses();
    answers("10.0.0.1", "A");
    name_seeds(name, NULL);
    net.urls[0].user = user;
    net_reload();
    cr_expect_eq(net.dial_targets.count, 2);
    cr_expect_str_eq(known("10.0.0.1")->seed->url.user, "new");
    cr_expect_eq(net.dial_targets.seeds->url.host, name, "the old options may be freed");
}

Test(dial_targets_gossip, removed_seed_stays_until_it_is_resolved)
{
    struct seed *seed;

    name_seeds("seed", NULL);
    net_start();
    net_tick();
    seed = net.resolves[--net.resolve_count];
    name_seeds(NULL, NULL);
    net_reload();
    net_pass(NET_MINUTE_NS);
    net_reload();
    tell_resolved(seed, "10.0.0.1");
    cr_expect_eq(net.dial_targets.count, 0, "the result is ignored");
    cr_expect_null(net.dial_targets.seeds);
}

Test(dial_targets_gossip, seed_that_returns_while_being_resolved_is_resolved_again)
{
    struct seed *old;

    name_seeds("seed", NULL);
    net_start();
    net_tick();
    old = net.resolves[--net.resolve_count];
    name_seeds(NULL, NULL);
    net_reload();
    name_seeds("seed", NULL);
    net_reload();
    net_tick();
    cr_assert(is_resolving("seed"));
    cr_expect_neq(net.resolves[0], old);
    tell_resolved(old, "10.0.0.1");
    resolved("seed", "10.0.0.2");
    cr_expect_eq(net.dial_targets.count, 1);
}

Test(dial_targets_gossip, new_limits_apply_to_known_targets)
{
    net_start();
    gossip("10.0.0.1", "A");
    all_refuse_for(NET_MINUTE_NS / 2);
    net.options.connect_retries = 2;
    net_reload();
    all_refuse_for(10 * CLOCK_NS_PER_SEC);
    cr_expect_null(known("10.0.0.1"));
}

/* --- limits ----------------------------------------------------------------------------------- */

Test(dial_targets_gossip, gossip_leaves_room_for_seeds)
{
    char name[32];

    name_seeds("seed", NULL);
    net_start();
    for (int i = 0; i < DIAL_TARGETS_MAX + 10; i++) {
        snprintf(name, sizeof name, "node-%d", i);
        dial_targets_add_from_gossip(&net.dial_targets, name, NET_PORT, name, false, net.now);
    }
    dial_targets_check(&net.dial_targets);
    cr_expect_eq(net.dial_targets.count, DIAL_TARGETS_GOSSIP_MAX);
    net_tick();
    resolved("seed", "10.0.0.1 10.0.0.2");
    cr_expect_not_null(known("10.0.0.1"));
    cr_expect_not_null(known("10.0.0.2"));
    net.now += DIAL_TARGET_JITTER_NS;
    net_tick();
    cr_expect_eq(net.dial_count, DIAL_TARGETS_AT_ONCE + 2);
}

/* --- certificates ----------------------------------------------------------------------------- */

static void expect_names(const char *address, const char *name, const char *other_name,
                         const char *or_address)
{
    struct dial_target_names names = dial_targets_names_of(&net.dial_targets, known(address));

    cr_expect_str_eq(names.name, name);
    cr_expect_str_eq(names.other_name == NULL ? "" : names.other_name, other_name);
    cr_expect_str_eq(names.address == NULL ? "" : names.address, or_address);
}

Test(dial_targets_gossip, certificate_must_name_the_host_or_the_lookup_daemons)
{
    name_lookupds("lookup", NULL);
    name_seeds("10.0.0.1", "seed");
    net_start();
    net_tick();
    resolved("seed", "10.0.0.2");
    resolved("10.0.0.1", "10.0.0.1");
    resolved("lookup", "10.0.0.3");
    gossip("10.0.0.4", "D");
    gossip("d.example", "E");
    expect_names("10.0.0.2", "seed", "lookup", "");
    expect_names("10.0.0.3", "lookup", "", "");
    expect_names("d.example", "d.example", "lookup", "");
    expect_names("10.0.0.1", "seed", "lookup", "10.0.0.1");
    expect_names("10.0.0.4", "seed", "lookup", "10.0.0.4");
    name_seeds("10.0.0.1", NULL);
    net_reload();
    expect_names("10.0.0.4", "lookup", "lookup", "10.0.0.4");
    name_lookupds("10.0.0.3", NULL);
    net_reload();
    expect_names("10.0.0.4", "10.0.0.4", "", "10.0.0.4");
}
