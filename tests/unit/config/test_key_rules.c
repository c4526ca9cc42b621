/* Reading the option "queue_groups". */
#include "node/config/key_rules.h"

#include "tests/unit/config/auth_case.h"

TestSuite(key_rules, .fini = end);

static const struct key_rule *find(const char *subject, const char *group)
{
    return key_rules_find(auth->accounts[0].key_rules, bytes_of_str(subject), bytes_of_str(group));
}

Test(key_rules, first_rule_for_the_subject_and_the_group_applies)
{
    cr_assert_not_null(build_auth("accounts { A { queue_groups: [\n"
                                  "{ subject: \"a.*\", group: w, key_token: 2 }\n"
                                  "{ subject: \">\", group: w, single_active: true } ] } }"),
                       "%s", complaints);
    cr_expect_eq(find("a.b", "w")->token, 2);
    cr_expect(find("a.b.c", "w")->is_single_active);
    cr_expect_null(find("a.b", "v"));
}

Test(key_rules, invalid_entries_are_rejected)
{
    static const char *const rows[][2] = {
        {"a", "needs a subject and a group"},
        {"{ subject: a, key_token: 1 }", "needs a subject and a group"},
        {"{ subject: \"a..b\", group: w, key_token: 1 }", "expected a subject"},
        {"{ subject: a, group: \"w w\", key_token: 1 }",
         "a space, which no subject or queue group"},
        {"{ subject: a, group: w }", "exactly one of"},
        {"{ subject: a, group: w, single_active: false }", "exactly one of"},
        {"{ subject: a, group: w, key_token: 1, key_header: K }", "exactly one of"},
        {"{ subject: a, group: w, key_token: 0 }", "from 1"},
        {"{ subject: a, group: w, key_token: 2 }", "fewer tokens"},
        {"{ subject: a, group: w, key_header: \"K:\" }", "without ':'"},
        {"{ subject: a, group: w, single_active: 1 }", "true or false"},
        {"{ subject: a, group: w, key: 1 }", "unknown field"},
    };
    char text[200];

    cr_expect_null(build_auth("queue_groups: { subject: \"a.*\", group: w, key_token: 2 }\n"
                              "work_queues: { subject: a.b, group: w, max_wait: 30s }"));
    cr_expect_not_null(strstr(complaints, "in both"), "%s", complaints);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        snprintf(text, sizeof text, "queue_groups: [ %s ]", rows[i][0]);
        cr_expect_null(build_auth(text), "%s", text);
        cr_expect_not_null(strstr(complaints, rows[i][1]), "%s: %s", text, complaints);
    }
}
