/* Which locks a change takes. The fixture asserts their order in all tests: see support/account_lock.h. */
#include "node/broker/client/silent_member.h"
#include "node/features/values/store.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

/* The locks that were taken, as letters: see letter_of(). "(" and ")" enclose accounts_lock_several(). */
static char taken[256];
static struct lock_callbacks checking;

static struct account *account(const char *name)
{
    return broker_account(&fixture.broker, bytes_of_str(name));
}

/* An account's lock has its name, and that of its last values the same in lower case. */
static char letter_of(const struct account_lock *lock)
{
    for (struct account *a = fixture.broker.accounts.first; a != NULL; a = accounts_next(a)) {
        const struct store *store = store_of(a);

        if (lock == &a->lock)
            return a->name[0];
        if (store != NULL && lock == &store->lock)
            return (char)(a->name[0] - 'A' + 'a');
    }
    return lock == &fixture.broker.accounts.lock ? '(' : '?';
}

static void note(char letter)
{
    if (strchr(taken, letter) == NULL)
        taken[strlen(taken)] = letter;
}

static void note_read(struct account_lock *lock)
{
    note(letter_of(lock));
    checking.read(lock);
}

static void note_write(struct account_lock *lock)
{
    note(letter_of(lock));
    checking.write(lock);
}

static void note_write_end(struct account_lock *lock)
{
    if (letter_of(lock) == '(')
        note(')');
    checking.write_end(lock);
}

static void forget_taken(void)
{
    memset(taken, 0, sizeof taken);
}

static void open_node(void)
{
    struct lock_callbacks *callbacks;

    cluster_open(2);
    configure("accounts {\n"
              "  A { users: [ {user: a, password: x} ], last_value: [ \"v.>\" ] }\n"
              "  E { users: [ {user: e, password: x} ], last_value: [ \"v.>\" ]\n"
              "      exports: [ {stream: \"news.>\"} ] }\n"
              "  I { users: [ {user: i, password: x} ]\n"
              "      imports: [ {stream: {account: E, subject: \"news.>\"}} ] }\n"
              "}");
    callbacks = (struct lock_callbacks *)(uintptr_t)fixture.broker.lock.callbacks;
    checking = *callbacks;
    *callbacks = (struct lock_callbacks){note_read, checking.read_end, note_write, note_write_end};
}

/* letter_of() must not walk the accounts while they are freed. */
static void close_node(void)
{
    *(struct lock_callbacks *)(uintptr_t)fixture.broker.lock.callbacks = checking;
    fixture_close();
}

TestSuite(locks, .init = open_node, .fini = close_node);

Test(locks, subscriptions_plans_and_last_values_lock_only_their_own_account)
{
    struct fake_route *node = fake_route_dials_in("b");
    struct client *c = join_as(1, "a");

    fake_route_heard(node);
    forget_taken();
    say(c, "SUB v.1 1\r\nPUB v.1 1\r\nx\r\nUNSUB 1\r\nSUB other 2\r\n");
    cr_expect(strstr(fake_route_heard(node), "RS+ A other\r\n") != NULL);
    cr_expect_str_eq(taken, "Aa");
}

Test(locks, subscription_to_an_import_locks_the_exporter_by_itself)
{
    struct client *c = join_as(1, "i");

    forget_taken();
    say(c, "SUB news.1 1\r\nUNSUB 1 5\r\nUNSUB 1\r\n");
    cr_expect_str_eq(taken, "IE");
}

Test(locks, change_of_an_importing_client_locks_its_exporters_too)
{
    struct client *c = join_as(1, "i");

    say(c, "SUB news.1 group 1\r\n");
    forget_taken();
    silent_member_set(&c->peer, true);
    cr_expect_str_eq(taken, "(IE)");
    forget_taken();
    login_set_user(&c->peer, c->login.user);
    cr_expect_str_eq(taken, "(IE)");
}

Test(locks, changes_of_two_accounts_reach_other_nodes_in_the_same_turn)
{
    struct fake_route *node = fake_route_dials_in("b");
    struct client *c = join_as(1, "i");
    const char *lines;

    fake_route_heard(node);
    say(c, "SUB news.1 1\r\n");
    lines = fake_route_heard(node);
    cr_expect(strstr(lines, "RS+ I news.1\r\n") != NULL &&
              strstr(lines, "RS+ E news.1\r\n") != NULL);
    cr_expect_not(account("E")->is_listed || account("I")->is_listed);
}
