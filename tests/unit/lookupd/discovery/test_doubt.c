/* The answers of a daemon about services while it misses nodes. */
#include "lookupd/registry/members/lost_nodes.h"
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/discovery/two_nodes.h"

#include <criterion/criterion.h>

#define ROUTES_TO_A_AND_C                                                                          \
    "{\"server\":{\"id\":\"b\"},\"statsz\":{\"routes\":[{\"name\":\"name-a\"},{\"name\":\"name-"   \
    "c\"}]}}"

TestSuite(doubt, .init = open_cluster, .fini = close_cluster);

Test(doubt, service_behind_a_broken_link_is_unknown_for_ten_minutes)
{
    server_registers_with("c", "shop", NATTER);
    starts(a, 1, "");
    run_for(1);
    says(b, "RMSG $SYS $SYS.SERVER.b.STATSZ %zu\r\n%s\r\n", strlen(ROUTES_TO_A_AND_C),
         ROUTES_TO_A_AND_C);
    server_leaves(a);
    run_for(600);
    cr_expect_str_eq(served(), "unknown");
    cr_expect_eq(count_of(ask_text("/metrics"), "services_incomplete 1\n"), 1);
    cr_expect_eq(count_of(ask_text("/problems"), "services_incomplete"), 1);
    cr_expect_eq(count_of(ask_text("/problems"), "services_in_doubt"), 0);
    cr_expect_eq(ask("/v1/health/service/other")->status, 200);
    cr_expect(ask("/v1/health/service/other")->is_last, "Traefik must try another daemon");
    run_for(10);
    cr_expect_str_eq(list_of(ALL), "");
}

Test(doubt, daemon_misses_a_node_that_only_one_other_node_hears)
{
    server_registers_with("c", "shop", NATTER);
    starts(a, 1, "");
    run_for(1);
    server_leaves(a);
    reports_route_to_a();
    run_for(30);
    cr_expect_str_eq(served(), "unknown");
}

static void expect_doubt(bool is_in_doubt)
{
    cr_expect_str_eq(served(), is_in_doubt ? "unknown" : "");
    cr_expect_str_eq(ask_text("/v1/catalog/services"), is_in_doubt ? "{\"web\":[]}" : "{}");
    cr_expect_eq(ask("/v1/health/service/web")->status, is_in_doubt ? 503 : 200);
    cr_expect_eq(count_of(ask_text("/problems"), "service_down"), !is_in_doubt);
    cr_expect_eq(count_of(ask_text("/problems"), "services_in_doubt"), is_in_doubt);
    cr_expect_eq(count_of(ask_text("/metrics"), "services_in_doubt 1\n"), is_in_doubt);
}

static void a_dies_with_its_instance(void)
{
    starts(a, 1, "")->endpoint = PASSING_CHECK;
    run_for(1);
    server_leaves(a);
    run_for(20);
}

static void two_of_three_die(void)
{
    server_leaves(server_registers_with("c", "shop", NATTER));
    a_dies_with_its_instance();
}

Test(doubt, doubt_lasts_a_minute_if_one_of_two_nodes_dies)
{
    a_dies_with_its_instance();
    run_for(39);
    expect_doubt(true);
    run_for(9);
    expect_doubt(false);
}

Test(doubt, doubt_lasts_ten_minutes_if_two_of_three_nodes_die)
{
    two_of_three_die();
    run_for(578);
    expect_doubt(true);
    run_for(10);
    expect_doubt(false);
}

Test(doubt, one_dead_node_of_three_causes_no_doubt)
{
    server_registers_with("c", "shop", NATTER);
    a_dies_with_its_instance();
    expect_doubt(false);
}

Test(doubt, node_that_stops_in_order_causes_no_doubt)
{
    member_of(a)->is_shutting_down = true;
    a_dies_with_its_instance();
    expect_doubt(false);
}

Test(doubt, node_that_has_shut_down_is_not_missed_unless_another_still_hears_it)
{
    run_for(10);
    reports_route_to_a();
    member_of(a)->is_shutting_down = true;
    server_leaves(a);
    run_for(1);
    cr_expect_eq(count_of(ask_text("/metrics"), "services_incomplete 0\n"), 1);
    cr_expect_eq(ask("/v1/health/service/unknown")->status, 200);
    reports_route_to_a();
    run_for(1);
    cr_expect_eq(count_of(ask_text("/metrics"), "services_incomplete 1\n"), 1);
}

Test(doubt, daemon_whose_nodes_have_all_stopped_denies_no_expired_instance)
{
    starts(a, 1, "")->endpoint = PASSING_CHECK;
    run_for(3);
    member_of(a)->is_shutting_down = member_of(b)->is_shutting_down = true;
    server_leaves(a);
    server_leaves(b);
    for (int step = 0; step < 60; step++) {
        run_for(0.5);
        cr_assert_eq(ask("/v1/health/service/web")->status, *list_of(PASSING) != '\0' ? 200 : 503);
    }
    cr_expect_str_eq(list_of(ALL), "1:silent");
    register_nodes();
    run_for(8);
    expect_doubt(false);
}

Test(doubt, new_node_ends_the_doubt)
{
    two_of_three_die();
    expect_doubt(true);
    server_registers_with("d", "shop", NATTER);
    run_for(8);
    expect_doubt(false);
}

Test(doubt, dismissal_ends_the_doubt)
{
    two_of_three_die();
    expect_doubt(true);
    while (fixture.registry.tombstones.first != NULL)
        lost_nodes_dismiss(&fixture.registry, fixture.registry.tombstones.first, "");
    run_for(8);
    expect_doubt(false);
}

Test(doubt, failed_check_and_deregistration_count_in_doubt)
{
    struct program *replica = starts(b, 2, "");

    replica->endpoint = FAILING_CHECK;
    two_of_three_die();
    cr_expect_str_eq(served(), "unknown", "an old failure says nothing about the lost instance");
    replica->endpoint = PASSING_CHECK;
    run_for(4);
    cr_expect_str_eq(served(), "2:ok");
    replica->endpoint = FAILING_CHECK;
    run_for(4);
    cr_expect_str_eq(served(), "");
    starts(b, 3, "");
    run_for(1);
    ends(3);
    cr_expect_str_eq(served(), "");
}

Test(doubt, lost_primary_does_not_hide_the_failure_of_the_new_one)
{
    const struct directory_query primary =
        QUERY(.tags = bytes_of_str("primary"), .statuses = DIRECTORY_HEALTHY);

    starts(a, 1, "\"tags\":\"primary\"");
    starts(b, 2, "");
    run_for(1);
    server_leaves(a);
    run_for(20);
    cr_expect_not(directory_can_answer(directory, &primary));
    starts(b, 3, "\"tags\":\"primary\"");
    run_for(1);
    programs[3].endpoint = FAILING_CHECK;
    run_for(4);
    cr_expect(directory_can_answer(directory, &primary));
    cr_expect_str_eq(list_of(primary), "");
}

Test(doubt, instance_that_has_ended_unseen_leaves_when_its_node_is_back)
{
    starts(a, 1, "");
    run_for(1);
    reports_route_to_a();
    server_leaves(a);
    run_for(30);
    a = server_registers_with("a", "shop", NATTER);
    run_for(10);
    cr_expect_str_eq(served(), "");
}

Test(doubt, services_of_a_whole_cluster_that_is_lost_are_in_doubt_for_ten_minutes)
{
    server_leaves(b);
    b = server_registers_with("c", "farm", NATTER);
    starts(a, 1, "");
    run_for(1);
    a->is_silent = true;
    run_for(12);
    server_leaves(a);
    run_for(11);
    cr_expect_str_eq(served(), "unknown");
    run_for(580);
    cr_expect_str_eq(served(), "unknown");
    run_for(15);
    cr_expect_str_eq(served(), "");
}

Test(doubt, doubt_ends_when_a_lost_cluster_is_back)
{
    member_of(b)->is_shutting_down = true;
    server_leaves(b);
    b = server_registers_with("c", "farm", NATTER);
    starts(a, 1, "")->endpoint = PASSING_CHECK;
    starts(a, 2, "");
    run_for(1);
    server_leaves(a);
    run_for(30);
    cr_expect_str_eq(served(), "unknown");
    a = server_registers_with("a", "shop", NATTER);
    starts(a, 2, "");
    run_for(8);
    cr_expect_str_eq(list_of(ALL), "2:ok");
}
