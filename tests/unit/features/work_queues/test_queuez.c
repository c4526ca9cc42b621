/* /queuez, and the metrics of work queues. */
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/monitor/get_endpoint.h"

#define RULE "work_queues: [ {subject: \"jobs.>\", group: workers, max_wait: 30s} ]"
#define LABELS "{account=\"SHOP\",subject=\"jobs.>\",group=\"workers\"} "

/* The worker has one job, and two have waited for 1.5 seconds. */
static void open_node(void)
{
    fixture_open(1);
    configure("accounts { SHOP { users: [ {user: ali, password: x} ], " RULE " }\n"
              "WEB { users: [ {user: bob, password: x} ], " RULE " } }");
    say(join_as(0, "ali"), "SUB jobs.> workers 1\r\n");
    say(join_as(0, "ali"), "PUB jobs.a 0\r\n\r\nPUB jobs.b 0\r\n\r\nPUB jobs.c 0\r\n\r\n");
    pass(1.5005); /* work also moves the clock a little */
}

static void close_node(void)
{
    free_pages();
    fixture_close();
}

TestSuite(queuez, .init = open_node, .fini = close_node);

Test(queuez, lists_the_queues_of_all_accounts_or_of_one)
{
    const json_t *row = item(get_json("/queuez?acc=SHOP"), "queues", 0, 1);

    expect_text(row, "subject", "jobs.>");
    expect_number(row, "depth", 2);
    expect_number(row, "oldest_ms", 1500);
    expect_number(row, "in_flight", 1);
    expect_number(row, "workers", 1);
    expect_number(row, "received", 3);
    expect_number(item(get_json("/queuez?acc=WEB"), "queues", 0, 1), "depth", 0);
    item(get_json("/queuez"), "queues", 0, 2);
    item(get_json("/queuez?acc=UNKNOWN"), "queues", 0, 0);
}

Test(queuez, metrics_have_the_labels_of_the_rule)
{
    get_text("/metrics");
    cr_expect_not_null(strstr(body, "\nnatter_work_queue_owner" LABELS "1\n"));
    cr_expect_not_null(strstr(body, "\nnatter_work_queue_depth" LABELS "2\n"));
    cr_expect_not_null(strstr(body, "\nnatter_work_queue_oldest_seconds" LABELS "1.500"));
    cr_expect_not_null(strstr(body, "\nnatter_work_queue_lost_total" LABELS "0\n"));
    cr_expect_null(strstr(body, "handed_over"), "it can drop, so it is no counter");
}

Test(queuez, losses_have_a_sum_and_their_reasons)
{
    const json_t *row;

    pass(35);
    row = item(get_json("/queuez?acc=SHOP"), "queues", 0, 1);
    expect_number(row, "lost", 2);
    expect_number(json_object_get(row, "lost_by_reason"), "job_expired", 2);
    cr_expect_not_null(strstr(get_text("/metrics"), "\nnatter_work_queue_lost_total" LABELS "2\n"));
}

Test(queuez, jobs_without_any_worker_are_a_problem_after_30_seconds)
{
    struct client *bob = join_as(0, "bob");

    pass(30);                     /* the jobs of SHOP expire */
    for (int i = 0; i < 2; i++) { /* each job expires earlier */
        cr_expect_not_null(
            strstr(get_text("/metrics"), "natter_problem{kind=\"work_queues\"} 0\n"));
        say(bob, "PUB jobs.a 0\r\n\r\n");
        pass(21);
    }
    cr_expect_not_null(strstr(get_text("/metrics"), "natter_problem{kind=\"work_queues\"} 1\n"));
    cr_expect_not_null(strstr(get_text("/varz"), "(group workers, account WEB) has had jobs"));
    say(bob, "SUB jobs.> workers 1\r\n");
    cr_expect_null(strstr(get_text("/varz"), "without any worker"));
}

Test(queuez, jobs_that_will_soon_expire_are_a_problem)
{
    pass(20);
    cr_expect_null(strstr(get_text("/varz"), "will soon expire"));
    pass(5);
    cr_expect_not_null(strstr(get_text("/varz"), "account SHOP) has jobs that will soon expire"));
}

Test(queuez, varz_has_the_queues_with_and_without_waiting_jobs)
{
    item(json_object_get(get_json("/varz"), "natter"), "queues", 0, 2);
    cr_expect_not_null(strstr(get_text("/varz"), "\"depth\": 2"));
}

#define IMPORTING(to)                                                                              \
    "accounts { SHOP { exports: [ {stream: \"new.>\"} ] }\n"                                       \
    "WEB { imports: [ {stream: {account: SHOP, subject: \"new.>\"}, prefix: " to "} ], " RULE      \
    " } }"

Test(queuez, rule_for_an_imported_stream_is_logged)
{
    fixture_keep_log();
    configure(IMPORTING("other"));
    cr_expect_eq(count_of(fixture_log(), "work_queue.imported_stream"), 0);
    configure(IMPORTING("jobs"));
    cr_expect_eq(
        count_of(fixture_log(), "imported_stream account=WEB subject=\"jobs.>\" from=SHOP"), 1);
}
