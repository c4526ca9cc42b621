#include "lib/process/health_check.h"

#include "lib/base/clock.h"
#include "lib/net/address.h"
#include "lib/net/tcp_socket.h"
#include "lib/net/tls/stream.h"

#include <errno.h>
#include <inttypes.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#define REQUEST_SIZE 1024
#define ANSWER_SIZE 2048 /* more than the head and the body of /startupz */

/* A request to one address of the server. */
struct attempt {
    const struct health_check *check;
    uint64_t deadline_ns;
    struct stream stream;
    struct net_error *reason;
    char address[ADDRESS_URL_SIZE]; /* "127.0.0.1:8222" */
    int base_len;                   /* of the base path, without slashes at its end */
};

static bool fail(struct attempt *a, const char *why)
{
    net_error_set(a->reason, "%s://%s%.*s/startupz: %s", a->check->is_encrypted ? "https" : "http",
                  a->address, a->base_len, a->check->base_path, why);
    return false;
}

/* Waits until the socket is ready for <events>. */
static bool wait_for(struct attempt *a, short events)
{
    struct pollfd ready = {.fd = a->stream.fd, .events = events};
    int count;

    do {
        uint64_t now = clock_now_ns();
        uint64_t left_ns = now < a->deadline_ns ? a->deadline_ns - now : 0;

        count = poll(&ready, 1, (int)(left_ns / CLOCK_NS_A_MS));
    } while (count < 0 && errno == EINTR);
    return count > 0 || fail(a, "no answer in time");
}

static bool connect_to(struct attempt *a, const struct addrinfo *address)
{
    int error = 0;
    socklen_t size = sizeof error;

    if (a->stream.fd < 0)
        return fail(a, strerror(errno));
    if (connect(a->stream.fd, address->ai_addr, address->ai_addrlen) == 0)
        return true;
    if (errno != EINPROGRESS)
        return fail(a, strerror(errno));
    if (!wait_for(a, POLLOUT))
        return false;
    if (getsockopt(a->stream.fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0)
        error = errno;
    return error == 0 || fail(a, strerror(error));
}

static bool begin_tls(struct attempt *a)
{
    struct tls_settings settings = {.insecure = true,
                                    .cert_file = (char *)a->check->cert_file,
                                    .key_file = (char *)a->check->key_file,
                                    .timeout_ns = HEALTH_CHECK_MS * CLOCK_NS_A_MS};
    struct tls_context *context = tls_context_new(TLS_CLIENT, &settings, a->reason);
    bool is_ok;

    if (context == NULL)
        return false;
    is_ok = tls_stream_begin(&a->stream, context, NULL) || fail(a, "out of memory");
    tls_context_unref(context);
    return is_ok;
}

/* Waits until a read or write that returned <result> can be repeated. False if the connection has ended. */
static bool can_repeat(struct attempt *a, ssize_t result, short events)
{
    char why[256] = "the server closed the connection";

    if (result == STREAM_AGAIN)
        return wait_for(a, stream_wants_write(&a->stream) ? events | POLLOUT : events);
    if (a->check->is_encrypted)
        tls_stream_explain(&a->stream, why, sizeof why);
    return fail(a, why);
}

static bool send_request(struct attempt *a)
{
    char text[REQUEST_SIZE];
    int len = snprintf(text, sizeof text,
                       "GET %.*s/startupz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n",
                       a->base_len, a->check->base_path);
    struct iovec rest = {.iov_base = text, .iov_len = (size_t)len};

    if ((size_t)len >= sizeof text)
        return fail(a, "the path is too long");
    while (rest.iov_len > 0) {
        ssize_t sent = stream_write(&a->stream, &rest, 1);

        if (sent >= 0) {
            rest.iov_base = (char *)rest.iov_base + sent;
            rest.iov_len -= (size_t)sent;
        } else if (!can_repeat(a, sent, a->check->is_encrypted ? POLLIN : POLLOUT)) {
            return false;
        }
    }
    return true;
}

/* Reads until the server closes the connection, as the request asks. */
static bool read_answer(struct attempt *a, char answer[ANSWER_SIZE])
{
    size_t len = 0;

    while (len < ANSWER_SIZE - 1) {
        struct iovec room = {.iov_base = answer + len, .iov_len = ANSWER_SIZE - 1 - len};
        ssize_t got = stream_read(&a->stream, &room, 1);

        if (got > 0)
            len += (size_t)got;
        else if (len > 0 && got != STREAM_AGAIN)
            break;
        else if (!can_repeat(a, got, POLLIN))
            return false;
    }
    answer[len] = '\0';
    return true;
}

/* Reports the status line and the body of an answer other than 200. */
static bool judge_answer(struct attempt *a, const char *answer)
{
    const char *body = strstr(answer, "\r\n\r\n");
    const char *status = strchr(answer, ' ');
    char why[ANSWER_SIZE];

    if (strncmp(answer, "HTTP/1.", 7) != 0 || status == NULL || body == NULL)
        return fail(a, "the answer is not HTTP");
    if (strncmp(status, " 200 ", 5) == 0)
        return true;
    body += strlen("\r\n\r\n");
    snprintf(why, sizeof why, "%.*s %.*s", (int)strcspn(status + 1, "\r"), status + 1,
             (int)strcspn(body, "\r\n"), body);
    return fail(a, why);
}

static bool ask_address(struct attempt *a, const struct addrinfo *address)
{
    char answer[ANSWER_SIZE];
    struct address_ip ip;
    bool is_ready;

    address_of_socket(address->ai_addr, &ip);
    address_to_url(ip.ip, ip.port, a->address);
    stream_init(&a->stream, socket(address->ai_family, SOCK_STREAM | TCP_SOCKET_FLAGS, 0));
    is_ready = connect_to(a, address) && (!a->check->is_encrypted || begin_tls(a)) &&
               send_request(a) && read_answer(a, answer) && judge_answer(a, answer);
    stream_close(&a->stream);
    return is_ready;
}

/* Returns the host to ask. NULL: the loopback addresses of IPv4 and IPv6. */
static const char *host_to_ask(const char *listens_on)
{
    if (strcmp(listens_on, "0.0.0.0") == 0)
        return "127.0.0.1";
    return listens_on[0] == '\0' || strcmp(listens_on, "::") == 0 ? NULL : listens_on;
}

bool health_check_run(const struct health_check *check, struct net_error *reason)
{
    struct attempt attempt = {.check = check,
                              .deadline_ns = clock_now_ns() + HEALTH_CHECK_MS * CLOCK_NS_A_MS,
                              .reason = reason,
                              .base_len = (int)strlen(check->base_path)};
    struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found;
    char port[24];
    bool is_ready = false;
    int result;

    if (check->port <= 0) {
        net_error_set(reason, check->port == 0
                                  ? "there is no HTTP port to ask: set one"
                                  : "the system chose the HTTP port (-1): set one to ask");
        return false;
    }
    while (attempt.base_len > 0 && check->base_path[attempt.base_len - 1] == '/')
        attempt.base_len--;
    snprintf(port, sizeof port, "%" PRId64, check->port);
    result = getaddrinfo(host_to_ask(check->host), port, &hints, &found);
    if (result != 0) {
        net_error_set(reason, "cannot find the address of \"%s\": %s", check->host,
                      gai_strerror(result));
        return false;
    }
    for (const struct addrinfo *at = found; at != NULL && !is_ready; at = at->ai_next)
        is_ready = ask_address(&attempt, at);
    freeaddrinfo(found);
    return is_ready;
}
