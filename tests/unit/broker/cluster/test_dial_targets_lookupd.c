#include "tests/unit/broker/cluster/dial_targets_net.h"

#include "lib/base/clock.h"

#include <criterion/criterion.h>

/* Lookup daemons are seeds that are dialled more often. */

TestSuite(dial_targets_lookupd, .init = net_open, .fini = net_close, .timeout = 300);

#define PAUSE_NS_MAX CLOCK_NS_PER_SEC

static uint64_t dialled_at; /* when it was dialled last */
static uint64_t longest_pause;

static void note_pause(const struct dial_target *dial_target)
{
    (void)dial_target;
    if (dialled_at != 0 && net.now - dialled_at > longest_pause)
        longest_pause = net.now - dialled_at;
    dialled_at = net.now;
}

static void stay_unreachable_for(uint64_t ns)
{
    dialled_at = longest_pause = 0;
    net.before_dial = note_pause;
    while (net.dial_count > 0)
        refuses(net.dials[0]->host);
    all_refuse_for(ns);
    net.before_dial = NULL;
}

Test(dial_targets_lookupd, every_address_of_a_lookup_daemon_is_dialled)
{
    name_lookupds("lookup", NULL);
    net_start();
    net_tick();
    resolved("lookup", "10.0.0.1 10.0.0.2");
    cr_expect_eq(net.dial_count, 2);
    cr_expect(dialled("10.0.0.1")->seed->is_lookupd);
}

Test(dial_targets_lookupd, unreachable_daemon_is_dialled_every_second)
{
    name_lookupds("lookup", NULL);
    net_start();
    net_tick();
    resolved("lookup", "10.0.0.1");
    stay_unreachable_for(60 * NET_MINUTE_NS);
    cr_expect_leq(longest_pause, PAUSE_NS_MAX);
    cr_expect_geq(longest_pause, PAUSE_NS_MAX / 2, "nor is it dialled earlier");
}

Test(dial_targets_lookupd, name_that_cannot_be_resolved_is_tried_every_second)
{
    size_t before;

    name_lookupds("lookup", NULL);
    net_start();
    all_refuse_for(NET_MINUTE_NS);
    before = net.resolves_ever;
    all_refuse_for(NET_MINUTE_NS);
    cr_expect_geq(net.resolves_ever - before, 60);
    cr_expect_leq(net.resolves_ever - before, 120);
}

Test(dial_targets_lookupd, nodes_have_a_longer_backoff)
{
    name_seeds("node", NULL);
    name_lookupds("lookup", NULL);
    net_start();
    net_tick();
    resolved("node", "10.0.0.1");
    resolved("lookup", "10.0.0.2");
    answers("10.0.0.2", "L");
    stay_unreachable_for(NET_MINUTE_NS);
    cr_expect_gt(longest_pause, 2 * PAUSE_NS_MAX);
}

Test(dial_targets_lookupd, address_in_routes_and_lookupd_is_one_seed_for_a_daemon)
{
    name_seeds("both", NULL);
    net.urls[0].user = (char *)(uintptr_t)"first";
    name_lookupds("both", NULL);
    net_start();
    net_tick();
    cr_expect_eq(net.resolve_count, 1);
    cr_expect(net.resolves[0]->is_lookupd);
    cr_expect_str_eq(net.resolves[0]->url.user, "first");
}

Test(dial_targets_lookupd, address_of_a_node_seed_and_a_daemon_counts_as_the_daemons)
{
    name_seeds("node", NULL);
    name_lookupds("lookup", NULL);
    net.lookupd_urls[0].user = (char *)(uintptr_t)"u";
    net_start();
    net_tick();
    resolved("node", "10.0.0.1");
    cr_expect_not(known("10.0.0.1")->seed->is_lookupd);
    resolved("lookup", "10.0.0.1");
    cr_expect(known("10.0.0.1")->seed->is_lookupd);
    cr_expect_str_eq(known("10.0.0.1")->seed->url.user, "u");
    name_lookupds(NULL, NULL);
    net_reload();
    cr_expect_not(known("10.0.0.1")->seed->is_lookupd);
}

Test(dial_targets_lookupd, reload_adds_and_removes_daemons)
{
    name_lookupds("old", NULL);
    net_start();
    net_tick();
    resolved("old", "10.0.0.1");
    answers("10.0.0.1", "L");
    cr_expect(dial_targets_has_seed_for(&net.dial_targets, "L"));
    name_lookupds("new", NULL);
    net_reload();
    cr_expect_not(dial_targets_has_seed_for(&net.dial_targets, "L"));
    net_tick();
    cr_expect(is_resolving("new"));
    cr_expect_not(is_resolving("old"));
}

Test(dial_targets_lookupd, reload_may_turn_a_seed_into_a_daemon)
{
    name_seeds("lookup", NULL);
    net_start();
    net_tick();
    resolved("lookup", "10.0.0.1");
    name_seeds(NULL, NULL);
    name_lookupds("lookup", NULL);
    net_reload();
    cr_expect(known("10.0.0.1")->seed->is_lookupd);
    stay_unreachable_for(NET_MINUTE_NS);
    cr_expect_leq(longest_pause, PAUSE_NS_MAX);
}

Test(dial_targets_lookupd, abandoned_daemon_is_not_dialled_when_its_route_closes)
{
    name_lookupds("lookup", NULL);
    net_start();
    net_tick();
    resolved("lookup", "10.0.0.1");
    answers("10.0.0.1", "L");
    name_lookupds(NULL, NULL);
    net_reload();
    dial_targets_abandon(&net.dial_targets, "L");
    dial_targets_route_closed(&net.dial_targets, "L", net.now);
    dial_targets_tick(&net.dial_targets, net.now);
    cr_expect_eq(net.dial_targets.count, 0);
    expect_no_dial();
}

Test(dial_targets_lookupd, daemon_from_a_seed_is_not_abandoned)
{
    name_lookupds("lookup", NULL);
    net_start();
    net_tick();
    resolved("lookup", "10.0.0.1");
    answers("10.0.0.1", "L");
    dial_targets_abandon(&net.dial_targets, "L");
    cr_expect(dial_target_has_route(known("10.0.0.1")));
}
