/* HTTP as a transport: the text that the broker gets for a request, and the response that the client gets. */
#include "lib/base/clock.h"
#include "tests/unit/http_nats/fixture.h"
#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define HEAD(line, fields) line " HTTP/1.1\r\nHost: here\r\n" fields "\r\n"
#define POST(path, fields) HEAD("POST " path, "Content-Length: 2\r\n" fields) "hi"
#define SSE HEAD("GET /subscribe?subject=a", "Accept: text/event-stream\r\n")
#define CHUNKED(path) HEAD("POST " path, "Transfer-Encoding: chunked\r\n")

static void begin(void)
{
    cr_assert(fixture_open());
}

TestSuite(http_stream, .init = begin, .fini = fixture_close);

/* Both return what the broker reads next. */
static const char *client_says(const char *text)
{
    fixture.unread = bytes_of_str(text);
    return broker_reads().data;
}

static const char *broker_says(const char *text)
{
    cr_assert_eq(broker_writes(bytes_of_str(text)), (ssize_t)strlen(text));
    return broker_reads().data;
}

static void expect_in(const char *text, const char *part)
{
    cr_expect_not_null(strstr(text, part), "\"%s\" is not in \"%s\"", part, text);
}

static bool has_ended(void)
{
    char byte;

    return stream_read(&fixture.stream, &(struct iovec){&byte, 1}, 1) == STREAM_CLOSED;
}

/* The transport ends the session, and then writes its answer. */
static const char *last_words(void)
{
    cr_expect(has_ended());
    cr_expect_eq(broker_closes(STATUS_PEER_CLOSED), 0);
    return client_reads();
}

static void subscribe(const char *request)
{
    client_says(request);
    broker_says("PONG\r\nMSG progress 0 4\r\nlive\r\n");
    expect_in(client_reads(), "live");
}

/* --- publishing -------------------------------------------------------------------------------- */

Test(http_stream, body_is_read_after_the_login_and_answered_after_the_pong)
{
    expect_in(
        client_says(HEAD("POST /publish/a%2Fb", "Content-Length: 2\r\nExpect: 100-continue\r\n")),
        "}\r\nPING\r\n");
    cr_expect(stream_is_busy(&fixture.stream));
    broker_says("INFO {}\r\nPONG\r\n");
    cr_expect_str_eq(client_reads(), "HTTP/1.1 100 Continue\r\n\r\n");
    cr_expect_str_eq(client_says("hi"), "PUB a/b 2\r\nhi\r\nPING\r\n");
    cr_expect_str_empty(client_reads());
    broker_says("PONG\r\n");
    expect_in(client_reads(), "HTTP/1.1 204 ");
}

Test(http_stream, pipelined_requests_each_get_their_own_status)
{
    fixture.piece_max = 1;
    client_says(POST("/publish/a", "") POST("/publish/b", "Nats-Header-K: v\r\nK2: v\r\n")
                    POST("/publish/c", ""));
    broker_says("PONG\r\n");
    cr_expect_str_eq(broker_says("-ERR 'Permissions Violation'\r\nPONG\r\n"),
                     "HPUB b 18 20\r\nNATS/1.0\r\nK: v\r\n\r\nhi\r\nPING\r\n");
    expect_in(client_reads(), "HTTP/1.1 403 ");
    fixture.has_rate_excess = true;
    broker_says("PONG\r\n");
    expect_in(client_reads(), "HTTP/1.1 429 ");
    broker_says("PONG\r\n");
    expect_in(client_reads(), "HTTP/1.1 204 ");
}

Test(http_stream, next_request_waits_until_the_client_has_read_the_response)
{
    client_says(POST("/publish/a", "") POST("/publish/b", ""));
    broker_says("PONG\r\n");
    fixture.room = 5;
    cr_expect_eq(broker_writes(bytes_of_str("PONG\r\n")), STREAM_AGAIN);
    cr_expect(stream_is_busy(&fixture.stream));
    fixture.room = SIZE_MAX;
    expect_in(broker_says("PONG\r\n"), "PUB b 2");
}

Test(http_stream, lines_are_published_while_their_chunks_arrive)
{
    client_says(CHUNKED("/publish"));
    broker_says("PONG\r\n");
    cr_expect_str_eq(client_says("1e\r\n{\"subject\":\"a\",\"data\":\"x\"}\r\n\n{\r\n"),
                     "PUB a 1\r\nx\r\n");
    cr_expect_str_eq(client_says("1e\r\n\"subject\":\"b\",\"base64\":\"eQ==\"}\r\n0\r\n\r\n"),
                     "PUB b 1\r\ny\r\nPING\r\n");
}

Test(http_stream, line_cannot_inject_protocol_text)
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
    char chunk[200];

    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        begin();
        client_says(CHUNKED("/publish"));
        broker_says("PONG\r\n");
        snprintf(chunk, sizeof chunk, "%zx\r\n\n{%s}\n\r\n", strlen(lines[i]) + 4, lines[i]);
        cr_expect_str_empty(client_says(chunk), "%s", lines[i]);
        expect_in(last_words(), "line 2 is no valid message");
    }
}

Test(http_stream, headers_of_a_line_are_limited)
{
    static char chunk[70000];

    fixture.terms.payload_max = sizeof chunk;
    client_says(CHUNKED("/publish"));
    broker_says("PONG\r\n");
    snprintf(chunk, sizeof chunk,
             "20000\r\n{\"subject\":\"a\",\"data\":\"\",\"headers\":{%66000s}}\n", "");
    cr_expect_str_empty(client_says(chunk));
    expect_in(last_words(), "line 1 is too large");
}

Test(http_stream, invalid_request_reaches_no_broker)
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
        begin();
        cr_expect_str_empty(client_says(cases[i][0]), "%s", cases[i][0]);
        expect_in(last_words(), cases[i][1]);
    }
}

Test(http_stream, headers_count_towards_max_payload)
{
    fixture.terms.payload_max = 19;
    client_says(POST("/publish/a", "Nats-Header-K: v\r\n"));
    cr_expect_str_empty(broker_says("PONG\r\n"));
    expect_in(last_words(), " 413 ");
}

Test(http_stream, slow_body_and_idle_connection_end_at_a_ping)
{
    client_says(CHUNKED("/publish/a"));
    broker_says("PONG\r\n");
    cr_expect_str_eq(broker_says("PING\r\n"), "PONG\r\n");
    fixture.terms.now_ns += 75 * CLOCK_NS_A_SECOND;
    broker_says("PING\r\n");
    expect_in(last_words(), " 408 ");
    begin();
    fixture.terms.now_ns += 75 * CLOCK_NS_A_SECOND;
    broker_says("PING\r\n");
    cr_expect_str_empty(last_words());
}

/* --- logins and origins ------------------------------------------------------------------------ */

Test(http_stream, request_with_other_credentials_is_handed_on_untouched)
{
    struct buffer next;

    expect_in(
        client_says(POST("/publish/a", "Authorization: Bearer \"x\r\n") POST("/publish/b", "")),
        "\"auth_token\":\"\\\"x\"}");
    broker_says("PONG\r\n");
    cr_expect_str_empty(broker_says("PONG\r\n"));
    cr_expect(has_ended());
    cr_assert(http_stream_hand_on(&fixture.stream, &next));
    cr_expect(bytes_equal_str(buffer_bytes(&next), POST("/publish/b", "")));
    buffer_fini(&next);
}

Test(http_stream, allowed_origin_gets_a_preflight_and_may_use_cookies)
{
    const char *answer;

    fixture.terms.login.origins.allowed = "https://app";
    client_says(HEAD("OPTIONS /publish/a",
                     "Origin: https://app\r\nAccess-Control-Request-Headers: authorization\r\n"));
    answer = last_words();
    expect_in(answer, "Allow-Origin: https://app\r\nAccess-Control-Allow-Credentials: true\r\n");
    expect_in(answer, "Access-Control-Allow-Headers: authorization\r\n");
    begin();
    fixture.terms.login.origins.allowed = "https://app";
    expect_in(
        client_says(POST("/publish/a", "Origin: https://app\r\nCookie: xtoken=1; token=\"t\"\r\n")),
        "\"auth_token\":\"t\"");
    begin();
    fixture.terms.login.origins.allowed = "https://app";
    client_says(POST("/publish/a", "Origin: https://evil\r\n"));
    expect_in(last_words(), " 403 ");
}

Test(http_stream, page_without_tls_is_foreign_to_a_port_with_tls)
{
    fixture.terms.login.origins.is_encrypted = true;
    cr_expect_str_empty(client_says(
        "POST /publish/a HTTP/1.1\r\nHost: app\r\nOrigin: http://app\r\nCookie: token=t\r\n\r\n"));
    expect_in(last_words(), " 403 ");
    begin();
    fixture.terms.login.origins.is_encrypted = true;
    expect_in(client_says("POST /publish/a HTTP/1.1\r\nHost: app\r\nOrigin: https://app\r\n"
                          "Cookie: token=t\r\n\r\n"),
              "auth_token");
}

/* --- requests ---------------------------------------------------------------------------------- */

Test(http_stream, late_reply_does_not_answer_the_next_request)
{
    client_says(POST("/request/a?timeout_ms=7", "") POST("/request/b", ""));
    expect_in(broker_says("PONG\r\n"), "PUB a _INBOX.");
    broker_says("PONG\r\n");
    cr_expect_eq(fixture.ping_due_ns, 7 * CLOCK_NS_A_MS);
    broker_says("PING\r\n");
    cr_expect_str_empty(client_reads());
    fixture.terms.now_ns = fixture.ping_due_ns;
    expect_in(broker_says("PING\r\n"), "UNSUB r1\r\nSUB _INBOX.");
    expect_in(client_reads(), " 504 ");
    broker_says("PONG\r\nMSG i r1 3\r\nold\r\n");
    cr_expect_str_empty(client_reads());
    broker_says("MSG i r2 3\r\nnew\r\nPONG\r\n");
    expect_in(client_reads(), "\r\n\r\nnew");
}

Test(http_stream, reply_cannot_set_headers_of_the_response)
{
    const char *answer;

    client_says(POST("/request/a", ""));
    broker_says("PONG\r\n");
    broker_says("PONG\r\nHMSG i r1 56 "
                "56\r\nNATS/1.0\r\nContent-Type:text/html\r\nK:v\rSet-Cookie:a=b\r\n\r\n\r\n");
    answer = client_reads();
    expect_in(answer, "\r\nContent-Type: application/octet-stream\r\n");
    expect_in(answer, "\r\nNats-Header-Content-Type: text/html\r\n");
    cr_expect_null(strstr(answer, "Cookie"));
}

/* --- streams ----------------------------------------------------------------------------------- */

#define MESSAGES                                                                                   \
    "MSG a 1 r 4\r\n\n\nid\r\nPING\r\nHMSG a 1 17 18\r\nNATS/1.0\r\nK:v\r\n\r\n\xff\r\n"
#define EVENTS                                                                                     \
    "data: {\"subject\":\"a\",\"data\":\"\\n\\nid\",\"reply\":\"r\"}\n\n:\n\n"                     \
    "data: {\"subject\":\"a\",\"base64\":\"/w==\",\"headers\":{\"K\":\"v\"}}\n\n"

Test(http_stream, events_are_the_same_however_the_writes_are_split)
{
    size_t idle_bytes;

    subscribe(SSE);
    idle_bytes = stream_memory_bytes(&fixture.stream);
    cr_expect_lt(idle_bytes, 300);
    for (size_t piece = 1; piece <= sizeof MESSAGES; piece++) {
        for (struct bytes rest = bytes_of_str(MESSAGES); rest.len > 0;) {
            ssize_t n;

            fixture.room = piece % 7 + 1;
            n = broker_writes(bytes_of(rest.data, fixture_min(piece, rest.len)));
            cr_assert_geq(n, STREAM_AGAIN);
            rest = bytes_after(rest, n > 0 ? (size_t)n : 0);
        }
        cr_assert_str_eq(client_reads(), EVENTS);
        cr_assert_str_eq(broker_reads().data, "PONG\r\n");
        cr_assert_eq(stream_memory_bytes(&fixture.stream), idle_bytes);
    }
}

Test(http_stream, message_needs_no_allocation)
{
    subscribe(SSE);
    out_of_memory_begin(1, true);
    broker_says("MSG a 1 2\r\nhi\r\n");
    cr_expect_not(out_of_memory_end());
}

Test(http_stream, reader_over_http_1_0_gets_lines_in_a_queue_group)
{
    expect_in(client_says("GET /subscribe?subject=a&queue=q&subject=b.%3E HTTP/1.0\r\n\r\n"),
              "SUB a q 1\r\nSUB b.> q 2\r\n");
    broker_says("PONG\r\nMSG a 1 0\r\n\r\n");
    expect_in(client_reads(), "{\"subject\":\"a\",\"data\":\"\"}\n");
}

Test(http_stream, stream_ends_with_the_reason)
{
    subscribe(SSE);
    broker_says("-ERR 'User Authentication Expired'\r\n");
    cr_expect_str_eq(last_words(),
                     "event: closed\ndata: {\"reason\":\"User Authentication Expired\"}\n\n");
    begin();
    subscribe(SSE);
    broker_says("INFO {\"ldm\":true}\r\n");
    expect_in(last_words(), "event: closed\n");
}

Test(http_stream, event_source_gets_an_error_status_only_if_another_attempt_is_useless)
{
    client_says(SSE);
    broker_closes(STATUS_NOT_AUTHORIZED);
    expect_in(client_reads(), "HTTP/1.1 401 ");
    begin();
    client_says(SSE);
    broker_closes(STATUS_ACCOUNT_FULL);
    expect_in(client_reads(), "\r\n\r\nretry: ");
    begin();
    client_says(POST("/publish/a", ""));
    broker_closes(STATUS_ACCOUNT_FULL);
    expect_in(client_reads(), "HTTP/1.1 429 ");
}

Test(http_stream, lack_of_memory_never_gives_success_without_the_message)
{
    for (uint32_t nth = 1, has_failed = true; has_failed; nth++) {
        bool is_published = false;

        out_of_memory_begin(nth, false);
        if (fixture_open()) {
            fixture.unread = bytes_of_str(POST("/publish/a", "Nats-Header-K: v\r\n"));
            for (const char *text; strstr(text = broker_reads().data, "PING") != NULL;) {
                is_published |= strstr(text, "K: v\r\n\r\nhi") != NULL;
                if (broker_writes(bytes_of_str("PONG\r\n")) < 0)
                    break;
            }
        }
        has_failed = out_of_memory_end();
        cr_expect(is_published || (has_failed && strstr(client_reads(), " 204 ") == NULL), "%u",
                  nth);
    }
}
