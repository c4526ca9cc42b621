#include "lib/net/http/get.h"

#include <criterion/criterion.h>
#include <netinet/in.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

static void answer_once(int listener, const char *answer)
{
    int fd = accept(listener, NULL, NULL);
    char request[1024];

    if (read(fd, request, sizeof request) > 0)
        send(fd, answer, strlen(answer), MSG_NOSIGNAL);
    shutdown(fd, SHUT_WR);
    while (read(fd, request, sizeof request) > 0)
        continue;
}

/* Fetches from a server that sends <answer>. <expected> is the error with the first line of the body, or "". */
static void expect_error(const char *answer, const char *expected)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    socklen_t size = sizeof address;
    struct net_error error;
    char url[64];
    pid_t server;

    cr_assert_eq(bind(listener, (struct sockaddr *)&address, size), 0);
    cr_assert_eq(listen(listener, 1), 0);
    cr_assert_eq(getsockname(listener, (struct sockaddr *)&address, &size), 0);
    server = fork();
    if (server == 0) {
        answer_once(listener, answer);
        _exit(0);
    }
    close(listener);
    snprintf(url, sizeof url, "http://127.0.0.1:%d/", ntohs(address.sin_port));
    http_get_check((struct http_get_request){.url = url, .body_bytes_max = 500000, .seconds = 60},
                   &error);
    cr_expect_str_eq(error.text, expected, "%.80s: \"%s\"", answer, error.text);
    waitpid(server, NULL, 0);
}

Test(http_get, reads_a_body_with_any_framing)
{
    expect_error("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok", "");
    expect_error("HTTP/1.1 404 No\r\nContent-Length: 4\r\n\r\ngonemore", "status 404: gone");
    expect_error("HTTP/1.0 404 No\r\n\r\ngone", "status 404: gone");
    expect_error(
        "HTTP/1.1 404 No\r\nTransfer-Encoding: chunked\r\n\r\n2\r\ngo\r\n2\r\nne\r\n0\r\n\r\n",
        "status 404: gone");
}

Test(http_get, skips_interim_answers)
{
    expect_error("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n"
                 "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n",
                 "");
}

Test(http_get, rejects_incomplete_answers_and_other_protocols)
{
    expect_error("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n",
                 "the connection ended before the response");
    expect_error("SSH-2.0\r\n", "the response is not HTTP");
}

Test(http_get, head_has_a_lower_limit_than_the_body)
{
    static char answer[400100];

    snprintf(answer, sizeof answer, "HTTP/1.1 200 OK\r\n\r\n%0*d", 400000, 0);
    expect_error(answer, "");
    snprintf(answer, sizeof answer, "HTTP/1.1 200 OK\r\nA: %0*d\r\n\r\n", 400000, 0);
    expect_error(answer, "the response is not HTTP");
}
