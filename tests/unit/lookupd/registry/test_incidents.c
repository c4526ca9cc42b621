/* Lost nodes, and the list of incidents. */
#include "lib/nats/version.h"
#include "lookupd/registry/members/lost_nodes.h"
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>

#define HOUR 3600.0

static void close_fixture(void)
{
    ask_fini();
    fixture_close();
}

TestSuite(lost_nodes, .init = fixture_open, .fini = close_fixture);
TestSuite(incidents, .init = fixture_open, .fini = close_fixture);

static size_t count_lost_problems(void)
{
    size_t count = count_of(ask_text("/problems"), "node_lost");

    cr_expect_eq(count_of(ask_text("/metrics"), "lost_node_time_seconds{"), count);
    return count;
}

/* --- lost leaf nodes -------------------------------------------------------------------------- */

static void reports_leaf(struct server *hub, const char *what, const char *account,
                         const char *name)
{
    const char *json = text_of(
        "{\"client\":{\"acc\":\"%s\",\"name\":\"%s\",\"host\":\"10.1.1.1\"}}", account, name);

    says(hub, "RMSG $SYS $SYS.SERVER.%s.LEAFNODE.%s %zu\r\n%s\r\n", hub->id, what, strlen(json),
         json);
}

static size_t count_lost_leafs(void)
{
    return count_of(ask_text("/problems"), "leafnode_lost");
}

Test(lost_nodes, leaf_node_is_lost_until_it_joins_any_node_in_its_account)
{
    struct server *a = server_registers("a");
    struct server *b;

    reports_leaf(a, "LOST", "SHOP", "ulm");
    cr_expect_eq(count_of(new_events(), "leafnode.lost shop"), 1);
    expect_part("/problems", "problems.0.text",
                "\"The leaf node disconnected without notice. Check its machine and its log.\"");
    expect_part("/nodes", "tombstones.0.account", "\"SHOP\"");
    cr_expect_eq(count_of(ask_text("/metrics"), "lost_node_time_seconds{"), 0);
    b = server_registers_with("b", "shop", ",\"server_name\":\"ulm\"");
    reports_leaf(b, "JOINED", "WEB", "ulm");
    cr_expect_eq(count_lost_leafs(), 1);
    reports_leaf(b, "JOINED", "SHOP", "ulm");
    cr_expect_eq(count_lost_leafs(), 0);
    cr_expect_eq(count_of(new_events(), "leafnode.returned shop"), 1);
    expect_part("/nodes", "tombstones", "[]");
}

Test(lost_nodes, leaf_node_that_moved_before_its_loss_was_reported_is_found)
{
    struct server *a = server_registers("a");

    reports_leaf(a, "LOST", "SHOP", "");
    a = server_registers("b");
    expect_part("/problems", "problems.0.node", "\"10.1.1.1\"");
    reports_clients(a, 0);
    answers_daemon(a, hears(a),
                   "{\"data\":{\"leafs\":[{\"account\":\"SHOP\",\"ip\":\"10.1.1.1\"}]}}");
    cr_expect_eq(count_lost_leafs(), 0);
}

Test(lost_nodes, leaf_nodes_of_one_account_do_not_flood_the_lists)
{
    struct server *a = server_registers("a");

    reports_leaf(a, "LOST", "SHOP", "ulm");
    for (unsigned i = 0; i < 100; i++)
        reports_leaf(a, "LOST", "WEB", text_of("web-%u", i));
    expect_part("/incidents?account=WEB", "total", "10");
    sleep_through(HOUR);
    reports_leaf(a, "LOST", "WEB", "late");
    cr_expect_eq(count_lost_leafs(), 11);
    cr_expect_eq(count_of(ask_text("/problems"), "\"ulm\""), 1);
}

Test(lost_nodes, leaf_node_that_registers_itself_is_lost_only_once)
{
    struct server *a = server_registers("a");

    server_leaves(server_registers_with("b", "farm", ",\"server_name\":\"ulm\""));
    reports_leaf(a, "LOST", "SHOP", "ulm");
    cr_expect_eq(count_lost_problems(), 1);
}

/* --- lost nodes ------------------------------------------------------------------------------- */

Test(lost_nodes, are_shown_for_a_day_and_others_for_a_minute)
{
    server_leaves(server_registers("a"));
    server_leaves(server_registers_with("b", "farm", ",\"ldm\":true"));
    sleep_through(23 * HOUR);
    cr_expect_eq(fixture.registry.tombstones.count, 1);
    expect_part("/nodes", "tombstones.0.lost", "true");
    cr_expect_eq(count_lost_problems(), 1);
    sleep_through(HOUR);
    expect_part("/nodes", "tombstones", "[]");
    expect_part("/problems", "problems.0.kind", "\"no_nodes\"");
}

Test(lost_nodes, end_when_their_name_returns_in_their_cluster)
{
    server_leaves(server_registers("a"));
    server_registers_with("b", "farm", ",\"server_name\":\"name-a\"");
    cr_expect_eq(count_lost_problems(), 1);
    server_registers_with("c", "shop", ",\"server_name\":\"name-a\"");
    expect_part("/nodes", "tombstones", "[]");
}

Test(lost_nodes, are_a_problem_until_the_cluster_has_as_many_nodes_as_before)
{
    struct server *a = server_registers("a");
    struct server *b = server_registers("b");
    struct server *c = server_registers("c");

    server_leaves(a);
    server_leaves(b);
    server_leaves(c);
    server_registers("a");
    cr_expect_eq(count_lost_problems(), 2);
    server_registers("d");
    cr_expect_eq(count_lost_problems(), 1);
    server_leaves(server_registers_with("e", "shop", ",\"ldm\":true"));
    cr_expect_eq(count_lost_problems(), 0, "nor again when the cluster shrinks in order");
    cr_expect_eq(count_of(ask_text("/nodes"), "\"lost\":true,\"missing\":false"), 2);
}

Test(lost_nodes, can_be_replaced_before_their_silence_is_noticed)
{
    struct server *a = server_registers("a");

    a->is_silent = true;
    pass(2);
    server_registers("b");
    pass(600);
    server_leaves(a);
    expect_part("/nodes", "tombstones.0.reason", "\"silent\"");
    cr_expect_eq(count_lost_problems(), 0);
}

Test(lost_nodes, are_listed_unless_they_are_back_or_dismissed)
{
    struct server *servers[] = {server_registers("a"), server_registers("b"), server_registers("c"),
                                server_registers("d")};

    for (size_t i = 0; i < 4; i++)
        server_leaves(servers[i]);
    sleep_through(HOUR);
    server_registers("e"); /* replaces a */
    server_registers("b");
    ask_caller.name = "ann";
    expect_part("POST /nodes/name-c/dismiss", "id", "\"c\"");
    expect_answer("POST /nodes/name-e/dismiss", 404, "{\"message\":\"NODE_NOT_FOUND\"}");
    expect_part("/incidents", "incidents.0.text", "\"was dismissed by ann\"");
    cr_expect_eq(fixture.registry.tombstones.count, 2);
    expect_part("/nodes", "tombstones.0.id", "\"d\"");
    expect_part("/nodes", "tombstones.1.missing", "false");
    cr_expect_eq(count_lost_problems(), 1);
    sleep_through(23 * HOUR);
    expect_part("/nodes", "tombstones", "[]");
}

static struct server *registers_after_start(const char *id, const char *time)
{
    struct server *server = server_registers(id);
    const char *json =
        text_of("{\"server\":{\"id\":\"%s\"},\"statsz\":{\"start\":\"2026-11-30T%sZ\"}}", id, time);

    says(server, "RMSG $SYS $SYS.SERVER.%s.STATSZ %zu\r\n%s\r\n", id, strlen(json), json);
    return server;
}

static void reports_outage(struct server *witness, const char *name, const char *is_back)
{
    json_t *own = json_read(bytes_of_str(text_of(
        "{\"outages\":[{\"node\":\"%s\",\"start\":\"2026-11-30T21:00:00Z\",\"is_back\":%s}]}", name,
        is_back)));

    lost_nodes_read(&fixture.registry, member_of(witness), own);
    json_decref(own);
}

Test(lost_nodes, from_before_the_start_are_reported_once)
{
    struct server *a = registers_after_start("a", "20:00:00");
    struct server *b = registers_after_start("b", "20:00:00");

    reports_outage(a, "name-b", "false");
    reports_outage(a, "back", "true");
    reports_outage(a, "gone", "false");
    reports_outage(b, "gone", "false");
    cr_expect_eq(count_lost_problems(), 1);
    ask("POST /nodes/gone/dismiss");
    reports_outage(a, "gone", "false");
    cr_expect_eq(count_lost_problems(), 0);
}

Test(lost_nodes, from_before_the_start_are_replaced_by_a_younger_node)
{
    struct server *a = registers_after_start("a", "20:00:00");

    reports_outage(a, "gone", "false");
    registers_after_start("b", "21:00:05");
    reports_outage(a, "other", "false");
    cr_expect_eq(count_lost_problems(), 0);
}

static size_t count_crashes(void)
{
    size_t count = count_of(ask_text("/metrics"), "crashed_node{");

    cr_expect_eq(count_of(ask_text("/problems"), "node_crashed") > 0, count > 0);
    return count;
}

Test(lost_nodes, that_keep_crashing_are_one_problem_each)
{
    server_leaves(server_registers("b"));
    server_registers_with("b2", "shop", ",\"server_name\":\"name-b\"");
    for (int i = 0; i < 13; i++)
        server_leaves(server_registers_with(text_of("a%d", i), "shop", ",\"server_name\":\"a\""));
    server_registers_with("last", "shop", ",\"server_name\":\"a\"");
    cr_expect_eq(count_of(ask_text("/problems"), "node_crashed"), 2);
    cr_expect_eq(count_of(ask_text("/problems"), "unexpectedly 13 times in ten minutes, and"), 1);
    cr_expect_eq(count_of(ask_text("/problems"), "unexpectedly, and"), 1);
}

Test(lost_nodes, that_were_restarted_or_replaced_are_a_warning_for_ten_minutes)
{
    server_leaves(server_registers("a"));
    cr_expect_eq(count_crashes(), 0, "it is missing, which is critical");
    server_leaves(server_registers_with("b", "shop", ",\"server_name\":\"name-a\""));
    server_registers("c");
    pass(599);
    cr_expect_eq(count_crashes(), 2);
    pass(2);
    cr_expect_eq(count_crashes(), 0);
}

Test(lost_nodes, have_not_crashed_if_they_return_or_stop_in_order)
{
    server_leaves(server_registers("a"));
    server_registers("b");
    server_leaves(server_registers_with("a", "shop", ",\"ldm\":true"));
    cr_expect_eq(count_crashes(), 0);
}

static struct server *old_natter_registers(const char *id)
{
    struct server *server = registers_after_start(id, "20:00:00");

    says(server, "%s", info_line(id, "shop", ",\"version\":\"" NATTER_VERSION "\""));
    return server;
}

static void falls_silent(struct server *server)
{
    server->is_silent = true;
    while (!is_closed(server))
        pass(1);
    server_leaves(server);
}

/* The fixture's clock starts at 22:55:26. */
static void reports_outage_of_a(struct server *witness, const char *start)
{
    json_t *own = json_read(bytes_of_str(text_of(
        "{\"outages\":[{\"node\":\"name-a\",\"start\":\"2026-11-30T%sZ\",\"duration_ms\":9000}]}",
        start)));

    lost_nodes_read(&fixture.registry, member_of(witness), own);
    json_decref(own);
}

Test(lost_nodes, silent_node_has_crashed_only_if_the_majority_has_missed_it_too)
{
    struct server *a = old_natter_registers("a");
    struct server *b = old_natter_registers("b");
    struct server *c = old_natter_registers("c");

    falls_silent(a);
    falls_silent(c);
    server_registers_with("d", "shop", ",\"server_name\":\"name-a\"");
    reports_outage_of_a(b, "22:55:27");
    cr_expect_eq(count_crashes(), 0, "b may be partitioned together with the daemon");
    c = old_natter_registers("c");
    reports_outage_of_a(c, "22:00:00");
    cr_expect_eq(count_crashes(), 0, "c has only an older outage");
    reports_outage_of_a(c, "22:55:27");
    cr_expect_eq(count_crashes(), 1);
}

Test(lost_nodes, node_that_is_cut_off_while_another_joins_is_lost_for_ten_minutes)
{
    struct server *a = old_natter_registers("a");
    struct server *b = old_natter_registers("b");
    struct server *c = old_natter_registers("c");

    falls_silent(a);
    server_registers("d");
    cr_expect_eq(count_lost_problems() + count_crashes(), 0, "it may have shut down unseen");
    reports_outage_of_a(b, "22:55:27");
    reports_outage_of_a(c, "22:55:27");
    cr_expect_eq(count_lost_problems(), 1);
    cr_expect_eq(count_crashes(), 0);
    pass(601);
    cr_expect_eq(count_lost_problems(), 0);
}

Test(lost_nodes, node_that_gave_up_on_a_suspended_daemon_has_not_crashed)
{
    struct server *a = server_registers("a");

    says(a, "-ERR 'Stale Connection'\r\n");
    server_leaves(a);
    server_registers_with("b", "shop", ",\"server_name\":\"name-a\"");
    cr_expect_eq(count_crashes(), 0);
}

Test(lost_nodes, node_that_stopped_while_it_waited_for_a_suspended_daemon_has_not_crashed)
{
    struct server *restarted;

    old_natter_registers("b");
    restarted = old_natter_registers("c");
    says(restarted, "%s",
         info_line("c", "shop", ",\"server_name\":\"name-a\",\"version\":\"" NATTER_VERSION "\""));
    server_leaves(server_registers_with("a", "shop", ",\"version\":\"" NATTER_VERSION "\""));
    cr_expect_eq(count_crashes(), 0, "the daemon has only read an abandoned attempt to register");
    server_leaves(restarted);
    old_natter_registers("a");
    cr_expect_eq(count_crashes(), 1, "a node that has answered, and then closes, has crashed");
}

Test(lost_nodes, are_not_pushed_out_by_nodes_that_leave_in_order)
{
    struct tombstone left = {.id = "x", .name = "x", .cluster = "", .reason = DEPARTURE_LEFT};

    server_leaves(server_registers("a"));
    left.since_wall_ns = fixture.wall_ns + 1;
    for (unsigned i = 0; i < TOMBSTONES_MAX + 10; i++)
        tombstones_add(&fixture.registry.tombstones, &left);
    cr_expect_eq(fixture.registry.tombstones.count, TOMBSTONES_MAX);
    cr_expect_eq(count_lost_problems(), 1);
}

/* --- the list --------------------------------------------------------------------------------- */

static struct server *natter_registers(const char *id)
{
    fixture.options.gathers_incidents = true;
    return server_registers_with(id, "shop", ",\"version\":\"" NATTER_VERSION "\"");
}

static void reports_closed_clients(struct server *server, unsigned count)
{
    const char *json = text_of("{\"server\":{\"id\":\"%s\"},\"statsz\":{\"total_connections\":%u}}",
                               server->id, count);

    says(server, "RMSG $SYS $SYS.SERVER.%s.STATSZ %zu\r\n%s\r\n", server->id, strlen(json), json);
}

static void cut_off(const char *account, uint64_t cid, const char *name)
{
    const struct incident incident = {.kind = INCIDENT_CUT_OFF,
                                      .at_ns = fixture.wall_ns,
                                      .cid = cid,
                                      .texts = {[INCIDENT_NODE_ID] = "a",
                                                [INCIDENT_ACCOUNT] = account,
                                                [INCIDENT_CLIENT] = name}};

    incidents_add(&fixture.registry.incidents, &incident, fixture.wall_ns);
}

Test(incidents, drains_are_listed_with_their_user_the_latest_first)
{
    server_registers("a");
    ask_caller.name = "ann";
    for (int i = 0; i < 2; i++) {
        ask("POST /nodes/a/drain");
        pass(1);
        ask("POST /nodes/a/undrain");
        pass(1);
    }
    expect_part("/incidents", "incidents.0.text", "\"was put back into service by ann\"");
    expect_part("/incidents?limit=1&offset=1", "incidents.0.text",
                "\"started draining, requested by ann\"");
    pass(1);
    expect_part("/incidents", "total", "4");
    expect_part("/incidents?kind=drained,node.lost", "total", "2");
    expect_part("/incidents?kind=client", "total", "0");
    expect_part("/incidents?since=3500ms", "total", "2");
    expect_part("/incidents?until=2026-11-30T23:55:27.2%2B01:00", "total", "2");
    expect_part("/incidents?search=PUT+BACK&node=name-a", "total", "2");
    expect_part("/incidents?node=b", "total", "0");
    expect_answer("/incidents?kind=x", 400, "{\"message\":\"INVALID_ARG_KIND\"}");
    expect_answer("/incidents?since=x", 400, "{\"message\":\"INVALID_ARG_SINCE\"}");
    sleep_through(7 * 24 * HOUR);
    expect_part("/incidents", "total", "0");
}

#define CLOSED_CLIENTS                                                                             \
    "{\"data\":{\"connections\":[{\"cid\":9,\"name\":\"\\u0000\",\"reason\":\"Client Closed\"},"   \
    "{\"cid\":8,\"reason\":\"Parse "                                                               \
    "Error\"},{\"cid\":7,\"name\":\"mail\\ner\",\"account\":\"SHOP\","                             \
    "\"reason\":\"Slow Consumer (Write Deadline)\",\"stop\":\"2026-11-30T22:55:20.5Z\"}]}}"

Test(incidents, clients_that_were_disconnected_are_listed_once_and_named_in_the_problem)
{
    struct server *a = natter_registers("a");

    for (unsigned closed = 3; closed <= 4; closed++) {
        reports_closed_clients(a, closed);
        answers_daemon(a, hears(a), CLOSED_CLIENTS);
    }
    reports_closed_clients(a, 4);
    cr_expect_eq(count_of(hears(a), "CONNZ"), 0, "no client has closed since");
    expect_part("/incidents?kind=client", "total", "1");
    expect_part("/incidents?account=SHOP", "incidents.0.at", "\"2026-11-30T22:55:20.500Z\"");
    expect_part("/incidents?account=WEB", "total", "0");
    expect_part("/problems", "problems.0.clients",
                "[{\"cid\":7,\"name\":\"mail?er\",\"account\":\"SHOP\"}]");
}

Test(incidents, kicked_client_is_listed)
{
    struct server *a = natter_registers("a");

    reports_closed_clients(a, 1);
    answers_daemon(a, hears(a), "{\"data\":{\"connections\":[{\"cid\":9,\"reason\":\"Kicked\"}]}}");
    expect_part("/incidents?kind=client", "incidents.0.reason", "\"Kicked\"");
}

Test(incidents, flood_from_one_account_pushes_out_only_its_own)
{
    const struct incident_budget *budget = &fixture.registry.incidents.budgets[true];
    char name[1000] = "";
    unsigned other = 0;

    server_leaves(server_registers("a"));
    cut_off("SHOP", 1, "mailer");
    do { /* an account with another share */
        other++;
        cut_off(text_of("GREEDY%u", other), 1 + other, "");
    } while (fixture.registry.incidents.entries[1].share ==
             fixture.registry.incidents.entries[1 + other].share);
    for (uint64_t cid = 100; cid < 100 + INCIDENTS_MAX; cid++)
        cut_off(text_of("GREEDY%u", other), cid, "");
    cr_expect_eq(budget->count, INCIDENTS_MAX);
    memset(name, 'x', sizeof name - 1);
    for (uint64_t cid = 10000; cid < 14000; cid++)
        cut_off(text_of("GREEDY%u", other), cid, name);
    cr_expect(budget->count < INCIDENTS_MAX && budget->bytes <= INCIDENTS_BYTES_MAX);
    expect_part("/incidents", "incidents.0.cid", "13999");
    expect_part("/incidents?account=SHOP", "total", "1");
    expect_part("/incidents?kind=lost", "total", "1");
}
