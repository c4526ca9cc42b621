#include "lib/login/login_limits.h"

#include "lib/base/clock.h"

#include <criterion/criterion.h>

static struct login_limits limits;
static uint64_t now_ns = 1000 * CLOCK_NS_PER_SEC;

static void end(void)
{
    login_limits_fini(&limits);
}

TestSuite(login_limits, .fini = end);

static bool may_try(uint64_t network, const char *user)
{
    return login_limits_allow(&limits, network, bytes_of_str(user), now_ns);
}

static void fail(uint64_t network, const char *user)
{
    login_limits_note_failure(&limits, network, bytes_of_str(user), now_ns);
}

/* Returns how many logins failed until one was refused. */
static int fail_until_refused(uint64_t network, const char *user)
{
    int count = 0;

    while (may_try(network, user)) {
        fail(network, user);
        cr_assert_lt(++count, 1000);
    }
    return count;
}

Test(login_limits, wrong_passwords_are_limited_for_each_address_and_user)
{
    cr_expect_eq(fail_until_refused(7, "admin"), LOGIN_FAILURES_MAX);
    cr_expect(may_try(8, "admin"));
    cr_expect(may_try(7, "prometheus"));
}

Test(login_limits, one_more_login_is_allowed_after_a_while)
{
    fail_until_refused(7, "admin");
    now_ns += LOGIN_FAILURE_SECONDS * CLOCK_NS_PER_SEC - 1;
    cr_expect_not(may_try(7, "admin"));
    now_ns++;
    cr_expect_eq(fail_until_refused(7, "admin"), 1);
    now_ns += LOGIN_FAILURES_MAX * LOGIN_FAILURE_SECONDS * CLOCK_NS_PER_SEC;
    cr_expect_eq(fail_until_refused(7, "admin"), LOGIN_FAILURES_MAX);
}

Test(login_limits, failures_of_many_networks_lift_no_limit_and_lock_out_nobody)
{
    fail_until_refused(7, "admin");
    for (uint64_t network = 1000; network < 1000 + 2 * LOGIN_LIMITS_PAIRS; network++)
        fail(network, "admin");
    cr_expect_eq(table_count(&limits.pairs), LOGIN_LIMITS_PAIRS);
    cr_expect_not(may_try(7, "admin"));
    cr_expect(may_try(8, "admin"));
}

Test(login_limits, forgotten_failures_make_room)
{
    for (uint64_t network = 0; network < LOGIN_LIMITS_PAIRS; network++)
        fail(network, "admin");
    now_ns += LOGIN_FAILURE_SECONDS * CLOCK_NS_PER_SEC;
    cr_expect_eq(fail_until_refused(7, "admin"), LOGIN_FAILURES_MAX);
    fail(LOGIN_LIMITS_PAIRS, "admin");
    cr_expect_eq(table_count(&limits.pairs), 2);
}
