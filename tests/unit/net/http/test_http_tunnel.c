#include "lib/net/http/tunnel.h"

#include <criterion/criterion.h>
#include <unistd.h>

static struct net_error error;

/* Returns the verdict. *text is then the rest that the tunnel has not read. */
static enum http_tunnel_verdict read_answer(const char **text)
{
    enum http_tunnel_verdict verdict = HTTP_TUNNEL_MORE;
    struct http_tunnel_answer answer = {0};

    while (verdict == HTTP_TUNNEL_MORE && **text != '\0')
        verdict = http_tunnel_read(&answer, *(*text)++, &error);
    return verdict;
}

Test(http_tunnel, success_ends_exactly_at_the_empty_line)
{
    const char *answers[] = {"HTTP/1.1 200 OK\r\n\r\nINFO", "HTTP/1.0 200\r\n\r\nINFO",
                             "HTTP/1.1 204\n\nINFO",
                             "HTTP/1.1 200 OK\r\nContent-Length: 4\r\nVia: a\r\n\r\nINFO",
                             "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n\r\nINFO"};

    for (size_t i = 0; i < sizeof answers / sizeof answers[0]; i++) {
        cr_expect_eq(read_answer(&answers[i]), HTTP_TUNNEL_OPEN, "answer %zu", i);
        cr_expect_str_eq(answers[i], "INFO");
    }
}

Test(http_tunnel, other_answers_are_refused_with_a_reason)
{
    const char *cases[][2] = {
        {"HTTP/1.1 407 Who are you\r\n", "a different username and password"},
        {"HTTP/1.1 302 Found\r\n", "(status 302)"},
        {"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 502 Bad Gateway\r\n", "(status 502)"},
        {"HTTP/1.1 2000 OK\r\n\r\n", "not HTTP"},
        {"HTTP/1.1 +20 OK\r\n\r\n", "not HTTP"},
        {"\r\n\r\nHTTP/1.1 200 OK\r\n\r\n", "not HTTP"},
        {"INFO {\"client_id\":1}\r\n", "not HTTP"}};

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        cr_expect_eq(read_answer(&cases[i][0]), HTTP_TUNNEL_REFUSED, "case %zu", i);
        cr_expect_not_null(strstr(error.text, cases[i][1]), "%s", error.text);
    }
}

Test(http_tunnel, endless_answer_is_refused)
{
    static const char interim[] = "HTTP/1.1 100 Continue\r\n\r\n";
    struct http_tunnel_answer answer = {0};

    for (size_t i = 0; i < HTTP_TUNNEL_ANSWER_MAX; i++)
        cr_assert_eq(http_tunnel_read(&answer, interim[i % (sizeof interim - 1)], &error),
                     HTTP_TUNNEL_MORE);
    cr_expect_eq(http_tunnel_read(&answer, 'x', &error), HTTP_TUNNEL_REFUSED);
}

static void record_result(void *arg, const struct dialler_result *result)
{
    *(struct dialler_result *)arg = *result;
}

Test(http_tunnel, silent_proxy_is_closed_after_the_timeout)
{
    struct ev_loop *loop = ev_loop_new(EVFLAG_AUTO);
    struct dialler_result result = {0};
    struct http_tunnel tunnel = {0};
    char request[256];
    int fds[2];

    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    cr_assert_eq(write(fds[1], "HTTP/1.1 200 OK\r\n", 17), 17);
    http_tunnel_start(&tunnel, &(struct dialler_result){.fd = fds[0]},
                      &(struct http_tunnel_request){.loop = loop,
                                                    .host = "hub",
                                                    .port = 1,
                                                    .timeout_ns = 1000000,
                                                    .done = record_result,
                                                    .arg = &result});
    ev_run(loop, 0);
    cr_expect_eq(result.fd, -1);
    cr_expect_str_eq(result.error.text, "the proxy did not answer in time");
    cr_expect_gt(read(fds[1], request, sizeof request), 0);
    cr_expect_eq(read(fds[1], request, sizeof request), 0);
    close(fds[1]);
    ev_loop_destroy(loop);
}
