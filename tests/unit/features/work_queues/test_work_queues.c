/* Work queues at one node, by what publishers and workers send and receive. */
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/features/work_queues/queue_cases.h"
#include "tests/unit/support/out_of_memory.h"

static void begin(void)
{
    fixture_open(3);
}

TestSuite(work_queue, .init = begin, .fini = fixture_close);

Test(work_queue, jobs_wait_in_order_until_a_worker_has_room)
{
    begin_with(RULE("max_in_flight: 2"));
    for (unsigned shard = 0; shard < 3; shard++) {
        struct client *c;

        reply_count = 0;
        say(publisher, JOB("a", "1") JOB("b", "2") JOB("a", "3"));
        cr_expect_eq(stats().depth, 3);
        cr_expect_geq(fixture.shards[SHARD_HOME]->waiting_bytes, stats().bytes);
        c = worker_on(shard, "jobs.>");
        cr_expect_str_eq(jobs_of(c), "12");
        respond(c, 1);
        cr_expect_str_eq(jobs_of(c), "3");
        respond(c, 0);
        respond(c, 2);
        leave(c);
    }
    cr_expect(stats().finished == 9 && stats().received == 9 && stats().in_flight == 0);
    cr_expect_eq(usage_lost_total(&fixture.broker.losses), 0);
}

Test(work_queue, request_waits_and_gets_all_responses)
{
    struct client *c;

    begin_with(RULE(""));
    say(publisher, REQUEST("1"));
    cr_expect_str_empty(heard(publisher));
    c = worker_on(2, "jobs.>");
    cr_expect_str_eq(jobs_of(c), "1");
    say(c, "PUB " JOB_REPLY_PREFIX "12345 2\r\nno\r\n");
    respond(c, 0);
    respond(c, 0);
    cr_expect_str_eq(heard(publisher), "MSG in 9 2\r\nok\r\nMSG in 9 2\r\nok\r\n");
    cr_expect(stats().finished == 1 && usage_lost_total(&fixture.broker.losses) == 0);
}

Test(work_queue, large_job_with_headers_crosses_shards)
{
    struct client *c = worker_on(2, "jobs.>");
    struct client *old = join_saying(2, "{\"verbose\":false}");

    begin_with(RULE("max_in_flight: 2"));
    say_large(publisher, "jobs.a", 'x', 100000);
    cr_expect_gt(heard_bytes(c).len, 100000);
    say(publisher, "HPUB jobs.a 12 13\r\nNATS/1.0\r\n\r\n1\r\n");
    expect_part(heard(c), " 12 13\r\nNATS/1.0\r\n\r\n1\r\n");
    say(old, "SUB jobs.> w 1\r\n");
    say(publisher, "HPUB jobs.a 12 13\r\nNATS/1.0\r\n\r\n2\r\n");
    cr_expect_str_eq(jobs_of(old), "2");
}

Test(work_queue, jobs_in_flight_keep_no_payload_and_return_whole)
{
    begin_with(RULE("max_in_flight: 9"));
    for (unsigned shard = 0; shard < 3; shard += 2) {
        struct client *c;

        for (unsigned i = 0; i < 2; i++)
            say_large(publisher, "jobs.a", 'x', 100000);
        for (unsigned i = 0; i < 2; i++) { /* the second job returns from the first worker */
            c = join(shard);
            say(c, "SUB jobs.> w 1\r\nUNSUB 1 1\r\n");
            cr_expect_eq(heard_bytes(c).len / 100000, 1);
        }
    }
    cr_expect_eq(stats().in_flight, 4);
    cr_expect_lt(fixture.shards[SHARD_HOME]->waiting_bytes, 10000);
}

/* Four of its numbers would tell a worker the reply subjects that other accounts will get. */
Test(work_queue, reply_subjects_do_not_reveal_the_random_numbers_of_the_shard)
{
    struct client *c = worker_on(0, "jobs.>");
    struct random before;

    begin_with(RULE(""));
    before = fixture.shards[0]->random;
    say(publisher, JOB("a", "1"));
    cr_expect_str_eq(jobs_of(c), "1");
    cr_expect_arr_eq(&before, &fixture.shards[0]->random, sizeof before);
}

/* An HTTP reader has no other way. */
Test(work_queue, user_with_permissions_can_respond_on_another_connection)
{
    struct client *c;

    configure("accounts { A { users: [ {user: pub, password: x}, {user: ann, password: x, "
              "permissions: {publish: \"_INBOX.>\"}} ]\n" RULE("") "} }");
    publisher = join_as(0, "pub");
    c = join_as(1, "ann");
    say(c, "SUB jobs.> w 1\r\n");
    say(publisher, "SUB _INBOX.a 9\r\nPUB jobs.a _INBOX.a 1\r\n1\r\n");
    cr_assert_str_eq(jobs_of(c), "1");
    respond(join_as(2, "ann"), 0);
    cr_expect_str_eq(heard(publisher), "MSG _INBOX.a 9 2\r\nok\r\n");
    cr_expect_eq(stats().finished, 1);
}

Test(work_queue, other_subscribers_and_groups_get_each_message_at_once)
{
    struct client *c = join(0);

    begin_with(RULE(""));
    say(c, "SUB jobs.a 1\r\nSUB jobs.a audit 2\r\nSUB mail w 3\r\n");
    say(publisher, JOB("a", "1") "PUB mail 1\r\n2\r\n");
    cr_expect_str_eq(heard(c),
                     "MSG jobs.a 1 1\r\n1\r\nMSG jobs.a 2 1\r\n1\r\nMSG mail 3 1\r\n2\r\n");
    cr_expect_eq(stats().depth, 1);
}

Test(work_queue, job_without_a_fitting_worker_holds_up_no_other)
{
    struct client *narrow = worker_on(0, "jobs.b");

    begin_with(RULE(""));
    say(publisher, JOB("a", "1") JOB("b", "2") JOB("a", "3") JOB("b", "4"));
    cr_expect_str_eq(jobs_of(narrow), "2");
    cr_expect_str_eq(jobs_of(worker_on(1, ">")), "1");
    respond(narrow, 0);
    cr_expect_str_eq(jobs_of(narrow), "4");
    cr_expect_eq(stats().depth, 1);
}

Test(work_queue, worker_without_echo_leaves_its_own_jobs_to_others)
{
    const char *connects[] = {"{\"echo\":false}",
                              "{\"echo\":false,\"headers\":true,\"publish_acks\":true}"};

    begin_with(RULE("max_in_flight: 9"));
    for (unsigned i = 0; i < 4; i++) {
        struct client *own = join_saying(i % 2, connects[i / 2]);
        struct client *other;

        say(own, JOB("a", "1") "SUB jobs.> w 1\r\n" JOB("a", "2"));
        say(publisher, JOB("a", "3"));
        cr_expect_str_eq(jobs_of(own), "3");
        other = worker_on(0, "jobs.>");
        cr_expect_str_eq(jobs_of(other), "12");
        leave(own);
        leave(other);
    }
}

Test(work_queue, permissions_hold_for_jobs_and_responses)
{
    struct client *ann, *bob;

    configure(
        "accounts { A { users: [ {user: pub, password: x}, {user: ann, password: x, permissions: "
        "{publish: in, subscribe: {deny: jobs.secret}}}, {user: bob, password: x, permissions: "
        "{allow_responses: true}} ]\n" RULE("") "} }");
    publisher = join_as(0, "pub");
    ann = join_as(1, "ann");
    bob = join_as(2, "bob");
    say(ann, "SUB jobs.> w 1\r\n");
    say(publisher,
        "SUB * 9\r\nPUB jobs.secret in 1\r\n1\r\n" REQUEST("2") "PUB jobs.a admin 1\r\n3\r\n");
    cr_expect_str_eq(jobs_of(ann), "2");
    respond(bob, 0);
    cr_expect_str_empty(heard(publisher));
    respond(ann, 0);
    cr_expect_str_eq(heard(publisher), "MSG in 9 2\r\nok\r\n");
    cr_expect_str_eq(jobs_of(ann), "3");
    respond(ann, 1);
    cr_expect_str_empty(heard(publisher));
    cr_expect_eq(lost(LOSS_PUBLISH_DENIED), 2);
    say(bob, "SUB jobs.> w 1\r\n");
    cr_expect_str_eq(jobs_of(bob), "1");
    respond(bob, 2);
    cr_expect_str_eq(heard(publisher), "MSG in 9 2\r\nok\r\n");
}

#define ANN_WITH(permissions)                                                                      \
    "accounts { A { users: [ {user: pub, password: x}, {user: ann, password: x" permissions        \
    "} ]\n" RULE("") "} }"

Test(work_queue, job_returns_if_its_worker_loses_the_permission_while_it_is_on_its_way)
{
    struct client *ann, *other;

    configure(ANN_WITH(""));
    publisher = join_as(0, "pub");
    ann = join_as(1, "ann");
    other = join_as(2, "pub");
    say(ann, "SUB jobs.> w 1\r\n");
    fixture.is_still = true;
    say(publisher, JOB("secret", "1"));
    cr_assert_eq(stats().in_flight, 1);
    configure(ANN_WITH(", permissions: {subscribe: {deny: jobs.secret}}"));
    fixture.is_still = false;
    cr_expect_str_empty(jobs_of(ann));
    say(other, "SUB jobs.> w 1\r\n");
    cr_expect_str_eq(jobs_of(other), "1");
}

Test(work_queue, trace_names_the_worker_of_a_job)
{
    begin_with(RULE(""));
    for (unsigned shard = 0; shard < 3; shard++) {
        struct client *c = worker_on(shard, "jobs.>");

        expect_part(trace_job(""), text_of("Z\",\"kind\":0,\"cid\":%llu,\"sub\":\"jobs.>\"",
                                           (unsigned long long)c->peer.cid));
        expect_part(heard(c), "HMSG jobs.a 1 ");
    }
    expect_part(trace_job(""), "keeps the job until a worker has room");
}

Test(work_queue, trace_shows_that_a_job_waits_or_is_lost)
{
    begin_with(RULE("max_pending: 300"));
    expect_part(trace_job("Nats-Trace-Only: true\r\n"), "would keep the job but has no worker");
    cr_expect_eq(stats().depth, 0);
    expect_part(trace_job(""), "keeps the job but has no worker");
    expect_part(trace_job(""), "\"reason\":\"work_queue_full\"");
}

Test(work_queue, request_from_another_account_waits_and_is_answered)
{
    struct client *c;

    configure("accounts { A { users: [ {user: ann, password: x} ], exports: [ {service: "
              "\"jobs.>\"} ]\n" RULE_WITH_WAIT(
                  "5m", "") "}\nB { users: [ {user: bob, password: x} ], imports: [ "
                            "{service: {account: A, subject: \"jobs.>\"}} ] } }");
    publisher = join_as(1, "bob");
    c = join_as(2, "ann");
    say(publisher, "SUB in 9\r\n" REQUEST("1"));
    wait_for(200); /* longer than other requests wait for a response */
    heard(publisher);
    say(c, "SUB jobs.> w 1\r\n");
    cr_assert_eq(strlen(jobs_of(c)), 1);
    respond(c, 0);
    cr_expect_str_eq(heard(publisher), "MSG in 9 2\r\nok\r\n");
}

Test(work_queue, own_rule_of_an_account_also_covers_its_service_imports)
{
    struct client *c;

    configure("accounts { AUDIT { exports: [ {service: \"jobs.>\"} ] }\n"
              "B { users: [ {user: bob, password: x} ]\n"
              "imports: [ {service: {account: AUDIT, subject: \"jobs.>\"}} ]\n" RULE("") "} }");
    say(join_as(1, "bob"), JOB("a", "1"));
    c = join_as(2, "bob");
    say(c, "SUB jobs.> w 1\r\n");
    cr_expect_str_eq(jobs_of(c), "1");
}

Test(work_queue, jobs_beyond_the_maximum_of_unsub_return_in_order)
{
    struct client *c = worker_on(2, "jobs.>");

    begin_with(RULE("max_in_flight: 9"));
    say(c, "UNSUB 1 2\r\n");
    say(publisher, REQUEST("1") JOB("a", "2") JOB("a", "3") JOB("a", "4") JOB("a", "5"));
    cr_expect_str_eq(jobs_of(c), "12");
    cr_expect_str_eq(jobs_of(worker_on(0, "jobs.>")), "345");
    respond(c, 0); /* without a subscription, as in a drain */
    cr_expect_str_eq(heard(publisher), "MSG in 9 2\r\nok\r\n");
    cr_expect_eq(stats().handed_over, 5);
}

Test(work_queue, worker_that_leaves_loses_only_the_jobs_that_it_has_got)
{
    struct client *c = worker_on(2, "jobs.>");
    struct client *near = join(0);

    begin_with(RULE("max_in_flight: 2, dead_letter: in"));
    say(publisher, REQUEST("1"));
    cr_expect_str_eq(jobs_of(c), "1");
    fixture.is_still = true;
    say(near, JOB("a", "2"));
    leave(c);
    fixture.is_still = false;
    fixture_carry();
    cr_expect_str_empty(heard(publisher), "the job may have run");
    cr_expect_str_eq(jobs_of(worker_on(1, "jobs.>")), "2");
    cr_expect_eq(lost(LOSS_WORKER_GONE), 1);
}

Test(work_queue, jobs_of_a_worker_that_reconnects_are_abandoned_until_a_response_or_max_work)
{
    struct client *c = worker_on(1, "jobs.>");

    begin_with(RULE("max_in_flight: 2, max_work: 10s"));
    say(publisher, "PUB jobs.a r.1 1\r\n1\r\nPUB jobs.a r.2 1\r\n2\r\nPUB jobs.a r.1 1\r\n3\r\n");
    cr_expect_str_eq(jobs_of(c), "12");
    leave(c);
    c = worker_on(1, "jobs.>");
    cr_expect_str_eq(jobs_of(c), "3");
    cr_expect_eq(stats().in_flight, 1);
    cr_expect_eq(stats().abandoned, 2);

    say(c, "PUB r.1 0\r\n\r\n");
    cr_expect_eq(stats().in_flight, 0, "its own job comes first");
    say(c, "PUB r.1 0\r\n\r\n");
    cr_expect_eq(stats().abandoned, 1);
    pass(10.1);
    cr_expect_eq(stats().abandoned, 0);
    cr_expect_eq(stats().finished, 1);
    cr_expect_eq(stats().timed_out, 0);
    cr_expect_eq(lost(LOSS_WORKER_GONE), 2);
}

Test(work_queue, room_returns_after_max_work_only_to_a_worker_that_answers_a_ping)
{
    struct client *c = worker_on(0, "jobs.>");

    begin_with(RULE("max_work: 2s"));
    fixture_keep_log();
    say(publisher, REQUEST("1") JOB("a", "2"));
    pass(1.9);
    cr_expect_str_eq(jobs_of(c), "1");
    pass(0.2);
    fixture_carry();
    expect_part(heard(c), "PING");
    cr_expect_eq(stats().depth, 1);
    say(c, "PONG\r\n");
    cr_expect_str_eq(jobs_of(c), "2");
    cr_expect_null(strstr(heard(publisher), "503"));
    respond(c, 0);
    expect_part(heard(publisher), "MSG in 9 2\r\nok\r\n");
    expect_part(fixture_log(), "work_queue.no_response");
    cr_expect_eq(stats().timed_out, 1);
}

Test(work_queue, requester_and_dead_letters_learn_of_full_and_expired)
{
    struct client *dead = join(2);

    begin_with(RULE_WITH_WAIT("2s", "max_pending: 300, dead_letter: dead"));
    say(dead, "SUB dead 1\r\n");
    say(publisher, REQUEST("1") REQUEST("2"));
    wait_for(0.01);
    expect_part(heard(publisher), "503\r\nNats-Job-Lost: work_queue_full\r\n");
    expect_part(heard(dead),
                "Subject: jobs.a\r\nNats-Unrouted-Reason: work_queue_full\r\n\r\n2\r\n");
    pass(2.1);
    fixture_carry();
    expect_part(heard(publisher), "503\r\nNats-Job-Lost: job_expired\r\n");
    expect_part(heard(dead), "job_expired\r\n\r\n1\r\n");
}

Test(work_queue, queue_stops_growing_while_the_memory_is_full)
{
    begin_with(RULE(""));
    for (int i = 0; i < 20; i++)
        say_large(publisher, "jobs.a", 'x', 60000);
    fixture.shards[SHARD_HOME]->memory.is_full = true;
    wait_for(0.6);
    say(publisher, REQUEST("1"));
    expect_part(heard(publisher), "503\r\nNats-Job-Lost: work_queue_full\r\n");
    cr_expect_eq(lost(LOSS_WORK_QUEUE_FULL), 1, "the earlier jobs stay");
    fixture.shards[SHARD_HOME]->memory.is_full = false;
    wait_for(0.6);
    say(publisher, REQUEST("2"));
    cr_expect_str_eq(heard(publisher), "");
}

Test(work_queue, log_says_when_no_worker_has_subscribed_to_an_expired_job)
{
    begin_with(RULE_WITH_WAIT("1s", ""));
    worker_on(0, "jobs.a");
    fixture_keep_log();
    say(publisher, JOB("a", "1") JOB("a", "2"));
    pass(1.1);
    cr_expect_eq(lost(LOSS_JOB_EXPIRED), 1);
    say(publisher, JOB("b", "3"));
    pass(1.1);
    expect_part(fixture_log(), "work_queue.no_worker account=$G subject=\"jobs.b\" group=\"w\"");
}

Test(work_queue, dead_letters_do_not_circle)
{
    begin_with("work_queues: [ {subject: jobs.a, group: w, max_wait: 1s, dead_letter: jobs.b}\n"
               "{subject: jobs.b, group: w, max_wait: 1s, dead_letter: jobs.a} ]");
    say(publisher, JOB("a", "1"));
    pass(10);
    cr_expect_eq(lost(LOSS_JOB_EXPIRED), 2);
}

Test(work_queue, reload_keeps_the_jobs_and_a_removed_rule_releases_them)
{
    struct client *c = worker_on(2, "jobs.>");

    begin_with(RULE(""));
    say(publisher, REQUEST("1") JOB("a", "2") JOB("a", "3"));
    cr_expect_str_eq(jobs_of(c), "1");
    configure(RULE("max_in_flight: 2"));
    cr_expect_str_eq(jobs_of(c), "2");
    configure("");
    cr_expect_str_eq(heard(c), "MSG jobs.a 1 1\r\n3\r\n");
    respond(c, 0);
    cr_expect_str_eq(heard(publisher), "MSG in 9 2\r\nok\r\n");
    respond(c, 1);
    cr_expect_eq(usage_lost_total(&fixture.broker.losses), 0);
}

Test(work_queue, last_node_hands_out_jobs_and_reports_the_rest_before_it_closes_clients)
{
    struct client *c = worker_on(0, "jobs.>");

    begin_with(RULE(""));
    say(publisher, JOB("a", "1") JOB("a", "2") REQUEST("3"));
    cr_expect_str_eq(jobs_of(c), "1");
    broker_drain_modules(fixture.shards[0], DRAIN_PORTS);
    cr_expect_not(broker_drain_modules(fixture.shards[0], DRAIN_CLIENTS));
    respond(c, 0);
    cr_expect_str_eq(jobs_of(c), "2");
    broker_drain_modules(fixture.shards[0], DRAIN_CLOSING);
    fixture_carry();
    expect_part(heard(publisher), "Nats-Job-Lost: shutdown");
}

Test(work_queue, response_to_a_shared_reply_subject_ends_only_a_job_of_its_worker)
{
    struct client *first = worker_on(0, "jobs.>");
    struct client *second;

    begin_with(RULE(""));
    second = worker_on(2, "jobs.>");
    say(publisher, REQUEST("1") REQUEST("2") REQUEST("3") REQUEST("4"));
    cr_expect_str_eq(jobs_of(first), "1");
    cr_expect_str_eq(jobs_of(second), "2");
    respond(second, 1);
    cr_expect_str_empty(jobs_of(first));
    cr_expect_str_eq(jobs_of(second), "3");
    respond(first, 0);
    cr_expect_str_eq(jobs_of(first), "4");
}

Test(work_queue, worker_that_passes_the_reply_subject_on_has_finished)
{
    struct client *c = worker_on(2, "jobs.>");

    begin_with(RULE("max_in_flight: 2"));
    say(publisher, REQUEST("1") JOB("a", "2"));
    cr_assert_str_eq(jobs_of(c), "12");
    sayf(c, "PUB next %s 0\r\n\r\nPUB next %s 0\r\n\r\n", replies[0], replies[1]);
    cr_expect(stats().finished == 2 && usage_lost_total(&fixture.broker.losses) == 0);
}

Test(work_queue, job_that_returns_after_a_response_of_somebody_else_is_not_lost)
{
    struct client *c = worker_on(2, "jobs.>");
    struct client *near = join(0);

    begin_with(RULE(""));
    fixture.is_still = true;
    say(near, "PUB jobs.a _INBOX.a 1\r\n1\r\n");
    say(near, "PUB _INBOX.a 0\r\n\r\n");
    leave(c);
    fixture.is_still = false;
    cr_expect_str_eq(jobs_of(worker_on(1, "jobs.>")), "1");
}

Test(work_queue, connection_with_the_fewest_jobs_comes_first)
{
    struct client *services[3];

    begin_with("work_queues: [ {subject: \"jobs.*\", group: w, max_wait: 30s}\n"
               "{subject: \"jobs.c.d\", group: w, max_wait: 30s} ]");
    for (unsigned i = 0; i < 3; i++) {
        services[i] = worker_on(i, "jobs.a");
        say(services[i], "SUB jobs.b w 2\r\nSUB jobs.c.d w 3\r\n");
    }
    say(publisher, JOB("a", "1") JOB("b", "2") JOB("c.d", "3"));
    for (unsigned i = 0; i < 3; i++)
        cr_expect_eq(strlen(jobs_of(services[i])), 1);
}

Test(work_queue, worker_with_a_slow_job_comes_after_an_idle_one)
{
    struct client *slow = worker_on(0, "jobs.>");
    struct client *idle;

    begin_with(RULE("max_work: 1s"));
    say(publisher, JOB("a", "1"));
    wait_for(1.1);
    say(slow, "PONG\r\n");
    idle = worker_on(0, "jobs.>");
    say(publisher, JOB("a", "2"));
    cr_expect_str_eq(jobs_of(idle), "2");
}

#define WITH_TTL(reply) "HPUB jobs.a " reply " 28 29\r\nNATS/1.0\r\nNatter-TTL: 4s\r\n\r\n1\r\n"

Test(work_queue, job_expires_by_its_header_also_behind_others)
{
    begin_with(RULE("dead_letter: in"));
    say(publisher, JOB("a", "0") WITH_TTL("x"));
    wait_for(3.9);
    cr_expect_eq(stats().depth, 2);
    wait_for(0.7);
    cr_expect_eq(stats().depth, 1);
    expect_part(heard(publisher), "Nats-Unrouted-Reason: job_expired");
}

Test(work_queue, request_does_not_start_if_its_response_would_come_too_late)
{
    struct client *c = worker_on(0, "jobs.>");

    begin_with(RULE(""));
    say(publisher, WITH_TTL("in") WITH_TTL("in") WITH_TTL("in"));
    for (unsigned i = 0; i < 2; i++) {
        cr_assert_eq(strlen(jobs_of(c)), 1);
        wait_for(1.5);
        respond(c, i);
    }
    cr_expect_str_empty(jobs_of(c));
    expect_part(heard(publisher), "Nats-Job-Lost: job_expired");
}

Test(work_queue, request_ends_when_its_inbox_has_had_no_subscriber_for_five_seconds)
{
    begin_with(RULE("dead_letter: in"));
    say(publisher, "PUB jobs.a _INBOX.back 1\r\n1\r\nPUB jobs.a _INBOX.gone 1\r\n2\r\n"
                   "PUB jobs.a results 1\r\n3\r\n" JOB("a", "4"));
    wait_for(4.9);
    cr_expect_eq(stats().depth, 4);
    say(join(2), "SUB _INBOX.back 1\r\n");
    wait_for(1.2);
    cr_expect_eq(stats().depth, 3);
    expect_part(heard(publisher), "requester_gone\r\n\r\n2\r\n");
}

Test(work_queue, request_of_a_pod_that_has_gone_ends_too)
{
    begin_with(RULE("dead_letter: in"));
    say(publisher, "PUB jobs.a _REPLY.web.gone 1\r\n1\r\n");
    wait_for(6.1);
    expect_part(heard(publisher), "requester_gone");
}

Test(work_queue, full_queue_slows_down_publishers_only_while_it_advances)
{
    worker_on(2, "jobs.>");
    begin_with(RULE("max_pending: 1000"));
    say(publisher, JOB("a", "1") JOB("a", "2") JOB("a", "3") JOB("a", "4"));
    wait_for(0.01);
    fixture.keeps_holds = true;
    say_large(publisher, "jobs.a", 'x', 130000);
    cr_expect_eq(held_ms(&publisher->peer), 11);
    wait_for(1);
    say_large(publisher, "jobs.a", 'x', 130000);
    cr_expect_eq(held_ms(&publisher->peer), 0);
}

Test(work_queue, waiting_jobs_go_to_a_member_behind_a_leaf_node)
{
    struct leaf *leaf;

    fake_leafs_begin();
    begin_with(RULE(""));
    say(publisher, JOB("a", "1"));
    leaf = fake_leaf_joins("west");
    fake_leaf_say(leaf, "LS+ jobs.> w 1\r\n");
    wait_for(1);
    expect_part(fake_leaf_heard(leaf), "LMSG jobs.a | w 1\r\n1\r\n");
    cr_expect_eq(stats().depth, 0);
}

/* The member behind the hub may be another queue without workers, which would do the same. */
Test(work_queue, job_from_a_hub_that_is_a_nats_server_does_not_go_back)
{
    struct leaf *hub;

    fake_leafs_begin();
    begin_with(RULE(""));
    hub = fake_hub_accepts("");
    fake_leaf_say(hub, "LS+ jobs.> w 1\r\nLMSG jobs.a | w 1\r\n1\r\n");
    wait_for(1.1);
    cr_expect_null(strstr(fake_leaf_heard(hub), "LMSG"));
    cr_expect_str_eq(jobs_of(worker_on(1, "jobs.>")), "1");
}

Test(work_queue, worker_that_must_move_gets_jobs_for_30_seconds_and_goes_when_it_is_idle)
{
    begin_with(RULE("max_in_flight: 3"));
    fixture.broker.is_drained = true;
    for (unsigned shard = 0; shard < 3; shard++) {
        struct client *c = worker_on(shard, "jobs.>");
        struct client *next;

        reply_count = 0;
        say(publisher, REQUEST("1"));
        client_move_away(c);
        say(publisher, JOB("a", "2"));
        wait_for(31);
        cr_assert_str_eq(jobs_of(c), "12");
        heard(publisher);
        say(publisher, JOB("a", "3"));
        respond(c, 1);
        cr_assert_not(peer_is_ending(&c->peer));
        cr_expect_str_empty(heard(c));
        respond(c, 0);
        wait_for(0.3);
        cr_expect(peer_is_ending(&c->peer));
        cr_expect_str_eq(heard(publisher), "MSG in 9 2\r\nok\r\n");

        next = worker_on(shard, "jobs.>");
        cr_assert_str_eq(jobs_of(next), "3");
        respond(next, 2);
        client_move_away(next);
        fixture_carry();
        wait_for(0.3);
        cr_expect(peer_is_ending(&next->peer), "it has no job");
        leave(c);
        leave(next);
    }
    cr_expect_eq(usage_lost_total(&fixture.broker.losses), 0);
}

Test(work_queue, undrain_cancels_the_move_of_a_worker)
{
    begin_with(RULE_WITH_WAIT("1m", ""));
    for (unsigned shard = 0; shard < 2; shard++) {
        struct client *c = worker_on(shard, "jobs.>");

        reply_count = 0;
        say(publisher, JOB("a", "1") JOB("a", "2"));
        fixture.broker.is_drained = true;
        client_move_away(c);
        fixture_carry();
        wait_for(31);
        fixture.broker.is_drained = false;
        cr_assert_str_eq(jobs_of(c), "1");
        respond(c, 0);
        wait_for(0.3);
        cr_assert_not(peer_is_ending(&c->peer) || client_is_finishing(c));
        cr_assert_str_eq(jobs_of(c), "2");

        fixture.broker.is_drained = true;
        client_move_away(c);
        respond(c, 1);
        wait_for(0.3);
        cr_expect(peer_is_ending(&c->peer));
        fixture.broker.is_drained = false;
        leave(c);
    }
}

Test(work_queue, large_jobs_wait_until_the_worker_has_read_the_earlier_ones)
{
    begin_with(RULE("max_in_flight: 20"));
    fixture.options.max_pending = 10000;
    for (unsigned shard = 0; shard < 2; shard++) {
        struct client *c = worker_on(shard, "jobs.>");

        reply_count = 0;
        for (int i = 0; i < 20; i++)
            sayf(publisher, "PUB jobs.a 900\r\n%0900d\r\n", 0);
        cr_assert_not(peer_is_ending(&c->peer));
        while (*jobs_of(c) != '\0')
            say(c, "PONG\r\n");
        cr_expect_eq(reply_count, 20);
        leave(c);
    }
}

Test(work_queue, worker_that_does_not_respond_is_moved_after_max_work)
{
    struct client *c = worker_on(2, "jobs.>");

    begin_with(RULE("max_work: 2s"));
    say(publisher, JOB("a", "1"));
    say(c, "UNSUB 1\r\n");
    fixture.broker.is_drained = true;
    client_move_away(c);
    fixture_carry();
    pass(1);
    cr_expect_not(peer_is_ending(&c->peer));
    pass(1.5);
    fixture_carry();
    cr_expect(peer_is_ending(&c->peer));
}

Test(work_queue, leaf_node_learns_of_the_queue_and_sends_it_jobs)
{
    struct client *c = worker_on(1, "jobs.a");
    struct leaf *leaf;
    const char *text;

    fake_leafs_begin();
    begin_with(RULE(""));
    leaf = fake_leaf_joins("west");
    say(join(0), "");
    configure("work_queues: {subject: \"jobs.*\", group: w, max_wait: 30s}");
    say(join(0), "");
    text = fake_leaf_heard(leaf);
    expect_part(text, "LS+ jobs.* w 1\r\n");
    cr_expect_null(strstr(text, "jobs.a"), "%s", text);
    fake_leaf_say(leaf, "LMSG jobs.a | w 1\r\n1\r\nLMSG jobs.a | w 1\r\n2\r\n");
    cr_expect_str_eq(jobs_of(c), "1");
    cr_expect_eq(stats().depth, 1);
}

Test(work_queue, no_job_vanishes_uncounted_when_memory_runs_out)
{
    bool has_failed = true;

    for (uint32_t nth = 1; has_failed; nth++) {
        struct client *c = join(0);
        struct work_queue_stats s;

        begin_with(RULE("dead_letter: in, max_pending: 600"));
        publisher = join(0);
        out_of_memory_begin(nth, false);
        say(c, "SUB jobs.> w 1\r\n");
        say(publisher, REQUEST("1") JOB("a", "2") JOB("a", "3") JOB("a", "4") JOB("a", "5"));
        has_failed = out_of_memory_end();
        s = stats();
        cr_expect_eq(s.received, s.handed_over + s.depth + s.lost[LOSS_WORK_QUEUE_FULL] +
                                     s.lost[LOSS_OUT_OF_MEMORY]);
        fixture_close();
        begin();
    }
}

Test(work_queue, dead_letter_is_stored_without_the_headers_that_remove_messages)
{
    const char *headers = "NATS/1.0\r\nNatter-TTL: 1s\r\nNats-Rollup: sub\r\n"
                          "Mqtt-Message-Expiry: 1\r\nOwn: x\r\n\r\n";
    struct client *late;
    const char *text;

    begin_with(RULE("dead_letter: dead") "last_value: [{subject: dead, history: 9}]");
    sayf(publisher, "HPUB jobs.a %zu %zu\r\n%s1\r\n", strlen(headers), strlen(headers) + 1,
         headers);
    wait_for(2);
    wait_for(2);
    late = join(2);
    say(late, "SUB dead 1\r\n");
    text = heard(late);
    expect_part(text, "Own: x\r\n");
    cr_expect(strstr(text, "TTL") == NULL && strstr(text, "Rollup") == NULL, "%s", text);
}
