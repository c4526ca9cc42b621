/* Work queues in a cluster, by what other nodes send and receive. */
#include "node/broker/cluster/membership.h"
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/features/work_queues/queue_cases.h"

#define WQ "MOD work_queues $G jobs.> w "

static void begin_cluster(void)
{
    cluster_open(2);
}

TestSuite(shared_queue, .init = begin_cluster, .fini = fixture_close);

/* Another node with the rule. The ranks decide in these tests: 3 is ready, and 1 is draining. */
static struct fake_route *node_with_rule(const char *name, const char *state)
{
    struct fake_route *n = fake_route_connects(name);

    n->version = NATTER_VERSION;
    fake_route_introduces_itself(n);
    fake_route_sayf(n, WQ "NODE %s\r\n", state);
    return n;
}

static void drain(void)
{
    membership_set_drained(&test_cluster, true);
    say(join(0), "");
}

Test(shared_queue, log_names_a_rule_that_only_another_node_has)
{
    fixture_keep_log();
    node_with_rule("b", "3 1");
    expect_part(fixture_log(), "work_queue.rule_missing account=$G subject=\"jobs.>\" group=\"w\"");
}

Test(shared_queue, owner_announces_the_group_and_not_its_workers)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct client *c;

    begin_with(RULE(""));
    expect_part(fake_route_heard(b), "RS+ $G jobs.> w 1\r\n");
    fake_route_say(b, "RMSG $G jobs.a | w 1\r\n1\r\n");
    c = worker_on(1, "jobs.a");
    cr_expect_str_eq(jobs_of(c), "1");
    cr_expect_str_empty(fake_route_heard(b));
    configure("");
    say(join(0), "");
    expect_part(fake_route_heard(b), "RS- $G jobs.> w\r\nRS+ $G jobs.a w 1\r\n");
}

Test(shared_queue, members_without_credit_get_jobs_only_while_there_is_no_worker)
{
    struct fake_route *b = fake_route_dials_in("b");

    begin_with(RULE(""));
    fake_route_say(b, "RS+ $G jobs.> w 5\r\n");
    say(publisher, JOB("a", "1"));
    expect_part(fake_route_heard(b), "RMSG $G jobs.a | w 1\r\n1\r\n");
    worker_on(0, "jobs.>");
    say(publisher, JOB("a", "2") JOB("a", "3") JOB("a", "4"));
    cr_expect_str_empty(fake_route_heard(b));
    cr_expect_eq(stats().depth, 2);
}

Test(shared_queue, owner_sends_as_many_jobs_as_the_total_allows)
{
    struct fake_route *b;

    begin_with(RULE(""));
    b = node_with_rule("b", "1 0");
    say(publisher, REQUEST("1") JOB("a", "2") JOB("b", "3"));
    fake_route_heard(b);
    fake_route_say(b, WQ "CREDIT 7 1 5 0 jobs.a\r\n");
    expect_part(fake_route_heard(b), " in 0 1\r\n1\r\n");
    fake_route_say(b, WQ "CREDIT 7 1 5 0 jobs.a\r\n");
    cr_expect_str_empty(fake_route_heard(b));
    fake_route_say(b, WQ "CREDIT 7 9 5 0 jobs.a\r\n");
    expect_part(fake_route_heard(b), "MMSG $G jobs.a work_queues w 7 0 0 ");
    fake_route_say(
        b, "MMSG $G jobs.a work_queues w 0 0 1 5 5 0 0 1\r\n2\r\n"); /* it may not receive it */
    cr_expect_str_empty(fake_route_heard(b));
    cr_expect(stats().depth == 2 && stats().is_owner);
}

Test(shared_queue, trace_names_the_node_of_the_worker)
{
    begin_with(RULE(""));
    fake_route_say(node_with_rule("b", "1 0"), WQ "CREDIT 7 1 5 0 jobs.a\r\n");
    expect_part(trace_job(""), "has sent the job to a worker at ");
}

Test(shared_queue, other_node_gives_credit_and_returns_what_it_has_no_room_for)
{
    struct fake_route *b;
    struct client *c;

    begin_with(RULE(""));
    b = node_with_rule("b", "3 1");
    drain();
    c = worker_on(1, "jobs.>");
    expect_part(fake_route_heard(b),
                text_of(WQ "CREDIT 1 1 %u 0 jobs.>\r\n", (unsigned)c->peer.cid));
    fake_route_say(b, "MMSG $G jobs.a work_queues w 1 0 0 5 0 0 in 0 1\r\n1\r\nMMSG $G jobs.a "
                      "work_queues w 1 0 0 6 0 0 0 1\r\n2\r\n");
    cr_expect_str_eq(jobs_of(c), "1");
    expect_part(fake_route_heard(b), "MMSG $G jobs.a work_queues w 0 0 0 ");
    respond(c, 0);
    expect_part(heard(publisher), "MSG in 9 2\r\nok\r\n");
    cr_expect_str_eq(fake_route_heard(b),
                     text_of(WQ "CREDIT 1 3 %u 0 jobs.>\r\n", (unsigned)c->peer.cid));
    say(c, "UNSUB 1\r\n");
    expect_part(fake_route_heard(b), WQ "LEFT 1 0\r\n");
}

Test(shared_queue, job_returns_if_its_worker_has_left_earlier_in_the_turn)
{
    struct fake_route *b;
    struct client *c;

    begin_with(RULE(""));
    b = node_with_rule("b", "3 1");
    drain();
    c = worker_on(1, "jobs.>");
    fake_route_say(b, "MMSG $G jobs.a work_queues w 1 0 0 5 0 0 0 1\r\n1\r\n");
    cr_expect_str_eq(jobs_of(c), "1");
    respond(c, 0);
    fixture.is_still = true;
    leave(c);
    fixture_carry_within_turn(1, 0);
    fixture.is_still = false;
    fake_route_say(b, "MMSG $G jobs.a work_queues w 1 0 0 6 0 0 0 1\r\n2\r\n");
    expect_part(fake_route_heard(b), "MMSG $G jobs.a work_queues w 0 0 0 ");
    cr_expect_eq(lost(LOSS_WORKER_GONE), 0);
}

Test(shared_queue, draining_owner_passes_on_its_jobs_and_announces_until_the_next_one_does)
{
    struct fake_route *b;
    const char *text;

    begin_with(RULE(""));
    say(publisher, JOB("a", "1"));
    pass(1);
    b = node_with_rule("b", "2 0");
    fake_route_heard(b);
    drain();
    text = fake_route_heard(b);
    expect_part(text, WQ "NODE 1 33\r\nMMSG $G jobs.a work_queues w 0 0 0 ");
    expect_part(text, " 1000000000 1 0 1\r\n1\r\n"); /* with JOB_CONFIRMED */
    pass(1);
    cr_expect_not(broker_drain_modules(fixture.shards[0], DRAIN_NODE));
    fake_route_say(b, WQ "NODE 3 1\r\n");
    cr_expect_null(strstr(fake_route_heard(b), "RS-"));
    pass(0.3);
    expect_part(fake_route_heard(b), "RS- $G jobs.> w\r\n");
    cr_expect(broker_drain_modules(fixture.shards[0], DRAIN_NODE));

    /* A late job from a third node needs another flush of the routes. */
    fake_route_say(node_with_rule("c", "0 0"),
                   "MMSG $G jobs.a work_queues w 0 0 0 5 0 1 0 1\r\n2\r\n");
    expect_part(fake_route_heard(b), " 1 0 1\r\n2\r\n");
    cr_expect_not(broker_drain_modules(fixture.shards[0], DRAIN_NODE));
    cr_expect(broker_drain_modules(fixture.shards[0], DRAIN_NODE));
}

Test(shared_queue, jobs_of_a_node_with_another_rule_stay_in_order_when_the_latency_varies)
{
    struct fake_route *b = natter_dials_in("b");

    begin_with(RULE(""));
    pass(1);
    fake_route_say(b, "MMSG $G jobs.a work_queues w 0 0 0 5 1000 1 0 1\r\n1\r\n"
                      "MMSG $G jobs.a work_queues w 0 0 0 6 9000 1 0 1\r\n2\r\n");
    cr_expect_str_eq(jobs_of(worker_on(0, "jobs.>")), "1");
}

Test(shared_queue, node_owns_the_queue_again_when_the_owner_is_out_of_reach)
{
    struct fake_route *b;
    struct client *c = worker_on(0, "jobs.>");

    begin_with(RULE(""));
    b = node_with_rule("b", "3 1");
    drain();
    cr_expect_not(stats().is_owner);
    fake_route_leaves(b);
    say(publisher, JOB("a", "1"));
    cr_expect_str_eq(jobs_of(c), "1");
}

/* Returns a ready node with a lower score than this one, which also reaches a third node. */
static struct fake_route *better_connected_node(void)
{
    for (char name = 'd';; name++) {
        struct fake_route *n = node_with_rule(text_of("%c", name), "3 0");

        fake_route_say(n, WQ "PEERS 2 0\r\n");
        if (stats().is_owner)
            return n;
        fake_route_leaves(n);
    }
}

Test(shared_queue, owner_with_a_broken_link_leaves_the_queue_to_a_better_connected_node)
{
    struct fake_route *other;
    const char *text;

    begin_with(RULE(""));
    other = better_connected_node();
    say(publisher, JOB("a", "1"));
    wait_for(4);
    cr_expect(stats().is_owner);
    wait_for(1.1);
    text = fake_route_heard(other);
    expect_part(text, WQ "NODE 2 ");
    expect_part(text, " 1\r\n1\r\n");
    node_with_rule("c", "2 0");
    expect_part(fake_route_heard(other), WQ "PEERS 2 0\r\n");
    cr_expect(stats().is_owner);
}

Test(shared_queue, node_with_a_broken_link_returns_requests_that_it_cannot_answer)
{
    struct fake_route *owner;
    struct client *c;

    begin_with(RULE(""));
    owner = better_connected_node();
    wait_for(5.1);
    c = worker_on(0, "jobs.>");
    fake_route_say(owner, "MMSG $G jobs.a work_queues w 1 3 0 5 0 4 far 0 1\r\n1\r\n");
    wait_for(0.03);
    expect_part(fake_route_heard(owner), "MMSG $G jobs.a work_queues w 0 0 8 ");
    fake_route_say(owner, "MMSG $G jobs.a work_queues w 1 3 0 6 0 4 in 0 1\r\n2\r\n");
    cr_expect_str_eq(jobs_of(c), "2");
}

Test(shared_queue, refused_request_is_offered_again_when_the_link_is_back)
{
    struct fake_route *b;

    begin_with(RULE(""));
    b = node_with_rule("b", "2 2");
    fake_route_say(
        b, WQ "CREDIT 7 9 5 0 jobs.a\r\nMMSG $G jobs.a work_queues w 0 0 1 5 0 0 in 0 1\r\n1\r\n");
    cr_expect_eq(stats().depth, 1);
    fake_route_say(b, WQ "PEERS 2 0\r\n");
    cr_expect_eq(stats().depth, 0);
}

static void send_request(struct fake_route *from, uint64_t sent_ms, char text)
{
    fake_route_sayf(from, "MMSG $G jobs.a work_queues w 0 0 0 %llu 0 0 in 0 1\r\n%c\r\n",
                    (unsigned long long)(sent_ms * CLOCK_NS_PER_MS), text);
}

Test(shared_queue, requests_that_were_stuck_in_transit_keep_their_order)
{
    struct fake_route *b;
    struct client *c;

    begin_with(RULE(""));
    c = worker_on(0, "jobs.>");
    b = node_with_rule("b", "2 0");
    send_request(b, 1000, '1');
    wait_for(3);
    send_request(b, 1100, '2');
    send_request(b, 3900, '3');
    send_request(b, 4000, '4');
    for (unsigned i = 0; i < 4; i++) {
        cr_assert_eq(jobs_of(c)[0], "1234"[i]);
        respond(c, i);
    }
}

/* The requests of 20 s arrive together, and the owner cannot tell how long they were in transit. */
Test(shared_queue, requests_from_a_hang_of_the_owner_delay_others_for_at_most_max_wait)
{
    struct fake_route *b;
    struct client *c;

    begin_with(RULE_WITH_WAIT("1s", ""));
    c = worker_on(0, "jobs.>");
    b = node_with_rule("b", "2 0");
    for (unsigned ms = 1000; ms < 21000; ms += 100)
        send_request(b, ms, '1');
    cr_assert_str_eq(jobs_of(c), "1");
    wait_for(1.1);
    send_request(b, 22100, '2');
    respond(c, 0);
    cr_expect_str_eq(jobs_of(c), "2");
    cr_expect_eq(lost(LOSS_JOB_EXPIRED), 199);
}

Test(shared_queue, requests_from_the_other_side_of_a_partition_expire_by_their_age)
{
    struct fake_route *b;
    struct client *c;

    begin_with(RULE_WITH_WAIT("3s", ""));
    c = worker_on(0, "jobs.>");
    wait_for(30);
    b = node_with_rule("b", "2 0");
    send_request(b, 20000, '1');
    fake_route_say(b, "MMSG $G jobs.a work_queues w 0 0 0 0 20000000000 1 in 0 1\r\n2\r\n");
    send_request(b, 20000, '3');
    for (unsigned i = 0; i < 2; i++) {
        cr_assert_eq(jobs_of(c)[0], "13"[i]);
        respond(c, i);
    }
    cr_expect_eq(lost(LOSS_JOB_EXPIRED), 1);
}

Test(shared_queue, node_that_has_hung_sends_no_job_into_a_route_that_may_be_dead)
{
    struct fake_route *b;

    begin_with(RULE(""));
    b = node_with_rule("b", "3 1");
    drain();
    fixture.now_ns += 20 * CLOCK_NS_PER_SEC;
    say(join(0), JOB("a", "1"));
    fake_route_leaves(b);
    cr_expect_eq(stats().depth, 1);
}

Test(shared_queue, jobs_from_another_node_keep_their_age_and_order)
{
    struct fake_route *b;

    begin_with(RULE_WITH_WAIT("2s", "max_in_flight: 9"));
    pass(5);
    b = node_with_rule("b", "1 0");
    say(publisher, JOB("a", "4"));
    fake_route_say(b,
                   "MMSG $G jobs.a work_queues w 0 0 0 1 3000000000 0 0 1\r\n1\r\nMMSG $G jobs.a "
                   "work_queues w 0 0 0 2 500 0 0 1\r\n2\r\n"
                   "MMSG $G jobs.a work_queues w 0 0 0 3 900 0 0 1\r\n3\r\n");
    cr_expect_str_eq(jobs_of(worker_on(0, "jobs.>")), "234");
    cr_expect_eq(lost(LOSS_JOB_EXPIRED), 1);
}

Test(shared_queue, connection_at_another_node_with_the_fewest_jobs_comes_first)
{
    struct fake_route *b;

    begin_with(RULE(""));
    b = node_with_rule("b", "2 0");
    fake_route_say(b, WQ "CREDIT 1 1 5 0 jobs.a\r\n" WQ "CREDIT 2 1 5 0 jobs.b\r\n" WQ
                         "CREDIT 3 1 6 0 jobs.b\r\n");
    say(publisher, JOB("a", "1") JOB("b", "2"));
    expect_part(fake_route_heard(b), "MMSG $G jobs.b work_queues w 3 ");
}

Test(shared_queue, workers_at_a_draining_node_come_last)
{
    struct client *c;

    begin_with(RULE("max_in_flight: 2"));
    fake_route_say(node_with_rule("b", "1 0"), WQ "CREDIT 1 2 5 0 jobs.a\r\n");
    c = worker_on(0, "jobs.>");
    say(publisher, JOB("a", "1") JOB("a", "2") JOB("a", "3"));
    cr_expect_str_eq(jobs_of(c), "12");
    cr_expect_eq(stats().depth, 0);
}

Test(shared_queue, draining_node_moves_each_worker_when_it_is_idle)
{
    struct client *busy = worker_on(1, "jobs.>");
    struct client *idle;

    begin_with(RULE(""));
    fake_route_dials_in("b");
    say(publisher, JOB("a", "1"));
    cr_assert_str_eq(jobs_of(busy), "1");
    idle = worker_on(1, "jobs.>");
    broker_drain_modules(fixture.shards[0], DRAIN_PORTS);
    say(publisher, JOB("a", "2"));
    wait_for(0.3);
    cr_expect(peer_is_ending(&idle->peer) && !peer_is_ending(&busy->peer));
    respond(busy, 0);
    wait_for(0.3);
    cr_expect(peer_is_ending(&busy->peer));
    cr_expect_eq(stats().depth, 1);
}

Test(shared_queue, job_waits_for_the_subscription_of_its_requester_at_a_third_node)
{
    struct fake_route *b, *third;
    struct client *c;

    begin_with(RULE(""));
    b = node_with_rule("b", "3 1");
    third = node_with_rule("c", "2 0");
    drain();
    c = worker_on(1, "jobs.>");
    fake_route_say(b, "MMSG $G jobs.a work_queues w 1 0 0 5 0 4 far 0 1\r\n1\r\n");
    cr_expect_str_empty(jobs_of(c));
    fake_route_say(third, "RS+ $G far\r\n");
    wait_for(0.01);
    cr_expect_str_eq(jobs_of(c), "1");
}

Test(shared_queue, cancelled_request_holds_up_other_jobs_only_for_a_round_trip)
{
    struct client *c = worker_on(1, "jobs.>");
    struct fake_route *b;

    begin_with(RULE("max_in_flight: 9"));
    b = node_with_rule("b", "2 0");
    wait_for(0.6);
    fake_route_heard(b);
    fake_route_say(b, "MMSG $G jobs.a work_queues w 0 0 0 5 0 4 gone 0 1\r\n1\r\n"
                      "MMSG $G jobs.a work_queues w 0 0 0 6 0 0 0 1\r\n2\r\n");
    wait_for(0.01);
    expect_part(fake_route_heard(b), "PING\r\n");
    cr_expect_str_empty(jobs_of(c));
    fake_route_say(b, "MMSG $G jobs.a work_queues w 0 0 0 7 0 4 far 0 1\r\n3\r\nPONG\r\n");
    wait_for(0.01);
    cr_expect_str_eq(jobs_of(c), "12", "the third job needs a later round trip");
}

Test(shared_queue, requesters_that_have_left_hold_up_other_jobs_only_once)
{
    struct client *c = worker_on(1, "jobs.>");
    struct fake_route *b;

    begin_with(RULE("max_in_flight: 9"));
    b = node_with_rule("b", "2 0");
    fake_route_say(b, "MMSG $G jobs.a work_queues w 0 0 0 5 0 4 gone 0 1\r\n1\r\n");
    wait_for(0.3);
    fake_route_say(b, "RS+ $G far\r\nMMSG $G jobs.a work_queues w 0 0 0 6 0 4 far 0 1\r\n2\r\n");
    wait_for(0.1);
    fake_route_say(b, "RS- $G far\r\nMMSG $G jobs.a work_queues w 0 0 0 7 0 0 0 1\r\n3\r\n");
    wait_for(0.15);
    cr_expect_str_eq(jobs_of(c), "123");
}

Test(shared_queue, request_behind_that_of_a_departed_caller_still_waits_for_its_inbox)
{
    struct client *c = worker_on(1, "jobs.>");
    struct fake_route *b;

    begin_with(RULE("max_in_flight: 9"));
    b = node_with_rule("b", "2 0");
    fake_route_say(b, "MMSG $G jobs.a work_queues w 0 0 0 5 0 4 gone 0 1\r\n1\r\n");
    wait_for(0.4);
    fake_route_say(b, "MMSG $G jobs.a work_queues w 0 0 0 6 0 4 far 0 1\r\n2\r\n");
    wait_for(0.15);
    cr_expect_str_eq(jobs_of(c), "1");
    fake_route_say(node_with_rule("c", "2 0"), "RS+ $G far\r\n");
    wait_for(0.01);
    cr_expect_str_eq(jobs_of(c), "2");
}

/* Returns the flags of the job in <text>, as they would come back from the other node. */
static const char *flags_of_job(const char *text)
{
    char flags[32];

    cr_assert_not_null(text = strstr(text, "MMSG "));
    cr_assert_eq(sscanf(text, "MMSG $G jobs.a work_queues w %*s %*s %*s %*s %*s %31s", flags), 1);
    return text_of("%s", flags);
}

Test(shared_queue, job_of_a_worker_without_echo_keeps_its_publisher_on_routes)
{
    struct client *c = join_saying(1, "{\"echo\":false}");
    struct fake_route *b;
    const char *flags;

    begin_with(RULE(""));
    b = node_with_rule("b", "3 1");
    drain();
    say(c, "SUB jobs.> w 1\r\n" JOB("a", "1"));
    flags = flags_of_job(fake_route_heard(b));
    fake_route_sayf(b, "MMSG $G jobs.a work_queues w 1 0 0 5 0 %s 0 1\r\n1\r\n", flags);
    cr_expect_str_empty(jobs_of(c));
    cr_expect_str_eq(flags_of_job(fake_route_heard(b)), flags);
}

Test(shared_queue, member_without_credit_at_a_node_with_the_rule_gets_a_waiting_job_once)
{
    struct fake_route *b;

    begin_with(RULE(""));
    b = node_with_rule("b", "2 0");
    say(publisher, JOB("a", "1"));
    fake_route_say(b, "RS+ $G jobs.a w 1\r\n");
    wait_for(1.1);
    expect_part(fake_route_heard(b), "RMSG $G jobs.a | w w 1\r\n1\r\n");
    fake_route_say(b, "MMSG $G jobs.a work_queues w 0 0 0 5 0 2 0 1\r\n1\r\n");
    wait_for(1.1);
    cr_expect_eq(stats().depth, 1);
}

Test(shared_queue, waiting_job_does_not_reach_the_plain_subscribers_of_a_nats_server_again)
{
    struct fake_route *b = fake_route_dials_in("b");

    begin_with(RULE(""));
    fake_route_say(b, "RS+ $G jobs.a\r\n");
    say(publisher, JOB("a", "1") JOB("b", "2"));
    fake_route_heard(b);
    fake_route_say(b, "RS+ $G jobs.> w 1\r\n");
    wait_for(1.1);
    expect_part(fake_route_heard(b), "RMSG $G jobs.b | w 1\r\n");
    cr_expect_eq(stats().depth, 1);
}

Test(shared_queue, interest_of_a_former_owner_is_no_member_until_it_has_settled)
{
    struct fake_route *b;

    begin_with(RULE(""));
    b = node_with_rule("b", "1 1");
    fake_route_say(b, "RS+ $G jobs.> w 1\r\n");
    wait_for(1);
    fake_route_say(b, WQ "NODE 1 0\r\n"); /* RS- would follow, unless it has a real member */
    say(publisher, JOB("a", "1"));
    cr_expect_eq(stats().depth, 1);
    wait_for(1.1);
    expect_part(fake_route_heard(b), "RMSG $G jobs.a ");
}

Test(shared_queue, depth_includes_the_jobs_that_wait_for_an_inbox)
{
    begin_with(RULE(""));
    fake_route_say(node_with_rule("b", "1 0"),
                   "MMSG $G jobs.a work_queues w 0 0 0 5 0 4 unknown 0 1\r\n1\r\n");
    cr_expect_eq(stats().depth, 1);
}

Test(isolated_queue, node_whose_daemon_is_down_is_ready_only_when_it_meets_another,
     .fini = fixture_close)
{
    fixture_open(1);
    cluster_options(&fixture.options);
    name_lookupd(ip_of("d"), 4160);
    cr_assert(cluster_begin());
    configure(RULE(""));
    wait_for(60);
    cr_expect_not(test_cluster.admission.is_ready);
    fake_route_say(node_with_rule("b", "3 1"), "PONG\r\n");
    wait_for(1);
    cr_expect(test_cluster.admission.is_ready);
}

Test(isolated_queue, node_waits_until_it_reaches_a_ready_node_if_the_daemon_lists_any,
     .fini = fixture_close)
{
    struct fake_route *daemon;

    fixture_open(1);
    cluster_options(&fixture.options);
    fixture.options.cluster_ping_max = 1000;
    name_lookupd(ip_of("d"), 4160);
    cr_assert(cluster_begin());
    configure(RULE(""));
    daemon = fake_route_is_reached("d");
    daemon->more = ",\"lookupd\":true,\"lists_ready\":true";
    fake_route_introduces_itself(daemon);
    fake_route_say(daemon, "PONG\r\n");
    fake_route_say(fake_route_dials_in("s"), "PONG\r\n"); /* a nats-server has no jobs */
    wait_for(60);
    cr_expect_not(test_cluster.admission.is_ready);
    fake_route_say(node_with_rule("b", "3 1"), "PONG\r\n");
    wait_for(1);
    cr_expect(test_cluster.admission.is_ready);
}
