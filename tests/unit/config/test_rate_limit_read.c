/* Reading rate limits from "limits" blocks. */
#include "node/config/rate_limit.h"

#include "tests/unit/config/auth_case.h"

#include <sys/mman.h>
#include <unistd.h>

TestSuite(rate_limit_read, .fini = end);

Test(rate_limit_read, applies_to_accounts_users_and_the_global_account)
{
    const struct rate_limit *rate_limit;

    cr_assert_not_null(
        build_auth(
            "accounts { A { limits { max_connections: 3, max_messages_per_second: 100\n"
            "                        max_messages_burst: 1k, over_limit: Drop }\n"
            "               users: [ { user: a, password: x, limits { max_bytes_per_second: 1mb } "
            "}\n"
            "                        { user: b, password: x } ] }, B { } }\n"
            "authorization { limits { max_messages_per_second: -1, max_bytes_per_second: 5 } }"),
        "%s", complaints);
    cr_assert_eq(auth->account_count, 3);
    cr_expect_str_eq(auth->accounts[0].name, AUTH_GLOBAL_ACCOUNT);
    rate_limit = auth->accounts[0].rate_limit;
    cr_expect_eq(rate_limit->messages.rate, 0);
    cr_expect_eq(rate_limit->bytes.rate, 5);
    cr_expect_not(rate_limit->drops);
    rate_limit = auth->accounts[1].rate_limit;
    cr_expect_eq(rate_limit->messages.rate, 100);
    cr_expect_eq(rate_limit->messages.burst_ns, 10 * UINT64_C(1000000000));
    cr_expect(rate_limit->drops);
    cr_expect_eq(auth->accounts[1].max_connections, 3);
    cr_expect_null(auth->accounts[2].rate_limit);
    cr_expect_eq(auth_find_user(auth, "a")->rate_limit->bytes.rate, 1 << 20);
    cr_expect_null(auth_find_user(auth, "b")->rate_limit);
}

Test(rate_limit_read, invalid_limits_are_rejected)
{
    static const char *const rows[][2] = {
        {"max_messages_per_second: 0", "max_messages_per_second: expected a number from 1 to "
                                       "10000000000, or -1 for no limit"},
        {"max_bytes_per_second: -5", "max_bytes_per_second: expected a number from 1 to "
                                     "10000000000, or -1 for no limit"},
        {"max_bytes_per_second: 1tb", "max_bytes_per_second: expected a number from 1 to "
                                      "10000000000, or -1 for no limit"},
        {"max_bytes_per_second: fast",
         "max_bytes_per_second: expected a number, or -1 for no limit, but got a string"},
        {"max_bytes_burst: 5", "max_bytes_burst: needs a limit per second; set that, too"},
        {"max_messages_per_second: 5, max_bytes_burst: 5",
         "max_bytes_burst: needs a limit per second; set that, too"},
        {"max_messages_per_second: 1, max_messages_burst: 3601",
         "max_messages_burst: expected at most the limit for one hour"},
        {"over_limit: drop", "over_limit: needs max_messages_per_second or max_bytes_per_second"},
        {"max_messages_per_second: 1, over_limit: kill", "over_limit: expected throttle or drop"},
        {"max_msgs: 1", "unknown field \"max_msgs\""},
    };

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char text[256];

        snprintf(text, sizeof text, "accounts { A { limits { %s } } }", rows[i][0]);
        cr_expect_null(build_auth(text));
        cr_expect_not_null(strstr(complaints, rows[i][1]), "%s: %s", rows[i][0], complaints);
        snprintf(text, sizeof text,
                 "authorization { users: [ { user: a, password: b, limits { %s } } ] }",
                 rows[i][0]);
        cr_expect_null(build_auth(text));
        cr_expect_not_null(strstr(complaints, rows[i][1]), "%s: %s", rows[i][0], complaints);
    }
    cr_expect_not_null(build_auth("accounts { A { limits { max_messages_per_second: 1\n"
                                  "max_messages_burst: 3600 } } }"));
    cr_expect(is_refused("authorization { users: [ { user: a, password: b, limits: 5 } ] }",
                         "1:58: limits: expected a map, but got an integer"));
}

static const char *issuer_with(const char *members)
{
    static const char secret[] = "0123456789abcdef0123456789abcdef";
    static char text[300];
    int fd = memfd_create("secret", 0);

    cr_assert_eq(write(fd, secret, strlen(secret)), (ssize_t)strlen(secret));
    snprintf(text, sizeof text,
             "authorization { tokens: [ { secret_file: \"/proc/self/fd/%d\", "
             "permissions { publish: chat }, %s } ] }",
             fd, members);
    return text;
}

Test(rate_limit_read, max_deliveries_per_second_is_refused_if_zero_or_for_backends)
{
    cr_expect(is_refused_with(issuer_with("limits { max_deliveries_per_second: 0 }"),
                              "expected at least 1, or -1 for no limit"));
    cr_expect(
        is_refused_with(issuer_with("backends: true, limits { max_deliveries_per_second: 5 }"),
                        "does not apply to backends"));
    cr_expect_not_null(build_auth(issuer_with("limits { max_deliveries_per_second: 5 }")), "%s",
                       complaints);
}
