/* A drained node is asked to move its clients while the other nodes have room for them. */
#include "lib/base/clock.h"
#include "lookupd/registry/choice/choice.h"
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>

#define NATTER ",\"version\":\"2.11.0-natter.0.1.0\""
#define MOVE "RMSG $SYS $SYS.REQ.SERVER.a.MOVE 0\r\n\r\n"

static uint64_t due_ns;
static struct server *drained; /* it has 100 clients */

static void begin(void)
{
    fixture_open();
    drained = server_registers_with("a", "shop", NATTER);
    reports_clients(drained, 100);
    registry_drain(&fixture.registry, member_of(drained));
}

TestSuite(drained_nodes, .init = begin, .fini = fixture_close);

/* Lets a second pass, and returns how often <server> is asked to move clients. */
static size_t moves_of(struct server *server)
{
    pass(1);
    choice_move_clients(&fixture.registry, &due_ns);
    return count_of(hears(server), "MOVE");
}

static struct server *tells_limit(struct server *server, int max_connections)
{
    registry_ask_conditions(&fixture.registry);
    answers_daemon(server, hears(server),
                   text_of("{\"data\":{\"max_connections\":%d}}", max_connections));
    return server;
}

static struct server *other_node(const char *id, unsigned connections, int max_connections)
{
    struct server *server = tells_limit(server_registers_with(id, "shop", NATTER), max_connections);

    reports_clients(server, connections);
    return server;
}

Test(drained_nodes, node_is_asked_once_per_second_until_it_is_undrained)
{
    other_node("b", 0, -1);
    choice_move_clients(&fixture.registry, &due_ns);
    choice_move_clients(&fixture.registry, &due_ns);
    cr_expect_eq(count_of(hears(drained), MOVE), 1);
    cr_expect_eq(moves_of(drained), 1);
    registry_undrain(&fixture.registry, member_of(drained));
    cr_expect_eq(moves_of(drained), 0);
}

Test(drained_nodes, first_request_comes_with_the_drain)
{
    other_node("b", 0, -1);
    expect_part("POST /nodes/a/drain", "state", "\"draining\"");
    cr_expect_eq(count_of(hears(drained), "DRAIN 0\r\n\r\n" MOVE), 1);
    ask_fini();
}

Test(drained_nodes, node_without_clients_is_still_asked_so_that_it_refuses_new_ones)
{
    other_node("b", 0, -1);
    reports_clients(drained, 0);
    for (int i = 0; i < 100; i++)
        cr_assert_eq(moves_of(drained), 1);
}

Test(drained_nodes, busy_node_that_is_not_drained_keeps_its_clients)
{
    struct server *busy = other_node("b", 1000, -1);

    other_node("c", 0, -1);
    cr_expect_eq(moves_of(busy), 0);
}

Test(drained_nodes, only_nodes_that_clients_can_use_have_room)
{
    cr_expect_eq(moves_of(drained), 0, "there is no other node");
    tells_limit(server_registers_with("b", "mill", NATTER), -1);
    registry_drain(&fixture.registry, member_of(other_node("c", 0, -1)));
    registry_tombstone(&fixture.registry, member_of(other_node("d", 0, -1)));
    tells_limit(server_registers_with("e", "shop", NATTER ",\"ldm\":true"), -1);
    cr_expect_eq(moves_of(drained), 0);
    tells_limit(server_registers_with("f", "shop", ",\"zone\":\"west\""), -1);
    cr_expect_eq(moves_of(drained), 1, "a nats-server in another zone has room");
}

Test(drained_nodes, new_node_has_no_room_until_it_has_told_its_limit)
{
    struct server *small = server_registers_with("b", "shop", NATTER);

    cr_expect_eq(moves_of(drained), 0);
    tells_limit(small, 99);
    cr_expect_eq(moves_of(drained), 0);
}

Test(drained_nodes, new_node_is_asked_at_the_drain_and_has_no_limit_if_it_does_not_answer)
{
    struct server *mute = server_registers("b");

    choice_drain(&fixture.registry, member_of(drained));
    cr_expect_eq(count_of(hears(mute), "VARZ"), 1);
    cr_expect_eq(moves_of(drained), 0);
    cr_expect_eq(moves_of(drained), 1);
}

Test(drained_nodes, node_that_registers_again_keeps_its_clients_until_it_has_reported_them)
{
    other_node("b", 0, 99);
    server_leaves(drained);
    drained = server_registers_with("a", "shop", NATTER ",\"ldm\":true,\"drained\":true");
    cr_expect_eq(moves_of(drained), 0);
    reports_clients(drained, 99);
    cr_expect_eq(moves_of(drained), 1);
}

Test(drained_nodes, nats_server_with_no_advertise_has_no_room)
{
    struct server *hidden = tells_limit(server_registers("b"), -1);

    says(hidden, "INFO {\"server_id\":\"b\",\"cluster\":\"shop\"}\r\n");
    cr_assert_not(is_closed(hidden));
    cr_expect_eq(moves_of(drained), 0);
}

Test(drained_nodes, silent_node_has_no_room)
{
    other_node("b", 0, -1)->is_silent = true;
    pass((double)fixture.options.ping_interval_ns / CLOCK_NS_PER_SEC + 0.5);
    cr_expect_eq(moves_of(drained), 0);
}

Test(drained_nodes, other_nodes_together_need_room_for_all_clients)
{
    struct server *other = other_node("b", 41, 100);

    other_node("c", 10, 50);
    cr_expect_eq(moves_of(drained), 0);
    expect_part("/problems", "problems.0.text",
                "\"The node is draining, but keeps its clients, because the other nodes have no "
                "room for them.\"");
    reports_clients(other, 40);
    cr_expect_eq(moves_of(drained), 1);
    expect_part("/problems", "problems.0.text",
                "\"The node is draining: no new clients are sent to it.\"");
    ask_fini();
}

Test(drained_nodes, empty_node_accepts_clients_while_the_others_are_full)
{
    reports_clients(drained, 0);
    other_node("b", 100, 100);
    cr_expect_eq(moves_of(drained), 0);
}

Test(drained_nodes, nats_server_is_not_asked)
{
    struct server *server = server_registers_with("b", "shop", "");

    other_node("c", 0, -1);
    registry_drain(&fixture.registry, member_of(server));
    cr_expect_eq(moves_of(server), 0);
}
