/* Numbering, storing and resuming events. */
#include "lookupd/registry/catalog/event_log.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define A_MOMENT_NS UINT64_C(1796079326123000000) /* 2026-11-30T22:55:26.123Z */

static const struct event_scope shop = {{"shop", 4}, {"", 0}};
static struct event_log events;
static char heard[1024];

static void open_log(void)
{
    event_log_init(&events, 7);
    heard[0] = '\0';
}

static void close_log(void)
{
    event_log_fini(&events);
}

TestSuite(event_log, .init = open_log, .fini = close_log);

static void record_event(void *arg, const struct event_record *record)
{
    size_t len = strlen(heard);

    cr_expect_eq(arg, &events);
    cr_expect_eq(event_log_find(&events, record->number), record);
    snprintf(heard + len, sizeof heard - len, "%llu %s %s\n", (unsigned long long)record->number,
             record->type, record->data);
}

static void add_event(const char *data)
{
    event_log_add(&events, "node.left", &shop, bytes_of_str(data), A_MOMENT_NS);
}

static void add_events(unsigned times)
{
    for (unsigned i = 0; i < times; i++)
        add_event("\"reason\":\"left\"");
}

/* Resumes after this number of this run. Returns the next number, with a "+" in front if nothing
 * is missing. */
static const char *resume_after(const char *run, const char *number)
{
    static char shown[64];
    char id[64];
    uint64_t next;
    bool is_whole;

    snprintf(id, sizeof id, "%s-%s", run, number);
    is_whole = event_log_resume(&events, bytes_of_str(id), &next);
    snprintf(shown, sizeof shown, "%s%llu", is_whole ? "+" : "", (unsigned long long)next);
    return shown;
}

Test(event_log, listener_receives_each_event)
{
    events.listener = record_event;
    events.listener_arg = &events;
    add_event("\"reason\":\"left\"");
    add_event("");
    cr_expect_str_eq(heard,
                     "1 node.left {\"at\":\"2026-11-30T22:55:26.123Z\",\"cluster\":\"shop\","
                     "\"reason\":\"left\"}\n"
                     "2 node.left {\"at\":\"2026-11-30T22:55:26.123Z\",\"cluster\":\"shop\"}\n");
}

Test(event_log, cluster_name_is_escaped)
{
    const struct event_scope scope = {bytes_of("a\"\n\xff", 4), bytes_of("", 0)};

    event_log_add(&events, "node.joined", &scope, bytes_of_str(""), A_MOMENT_NS);
    cr_expect_str_eq(event_log_find(&events, 1)->data,
                     "{\"at\":\"2026-11-30T22:55:26.123Z\",\"cluster\":\"a\\\"\\n\xef\xbf\xbd\"}");
    cr_expect_str_eq(event_log_find(&events, 1)->cluster, "a\"\n\xff");
}

Test(event_log, events_store_cluster_and_account)
{
    const struct event_scope scope = {bytes_of_str("shop"), bytes_of_str("tenant")};

    add_events(1);
    event_log_add(&events, "subject.added", &scope, bytes_of_str(""), A_MOMENT_NS);
    cr_expect_str_eq(event_log_find(&events, 1)->account, "");
    cr_expect_str_eq(event_log_find(&events, 2)->account, "tenant");
    cr_expect_str_eq(event_log_find(&events, 2)->cluster, "shop");
}

Test(event_log, events_are_found_by_their_numbers)
{
    cr_expect_null(event_log_find(&events, 0));
    cr_expect_null(event_log_find(&events, 1));
    add_events(2);
    cr_expect_null(event_log_find(&events, 0));
    cr_expect_eq(event_log_find(&events, 1)->number, 1);
    cr_expect_eq(event_log_find(&events, 2)->number, 2);
    cr_expect_null(event_log_find(&events, 3));
}

Test(event_log, oldest_events_are_dropped_first)
{
    add_events(EVENT_LOG_EVENTS + 3);
    cr_expect_eq(events.last, EVENT_LOG_EVENTS + 3);
    cr_expect_null(event_log_find(&events, 3));
    cr_expect_eq(event_log_find(&events, 4)->number, 4);
    cr_expect_eq(event_log_find(&events, EVENT_LOG_EVENTS + 3)->number, EVENT_LOG_EVENTS + 3);
}

Test(event_log, resumes_after_the_last_known_event)
{
    cr_expect_str_eq(resume_after(events.run, "0"), "+1");
    add_events(3);
    cr_expect_str_eq(resume_after(events.run, "0"), "+1");
    cr_expect_str_eq(resume_after(events.run, "1"), "+2");
    cr_expect_str_eq(resume_after(events.run, "3"), "+4");
}

Test(event_log, invalid_or_unknown_ids_do_not_resume)
{
    add_events(3);
    cr_expect_str_eq(resume_after(events.run, "4"), "4", "a future event");
    cr_expect_str_eq(resume_after("00000000", "1"), "4", "another run");
    cr_expect_str_eq(resume_after(events.run, ""), "4");
    cr_expect_str_eq(resume_after(events.run, "1x"), "4");
    cr_expect_str_eq(resume_after(events.run, "-1"), "4");
    cr_expect_str_eq(resume_after("", "1"), "4");
    cr_expect_str_eq(resume_after(events.run, "99999999999999999999999"), "4");
    cr_expect_not(event_log_resume(&events, bytes_of(NULL, 0), &(uint64_t){0}));
}

Test(event_log, dropped_events_do_not_resume)
{
    add_events(EVENT_LOG_EVENTS);
    cr_expect_str_eq(resume_after(events.run, "0"), "+1");
    add_events(1);
    cr_expect_str_eq(resume_after(events.run, "0"), "10002");
    cr_expect_str_eq(resume_after(events.run, "1"), "+2");
}

Test(event_log, lost_event_leaves_a_gap)
{
    static char absurd[EVENT_LOG_DATA_MAX];

    events.listener = record_event;
    events.listener_arg = &events;
    add_events(1);
    heard[0] = '\0';
    event_log_add(&events, "node.left", &shop, bytes_of(absurd, sizeof absurd), 0);
    cr_expect_str_eq(heard, "");
    cr_expect_null(event_log_find(&events, 2));
    add_events(1);
    cr_expect_eq(event_log_find(&events, 3)->number, 3);
    cr_expect_str_eq(resume_after(events.run, "1"), "4", "event 2 is missing");
    cr_expect_str_eq(resume_after(events.run, "2"), "+3");
}

Test(event_log, each_run_has_its_own_id)
{
    struct event_log other;

    cr_expect_eq(strlen(events.run), EVENT_LOG_RUN_SIZE - 1);
    cr_expect_eq(strspn(events.run, "0123456789abcdef"), EVENT_LOG_RUN_SIZE - 1);
    event_log_init(&other, 8);
    cr_expect_str_neq(other.run, events.run);
    event_log_fini(&other);
}

Test(event_log, event_log_lose_uses_up_a_number)
{
    add_events(2);
    event_log_lose(&events);
    add_events(1);
    cr_expect_eq(events.last, 4);
    cr_expect_null(event_log_find(&events, 3));
    cr_expect_str_eq(resume_after(events.run, "2"), "5");
    cr_expect_str_eq(resume_after(events.run, "3"), "+4");
}

Test(event_log, total_size_is_limited)
{
    enum { LONG = 900 << 10, TIMES = 50 };
    static char data[LONG];
    char oldest[32];
    uint64_t first = 1;

    memset(data, 'x', sizeof data);
    for (int i = 0; i < TIMES; i++)
        event_log_add(&events, "node.left", &shop, bytes_of(data, LONG), 0);
    cr_expect_leq(events.bytes, EVENT_LOG_BYTES_MAX);
    while (event_log_find(&events, first) == NULL)
        first++;
    cr_expect_gt(first, 1);
    cr_expect_gt(first, TIMES - EVENT_LOG_BYTES_MAX / LONG);
    cr_expect_not_null(event_log_find(&events, TIMES));
    snprintf(oldest, sizeof oldest, "%llu", (unsigned long long)first - 1);
    cr_expect_eq(resume_after(events.run, oldest)[0], '+', "all later events are kept");
    snprintf(oldest, sizeof oldest, "%llu", (unsigned long long)first - 2);
    cr_expect_neq(resume_after(events.run, oldest)[0], '+', "one event was dropped");
}
