/* A lookup daemon asks this node to move clients to others. */
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/beside_b.h"

#include <criterion/criterion.h>

static unsigned moves;
static unsigned keeps;

static void move_clients(struct node *node)
{
    (void)node;
    moves++;
}

static void keep_clients(struct node *node)
{
    (void)node;
    keeps++;
}

static void begin(void)
{
    one_shard();
    test_system.callbacks.move_clients = move_clients;
    test_system.callbacks.keep_clients = keep_clients;
}

TestSuite(client_moves, .init = begin, .fini = fixture_close);

static void request(const char *name)
{
    fake_route_sayf(b, "RMSG $SYS $SYS.REQ.SERVER.id-m.%s 0\r\n\r\n", name);
    pass(1);
}

Test(client_moves, node_moves_clients_only_while_it_is_drained)
{
    request("MOVE");
    request("DRAIN");
    cr_expect_eq(moves, 0, "only a daemon knows whether other nodes have room");
    request("MOVE");
    cr_expect(moves == 1 && keeps == 0);
    request("UNDRAIN");
    request("MOVE"); /* from a daemon that does not know yet */
    cr_expect(moves == 1 && keeps == 1);
}

/* Otherwise anybody who opens connections could keep clients away from a node, or stop a drain. */
Test(client_moves, connections_without_a_login_are_not_reported_as_clients)
{
    configure("accounts { SHOP { users: [ {user: ali, password: x} ] } }");
    for (int i = 0; i < 100; i++)
        join_saying(0, NULL);
    join_as(0, "ali");
    fake_route_say(b, "RS+ $SYS $SYS.SERVER.*.STATSZ\r\n");
    fake_route_heard(b);
    pass(1);
    cr_expect_eq(count_of(fake_route_heard(b), "\"connections\":1,"), 1);
}
