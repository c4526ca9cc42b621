/* Jobs that are posted by HTTP at another node than the owner of their queue. */
#include "node/broker/cluster/membership.h"
#include "node/protocols/http/http_client.h"
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/features/work_queues/queue_cases.h"

#define WQ "MOD work_queues $G jobs.> w "
#define TAKEN "MOD work_queues $G - - TAKEN "
#define POST(fields)                                                                               \
    "POST /publish/jobs.a HTTP/1.1\r\nHost: h\r\n" fields "Content-Length: 1\r\n\r\n1"
#define JOB_WITH_RECEIPT "MMSG $G jobs.a work_queues w 0 77 0 5 0 1 0 1\r\n1\r\n"

static struct fake_route *owner;
static struct client *backend;

static struct fake_route *node_with_rule(const char *name, const char *state)
{
    struct fake_route *n = fake_route_connects(name);

    n->version = NATTER_VERSION;
    fake_route_introduces_itself(n);
    fake_route_sayf(n, WQ "NODE %s\r\n", state);
    return n;
}

static void begin(void)
{
    cluster_open(2);
    http_options(&fixture.options)->is_served = true;
    begin_with(RULE(""));
    owner = node_with_rule("b", "3 1");
    membership_set_drained(&test_cluster, true);
    say(join(0), "");
    fixture.port_kind = PORT_HTTP;
    backend = join_saying(1, NULL);
    fixture.port_kind = PORT_NATS;
}

TestSuite(receipts, .init = begin, .fini = fixture_close);

static const char *answer(void)
{
    wait_for(0.01);
    wait_for(0.01);
    return heard(backend);
}

static void stall(int seconds)
{
    while (seconds-- > 0) {
        wait_for(1);
        fake_route_say(owner, "PONG\r\n");
    }
}

Test(receipts, post_waits_through_a_stall_until_the_owner_has_the_job)
{
    say(backend, POST(""));
    expect_part(fake_route_heard(owner), "work_queues w 0 1 0 ");
    stall(8);
    cr_expect_str_empty(answer());
    fake_route_say(owner, TAKEN "1 0\r\n");
    expect_part(answer(), " 204 ");
}

Test(receipts, publish_acks_report_jobs_one_at_a_time)
{
    backend = join(1);
    say(backend,
        "CONNECT {\"publish_acks\":true}\r\nSUB x 1\r\n" JOB("a", "1") JOB("a", "2") JOB("a", "3"));
    cr_expect_str_empty(answer());
    cr_expect_eq(count_of(fake_route_heard(owner), "MMSG "), 1);
    cr_expect_not(client_closes_later(backend));
    fake_route_say(owner, TAKEN "1 0\r\n");
    cr_expect_str_eq(answer(), "+ACK 1\r\n");
    fake_route_say(owner, TAKEN "2 0 shutdown\r\n");
    expect_part(answer(), "-NAK 2 503 a message is lost (shutdown)");
    stall(10);
    expect_part(answer(), "-NAK 3 504 ");
    cr_expect_not(peer_is_ending(&backend->peer));
}

Test(receipts, traced_post_waits_too)
{
    say(backend, POST("Nats-Header-Nats-Trace-Dest: in\r\n"));
    cr_expect_str_empty(answer());
    expect_part(heard(publisher), "has sent the job to its owner");
}

Test(receipts, post_gets_504_when_the_owner_is_lost)
{
    say(backend, POST(""));
    fake_route_leaves(owner);
    expect_part(answer(), " 504 ");
}

Test(receipts, post_gets_504_after_ten_seconds)
{
    say(backend, POST(""));
    stall(10);
    expect_part(answer(), " 504 ");
}

Test(receipts, post_learns_of_a_loss_at_the_owner)
{
    say(backend, POST(""));
    fake_route_say(owner, TAKEN "1 0 shutdown\r\n");
    expect_part(answer(), "a message is lost (shutdown)");
}

Test(receipts, post_outlasts_the_rule)
{
    say(backend, POST(""));
    fake_route_say(owner, WQ "GONE 0 0\r\n");
    configure("");
    cr_expect_str_empty(answer());
    fake_route_say(owner, TAKEN "1 0\r\n");
    expect_part(answer(), " 204 ");
}

Test(receipts, planned_close_follows_the_answer)
{
    say(backend, POST(""));
    cr_expect(client_closes_later(backend));
    fake_route_say(owner, TAKEN "1 0\r\n");
    expect_part(answer(), " 204 ");
    cr_expect(peer_is_closing(&backend->peer));
}

Test(receipts, unconfirmed_jobs_of_any_publisher_are_perhaps_lost_with_the_owner)
{
    const struct module *module = modules[work_queues_slot].module;

    say(publisher, JOB("a", "1") JOB("a", "2"));
    say(backend, POST(""));
    fake_route_say(owner, WQ "GOT 1 0\r\n");
    fake_route_leaves(owner);
    wait_for(0.01);
    cr_assert_eq(stats().perhaps_lost, 2);
    expect_part(module->problem(fixture.shards[0]), "has perhaps lost jobs");
    fixture.shards[0]->now_ns += 601 * CLOCK_NS_PER_SEC;
    cr_expect_null(module->problem(fixture.shards[0]));
}

Test(receipts, owner_confirms_a_job)
{
    fake_route_say(owner, WQ "NODE 0 0\r\n" JOB_WITH_RECEIPT);
    expect_part(fake_route_heard(owner), WQ "GOT 1 0\r\n" TAKEN "77 0 \r\n");
}

Test(receipts, former_owner_stays_until_it_has_passed_the_receipt_back)
{
    struct fake_route *c = node_with_rule("c", "0 0");

    fake_route_say(c, JOB_WITH_RECEIPT);
    for (int i = 0; i < 3; i++) {
        cr_expect_not(broker_drain_modules(fixture.shards[0], DRAIN_NODE));
        wait_for(0.3);
    }
    cr_expect_null(strstr(fake_route_heard(c), "TAKEN"));
    fake_route_say(owner, TAKEN "1 0\r\n");
    expect_part(fake_route_heard(c), TAKEN "77 0 \r\n");
    cr_expect_not(broker_drain_modules(fixture.shards[0], DRAIN_NODE)); /* one more flush */
    cr_expect(broker_drain_modules(fixture.shards[0], DRAIN_NODE));
}

/* Returns whether the owner gets the job with the id "a" once more. */
static bool reaches_owner(void)
{
    say(publisher, "HPUB jobs.a 28 29\r\nNATS/1.0\r\nNats-Msg-Id: a\r\n\r\n1\r\n");
    answer();
    return strstr(fake_route_heard(owner), "MMSG ") != nullptr;
}

Test(receipts, only_a_new_failure_revives_a_retry_that_is_done)
{
    const char *retry;
    const char *line;

    begin_with("last_value: [ \"jobs.>\" ]\n" RULE(""));
    say(publisher, "CONNECT {\"publish_acks\":true,\"headers\":true}\r\n");
    cr_assert(reaches_owner());
    fake_route_say(owner, TAKEN "1 0 shutdown\r\n");
    answer();
    retry = strstr(fake_route_heard(owner), "MOD work_queues $G - - RETRY ");
    cr_assert_not_null(retry);
    line = text_of("%.*s", (int)strcspn(retry, "\r"), retry);
    cr_expect(reaches_owner());
    fake_route_say(owner, TAKEN "2 0\r\n");
    fake_route_sayf(owner, "%s old\r\n", line);
    cr_expect_not(reaches_owner());
    fake_route_sayf(owner, "%s\r\n", line);
    cr_expect(reaches_owner());
}

static struct client *post_with_id(void)
{
    struct client *c;

    fixture.port_kind = PORT_HTTP;
    c = join_saying(1, nullptr);
    say(c, POST("Idempotency-Key: a\r\n"));
    answer();
    return c;
}

static void begin_with_store(void)
{
    begin_with("last_value: [ \"jobs.>\" ]\n" RULE(""));
    fake_route_say(owner, WQ "NODE 3 33\r\n");
}

Test(receipts, early_retry_fails_with_its_first_attempt)
{
    begin_with_store();
    post_with_id();
    backend = post_with_id();
    stall(5);
    cr_expect_str_empty(answer());
    fake_route_leaves(owner);
    expect_part(answer(), " 504 ");
}

Test(receipts, early_retry_is_confirmed_after_its_first_attempt)
{
    begin_with_store();
    post_with_id();
    backend = post_with_id();
    stall(5);
    cr_expect_str_empty(answer());
    fake_route_say(owner, TAKEN "1 0\r\n" TAKEN "2 0\r\n");
    stall(3);
    expect_part(answer(), " 204 ");
    cr_expect_eq(count_of(fake_route_heard(owner), "MMSG "), 1);
}

Test(receipts, late_answer_to_a_duplicate_does_not_run_the_job_again)
{
    begin_with_store();
    post_with_id();
    fake_route_say(owner, TAKEN "1 0\r\n");
    backend = post_with_id();
    stall(11);
    expect_part(answer(), " 504 ");
    post_with_id();
    cr_expect_eq(count_of(fake_route_heard(owner), "MMSG "), 1);
}

Test(receipts, node_answers_await_after_it_has_reported_its_failed_jobs)
{
    struct fake_route *c = node_with_rule("c", "0 32");
    const char *lines;

    begin_with_store();
    post_with_id();
    fake_route_say(c, WQ "AWAIT 9 0\r\n");
    answer();
    cr_expect_null(strstr(fake_route_heard(c), "TAKEN"));
    fake_route_leaves(owner);
    answer();
    lines = strstr(fake_route_heard(c), " RETRY ");
    cr_assert_not_null(lines);
    expect_part(lines, TAKEN "9 0 \r\n");
}

Test(receipts, nodes_with_duplicates_do_not_wait_for_each_other)
{
    begin_with_store();
    post_with_id();
    fake_route_say(owner, TAKEN "1 0\r\n");
    post_with_id();
    expect_part(fake_route_heard(owner), WQ "AWAIT 2 0\r\n");
    fake_route_say(owner, WQ "AWAIT 9 0\r\n");
    answer();
    expect_part(fake_route_heard(owner), TAKEN "9 0 \r\n");
}
