/* tls_pair: both ends of a TLS connection. The test carries the bytes between them, so it can split, delay or forge
 * them.
 *
 * Test suites use close_both() as their .fini. Each test runs in a process of its own. */
#ifndef NATTER_TESTS_UNIT_NET_TLS_TLS_PAIR_H
#define NATTER_TESTS_UNIT_NET_TLS_TLS_PAIR_H

#include "lib/net/tls/library.h"
#include "lib/net/tls/stream.h"
#include "tests/unit/support/tls_keys.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define TURNS_MAX 100000

static struct stream server;
static struct stream client;
static struct tls_settings server_rules; /* of the server, without its files */
static char *client_pins;
static bool has_only_1_2; /* the client does not support TLS 1.3 */
static int server_wire;   /* the other ends of both sockets; the test carries bytes between them */
static int client_wire;

static struct tls_context *server_context(const char *name, bool verify)
{
    char cert[64];
    char key[64];
    struct tls_settings settings = server_rules;
    struct net_error error;
    struct tls_context *context;

    snprintf(cert, sizeof cert, "%s.pem", name);
    snprintf(key, sizeof key, "%s.key", strcmp(name, "rsa") == 0 ? "rsa" : "server");
    settings.cert_file = key_file(cert);
    settings.key_file = key_file(key);
    settings.ca_file = key_file("ca.pem");
    settings.verify = verify;
    context = tls_context_new(TLS_SERVER, &settings, &error);
    cr_assert_not_null(context, "%s", error.text);
    return context;
}

/* <name>: the client's certificate, or NULL for none. */
static struct tls_context *client_context(const char *ca, const char *name)
{
    char cert[64] = "";
    char key[64] = "";
    struct tls_settings settings = {.ca_file = key_file(ca), .pinned_certs = client_pins};
    struct net_error error;
    struct tls_context *context;

    if (name != NULL) {
        snprintf(cert, sizeof cert, "%s.pem", name);
        snprintf(key, sizeof key, "%s.key", name);
        settings.cert_file = key_file(cert);
        settings.key_file = key_file(key);
    }
    context = tls_context_new(TLS_CLIENT, &settings, &error);
    cr_assert_not_null(context, "%s", error.text);
    if (has_only_1_2)
        library_set_versions((mbedtls_ssl_config *)tls_context_config(context), true, false);
    return context;
}

static inline void begin(struct stream *stream, int *wire, struct tls_context *context,
                         const char *name)
{
    int fds[2];

    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    cr_assert_eq(fcntl(fds[0], F_SETFL, O_NONBLOCK), 0);
    cr_assert_eq(fcntl(fds[1], F_SETFL, O_NONBLOCK), 0);
    stream_init(stream, fds[0]);
    cr_assert(tls_stream_begin(stream, context, name));
    tls_context_unref(context);
    *wire = fds[1];
}

static inline void connect_with(struct tls_context *server_tls, struct tls_context *client_tls,
                                const char *server_name)
{
    begin(&server, &server_wire, server_tls, NULL);
    begin(&client, &client_wire, client_tls, server_name);
}

static inline void connect_both(void)
{
    connect_with(server_context("server", false), client_context("ca.pem", NULL), "localhost");
}

static inline void connect_both_by_1_2(void)
{
    has_only_1_2 = true;
    connect_both();
}

static inline void close_wire(int *wire)
{
    if (*wire >= 0)
        close(*wire);
    *wire = -1;
}

static inline void close_both(void)
{
    stream_close(&server);
    stream_close(&client);
    close_wire(&server_wire);
    close_wire(&client_wire);
}

/* Carries up to <most> bytes in one direction, as far as the socket has room. */
static inline size_t carry(int from, int to, size_t most)
{
    char bytes[4096];
    ssize_t n = recv(from, bytes, most < sizeof bytes ? most : sizeof bytes, MSG_PEEK);

    if (n > 0)
        n = write(to, bytes, (size_t)n);
    if (n > 0)
        cr_assert_eq(read(from, bytes, (size_t)n), n);
    return n > 0 ? (size_t)n : 0;
}

static inline bool carry_both(size_t most)
{
    size_t moved = carry(client_wire, server_wire, most);

    return moved + carry(server_wire, client_wire, most) > 0;
}

/* Performs the handshake, carrying <most> bytes at a time, until both sides have a result. */
static inline void do_handshake(size_t most, ssize_t *server_result, ssize_t *client_result)
{
    *server_result = *client_result = STREAM_AGAIN;
    for (int turn = 0; turn < TURNS_MAX; turn++) {
        if (*client_result == STREAM_AGAIN)
            *client_result = tls_stream_handshake(&client);
        if (*server_result == STREAM_AGAIN)
            *server_result = tls_stream_handshake(&server);
        if (*client_result != STREAM_AGAIN && *server_result != STREAM_AGAIN)
            return;
        if (!carry_both(most) && (*client_result < STREAM_AGAIN || *server_result < STREAM_AGAIN))
            return;
    }
    cr_assert_fail("the handshake does not end");
}

static inline ssize_t write_text(struct stream *stream, const char *text)
{
    struct iovec piece = {.iov_base = (void *)text, .iov_len = strlen(text)};

    return stream_write(stream, &piece, 1);
}

static inline ssize_t read_into(struct stream *stream, void *room, size_t size)
{
    struct iovec piece = {.iov_base = room, .iov_len = size};

    return stream_read(stream, &piece, 1);
}

/* Afterwards nothing is under way: in TLS 1.3, the server sends tickets after the handshake. */
static inline void open_both(void)
{
    char byte;
    ssize_t server_result, client_result;

    connect_both();
    do_handshake(SIZE_MAX, &server_result, &client_result);
    cr_assert_eq(server_result, 0);
    cr_assert_eq(client_result, 0);
    while (carry_both(SIZE_MAX))
        cr_assert_eq(read_into(&client, &byte, 1), STREAM_AGAIN);
}

#endif
