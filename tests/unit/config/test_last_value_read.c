/* Reading the option "last_value" and its limits. */
#include "lib/base/clock.h"
#include "tests/unit/config/auth_case.h"

#define SECONDS(n) ((n) * (int64_t)CLOCK_NS_PER_SEC)

TestSuite(last_value_read, .fini = end);

Test(last_value_read, unquoted_1m_is_a_minute)
{
    const struct last_value_option *option;

    cr_assert_not_null(
        build_auth("last_value: [ \"prices.>\", { subject: \"presence.*\", max_age: 1m } ]"), "%s",
        complaints);
    option = &auth->accounts[0].last_value;
    cr_assert_eq(option->rule_count, 2);
    cr_expect_str_eq(option->rules[0].pattern, "prices.>");
    cr_expect_eq(option->rules[0].max_age_ns, -1);
    cr_expect_str_eq(option->rules[1].pattern, "presence.*");
    cr_expect_eq(option->rules[1].max_age_ns, SECONDS(60));
    cr_expect_eq(option->max_count, 1000000);
    cr_expect_eq(option->max_bytes, 256 << 20);
    cr_expect_eq(option->max_age_ns, -1);
}

Test(last_value_read, accounts_have_their_own_subjects_and_limits)
{
    const struct last_value_option *option;

    cr_assert_not_null(build_auth("accounts { A { last_value: { subject: a, max_age: 90 }\n"
                                  "  limits { max_last_values: 1m, max_last_value_bytes: -1, "
                                  "max_last_value_age: 1h30m } } }"),
                       "%s", complaints);
    option = &auth->accounts[0].last_value;
    cr_assert_eq(option->rule_count, 1);
    cr_expect_eq(option->rules[0].max_age_ns, SECONDS(90));
    cr_expect_eq(option->max_count, 1000000);
    cr_expect_eq(option->max_bytes, -1);
    cr_expect_eq(option->max_age_ns, SECONDS(5400));
}

Test(last_value_read, rules_have_their_own_limits)
{
    const struct last_value_rule *rules;

    cr_assert_not_null(build_auth("last_value: [ a, { subject: b, max_messages: 5, max_bytes: 1mb, "
                                  "max_bytes_per_end_user: 2kb } ]"),
                       "%s", complaints);
    rules = auth->accounts[0].last_value.rules;
    cr_expect(rules[0].max_count == -1 && rules[0].max_bytes == -1 &&
              rules[0].max_bytes_per_end_user == 0);
    cr_expect(rules[1].max_count == 5 && rules[1].max_bytes == 1 << 20 &&
              rules[1].max_bytes_per_end_user == 2048);
}

Test(last_value_read, invalid_entries_are_rejected)
{
    static const char *const rows[][2] = {
        {"\"a..b\"", "expected a subject"},
        {"\"a b\"", "a space, which no subject"},
        {"\"\"", "expected a subject"},
        {"[ a ]", "expected a string"},
        {"{ max_age: 1s }", "has no subject"},
        {"{ subject: a, history: 2, presence: true }", "either history or presence"},
        {"{ subject: a, age: 1s }", "unknown field"},
        {"{ subject: a, max_age: -2 }", "expected a duration"},
        {"{ subject: a, max_age: 1k }", "expected a duration"},
        {"{ subject: a, max_age: [] }", "expected a duration"},
    };
    char text[2000];
    int len;

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        snprintf(text, sizeof text, "last_value: [ %s ]", rows[i][0]);
        cr_expect_null(build_auth(text), "%s", text);
        cr_expect_not_null(strstr(complaints, rows[i][1]), "%s: %s", text, complaints);
    }
    len = snprintf(text, sizeof text, "last_value: [");
    for (int i = 0; i <= LAST_VALUE_RULES_MAX; i++)
        len += snprintf(text + len, sizeof text - (size_t)len, " a,");
    snprintf(text + len, sizeof text - (size_t)len, "]");
    cr_expect_null(build_auth(text));
    cr_expect_not_null(strstr(complaints, "more than 256 entries"), "%s", complaints);
}

#define IMPORTER_KEEPS(pattern)                                                                    \
    "accounts { A { exports: [ {stream: \"p.>\"} ] }\n"                                            \
    "B { last_value: \"" pattern                                                                   \
    "\", imports: [ {stream: {account: A, subject: \"p.>\"}, prefix: x} ] } }"

Test(last_value_read, subjects_of_an_imported_stream_are_rejected)
{
    cr_expect_null(build_auth(IMPORTER_KEEPS("x.*.tea")));
    cr_expect_not_null(strstr(complaints, "let A publish through a service import"), "%s",
                       complaints);
    cr_expect_not_null(build_auth(IMPORTER_KEEPS("p.>")), "%s", complaints);
}
