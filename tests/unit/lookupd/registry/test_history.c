#include "lookupd/registry/catalog/history.h"

#include <criterion/criterion.h>
#include <math.h>
#include <stdio.h>

#define STEP HISTORY_INTERVAL_NS

static struct history history;
static uint64_t now_ns;

static void start(void)
{
    now_ns = 1000 * STEP;
    history_start(&history, now_ns);
}

static void end(void)
{
    history_check(&history);
    history_fini(&history);
}

TestSuite(history, .init = start, .fini = end);

/* Begins the next sample, in which a node reports <connections> and a total of <in_msgs>. */
static void reports(const char *id, double connections, double in_msgs)
{
    const struct history_report report = {
        .at_ns = now_ns,
        .values = {[HISTORY_CONNECTIONS] = connections, [HISTORY_IN_CLIENT_MSGS] = in_msgs}};

    history_put(&history, id, "name", &report, now_ns);
    history_check(&history);
}

static void step(unsigned count)
{
    now_ns += count * STEP;
    cr_assert(history_advance(&history, now_ns, now_ns));
}

static float sample(const char *id, enum history_series series, uint32_t age)
{
    const struct history_node *node = history_find(&history, id);

    cr_assert_not_null(node);
    return history_sample(&history, node, series, age);
}

Test(history, keeps_figures_and_turns_totals_into_rates)
{
    step(1);
    reports("a", 3, 1000);
    cr_expect(isnan(sample("a", HISTORY_IN_CLIENT_MSGS, 0)));
    step(1);
    reports("a", 4, 1050);
    cr_expect_eq(sample("a", HISTORY_CONNECTIONS, 0), 4);
    cr_expect_eq(sample("a", HISTORY_CONNECTIONS, 1), 3);
    cr_expect(isnan(sample("a", HISTORY_CONNECTIONS, 2)));
    cr_expect_eq(sample("a", HISTORY_IN_CLIENT_MSGS, 0), 10);
}

Test(history, rate_is_unknown_after_totals_went_back)
{
    step(1);
    reports("a", 1, 1000);
    step(1);
    reports("a", 1, 10);
    cr_expect(isnan(sample("a", HISTORY_IN_CLIENT_MSGS, 0)));
    step(1);
    reports("a", 1, 15);
    cr_expect_eq(sample("a", HISTORY_IN_CLIENT_MSGS, 0), 1);
}

Test(history, reports_at_nearly_the_same_time_give_no_rate)
{
    step(1);
    reports("a", 1, 0);
    now_ns += STEP / 100;
    reports("a", 1, 500);
    cr_expect(isnan(sample("a", HISTORY_IN_CLIENT_MSGS, 0)));
}

Test(history, old_report_counts_until_it_is_stale)
{
    const struct history_report report = {.at_ns = now_ns, .values = {[HISTORY_CONNECTIONS] = 7}};

    step(HISTORY_STALE_NS / STEP);
    history_put(&history, "a", "name", &report, now_ns);
    cr_expect_eq(sample("a", HISTORY_CONNECTIONS, 0), 7);
    step(1);
    history_put(&history, "a", "name", &report, now_ns);
    cr_expect(isnan(sample("a", HISTORY_CONNECTIONS, 0)));
    cr_expect_eq(sample("a", HISTORY_CONNECTIONS, 1), 7);
}

Test(history, node_is_forgotten_an_hour_after_its_last_report)
{
    step(1);
    reports("a", 1, 0);
    for (unsigned i = 1; i < HISTORY_SAMPLES; i++)
        step(1);
    cr_expect_eq(sample("a", HISTORY_CONNECTIONS, HISTORY_SAMPLES - 1), 1);
    step((HISTORY_HOUR_STEP - 1) * HISTORY_SAMPLES);
    cr_expect(isnan(sample("a", HISTORY_CONNECTIONS, HISTORY_SAMPLES - 1)));
    cr_expect_eq(history_hour_sample(&history, history_find(&history, "a"), HISTORY_CONNECTIONS,
                                     HISTORY_SAMPLES - 1),
                 1);
    step(1);
    cr_expect_null(history_find(&history, "a"));
}

Test(history, samples_are_missing_for_the_time_of_a_suspension)
{
    step(1);
    reports("a", 1, 0);
    step(3);
    reports("a", 2, 0);
    cr_expect_eq(sample("a", HISTORY_CONNECTIONS, 0), 2);
    cr_expect(isnan(sample("a", HISTORY_CONNECTIONS, 1)));
    cr_expect_eq(sample("a", HISTORY_CONNECTIONS, 3), 1);
    step(10 * HISTORY_SAMPLES);
    cr_expect_null(history_find(&history, "a"));
    cr_expect_not(history_advance(&history, now_ns + STEP - 1, now_ns));
}

Test(history, number_of_nodes_is_limited)
{
    char id[16];

    step(1);
    for (unsigned i = 0; i <= HISTORY_NODES_MAX; i++) {
        snprintf(id, sizeof id, "%u", i);
        history_put(&history, id, id, &(struct history_report){.at_ns = now_ns, .values = {1}},
                    now_ns);
    }
    cr_expect_eq(table_count(&history.by_id), HISTORY_NODES_MAX);
    cr_expect_null(history_find(&history, id));
    step(HISTORY_SAMPLES);
    cr_expect_eq(table_count(&history.by_id), HISTORY_GONE_NODES_MAX, "nodes that left make room");
}
