#include "node/broker/account/accounts.h"

#include "lib/base/minmax.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/features/values/store_probe.h"
// Last, because its global "b" is also the name of parameters in other headers.
#include "tests/unit/broker/beside_b.h"

#include <criterion/criterion.h>
#include <stdio.h>

/* Accounts keep messages apart: on one shard, between shards and over routes. */

#define FEW_MAX 2048 /* instead of ACCOUNTS_MAX */
#define FEW_REMOTE_MAX (FEW_MAX / 4 * 3)

static void open_one_shard(void)
{
    fixture_open(1);
}

TestSuite(accounts, .init = open_one_shard, .fini = fixture_close);
TestSuite(accounts_over_routes, .init = one_shard, .fini = fixture_close);
TestSuite(accounts_over_shards, .init = three_shards, .fini = fixture_close);

static struct account *get_account(const char *name)
{
    return broker_account(&fixture.broker, bytes_of_str(name));
}

/* Returns a client that has joined this account and read everything sent so far. */
static struct client *join_account(unsigned shard, const char *account)
{
    struct client *c =
        join_saying(shard, "{\"verbose\":false,\"headers\":true,\"no_responders\":true,"
                           "\"protocol\":1}");

    cr_assert_eq(client_join(c, get_account(account)), STATUS_OK);
    say(c, "PING\r\n");
    heard(c);
    return c;
}

/* ---- by name ---- */

Test(accounts, global_and_system_account_come_first)
{
    cr_expect_eq(get_account("$G"), &fixture.broker.global);
    cr_expect_eq(get_account("$SYS"), &fixture.broker.system);
    cr_expect_eq(fixture.broker.global.index, 0);
    cr_expect_eq(fixture.broker.system.index, 1);
    cr_expect_eq(get_account("shop")->index, 2);
}

Test(accounts, account_is_created_once)
{
    cr_expect_null(accounts_find(&fixture.broker.accounts, bytes_of_str("shop")));
    cr_expect_eq(get_account("shop"), get_account("shop"));
    cr_expect_neq(get_account("shop"), get_account("sho"));
    cr_expect_eq(accounts_find(&fixture.broker.accounts, bytes_of_str("shop")),
                 get_account("shop"));
    cr_expect_eq(atomic_load(&fixture.broker.accounts.count), 4);
}

Test(accounts, invalid_account_names_are_rejected)
{
    cr_expect_null(get_account(""));
    cr_expect_null(get_account("two words"));
    cr_expect_null(get_account("a\r\nRS+"));
    cr_expect_null(get_account(large('x', ACCOUNT_NAME_MAX + 1)));
    cr_expect_not_null(get_account(large('x', ACCOUNT_NAME_MAX)));
    cr_expect_not_null(get_account("$A.b-c/d"));
}

Test(accounts, number_of_accounts_is_limited)
{
    char name[16];

    fixture.broker.accounts.count_max = FEW_MAX;
    for (int i = 2; i < FEW_MAX; i++) {
        snprintf(name, sizeof name, "a%d", i);
        cr_assert_not_null(get_account(name));
    }
    cr_expect_null(get_account("one.more"));
    cr_expect_not_null(get_account("a77"), "existing accounts are still found");
    accounts_check(&fixture.broker.accounts);
}

Test(accounts, walks_cover_several_pages)
{
    enum { COUNT = 3 * ACCOUNTS_PER_PAGE };
    unsigned all = 0;
    unsigned local = 0;

    for (int i = 0; i < COUNT; i++)
        cr_assert_not_null(get_account(text_of("a%d", i)));
    join_account(0, "a1400");
    for (struct account *a = fixture.broker.accounts.first; a != NULL; a = accounts_next(a))
        all++;
    for (struct account *a = fixture.broker.accounts.first; a != NULL; a = accounts_next_local(a))
        local++;
    cr_expect_eq(all, 2 + COUNT);
    cr_expect_eq(local, 3);
}

/* ---- isolation ---- */

Test(accounts, messages_stay_in_their_account)
{
    struct client *shop = join_account(0, "shop");
    struct client *mill = join_account(0, "mill");
    struct client *global = join(0);

    say(shop, "SUB > 1\r\nSUB foo q 2\r\n");
    say(mill, "SUB > 1\r\nSUB foo q 2\r\n");
    say(global, "SUB > 1\r\nSUB foo q 2\r\n");
    say(shop, "PUB foo 4\r\nshop\r\n");
    say(mill, "PUB foo 4\r\nmill\r\n");
    cr_expect_eq(count_of(heard(shop), "shop\r\n"), 2);
    cr_expect_eq(count_of(heard(mill), "mill\r\n"), 2);
    cr_expect_str_eq(heard(global), "");
}

Test(accounts, alternating_publishers_of_two_accounts_stay_apart)
{
    struct client *shop = join_account(0, "shop");
    struct client *mill = join_account(0, "mill");

    say(shop, "SUB foo 1\r\n");
    say(mill, "SUB foo 1\r\n");
    for (int i = 0; i < 10; i++) {
        sayf(shop, "PUB foo 2\r\ns%d\r\n", i);
        sayf(mill, "PUB foo 2\r\nm%d\r\n", i);
        cr_expect_str_eq(heard(shop), text_of("MSG foo 1 2\r\ns%d\r\n", i));
        cr_expect_str_eq(heard(mill), text_of("MSG foo 1 2\r\nm%d\r\n", i));
    }
}

Test(accounts, responder_in_another_account_does_not_count)
{
    struct client *shop = join_account(0, "shop");
    struct client *mill = join_account(0, "mill");

    say(mill, "SUB foo 1\r\n");
    say(shop, "SUB in 9\r\nPUB foo in 0\r\n\r\n");
    cr_expect_str_eq(heard(shop), "HMSG in 9 16 16\r\nNATS/1.0 503\r\n\r\n\r\n");
    cr_expect_str_eq(heard(mill), "");
}

Test(accounts_over_shards, messages_reach_other_shards_in_their_account)
{
    struct client *shop = join_account(0, "shop");
    struct client *far[2] = {join_account(1, "shop"), join_account(2, "mill")};

    say(far[0], "SUB foo 1\r\nSUB foo q 2\r\n");
    say(far[1], "SUB foo 1\r\nSUB foo q 2\r\n");
    say(shop, "PUB foo 2\r\nhi\r\nPUB foo 2\r\nho\r\n");
    cr_expect_eq(count_of(heard(far[0]), "MSG foo"), 4);
    cr_expect_str_eq(heard(far[1]), "");
}

/* ---- limits ---- */

Test(accounts, clients_count_towards_their_account)
{
    struct client *c = join_account(0, "shop");

    join(0);
    cr_expect_eq(atomic_load(&get_account("shop")->connections), 1);
    cr_expect_eq(atomic_load(&fixture.broker.global.connections), 1);
    leave(c);
    cr_expect_eq(atomic_load(&get_account("shop")->connections), 0);
}

Test(accounts, max_connections_of_account_is_enforced)
{
    struct client *c;

    get_account("shop")->max_connections = 1;
    join_account(0, "shop");
    c = join(0);
    cr_expect_eq(client_join(c, get_account("shop")), STATUS_ACCOUNT_FULL);
    peer_refuse(&c->peer, STATUS_ACCOUNT_FULL);
    cr_expect_str_eq(heard(c), "-ERR 'maximum account active connections exceeded'\r\n");
    cr_expect(peer_is_closing(&c->peer));
    leave(c);
    cr_expect_eq(atomic_load(&get_account("shop")->connections), 1);
}

Test(accounts, max_subscriptions_of_account_is_enforced)
{
    struct client *shop;
    struct client *other = join(0);

    get_account("shop")->max_subscriptions = 2;
    shop = join_account(0, "shop");
    say(shop, "SUB a 1\r\nSUB b 2\r\nSUB c 3\r\n");
    cr_expect_str_eq(heard(shop), "-ERR 'maximum subscriptions exceeded'\r\n");
    say(shop, "UNSUB 1\r\nSUB c 3\r\n");
    cr_expect_str_eq(heard(shop), "");
    say(other, "SUB a 1\r\nSUB b 2\r\nSUB c 3\r\n");
    cr_expect_str_eq(heard(other), "", "other accounts have no such limit");
}

Test(accounts, max_payload_of_account_is_sent_in_info_and_enforced)
{
    struct client *c = join_saying(0, "{\"verbose\":false,\"protocol\":1}");
    const char *text;

    cr_expect_eq(count_of(heard(c), "\"max_payload\":1048576"), 1);
    get_account("shop")->max_payload = 10;
    cr_expect_eq(client_join(c, get_account("shop")), STATUS_OK);
    cr_expect_str_eq(heard(c), "");
    say(c, "PING\r\n");
    text = heard(c);
    cr_expect_eq(strncmp(text, "PONG\r\nINFO {", 12), 0, "%s", text);
    cr_expect_eq(count_of(text, "\"max_payload\":10,"), 1, "%s", text);
    say(c, "PUB foo 10\r\n0123456789\r\n");
    cr_expect_str_eq(heard(c), "");
    say(c, "PUB foo 11\r\n0123456789a\r\n");
    cr_expect_str_eq(heard(c), "-ERR 'Maximum Payload Violation'\r\n");
}

Test(accounts, account_cannot_raise_max_payload_of_the_node)
{
    struct client *c;

    get_account("shop")->max_payload = 10 << 20;
    c = join_account(0, "shop");
    cr_expect_eq(c->peer.limits.payload_max, 1 << 20);
}

/* ---- over routes ---- */

Test(accounts_over_routes, interest_is_announced_with_its_account)
{
    struct client *shop = join_account(0, "shop");

    fake_route_heard(b);
    say(shop, "SUB foo 1\r\nSUB foo q 2\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ shop foo\r\nRS+ shop foo q 1\r\n");
    say(shop, "UNSUB 1\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS- shop foo\r\n");
    leave(shop);
    cr_expect_str_eq(fake_route_heard(b), "RS- shop foo q\r\n");
}

Test(accounts_over_routes, new_route_receives_the_interest_of_all_accounts)
{
    struct fake_route *c = fake_route_connects("c");
    const char *text;

    say(join_account(0, "shop"), "SUB foo 1\r\n");
    say(join_account(0, "mill"), "SUB foo 1\r\n");
    say(join(0), "SUB foo 1\r\n");
    fake_route_introduces_itself(c);
    text = fake_route_heard(c);
    cr_expect_eq(count_of(text, "RS+ shop foo\r\n"), 1);
    cr_expect_eq(count_of(text, "RS+ mill foo\r\n"), 1);
    cr_expect_eq(count_of(text, "RS+ $G foo\r\n"), 1);
}

Test(accounts_over_shards, interest_of_every_shard_is_announced)
{
    fake_route_heard(b);
    say(join_account(2, "shop"), "SUB foo 1\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ shop foo\r\n");
    say(join_account(1, "mill"), "SUB foo 1\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ mill foo\r\n");
}

Test(accounts_over_routes, messages_follow_interest_in_their_account)
{
    struct client *shop = join_account(0, "shop");
    struct client *mill = join_account(0, "mill");

    fake_route_say(b, "RS+ shop foo\r\nRS+ $G foo\r\n");
    fake_route_heard(b);
    say(mill, "PUB foo 2\r\nno\r\n");
    cr_expect_str_eq(fake_route_heard(b), "");
    say(shop, "PUB foo 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RMSG shop foo 2\r\nhi\r\n");
}

Test(accounts_over_shards, messages_of_every_shard_are_forwarded_in_their_account)
{
    struct client *shop = join_account(1, "shop");

    fake_route_say(b, "RS+ shop foo\r\nRS+ mill foo\r\n");
    fake_route_heard(b);
    say(shop, "PUB foo 2\r\nhi\r\nPUB foo 2\r\nho\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RMSG shop foo 2\r\nhi\r\nRMSG shop foo 2\r\nho\r\n");
}

Test(accounts_over_routes, routed_message_is_delivered_in_its_account_only)
{
    struct client *shop = join_account(0, "shop");
    struct client *mill = join_account(0, "mill");
    struct client *global = join(0);

    say(shop, "SUB foo 1\r\nSUB foo q 2\r\n");
    say(mill, "SUB foo 1\r\nSUB foo q 2\r\n");
    say(global, "SUB foo 1\r\nSUB foo q 2\r\n");
    fake_route_say(b, "RMSG shop foo | q 2\r\nhi\r\nRMSG mill foo | q 2\r\nho\r\n"
                      "RMSG shop foo 2\r\nha\r\nRMSG nobody foo 2\r\nhe\r\n");
    cr_expect_str_eq(heard(shop),
                     "MSG foo 1 2\r\nhi\r\nMSG foo 2 2\r\nhi\r\nMSG foo 1 2\r\nha\r\n");
    cr_expect_str_eq(heard(mill), "MSG foo 1 2\r\nho\r\nMSG foo 2 2\r\nho\r\n");
    cr_expect_str_eq(heard(global), "");
}

Test(accounts_over_routes, interest_is_kept_for_accounts_without_clients)
{
    struct client *shop;

    fake_route_say(b, "RS+ shop foo\r\n");
    shop = join_account(0, "shop");
    fake_route_heard(b);
    say(shop, "PUB foo 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RMSG shop foo 2\r\nhi\r\n");
}

Test(accounts_over_routes, only_new_interest_creates_an_account)
{
    fake_route_say(b, "RS- shop foo\r\nRMSG shop foo 2\r\nhi\r\n");
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    cr_expect_null(accounts_find(&fixture.broker.accounts, bytes_of_str("shop")));
}

Test(accounts_over_routes, lost_route_removes_its_interest_in_all_accounts)
{
    struct client *shop = join_account(0, "shop");
    struct fake_route *c = fake_route_dials_in("c");

    fake_route_say(b, "RS+ shop foo\r\nRS+ mill foo\r\nRS+ $G foo\r\nRS+ $SYS foo\r\n");
    fake_route_say(c, "RS+ mill foo\r\n");
    fake_route_leaves(b);
    cr_expect_eq(get_account("shop")->interest.entry_count, 0);
    cr_expect_eq(get_account("mill")->interest.entry_count, 1);
    cr_expect_eq(fixture.broker.global.interest.entry_count, 0);
    cr_expect_eq(fixture.broker.system.interest.entry_count, 0);
    say(shop, "SUB in 1\r\nPUB foo in 0\r\n\r\n");
    cr_expect_eq(count_of(heard(shop), "NATS/1.0 503"), 1);
}

Test(accounts_over_shards, removed_account_releases_its_values_and_jobs_and_others_keep_theirs)
{
    const char *rules =
        "{ last_value: { subject: a, history: 5 }, work_queues: { subject: j, group: "
        "w, max_wait: 30s } }";
    struct client *c;

    configure(text_of("accounts { first %s, shop %s, last %s }", rules, rules, rules));
    c = join_account(1, "shop");
    say(c, "PUB a 5\r\nlarge\r\nPUB j 1\r\n1\r\n");
    leave(c);
    say(join_account(1, "last"), "PUB a 1\r\n2\r\n");
    configure(text_of("accounts { first %s, last %s }", rules, rules));
    pass(1);
    cr_expect_eq(probe_figures(get_account("shop")).values, 0);
    cr_expect_eq(fixture.shards[SHARD_HOME]->waiting_bytes, 0);
    c = join_account(2, "last");
    say(c, "PUB a 1\r\n3\r\nSUB a 1\r\n");
    pass(2);
    cr_expect_eq(count_of(heard(c), "\r\n3\r\n"), 1);
}

Test(accounts_over_routes, other_nodes_can_create_a_limited_number_of_accounts)
{
    fixture.broker.accounts.count_max = FEW_MAX;
    for (int i = 0; i < FEW_REMOTE_MAX + 5; i++)
        fake_route_sayf(b, "RS+ a%d foo\r\n", i);
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    cr_expect_eq(atomic_load(&fixture.broker.accounts.count), FEW_REMOTE_MAX);
    cr_expect_eq(atomic_load(&fixture.broker.accounts.ignored), 7);
    cr_expect_not_null(get_account("shop"), "configured accounts have room");
    fake_route_say(b, "RS+ shop foo\r\n");
    cr_expect_eq(b->route->link.interest_count, FEW_REMOTE_MAX - 2 + 1);
    fake_route_leaves(b);
}

Test(accounts_over_routes, reload_requests_interest_that_was_ignored)
{
    fixture.broker.accounts.count_max = FEW_MAX;
    for (int i = 0; i < FEW_REMOTE_MAX; i++)
        fake_route_sayf(b, "RS+ a%d foo\r\n", i);
    fake_route_say(b, "RS+ shop foo\r\n");
    fake_route_heard(b);
    configure("accounts { shop { users: [ {user: ali, password: x} ] } }");
    cr_expect_eq(count_of(fake_route_heard(b), SERVER_INFO_EXPORT_NOTHING), 1);
    fake_route_say(b, "RS+ shop foo\r\n");
    say(join_as(0, "ali"), "PUB foo 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RMSG shop foo 2\r\nhi\r\n");
    configure("accounts { shop { users: [ {user: ali, password: x} ] } }");
    cr_expect_eq(count_of(fake_route_heard(b), SERVER_INFO_EXPORT_NOTHING), 0,
                 "no interest was ignored since");
}

Test(accounts_over_routes, interest_with_a_long_account_name_is_ignored)
{
    fake_route_sayf(b, "RS+ %s foo\r\n", large('x', ACCOUNT_NAME_MAX + 1));
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    cr_expect_eq(atomic_load(&fixture.broker.accounts.count), 2);
    cr_expect_eq(atomic_load(&fixture.broker.accounts.ignored), 1);
}

/* ---- the system account ---- */

Test(accounts_over_routes, system_account_client_receives_server_statistics)
{
    struct client *admin = join_account(0, "$SYS");
    const char *text;

    say(admin, "SUB $SYS.SERVER.*.STATSZ 1\r\n");
    fake_route_say(b, "RMSG $SYS $SYS.SERVER.id-b.STATSZ 2\r\n{}\r\n");
    cr_expect_str_eq(heard(admin), "MSG $SYS.SERVER.id-b.STATSZ 1 2\r\n{}\r\n");
    pass(1);
    text = heard(admin);
    cr_expect_eq(count_of(text, "MSG $SYS.SERVER.id-m.STATSZ 1 "), 1, "%s", text);
    cr_expect_eq(count_of(text, "\"statsz\":{"), 1);
    say(admin, "UNSUB 1\r\n");
    pass(6);
    cr_expect_eq(count_of(heard(admin), "MSG"), 0);
}

Test(accounts_over_shards, system_account_works_on_every_shard)
{
    struct client *admin = join_account(2, "$SYS");

    say(admin, "SUB $SYS.SERVER.*.STATSZ 1\r\n");
    pass(1);
    fixture_carry();
    cr_expect_eq(count_of(heard(admin), "MSG $SYS.SERVER.id-m.STATSZ 1 "), 1);
}

Test(accounts_over_routes, system_account_client_can_send_requests_to_other_servers)
{
    struct client *admin = join_account(0, "$SYS");

    fake_route_say(b, "RS+ $SYS $SYS.REQ.SERVER.PING\r\n");
    fake_route_heard(b);
    say(admin, "SUB in.x 1\r\nPUB $SYS.REQ.SERVER.PING in.x 0\r\n\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ $SYS in.x\r\n"
                                          "RMSG $SYS $SYS.REQ.SERVER.PING in.x 0\r\n\r\n");
    fake_route_say(b, "RMSG $SYS in.x 2\r\n{}\r\n");
    cr_expect_str_eq(heard(admin), "MSG in.x 1 2\r\n{}\r\n");
}

Test(accounts_over_routes, requests_of_other_servers_are_answered_while_a_client_listens)
{
    struct client *admin = join_account(0, "$SYS");
    const char *text;

    say(admin, "SUB > 1\r\n");
    fake_route_heard(b);
    fake_route_say(b, "RS+ $SYS in.b\r\nRMSG $SYS $SYS.REQ.SERVER.PING in.b 0\r\n\r\n");
    pass(0.001);
    text = heard(admin);
    cr_expect_eq(count_of(text, "MSG $SYS.REQ.SERVER.PING 1 in.b 0\r\n"), 1);
    cr_expect_eq(count_of(text, "MSG in.b 1 "), 1);
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG $SYS in.b "), 1);
}
