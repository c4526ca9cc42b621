/* GET /connect */
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>

static void close_fixture(void)
{
    ask_fini();
    fixture_close();
}

TestSuite(api_connect, .init = fixture_open, .fini = close_fixture);

static void set_connections(struct server *server, uint64_t connections)
{
    member_of(server)->load.connections = connections;
}

static void register_three_nodes(void)
{
    set_connections(server_registers_with("a", "shop", ",\"zone\":\"east\""), 30);
    set_connections(server_registers_with("b", "shop", ",\"zone\":\"west\""), 10);
    set_connections(server_registers_with("c", "shop", ""), 20);
}

Test(api_connect, lists_best_nodes_first)
{
    register_three_nodes();
    expect_answer("/connect?n=2", 200,
                  "{\"urls\":[\"nats://10.0.0.2:4222\",\"nats://10.0.0.3:4222\"],"
                  "\"nodes\":[{\"id\":\"b\",\"name\":\"name-b\",\"zone\":\"west\","
                  "\"cluster\":\"shop\"},{\"id\":\"c\",\"name\":\"name-c\",\"zone\":\"\","
                  "\"cluster\":\"shop\"}]}");
    expect_part("/connect", "urls",
                "[\"nats://10.0.0.2:4222\",\"nats://10.0.0.3:4222\",\"nats://10.0.0.1:4222\"]");
    expect_part("/connect?zone=east&n=1", "urls", "[\"nats://10.0.0.1:4222\"]");
    expect_part("/connect?n=64&zone=nowhere", "nodes.0.id", "\"b\"");
}

Test(api_connect, each_request_counts_a_client)
{
    register_three_nodes();
    set_connections(&fixture.servers[0], 12);
    expect_part("/connect", "nodes.0.id", "\"b\"");
    expect_part("/connect", "nodes.0.id", "\"b\"");
    cr_expect_eq(member_of(&fixture.servers[1])->sent_clients, 2);
    set_connections(&fixture.servers[0], 11);
    ask("HEAD /connect");
    cr_expect_eq(member_of(&fixture.servers[0])->sent_clients, 0, "HEAD counts no client");
    expect_part("/connect", "nodes.0.id", "\"a\"");
    cr_expect_eq(member_of(&fixture.servers[0])->sent_clients, 1);
}

Test(api_connect, can_be_limited_to_one_cluster)
{
    server_registers_with("a", "shop", "");
    server_registers_with("b", "farm", "");
    server_registers_with("c", "farm", "");
    expect_part("/connect?cluster=shop", "nodes.0.id", "\"a\"");
    expect_part("/connect", "nodes.0.cluster", "\"farm\"");
    expect_part("/connect", "nodes.1.cluster", "\"farm\"");
    cr_expect_str_eq(part_of("/connect", "nodes.2"), "nothing");
}

Test(api_connect, answers_503_without_nodes)
{
    expect_answer("/connect", 503, "{\"message\":\"NO_NODES\"}");
    server_registers("a");
    expect_answer("/connect?cluster=farm", 503, "{\"message\":\"NO_NODES\"}");
}

Test(api_connect, rejects_invalid_numbers)
{
    server_registers("a");
    expect_answer("/connect?n=0", 400, "{\"message\":\"INVALID_ARG_N\"}");
    expect_answer("/connect?n=65", 400, "{\"message\":\"INVALID_ARG_N\"}");
    expect_answer("/connect?n=x", 400, "{\"message\":\"INVALID_ARG_N\"}");
}

Test(api_connect, leaves_out_unusable_urls)
{
    server_registers_with("a", "shop", ",\"connect_urls\":[\"x\\\"y:1\",\"[::1]:4222\",\"a:b\"]");
    server_registers_with("b", "shop", ",\"connect_urls\":[\"\\u00fc:1\"]");
    expect_part("/connect", "urls", "[\"nats://[::1]:4222\"]");
}
