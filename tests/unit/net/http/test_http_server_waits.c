/* Requests that the program answers later. */
#include "tests/unit/net/http/http_client.h"

#define HOST "Host: a\r\n"

static struct http_wait *waits[8]; /* in the order of the requests */
static int wait_count;
static int gone_count;

static void answer_path(void *arg, const struct http_request *request,
                        struct http_exchange *exchange)
{
    (void)arg;
    http_exchange_answer(exchange, &(struct http_answer){.status = 200, .body = request->path});
}

static void on_gone(void *arg)
{
    (void)arg;
    gone_count++;
}

/* "/now..." is answered at once, any other path later. */
static void serve(void *arg, const struct http_request *request, struct http_exchange *exchange)
{
    const struct http_wait_callbacks later = {
        .answer = answer_path, .gone = on_gone, .is_long = bytes_equal_str(request->path, "/long")};

    cr_expect_str_eq(http_exchange_ip(exchange), "127.0.0.1");
    if (bytes_start_with(request->path, bytes_of_str("/now")))
        answer_path(arg, request, exchange);
    else
        waits[wait_count++] = http_exchange_wait(exchange, &later);
}

static const struct http_limits limits = {
    .request_seconds = 10,
    .idle_seconds = 0.1, /* does not apply while a client waits for its answer */
    .write_seconds = 40,
    .answer_seconds = 100,
    .connections_max = 2,
    .streams_max = 1,
    .stream_pending_max = 1000,
};

static void set_up(void)
{
    http_client_set_up(&(struct http_server_callbacks){
        .serve = serve, .refuse = write_error_body, .limits = &limits});
}

TestSuite(http_waits, .init = set_up, .fini = http_client_tear_down, .timeout = 300);

static int ask(const char *requests)
{
    int fd = dial();
    int before = wait_count;

    send_text(fd, requests);
    for (int i = 0; i < TURNS_MAX && wait_count == before; i++)
        turn();
    cr_assert_eq(wait_count, before + 1);
    return fd;
}

Test(http_waits, answer_comes_later_and_before_those_of_further_requests)
{
    int fd = ask("GET /later HTTP/1.1\r\n" HOST "\r\nGET /now HTTP/1.1\r\n" HOST
                 "\r\nGET /again HTTP/1.1\r\n" HOST "\r\n");

    for (int i = 0; i < 4; i++)
        expect_nothing(fd); /* longer than idle_seconds */
    http_wait_end(waits[0]);
    expect_received(fd, "HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\n/later"
                        "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n/now");
    cr_assert_eq(wait_count, 2);
    http_wait_end(waits[1]);
    expect_received(fd, "HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\n/again");
    expect_end(fd); /* idle */
    cr_expect_eq(gone_count, 0);
}

Test(http_waits, last_answer_closes_the_connection)
{
    int fd = ask("GET /later HTTP/1.0\r\n\r\n");

    http_wait_end(waits[0]);
    expect_received(fd, "HTTP/1.1 200 OK\r\nContent-Length: 6\r\nConnection: close\r\n\r\n/later");
    expect_end(fd);
}

Test(http_waits, program_learns_that_the_server_closes)
{
    ask("GET /later HTTP/1.1\r\n" HOST "\r\n");
    ask("GET /later HTTP/1.1\r\n" HOST "\r\n");
    http_server_close(server);
    cr_expect_eq(gone_count, 2);
    server = NULL;
}

/* Otherwise somebody who opens many connections could keep others from getting answers. */
Test(http_waits, connection_that_waits_for_its_answer_is_not_idle)
{
    int first = ask("GET /later HTTP/1.1\r\n" HOST "\r\n");

    for (int i = 0; i < 5; i++) {
        int other = dial(); /* replaces the one before */

        send_text(other, "GET /now HTTP/1.1\r\n" HOST "\r\n");
        expect_received(other, "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n/now");
    }
    http_wait_end(waits[0]);
    expect_received(first, "HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\n/later");
}

Test(http_waits, oldest_makes_room_if_all_wait_for_answers)
{
    int first = ask("GET /later HTTP/1.1\r\n" HOST "\r\n");
    int second = ask("GET /later HTTP/1.1\r\n" HOST "\r\n");
    int other = dial();

    send_text(other, "GET /now HTTP/1.1\r\n" HOST "\r\n");
    expect_received(other, "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n/now");
    expect_end(first);
    cr_expect_eq(gone_count, 1);
    http_wait_end(waits[1]);
    expect_received(second, "HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\n/later");
}

#define LONG "GET /long HTTP/1.1\r\n" HOST "\r\n"
#define LONG_ANSWER "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n/long"

Test(http_waits, long_waits_leave_the_room_of_other_connections)
{
    int fds[5];
    int other;

    for (int i = 0; i < 5; i++)
        fds[i] = ask(LONG);
    other = ask("GET /later HTTP/1.1\r\n" HOST "\r\n");
    ask("GET /later HTTP/1.1\r\n" HOST "\r\n");
    cr_expect_eq(gone_count, 0);
    for (int i = 0; i < 5; i++) {
        http_wait_end(waits[i]);
        expect_received(fds[i], LONG_ANSWER);
    }
    expect_nothing(other);
}

Test(http_waits, long_wait_ends_when_the_client_goes_away)
{
    int fd = ask(LONG);

    cr_assert_eq(shutdown(fd, SHUT_WR), 0);
    expect_end(fd);
    cr_expect_eq(gone_count, 1);
    cr_expect_eq(http_server_counts(server).connections, 0);
}

Test(http_waits, requests_that_arrive_during_a_long_wait_are_answered_after_it)
{
    int fd = ask(LONG);

    send_text(fd, "GET /now HTTP/1.1\r\n" HOST "\r\n");
    for (int i = 0; i < 4; i++)
        expect_nothing(fd); /* longer than idle_seconds */
    http_wait_end(waits[0]);
    expect_received(fd, LONG_ANSWER "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n/now");
}

Test(http_waits, answer_just_before_the_server_closes_is_sent)
{
    int fd = ask(LONG);

    http_wait_end(waits[0]);
    http_server_close(server);
    server = NULL;
    expect_received(fd, LONG_ANSWER);
}
