/* HTTP clients at a node without sockets: their responses, and the messages that a NATS client sees. */
#include "node/broker/client/subscriber.h"
#include "node/broker/session/turn.h"
#include "node/broker/shard/keepalive.h"
#include "node/protocols/http/http_client.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>

#define HEAD(line, fields) line " HTTP/1.1\r\nHost: here\r\n" fields "\r\n"
#define POST(path, fields) HEAD("POST " path, "Content-Length: 2\r\n" fields) "hi"
#define SSE HEAD("GET /subscribe?subject=a", "Accept: text/event-stream\r\n")
#define CHUNKED(path) HEAD("POST " path, "Transfer-Encoding: chunked\r\n")

static struct client *watcher; /* subscribes to each subject with one token */

static void begin(void)
{
    fixture_open(2);
    http_options(&fixture.options)->is_served = true;
    fixture.options.websocket_login.token_cookie = "token";
    watcher = join(1);
    say(watcher, "SUB * 1\r\n");
}

TestSuite(http, .init = begin, .fini = fixture_close);

static struct client *page(const char *request)
{
    struct client *c;

    fixture.port_kind = PORT_HTTP;
    c = join_saying(0, NULL);
    fixture.port_kind = PORT_NATS;
    say(c, request);
    return c;
}

static void expect_in(const char *text, const char *part)
{
    cr_expect_not_null(strstr(text, part), "\"%s\" is not in \"%s\"", part, text);
}

static const char *last_words(struct client *c)
{
    cr_expect(peer_is_closing(&c->peer));
    return heard(c);
}

static struct client *reader(const char *request)
{
    struct client *c = page(request);

    expect_in(heard(c), "live");
    return c;
}

static const char *statuses(struct client *c)
{
    const char *all = "";

    for (const char *at = heard(c); (at = strstr(at, "HTTP/1.1 ")) != NULL; at++)
        all = text_of("%s%.4s", all, at + strlen("HTTP/1.1 "));
    return all;
}

/* --- publishing -------------------------------------------------------------------------------- */

Test(http, publish_is_answered_when_all_shards_have_its_message)
{
    struct client *c =
        page(HEAD("POST /publish/a%2Fb", "Content-Length: 2\r\nExpect: 100-continue\r\n"));

    cr_expect_str_eq(heard(c), "HTTP/1.1 100 Continue\r\n\r\n");
    fixture.is_still = true;
    say(c, "hi");
    cr_expect_eq(peer_writable(&c->peer), 0);
    fixture_carry();
    cr_expect_str_eq(heard(watcher), "MSG a/b 1 2\r\nhi\r\n");
    cr_expect_str_eq(statuses(c), "204 ");
}

Test(http, pipelined_requests_each_get_their_own_status)
{
    configure("no_auth_user: u\naccounts { A { users: [ {user: u, password: x\n"
              "permissions { publish { deny: a } }\n"
              "limits { max_messages_per_second: 2, over_limit: drop } } ] } }");
    watcher = join_as(1, "u");
    say(watcher, "SUB * 1\r\n");
    fixture.pieces = BYTE_BY_BYTE;
    cr_expect_str_eq(
        statuses(page(POST("/publish/a", "") POST("/publish/b", "Nats-Header-K: v\r\nK2: v\r\n")
                          POST("/publish/c", "") POST("/request/c", ""))),
        "403 204 429 429 ");
    cr_expect_str_eq(heard(watcher), "HMSG b 1 18 20\r\nNATS/1.0\r\nK: v\r\n\r\nhi\r\n");
}

Test(http, reply_to_a_job_does_not_get_the_status_of_an_earlier_loss)
{
    struct client *c;

    configure("work_queues: {subject: jobs, group: w, max_wait: 30s}");
    fixture.port_kind = PORT_HTTP;
    c = join_saying(1, NULL);
    say(c, POST("/publish/_GR_.a", "") POST("/publish/$JOB.1", ""));
    cr_expect_str_eq(statuses(c), "403 204 ");
}

Test(http, requests_wait_until_the_client_reads_its_responses)
{
    struct client *c = page("");

    for (int i = 0; i < 200; i++)
        say(c, POST("/publish/a", ""));
    cr_expect_lt(c->peer.in_msgs, 200);
    heard(c);
    pass(0.1);
    cr_expect_eq(c->peer.in_msgs, 200);
}

Test(http, lines_are_published_while_their_chunks_arrive)
{
    struct client *c = page(CHUNKED("/publish"));

    say(c, "1e\r\n{\"subject\":\"a\",\"data\":\"x\"}\r\n\n{\r\n");
    cr_expect_str_eq(heard(watcher), "MSG a 1 1\r\nx\r\n");
    say(c, "1e\r\n\"subject\":\"b\",\"base64\":\"eQ==\"}\r\n0\r\n\r\n");
    cr_expect_str_eq(heard(watcher), "MSG b 1 1\r\ny\r\n");
    cr_expect_str_eq(statuses(c), "204 ");
}

Test(http, line_cannot_inject_protocol_text)
{
    static const char *const lines[] = {
        "\"subject\":\"a 0\\r\\n\\r\\nPUB b\",\"data\":\"\"",
        "\"subject\":\"a\",\"reply\":\"b\\n\",\"data\":\"\"",
        "\"subject\":\"a\",\"headers\":{\"K\":\"v\\r\\nL: w\"},\"data\":\"\"",
        "\"subject\":\"a\",\"headers\":{\"K\\n\":\"v\"},\"data\":\"\"",
        "\"subject\":\"a.*\",\"data\":\"\"",
        "\"subject\":\"a\",\"data\":{}",
        "\"subject\":\"a\",\"base64\":\"?\"",
        "\"subject\":\"a\",\"base64\":\"\\u00ff\\u00ff\"",
        "\"subject\":\"a\""};

    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        struct client *c = page(CHUNKED("/publish"));

        sayf(c, "%zx\r\n\n{%s}\n\r\n", strlen(lines[i]) + 4, lines[i]);
        expect_in(last_words(c), "line 2: \"");
        cr_expect_eq(c->peer.in_msgs, 0);
    }
}

Test(http, headers_of_a_line_are_limited)
{
    struct client *c = page(CHUNKED("/publish"));

    say(c, text_of("20000\r\n{\"subject\":\"a\",\"data\":\"\",\"headers\":{%66000s}}\n", ""));
    expect_in(last_words(c), "line 1: \"headers\" is too large");
}

Test(http, invalid_request_does_not_log_in)
{
    static const char *const cases[][2] = {
        {POST("/publish/a%0d%0aPING", ""), " 400 "},
        {POST("/publish/", ""), " 400 "},
        {POST("/publish/a.*", ""), "without wildcards"},
        {HEAD("GET /subscribe?subject=a.>.b", ""), "> only at its end"},
        {POST("/request/a?timeout_ms=55001", ""), " 400 "},
        {HEAD("GET /subscribe?subject=a&subject=b+c", ""), " 400 "},
        {HEAD("GET /subscribe?subject=a&queue=%0a", ""), " 400 "},
        {HEAD("GET /subscribe?subject=%00", ""), " 400 "},
        {HEAD("GET /subscribe", ""), " 400 "},
        {POST("/publish/a", "Transfer-Encoding: chunked\r\n"), " 400 "},
        {POST("/publish/a", "Authorization: Basic ?\r\n"), " 401 "},
        {POST("/publish/a", "Authorization: Basic YTp\xff\r\n"), " 401 "},
        {POST("/publish/a", "Origin: http://evil\r\nCookie: token=t\r\n"), " 403 "},
        {POST("/publish/a", "Origin: http://evil\r\nAuthorization: Basic YTpi\r\n"), " 403 "},
        {HEAD("GET /subscribe?subject=a", "Sec-Fetch-Site: cross-site\r\nCookie: token=t\r\n"),
         " 403 "},
        {HEAD("GET /", ""), " 404 "},
        {HEAD("GET /publish/a", ""), " 405 "}};

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct client *c = page(cases[i][0]);

        expect_in(last_words(c), cases[i][1]);
        cr_expect_not(client_is_logged_in(c), "%s", cases[i][0]);
    }
}

Test(http, headers_count_towards_max_payload)
{
    fixture.options.max_payload = 19;
    expect_in(last_words(page(POST("/publish/a", "Nats-Header-K: v\r\n"))), " 413 ");
    cr_expect_str_empty(heard(watcher));
}

Test(http, message_can_ask_for_a_trace)
{
    page(POST("/publish/a.b", "Nats-Header-Nats-Trace-Dest: t\r\n"));
    pass(1);
    expect_in(heard(watcher), "\"subj\":\"a.b\"");
}

Test(http, slow_body_and_idle_connection_end)
{
    struct client *silent = page(CHUNKED("/publish/a"));
    struct client *slow = page(CHUNKED("/publish/a"));
    struct client *idle = page(POST("/publish/a", ""));

    heard(idle);
    for (int i = 0; i < 4; i++) {
        cr_assert(!peer_is_closing(&silent->peer) && !peer_is_closing(&slow->peer) &&
                  !peer_is_closing(&idle->peer));
        pass(24);
        say(slow, "1\r\nx\r\n");
    }
    expect_in(last_words(silent), " 408 ");
    expect_in(last_words(slow), " 408 ");
    cr_expect_str_empty(last_words(idle));
}

/* --- logins and origins ------------------------------------------------------------------------ */

Test(http, request_of_another_end_user_is_handed_over_after_the_last_response)
{
    static const char *const first[] = {POST("/publish/a", "Authorization: Bearer x\r\n"),
                                        POST("/publish/a", "Cookie: token=x\r\n"),
                                        POST("/publish/a", "X-Forwarded-For: 192.0.2.1\r\n")};

    for (size_t i = 0; i < sizeof first / sizeof first[0]; i++) {
        struct client *c = page(text_of("%s" POST("/publish/b", ""), first[i]));

        cr_expect_not(c->peer.life == LIFE_HANDS_OVER);
        cr_expect_str_eq(statuses(c), "204 ");
        pass(0.1);
        cr_expect(c->peer.life == LIFE_HANDS_OVER);
        cr_expect_str_empty(last_words(c));
        cr_expect_str_eq(heard(watcher), "MSG a 1 2\r\nhi\r\n");
    }
}

Test(http, allowed_origin_gets_a_preflight_and_may_use_cookies)
{
    const char *answer;

    configure("authorization { token: t }");
    fixture.options.websocket_login.origins.allowed = "https://app";
    answer = last_words(
        page(HEAD("OPTIONS /publish/a", "Origin: https://app\r\n"
                                        "Access-Control-Request-Headers: authorization\r\n")));
    expect_in(answer, "Allow-Origin: https://app\r\nAccess-Control-Allow-Credentials: true\r\n");
    expect_in(answer, "Access-Control-Allow-Headers: authorization\r\n");
    expect_in(
        heard(page(POST("/publish/a", "Origin: https://app\r\nCookie: xtoken=1; token=\"t\"\r\n"))),
        " 204 ");
    expect_in(last_words(page(POST("/publish/a", "Origin: https://evil\r\n"))), " 403 ");
}

Test(http, web_page_without_tls_is_foreign_to_a_port_with_tls)
{
    struct client *c = page("");

    c->peer.tls_version = c->peer.tls_suite = "1.3";
    say(c, POST("/publish/a", "Origin: https://here\r\nCookie: token=t\r\n"));
    say(c, POST("/publish/a", "Origin: http://here\r\nCookie: token=t\r\n"));
    cr_expect_str_eq(statuses(c), "204 403 ");
}

/* --- requests ---------------------------------------------------------------------------------- */

static const char *next_inbox(void)
{
    const char *at = strstr(heard(watcher), "_INBOX.");

    cr_assert_not_null(at);
    return text_of("%.*s", (int)strcspn(at, " "), at);
}

Test(http, late_reply_does_not_answer_the_next_request)
{
    struct client *c = page(POST("/request/a?timeout_ms=7", "") POST("/request/b", ""));
    const char *first = next_inbox();

    pass(0.006);
    cr_expect_str_empty(heard(c));
    pass(0.002);
    sayf(watcher, "PUB %s 3\r\nold\r\n", first);
    pass(0.1);
    cr_expect_str_eq(statuses(c), "504 ");
    sayf(watcher, "PUB %s 3\r\nnew\r\n", next_inbox());
    pass(0.1);
    expect_in(heard(c), "\r\n\r\nnew");
    cr_expect_eq(client_subscription_count(c), 0);
}

Test(http, request_that_times_out_when_a_ping_is_due_gets_504)
{
    struct client *c = page(POST("/publish/a", ""));

    fixture.now_ns = c->peer.ping_due_ns - CLOCK_NS_PER_MS;
    say(c, POST("/request/a?timeout_ms=1", ""));
    pass(0.1);
    cr_expect_str_eq(statuses(c), "204 504 ");
    cr_expect_not(peer_is_closing(&c->peer));
}

Test(http, request_that_may_have_run_gets_504_when_the_node_stops)
{
    struct client *c = page(POST("/request/a?timeout_ms=700", ""));

    expect_in(heard(watcher), "\r\nNatter-TTL: 700ms\r\n");
    peer_close(&c->peer, STATUS_SHUTDOWN);
    expect_in(last_words(c), "HTTP/1.1 504 ");
}

Test(http, lost_job_gets_503_with_the_reason)
{
    struct client *c;

    configure("work_queues: {subject: a, group: w, max_pending: 300, max_wait: 1s}");
    c = page(POST("/request/a", ""));
    pass(0.01);
    expect_in(heard(page(POST("/publish/a", ""))), "is lost (work_queue_full)");
    pass(1.1);
    expect_in(heard(c), "is lost (job_expired)");
    c = page(POST("/publish/a", ""));
    pass(0.01);
    expect_in(heard(c), "HTTP/1.1 204 ");
}

Test(http, reply_cannot_set_headers_of_the_response)
{
    struct client *c = page(POST("/request/a", ""));
    const char *answer;

    sayf(watcher, "HPUB %s 36 36\r\nNATS/1.0\r\nContent-Type:text/html\r\n\r\n\r\n", next_inbox());
    pass(0.1);
    answer = heard(c);
    expect_in(answer, "\r\nContent-Type: application/octet-stream\r\n");
    expect_in(answer, "\r\nNats-Header-Content-Type: text/html\r\n");

    c = page(POST("/request/a", ""));
    sayf(watcher,
         "HPUB %s 56 56\r\nNATS/1.0\r\nContent-Type:text/html\r\nK:v\vSet-Cookie:a=b\r\n\r\n\r\n",
         next_inbox());
    pass(0.1);
    answer = heard(c);
    expect_in(answer, "HTTP/1.1 502 Bad Gateway\r\n");
    expect_in(answer, "a header of the reply is not valid in HTTP");
    cr_expect_null(strstr(answer, "Cookie"));
    cr_expect_null(strstr(answer, "text/html"));
}

/* --- streams ----------------------------------------------------------------------------------- */

Test(http, events_have_all_parts_of_their_messages)
{
    struct client *c = reader(SSE);

    say(watcher, "PUB a r 4\r\n\n\nid\r\n");
    pass(31);
    say(watcher, "HPUB a 17 18\r\nNATS/1.0\r\nK:v\r\n\r\n\xff\r\n");
    cr_expect_str_eq(heard(c),
                     "data: {\"subject\":\"a\",\"data\":\"\\n\\nid\",\"reply\":\"r\"}\n\n:\n"
                     "data: {\"subject\":\"a\",\"base64\":\"/w==\",\"headers\":{\"K\":\"v\"}}\n\n");
    cr_expect_null(((struct http_client *)client_state(c))->exchange);
}

Test(http, message_is_converted_once_for_all_browsers)
{
    static const char *const rules[] = {
        "", "last_value: [ {subject: a, history: 5} ]",
        "slow_subscribers: [ {subject: a, keep: latest, every: 1s} ]"};
    struct client *pages[20];

    for (size_t r = 0; r < sizeof rules / sizeof rules[0]; r++) {
        const char *text;

        configure(rules[r]);
        for (size_t i = 0; i < 20; i++)
            pages[i] = reader(i % 2 ? SSE
                                    : HEAD("GET /subscribe?subject=b&subject=*",
                                           "Accept: text/event-stream\r\n"));
        say(watcher, "PUB a 3\r\none\r\n");
        say(watcher, "PUB a 3\r\ntwo\r\n");
        pass(1.5);
        text = pages[0]->peer.outbox.last->data;
        for (size_t i = 0; i < 20; i++) {
            cr_assert_eq(pages[i]->peer.outbox.last->data, text, "%s", rules[r]);
            expect_in(heard(pages[i]), "\"data\":\"two\"}\n\n");
            leave(pages[i]);
        }
    }
}

Test(http, message_needs_no_allocation)
{
    struct client *c = reader(SSE);
    struct client *from = join(0);

    leave(watcher);
    for (int i = 0; i < 2; i++) /* puts blocks of both sizes into the pool */
        say(from, "PUB a 2\r\nhi\r\n");
    heard(c);
    say(from, "PUB a 2\r\nhi\r\n");
    out_of_memory_begin(1, true);
    turn_input(&from->peer, bytes_of_str("PUB a 2\r\nhi\r\n"), NULL, fixture.now_ns);
    cr_expect_not(out_of_memory_end());
    cr_expect_eq(count_of(heard(c), "hi"), 2);
}

Test(http, readers_over_http_1_0_get_lines_in_a_queue_group)
{
    struct client *a = reader("GET /subscribe?subject=a&queue=q&subject=b.%3E HTTP/1.0\r\n\r\n");
    struct client *b = reader("GET /subscribe?subject=a&queue=q HTTP/1.0\r\n\r\n");

    say(watcher, "PUB a 0\r\n\r\n");
    cr_expect_str_eq(text_of("%s%s", heard(a), heard(b)), "{\"subject\":\"a\",\"data\":\"\"}\n");
    for (int i = 0; i < 100; i++) {
        sayf(watcher, "PUB b.%d 0\r\n\r\nPUB b.x%d 0\r\n\r\n", i, i);
        expect_in(heard(a), text_of("b.%d\",\"data\":\"\"}\n{\"subject\":\"b.x%d\"", i, i));
    }
}

Test(http, reader_gets_jobs_with_their_reply_subjects)
{
    struct client *c = reader(HEAD("GET /subscribe?subject=a&queue=q", ""));
    struct subscription *sub = client_next_subscription(c, &(uint32_t){0});

    cr_expect(subscription_view(sub).gets_replies);
    subscription_deliver(
        sub, &(struct outgoing){.subject = bytes_of_str("a"), .reply = bytes_of_str("r")});
    cr_expect_str_eq(heard(c), "{\"subject\":\"a\",\"data\":\"\",\"reply\":\"r\"}\n");
}

static void expire_token(struct client *c)
{
    c->peer.expires_ns = c->peer.shard->now_ns + 1;
    keepalive_set_timer(&c->peer);
    pass(0.1);
}

Test(http, published_request_outlives_its_token_but_nothing_else_does)
{
    struct client *c = page(HEAD("POST /request/a", "Content-Length: 0\r\n"));
    char inbox[200];

    cr_assert_eq(sscanf(heard(watcher), "%*s a 1 %199s", inbox), 1);
    expire_token(c);
    sayf(watcher, "PUB %s 0\r\n\r\n", inbox);
    pass(0.1);
    cr_expect_str_eq(statuses(c), "200 ");
    pass(2);
    cr_expect_not(peer_is_closing(&c->peer), "a proxy may reuse the connection");
    say(c, HEAD("POST /publish/a", "Content-Length: 0\r\n"));
    cr_expect(c->peer.life == LIFE_HANDS_OVER);
    cr_expect_str_eq(heard(watcher), "");

    c = page(HEAD("POST /publish/a", "Content-Length: 1\r\n"));
    expire_token(c);
    cr_expect_str_eq(statuses(c), "401 ");
    c = reader(SSE);
    expire_token(c);
    expect_in(last_words(c), "Expired");
}

Test(http, status_after_a_revocation_does_not_invite_a_second_publish)
{
    struct client *c = page(HEAD("POST /request/a", "Content-Length: 0\r\n"));

    client_close(c, STATUS_AUTH_REVOKED);
    cr_expect_str_eq(statuses(c), "504 ");
    c = page(HEAD("POST /publish", "Content-Length: 99\r\n") "{\"subject\":\"a\",\"data\":\"\"}\n");
    client_close(c, STATUS_AUTH_REVOKED);
    cr_expect_str_eq(statuses(c), "504 ");
}

Test(http, stream_ends_with_the_reason)
{
    struct client *c = reader(SSE);

    client_close(c, STATUS_AUTH_EXPIRED);
    cr_expect_str_eq(last_words(c),
                     "event: closed\ndata: {\"reason\":\"User Authentication Expired\"}\n\n");
    c = reader(SSE);
    cr_expect(client_ask_to_move(c));
    fixture_carry();
    expect_in(last_words(c), "Lame Duck Mode");
}

Test(http, event_source_gets_an_error_status_only_if_another_attempt_is_useless)
{
    fixture.options.max_connections = 1;
    expect_in(last_words(page(SSE)), "\r\n\r\nretry: ");
    expect_in(last_words(page(POST("/publish/a", ""))), "HTTP/1.1 429 ");
    fixture.options.max_connections = 100;
    configure("authorization { token: t }");
    expect_in(last_words(page(SSE)), "HTTP/1.1 401 ");
}

Test(http, lack_of_memory_never_gives_success_for_a_damaged_message)
{
    for (uint32_t nth = 1, has_failed = true; has_failed; nth++) {
        struct client *c = page("");
        uint64_t lost = fixture.broker.losses.by_reason[LOSS_OUT_OF_MEMORY];

        watcher = join(0);
        say(watcher, "SUB a.b 1\r\n");
        out_of_memory_begin(nth, false);
        turn_input(&c->peer, bytes_of_str(POST("/publish/a.b", "Nats-Header-K: v\r\n")), NULL,
                   fixture.now_ns);
        has_failed = out_of_memory_end();
        cr_expect(strstr(heard(watcher), "K: v\r\n\r\nhi") != NULL ||
                      fixture.broker.losses.by_reason[LOSS_OUT_OF_MEMORY] > lost ||
                      (has_failed && strstr(heard(c), " 204 ") == NULL),
                  "%u", nth);
        leave(watcher); /* otherwise each round would need one more allocation */
    }
}

/* --- the problem ------------------------------------------------------------------------------- */

static const char *problem_after(int count, const char *request)
{
    const char *problem;

    for (int i = 0; i < count; i++)
        leave(page(request));
    problem = modules[http_slot].module->problem(fixture.shards[0]);
    return problem == NULL ? "" : problem;
}

Test(http, refusals_are_a_problem_only_while_they_prevail)
{
    const char *foreign = POST("/publish/a", "Origin: http://elsewhere\r\n");
    const char *own = POST("/publish/a", "");

    fixture.options.websocket_login.origins.is_same = true;
    for (int i = 0; i < 3; i++) {
        cr_expect_str_empty(problem_after(10, foreign));
        cr_expect_str_empty(problem_after(10, own));
    }
    expect_in(problem_after(20, foreign), "allowed_origins");
    pass(61);
    cr_expect_str_empty(problem_after(1, foreign));
    fixture.options.max_connections = 1;
    expect_in(problem_after(20, own), "max_connections");
}

/* --- abandoned requests ------------------------------------------------------------------------ */

#define LINE_TO(subject) "{\"subject\":\"" subject "\",\"data\":\"x\"}\n"

static bool has_given_up(const struct peer *p)
{
    (void)p;
    return true;
}

static void stall(void)
{
    configure("last_value: [ s ]\nmappings { alias: s }");
    fixture.shards[0]->is_abandoned = has_given_up;
}

static struct client *post_batch(const char *lines, size_t missing_bytes)
{
    return page(text_of(HEAD("POST /publish", "Content-Length: %zu\r\n") "%s",
                        strlen(lines) + missing_bytes, lines));
}

static void expect_outcome(uint64_t published, uint64_t dropped)
{
    cr_expect_eq(watcher->peer.out_msgs, published);
    cr_expect_eq(fixture.broker.losses.by_reason[LOSS_ABANDONED], dropped);
}

Test(http, abandoned_post_is_dropped_only_if_it_would_be_stored)
{
    stall();
    cr_expect_str_eq(statuses(page(POST("/publish/s", "") POST("/publish/alias", "")
                                       POST("/publish/a", "") POST("/request/s", ""))),
                     "503 503 204 ");
    expect_outcome(2, 2);
}

Test(http, abandoned_batch_is_dropped_as_a_whole)
{
    stall();
    fixture.pieces = BYTE_BY_BYTE;
    cr_expect_str_eq(statuses(post_batch(LINE_TO("s") "\r\n" LINE_TO("s"), 0)), "503 ");
    expect_outcome(0, 2);
}

Test(http, abandoned_batch_with_other_messages_is_published_as_a_whole)
{
    stall();
    fixture.pieces = BYTE_BY_BYTE;
    leave(post_batch(LINE_TO("s") LINE_TO("a") LINE_TO("s"), 0));
    leave(post_batch(LINE_TO("s") "{\"subject\":\"s\",\"reply\":\"r\",\"data\":\"x\"}", 0));
    expect_outcome(5, 0);
}

Test(http, batch_that_began_before_a_stall_is_completed)
{
    struct client *c = post_batch(LINE_TO("s"), strlen(LINE_TO("s")));

    stall();
    say(c, LINE_TO("s"));
    expect_outcome(2, 0);
}

Test(http, abandoned_batch_without_an_end_is_counted)
{
    stall();
    leave(post_batch(LINE_TO("s") LINE_TO("s"), 1));
    expect_outcome(0, 2);
}
