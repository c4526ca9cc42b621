/* Tenants that share a work queue. */
#include "node/broker/cluster/membership.h"
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/features/work_queues/queue_cases.h"

#define TENANTS "tenants: \"jobs.{{tenant}}\"\n"
#define WQ "MOD work_queues $G jobs.> w "

static void begin_cluster(void)
{
    cluster_open(2);
}

TestSuite(fair_queue, .init = begin_cluster, .fini = fixture_close);

/* The ranks decide: 3 is ready, and 1 is draining. */
static struct fake_route *node_with_rule(const char *state)
{
    struct fake_route *n = fake_route_connects("b");

    n->version = NATTER_VERSION;
    fake_route_introduces_itself(n);
    fake_route_sayf(n, WQ "NODE %s\r\n", state);
    return n;
}

static struct fake_route *owner_elsewhere(void)
{
    struct fake_route *n = node_with_rule("3 1");

    membership_set_drained(&test_cluster, true);
    say(join(0), "");
    return n;
}

/* Returns the jobs that the worker gets if it responds to each in turn. */
static const char *work_off(struct client *c)
{
    const char *letters = jobs_of(c);

    for (unsigned i = 0; i < reply_count; i++) {
        respond(c, i);
        letters = text_of("%s%s", letters, jobs_of(c));
    }
    return letters;
}

/* Publishes jobs one by one, and returns how many more wait afterwards. */
static uint64_t offer(const char *tenant, int count)
{
    uint64_t depth = stats().depth;

    while (count-- > 0)
        sayf(publisher, JOB("%s", "x"), tenant);
    return stats().depth - depth;
}

Test(fair_queue, tenants_take_turns_and_each_keeps_its_order)
{
    begin_with(TENANTS RULE(""));
    say(publisher, JOB("a", "1") JOB("a", "2") JOB("a", "3") JOB("a", "4") JOB("b", "x")
                       JOB("b", "y") JOB("no.tenant", "-"));
    cr_expect_str_eq(work_off(worker_on(1, "jobs.>")), "1x-2y34");
}

Test(fair_queue, free_worker_serves_the_tenant_with_the_fewest_jobs_in_flight)
{
    struct client *c;

    begin_with(TENANTS RULE("max_in_flight: 3"));
    c = worker_on(1, "jobs.>");
    say(publisher, JOB("a", "1") JOB("a", "2") JOB("a", "3") JOB("a", "4"));
    cr_expect_str_eq(jobs_of(c), "123");
    say(publisher, JOB("b", "x") JOB("b", "y") JOB("b", "z"));
    respond(c, 0);
    cr_expect_str_eq(jobs_of(c), "x");
    respond(c, 3);
    cr_expect_str_eq(jobs_of(c), "y");
    respond(c, 1);
    cr_expect_str_eq(jobs_of(c), "z", "its count has been 1 for longer");
}

Test(fair_queue, job_of_a_worker_that_has_left_does_not_delay_its_tenant)
{
    struct client *c;

    begin_with(TENANTS RULE(""));
    c = worker_on(1, "jobs.>");
    say(publisher, JOB("a", "1") JOB("a", "2") JOB("b", "x") JOB("b", "y") JOB("b", "z"));
    cr_expect_str_eq(jobs_of(c), "1");
    leave(c);
    reply_count = 0;
    cr_expect_str_eq(work_off(worker_on(1, "jobs.>")), "x2yz");
    cr_expect_eq(stats().abandoned, 1);
}

Test(fair_queue, worker_for_one_tenant_gets_its_jobs_behind_many_others)
{
    begin_with(TENANTS RULE(""));
    for (int i = 0; i < 200; i++)
        offer(text_of("t%d", i), 1);
    say(publisher, JOB("last", "1"));
    cr_expect_str_eq(jobs_of(worker_on(1, "jobs.last")), "1");
}

Test(fair_queue, tenant_may_queue_as_much_as_is_still_free)
{
    begin_with(TENANTS RULE("max_pending: 8192"));
    cr_expect_eq(offer("a", 40), 16);
    cr_expect_eq(offer("b", 40), 8);
    cr_expect_eq(offer("c", 1), 1);
    cr_expect_eq(lost(LOSS_WORK_QUEUE_FULL), 56);
    cr_expect_eq(strlen(work_off(worker_on(1, "jobs.a"))), 16);
    cr_expect_eq(offer("b", 40), 8, "the room of a is free again");
}

Test(fair_queue, jobs_beyond_half_of_the_queue_take_no_room_from_others)
{
    struct fake_route *b;

    begin_with(TENANTS RULE("max_pending: 8192"));
    b = node_with_rule("1 64");
    for (int i = 0; i < 100; i++) /* the other node has confirmed them */
        fake_route_sayf(b, "MMSG $G jobs.a work_queues w 0 0 0 %d 0 1 0 1\r\nx\r\n", i + 1);
    cr_expect_eq(stats().depth, 100);
    expect_part(fake_route_heard(b), WQ "FULL 1 0 a\r\n");
    cr_expect_eq(offer("a", 1), 0);
    cr_expect_eq(offer("b", 1), 1);
    fake_route_say(b, WQ "NODE 1 0\r\n");
    say(join(0), "");
    cr_expect_eq(offer("b", 1), 0, "a node without tenants would never end its flood");
}

Test(fair_queue, other_nodes_learn_that_expired_jobs_have_left_room)
{
    struct fake_route *b;

    begin_with(TENANTS RULE("max_pending: 1024"));
    b = node_with_rule("1 64");
    for (int i = 0; i < 3; i++)
        say(publisher, "HPUB jobs.a 28 28\r\nNATS/1.0\r\nNatter-TTL: 1s\r\n\r\n\r\n");
    expect_part(fake_route_heard(b), WQ "FULL 1 0 a\r\n");
    wait_for(2);
    expect_part(fake_route_heard(b), WQ "FULL 0 0 a\r\n");
}

Test(fair_queue, flood_from_a_server_without_the_rule_loses_its_own_jobs)
{
    struct fake_route *b = fake_route_dials_in("b");

    begin_with(TENANTS RULE("max_pending: 8192"));
    for (int i = 0; i < 100; i++)
        fake_route_say(b, "RMSG $G jobs.a | w 1\r\nx\r\n");
    cr_expect_eq(stats().depth, 16);
    cr_expect_eq(offer("b", 1), 1);
}

Test(fair_queue, node_refuses_the_tenants_that_the_owner_calls_full)
{
    struct fake_route *b;

    begin_with(TENANTS RULE(""));
    b = owner_elsewhere();
    fake_route_say(b, WQ "FULL 1 0 a\r\n");
    fake_route_heard(b);
    say(publisher, JOB("a", "1"));
    cr_expect_null(strstr(fake_route_heard(b), "MMSG"));
    say(publisher, JOB("b", "2"));
    expect_part(fake_route_heard(b), "MMSG $G jobs.b ");
    fake_route_say(b, WQ "FULL 0 0 a\r\n");
    say(publisher, JOB("a", "3"));
    expect_part(fake_route_heard(b), "MMSG $G jobs.a ");
    cr_expect_eq(lost(LOSS_WORK_QUEUE_FULL), 1);
}

Test(fair_queue, owner_counts_the_jobs_in_flight_at_other_nodes)
{
    struct fake_route *b;

    begin_with(TENANTS RULE("max_in_flight: 3"));
    b = node_with_rule("1 0");
    fake_route_say(b, WQ "CREDIT 7 0 5 0 jobs.>\r\n" WQ "RUNS 7 0 a\r\n" WQ "RUNS 7 0 a\r\n" WQ
                         "RUNS 7 0 b\r\n");
    say(publisher, JOB("a", "1") JOB("b", "x") JOB("b", "y"));
    fake_route_heard(b);
    fake_route_say(b, WQ "ENDED 7 0 b\r\n" WQ "CREDIT 7 1 5 0 jobs.>\r\n");
    expect_part(fake_route_heard(b), "\r\nx\r\n");
    fake_route_say(b, WQ "ENDED 7 0 b\r\n" WQ "CREDIT 7 2 5 0 jobs.>\r\n");
    expect_part(fake_route_heard(b), "\r\ny\r\n");
}

Test(fair_queue, new_owner_learns_of_the_jobs_in_flight)
{
    struct fake_route *b;
    struct client *c;

    begin_with(TENANTS RULE("max_in_flight: 2"));
    c = worker_on(1, "jobs.>");
    say(publisher, JOB("a", "1") JOB("b", "2"));
    cr_expect_str_eq(jobs_of(c), "12");
    b = owner_elsewhere();
    expect_part(fake_route_heard(b), WQ "RUNS 1 0 a\r\n" WQ "RUNS 1 0 b\r\n");
    respond(c, 1);
    expect_part(fake_route_heard(b), WQ "ENDED 1 0 b\r\n");
}

Test(fair_queue, reload_applies_to_the_jobs_that_wait)
{
    begin_with(RULE(""));
    say(publisher, JOB("a", "1") JOB("a", "2") JOB("a", "3") JOB("b", "x"));
    configure(TENANTS RULE(""));
    cr_expect_str_eq(work_off(worker_on(1, "jobs.>")), "1x23");
}

Test(fair_queue, reload_without_the_option_frees_a_full_tenant)
{
    begin_with(TENANTS RULE("max_pending: 8192"));
    cr_expect_eq(offer("a", 40), 16);
    configure(RULE("max_pending: 8192"));
    say(join(0), "");
    cr_expect_eq(offer("a", 40), 16);
}
