#include "tests/support/c/secure.h"

#include "tests/support/c/node.h"

#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

/* False: the deadline has passed. */
static bool wait_for(struct secure *secure, short events, int64_t deadline)
{
    struct pollfd fd = {.fd = secure->stream.fd, .events = events};
    int64_t left = deadline - now_ms();

    if (stream_has_buffered(&secure->stream))
        return true;
    return left > 0 && poll(&fd, 1, (int)left) > 0;
}

bool secure_begin(struct secure *secure, struct wire *wire, struct tls_context *context,
                  const char *server_name)
{
    int64_t deadline = now_ms() + NODE_DEADLINE_MS;
    char reason[256];
    ssize_t status;

    *secure = (struct secure){.len = 0};
    stream_init(&secure->stream, wire->fd);
    wire->fd = -1;
    wire_close(wire);
    if (fcntl(secure->stream.fd, F_SETFL, O_NONBLOCK) != 0 ||
        !tls_stream_begin(&secure->stream, context, server_name))
        return false;
    while ((status = tls_stream_handshake(&secure->stream)) == STREAM_AGAIN) {
        short events = stream_wants_write(&secure->stream) ? POLLIN | POLLOUT : POLLIN;

        if (!wait_for(secure, events, deadline)) {
            fprintf(stderr, "the handshake takes too long\n");
            return false;
        }
    }
    if (status != 0) {
        tls_stream_explain(&secure->stream, reason, sizeof reason);
        fprintf(stderr, "the handshake failed: %s\n", reason);
    }
    return status == 0;
}

void secure_close(struct secure *secure)
{
    stream_close(&secure->stream);
}

bool secure_send(struct secure *secure, const char *text)
{
    int64_t deadline = now_ms() + NODE_DEADLINE_MS;
    struct iovec piece = {.iov_base = (void *)text, .iov_len = strlen(text)};

    while (piece.iov_len > 0) {
        ssize_t n = stream_write(&secure->stream, &piece, 1);

        if (n == STREAM_AGAIN && wait_for(secure, POLLOUT, deadline))
            continue;
        if (n < 0)
            return false;
        piece.iov_base = (char *)piece.iov_base + n;
        piece.iov_len -= (size_t)n;
    }
    return true;
}

/* Waits and reads once. Returns the result of stream_read(), or STREAM_AGAIN after the deadline. */
static ssize_t read_more(struct secure *secure, int64_t deadline)
{
    struct iovec piece = {.iov_base = secure->text + secure->len,
                          .iov_len = sizeof secure->text - 1 - secure->len};
    ssize_t n = STREAM_AGAIN;

    while (n == STREAM_AGAIN && wait_for(secure, POLLIN, deadline))
        n = stream_read(&secure->stream, &piece, 1);
    if (n > 0)
        secure->len += (size_t)n;
    secure->text[secure->len] = '\0';
    return n;
}

bool secure_expect(struct secure *secure, const char *wanted)
{
    int64_t deadline = now_ms() + NODE_DEADLINE_MS;
    char *at;

    while ((at = strstr(secure->text, wanted)) == NULL) {
        ssize_t n = read_more(secure, deadline);

        if (n > 0)
            continue;
        fprintf(stderr, "expected \"%s\", but got %s after: ", wanted,
                n == STREAM_AGAIN ? "nothing more" : "the end of the connection");
        wire_print(secure->text, secure->len);
        return false;
    }
    at += strlen(wanted);
    secure->len -= (size_t)(at - secure->text);
    memmove(secure->text, at, secure->len + 1);
    return true;
}

bool secure_expect_closed(struct secure *secure)
{
    int64_t deadline = now_ms() + NODE_DEADLINE_MS;
    ssize_t n;

    do {
        n = read_more(secure, deadline);
    } while (n > 0);
    return n == STREAM_CLOSED;
}
