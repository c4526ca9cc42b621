#include "lib/net/http/tunnel.h"

#include "lib/base/clock.h"
#include "lib/net/http/authorization.h"

#include <assert.h>
#include <errno.h>
#include <mbedtls/base64.h>
#include <stdio.h>
#include <unistd.h>

#define LOGIN_SIZE (2 * HTTP_CREDENTIAL_MAX + 2) /* "user:password" */
#define ENCODED_SIZE (LOGIN_SIZE / 3 * 4 + 5)
#define REQUEST_SIZE (2 * ADDRESS_URL_SIZE + ENCODED_SIZE + 128)

/* --- the answer -------------------------------------------------------------------------------- */

/* Returns 0 if the answer does not begin with a status line. */
static unsigned status_of(const struct http_tunnel_answer *answer)
{
    struct bytes rest = bytes_of(answer->begin, sizeof answer->begin);
    uint64_t status = 0;

    if ((bytes_skip(&rest, "HTTP/1.1 ") || bytes_skip(&rest, "HTTP/1.0 ")) &&
        (rest.data[3] == ' ' || rest.data[3] == '\r' || rest.data[3] == '\n'))
        bytes_to_u64(bytes_of(rest.data, 3), 599, &status);
    return (unsigned)status;
}

static bool check_status(unsigned status, struct net_error *error)
{
    if (status == 407)
        net_error_set(error, "the proxy requires a different username and password (status 407)");
    else if (status >= 300)
        net_error_set(error, "the proxy refuses to connect there (status %u)", status);
    else if (status < 100)
        net_error_set(error, "the proxy's response is not HTTP");
    return status >= 100 && status < 300;
}

enum http_tunnel_verdict http_tunnel_read(struct http_tunnel_answer *answer, char byte,
                                          struct net_error *error)
{
    if (++answer->total > HTTP_TUNNEL_ANSWER_MAX) {
        net_error_set(error, "the proxy's response is longer than %d bytes",
                      HTTP_TUNNEL_ANSWER_MAX);
        return HTTP_TUNNEL_REFUSED;
    }
    if (answer->len < sizeof answer->begin)
        answer->begin[answer->len] = byte;
    if (++answer->len == sizeof answer->begin && !check_status(status_of(answer), error))
        return HTTP_TUNNEL_REFUSED;
    if (answer->len < sizeof answer->begin || byte == '\r')
        return HTTP_TUNNEL_MORE;
    if (byte != '\n' || !answer->is_line_empty) {
        answer->is_line_empty = byte == '\n';
        return HTTP_TUNNEL_MORE;
    }
    if (status_of(answer) >= 200)
        return HTTP_TUNNEL_OPEN;
    *answer =
        (struct http_tunnel_answer){.total = answer->total}; /* the final answer follows 1xx */
    return HTTP_TUNNEL_MORE;
}

/* --- the socket -------------------------------------------------------------------------------- */

void http_tunnel_cancel(struct http_tunnel *tunnel)
{
    if (tunnel->loop == NULL)
        return;
    ev_io_stop(tunnel->loop, &tunnel->readable);
    ev_timer_stop(tunnel->loop, &tunnel->deadline);
    if (tunnel->result.fd >= 0)
        close(tunnel->result.fd);
    tunnel->loop = NULL;
}

static void report_result(struct http_tunnel *tunnel, bool is_open)
{
    struct dialler_result result = tunnel->result;

    if (is_open)
        tunnel->result.fd = -1;
    else
        result.fd = -1;
    http_tunnel_cancel(tunnel);
    tunnel->done(tunnel->arg, &result);
}

/* Reads byte by byte: the first bytes of the host may follow at once. */
static void on_readable(struct ev_loop *loop, ev_io *watcher, int events)
{
    struct http_tunnel *tunnel = watcher->data;
    enum http_tunnel_verdict verdict = HTTP_TUNNEL_MORE;
    ssize_t n;
    char byte;

    (void)loop;
    (void)events;
    while (verdict == HTTP_TUNNEL_MORE && (n = recv(tunnel->result.fd, &byte, 1, 0)) == 1)
        verdict = http_tunnel_read(&tunnel->answer, byte, &tunnel->result.error);
    if (n < 0 && (errno == EAGAIN || errno == EINTR))
        return;
    if (n <= 0)
        net_error_set(&tunnel->result.error, "the proxy closed the connection");
    report_result(tunnel, verdict == HTTP_TUNNEL_OPEN);
}

static void on_deadline(struct ev_loop *loop, ev_timer *watcher, int events)
{
    (void)loop;
    (void)events;
    report_result(watcher->data, false);
}

/* The request is smaller than the buffer of a new socket, so it is sent at once or not at all. */
static bool send_request(int fd, const struct http_tunnel_request *request)
{
    struct {
        char login[LOGIN_SIZE];
        unsigned char encoded[ENCODED_SIZE];
        char text[REQUEST_SIZE];
    } secret = {.login = ""};
    char target[ADDRESS_URL_SIZE];
    bool has_user = request->user != NULL;
    size_t len;
    bool is_sent;

    if (has_user) {
        snprintf(secret.login, sizeof secret.login, "%s:%s", request->user,
                 request->password == NULL ? "" : request->password);
        mbedtls_base64_encode(secret.encoded, sizeof secret.encoded, &len,
                              (const unsigned char *)secret.login, strlen(secret.login));
    }
    address_to_url(request->host, request->port, target);
    len = (size_t)snprintf(
        secret.text, sizeof secret.text, "CONNECT %s HTTP/1.1\r\nHost: %s%s%s\r\n\r\n", target,
        target, has_user ? "\r\nProxy-Authorization: Basic " : "", (const char *)secret.encoded);
    is_sent = send(fd, secret.text, len, MSG_NOSIGNAL) == (ssize_t)len;
    explicit_bzero(&secret, sizeof secret);
    return is_sent;
}

void http_tunnel_start(struct http_tunnel *tunnel, const struct dialler_result *proxy,
                       const struct http_tunnel_request *request)
{
    bool is_sent = send_request(proxy->fd, request);

    assert(tunnel->loop == NULL);
    *tunnel = (struct http_tunnel){
        .loop = request->loop, .result = *proxy, .done = request->done, .arg = request->arg};
    /* on_deadline() reports this error, unless the proxy answers before */
    net_error_set(&tunnel->result.error,
                  is_sent ? "the proxy did not answer in time" : "the proxy closed the connection");
    ev_io_init(&tunnel->readable, on_readable, proxy->fd, EV_READ);
    ev_timer_init(&tunnel->deadline, on_deadline,
                  is_sent ? (double)request->timeout_ns / (double)CLOCK_NS_PER_SEC : 0, 0);
    tunnel->readable.data = tunnel->deadline.data = tunnel;
    /* After a slow turn of the loop, both events can be due: look at the socket first. */
    ev_set_priority(&tunnel->readable, EV_MAXPRI);
    ev_now_update(tunnel->loop);
    ev_io_start(tunnel->loop, &tunnel->readable);
    ev_timer_start(tunnel->loop, &tunnel->deadline);
}
