#include "node/broker/account/address_limits.h"

#include "node/config/options.h"

#include <criterion/criterion.h>

#define SECONDS(n) ((n) * CLOCK_NS_PER_SEC)

static struct address_limits limits;
static struct options options;
static uint64_t now_ns;

static void begin(void)
{
    limits = (struct address_limits){0};
    options = (struct options){.max_connections_per_ip = 2, .max_failed_logins_per_ip = 3};
    now_ns = SECONDS(1000);
}

static void end(void)
{
    address_limits_fini(&limits);
}

TestSuite(address_limits, .init = begin, .fini = end);

static bool enter(uint64_t network)
{
    bool is_counted;
    bool may_enter =
        address_limits_enter(&limits, &options, network, now_ns, &is_counted) == STATUS_OK;

    cr_expect_eq(is_counted, may_enter);
    return may_enter;
}

static void leave(uint64_t network)
{
    address_limits_leave(&limits, network, now_ns);
}

static bool may_log_in(uint64_t network)
{
    return address_limits_allow_login(&limits, &options, network, now_ns);
}

static void fail(uint64_t network)
{
    address_limits_note_failure(&limits, &options, network, now_ns);
}

Test(address_limits, each_address_has_its_own_connections)
{
    cr_expect(enter(1) && enter(1));
    cr_expect_not(enter(1));
    cr_expect(enter(2));
    leave(1);
    cr_expect(enter(1));
}

Test(address_limits, failed_logins_block_an_address_until_one_is_forgotten)
{
    for (int i = 0; i < 3; i++) {
        cr_expect(enter(1) && may_log_in(1));
        fail(1);
        leave(1);
    }
    cr_expect_not(enter(1));
    cr_expect_not(may_log_in(1));
    cr_expect(enter(2) && may_log_in(2));
    now_ns += SECONDS(19);
    cr_expect_not(enter(1));
    now_ns += SECONDS(1);
    cr_expect(enter(1));
}

Test(address_limits, steady_trickle_of_typos_never_blocks_an_address)
{
    for (int i = 0; i < 100; i++, now_ns += SECONDS(25)) {
        fail(1);
        cr_assert(may_log_in(1), "after %d typos", i + 1);
    }
}

Test(address_limits, guesser_gets_the_limit_once_and_then_once_per_minute)
{
    int guesses = 0;

    for (int second = 0; second <= 600; second++, now_ns += SECONDS(1)) {
        for (; may_log_in(1); guesses++)
            fail(1);
    }
    cr_expect_eq(guesses, 3 + 10 * 3);
}

Test(address_limits, failures_during_a_block_do_not_add_up)
{
    for (int i = 0; i < 100; i++)
        fail(1);
    now_ns += SECONDS(20);
    cr_expect(may_log_in(1));
}

Test(address_limits, unused_entries_are_freed)
{
    cr_expect(enter(1));
    leave(1);
    cr_expect_eq(table_count(&limits.entries), 0);
}

Test(address_limits, nothing_is_counted_without_limits)
{
    bool is_counted = true;

    options = (struct options){0};
    for (int i = 0; i < 10; i++)
        cr_expect(address_limits_enter(&limits, &options, 1, now_ns, &is_counted) == STATUS_OK);
    fail(1);
    cr_expect(may_log_in(1));
    cr_expect_not(is_counted);
    cr_expect_eq(table_count(&limits.entries), 0);
}

Test(address_limits, full_table_keeps_its_limits_and_makes_room_when_failures_expire)
{
    bool is_counted;

    cr_assert(enter(1) && enter(1));
    for (uint64_t network = 2; network <= ADDRESS_ENTRIES_MAX; network++)
        fail(network);
    cr_expect(address_limits_enter(&limits, &options, 0, now_ns, &is_counted) == STATUS_OK);
    cr_expect_not(is_counted);
    cr_expect_eq(table_count(&limits.entries), ADDRESS_ENTRIES_MAX);
    now_ns += ADDRESS_FAILURES_NS;
    cr_expect(enter(0));
    cr_expect_eq(table_count(&limits.entries), 2);
    cr_expect_not(enter(1));
}
