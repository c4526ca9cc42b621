/* What queries, problems, incidents and metrics say about services. */
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/discovery/two_nodes.h"

#include <criterion/criterion.h>

TestSuite(directory, .init = open_cluster, .fini = close_cluster);

/* --- queries ---------------------------------------------------------------------------------- */

Test(directory, queries_filter_and_put_near_instances_first)
{
    starts(a, 1, "\"tags\":\"Blue,x\"");
    starts(b, 2, "\"tags\":\"x\"");
    starts(a, 3, "");
    run_for(1);
    cr_expect_str_eq(list_of(QUERY(.tags = bytes_of_str("x"))), "1:ok 2:ok");
    cr_expect_str_eq(list_of(QUERY(.tags = bytes_of_str("blue"))), "");
    cr_expect_str_eq(list_of(QUERY(.name = bytes_of_str("WEB"))), "");
    cr_expect_str_eq(list_of(QUERY(.name = bytes_of_str("WEB"), .tags = bytes_of_str("blue"),
                                   .ignores_case = true)),
                     "1:ok");
    cr_expect_str_eq(list_of(QUERY(.zone = bytes_of_str("east"))), "1:ok 3:ok");
    cr_expect_str_eq(list_of(QUERY(.near = bytes_of_str("west"))), "2:ok 1:ok 3:ok");
    cr_expect_str_eq(list_of(QUERY(.rotation = 5)), "3:ok 1:ok 2:ok");
    cr_expect_str_eq(list_of(QUERY(.cluster = bytes_of_str("farm"))), "");
}

Test(directory, index_ignores_counters_and_other_services)
{
    const struct directory_query query = PASSING;
    struct program *one = starts(a, 1, "");
    uint64_t version;
    uint64_t index;

    run_for(1);
    index = directory_index(directory, &query);
    version = directory_version(directory, &query);
    one->requests = 9;
    says(a, "RS+ $G $SRV.PING.other.1\r\n");
    run_for(5);
    cr_expect_eq(directory_version(directory, &query), version);
    starts(a, 2, "");
    cr_expect_neq(directory_version(directory, &query), version);
    cr_expect_eq(directory_index(directory, &query), index);
    run_for(1);
    cr_expect_neq(directory_index(directory, &query), index);
}

Test(directory, another_daemon_has_the_same_index)
{
    const struct directory_query query = ALL;
    uint64_t index;

    cr_expect_neq(directory_index(directory, &query), 0);
    starts(a, 1, "\"port\":\"80\"");
    starts(b, 2, "");
    run_for(7);
    index = directory_index(directory, &query);
    cr_expect_lt(index, UINT64_C(100000000000000)); /* Lua prints larger ones with an exponent */
    close_cluster();
    open_cluster();
    starts(b, 2, "")->requests = 5;
    run_for(1);
    starts(a, 1, "\"port\":\"80\"");
    run_for(1);
    cr_expect_eq(directory_index(directory, &query), index);
}

Test(directory, directory_is_unknown_without_nodes_and_until_instances_were_asked)
{
    server_leaves(a);
    cr_expect_str_eq(served(), "");
    server_leaves(b);
    cr_expect_str_eq(served(), "unknown");
    close_cluster();
    fixture_open();
    register_nodes();
    starts(a, 1, "")->hangs = true;
    run_for(2);
    cr_expect_not(directory->is_known);
    run_for(0.2);
    cr_expect(directory->is_known);
}

/* The daemon starts anew, and the node "a" says that it has a route to "b". */
static void only_a_registers(void)
{
    const char *json =
        "{\"server\":{\"id\":\"a\"},\"statsz\":{\"routes\":[{\"name\":\"name-b\"}]}}";

    close_cluster();
    fixture_open();
    a = server_registers_with("a", "shop", NATTER);
    says(a, "RMSG $SYS $SYS.SERVER.a.STATSZ %zu\r\n%s\r\n", strlen(json), json);
}

Test(directory, directory_is_unknown_until_a_late_node_has_told_its_instances)
{
    only_a_registers();
    run_for(10);
    cr_expect_not(directory->is_known);
    b = server_registers_with("b", "shop", NATTER);
    run_for(1);
    cr_expect_not(directory->is_known);
    starts(b, 1, "");
    run_for(0.6);
    cr_expect(directory->is_known);
    cr_expect_str_eq(list_of(PASSING), "1:ok");
}

Test(directory, daemon_waits_only_twelve_seconds_for_a_node_that_never_registers)
{
    only_a_registers();
    run_for(11.9);
    cr_expect_not(directory->is_known);
    run_for(0.2);
    cr_expect(directory->is_known);
}

/* --- problems, incidents and metrics ---------------------------------------------------------- */

#define HEALTHY_METRIC                                                                             \
    "natter_lookupd_service_healthy_instances{service=\"web\",account=\"$G\",cluster=\"shop\"} "

static size_t count_down(void)
{
    return count_of(ask_text("/problems"), "\"service_down\"");
}

Test(directory, stopped_service_is_a_problem_for_ten_minutes)
{
    starts(a, 1, "");
    run_for(1);
    cr_expect_eq(count_of(ask_text("/metrics"), HEALTHY_METRIC "1\n"), 1);
    cr_expect_eq(count_down(), 0);
    ends(1);
    expect_event("service.down shop {\"service\":\"web\"}");
    expect_part("/problems", "problems.0.text",
                "\"The service 'web' has no instance left. Start one.\"");
    pass(599);
    cr_expect_eq(count_down(), 1);
    cr_expect_eq(count_of(ask_text("/metrics"), HEALTHY_METRIC "0\n"), 1);
    expect_part("/incidents?kind=service", "incidents.0.kind", "\"service.down\"");
    pass(1);
    cr_expect_eq(count_down(), 0);
    cr_expect_eq(count_of(ask_text("/metrics"), HEALTHY_METRIC), 0);
}

Test(directory, broken_service_is_a_problem_until_it_works)
{
    struct program *one = starts(a, 1, "");

    one->endpoint = FAILING_CHECK;
    run_for(25);
    expect_part("/problems", "problems.0.severity", "\"critical\"");
    expect_part("/problems", "problems.0.service", "\"web\"");
    expect_part("/incidents?kind=service", "total", "0");
    run_for(600);
    cr_expect_eq(count_down(), 1);
    expect_part("/incidents?kind=broken", "incidents.0.text",
                "\"has a broken instance: its check fails: disk full\"");
    one->endpoint = "";
    run_for(4);
    cr_expect_eq(count_down(), 0);
    expect_event("service.up");
    expect_part("/incidents?kind=down,up,broken,recovered", "total", "4");
}

Test(directory, quick_restart_is_no_incident)
{
    starts(a, 1, "");
    run_for(1);
    ends(1);
    run_for(20);
    starts(a, 2, "");
    run_for(40);
    cr_expect_eq(count_down(), 0);
    expect_part("/incidents?kind=service", "total", "0");
}

Test(directory, daemon_without_nodes_reports_no_service_as_down)
{
    starts(a, 1, "");
    run_for(1);
    server_leaves(a);
    server_leaves(b);
    pass(60);
    cr_expect_eq(count_down(), 0);
    cr_expect_eq(count_of(ask_text("/metrics"), HEALTHY_METRIC), 0);
    expect_part("/incidents?kind=service", "total", "0");
}
