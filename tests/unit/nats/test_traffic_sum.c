/* Answers of nodes that are invalid or very long. */
#include "lib/nats/traffic_sum.h"

#include <criterion/criterion.h>
#include <stdint.h>
#include <stdio.h>

static struct traffic_sum sum;
static json_t *result;

static void end(void)
{
    traffic_sum_fini(&sum);
    json_decref(result);
}

TestSuite(traffic_sum, .fini = end);

/* Frees <answer>. */
static bool add(json_t *answer)
{
    bool is_page = traffic_sum_add(&sum, answer, "node");

    json_decref(answer);
    return is_page;
}

static json_t *subjects(void)
{
    result = traffic_sum_result(&sum, SIZE_MAX);
    return json_object_get(result, "subjects");
}

Test(traffic_sum, answer_without_a_page_is_not_counted)
{
    cr_expect_not(add(json_loads("{\"error\":{\"code\":500}}", 0, NULL)));
    cr_expect_not(add(json_loads("{\"data\":{\"subjects\":7,\"enabled\":false}}", 0, NULL)));
    cr_expect_eq(json_array_size(subjects()), 0);
    cr_expect_eq(sum.disabled, 0);
}

Test(traffic_sum, keeps_only_the_busiest_rows_of_all_nodes)
{
    json_t *rows;

    for (int node = 0; node < 2; node++) {
        rows = json_array();
        for (int i = 0; i < TRAFFIC_SUM_ROWS_MAX; i++) {
            char subject[32];

            snprintf(subject, sizeof subject, "s.%d.%d", node, i);
            json_array_append_new(rows,
                                  json_pack("{s:s, s:i}", "subject", subject, "msgs_rate", i));
        }
        cr_assert(add(json_pack("{s:{s:o}}", "data", "subjects", rows)));
    }
    rows = subjects();
    cr_assert_eq(json_array_size(rows), TRAFFIC_SUM_ROWS_MAX);
    cr_expect_eq((int)json_number_value(
                     json_object_get(json_array_get(rows, TRAFFIC_SUM_ROWS_MAX - 1), "msgs_rate")),
                 TRAFFIC_SUM_ROWS_MAX / 2);
}
