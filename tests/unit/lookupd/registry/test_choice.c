/* The choice of a node for a new client. */
#include "lookupd/registry/choice/choice.h"

#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>
#include <stdio.h>

TestSuite(choice, .init = fixture_open, .fini = fixture_close);

static const char *const ids[] = {"a", "b", "c", "d", "e"};

static void register_five_nodes(void)
{
    for (size_t i = 0; i < 5; i++)
        server_registers(ids[i]);
}

/* The IDs of the chosen nodes, best first. */
static const char *choose_by(const struct choice_request *wish, bool is_taken)
{
    static char shown[CHOICE_MAX * 8];
    struct member *best[CHOICE_MAX];
    size_t count = choice_make(&fixture.registry, wish, is_taken, best);

    shown[0] = '\0';
    for (size_t i = 0; i < count; i++) {
        size_t len = strlen(shown);

        snprintf(shown + len, sizeof shown - len, "%s%s", i > 0 ? " " : "",
                 best[i]->info.server_id);
    }
    return shown;
}

static const char *choose(size_t count)
{
    return choose_by(&(struct choice_request){.count = count}, false);
}

static const char *choose_near_zone(const char *zone, size_t count)
{
    return choose_by(&(struct choice_request){.zone = bytes_of_str(zone), .count = count}, false);
}

static const char *choose_in_cluster(const char *cluster)
{
    return choose_by(&(struct choice_request){.cluster = bytes_of_str(cluster), .count = 9}, false);
}

static const char *choose_and_count(void)
{
    return choose_by(&(struct choice_request){.count = 1}, true);
}

Test(choice, least_loaded_node_comes_first)
{
    reports_clients(server_registers("a"), 30);
    reports_clients(server_registers("b"), 10);
    reports_clients(server_registers("c"), 20);
    cr_expect_str_eq(choose(3), "b c a");
    cr_expect_str_eq(choose(1), "b");
    cr_expect_str_eq(choose(2), "b c");
    cr_expect_str_eq(choose(CHOICE_MAX), "b c a");
}

Test(choice, silent_node_is_chosen_only_if_there_is_no_other)
{
    struct server *b = server_registers("b");

    server_registers("a")->is_silent = true;
    pass((double)fixture.options.ping_interval_ns / 1e9 + 1.5);
    cr_expect_str_eq(choose(3), "b");
    server_leaves(b);
    cr_expect_str_eq(choose(3), "a");
}

static void reports_routes(struct server *server, unsigned clients, const char *routes)
{
    const char *json =
        text_of("{\"server\":{\"id\":\"%s\"},\"statsz\":{\"connections\":%u,\"routes\":[%s]}}",
                server->id, clients, routes);

    says(server, "RMSG $SYS $SYS.SERVER.%s.STATSZ %zu\r\n%s\r\n", server->id, strlen(json), json);
}

Test(choice, node_that_is_split_off_gets_no_clients)
{
    struct server *a = server_registers("a");
    struct server *b = server_registers("b");
    struct server *c = server_registers("c");

    pass(11);
    reports_routes(a, 0, "");
    reports_routes(b, 10, "{\"name\":\"name-c\"}");
    reports_routes(c, 20, "{\"name\":\"name-b\"}");
    cr_expect_str_eq(choose(3), "b c");
    reports_routes(a, 0, "{\"name\":\"name-b\"}");
    pass(1);
    cr_expect_str_eq(choose(3), "a b c");
}

Test(choice, resumed_node_whose_name_another_has_taken_gets_no_clients)
{
    struct server *b = server_registers("b");
    struct server *successor = server_registers_with("c", "shop", ",\"server_name\":\"name-a\"");
    struct server *resumed;

    pass(11);
    reports_routes(b, 10, "{\"name\":\"name-a\"}");
    reports_routes(successor, 20, "{\"name\":\"name-b\"}");
    resumed = server_registers("a");
    cr_expect_str_eq(choose(3), "b c", "before its first report");
    pass(11);
    reports_routes(resumed, 0, "");
    cr_expect_str_eq(choose(3), "b c");
    server_leaves(successor);
    pass(1);
    cr_expect_str_eq(choose(3), "a b");
}

Test(choice, silent_node_keeps_no_clients_from_its_successor)
{
    struct server *a = server_registers("a");

    reports_routes(a, 0, "{\"name\":\"name-b\"}");
    a->is_silent = true;
    pass((double)fixture.options.ping_interval_ns / 1e9 + 1.5);
    server_registers_with("c", "shop", ",\"server_name\":\"name-a\"");
    cr_expect_str_eq(choose(3), "c");
}

Test(choice, chooses_nothing_without_nodes)
{
    cr_expect_str_eq(choose(3), "");
    cr_expect_str_eq(choose_and_count(), "");
}

Test(choice, sent_clients_count_until_the_next_load_report)
{
    struct server *a = server_registers("a");

    reports_clients(a, 10);
    reports_clients(server_registers("b"), 12);
    cr_expect_str_eq(choose_and_count(), "a");
    cr_expect_str_eq(choose_and_count(), "a");
    choose_and_count(); /* either node: their loads are equal now */
    cr_expect_str_neq(choose(1), "");
    choose_and_count();
    cr_expect_eq(member_of(a)->sent_clients, 3);
    reports_clients(a, 13);
    cr_expect_eq(member_of(a)->sent_clients, 0);
    cr_expect_eq(member_of(a)->connecting_clients, 0, "all have arrived");
}

Test(choice, connecting_clients_count_for_one_more_report)
{
    struct server *a = server_registers("a");

    reports_clients(a, 100);
    reports_clients(server_registers("b"), 105);
    for (int i = 0; i < 5; i++)
        cr_expect_str_eq(choose_and_count(), "a");
    reports_clients(a, 101); /* four are still connecting */
    cr_expect_eq(member_of(a)->connecting_clients, 4);
    reports_clients(a, 102);
    cr_expect_eq(member_of(a)->connecting_clients, 0,
                 "the missing clients count for one report only");
    cr_expect_str_eq(choose(1), "a");
    reports_clients(a, 50);
    cr_expect_eq(member_of(a)->connecting_clients, 0, "no client was sent there");
}

Test(choice, nodes_in_the_clients_zone_come_first)
{
    reports_clients(server_registers_with("a", "shop", ",\"zone\":\"east\""), 100);
    reports_clients(server_registers_with("b", "shop", ",\"zone\":\"west\""), 1);
    reports_clients(server_registers_with("c", "shop", ",\"zone\":\"east\""), 200);
    reports_clients(server_registers("d"), 0);
    cr_expect_str_eq(choose_near_zone("east", 4), "a c d b");
    cr_expect_str_eq(choose_near_zone("west", 4), "b d a c");
    cr_expect_str_eq(choose_near_zone("south", 4), "d b a c");
    cr_expect_str_eq(choose_near_zone("", 4), "d b a c", "an unknown zone matches no node");
}

Test(choice, skips_draining_and_tombstoned_nodes)
{
    register_five_nodes();
    registry_drain(&fixture.registry, registry_find(&fixture.registry, bytes_of_str("a")));
    registry_tombstone(&fixture.registry, registry_find(&fixture.registry, bytes_of_str("b")));
    says(&fixture.servers[2], "%s", info_line("c", "shop", ",\"ldm\":true"));
    says(&fixture.servers[3], "RMSG $SYS $SYS.SERVER.d.SHUTDOWN 0\r\n\r\n");
    cr_expect_str_eq(choose(9), "e");
    registry_undrain(&fixture.registry, registry_find(&fixture.registry, bytes_of_str("a")));
    registry_drain(&fixture.registry, registry_find(&fixture.registry, bytes_of_str("e")));
    cr_expect_str_eq(choose(9), "a");
}

Test(choice, drained_nodes_are_chosen_only_if_there_is_no_other)
{
    struct server *drained = server_registers("a");
    struct server *other = server_registers("b");

    server_registers_with("stopping", "shop", ",\"ldm\":true");
    registry_drain(&fixture.registry, member_of(drained));
    reports_clients(other, 100);
    cr_expect_str_eq(choose(9), "b");
    registry_drain(&fixture.registry, member_of(other));
    cr_expect_str_eq(choose(9), "a b");
    registry_tombstone(&fixture.registry, member_of(other));
    cr_expect_str_eq(choose(9), "a");
}

Test(choice, full_node_is_the_last_choice)
{
    struct server *b = server_registers_with("b", "shop", ",\"zone\":\"east\"");
    const struct choice_request wish = {.zone = bytes_of_str("east"), .count = 2};

    reports_clients(server_registers("a"), 300);
    member_of(b)->condition.max_connections = 100;
    reports_clients(b, 99);
    cr_expect_str_eq(choose_by(&wish, true), "b a");
    cr_expect_str_eq(choose_by(&wish, true), "a b");
}

Test(choice, skips_nodes_without_a_usable_url)
{
    server_registers("a");
    server_registers_with("b", "shop", ",\"connect_urls\":[]");
    server_registers_with("c", "shop", ",\"connect_urls\":[\"nonsense\",\"x y:1\"]");
    cr_expect_str_eq(choose(9), "a");
}

Test(choice, chooses_in_the_requested_cluster)
{
    server_registers_with("a", "shop", "");
    server_registers_with("b", "farm", "");
    cr_expect_str_eq(choose_in_cluster("shop"), "a");
    cr_expect_str_eq(choose_in_cluster("farm"), "b");
    cr_expect_str_eq(choose_in_cluster("sho"), "");
}

Test(choice, default_is_the_largest_cluster)
{
    struct server *c;

    server_registers_with("a", "shop", "");
    server_registers_with("b", "farm", "");
    cr_expect_str_eq(choose(9), "b", "the first by name among equally large clusters");
    c = server_registers_with("c", "shop", "");
    reports_clients(c, 5);
    cr_expect_str_eq(choose(9), "a c");
    registry_drain(&fixture.registry, member_of(c));
    cr_expect_str_eq(choose(9), "a", "draining nodes count for the size of a cluster");
}

Test(choice, generated_cluster_names_count_as_one_cluster)
{
    reports_clients(server_registers_with("a", "x1", ",\"cluster_dynamic\":true"), 1);
    reports_clients(server_registers_with("b", "x2", ",\"cluster_dynamic\":true"), 2);
    server_registers_with("c", "shop", "");
    cr_expect_str_eq(choose(9), "a b");
}

Test(choice, burst_of_clients_is_spread_evenly)
{
    register_five_nodes();
    for (int i = 0; i < 1000; i++)
        choose_and_count();
    for (size_t i = 0; i < 5; i++)
        cr_expect_eq(member_of(&fixture.servers[i])->sent_clients, 200);
}

/* All clients are sent out before any of them connects, while one node after the other reports
 * its load. */
Test(choice, burst_is_spread_evenly_while_nodes_report)
{
    unsigned sent[5] = {0};

    register_five_nodes();
    for (unsigned i = 0; i < 1000; i++) {
        sent[choose_and_count()[0] - 'a']++;
        if (i % 200 == 100)
            reports_clients(&fixture.servers[i / 200], sent[i / 200] / 2);
    }
    for (size_t i = 0; i < 5; i++)
        cr_expect(sent[i] >= 180 && sent[i] <= 220, "%s has got %u", ids[i], sent[i]);
}

Test(choice, equal_nodes_come_in_random_order)
{
    unsigned first[5] = {0};
    unsigned last[5] = {0};

    register_five_nodes();
    for (int i = 0; i < 1000; i++) {
        const char *order = choose(5);

        first[order[0] - 'a']++;
        last[order[8] - 'a']++;
    }
    for (size_t i = 0; i < 5; i++) {
        cr_expect(first[i] > 140 && first[i] < 260, "%s was first %u times", ids[i], first[i]);
        cr_expect(last[i] > 140 && last[i] < 260, "%s was last %u times", ids[i], last[i]);
    }
}
