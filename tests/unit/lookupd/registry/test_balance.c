/* Nodes that are drained, or have more than their share of clients, are asked to close some. */
#include "lookupd/registry/choice/balance.h"

#include "lookupd/registry/choice/choice.h"
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>

static uint64_t due_ns;

static void begin(void)
{
    fixture_open();
    fixture.options.balances_clients = true;
    due_ns = 0;
}

#define NATTER ",\"version\":\"2.11.0-natter.0.1.0\""

TestSuite(balance, .init = begin, .fini = fixture_close);

static void tick(void)
{
    pass(1);
    balance_tick(&fixture.registry, &due_ns);
}

Test(balance, node_with_too_many_clients_is_asked_every_second)
{
    struct server *a = server_registers_with("a", "shop", NATTER);
    struct server *b = server_registers_with("b", "shop", NATTER);

    reports_clients(a, 300);
    reports_clients(b, 0);
    hears(a);
    hears(b);
    balance_tick(&fixture.registry, &due_ns);
    cr_expect_eq(count_of(hears(a), "RMSG $SYS $SYS.REQ.SERVER.a.MOVE 12\r\n{\"keep\":166}\r\n"),
                 1);
    cr_expect_eq(count_of(hears(b), "MOVE"), 0);
    balance_tick(&fixture.registry, &due_ns);
    cr_expect_eq(count_of(hears(a), "MOVE"), 0, "not twice at the same time");
    tick();
    cr_expect_eq(count_of(hears(a), "MOVE"), 1);
    reports_clients(a, 166);
    reports_clients(b, 134);
    tick();
    cr_expect_eq(count_of(hears(a), "MOVE"), 0);
}

Test(balance, only_nodes_that_clients_can_use_instead_count)
{
    struct server *a = server_registers_with("a", "shop", NATTER ",\"zone\":\"east\"");

    reports_clients(a, 300);
    server_registers_with("b", "shop", ",\"zone\":\"west\"");
    server_registers_with("c", "mill", ",\"zone\":\"east\"");
    registry_drain(&fixture.registry,
                   member_of(server_registers_with("d", "shop", ",\"zone\":\"east\"")));
    tick();
    cr_expect_eq(count_of(hears(a), "MOVE"), 0);
    reports_clients(server_registers_with("e", "shop", ",\"zone\":\"east\""), 0);
    tick();
    cr_expect_eq(count_of(hears(a), "MOVE"), 1);
}

/* Otherwise anybody could switch balancing off. */
Test(balance, clients_that_have_not_arrived_do_not_count)
{
    struct server *a = server_registers_with("a", "shop", NATTER);
    struct server *b = server_registers_with("b", "shop", NATTER);

    reports_clients(a, 300);
    reports_clients(b, 0);
    member_of(b)->sent_clients = 1000;
    tick();
    cr_expect_eq(count_of(hears(a), "MOVE 12\r\n{\"keep\":166}\r\n"), 1);
}

/* A node that has just registered again may have as many clients as before. */
Test(balance, nodes_count_when_they_have_reported_their_load)
{
    struct server *a = server_registers_with("a", "shop", NATTER);
    struct server *b = server_registers_with("b", "shop", NATTER);

    reports_clients(a, 100);
    tick();
    cr_expect_eq(count_of(hears(a), "MOVE"), 0);
    reports_clients(b, 100);
    tick();
    cr_expect_eq(count_of(hears(a), "MOVE"), 0);
    reports_clients(b, 0);
    tick();
    cr_expect_eq(count_of(hears(a), "MOVE"), 1);
}

/* The number of times that <server> is asked to move clients in <seconds>. It always has 300 clients, and <other> has
 * 5. */
static size_t asked_in_vain(struct server *server, struct server *other, int seconds)
{
    size_t count = 0;

    for (int i = 0; i < seconds; i++) {
        reports_clients(server, 300);
        reports_clients(other, 5);
        tick();
        count += count_of(hears(server), "MOVE");
    }
    return count;
}

Test(balance, rests_until_a_rolling_upgrade_is_over)
{
    struct server *a = server_registers_with("a", "shop", NATTER);
    struct server *old = server_registers_with("b", "shop", NATTER);
    struct server *new = server_registers_with("c", "shop", NATTER);

    fixture.options.balance_after_ns = 10 * BALANCE_INTERVAL_NS;
    cr_expect_eq(asked_in_vain(a, new, 9), 0, "a node has joined");
    says_bytes(old, bytes_of_str(info_line("b", "shop", NATTER ",\"ldm\":true")));
    cr_expect_eq(asked_in_vain(a, new, 20), 0, "a node is stopping");
    server_leaves(old);
    cr_expect_eq(asked_in_vain(a, new, 9), 0, "the next one may follow");
    server_registers_with("d", "mill", NATTER);
    cr_expect_eq(asked_in_vain(a, new, 5), 5, "other clusters do not count");
}

Test(balance, drained_node_neither_waits_for_the_rest_nor_prolongs_it)
{
    struct server *a = server_registers_with("a", "shop", NATTER);
    struct server *b = server_registers_with("b", "shop", NATTER);
    struct server *drained = server_registers_with("c", "shop", NATTER);

    fixture.options.balance_after_ns = 10 * BALANCE_INTERVAL_NS;
    registry_drain(&fixture.registry, member_of(drained));
    says_bytes(drained, bytes_of_str(info_line("c", "shop", NATTER ",\"ldm\":true")));
    cr_expect_eq(asked_in_vain(drained, b, 10), 10);
    cr_expect_eq(asked_in_vain(a, b, 5), 5);
}

Test(balance, clients_that_always_come_back_may_stay)
{
    struct server *a = server_registers_with("a", "shop", NATTER);
    struct server *full = server_registers_with("b", "shop", NATTER);

    cr_expect_eq(asked_in_vain(a, full, 100), 30);
    server_registers_with("c", "shop", NATTER);
    cr_expect_eq(asked_in_vain(a, full, 10), 10, "another node may accept them");
    cr_expect_eq(asked_in_vain(a, full, 100), 20);
    cr_expect_eq(asked_in_vain(a, full, 3600), 30, "tries again after an hour");
}

Test(balance, pause_is_a_problem_while_the_node_has_too_many_clients)
{
    struct server *a = server_registers_with("a", "shop", NATTER);
    struct server *full = server_registers_with("b", "shop", NATTER);

    asked_in_vain(a, full, 20);
    expect_part("/problems", "problems", "[]");
    asked_in_vain(a, full, 20);
    expect_part("/problems", "problems.0.kind", "\"balance_paused\"");
    reports_clients(full, 300);
    expect_part("/problems", "problems", "[]");
    ask_fini();
}

Test(balance, node_that_had_its_share_may_move_clients_again)
{
    struct server *a = server_registers_with("a", "shop", NATTER);
    struct server *other = server_registers_with("b", "shop", NATTER);

    cr_expect_eq(asked_in_vain(a, other, 20), 20);
    reports_clients(a, 5);
    tick();
    cr_expect_eq(asked_in_vain(a, other, 100), 30);
}

Test(balance, suspended_daemon_continues)
{
    struct server *a = server_registers_with("a", "shop", NATTER);
    struct server *other = server_registers_with("b", "shop", NATTER);

    cr_expect_eq(asked_in_vain(a, other, 20), 20);
    pass(60);
    cr_expect_eq(asked_in_vain(a, other, 100), 10);
}

Test(balance, nats_server_is_not_asked)
{
    struct server *a = server_registers_with("a", "shop", "");

    reports_clients(a, 300);
    server_registers_with("b", "shop", NATTER);
    tick();
    cr_expect_eq(count_of(hears(a), "MOVE"), 0);
}

Test(balance, drained_node_moves_all_clients)
{
    struct server *a = server_registers_with("a", "shop", NATTER);
    struct server *other;

    fixture.options.balances_clients = false;
    reports_clients(a, 3);
    registry_drain(&fixture.registry, member_of(a));
    tick();
    cr_expect_eq(count_of(hears(a), "MOVE"), 0, "there is no other node");
    other = server_registers_with("b", "shop", NATTER);
    tick();
    cr_expect_eq(count_of(hears(a), "MOVE 10\r\n{\"keep\":0}\r\n"), 1);
    cr_expect_eq(asked_in_vain(a, other, 100), 29, "clients that come back may stay");
    registry_undrain(&fixture.registry, member_of(a));
    tick();
    cr_expect_eq(count_of(hears(a), "MOVE"), 0);
}

Test(balance, last_client_of_a_drained_node_may_stay)
{
    struct server *a = server_registers_with("a", "shop", NATTER);
    size_t count = 0;

    server_registers_with("b", "shop", NATTER);
    registry_drain(&fixture.registry, member_of(a));
    for (int i = 0; i < 100; i++) {
        reports_clients(a, 1);
        tick();
        count += count_of(hears(a), "MOVE");
    }
    cr_expect_eq(count, 30);
}

Test(balance, is_off_by_default)
{
    struct server *a = server_registers_with("a", "shop", NATTER);

    fixture.options.balances_clients = false;
    server_registers_with("b", "shop", NATTER);
    reports_clients(a, 300);
    tick();
    cr_expect_eq(count_of(hears(a), "MOVE"), 0);
}

static void reports_limit(struct server *server, int max_connections)
{
    json_t *varz = json_pack("{s:i}", "max_connections", max_connections);

    condition_read(&member_of(server)->condition, varz, fixture.wall_ns);
    json_decref(varz);
}

Test(balance, no_client_is_closed_for_a_node_that_is_nearly_full)
{
    struct server *a = server_registers_with("a", "shop", NATTER);
    struct server *b = server_registers_with("b", "shop", NATTER);

    reports_limit(a, 300);
    reports_clients(a, 300);
    reports_limit(b, 100);
    reports_clients(b, 95);
    tick();
    cr_expect_eq(count_of(hears(a), "MOVE"), 0);
    reports_limit(b, -1);
    tick();
    cr_expect_eq(count_of(hears(a), "MOVE"), 1, "a full node still gives clients away");
}

Test(balance, full_node_is_the_last_choice)
{
    struct server *a = server_registers("a");
    struct server *b = server_registers_with("b", "shop", ",\"zone\":\"east\"");
    const struct choice_request wish = {.zone = bytes_of_str("east"), .count = 2};
    struct member *best[CHOICE_MAX];

    reports_clients(a, 300);
    reports_limit(b, 100);
    reports_clients(b, 99);
    cr_assert_eq(choice_make(&fixture.registry, &wish, true, best), 2);
    cr_expect_eq(best[0], member_of(b));
    cr_assert_eq(choice_make(&fixture.registry, &wish, true, best), 2);
    cr_expect_eq(best[0], member_of(a));
}
