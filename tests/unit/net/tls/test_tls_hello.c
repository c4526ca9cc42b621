/* How tls_hello_peek() classifies the first bytes of a connection. It does not remove them from the socket. */
#include "lib/net/tls/hello.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static int near = -1;
static int far = -1;

/* Uses TCP: SO_RCVLOWAT works differently for other sockets. */
static void connect_both(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM, 0);

    cr_assert_eq(bind(listener, (struct sockaddr *)&address, len), 0);
    cr_assert_eq(listen(listener, 1), 0);
    cr_assert_eq(getsockname(listener, (struct sockaddr *)&address, &len), 0);
    far = socket(AF_INET, SOCK_STREAM, 0);
    cr_assert_eq(connect(far, (struct sockaddr *)&address, len), 0);
    near = accept4(listener, NULL, NULL, SOCK_NONBLOCK);
    cr_assert_geq(near, 0);
    close(listener);
}

static void close_both(void)
{
    close(near);
    close(far);
}

TestSuite(tls_hello, .init = connect_both, .fini = close_both, .timeout = 300);

static bool is_readable(int timeout_ms)
{
    struct pollfd fd = {.fd = near, .events = POLLIN};

    return poll(&fd, 1, timeout_ms) == 1;
}

static enum tls_hello send_and_look(const char *bytes, size_t len)
{
    cr_assert_eq(write(far, bytes, len), (ssize_t)len);
    cr_assert(is_readable(5000));
    return tls_hello_peek(near);
}

Test(tls_hello, waits_for_the_complete_record)
{
    char record[5 + 300] = {0x16, 3, 1, 1, 44};
    char room[400];

    cr_expect_eq(tls_hello_peek(near), TLS_HELLO_NOTHING);
    cr_expect_eq(send_and_look(record, 1), TLS_HELLO_BEGUN);
    cr_expect_not(is_readable(0), "a single byte must not wake the loop");
    cr_expect_eq(send_and_look(record + 1, 100), TLS_HELLO_BEGUN);
    cr_expect_not(is_readable(0));
    cr_expect_eq(send_and_look(record + 101, sizeof record - 101), TLS_HELLO_WHOLE);
    cr_expect_eq(read(near, room, sizeof room), (ssize_t)sizeof record);
    cr_expect_eq(write(far, "x", 1), 1);
    cr_expect(is_readable(5000), "SO_RCVLOWAT is still set");
}

Test(tls_hello, reports_a_peer_that_closes_within_a_record)
{
    cr_expect_eq(send_and_look("\x16\x03\x01\x01\x00\x01", 6), TLS_HELLO_BEGUN);
    cr_assert_eq(shutdown(far, SHUT_WR), 0);
    cr_assert(is_readable(5000));
    cr_expect_eq(tls_hello_peek(near), TLS_HELLO_ENDED);
}

Test(tls_hello, reports_a_peer_that_closes_after_a_record)
{
    cr_expect_eq(send_and_look("\x16\x03\x01\x00\x01\x01", 6), TLS_HELLO_WHOLE);
    cr_assert_eq(shutdown(far, SHUT_WR), 0);
    while (tls_hello_peek(near) == TLS_HELLO_WHOLE)
        continue;
    cr_expect_eq(tls_hello_peek(near), TLS_HELLO_ENDED);
}

Test(tls_hello, does_not_wait_for_an_invalid_record)
{
    cr_expect_eq(send_and_look("\x16GET / HTTP/1.1", 15), TLS_HELLO_WHOLE);
}

Test(tls_hello, recognizes_other_protocols_by_the_first_byte)
{
    cr_expect_eq(send_and_look("C", 1), TLS_HELLO_OTHER);
    cr_expect_eq(send_and_look("ONNECT", 6), TLS_HELLO_OTHER);
}

Test(tls_hello, reports_a_peer_that_closes_without_sending)
{
    cr_assert_eq(shutdown(far, SHUT_WR), 0);
    cr_assert(is_readable(5000));
    cr_expect_eq(tls_hello_peek(near), TLS_HELLO_ENDED);
}
