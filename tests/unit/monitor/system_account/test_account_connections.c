#include "node/broker/session/turn.h"
#include "node/monitor/system_account/account_connections.h"

#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/beside_b.h"

#include <criterion/criterion.h>
#include <stdio.h>

/* The number of an account's clients in the whole cluster. This node is "id-m"; "id-b" has a lower id, "id-x" a higher
 * one. */

#define LIMITED                                                                                    \
    "accounts {\n"                                                                                 \
    " SHOP { users: [ {user: ali, password: x} ], limits: { max_connections: 2 } }\n"              \
    " WEB { users: [ {user: bob, password: x} ] }\n"                                               \
    "}"
#define UNLIMITED                                                                                  \
    "accounts {\n"                                                                                 \
    " SHOP { users: [ {user: ali, password: x} ] }\n"                                              \
    " WEB { users: [ {user: bob, password: x} ] }\n"                                               \
    "}"
#define COUNTS_INTEREST "RS+ $SYS $SYS.SERVER.ACCOUNT.*.CONNS\r\n"

static uint32_t count_closed(void)
{
    uint32_t count = 0;

    for (const struct peer *p = fixture.shards[0]->peers; p != NULL; p = p->next)
        count += p->status == STATUS_ACCOUNT_FULL;
    return count;
}

static void open_limited(void)
{
    one_shard();
    configure(LIMITED);
}

TestSuite(account_connections, .init = open_limited, .fini = fixture_close);
TestSuite(account_connections_over_shards, .init = three_shards, .fini = fixture_close);

static unsigned reports(struct fake_route *n, const char *account, unsigned count)
{
    return count_of(fake_route_heard(n), text_of("\"acc\":\"%s\",\"name\":\"%s\",\"conns\":%u,",
                                                 account, account, count));
}

/* Another node publishes how many clients SHOP has there. */
static void says_count(struct fake_route *n, unsigned count)
{
    const char *event =
        text_of("{\"server\":{\"id\":\"%s\"},\"acc\":\"SHOP\",\"conns\":%u}", n->id, count);

    fake_route_sayf(n, "RMSG $SYS $SYS.SERVER.ACCOUNT.SHOP.CONNS %zu\r\n%s\r\n", strlen(event),
                    event);
}

static bool is_refused(struct client *c)
{
    return peer_is_closing(&c->peer) && c->peer.status == STATUS_ACCOUNT_FULL;
}

/* --- numbers of this node ---------------------------------------------------------------------- */

Test(account_connections, changes_are_published_to_subscribers)
{
    struct client *ali;

    fake_route_say(b, COUNTS_INTEREST);
    pass(0.2);
    fake_route_heard(b);
    ali = join_as(0, "ali");
    pass(0.001);
    cr_expect_eq(reports(b, "SHOP", 1), 1, "at once");
    leave(ali);
    pass(0.05);
    cr_expect_eq(reports(b, "SHOP", 0), 0);
    pass(0.06);
    cr_expect_eq(reports(b, "SHOP", 0), 1, "but not more often than every 100 ms");
}

Test(account_connections, client_that_only_an_answer_has_counted_is_reported_when_it_leaves)
{
    struct client *ali;

    fake_route_say(b, COUNTS_INTEREST);
    pass(0.01);
    ali = join_as(0, "ali");
    fake_route_say(
        b, "RMSG $SYS $SYS.REQ.ACCOUNT.SHOP.CONNS $SYS.SERVER.ACCOUNT.SHOP.CONNS 0\r\n\r\n");
    pass(0.01);
    cr_assert_eq(reports(b, "SHOP", 1), 1);
    leave(ali);
    pass(0.2);
    cr_expect_eq(reports(b, "SHOP", 0), 1);
}

Test(account_connections_over_shards, clients_of_all_shards_count)
{
    configure(UNLIMITED);
    fake_route_say(b, COUNTS_INTEREST);
    pass(0.2);
    fake_route_heard(b);
    join_as(1, "ali");
    join_as(2, "ali");
    pass(0.2);
    cr_expect_eq(reports(b, "SHOP", 2), 1);
}

Test(account_connections, new_subscriber_learns_all_numbers)
{
    join_as(0, "ali");
    join_as(0, "bob");
    pass(1);
    fake_route_heard(b);
    fake_route_say(b, COUNTS_INTEREST);
    pass(0.2);
    cr_expect_eq(count_of(fake_route_heard(b), "\"conns\":1,"), 2);
}

Test(account_connections, numbers_are_repeated_every_thirty_seconds)
{
    unsigned count = 0;

    fake_route_say(b, COUNTS_INTEREST);
    join_as(0, "ali");
    pass(0.2);
    fake_route_heard(b);
    for (int second = 0; second < 90; second++) {
        pass(1);
        fake_route_say(b, "PING\r\n");
        count += reports(b, "SHOP", 1);
    }
    cr_expect_eq(count, 3);
}

Test(account_connections, many_numbers_are_published_in_several_turns)
{
    enum { ACCOUNTS = 50 };
    char text[4096] = "accounts {\n";
    char name[8];
    unsigned first;

    for (unsigned i = 0; i < ACCOUNTS; i++)
        snprintf(text + strlen(text), sizeof text - strlen(text),
                 "A%u {users: [{user: u%u, password: x}]}\n", i, i);
    snprintf(text + strlen(text), sizeof text - strlen(text), "}");
    configure(text);
    for (unsigned i = 0; i < ACCOUNTS; i++) {
        snprintf(name, sizeof name, "u%u", i);
        join_as(0, name);
    }
    fake_route_say(b, COUNTS_INTEREST);
    turn_tick(fixture.shards[0], timers_next_due(&fixture.shards[0]->timers));
    first = count_of(fake_route_heard(b), "\"conns\":1,");
    cr_expect_leq(first, ACCOUNTS / 2);
    pass(0.2);
    cr_expect_eq(first + count_of(fake_route_heard(b), "\"conns\":1,"), ACCOUNTS);
}

Test(account_connections, numbers_for_operators_include_the_traffic)
{
    struct client *ali = join_as(0, "ali");

    say(ali, "PUB foo 5\r\nhello\r\n");
    leave(ali);
    say(join_as(0, "ali"), "PUB foo 0\r\n\r\n");
    fake_route_say(b, "RS+ $SYS $SYS.ACCOUNT.SHOP.SERVER.CONNS\r\n");
    pass(0.2);
    cr_expect_eq(count_of(fake_route_heard(b), "\"received\":{\"msgs\":2,\"bytes\":5,"), 1);
}

Test(account_connections_over_shards, global_account_is_published_for_servers_only)
{
    join(0);
    fake_route_say(b, "RS+ $SYS $SYS.ACCOUNT.*.SERVER.CONNS\r\n");
    pass(0.2);
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG"), 0);
    fake_route_say(b, COUNTS_INTEREST);
    pass(0.2);
    cr_expect_eq(reports(b, "$G", 1), 1);
}

Test(account_connections, nothing_is_published_without_subscribers)
{
    join_as(0, "ali");
    pass(1);
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG"), 0);
    cr_expect_not(timer_is_set(&test_system.connections.report.timer));
}

/* --- max_connections --------------------------------------------------------------------------- */

Test(account_connections, limit_holds_for_all_nodes_together)
{
    says_count(b, 1);
    cr_expect_not(is_refused(join_as(0, "ali")));
    cr_expect(is_refused(join_as(0, "ali")));
    cr_expect_not(is_refused(join_as(0, "bob")), "other accounts are not affected");
    says_count(b, 0);
    cr_expect_not(is_refused(join_as(0, "ali")));
}

Test(account_connections, nats_server_is_asked_for_its_numbers)
{
    struct fake_route *c = fake_route_dials_in("c");

    pass(1);
    fake_route_heard(c);
    fake_route_say(c, "RS+ $SYS $SYS.REQ.ACCOUNT.*.CONNS\r\n");
    pass(0.2);
    cr_expect_eq(count_of(fake_route_heard(c), "RMSG $SYS $SYS.REQ.ACCOUNT.SHOP.CONNS "
                                               "$SYS.SERVER.ACCOUNT.SHOP.CONNS "),
                 1, "only for accounts with a limit");
}

Test(account_connections, clients_of_a_lost_node_do_not_count)
{
    says_count(b, 2);
    cr_expect(is_refused(join_as(0, "ali")));
    fake_route_leaves(b);
    cr_expect_not(is_refused(join_as(0, "ali")));
}

Test(account_connections, clients_of_a_leaving_node_do_not_count)
{
    struct fake_route *c = fake_route_dials_in("c");

    says_count(b, 2);
    fake_route_say(b, "RMSG $SYS $SYS.SERVER.id-b.SHUTDOWN 2\r\n{}\r\n");
    says_count(b, 2);
    cr_expect_not(is_refused(join_as(0, "ali")));
    says_count(c, 1);
    cr_expect(is_refused(join_as(0, "ali")));
    fake_route_say(c, "INFO {\"server_id\":\"id-c\",\"port\":6222,\"ldm\":true}\r\n");
    says_count(c, 1);
    cr_expect_not(is_refused(join_as(0, "ali")));
}

Test(account_connections, only_limited_accounts_need_the_numbers_of_others)
{
    struct fake_route *c = fake_route_connects("c");

    fake_route_introduces_itself(c);
    cr_expect_eq(count_of(fake_route_heard(c), COUNTS_INTEREST), 1);
    says_count(b, 2);
    configure(UNLIMITED);
    pass(0.001);
    cr_expect_eq(count_of(fake_route_heard(c), "RS- $SYS $SYS.SERVER.ACCOUNT.*.CONNS\r\n"), 1);
    cr_expect_not(is_refused(join_as(0, "ali")));
    configure(LIMITED);
    cr_expect_not(is_refused(join_as(0, "ali")), "the old number of b no longer counts");
}

Test(account_connections, surplus_is_closed_by_the_node_with_the_highest_id)
{
    struct fake_route *x = fake_route_dials_in("x");

    join_as(0, "ali");
    join_as(0, "ali");
    says_count(x, 2);
    pass(1.1);
    cr_expect_eq(count_closed(), 0, "x has to close its clients");
    says_count(x, 0);
    says_count(b, 1);
    pass(0.5);
    cr_expect_eq(count_closed(), 0, "b may be about to close one itself");
    pass(0.6);
    cr_expect_eq(count_closed(), 1);
}

Test(account_connections, clients_from_before_a_lower_limit_stay)
{
    configure(UNLIMITED);
    for (int i = 0; i < 3; i++)
        join_as(0, "ali");
    configure(LIMITED);
    says_count(b, 0);
    pass(1.1);
    cr_expect_eq(count_closed(), 0);
    says_count(b, 1);
    pass(1.1);
    cr_expect_eq(count_closed(), 1);
}

Test(account_connections, lower_limit_applies_again_after_clients_have_left)
{
    struct client *ali;

    configure(UNLIMITED);
    ali = join_as(0, "ali");
    join_as(0, "ali");
    join_as(0, "ali");
    configure(LIMITED);
    leave(ali);
    says_count(b, 0);
    says_count(b, 1);
    pass(1.1);
    cr_expect_eq(count_closed(), 1);
}
