/* The option slow_subscribers. */
#include "lib/base/clock.h"
#include "tests/unit/config/auth_case.h"

TestSuite(slow_rules, .fini = end);

static const char *rule_of(const char *user, const char *subject)
{
    const struct user *u = user == NULL ? &auth->sole : auth_find_user(auth, user);
    const struct slow_rule *rule = slow_rules_find(&u->slow_rules, bytes_of_str(subject));

    return rule == NULL ? "none" : rule->text;
}

Test(slow_rules, rules_have_their_values_and_defaults)
{
    const struct slow_rule *rules;

    cr_assert(
        build_auth("slow_subscribers: [ { subject: \"prices.>\", keep: latest, every: 100ms },"
                   "{ subject: \"logs.>\", drop: oldest, max_pending: 4mb },"
                   "{ keep: latest, every: 1m } ]"),
        "%s", complaints);
    rules = auth->sole.slow_rules.of[SLOW_OF_NODE]->rules;
    cr_expect_eq(rules[0].every_ns, 100 * CLOCK_NS_PER_MS);
    cr_expect_eq(rules[0].pending_max, SLOW_RULE_PENDING_DEFAULT);
    cr_expect_eq(rules[1].pending_max, 4 << 20);
    cr_expect_eq(rules[2].every_ns, 60 * CLOCK_NS_PER_SEC);
    cr_expect_str_eq(rule_of(NULL, "prices.a"), "prices.>: keep latest, every 100ms");
    cr_expect_str_eq(rule_of(NULL, "logs.a"), "logs.>: drop oldest");
    cr_expect_str_eq(rule_of(NULL, "other"), ">: keep latest, every 1m");
}

Test(slow_rules, user_comes_before_account_and_node)
{
    cr_assert(build_auth("slow_subscribers: { drop: oldest }\n"
                         "system_account: SYS\n"
                         "accounts { SYS { users: [ {user: sys, password: x} ] }\n"
                         "WEB { users: [ {user: eve, password: x} ] }\n"
                         "SHOP { slow_subscribers: [ { subject: \"a.>\", keep: latest } ]\n"
                         "users: [ {user: ann, password: x}, {user: bob, password: x,"
                         "slow_subscribers: [ { subject: a.b, disconnect: true } ]} ] } }"),
              "%s", complaints);
    cr_expect_str_eq(rule_of("bob", "a.b"), "none");
    cr_expect_str_eq(rule_of("bob", "a.c"), "a.>: keep latest");
    cr_expect_str_eq(rule_of("ann", "a.b"), "a.>: keep latest");
    cr_expect_str_eq(rule_of("ann", "b"), ">: drop oldest");
    cr_expect_str_eq(rule_of("eve", "a.b"), ">: drop oldest");
    cr_expect_str_eq(rule_of("sys", "a.b"), "none");
}

Test(slow_rules, mistakes_are_explained)
{
    static const char *const cases[][2] = {
        {"{ subject: a }", "a rule needs one of"},
        {"{ keep: latest, drop: oldest }", "a rule needs one of"},
        {"{ keep: newest }", "expected \"keep: latest\""},
        {"{ drop: oldest, every: 1s }", "every needs \"keep: latest\""},
        {"{ keep: latest, every: 100 }", "expected a time from 1ms to 1h"},
        {"{ keep: latest, every: \"2h\" }", "expected a time from 1ms to 1h"},
        {"{ drop: oldest, max_pending: 5 }", "at least 1kb"},
        {"{ disconnect: true, max_pending: 1mb }", "remove max_pending"},
        {"{ subject: \"a b\", keep: latest }", "a space, which no subject"},
        {"{ subject: \"a..b\", keep: latest }", "not a valid subject"},
        {"{ keep: latest, often: 1 }", "unknown field \"often\""},
        {"\"prices.>\"", "expected a rule such as"},
    };
    char text[200];

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        snprintf(text, sizeof text, "slow_subscribers: [ %s ]", cases[i][0]);
        cr_expect_null(build_auth(text), "%s", text);
        cr_expect_not_null(strstr(complaints, cases[i][1]), "%s: %s", text, complaints);
    }
}

Test(slow_rules, number_of_rules_is_limited)
{
    char text[64 * SLOW_RULES_MAX] = "slow_subscribers: [";
    size_t len = strlen(text);

    for (int i = 0; i <= SLOW_RULES_MAX; i++)
        len +=
            (size_t)snprintf(text + len, sizeof text - len, "{ subject: s%d, keep: latest }\n", i);
    snprintf(text + len, sizeof text - len, "]");
    cr_expect(is_refused_with(text, "expected at most 64 rules"));
}
