#include "lib/base/clock.h"
#include "tests/unit/net/http/http_client.h"
#include "tests/unit/support/out_of_memory.h"

#include <stdio.h>

#define SHORT_SECONDS 0.1 /* a limit that the test waits for */
#define HOST "Host: a\r\n"
#define MIB ((size_t)1 << 20)

/* The program: "/N" returns N bytes, "/none" has no body, "/only" rejects the method, "/work" takes two milliseconds.
 * Other paths return the request as text. */
static void serve(void *arg, const struct http_request *request, struct http_exchange *exchange)
{
    static char text[65 * MIB];
    struct http_answer answer = {.status = 200, .content_type = "text/plain"};
    struct bytes number = bytes_after(request->path, 1);
    uint64_t len;

    (void)arg;
    if (bytes_equal_str(request->path, "/none")) {
        http_exchange_answer(exchange, &(struct http_answer){.status = 204});
    } else if (bytes_equal_str(request->path, "/work")) {
        for (uint64_t end_ns = clock_now_ns() + 2 * CLOCK_NS_PER_MS; clock_now_ns() < end_ns;)
            continue;
        http_exchange_answer(exchange, &(struct http_answer){.status = 204});
    } else if (bytes_equal_str(request->path, "/only")) {
        http_exchange_answer(exchange, &(struct http_answer){.status = 405, .allow = "PUT"});
    } else if (bytes_to_u64(number, sizeof text, &len)) {
        answer.body = bytes_of(text, (size_t)len);
        http_exchange_answer(exchange, &answer);
    } else {
        int n = snprintf(text, sizeof text, "%.*s?%.*s[%.*s]", BYTES_ARG(request->path),
                         BYTES_ARG(request->query), BYTES_ARG(request->body));

        answer.body = bytes_of(text, (size_t)n);
        http_exchange_answer(exchange, &answer);
    }
}

static struct http_limits limits = {
    .request_seconds = 10,
    .idle_seconds = 10,
    .write_seconds = 10,
    .answer_seconds = 100,
    .connections_max = 4,
    .streams_max = 2,
    .stream_pending_max = MIB,
};

static const struct http_server_callbacks callbacks = {
    .serve = serve, .refuse = write_error_body, .limits = &limits};

static void set_up(void)
{
    http_client_set_up(&callbacks);
}

TestSuite(http_server, .init = set_up, .fini = http_client_tear_down, .timeout = 300);

#define OK_HELLO "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: 9\r\n\r\n/hello?[]"

Test(http_server, answers_a_request)
{
    int fd = dial();

    send_text(fd, "GET /hello HTTP/1.1\r\n" HOST "\r\n");
    expect_received(fd, OK_HELLO);
}

/* Otherwise many requests at once would block everything else in the loop. */
Test(http_server, slow_requests_are_answered_one_in_each_turn)
{
    int fds[4];
    uint64_t before = 0;

    for (int i = 0; i < 4; i++) {
        fds[i] = dial();
        while (http_server_counts(server).connections <= (uint32_t)i)
            turn();
    }
    for (int i = 0; i < 4; i++)
        send_text(fds[i], "GET /work HTTP/1.1\r\n" HOST "\r\nGET /work HTTP/1.1\r\n" HOST "\r\n");
    while (before < 8) {
        uint64_t answers_a_request;

        turn();
        answers_a_request = http_server_counts(server).answers[2];
        cr_assert_leq(answers_a_request, before + 1);
        before = answers_a_request;
    }
}

Test(http_server, head_request_gets_the_length_but_no_body)
{
    int fd = dial();

    send_text(fd, "HEAD /hello HTTP/1.1\r\n" HOST "\r\n");
    expect_received(fd, "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: 9\r\n\r\n");
    expect_nothing(fd);
    send_text(fd, "GET /hello HTTP/1.1\r\n" HOST "\r\n");
    expect_received(fd, OK_HELLO);
}

Test(http_server, response_without_a_body_has_no_length)
{
    int fd = dial();

    send_text(fd, "GET /none HTTP/1.1\r\n" HOST "\r\n");
    expect_received(fd, "HTTP/1.1 204 No Content\r\n\r\n");
    expect_nothing(fd);
}

Test(http_server, status_405_has_an_allow_header)
{
    int fd = dial();

    send_text(fd, "GET /only HTTP/1.1\r\n" HOST "\r\n");
    expect_received(fd,
                    "HTTP/1.1 405 Method Not Allowed\r\nAllow: PUT\r\nContent-Length: 0\r\n\r\n");
}

/* Three requests and their responses. */
#define CONVERSATION                                                                               \
    "GET /hello HTTP/1.1\r\n" HOST "\r\n"                                                          \
    "POST /p?q HTTP/1.1\r\n" HOST "Content-Length: 3\r\n\r\nabc"                                   \
    "POST /c HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n1\r\nx\r\n2\r\nyz\r\n0\r\n\r\n"
#define ANSWERS                                                                                    \
    OK_HELLO                                                                                       \
    "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: 9\r\n\r\n/p?q[abc]"            \
    "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: 8\r\n\r\n/c?[xyz]"

Test(http_server, answers_pipelined_requests_in_order)
{
    int fd = dial();

    send_text(fd, CONVERSATION);
    expect_received(fd, ANSWERS);
    send_text(fd, CONVERSATION);
    expect_received(fd, ANSWERS);
}

Test(http_server, answers_requests_that_arrive_byte_by_byte)
{
    int fd = dial();

    for (const char *at = CONVERSATION; *at != '\0'; at++)
        cr_assert(send_bytes(fd, at, 1));
    expect_received(fd, ANSWERS);
}

Test(http_server, closes_the_connection_on_request)
{
    int fd = dial();

    send_text(fd, "GET /hello HTTP/1.1\r\n" HOST "Connection: close\r\n\r\nGET /more HTTP/1.1\r\n");
    expect_received(fd, "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: 9\r\n"
                        "Connection: close\r\n\r\n/hello?[]");
    expect_end(fd);
}

Test(http_server, http_1_0_closes_unless_keep_alive_is_requested)
{
    int old = dial();
    int kept = dial();

    send_text(old, "GET /hello HTTP/1.0\r\n\r\n");
    expect_received(old, "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: 9\r\n"
                         "Connection: close\r\n\r\n/hello?[]");
    expect_end(old);
    for (int i = 0; i < 2; i++) {
        send_text(kept, "GET /hello HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n");
        expect_received(kept, "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: 9\r\n"
                              "Connection: keep-alive\r\n\r\n/hello?[]");
    }
}

Test(http_server, client_that_shut_down_its_output_still_gets_the_response)
{
    int fd = dial();

    send_text(fd, "GET /hello HTTP/1.1\r\n" HOST "\r\n");
    shutdown(fd, SHUT_WR);
    expect_received(fd, OK_HELLO);
    expect_end(fd);
}

Test(http_server, sends_100_continue)
{
    int fd = dial();

    send_text(fd, "POST /p HTTP/1.1\r\n" HOST "Expect: 100-continue\r\nContent-Length: 2\r\n\r\n");
    expect_received(fd, "HTTP/1.1 100 Continue\r\n\r\n");
    send_text(fd, "ab");
    expect_received(
        fd, "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: 7\r\n\r\n/p?[ab]");
}

/* --- errors */

static void expect_refused(const char *request, const char *status_line, const char *body)
{
    char expected[256];
    int fd = dial();

    snprintf(
        expected, sizeof expected,
        "HTTP/1.1 %s\r\nContent-Type: text/x\r\nContent-Length: 5\r\nConnection: close\r\n\r\n%s",
        status_line, body);
    send_text(fd, request);
    expect_received(fd, expected);
    expect_end(fd);
    close(clients[--client_count]);
}

Test(http_server, program_writes_the_body_of_errors)
{
    expect_refused("hello\r\n", "400 Bad Request", "<400>");
    expect_refused("GET / HTTP/3.0\r\n\r\n", "505 HTTP Version Not Supported", "<505>");
    expect_refused("POST / HTTP/1.1\r\n" HOST "Content-Length: 65537\r\n\r\n",
                   "413 Payload Too Large", "<413>");
    expect_refused("POST / HTTP/1.1\r\n" HOST
                   "Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n",
                   "400 Bad Request", "<400>");
    expect_refused("HEAD / HTTP/1.1\r\n\r\n", "400 Bad Request", "");
    cr_expect_eq(http_server_counts(server).answers[4], 4);
    cr_expect_eq(http_server_counts(server).answers[5], 1);
}

Test(http_server, earlier_requests_are_answered_before_an_error)
{
    int fd = dial();

    send_text(fd, "GET /hello HTTP/1.1\r\n" HOST "\r\nnonsense\r\n");
    expect_received(fd, OK_HELLO "HTTP/1.1 400 Bad Request\r\nContent-Type: text/x\r\n"
                                 "Content-Length: 5\r\nConnection: close\r\n\r\n<400>");
    expect_end(fd);
}

/* The response is sent while the client still sends the body, and must arrive all the same. */
Test(http_server, huge_body_is_rejected_at_once)
{
    static char much[MIB];
    int fd = dial();

    send_text(fd, "POST / HTTP/1.1\r\n" HOST "Content-Length: 100000000\r\n\r\n");
    send_bytes(fd, much, sizeof much);
    expect_received(fd, "HTTP/1.1 413 Payload Too Large\r\nContent-Type: text/x\r\n"
                        "Content-Length: 5\r\nConnection: close\r\n\r\n<413>");
}

Test(http_server, huge_head_is_rejected_at_once)
{
    static char much[MIB];
    int fd = dial();

    memset(much, 'x', sizeof much);
    send_text(fd, "GET /");
    send_bytes(fd, much, sizeof much);
    expect_received(fd, "HTTP/1.1 431 Request Header Fields Too Large\r\nContent-Type: text/x\r\n"
                        "Content-Length: 5\r\nConnection: close\r\n\r\n<431>");
}

Test(http_server, response_that_is_too_long_becomes_500)
{
    int fd = dial();

    send_text(fd, "GET /67108865 HTTP/1.1\r\n" HOST "\r\n");
    expect_received(fd, "HTTP/1.1 500 Internal Server Error\r\nContent-Type: text/x\r\n"
                        "Content-Length: 5\r\nConnection: close\r\n\r\n<500>");
    expect_end(fd);
}

/* Occupies all connections with clients that do not read their response. */
static void occupy_connections(int fds[4])
{
    for (int i = 0; i < 4; i++) {
        fds[i] = dial();
        send_text(fds[i], "GET /20000000 HTTP/1.1\r\n" HOST "\r\n");
        while (http_server_counts(server).answers[2] <= (uint64_t)i)
            turn();
    }
}

Test(http_server, too_many_connections_get_503)
{
    int fds[4];

    occupy_connections(fds);
    expect_refused("GET /hello HTTP/1.1\r\n" HOST "\r\n", "503 Service Unavailable", "<503>");
    close(fds[0]); /* with unread data, so the connection is reset */
    for (int i = 0; http_server_counts(server).connections > 3 && i < TURNS_MAX; i++)
        turn();
    fds[0] = dial();
    send_text(fds[0], "GET /hello HTTP/1.1\r\n" HOST "\r\n");
    expect_received(fds[0], OK_HELLO);
}

static void set_up_slow_readers(void)
{
    limits.answer_seconds = 0;
    http_client_set_up(&callbacks);
}

/* Otherwise clients that read byte by byte could lock out everybody else. */
Test(http_server_slow_readers, new_connection_replaces_the_oldest_slow_reader,
     .init = set_up_slow_readers, .fini = http_client_tear_down)
{
    int fds[4];
    int last;

    occupy_connections(fds);
    last = dial();
    send_text(last, "GET /hello HTTP/1.1\r\n" HOST "\r\n");
    expect_received(last, OK_HELLO);
    cr_expect_eq(http_server_counts(server).connections, 4);
}

/* Otherwise clients that send nothing, or half a request, could lock out everybody else. */
Test(http_server, new_connection_replaces_the_oldest_without_output)
{
    int idle = dial();
    int amid = dial();
    int last;

    send_text(idle, "GET /hello HTTP/1.1\r\n" HOST "\r\n");
    expect_received(idle, OK_HELLO);
    send_text(amid, "GET /hello HT");
    for (int i = 0; i < 6; i++) {
        last = dial();
        send_text(last, "GET /hello HTTP/1.1\r\n" HOST "\r\n");
        expect_received(last, OK_HELLO);
    }
    expect_end(idle);
    expect_end(amid);
    cr_expect_eq(http_server_counts(server).connections, 4);
}

Test(http_server, connection_whose_request_waits_for_its_turn_is_not_idle)
{
    int fds[4];

    for (int i = 0; i < 4; i++) {
        fds[i] = dial();
        while (http_server_counts(server).connections <= (uint32_t)i)
            turn();
    }
    for (int i = 0; i < 3; i++)
        send_text(fds[i], "GET /work HTTP/1.1\r\n" HOST "\r\n");
    turn(); /* answers one of them */
    dial();
    dial();
    for (int i = 0; i < TURNS_MAX && http_server_counts(server).answers[2] < 3; i++)
        turn();
    cr_expect_eq(http_server_counts(server).answers[2], 3);
}

Test(http_server, far_too_many_connections_are_closed_without_503)
{
    int fds[4];
    int last = -1;

    occupy_connections(fds);
    for (int i = 0; i < 64; i++)
        dial();
    while (http_server_counts(server).connections < 4 + 64)
        turn();
    last = dial();
    cr_expect_neq(receive_bytes(last, 1), RECEIVED_ALL);
    cr_expect_leq(http_server_counts(server).connections, 4 + 64);
}

Test(http_server, open_fails_if_the_port_is_in_use)
{
    struct net_error error = {.text = ""};

    cr_expect_null(
        http_server_open(loop, "127.0.0.1", (int)http_server_port(server), &callbacks, &error));
    cr_expect_not_null(strstr(error.text, "is in use"));
}

/* --- slow clients */

static void set_up_short_timeouts(void)
{
    limits.request_seconds = SHORT_SECONDS;
    limits.idle_seconds = SHORT_SECONDS;
    limits.write_seconds = SHORT_SECONDS;
    http_client_set_up(&callbacks);
}

TestSuite(http_server_timeouts, .init = set_up_short_timeouts, .fini = http_client_tear_down,
          .timeout = 300);

Test(http_server_timeouts, slow_request_gets_408)
{
    expect_refused("GET / HTTP/1.1\r\nHo", "408 Request Timeout", "<408>");
    expect_refused("POST / HTTP/1.1\r\n" HOST "Content-Length: 2\r\n\r\nx", "408 Request Timeout",
                   "<408>");
}

Test(http_server_timeouts, sending_slowly_does_not_extend_the_timeout)
{
    ev_tstamp begin = ev_time();
    int fd = dial();

    send_text(fd, "GET / HTTP/1.1\r\n");
    while (http_server_counts(server).answers[4] == 0 && ev_time() < begin + 100 * SHORT_SECONDS) {
        if (ev_time() < begin + SHORT_SECONDS / 2)
            send_text(fd, "x");
        turn();
    }
    cr_expect_eq(http_server_counts(server).answers[4], 1);
}

Test(http_server_timeouts, idle_connections_are_closed_without_a_response)
{
    int never = dial();
    int once = dial();

    send_text(once, "GET /hello HTTP/1.1\r\n" HOST "\r\n");
    expect_received(once, OK_HELLO);
    expect_end(once);
    expect_end(never);
    cr_expect_eq(http_server_counts(server).answers[4], 0);
}

Test(http_server_timeouts, client_that_reads_nothing_is_disconnected)
{
    int fd = dial();

    send_text(fd, "GET /60000000 HTTP/1.1\r\n" HOST "\r\n");
    while (http_server_counts(server).answers[2] == 0)
        turn();
    for (int i = 0; http_server_counts(server).connections > 0 && i < TURNS_MAX; i++)
        turn();
    cr_expect_eq(http_server_counts(server).connections, 0);
}

static void set_up_short_idle(void)
{
    limits.idle_seconds = SHORT_SECONDS;
    http_client_set_up(&callbacks);
}

TestSuite(http_server_short_idle, .init = set_up_short_idle, .fini = http_client_tear_down,
          .timeout = 300);

/* The second request is answered although the first response takes long to read. */
Test(http_server_short_idle, slow_reader_is_not_idle)
{
    static char waste[1 << 18];
    const char *request = "GET /20000000 HTTP/1.1\r\n" HOST "\r\n";
    int fd = dial();
    ev_tstamp begin = ev_time();
    size_t got = 0;
    ssize_t n;

    send_text(fd, request);
    send_text(fd, request);
    while (ev_time() < begin + 3 * SHORT_SECONDS) /* longer than a connection may be idle */
        turn();
    for (int i = 0; i < TURNS_MAX && got < 40000000; i++) {
        turn();
        while ((n = recv(fd, waste, sizeof waste, 0)) > 0)
            got += (size_t)n;
    }
    cr_expect_geq(got, 40000000);
}

/* --- many requests */

/* Sends a thousand requests whose responses have 100 MB. Most are not even parsed. */
Test(http_server, stops_reading_requests_while_responses_are_pending)
{
    const char *request = "GET /100000 HTTP/1.1\r\n" HOST "\r\n";
    int fd = dial();
    uint64_t answered;

    for (int i = 0; i < 1000; i++)
        send_text(fd, request);
    for (int i = 0; i < 20; i++)
        turn();
    answered = http_server_counts(server).answers[2];
    cr_expect_gt(answered, 0);
    cr_expect_lt(answered, 500);
    cr_expect_eq(receive_bytes(fd, 4 * MIB), RECEIVED_ALL);
    cr_expect_gt(http_server_counts(server).answers[2], answered,
                 "reading responses lets it continue");
}

/* Both clients send before the loop runs. The first one's requests must not all be answered before the second's. */
Test(http_server, other_clients_are_served_between_pipelined_requests)
{
    enum { REQUESTS = 100 };
    int greedy = dial();
    int modest = dial();

    send_text(greedy, "GET /hello HTTP/1.1\r\n" HOST "\r\n");
    expect_received(greedy, OK_HELLO);
    send_text(modest, "GET /hello HTTP/1.1\r\n" HOST "\r\n");
    expect_received(modest, OK_HELLO);
    for (int i = 0; i < REQUESTS; i++)
        send_text(greedy, "GET /hello HTTP/1.1\r\n" HOST "\r\n");
    send_text(modest, "GET /hello HTTP/1.1\r\n" HOST "\r\n");
    expect_received(modest, OK_HELLO);
    cr_expect_lt(http_server_counts(server).answers[2], REQUESTS / 2);
    cr_expect_eq(receive_bytes(greedy, REQUESTS * strlen(OK_HELLO)), RECEIVED_ALL);
    expect_nothing(greedy);
}

/* --- memory */

static bool succeeds(void)
{
    int fd = dial();
    bool is_answered;

    send_bytes(fd, CONVERSATION, strlen(CONVERSATION));
    is_answered =
        receive_bytes(fd, strlen(ANSWERS)) == RECEIVED_ALL && strcmp(received_text, ANSWERS) == 0;
    close(clients[--client_count]);
    return is_answered;
}

Test(http_server, failed_allocation_ends_only_its_connection)
{
    bool has_failed = true;

    cr_expect(succeeds()); /* allocates what is allocated only once */
    for (uint32_t nth = 1; has_failed; nth++) {
        bool is_answered;

        out_of_memory_begin(nth, false);
        is_answered = succeeds();
        has_failed = out_of_memory_end();
        cr_expect(has_failed || is_answered);
        cr_expect(succeeds(), "the next client failed after allocation %u", nth);
        cr_assert_lt(nth, 1000);
    }
}
