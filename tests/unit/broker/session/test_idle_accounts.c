#include "node/broker/session/idle_accounts.h"

#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "node/broker/delivery/service_reply.h"
#include "node/broker/shard/traffic.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/beside_b.h"
#include "tests/unit/features/values/store_probe.h"

#include <criterion/criterion.h>

/* Unused accounts are freed, and the next accounts inherit nothing from them. */

TestSuite(idle_accounts, .init = three_shards, .fini = fixture_close);

static struct account *find(const char *name)
{
    return accounts_find(&fixture.broker.accounts, bytes_of_str(name));
}

static struct account *create(const char *name)
{
    return broker_account(&fixture.broker, bytes_of_str(name));
}

static struct client *join_account(unsigned shard, const char *name)
{
    struct client *c = join(shard);

    cr_assert_eq(client_join(c, create(name)), STATUS_OK);
    return c;
}

static void look(void)
{
    struct idle_accounts idle = {0};

    for (bool is_complete = false; !is_complete;) {
        fixture_carry();
        is_complete = idle_accounts_scan(&idle, fixture.shards[SHARD_HOME]);
        idle_accounts_free(&idle, fixture.shards, fixture.shard_count);
    }
    fixture_check();
}

static bool survives(const char *name)
{
    pass(1);
    look();
    look();
    return find(name) != NULL;
}

Test(idle_accounts, account_is_freed_at_the_second_look_unless_it_was_used_in_between)
{
    create("shop");
    look();
    leave(join_account(1, "shop"));
    look();
    cr_assert_not_null(find("shop"));
    look();
    cr_expect_null(find("shop"));
    cr_expect_eq(fixture.broker.accounts.sizes[ACCOUNTS_ALL], 2);
}

Test(idle_accounts, account_that_is_used_again_before_the_stop_stays)
{
    struct idle_accounts idle = {0};

    create("shop");
    look();
    idle_accounts_scan(&idle, fixture.shards[SHARD_HOME]);
    cr_assert_eq(idle.count, 1);
    create("shop");
    idle_accounts_free(&idle, fixture.shards, fixture.shard_count);
    cr_expect_not_null(find("shop"));
}

Test(idle_accounts, clients_interest_holds_and_the_configuration_keep_an_account)
{
    struct client *c;

    configure("accounts { shop {} }");
    cr_expect(survives("shop"));
    configure("");
    account_ref(find("shop"));
    cr_expect(survives("shop"));
    account_unref(find("shop"));
    fake_route_say(b, "RS+ shop foo\r\n");
    cr_expect(survives("shop"));
    fake_route_say(b, "RS- shop foo\r\n");
    c = join_account(2, "shop");
    cr_expect(survives("shop"));
    leave(c);
    cr_expect_not(survives("shop"));
}

Test(idle_accounts, account_that_has_lost_its_rules_is_freed_and_others_keep_their_values)
{
    const char *rules = "{ last_value: { subject: a, keep: 5 }, work_queues: { subject: j, group: "
                        "w, max_wait: 30s } }";
    struct client *c;

    configure(text_of("accounts { first %s, shop %s, last %s }", rules, rules, rules));
    c = join_account(1, "shop");
    say(c, "PUB a 5\r\nlarge\r\nPUB j 1\r\n1\r\n");
    leave(c);
    say(join_account(1, "last"), "PUB a 1\r\n2\r\n");
    configure(text_of("accounts { first %s, last %s }", rules, rules));
    cr_expect_not(survives("shop"));
    cr_expect_eq(probe_node_bytes(find("last")), probe_figures(find("last")).bytes);
    cr_expect_eq(fixture.shards[SHARD_HOME]->waiting_bytes, 0);
    c = join_account(2, "last");
    say(c, "PUB a 1\r\n3\r\nSUB a 1\r\n");
    pass(2);
    cr_expect_eq(count_of(heard(c), "\r\n3\r\n"), 1);
}

Test(idle_accounts, output_that_waits_for_a_slow_route_keeps_its_account)
{
    struct client *c = join_account(0, "shop");

    fake_route_say(b, "RS+ shop foo\r\n");
    for (int i = 0; i < 3; i++) {
        say_large(c, "foo", 'x', 60000);
        release(c);
    }
    leave(c);
    fake_route_say(b, "RS- shop foo\r\n");
    cr_expect(survives("shop"));
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG shop foo"), 3);
    cr_expect_not(survives("shop"));
}

Test(idle_accounts, next_account_in_the_same_struct_gets_no_message_of_the_former)
{
    struct client *c = join_account(1, "shop");
    struct account *shop = find("shop");

    fake_route_say(b, "RS+ shop foo\r\nRS- shop foo\r\n");
    say(c, "PUB foo 0\r\n\r\n"); /* leaves a plan after two changes, and rows of traffic */
    leave(c);
    cr_assert_not(survives("shop"));
    fake_route_say(b, "RMSG shop foo 0\r\n\r\n");
    c = join_account(1, "mill");
    cr_assert_eq(find("mill"), shop);
    cr_expect_not(traffic_next(fixture.shards[1], &(struct traffic_query){.now_ns = fixture.now_ns},
                               &(uint32_t){0}, &(struct traffic_row){0}));
    say(c, "SUB foo 1\r\nSUB bar 2\r\nPUB foo 4\r\nmill\r\n");
    fake_route_say(b, "RMSG shop foo 4\r\nshop\r\n");
    cr_expect_str_eq(heard(c), "MSG foo 1 4\r\nmill\r\n");
}

Test(idle_accounts, changes_of_interest_count_on_where_the_former_account_stopped)
{
    struct client *c = join_account(0, "shop");
    uint64_t count;

    say(c, "SUB foo 1\r\n");
    leave(c);
    pass(1);
    count = find("shop")->interest_count;
    cr_assert_not(survives("shop"));
    c = join_account(0, "mill");
    cr_expect_eq(find("mill")->interest_count, 0, "a lane waits for no MARK");
    say(c, "SUB foo 1\r\n");
    cr_expect_gt(find("mill")->interest_count, count, "the other node still has the old MARK");
}

Test(idle_accounts, request_keeps_both_accounts_until_its_timeout)
{
    char subject[SERVICE_REPLY_SUBJECT_LEN];

    fixture.options.account_idle_ns = (int64_t)CLOCK_NS_PER_SEC;
    cr_assert(
        service_reply_add(fixture.shards[1],
                          &(struct service_reply){.from = create("shop"),
                                                  .to = create("web"),
                                                  .reply = bytes_of_str("inbox"),
                                                  .threshold_ns = 3 * (int64_t)CLOCK_NS_PER_SEC},
                          subject));
    say(join(1), "PING\r\n");
    cr_expect_eq(count_of(fake_route_heard(b), "RS+ shop _R_."), 1);
    cr_expect(survives("shop") && survives("web"));
    pass(2);
    cr_expect_not(survives("shop") || survives("web"));
    cr_expect_eq(count_of(fake_route_heard(b), "RS- shop _R_."), 1);
}

Test(idle_accounts, no_account_is_freed_while_a_page_reads_accounts)
{

    fixture.broker.accounts.readers = 1;
    create("shop");
    cr_expect(survives("shop"));
    fixture.broker.accounts.readers = 0;
    cr_expect_not(survives("shop"));
}

Test(idle_accounts, inbox_of_a_lookup_daemon_goes_with_its_account)
{
    fake_route_say(b, "RS+ shop _INBOX.x.lookupd.*\r\n");
    b->route->is_lookupd = true;
    for (int i = 0; i < 2; i++) {
        struct idle_accounts idle = {0};

        idle_accounts_scan(&idle, fixture.shards[SHARD_HOME]);
        idle_accounts_free(&idle, fixture.shards, fixture.shard_count);
    }
    b->route->is_lookupd = false;
    cr_expect_null(find("shop"));
    cr_expect_eq(b->route->link.interest_count, 0);
    fixture_check();
}

Test(idle_accounts, thousands_come_and_go_and_walks_skip_the_vacant_ones)
{
    enum { COUNT = 3 * ACCOUNTS_PER_PAGE };
    const struct accounts *accounts = &fixture.broker.accounts;
    unsigned local = 0;

    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < COUNT / (1 + round); i++)
            cr_assert_not_null(create(text_of("a%d.%d", round, i)));
        for (int i = 0; i < COUNT / (1 + round); i += 7)
            fake_route_sayf(b, "RS+ a%d.%d foo\r\n", round, i);
        cr_assert_not(survives(text_of("a%d.1", round)));
        for (int i = 0; i < COUNT / (1 + round); i++)
            cr_assert_eq(find(text_of("a%d.%d", round, i)) != NULL, i % 7 == 0);
    }
    cr_expect_eq(accounts->count, 2 + COUNT, "the second round has used vacant structs");
    join_account(1, "a0.1400");
    for (struct account *a = accounts->first; a != NULL; a = accounts_next_local(a))
        local++;
    cr_expect_eq(local, 3);
    fake_route_leaves(b);
    look();
    cr_expect_not(survives("a0.7"));
    cr_expect_eq(accounts->sizes[ACCOUNTS_ALL], 3);
}
