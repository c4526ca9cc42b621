/* Reading the option "work_queues". */
#include "node/features/work_queues/rules.h"
#include "tests/unit/config/auth_case.h"

TestSuite(work_queue_option, .fini = end);

Test(work_queue_option, m_means_minutes_and_the_rest_has_defaults)
{
    const struct work_queue_rule *rule;

    cr_assert_not_null(build_auth("work_queues: { subject: a, group: w, max_wait: 10m }"), "%s",
                       complaints);
    rule = ((struct work_queue_option *)auth->accounts[0].of_modules[work_queues_slot])->rules;
    cr_expect_eq(rule->max_wait_ns, INT64_C(600000000000));
    cr_expect_eq(rule->max_work_ns, INT64_C(60000000000));
    cr_expect(rule->max_in_flight == 1 && rule->max_pending == 8 << 20 &&
              rule->dead_letter == NULL);
}

Test(work_queue_option, missing_max_wait_is_an_error_that_explains_how_to_choose_it)
{
    cr_expect_null(build_auth("work_queues: { subject: a, group: w }"));
    cr_expect_not_null(strstr(complaints, "needs max_wait"), "%s", complaints);
    cr_expect_not_null(strstr(complaints, "the callers' timeout"), "%s", complaints);
    cr_expect_not_null(strstr(complaints, "a separate entry with up to 10m"), "%s", complaints);
}

Test(work_queue_option, wildcard_of_rabbitmq_is_an_error)
{
    cr_expect_null(build_auth("work_queues: { subject: \"a.#\", group: w }"));
    cr_expect_not_null(strstr(complaints, "write \"a.>\""));
}

Test(work_queue_option, invalid_subject_is_not_reported_as_missing)
{
    cr_expect_null(build_auth("work_queues: { subject: \"a..b\", group: w }"));
    cr_expect_null(strstr(complaints, "needs a subject"), "%s", complaints);
}

Test(work_queue_option, invalid_entries_are_rejected)
{
    static const char *const rows[][2] = {
        {"a", "needs a subject and a group"},
        {"{ subject: \"a..b\", group: w }", "subject is not valid"},
        {"{ subject: a, group: \"w w\" }", "a space, which no subject or queue group"},
        {"{ subject: a, group: \"\" }", "group is not valid"},
        {"{ subject: a, group: w, max_wait: 11m }", "up to 10m"},
        {"{ subject: a, group: w, max_wait: 0s }", "up to 10m"},
        {"{ subject: a, group: w, max_in_flight: 0 }", "from 1"},
        {"{ subject: a, group: w, dead_letter: \"b.*\" }", "dead_letter is not valid"},
        {"{ subject: \"a.>\", group: w, max_wait: 1s, dead_letter: a.dead }", "its own entry"},
        {"{ subject: \"a.*\", group: w, max_wait: 1s }, { subject: \"*.b\", group: w, max_wait: 1s "
         "}",
         "must not overlap"},
        {"{ subject: a, group: w, credit: 1 }",
         "unknown field \"credit\"; expected subject, group"},
        {"{ subject: a, group: w, max_pending: \"8mb\" }", "without quotes"},
        {"{ subject: a, group: w, max_work: 25h }", "up to 24h"},
    };
    char text[200];

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        snprintf(text, sizeof text, "work_queues: [ %s ]", rows[i][0]);
        cr_expect_null(build_auth(text), "%s", text);
        cr_expect_not_null(strstr(complaints, rows[i][1]), "%s: %s", text, complaints);
    }
}
