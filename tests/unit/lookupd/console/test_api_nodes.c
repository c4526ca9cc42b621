/* /nodes: registered servers, and the commands of an operator. */
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>

static void close_fixture(void)
{
    ask_fini();
    fixture_close();
}

TestSuite(api_nodes, .init = fixture_open, .fini = close_fixture);

Test(api_nodes, shows_the_fields_of_a_node)
{
    struct server *a = server_registers_with(
        "a", "shop", ",\"zone\":\"east\",\"ws_connect_urls\":[\"10.0.0.1:8080\"]");

    says(a, "RS+ $G orders.eu\r\nRS+ $G orders.eu q 2\r\n");
    expect_answer(
        "/nodes/a", 200,
        "{\"id\":\"a\",\"name\":\"name-a\",\"cluster\":\"shop\",\"zone\":\"east\","
        "\"version\":\"2.9.25\",\"kind\":\"nats-server\",\"state\":\"up\","
        "\"stopping\":false,\"rebalancing\":false,"
        "\"remote_address\":\"10.0.0.1:40000\",\"encrypted\":false,"
        "\"route_url\":\"nats-route://10.0.0.1:6222/\","
        "\"client_urls\":[\"10.0.0.1:4222\"],\"ws_urls\":[\"10.0.0.1:8080\"],\"redis_urls\":[],"
        "\"since\":\"2026-11-30T22:55:26.123Z\",\"subjects\":2,\"load\":null}");
    says(a, "%s",
         info_line("a", "shop", ",\"version\":\"2.11.0-natter.0.1.0\",\"server_name\":\"first\""));
    expect_part("/nodes/first", "kind", "\"natter\"");
    expect_part("/nodes", "nodes.0.name", "\"first\"");
}

Test(api_nodes, shows_the_last_load_report)
{
    static const char json[] =
        "{\"server\":{\"id\":\"a\"},\"statsz\":{\"start\":\"2026-11-29T10:00:00Z\",\"connections\":"
        "3,\"subscriptions\":4,\"cpu\":12.5,"
        "\"mem\":5000000,\"slow_consumers\":1,\"received\":{\"msgs\":10,\"bytes\":20},"
        "\"sent\":{\"msgs\":30,\"bytes\":9007199254740993}}}";

    says(server_registers("a"), "RMSG $SYS $SYS.SERVER.a.STATSZ %zu\r\n%s\r\n", sizeof json - 1,
         json);
    expect_part("/nodes/a", "load",
                "{\"connections\":3,\"subscriptions\":4,\"cpu\":12.5,\"mem\":5000000,"
                "\"slow_consumers\":1,\"in_msgs\":10,\"out_msgs\":30,\"in_bytes\":20,"
                "\"out_bytes\":9007199254740993,\"in_client_msgs\":10,\"out_client_msgs\":30,"
                "\"in_client_bytes\":20,\"out_client_bytes\":9007199254740993,\"in_route_msgs\":0,"
                "\"out_route_msgs\":0,\"in_route_bytes\":0,\"out_route_bytes\":0,"
                "\"started\":\"2026-11-29T10:00:00Z\",\"at\":\"2026-"
                "11-30T22:55:26.123Z\"}");
}

Test(api_nodes, can_be_filtered_by_cluster_and_zone)
{
    server_registers_with("a", "shop", ",\"zone\":\"east\"");
    server_registers_with("b", "shop", ",\"zone\":\"west\"");
    server_registers_with("c", "farm", ",\"zone\":\"east\"");
    expect_part("/nodes", "total", "3");
    expect_part("/nodes?cluster=shop", "total", "2");
    expect_part("/nodes?cluster=shop&zone=west", "nodes.0.id", "\"b\"");
    expect_part("/nodes?zone=east&limit=1&offset=1", "nodes.0.id", "\"c\"");
    expect_part("/nodes?cluster=nobody%27s", "total", "0");
}

Test(api_nodes, names_are_escaped_and_found)
{
    server_registers_with("a", "shop", ",\"server_name\":\"a/b \\\"?\\u0007\\u00fc\"");
    expect_part("/nodes/a%2Fb%20%22%3F%07%C3%BC", "name", "\"a/b \\\"?\\u0007\\u00fc\"");
    expect_part("/nodes", "nodes.0.name", "\"a/b \\\"?\\u0007\\u00fc\"");
}

Test(api_nodes, unknown_or_ambiguous_names_are_404)
{
    server_registers_with("a", "shop", ",\"server_name\":\"twin\"");
    server_registers_with("b", "farm", ",\"server_name\":\"twin\"");
    expect_answer("/nodes/nobody", 404, "{\"message\":\"NODE_NOT_FOUND\"}");
    expect_answer("/nodes/twin", 404, "{\"message\":\"NODE_NOT_FOUND\"}");
    ask_header = (struct http_header){bytes_of_str("Origin"), bytes_of_str("http://a.example")};
    expect_answer("POST /nodes/nobody/drain", 403, "{\"message\":\"FOREIGN_ORIGIN\"}");
    ask_header = (struct http_header){0};
    expect_answer("POST /nodes/nobody/drain", 404, "{\"message\":\"NODE_NOT_FOUND\"}");
    expect_answer("POST /nodes/nobody/undrain", 404, "{\"message\":\"NODE_NOT_FOUND\"}");
    expect_answer("POST /nodes/nobody/tombstone", 404, "{\"message\":\"NODE_NOT_FOUND\"}");
    expect_part("/nodes/b", "cluster", "\"farm\"");
}

Test(api_nodes, nodes_that_left_are_listed_as_tombstones)
{
    struct server *a = server_registers("a");

    says(a, "RMSG $SYS $SYS.SERVER.a.SHUTDOWN 0\r\n\r\n");
    server_leaves(a);
    server_leaves(server_registers_with("b", "farm", ""));
    expect_part("/nodes", "tombstones",
                "[{\"id\":\"b\",\"name\":\"name-b\",\"cluster\":\"farm\",\"reason\":\"closed\","
                "\"zone\":\"\",\"lost\":true,\"missing\":true,"
                "\"since\":\"2026-11-30T22:55:26.123Z\",\"until\":\"2026-12-01T22:55:26.123Z\"},"
                "{\"id\":\"a\",\"name\":\"name-a\",\"cluster\":\"shop\",\"reason\":\"left\","
                "\"zone\":\"\",\"lost\":false,\"missing\":false,"
                "\"since\":\"2026-11-30T22:55:26.123Z\",\"until\":\"2026-11-30T22:56:26.123Z\"}]");
    expect_part("/nodes?cluster=shop", "tombstones.0.id", "\"a\"");
    cr_expect_str_eq(part_of("/nodes?cluster=shop", "tombstones.1"), "nothing");
    pass(60.1);
    expect_part("/nodes?cluster=shop", "tombstones", "[]");
}

Test(api_nodes, drain_and_undrain_change_the_state)
{
    server_registers("a");
    expect_part("POST /nodes/a/drain", "state", "\"draining\"");
    expect_part("/nodes/name-a", "state", "\"draining\"");
    expect_part("/connect", "urls", "[\"nats://10.0.0.1:4222\"]"); /* there is no other */
    reports_clients(server_registers("b"), 100);
    expect_part("/connect", "urls", "[\"nats://10.0.0.2:4222\"]");
    expect_part("POST /nodes/name-a/undrain", "state", "\"up\"");
    expect_part("/connect?n=1", "urls", "[\"nats://10.0.0.1:4222\"]");
}

Test(api_nodes, tombstoned_node_is_hidden_for_a_minute)
{
    says(server_registers("a"), "RS+ $G foo\r\nRS+ $G $SRV.PING.adder.1\r\n");
    pass(10); /* until the daemon knows its services, and trusts silence */
    expect_part("POST /nodes/a/tombstone", "state", "\"tombstoned\"");
    expect_answer("/lookup?subject=foo", 404, "{\"message\":\"SUBJECT_NOT_FOUND\"}");
    expect_part("/services/adder", "total", "1"); /* its services still run */
    expect_answer("/connect", 503, "{\"message\":\"NO_NODES\"}");
    expect_part("/nodes", "nodes.0.state", "\"tombstoned\"");
    pass(61);
    expect_part("/nodes/a", "state", "\"up\"");
    expect_part("/lookup?subject=foo", "total", "1");
    expect_part("/services/adder", "total", "1");
}

Test(api_nodes, lost_node_is_dismissed_only_by_a_unique_name)
{
    server_leaves(server_registers("ab1"));
    server_leaves(server_registers("ab2"));
    server_leaves(server_registers("cd3"));
    expect_answer("POST /nodes/ab/dismiss", 404, "{\"message\":\"NODE_NOT_FOUND\"}");
    expect_answer("POST /nodes/x/dismiss", 404, "{\"message\":\"NODE_NOT_FOUND\"}");
    expect_part("POST /nodes/c/dismiss", "id", "\"cd3\"");
    expect_part("POST /nodes/name-ab2/dismiss", "id", "\"ab2\"");
    expect_part("POST /nodes/ab1/dismiss", "id", "\"ab1\"");
    expect_part("/nodes", "tombstones", "[]");
}

Test(api_nodes, node_with_another_protocol_version_is_a_problem)
{
    server_registers_with("a", "shop", ",\"natter_proto\":1");
    server_registers("b");
    expect_part("/problems", "problems", "[]");
    server_registers_with("c", "shop", ",\"natter_proto\":99");
    expect_part("/problems", "problems.0.kind", "\"protocol_mismatch\"");
    expect_part("/problems", "problems.0.node", "\"name-c\"");
}
