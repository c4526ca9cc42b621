/* Requests after a time with no workers, or too few. The queue stays FIFO, and recovers through max_wait. */
#include "tests/unit/features/work_queues/queue_cases.h"

#include <stdlib.h>

#define TICKS_PER_SEC 20
#define WORKERS 4 /* a job takes as many ticks, so together they finish one per tick */
#define OUTAGE_END (21 * TICKS_PER_SEC)
#define TICKS (90 * TICKS_PER_SEC)

static void begin(void)
{
    fixture_open(2);
    begin_with(RULE(""));
    say(publisher, "SUB in.> 8\r\n");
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

enum outage { ALL_ABSENT, ALL_BUT_ONE_ABSENT, ALL_HUNG };

/* Callers make three attempts, and need <tenths> of the workers' time without the repeated ones. */
static void run_callers(enum outage outage, int tenths, int timeout_ticks)
{
    struct client *workers[WORKERS] = {NULL};

    for (int tick = 0; tick < TICKS; tick++) {
        struct client **worker = &workers[tick % WORKERS];
        bool is_affected = tick < OUTAGE_END && (outage != ALL_BUT_ONE_ABSENT || worker != workers);

        if (*worker == NULL && (!is_affected || outage == ALL_HUNG))
            *worker = worker_on(0, "jobs.a");
        else if (!is_affected)
            work(*worker, tick, timeout_ticks);
        if (tick * tenths % 10 < tenths)
            attempt(tick, tick);
        retry_timed_out(tick, timeout_ticks);
        wait_for(1.0 / TICKS_PER_SEC);
        say(publisher, "PONG\r\n");
        heard(publisher);
    }
}

static void expect_first_attempts_to_succeed(int from_tick, int to_tick)
{
    for (int tick = from_tick; tick < to_tick; tick++)
        cr_assert_eq(calls[tick].attempts, calls[tick].has_succeeded, "call %d", tick);
}

/* The repeated requests overload the workers for two more timeouts, so some requests still expire meanwhile. */
static void expect_recovery(enum outage outage, int timeout_seconds)
{
    run_callers(outage, 5, timeout_seconds * TICKS_PER_SEC);
    expect_first_attempts_to_succeed(OUTAGE_END + 2 * timeout_seconds * TICKS_PER_SEC,
                                     TICKS - TICKS_PER_SEC);
    for (int tick = OUTAGE_END; tick < TICKS - TICKS_PER_SEC; tick++)
        cr_assert(calls[tick].attempts == 0 || calls[tick].has_succeeded, "call %d", tick);
}

Test(outage, requests_with_a_timeout_of_five_seconds_succeed_after_the_workers_were_down)
{
    configure(RULE_WITH_WAIT("3s", ""));
    expect_recovery(ALL_ABSENT, 5);
}

Test(outage, requests_with_a_timeout_of_one_second_succeed_after_the_workers_were_down)
{
    configure(RULE_WITH_WAIT("500ms", ""));
    expect_recovery(ALL_ABSENT, 1);
}

Test(outage, requests_succeed_after_three_of_four_workers_were_down)
{
    configure(RULE_WITH_WAIT("3s", ""));
    expect_recovery(ALL_BUT_ONE_ABSENT, 5);
}

Test(outage, requests_succeed_after_the_workers_have_hung)
{
    configure(RULE_WITH_WAIT("3s", ""));
    expect_recovery(ALL_HUNG, 5);
}

/* The workers have no spare capacity, so the queue never gets shorter. */
Test(outage, patient_requests_neither_time_out_nor_run_twice_when_workers_join_a_busy_queue)
{
    configure(RULE_WITH_WAIT("25s", ""));
    run_callers(ALL_BUT_ONE_ABSENT, 10, 30 * TICKS_PER_SEC);
    expect_first_attempts_to_succeed(0, TICKS - 30 * TICKS_PER_SEC);
    cr_expect_eq(lost(LOSS_JOB_EXPIRED), 0);
}

static const char *all_jobs_of(struct client *c)
{
    const char *all = "";

    for (const char *next; *(next = jobs_of(c)) != '\0'; respond(c, reply_count - 1))
        all = text_of("%s%s", all, next);
    return all;
}

Test(outage, order_stays_when_the_first_worker_joins)
{
    struct client *c;

    say(publisher, REQUEST("1") REQUEST("2") JOB("a", "3") REQUEST("4"));
    say(publisher, "HPUB jobs.a in 28 28\r\nNATS/1.0\r\nNatter-TTL: 9s\r\n\r\n\r\n");
    wait_for(2);
    c = worker_on(0, "jobs.>");
    say(publisher, REQUEST("5") JOB("a", "6"));
    cr_expect_str_eq(all_jobs_of(c), "1234N56");
}

Test(outage, order_stays_when_a_worker_joins_a_busy_queue)
{
    struct client *c;

    worker_on(0, "jobs.>");
    say(publisher, REQUEST("1") REQUEST("2") REQUEST("3") JOB("a", "4") JOB("a", "5"));
    wait_for(2);
    c = worker_on(0, "jobs.>");
    say(publisher, REQUEST("6") JOB("a", "7"));
    cr_expect_str_eq(all_jobs_of(c), "234567");
}
