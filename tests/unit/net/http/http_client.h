/* http_client: an HTTP server in an event loop, and clients that send what a test tells them to.
 *
 * Both run in the test's thread. Functions that wait for a response run the loop meanwhile.
 *
 * Ownership  The loop, the server and the sockets exist until http_client_tear_down(). */
#ifndef NATTER_TESTS_UNIT_NET_HTTP_HTTP_CLIENT_H
#define NATTER_TESTS_UNIT_NET_HTTP_HTTP_CLIENT_H

#include "lib/net/http/server.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#define CLIENTS_MAX 128
#define RECEIVED_MAX ((size_t)8 << 20)
#define TURN_SECONDS 0.05 /* the longest that a turn of the loop waits for an event */
#define TURNS_MAX 400

static struct ev_loop *loop;
static struct http_server *server;
static int clients[CLIENTS_MAX];
static int client_count;

static void do_nothing(struct ev_loop *late, ev_timer *timer, int events)
{
    (void)late;
    (void)timer;
    (void)events;
}

static inline void turn(void)
{
    ev_timer timeout;

    ev_timer_init(&timeout, do_nothing, TURN_SECONDS, 0.);
    ev_timer_start(loop, &timeout);
    ev_run(loop, EVRUN_ONCE);
    ev_timer_stop(loop, &timeout);
}

/* The body of an answer to a request that the server refuses: "<400>". */
static inline size_t write_error_body(void *arg, int status, char *body, size_t size,
                                      const char **content_type)
{
    (void)arg;
    *content_type = "text/x";
    return (size_t)snprintf(body, size, "<%d>", status);
}

static inline void http_client_set_up(const struct http_server_callbacks *callbacks)
{
    struct net_error error = {.text = ""};

    loop = ev_loop_new(EVFLAG_AUTO);
    cr_assert_not_null(loop);
    server = http_server_open(loop, "127.0.0.1", 0, callbacks, &error);
    cr_assert_not_null(server, "%s", error.text);
}

static inline void http_client_tear_down(void)
{
    http_server_close(server);
    ev_run(loop, EVRUN_NOWAIT);
    ev_loop_destroy(loop);
    for (int i = 0; i < client_count; i++)
        close(clients[i]);
}

static inline int dial(void)
{
    struct sockaddr_in in = {.sin_family = AF_INET,
                             .sin_port = htons((uint16_t)http_server_port(server))};
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    in.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    cr_assert_geq(fd, 0);
    cr_assert_lt(client_count, CLIENTS_MAX);
    clients[client_count++] = fd;
    cr_assert_eq(connect(fd, (struct sockaddr *)&in, sizeof in), 0);
    cr_assert_eq(fcntl(fd, F_SETFL, O_NONBLOCK), 0);
    return fd;
}

/* Sends all bytes, and runs the loop while it waits. False if the server has closed the connection. */
static inline bool send_bytes(int fd, const char *data, size_t len)
{
    for (int i = 0; len > 0 && i < TURNS_MAX; i++) {
        ssize_t n = send(fd, data, len, MSG_NOSIGNAL);

        if (n < 0 && errno != EAGAIN)
            return false;
        data += n > 0 ? n : 0;
        len -= n > 0 ? (size_t)n : 0;
        turn();
    }
    return len == 0;
}

static inline void send_text(int fd, const char *text)
{
    cr_assert_eq(send(fd, text, strlen(text), MSG_NOSIGNAL), (ssize_t)strlen(text));
}

enum received { RECEIVED_ALL, RECEIVED_END, RECEIVED_RESET, RECEIVED_LESS };

/* The data that receive_bytes() has received last. */
static char *received_text;
static size_t received_len;

/* Receives until <len> bytes have arrived, or the connection ends, or too much time has passed. */
static inline enum received receive_bytes(int fd, size_t len)
{
    if (received_text == NULL)
        received_text = malloc(RECEIVED_MAX + 1);
    cr_assert(received_text != NULL && len <= RECEIVED_MAX);
    received_len = 0;
    for (int i = 0; received_len < len && i < 2 * TURNS_MAX; i++) {
        ssize_t n;

        if (i % 2 == 0)
            ev_run(loop, EVRUN_NOWAIT);
        else
            turn();
        while (received_len < len &&
               (n = recv(fd, received_text + received_len, len - received_len, 0)) >= 0) {
            if (n == 0) {
                received_text[received_len] = '\0';
                return RECEIVED_END;
            }
            received_len += (size_t)n;
        }
        if (received_len < len && errno != EAGAIN)
            return RECEIVED_RESET;
    }
    received_text[received_len] = '\0';
    return received_len == len ? RECEIVED_ALL : RECEIVED_LESS;
}

/* Expects exactly this text. */
static inline void expect_received(int fd, const char *text)
{
    cr_expect_eq(receive_bytes(fd, strlen(text)), RECEIVED_ALL, "received only: %s", received_text);
    cr_expect_str_eq(received_text, text);
}

static inline void expect_end(int fd)
{
    cr_expect_eq(receive_bytes(fd, 1), RECEIVED_END, "received instead: %s", received_text);
}

/* Expects nothing, after giving the server time to respond. */
static inline void expect_nothing(int fd)
{
    char byte;

    for (int i = 0; i < 3; i++)
        turn();
    cr_expect_eq(recv(fd, &byte, 1, 0), -1);
    cr_expect_eq(errno, EAGAIN);
}

#endif
