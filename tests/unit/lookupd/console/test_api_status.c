/* /ping, /info, /healthz, /livez and /readyz */
#include "lib/nats/version.h"
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>

static void close_fixture(void)
{
    ask_fini();
    fixture_close();
}

TestSuite(api_status, .init = fixture_open, .fini = close_fixture);

Test(api_status, ping_is_answered_in_plain_text)
{
    cr_expect_str_eq(ask_text("/ping"), "OK");
    cr_expect_str_eq(ask("/ping")->content_type, "text/plain");
}

Test(api_status, alive_at_once_but_ready_after_two_seconds)
{
    server_registers("a");
    expect_answer("/healthz", 200, "{\"status\":\"ok\"}");
    expect_answer("/livez", 200, "{\"status\":\"ok\"}");
    expect_answer("/readyz", 503, "{\"status\":\"starting\"}");
    pass(1.9);
    expect_answer("/readyz", 503, "{\"status\":\"starting\"}");
    pass(0.1);
    expect_answer("/readyz", 200, "{\"status\":\"ok\"}");
}

Test(api_status, waits_longer_for_the_first_node)
{
    pass(11.9);
    expect_answer("/readyz", 503, "{\"status\":\"starting\"}");
    pass(0.1);
    expect_answer("/readyz", 200, "{\"status\":\"ok\"}");
}

static void fails_to_register(void)
{
    struct server *x = server_dials("x");

    says(x, "\x16\x03\x01 is no line of the protocol\r\n");
    server_leaves(x);
}

Test(api_status, not_ready_while_nodes_fail_to_register)
{
    pass(60);
    fails_to_register();
    pass(14.9);
    cr_expect_eq(ask("/readyz")->status, 503);
    expect_answer("/startupz", 200, "{\"status\":\"ok\"}");
    pass(0.2);
    expect_answer("/readyz", 200, "{\"status\":\"ok\"}");
}

Test(api_status, check_of_the_port_is_no_attempt_to_register)
{
    pass(60);
    server_leaves(server_dials("x"));
    expect_answer("/readyz", 200, "{\"status\":\"ok\"}");
}

Test(api_status, not_ready_until_a_registered_node_is)
{
    struct server *a = server_registers_with("a", "shop", ",\"unready\":true");

    pass(60);
    cr_expect_eq(ask("/readyz")->status, 503);
    says(a, "%s", info_line("a", "shop", ""));
    expect_answer("/readyz", 200, "{\"status\":\"ok\"}");
}

Test(api_status, failed_attempts_do_not_affect_a_daemon_that_has_had_a_ready_node)
{
    server_leaves(server_registers("a"));
    pass(60);
    fails_to_register();
    expect_answer("/readyz", 200, "{\"status\":\"ok\"}");
}

Test(api_status, not_ready_while_stopping)
{
    pass(60);
    facts.process.is_stopping = true;
    expect_answer("/readyz", 503, "{\"status\":\"stopping\"}");
    expect_answer("/startupz", 200, "{\"status\":\"ok\"}");
    expect_answer("/livez", 200, "{\"status\":\"ok\"}");
}

Test(api_status, uptime_does_not_depend_on_the_wall_clock)
{
    pass(90);
    registry_set_time(&fixture.registry, fixture.now_ns, fixture.wall_ns - UINT64_C(3600000000000));
    expect_answer("/readyz", 200, "{\"status\":\"ok\"}");
    expect_part("/info", "uptime", "90");
}

Test(api_status, info_describes_the_daemon)
{
    facts = (struct api_facts){.route_port = 4160, .http_port = 4161};
    pass(90.5);
    expect_answer("/info", 200,
                  text_of("{\"version\":\"" NATTER_VERSION "\",\"id\":\"%s\",\"name\":\"%s\","
                          "\"started\":\"2026-11-30T22:55:26.123Z\",\"uptime\":90,"
                          "\"route_port\":4160,\"http_port\":4161}",
                          fixture.registry.server_id, fixture.registry.name));
}
