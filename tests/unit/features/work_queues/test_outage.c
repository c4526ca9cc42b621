/* Requests after a time with no workers, or too few. */
#include "tests/unit/features/work_queues/queue_cases.h"

#include <stdlib.h>

#define TICKS_PER_SEC 20 /* a job takes one tick */
#define OUTAGE_TICKS (10 * TICKS_PER_SEC)
#define TICKS (180 * TICKS_PER_SEC)

static void begin(void)
{
    fixture_open(2);
    begin_with(RULE(""));
}

TestSuite(outage, .init = begin, .fini = fixture_close);

/* By the tick of their first attempt. */
static struct call {
    int attempts;
    int sent_tick;
    bool has_succeeded;
} calls[TICKS];

static void attempt(int call, int tick)
{
    calls[call].attempts++;
    calls[call].sent_tick = tick;
    sayf(publisher, "PUB jobs.a in.%d.%d 0\r\n\r\n", call, tick);
}

static void work(struct client *worker, int tick, int timeout_ticks)
{
    char *text = strstr(heard(worker), " in.");
    int call, sent_tick;

    if (text == NULL)
        return;
    call = (int)strtol(text + 4, &text, 10);
    sent_tick = (int)strtol(text + 1, NULL, 10);
    calls[call].has_succeeded |= tick - sent_tick < timeout_ticks;
    sayf(worker, "PUB in.%d.%d 0\r\n\r\n", call, sent_tick);
}

static void retry_timed_out(int tick, int timeout_ticks)
{
    for (int i = 0; i < tick; i++) {
        if (calls[i].attempts % 3 != 0 && !calls[i].has_succeeded &&
            tick == calls[i].sent_tick + timeout_ticks)
            attempt(i, tick);
    }
}

/* Callers make three attempts, and need <tenths> of the worker's time without the repeated ones. */
static void run_callers(int tenths, int timeout_ticks)
{
    struct client *worker = NULL;

    for (int tick = 0; tick < TICKS; tick++) {
        if (worker != NULL)
            work(worker, tick, timeout_ticks);
        if (tick == OUTAGE_TICKS)
            worker = worker_on(0, "jobs.a");
        if (tick * tenths % 10 < tenths)
            attempt(tick, tick);
        retry_timed_out(tick, timeout_ticks);
        wait_for(1.0 / TICKS_PER_SEC);
        heard(publisher);
    }
}

static void expect_success_from(int tick)
{
    for (; tick < TICKS - TICKS_PER_SEC; tick++)
        cr_assert_eq(calls[tick].attempts, calls[tick].has_succeeded, "call %d", tick);
}

Test(outage, new_requests_succeed_with_a_timeout_of_five_seconds)
{
    run_callers(5, 5 * TICKS_PER_SEC);
    expect_success_from(OUTAGE_TICKS + 1);
}

Test(outage, new_requests_succeed_with_a_timeout_of_one_second)
{
    run_callers(5, TICKS_PER_SEC);
    expect_success_from(OUTAGE_TICKS + 1);
}

Test(outage, workers_of_other_subjects_do_not_hide_it)
{
    worker_on(0, "jobs.b");
    run_callers(5, TICKS_PER_SEC);
    expect_success_from(OUTAGE_TICKS + 1);
}

Test(outage, patient_callers_are_answered_without_spare_capacity)
{
    run_callers(10, TICKS);
    for (int tick = 0; tick <= OUTAGE_TICKS; tick++)
        cr_assert(calls[tick].has_succeeded, "call %d", tick);
    cr_expect_eq(lost(LOSS_JOB_EXPIRED), 0);
}

#define PARTIAL_OUTAGE_TICKS (20 * TICKS_PER_SEC)

/* Like run_callers(), but four workers share the work, and only one of them runs at first. */
static void run_partial_outage(int tenths, int timeout_ticks, double tick_seconds)
{
    struct client *workers[4] = {worker_on(0, "jobs.a")};

    for (int tick = 0; tick < TICKS; tick++) {
        if (workers[tick % 4] != NULL)
            work(workers[tick % 4], tick, timeout_ticks);
        else if (tick >= PARTIAL_OUTAGE_TICKS)
            workers[tick % 4] = worker_on(0, "jobs.a");
        if (tick * tenths % 10 < tenths)
            attempt(tick, tick);
        retry_timed_out(tick, timeout_ticks);
        wait_for(tick_seconds);
        say(publisher, "PONG\r\n");
        heard(publisher);
    }
}

Test(outage, new_requests_succeed_after_three_of_four_workers_were_down)
{
    say(publisher, "SUB in.> 8\r\n");
    run_partial_outage(5, 5 * TICKS_PER_SEC, 1.0 / TICKS_PER_SEC);
    expect_success_from(PARTIAL_OUTAGE_TICKS + 4);
}

/* Five minutes of work are waiting, and take 50 minutes with every tenth turn. */
Test(outage, patient_callers_of_a_long_queue_are_answered_after_a_scale_up)
{
    configure(RULE("max_wait: 6m"));
    say(publisher, "SUB in.> 8\r\n");
    run_partial_outage(10, TICKS, 1);
    for (int tick = 0; tick <= PARTIAL_OUTAGE_TICKS; tick++)
        cr_assert(calls[tick].has_succeeded, "call %d", tick);
    cr_expect_eq(lost(LOSS_JOB_EXPIRED), 0);
}

static const char *all_jobs_of(struct client *c)
{
    const char *all = "";

    for (const char *next; *(next = jobs_of(c)) != '\0'; respond(c, reply_count - 1))
        all = text_of("%s%s", all, next);
    return all;
}

Test(outage, only_requests_without_a_time_to_live_are_passed)
{
    struct client *c;

    say(publisher, REQUEST("1") REQUEST("2") JOB("a", "3") REQUEST("4"));
    say(publisher, "HPUB jobs.a in 28 28\r\nNATS/1.0\r\nNatter-TTL: 9s\r\n\r\n\r\n");
    wait_for(2);
    c = worker_on(0, "jobs.>");
    say(publisher, REQUEST("5") JOB("a", "6"));
    cr_expect_str_eq(all_jobs_of(c), "13N5624");
}

Test(outage, order_stays_without_a_new_request)
{
    struct client *c;

    say(publisher, REQUEST("1") REQUEST("2") JOB("a", "3"));
    wait_for(2);
    c = worker_on(0, "jobs.>");
    say(publisher, JOB("a", "4"));
    cr_expect_str_eq(all_jobs_of(c), "1234");
}

Test(outage, only_requests_are_passed_after_a_scale_up)
{
    struct client *c;

    worker_on(0, "jobs.>");
    say(publisher, REQUEST("1") REQUEST("2") REQUEST("3") JOB("a", "4") JOB("a", "5"));
    wait_for(2);
    c = worker_on(0, "jobs.>");
    say(publisher, REQUEST("6") JOB("a", "7"));
    cr_expect_str_eq(all_jobs_of(c), "245673");
}

Test(outage, old_backlog_neither_expires_nor_blocks_new_requests)
{
    struct client *c;

    configure(RULE("max_wait: 10m, max_work: 24h"));
    fixture.options.ping_max = 1000;
    leave(worker_on(0, "jobs.>"));
    say(publisher, REQUEST("1") REQUEST("2"));
    wait_for(2);
    c = worker_on(0, "jobs.>");
    say(publisher, REQUEST("3"));
    cr_assert_eq(jobs_of(c)[0], '1');
    respond(c, 0);
    cr_assert_eq(jobs_of(c)[0], '3');
    wait_for(90 * 60);
    say(c, "PONG\r\n");
    say(publisher, REQUEST("4"));
    heard(c);
    respond(c, 1);
    cr_expect_str_eq(all_jobs_of(c), "42");
}

Test(outage, busy_workers_are_no_outage)
{
    struct client *c = worker_on(0, "jobs.>");

    say(publisher, REQUEST("1") REQUEST("2") REQUEST("3"));
    wait_for(2);
    say(publisher, REQUEST("4"));
    cr_expect_str_eq(all_jobs_of(c), "1234");
}

Test(outage, order_stays_if_a_worker_joins_a_queue_that_is_not_behind)
{
    struct client *c;

    worker_on(0, "jobs.>");
    say(publisher, REQUEST("1") REQUEST("2") REQUEST("3"));
    wait_for(0.4);
    c = worker_on(0, "jobs.>");
    say(publisher, REQUEST("4"));
    cr_expect_str_eq(all_jobs_of(c), "234");
}

Test(outage, other_jobs_expire_in_time_behind_the_backlog)
{
    struct client *c;

    say(publisher, REQUEST("1") REQUEST("2") JOB("b", "3"));
    wait_for(20);
    c = worker_on(0, "jobs.a");
    say(publisher, REQUEST("4"));
    jobs_of(c);
    respond(c, 0);
    wait_for(11);
    cr_expect_eq(lost(LOSS_JOB_EXPIRED), 1);
    wait_for(260);
    cr_expect_eq(lost(LOSS_JOB_EXPIRED), 1);
    wait_for(10);
    cr_expect_eq(lost(LOSS_JOB_EXPIRED), 2);
}
