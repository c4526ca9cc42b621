/* /history and /problems */
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>

static void close_fixture(void)
{
    ask_fini();
    fixture_close();
}

TestSuite(api_history, .init = fixture_open, .fini = close_fixture);
TestSuite(api_problems, .init = fixture_open, .fini = close_fixture);

/* Reports totals since the server started. */
static void reports(struct server *server, unsigned in_msgs, unsigned slow_consumers)
{
    const char *json = text_of("{\"server\":{\"id\":\"%s\"},\"statsz\":{\"connections\":2,"
                               "\"cpu\":1.5,\"received\":{\"msgs\":%u},\"slow_consumers\":%u}}",
                               server->id, in_msgs, slow_consumers);

    says(server, "RMSG $SYS $SYS.SERVER.%s.STATSZ %zu\r\n%s\r\n", server->id, strlen(json), json);
}

Test(api_history, shows_a_sample_each_five_seconds)
{
    struct server *a = server_registers("a");

    pass(4);
    reports(a, 100, 0);
    pass(5);
    reports(a, 200, 0);
    pass(1);
    expect_answer("/history?samples=3", 200,
                  "{\"interval_s\":5,\"end\":\"2026-11-30T22:55:36.123Z\",\"total\":1,\"nodes\":[{"
                  "\"id\":\"a\",\"name\":\"name-a\",\"connections\":[null,2,2],"
                  "\"cpu\":[null,1.5,1.5],\"mem\":[null,0,0],\"slow_consumers\":[null,0,0],"
                  "\"in_client_msgs\":[null,null,20],\"out_client_msgs\":[null,null,0],"
                  "\"in_client_bytes\":[null,null,0],\"out_client_bytes\":[null,null,0],"
                  "\"in_route_msgs\":[null,null,0],\"out_route_msgs\":[null,null,0]}]}");
    expect_part("/history?samples=1", "nodes.0.in_client_msgs", "[20]");
    expect_answer("/history?samples=121", 400, "{\"message\":\"INVALID_ARG_SAMPLES\"}");
}

Test(api_history, has_an_hour_of_one_node_or_of_all_together)
{
    struct server *a = server_registers("a");
    struct server *b = server_registers("b");

    for (unsigned i = 0; i < 12; i++) {
        reports(a, 100 * i, 0);
        reports(b, i < 8 ? 0 : 600, 0);
        pass(5);
    }
    expect_part("/history?hour=1", "interval_s", "30");
    expect_part("/history?hour=1", "end", "\"2026-11-30T22:56:21.123Z\"");
    expect_part("/history?hour=1&samples=3&node=b", "nodes.0.in_client_msgs", "[null,0,20]");
    expect_part("/history?node=b", "total", "1");
    expect_part("/history?hour=1&samples=3&sum=1", "sum.in_client_msgs", "[null,20,40]");
    expect_part("/history?samples=1&sum=1", "sum.connections", "[4]");
}

Test(api_history, keeps_the_figures_of_a_lost_node)
{
    struct server *a = server_registers("a");

    reports(a, 0, 0);
    pass(5);
    server_leaves(a);
    pass(5);
    expect_part("/history?samples=2", "nodes.0.connections", "[2,null]");
    pass(3600);
    expect_part("/history", "nodes", "[]");
    sleep_through(24 * 3600); /* its tombstone */
    cr_expect_eq(registry_next_due(&fixture.registry), UINT64_MAX);
}

Test(api_problems, none_in_a_healthy_cluster)
{
    reports(server_registers("a"), 0, 5);
    server_leaves(server_registers_with("b", "shop", ",\"ldm\":true"));
    pass(10);
    expect_answer("/problems", 200, "{\"problems\":[]}");
}

Test(api_problems, lost_node_until_it_is_back)
{
    server_registers("a");
    server_leaves(server_registers("b"));
    expect_answer(
        "/problems", 200,
        "{\"problems\":[{\"severity\":\"critical\",\"kind\":\"node_lost\","
        "\"node\":\"name-b\",\"node_id\":\"b\","
        "\"text\":\"The node disconnected without notice. Check its machine and its log.\","
        "\"since\":\"2026-11-30T22:55:26.123Z\",\"cluster\":\"shop\"}]}");
    server_registers_with("c", "shop", ",\"server_name\":\"name-b\"");
    expect_part("/problems", "problems.0.kind", "\"node_crashed\"");
    expect_part("/problems", "problems.0.severity", "\"warning\"");
    cr_expect_eq(count_of(ask_text("/problems"), "severity"), 1);
}

Test(api_problems, node_that_no_longer_answers)
{
    struct server *a = server_registers("a");

    server_registers("b");
    a->is_silent = true;
    pass(600);
    cr_expect(is_closed(a));
    server_leaves(a);
    expect_part("/problems", "problems.0.text",
                "\"The node no longer responds. Check its machine and its log.\"");
}

Test(api_problems, draining_node_with_the_time_of_the_command)
{
    server_registers("a");
    pass(2);
    ask("POST /nodes/a/drain");
    pass(2);
    expect_part("/problems", "problems.0.kind", "\"node_draining\"");
    expect_part("/problems", "problems.0.since", "\"2026-11-30T22:55:28.123Z\"");
    ask("POST /nodes/a/undrain");
    expect_answer("/problems", 200, "{\"problems\":[]}");
}

Test(api_problems, node_with_another_system_account)
{
    struct server *a = server_registers("a");

    pass(29);
    expect_answer("/problems", 200, "{\"problems\":[]}");
    pass(1);
    expect_part("/problems", "problems.0.kind", "\"no_load\"");
    expect_part("/problems", "problems.0.text",
                "\"The node does not report its clients, routes and load. Give it the same "
                "system_account as this lookup daemon, which has \\\"$SYS\\\".\"");
    expect_part("/problems", "problems.0.since", "\"2026-11-30T22:55:26.123Z\"");
    pass(60);
    cr_expect(member_of(a)->has_no_load);
    reports(a, 0, 0);
    expect_answer("/problems", 200, "{\"problems\":[]}");
}

Test(api_problems, new_slow_consumers_for_ten_minutes)
{
    struct server *a = server_registers("a");

    reports(a, 0, 5);
    pass(5);
    reports(a, 0, 7);
    pass(5);
    expect_part("/problems", "problems.0.text",
                "\"The node has disconnected 2 slow consumers in the last ten minutes.\"");
    expect_part("/problems", "problems.0.since", "\"2026-11-30T22:55:36.123Z\"");
    for (unsigned i = 0; i < 40; i++) {
        pass(15);
        reports(a, 0, 7);
    }
    expect_answer("/problems", 200, "{\"problems\":[]}");
}

/* Answers the daemon's latest request for VARZ. */
static void reports_condition(struct server *server, const char *json)
{
    const char *text = hears(server);
    const char *request = strstr(text, ".VARZ ");

    cr_assert_not_null(request, "%s", text);
    answers_daemon(server, request, json);
}

Test(api_problems, reported_by_the_node_itself)
{
    struct server *a = server_registers("a");

    a->is_silent = true;
    pass(5);
    reports_condition(
        a, "{\"data\":{\"tls_cert_not_after\":\"2027-11-30T22:55:31Z\",\"cluster\":"
           "{\"tls_cert_not_after\":\"2026-12-01T22:55:31Z\"},\"natter\":{\"reload_refused\":true,"
           "\"memory_used\":96,\"memory_limit\":100,\"members_unreachable\":2},"
           "\"leaf\":{\"remotes\":[{\"connected\":false},{\"connected\":true},{}]}}}");
    a->is_silent = false;
    expect_part("/problems", "problems.0.text",
                "\"The node uses 96% of its memory. It applies backpressure to publishers "
                "whose messages have to be queued.\"");
    expect_part("/problems", "problems.1.text",
                "\"A certificate of the node expires in 24 hours.\"");
    expect_part("/problems", "problems.2.kind", "\"reload_refused\"");
    expect_part("/problems", "problems.3.text",
                "\"The node cannot reach 2 other nodes of its cluster.\"");
    expect_part("/problems", "problems.3.since", "\"2026-11-30T22:55:31.123Z\"");
    expect_part("/problems", "problems.4.kind", "\"no_hub\"");
}

Test(api_problems, module_of_a_node_reports_in_its_own_words)
{
    struct server *a = server_registers("a");

    a->is_silent = true;
    pass(5);
    reports_condition(
        a, "{\"data\":{\"natter\":{\"problems\":{\"logins\":\"One.\",\"work_queues\":\"Two.\"}}}}");
    a->is_silent = false;
    expect_part("/problems", "problems.0.text", "\"One.\"");
    expect_part("/problems", "problems.1.kind", "\"work_queues\"");
}

/* Answers the first request for VARZ after a minute. */
static void reports_losses(struct server *server, const char *counts)
{
    const char *request = NULL;

    server->is_silent = true;
    for (int second = 0; second < 100 && request == NULL; second++) {
        says(server, "PONG\r\n");
        pass(1);
        request = strstr(hears(server), ".VARZ ");
        request = second < 59 ? NULL : request;
    }
    cr_assert_not_null(request);
    answers_daemon(server, request,
                   text_of("{\"data\":{\"natter\":{\"lost_msgs\":{%s}}}}", counts));
    reports_clients(server, 0);
}

Test(api_problems, lost_messages_while_their_number_grows)
{
    struct server *a = server_registers("a");

    reports_losses(a, "\"out_of_memory\":50");
    expect_part("/problems", "problems", "[]");
    reports_losses(a, "\"out_of_memory\":51,\"route_full\":7,\"rate_limit\":99");
    expect_part(
        "/problems", "problems.0.text",
        text_of("\"The node is losing messages. It drops a message when %s (route_full). %s\"",
                loss_text(LOSS_ROUTE_FULL), loss_advice(LOSS_ROUTE_FULL)));
    reports_losses(a, "\"out_of_memory\":51,\"route_full\":7,\"rate_limit\":200");
    expect_part("/problems", "problems", "[]");
}

/* Reports routes to these nodes: "b c". */
static void reports_routes(struct server *server, const char *others)
{
    const char *routes = "";
    const char *json;

    for (const char *at = others; *at != '\0'; at++) {
        if (*at != ' ')
            routes = text_of("%s%s{\"name\":\"name-%c\"}", routes, at == others ? "" : ",", *at);
    }
    json =
        text_of("{\"server\":{\"id\":\"%s\"},\"statsz\":{\"active_servers\":1%s%s%s}}", server->id,
                routes[0] == '\0' ? "" : ",\"routes\":[", routes, routes[0] == '\0' ? "" : "]");
    says(server, "RMSG $SYS $SYS.SERVER.%s.STATSZ %zu\r\n%s\r\n", server->id, strlen(json), json);
}

Test(api_problems, cluster_that_is_split)
{
    struct server *a = server_registers("a");
    struct server *b = server_registers("b");
    struct server *c = server_registers("c");

    server_registers_with("d", "another", "");
    reports_routes(a, "");
    expect_answer("/problems", 200, "{\"problems\":[]}");
    pass(10);
    reports_routes(a, "c");
    reports_routes(b, "");
    reports_routes(c, "a");
    pass(1);
    expect_answer(
        "/problems", 200,
        "{\"problems\":[{\"severity\":\"critical\",\"kind\":\"split\",\"node\":\"name-b\","
        "\"node_id\":\"b\",\"text\":\"The cluster is split. Messages do not pass between "
        "these groups of nodes: name-a, name-c; "
        "name-b.\",\"since\":\"2026-11-30T22:55:36.123Z\",\"cluster\":\"shop\"}]}");
    reports_routes(b, "c");
    expect_answer("/problems", 200, "{\"problems\":[]}");
}

Test(api_problems, refused_logins_are_one_entry)
{
    reports(server_registers("c"), 0, 0);
    fixture.options.user = "ruth";
    fixture.options.password = "secret";
    for (unsigned i = 0; i < 1000; i++) {
        struct server *a = server_dials(i < 999 ? "a" : "b");

        says(a, "%s", connect_line("a", "shop"));
        cr_assert(is_closed(a));
        server_leaves(a);
    }
    expect_part("/problems", "problems.0.kind", "\"login_refused\"");
    expect_part("/problems", "problems.0.text",
                "\"This lookup daemon has rejected 1000 authentication attempts from nodes, most "
                "recently from 10.0.0.2. "
                "Check that cluster.authorization matches on the nodes and the daemon.\"");
    cr_expect_str_eq(part_of("/problems", "problems.1"), "nothing");
    pass(61);
    expect_answer("/problems", 200, "{\"problems\":[]}");
}

Test(api_problems, node_that_is_not_ready)
{
    struct server *a = server_registers_with("a", "shop", ",\"unready\":true");

    expect_answer("/problems", 200, "{\"problems\":[]}");
    pass(5);
    expect_part("/problems", "problems.0.kind", "\"not_ready\"");
    expect_answer("/connect", 503, "{\"message\":\"NO_NODES\"}");
    says(a, "%s", info_line("a", "shop", ""));
    expect_answer("/problems", 200, "{\"problems\":[]}");
}

Test(api_problems, the_daemons_own_come_by_severity)
{
    uint64_t now_s = fixture.wall_ns / 1000000000;

    server_registers("a");
    ask("POST /nodes/a/drain");
    facts.process.is_reload_refused = true;
    facts.process.reload_refused_wall_ns = fixture.wall_ns;
    facts.certificates.count = 3;
    facts.certificates.certificates[0].port = "servers";
    facts.certificates.certificates[0].expires_s = now_s + 7200;
    facts.certificates.certificates[1].port = "clients";
    facts.certificates.certificates[1].expires_s = now_s - 1;
    facts.certificates.certificates[2].port = "others";
    facts.certificates.certificates[2].expires_s = now_s + 8 * 86400;
    expect_part("/problems", "problems.0.text",
                "\"The certificate for clients of this lookup daemon has expired.\"");
    expect_part("/problems", "problems.0.severity", "\"critical\"");
    expect_part("/problems", "problems.1.text",
                "\"The certificate for servers of this lookup daemon expires in 2 hours.\"");
    expect_part("/problems", "problems.2.kind", "\"reload_refused\"");
    expect_part("/problems", "problems.3.kind", "\"node_draining\"");
    cr_expect_str_eq(part_of("/problems", "problems.4"), "nothing");
}
