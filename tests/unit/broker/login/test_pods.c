/* Backends with tokens, as the chart configures pods. */
#include "tests/unit/broker/login/token_users.h"

TestSuite(pods, .init = begin, .fini = fixture_close);

#define POD                                                                                        \
    "backends: true\npermissions { subscribe: [\">\", \"> >\", \"_REPLY.{{sub}}.>\"], publish: "   \
    "[ask, next, jobs, \"_REPLY.>\", \"_INBOX.>\"], allow_responses: true }"

Test(pods, pod_responds_on_any_connection_and_reads_no_replies_of_others)
{
    struct client *ann, *bob;

    trust(POD);
    ann = end_user("ann", "");
    bob = end_user("bob", "");
    say(bob, "SUB > 1\r\n");
    say(ann, "SUB _REPLY.ann.* 1\r\nPUB ask _REPLY.ann.1 0\r\n\r\n");
    say(end_user("bob", ""),
        "PUB _REPLY.ann.1 0\r\n\r\nPUB _REPLY.ann.1 0\r\n\r\nPUB _INBOX.a 0\r\n\r\n");
    cr_expect_str_eq(heard(ann), "MSG _REPLY.ann.1 1 0\r\n\r\nMSG _REPLY.ann.1 1 0\r\n\r\n");
    cr_expect_str_eq(heard(bob), "MSG ask 1 _REPLY.ann.1 0\r\n\r\n");
    cr_expect_not(may_subscribe(bob, "_REPLY.ann.1") || may_subscribe(bob, "_REPLY.*.1") ||
                  may_subscribe(bob, "_INBOX.a"));
}

Test(pods, pod_passes_a_request_on_with_its_reply)
{
    trust(POD);
    cr_expect(may_publish(end_user("bob", ""), "next _REPLY.ann.1"));
    cr_expect(may_publish(end_user("bob", ""), "next _INBOX.a.1"));
}

/* Unlike POD, this has no grant for the inboxes of others. */
#define PLAIN_POD                                                                                  \
    "backends: true\npermissions { subscribe: [\">\", \"_REPLY.{{sub}}.>\"], publish: [ask, "      \
    "next, \"_REPLY.{{sub}}.>\"], allow_responses {max: -1} }"

static void send_requests(struct client *caller, int count)
{
    for (int i = 0; i < count; i++)
        sayf(caller, "PUB ask _REPLY.ann.%d 0\r\n\r\n", i);
}

Test(pods, pod_without_a_grant_passes_on_only_what_it_may_answer)
{
    struct client *bob, *cat;

    trust(PLAIN_POD);
    bob = end_user("bob", "");
    cat = end_user("cat", "");
    say(bob, "SUB ask 1\r\n");
    say(cat, "SUB next 1\r\n");
    send_requests(end_user("ann", ""), 1);
    say(join_as(0, "backend"), "PUB ask custom.1 0\r\n\r\n");
    cr_expect_not(may_publish(cat, "_REPLY.ann.0"));
    cr_expect(may_publish(bob, "next _REPLY.ann.0") && may_publish(cat, "_REPLY.ann.0"));
    cr_expect(may_publish(bob, "next custom.1") && may_publish(cat, "custom.1"));
    cr_expect_not(may_publish(bob, "next _REPLY.ann.1") || may_publish(cat, "_REPLY.ann.1"));
}

Test(pods, unanswered_requests_are_trimmed_under_memory_pressure)
{
    struct client *bob;

    trust(PLAIN_POD);
    bob = end_user("bob", "");
    say(bob, "SUB ask 1\r\n");
    send_requests(end_user("ann", ""), 5000);
    cr_expect(may_publish(bob, "_REPLY.ann.1"));
    fixture.broker.base_memory_percent = 70;
    send_requests(end_user("ann", ""), 1);
    cr_expect_not(may_publish(bob, "_REPLY.ann.2"));
    cr_expect(may_publish(bob, "_REPLY.ann.4999"));
}

Test(pods, no_token_reads_the_inbox_of_an_http_request)
{
    struct client *bob;

    trust(
        "backends: true, permissions { subscribe: [\">\", \"_INBOX.>\"], allow_responses: true }");
    bob = end_user("bob", "");
    cr_expect_not(may_subscribe(bob, "_INBOX.a._http") || may_subscribe(bob, "_INBOX.*._http"));
    say(bob, "SUB > 1\r\nSUB _INBOX.a.* 2\r\n");
    heard(bob);
    say(join_as(0, "backend"), "PUB _INBOX.a._http 0\r\n\r\n");
    cr_expect_str_eq(heard(bob), "");
}

Test(pods, no_token_names_the_inbox_of_an_http_request)
{
    struct client *bob;

    trust("backends: true, permissions { publish: ask, subscribe: \"_INBOX.>\" }");
    bob = end_user("bob", "");
    say(bob, "SUB _INBOX.a.* 1\r\n");
    cr_expect(may_publish(bob, "ask _INBOX.a.1") && may_publish(bob, "ask _INBOX.a.2"));
    cr_expect_not(may_publish(bob, "ask _INBOX.a._http"));
    cr_expect_not(may_publish(bob, "ask _INBOX.a.lookupd.1"));
}

Test(pods, second_connection_of_a_responder_grants_it_nothing)
{
    struct client *first, *second;

    configure("authorization { users: [ {user: bot, password: x, permissions { publish: "
              "\"orders.*\", subscribe { deny: _private }, allow_responses: true }} ] }");
    first = join_as(0, "bot");
    second = join_as(1, "bot");
    say(first, "SUB orders.x 1\r\n");
    cr_expect_not(may_publish(second, "orders.x admin.delete"));
    cr_expect_not(may_publish(first, "admin.delete"));
    cr_expect_not(may_publish(second, "orders.x _private"));
    cr_expect(may_publish(second, "orders.x orders.done"));
    cr_expect_not(may_publish(second, "orders.x _custom.1"));
    cr_expect(may_publish(second, "orders.x _INBOX.1") && may_publish(first, "_INBOX.1"));
}

Test(pods, replies_to_pods_are_never_stored)
{
    struct client *backend;

    trust(POD);
    backend = join_as(0, "backend");
    say(backend, "PUB _REPLY.kept 1\r\n!\r\n");
    say(backend, "SUB *.kept 1\r\n");
    cr_expect_str_eq(heard(backend), "");
}

Test(pods, pod_with_a_default_inbox_learns_its_prefix)
{
    struct client *bob;

    trust(POD);
    bob = end_user("bob", "");
    say(bob, "SUB _INBOX.a.* 1\r\n");
    cr_expect_str_eq(heard(bob), "-ERR 'Permissions Violation for Subscription to \"_INBOX.a.*\"; "
                                 "set the inbox prefix of this client to _REPLY.bob'\r\n");
}

/* Returns a worker that has one of two jobs, and whose token has expired. */
static struct client *expired_worker(struct client **requester)
{
    struct client *worker;

    configure(text_of(
        "work_queues: [ {subject: jobs, group: q, max_work: 1h, max_wait: 30s} ]\nauthorization { "
        "tokens: [ %s ] }",
        issuer_with(POD)));
    worker = show(token_until(fixture.now_ns / 1000000000 + 10));
    *requester = end_user("bob", "");
    say(worker, "SUB jobs q 1\r\n");
    say(*requester, "SUB _REPLY.bob.1 1\r\nPUB jobs _REPLY.bob.1 0\r\n\r\nPUB jobs 0\r\n\r\n");
    pass(15);
    fixture_carry();
    cr_assert_not(peer_is_closing(&worker->peer));
    return worker;
}

Test(pods, backend_finishes_its_job_after_the_expiry_and_the_next_job_waits)
{
    struct client *bob;
    struct client *worker = expired_worker(&bob);

    cr_expect_not_null(strstr(heard(worker), "MSG jobs"));
    say(worker, "PUB _REPLY.bob.1 0\r\n\r\n");
    cr_expect_not_null(strstr(heard(bob), "MSG _REPLY.bob.1 1 0"));
    pass(1);
    fixture_carry();
    cr_expect_str_eq(heard(worker), "-ERR 'User Authentication Expired'\r\n");
    say(bob, "SUB jobs q 2\r\n");
    cr_expect_not_null(strstr(heard(bob), "MSG jobs 2"));
}

Test(pods, job_keeps_an_expired_backend_for_ten_minutes_at_most)
{
    struct client *bob;
    struct client *worker = expired_worker(&bob);

    for (int i = 0; i < 10; i++) {
        cr_assert_not(peer_is_closing(&worker->peer));
        say(worker, "PONG\r\n");
        pass(60);
    }
    cr_expect_eq(worker->peer.status, STATUS_AUTH_EXPIRED);
}

#define LASTING "backends: true, check_only_at_login: true, "

Test(pods, backend_outlasts_its_token_until_a_reload_forbids_that)
{
    const char *token = token_until(fixture.now_ns / 1000000000 + 10);
    struct client *pod;

    trust(LASTING OWN);
    pod = show(token);
    pass(15);
    trust(LASTING "permissions { publish: more }");
    pass(1);
    cr_expect(may_publish(pod, "more") && !may_publish(pod, "chat"));
    cr_expect(peer_is_closing(&show(token)->peer));
    trust("backends: true, " OWN);
    pass(1);
    cr_expect_eq(pod->peer.status, STATUS_AUTH_EXPIRED);
}

Test(pods, pod_gets_and_loses_a_grant_without_a_reconnect)
{
    const char *form = LASTING "permissions { publish: more }, require";
    const char *all = issuer_with(LASTING OWN);
    struct client *ann, *bob;

    configure(text_of("authorization { tokens: [ %s ] }", all));
    ann = end_user("ann", "");
    bob = end_user("bob", "");
    configure(text_of("authorization { tokens: [ %s, %s ] }",
                      issuer_with(text_of("%s { sub: ann }", form)), all));
    cr_expect(may_publish(ann, "more") && !may_publish(bob, "more"));
    configure(text_of("authorization { tokens: [ %s ] }", all));
    cr_expect_not(may_publish(ann, "more"));
    configure(text_of("authorization { tokens: [ %s, %s ] }",
                      issuer_with(text_of("%s { role: admin }", form)), all));
    cr_expect(peer_is_closing(&ann->peer));
}

Test(pods, replicas_of_a_backend_share_their_limit_of_subscriptions)
{
    struct client *first, *second, *other;

    trust("backends: true, limits { max_subscriptions: 1 }, " OWN);
    first = end_user("ann", "");
    second = end_user("ann", "");
    other = end_user("bob", "");
    say(first, "SUB chat 1\r\n");
    say(second, "SUB chat 1\r\n");
    cr_expect_not_null(strstr(heard(second), "maximum subscriptions"));
    say(other, "SUB chat 1\r\n");
    cr_expect_str_eq(heard(other), "");
    say(first, "UNSUB 1\r\n");
    say(second, "SUB chat 1\r\n");
    cr_expect_str_eq(heard(second), "");
}

Test(pods, claims_that_an_underscore_joins_stay_distinct)
{
    trust("permissions { subscribe: \"{{sub}}_{{x}}\" }");
    cr_expect(may_subscribe(end_user("a", ",\"x\":\"b_c\""), "a_b_c"));
    cr_expect_not(may_subscribe(end_user("a_b", ",\"x\":\"c\""), "a_b_c"));
}

Test(pods, new_entry_for_one_name_disconnects_nobody_else)
{
    struct client *ann, *bob;

    configure(text_of("authorization { tokens: [ %s ] }", issuer_with(OWN)));
    ann = end_user("ann", "");
    bob = end_user("bob", "");
    configure(text_of("authorization { tokens: [ %s, %s ] }",
                      issuer_with(OWN ", require { sub: ann }"), issuer_with(OWN)));
    cr_expect(peer_is_closing(&ann->peer) && !peer_is_closing(&bob->peer));
}
